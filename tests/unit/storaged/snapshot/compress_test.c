/*
 * Tests for chunk compression: round trips, incompressible data and invalid input.
 */
#include "storaged/snapshot/compress.h"

#include <criterion/criterion.h>
#include <stdlib.h>
#include <string.h>

static uint8_t payload[SNAPSHOT_CHUNK_BYTES];
static uint8_t compressed[SNAPSHOT_COMPRESS_BOUND];
static uint8_t decompressed[SNAPSHOT_CHUNK_BYTES];
static struct snapshot_compressor *compressor;
static struct snapshot_decompressor *decompressor;

static void set_up(void)
{
    cr_assert_eq(snapshot_compressor_create(&compressor, NULL), MS_OK);
    cr_assert_eq(snapshot_decompressor_create(&decompressor, NULL), MS_OK);
}

static void clean_up(void)
{
    snapshot_compressor_destroy(compressor);
    snapshot_decompressor_destroy(decompressor);
}

TestSuite(snapshot_compress, .init = set_up, .fini = clean_up);

/* Fills the payload with pseudo-random bytes from an alphabet of the given size. */
static void fill(unsigned letters)
{
    uint32_t random = 1;

    for (size_t i = 0; i < sizeof(payload); i++) {
        random = random * 1664525 + 1013904223;
        payload[i] = (uint8_t)(letters == 256 ? random >> 24 : 'a' + (random >> 24) % letters);
    }
}

static size_t compress_payload(size_t payload_bytes)
{
    size_t length = 0;

    cr_assert_eq(snapshot_compress(compressor, payload, payload_bytes, compressed, &length, NULL),
                 MS_OK);
    cr_assert_leq(length, sizeof(compressed));
    return length;
}

Test(snapshot_compress, payloads_of_any_length_round_trip)
{
    static const size_t lengths[] = {
        1, 2, 63, 1000, 65536, SNAPSHOT_CHUNK_BYTES - 1, SNAPSHOT_CHUNK_BYTES};

    for (size_t i = 0; i < sizeof(lengths) / sizeof(lengths[0]); i++) {
        for (unsigned letters = 1; letters <= 256; letters *= 16) {
            size_t length;
            size_t got = 0;

            fill(letters);
            length = compress_payload(lengths[i]);
            memset(decompressed, 0xee, sizeof(decompressed));
            cr_assert_eq(snapshot_decompress(decompressor, compressed, length, decompressed, &got),
                         MS_OK);
            cr_assert_eq(got, lengths[i]);
            cr_assert_eq(memcmp(decompressed, payload, got), 0);
        }
    }
}

Test(snapshot_compress, repetitive_data_shrinks_and_random_data_does_not)
{
    fill(1);
    cr_assert_lt(compress_payload(sizeof(payload)), 100);
    fill(16);
    cr_assert_lt(compress_payload(sizeof(payload)), sizeof(payload) * 6 / 10);
    fill(256);
    cr_assert_geq(compress_payload(sizeof(payload)), sizeof(payload));
}

Test(snapshot_compress, invalid_input_fails_without_setting_the_length)
{
    size_t length;
    size_t got = 77;

    cr_assert_eq(snapshot_decompress(decompressor, compressed, 0, decompressed, &got), MS_ECORRUPT);
    memset(compressed, 'x', 1000);
    cr_assert_eq(snapshot_decompress(decompressor, compressed, 1000, decompressed, &got),
                 MS_ECORRUPT);
    fill(4);
    length = compress_payload(50000);
    for (size_t cut = 0; cut < length; cut += 1 + length / 50) {
        cr_assert_eq(snapshot_decompress(decompressor, compressed, cut, decompressed, &got),
                     MS_ECORRUPT);
    }
    cr_assert_eq(got, 77);
    cr_assert_eq(snapshot_decompress(decompressor, compressed, length, decompressed, &got), MS_OK,
                 "the decompressor must still work after errors");
}

Test(snapshot_compress, data_that_shrinks_little_does_not_spoil_the_chunks_after_it)
{
    size_t good_bytes;
    size_t length;

    fill(2);
    good_bytes = compress_payload(sizeof(payload));
    fill(64);
    cr_assert_lt(compress_payload(sizeof(payload)), sizeof(payload) * 8 / 10);
    length = compress_payload(sizeof(payload));
    cr_assert_gt(length, sizeof(payload) * 9 / 10, "the chunk gets the fast level");
    cr_assert_eq(snapshot_decompress(decompressor, compressed, length, decompressed, &length),
                 MS_OK);
    cr_assert_arr_eq(decompressed, payload, sizeof(payload));
    fill(2);
    cr_assert_eq(compress_payload(sizeof(payload)), good_bytes);
}
