/*
 * Fuzzes gzip decompression of client messages. The output must be readable and within the size
 * limit.
 */
#include <stdlib.h>

#include "apid/v3/codec/gzip.h"
#include "common/base/err.h"

#define LIMIT_BYTES 100000

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const struct ms_bytes compressed = {.data = data, .len_bytes = size};
    volatile uint8_t last;
    size_t out_bytes;
    uint8_t *out;

    if (v3_gunzip(compressed, LIMIT_BYTES, &out, &out_bytes) != MS_OK) {
        return 0;
    }
    if (out_bytes > LIMIT_BYTES) {
        abort();
    }
    if (out_bytes > 0) {
        last = out[out_bytes - 1];
        (void)last;
    }
    free(out);
    return 0;
}
