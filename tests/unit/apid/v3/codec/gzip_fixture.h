/*
 * Creates gzip data as a client would send it.
 */
#ifndef METASTORE_TESTS_UNIT_APID_V3_CODEC_GZIP_FIXTURE_H
#define METASTORE_TESTS_UNIT_APID_V3_CODEC_GZIP_FIXTURE_H

#include <criterion/criterion.h>
#include <string.h>
#include <zlib.h>

/* Writes one gzip member that holds `count` copies of `text` to `dst`, and returns its length. */
static inline size_t gzip_repeated(const char *text, size_t text_bytes, size_t count, char *dst,
                                   size_t capacity_bytes)
{
    z_stream stream = {.next_out = (uint8_t *)dst, .avail_out = (uInt)capacity_bytes};

    cr_assert_eq(deflateInit2(&stream, 9, Z_DEFLATED, 15 + 16, 8, Z_DEFAULT_STRATEGY), Z_OK);
    while (count-- > 0) {
        stream.next_in = (uint8_t *)text;
        stream.avail_in = (uInt)text_bytes;
        cr_assert_eq(deflate(&stream, Z_NO_FLUSH), Z_OK);
    }
    cr_assert_eq(deflate(&stream, Z_FINISH), Z_STREAM_END);
    cr_assert_eq(deflateEnd(&stream), Z_OK);
    return capacity_bytes - stream.avail_out;
}

#endif
