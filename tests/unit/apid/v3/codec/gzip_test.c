/*
 * Tests gzip decompression and its output limit.
 */
#include "apid/v3/codec/gzip.h"

#include <stdlib.h>

#include "common/base/err.h"
#include "tests/unit/apid/v3/codec/gzip_fixture.h"

static char compressed[65536];

static int decompress(size_t compressed_bytes, size_t max_bytes, uint8_t **out, size_t *out_bytes)
{
    /* Use an exactly sized copy, so that a sanitizer can detect reads past the end. */
    uint8_t *copy = malloc(compressed_bytes);
    int rc;

    memcpy(copy, compressed, compressed_bytes);
    rc = v3_gunzip((struct ms_bytes){.data = copy, .len_bytes = compressed_bytes}, max_bytes, out,
                   out_bytes);
    free(copy);
    return rc;
}

Test(gzip, multiple_members_are_concatenated)
{
    size_t compressed_bytes = gzip_repeated("one, ", 5, 1, compressed, sizeof(compressed));
    size_t out_bytes = 0;
    uint8_t *out;

    compressed_bytes += gzip_repeated("", 0, 0, compressed + compressed_bytes,
                                      sizeof(compressed) - compressed_bytes);
    compressed_bytes += gzip_repeated("two", 3, 1, compressed + compressed_bytes,
                                      sizeof(compressed) - compressed_bytes);
    cr_assert_eq(decompress(compressed_bytes, 100, &out, &out_bytes), MS_OK);
    cr_assert_eq(out_bytes, 8);
    cr_assert_arr_eq(out, "one, two", 8);
    free(out);
}

Test(gzip, output_limit_is_exact)
{
    const size_t compressed_bytes =
        gzip_repeated("0123456789", 10, 100000, compressed, sizeof(compressed));
    size_t out_bytes = 0;
    uint8_t *out = NULL;

    cr_assert_lt(compressed_bytes, 10000);
    cr_assert_eq(decompress(compressed_bytes, 999999, &out, &out_bytes), MS_EFULL);
    cr_assert_null(out);
    cr_assert_eq(decompress(compressed_bytes, 1000000, &out, &out_bytes), MS_OK);
    cr_assert_eq(out_bytes, 1000000);
    cr_assert_arr_eq(out + 999990, "0123456789", 10);
    free(out);
}

Test(gzip, truncated_or_corrupt_input_is_rejected)
{
    const size_t compressed_bytes =
        gzip_repeated("0123456789", 10, 100, compressed, sizeof(compressed));
    size_t out_bytes;
    uint8_t *out;

    for (size_t i = 0; i < compressed_bytes; i++) {
        cr_assert_eq(decompress(i, 10000, &out, &out_bytes), MS_ECORRUPT,
                     "input truncated to %zu bytes", i);
    }
    compressed[compressed_bytes - 5] ^= 1; /* Corrupt the checksum. */
    cr_assert_eq(decompress(compressed_bytes, 10000, &out, &out_bytes), MS_ECORRUPT);
    compressed[compressed_bytes - 5] ^= 1;
    compressed[compressed_bytes] = 'x';
    cr_assert_eq(decompress(compressed_bytes + 1, 10000, &out, &out_bytes), MS_ECORRUPT);
}
