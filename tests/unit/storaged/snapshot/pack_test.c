/*
 * snapshot_pack: in and out again, in vain, and bytes that nobody packed.
 */
#include "storaged/snapshot/pack.h"

#include <criterion/criterion.h>
#include <stdlib.h>
#include <string.h>

static uint8_t payload[SNAPSHOT_CHUNK_BYTES];
static uint8_t compressed[SNAPSHOT_COMPRESS_BOUND];
static uint8_t back[SNAPSHOT_CHUNK_BYTES];
static struct snapshot_packer *packer;
static struct snapshot_unpacker *unpacker;

static void set_up(void)
{
    cr_assert_eq(snapshot_packer_create(&packer, NULL), MS_OK);
    cr_assert_eq(snapshot_unpacker_create(&unpacker, NULL), MS_OK);
}

static void clean_up(void)
{
    snapshot_packer_destroy(packer);
    snapshot_unpacker_destroy(unpacker);
}

TestSuite(snapshot_pack, .init = set_up, .fini = clean_up);

/* Fills the payload with one of a few letters (or all bytes) in an order of no meaning. */
static void fill(unsigned letters)
{
    uint32_t random = 1;

    for (size_t i = 0; i < sizeof(payload); i++) {
        random = random * 1664525 + 1013904223;
        payload[i] = (uint8_t)(letters == 256 ? random >> 24 : 'a' + (random >> 24) % letters);
    }
}

static size_t pack(size_t payload_bytes)
{
    size_t length = 0;

    cr_assert_eq(snapshot_pack(packer, payload, payload_bytes, compressed, &length, NULL), MS_OK);
    cr_assert_leq(length, sizeof(compressed));
    return length;
}

Test(snapshot_pack, every_length_comes_out_as_it_went_in)
{
    static const size_t lengths[] = {
        1, 2, 63, 1000, 65536, SNAPSHOT_CHUNK_BYTES - 1, SNAPSHOT_CHUNK_BYTES};

    for (size_t i = 0; i < sizeof(lengths) / sizeof(lengths[0]); i++) {
        for (unsigned letters = 1; letters <= 256; letters *= 16) {
            size_t length;
            size_t got = 0;

            fill(letters);
            length = pack(lengths[i]);
            memset(back, 0xee, sizeof(back));
            cr_assert_eq(snapshot_unpack(unpacker, compressed, length, back, &got), MS_OK);
            cr_assert_eq(got, lengths[i]);
            cr_assert_eq(memcmp(back, payload, got), 0);
        }
    }
}

Test(snapshot_pack, what_has_order_becomes_smaller_and_what_has_none_does_not)
{
    fill(1);
    cr_assert_lt(pack(sizeof(payload)), 100);
    fill(16);
    cr_assert_lt(pack(sizeof(payload)), sizeof(payload) * 6 / 10);
    fill(256);
    cr_assert_geq(pack(sizeof(payload)), sizeof(payload));
}

Test(snapshot_pack, other_bytes_are_corrupt_and_leave_the_length_alone)
{
    size_t length;
    size_t got = 77;

    cr_assert_eq(snapshot_unpack(unpacker, compressed, 0, back, &got), MS_ECORRUPT);
    memset(compressed, 'x', 1000);
    cr_assert_eq(snapshot_unpack(unpacker, compressed, 1000, back, &got), MS_ECORRUPT);
    fill(4);
    length = pack(50000);
    for (size_t cut = 0; cut < length; cut += 1 + length / 50) {
        cr_assert_eq(snapshot_unpack(unpacker, compressed, cut, back, &got), MS_ECORRUPT);
    }
    cr_assert_eq(got, 77);
    cr_assert_eq(snapshot_unpack(unpacker, compressed, length, back, &got), MS_OK,
                 "it is still of use");
}
