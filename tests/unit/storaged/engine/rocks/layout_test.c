/*
 * Tests that encoded RocksDB keys sort correctly, and that keys and values round-trip.
 */
#include <criterion/criterion.h>
#include <string.h>

#include "common/base/err.h"
#include "storaged/engine/rocks/layout.h"
#include "tests/support/seed.h"

struct versioned_key {
    uint8_t key[24];
    size_t key_bytes;
    uint64_t revision;
    uint32_t sub;
};

/*
 * Generates short keys from a small alphabet, so that many keys share prefixes or are prefixes of
 * each other.
 */
static void random_versioned_key(uint64_t *state, struct versioned_key *out)
{
    static const uint8_t bytes[] = {0, 1, 2, 0xfe, 0xff, 'a'};

    out->key_bytes = 1 + (size_t)test_random_below(state, 5);
    for (size_t i = 0; i < out->key_bytes; i++) {
        out->key[i] = bytes[test_random_below(state, sizeof(bytes))];
    }
    out->revision = test_random_below(state, 3) * 300 + 1;
    out->sub = (uint32_t)test_random_below(state, 3) * 255;
}

/* The expected order: by key, and within one key newest first. */
static int order(const struct versioned_key *a, const struct versioned_key *b)
{
    size_t common = a->key_bytes < b->key_bytes ? a->key_bytes : b->key_bytes;
    int difference = memcmp(a->key, b->key, common);

    if (difference == 0) {
        difference = (a->key_bytes > b->key_bytes) - (a->key_bytes < b->key_bytes);
    }
    if (difference == 0) {
        difference = (a->revision < b->revision) - (a->revision > b->revision);
    }
    return difference != 0 ? difference : (a->sub < b->sub) - (a->sub > b->sub);
}

static void encode(const struct versioned_key *versioned_key, struct rocks_layout_key *out)
{
    rocks_layout_set_key(out, versioned_key->key, versioned_key->key_bytes);
    rocks_layout_set_rev(out, versioned_key->revision, versioned_key->sub);
}

static int sign(int number)
{
    return (number > 0) - (number < 0);
}

Test(rocks_layout, encoded_keys_sort_by_key_then_newest_first)
{
    uint64_t state = test_seed("rocks_layout");
    static struct rocks_layout_key x;
    static struct rocks_layout_key y;

    for (int i = 0; i < 200000; i++) {
        struct versioned_key a;
        struct versioned_key b;
        size_t common;
        int written;

        random_versioned_key(&state, &a);
        random_versioned_key(&state, &b);
        encode(&a, &x);
        encode(&b, &y);
        common = rocks_layout_bytes(&x) < rocks_layout_bytes(&y) ? rocks_layout_bytes(&x)
                                                                 : rocks_layout_bytes(&y);
        written = memcmp(x.data, y.data, common);
        cr_assert_eq(sign(written), sign(order(&a, &b)));
        /*
         * The key produced by rocks_layout_skip_key() must sort after all versions of the original
         * key and before all greater keys.
         */
        rocks_layout_skip_key(&x);
        written = rocks_layout_compare(x.data, x.prefix_bytes, y.data, rocks_layout_bytes(&y));
        a.revision = 0;
        a.sub = 0;
        cr_assert_eq(sign(written), order(&a, &b) < 0 ? -1 : 1);
    }
}

Test(rocks_layout, keys_round_trip_and_malformed_keys_are_rejected)
{
    uint64_t state = test_seed("rocks_layout");
    static struct rocks_layout_key written;
    static uint8_t key[MS_KEY_BYTES_MAX];
    static uint8_t back[MS_KEY_BYTES_MAX];
    size_t back_bytes = 0;
    uint64_t revision = 0;
    uint32_t sub = 0;

    for (int i = 0; i < 2000; i++) {
        size_t key_bytes = i == 0 ? sizeof(key) : 1 + (size_t)test_random_below(&state, 40);

        for (size_t k = 0; k < key_bytes; k++) {
            key[k] = (uint8_t)(test_random_below(&state, 3) * 0x80);
        }
        rocks_layout_set_key(&written, key, key_bytes);
        rocks_layout_set_rev(&written, UINT64_C(1) << 40, 77);
        cr_assert_eq(
            rocks_layout_split(written.data, rocks_layout_bytes(&written), back, &back_bytes),
            MS_OK);
        cr_assert_eq(back_bytes, key_bytes);
        cr_assert_eq(memcmp(back, key, key_bytes), 0);
        cr_assert_eq(
            rocks_layout_rev_of(written.data, rocks_layout_bytes(&written), &revision, &sub),
            MS_OK);
        cr_assert_eq(revision, UINT64_C(1) << 40);
        cr_assert_eq(sub, 77);
        /*
         * Dropping one byte from the encoded key moves the key terminator away from its expected
         * position.
         */
        cr_assert_eq(
            rocks_layout_split(written.data, rocks_layout_bytes(&written) - 1, back, &back_bytes),
            MS_ECORRUPT);
    }
    cr_assert_eq(rocks_layout_split((const uint8_t *)"a", 1, back, &back_bytes), MS_ECORRUPT);
    cr_assert_eq(rocks_layout_rev_of((const uint8_t *)"a", 1, &revision, &sub), MS_ECORRUPT);
}

Test(rocks_layout, records_round_trip_and_malformed_records_are_rejected)
{
    const struct rocks_layout_meta meta = {
        .meta = {.applied = 1, .applied_term = 2, .revision = 3, .compact_revision = 4, .keys = 5},
        .compacted_to = 6,
        .complete = true};
    const struct ms_kv kv = {.create_revision = 7, .version = 8, .lease = 9};
    uint8_t header[ROCKS_LAYOUT_HEADER_BYTES];
    uint8_t raw[ROCKS_LAYOUT_META_BYTES];
    struct rocks_layout_meta back;
    struct ms_kv kv_back;
    bool tombstone = true;

    rocks_layout_encode_meta(&meta, raw);
    cr_assert_eq(rocks_layout_decode_meta(raw, sizeof(raw), &back), MS_OK);
    cr_assert_eq(back.meta.applied, 1);
    cr_assert_eq(back.meta.keys, 5);
    cr_assert_eq(back.compacted_to, 6);
    cr_assert(back.complete);
    cr_assert_eq(rocks_layout_decode_meta(raw, sizeof(raw) - 1, &back), MS_ECORRUPT);
    raw[0] = 99;
    cr_assert_eq(rocks_layout_decode_meta(raw, sizeof(raw), &back), MS_ECORRUPT);

    cr_assert_eq(rocks_layout_encode_header(&kv, false, header), sizeof(header));
    cr_assert_eq(rocks_layout_decode_version(header, sizeof(header), &kv_back, &tombstone), MS_OK);
    cr_assert_eq(kv_back.lease, 9);
    cr_assert_eq(kv_back.value_bytes, 0);
    cr_assert_not(tombstone);
    cr_assert_eq(rocks_layout_decode_version(header, 5, &kv_back, &tombstone), MS_ECORRUPT);
    cr_assert_eq(rocks_layout_encode_header(&kv, true, header), 1);
    cr_assert_eq(rocks_layout_decode_version(header, 1, &kv_back, &tombstone), MS_OK);
    cr_assert(tombstone);
}

Test(rocks_layout, references_to_separated_values_round_trip)
{
    const struct ms_kv kv = {.value_bytes = 70000, .create_revision = 3, .version = 4, .lease = 5};
    uint8_t row[ROCKS_LAYOUT_REFERENCE_BYTES + 1] = {0};
    const size_t bytes = ROCKS_LAYOUT_REFERENCE_BYTES;
    struct ms_kv back;
    bool tombstone = true;

    rocks_layout_encode_reference(&kv, row);
    cr_assert_eq(rocks_layout_decode_version(row, bytes, &back, &tombstone), MS_OK);
    cr_assert_not(tombstone);
    cr_assert(rocks_layout_is_separated(&back));
    cr_assert_eq(back.value_bytes, 70000);
    cr_assert_eq(back.create_revision, 3);
    cr_assert_eq(back.version, 4);
    cr_assert_eq(back.lease, 5);
    cr_assert_eq(rocks_layout_decode_version(row, bytes - 1, &back, &tombstone), MS_ECORRUPT);
    cr_assert_eq(rocks_layout_decode_version(row, bytes + 1, &back, &tombstone), MS_ECORRUPT);
    memset(row + ROCKS_LAYOUT_HEADER_BYTES, 0, 4);
    cr_assert_eq(rocks_layout_decode_version(row, bytes, &back, &tombstone), MS_ECORRUPT);
}

Test(rocks_layout, history_values_round_trip)
{
    static const struct rocks_layout_prev cases[] = {
        {.is_known = true},
        {.is_known = true, .revision = 5, .sub = 7},
        {.is_known = true, .tombstone = true, .revision = UINT64_MAX, .sub = UINT32_MAX},
        {.is_known = true, .is_small = true, .revision = 5},
        {.tombstone = true},
        {.is_known = false},
    };
    uint8_t data[ROCKS_LAYOUT_PREV_BYTES + 3] = {0};
    struct rocks_layout_prev found;
    const uint8_t *key = NULL;
    size_t key_bytes = 0;

    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        rocks_layout_encode_prev(&cases[i], data);
        memcpy(data + ROCKS_LAYOUT_PREV_BYTES, "key", 3);
        cr_assert_eq(rocks_layout_decode_prev(data, sizeof(data), &found, &key, &key_bytes), MS_OK);
        cr_assert_eq(found.tombstone, cases[i].tombstone);
        cr_assert_eq(found.is_known, cases[i].is_known);
        cr_assert_eq(found.is_small, cases[i].is_small);
        cr_assert_eq(found.revision, cases[i].revision);
        cr_assert_eq(found.sub, cases[i].sub);
        cr_assert_eq(key_bytes, 3);
        cr_assert_eq(memcmp(key, "key", 3), 0);
    }
    cr_assert_eq(rocks_layout_decode_prev(data, ROCKS_LAYOUT_PREV_BYTES, &found, &key, &key_bytes),
                 MS_ECORRUPT, "a history value without a key must be rejected");
    data[0] = 8;
    cr_assert_eq(rocks_layout_decode_prev(data, sizeof(data), &found, &key, &key_bytes),
                 MS_ECORRUPT);
}
