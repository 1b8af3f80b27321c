/*
 * Fuzzes the decoder of the key filters that apid sends to storaged.
 */
#include <stdlib.h>

#include "common/read/key_filter.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct ms_key_filter filter = {0};

    if (ms_key_filter_decode(&filter, ms_bytes_of(data, size)) == MS_OK) {
        for (size_t i = 0; i < filter.count; i++) {
            const struct ms_key_span *span = &filter.spans[i];

            if (span->first.len_bytes > MS_KEY_BYTES_MAX ||
                span->end.len_bytes > MS_RANGE_END_BYTES_MAX) {
                abort();
            }
            (void)ms_key_filter_wants(&filter, span->end);
        }
    }
    ms_key_filter_fini(&filter);
    return 0;
}
