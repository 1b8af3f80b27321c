/*
 * Tests the STORE_LIST and STORE_KEYS payload codecs with valid and invalid input.
 */
#include "common/ipc/list_codec.h"

#include <criterion/criterion.h>
#include <string.h>

#include "common/kv/op.h"

static struct ms_kv kv_of(const char *key, const char *value)
{
    return (struct ms_kv){.key = (const uint8_t *)key,
                          .key_bytes = strlen(key),
                          .value = (const uint8_t *)value,
                          .value_bytes = strlen(value),
                          .create_revision = 2,
                          .mod_revision = 3,
                          .version = 4,
                          .lease = 5};
}

Test(list_codec, entries_round_trip)
{
    static const char *const texts[] = {"", "v", "1234567", "12345678", "123456789"};
    struct ms_kv found;
    uint8_t data[1024];
    size_t used = 0;
    size_t at = 0;

    memset(data, 0xaa, sizeof(data));
    for (size_t i = 0; i < sizeof(texts) / sizeof(texts[0]); i++) {
        const struct ms_kv kv = kv_of("/key", texts[i]);

        cr_assert_eq(ms_list_codec_entry_bytes(&kv) % 8, 0);
        ms_list_codec_entry_put(data + used, &kv);
        used += ms_list_codec_entry_bytes(&kv);
    }
    cr_assert_eq(data[used], 0xaa);
    for (size_t i = 0; i < sizeof(texts) / sizeof(texts[0]); i++) {
        cr_assert_eq(ms_list_codec_entry_next(data, used, &at, &found), MS_OK);
        cr_assert_eq(found.key_bytes, 4);
        cr_assert_eq(memcmp(found.key, "/key", 4), 0);
        cr_assert_eq(found.value_bytes, strlen(texts[i]));
        cr_assert_eq(memcmp(found.value, texts[i], found.value_bytes), 0);
        cr_assert_eq(found.create_revision, 2);
        cr_assert_eq(found.mod_revision, 3);
        cr_assert_eq(found.version, 4);
        cr_assert_eq(found.lease, 5);
    }
    cr_assert_eq(at, used);
    cr_assert_eq(ms_list_codec_entry_next(data, used, &at, &found), MS_EPROTO,
                 "decoding past the end must fail");
}

Test(list_codec, invalid_entries_are_rejected)
{
    const struct ms_kv kv = kv_of("/key", "value");
    struct ms_store_key headers[] = {
        {.key_bytes = 0, .value_bytes = 1},
        {.key_bytes = MS_KEY_BYTES_MAX + 1},
        {.key_bytes = UINT32_MAX, .value_bytes = UINT32_MAX},
        {.key_bytes = 1, .value_bytes = UINT32_MAX},
    };
    struct ms_kv found = {.version = 99};
    static uint8_t data[2 * MS_KEY_BYTES_MAX];
    size_t whole = ms_list_codec_entry_bytes(&kv);
    size_t at = 0;

    ms_list_codec_entry_put(data, &kv);
    for (size_t bytes = 0; bytes < whole; bytes++) {
        cr_assert_eq(ms_list_codec_entry_next(data, bytes, &at, &found), MS_EPROTO);
        cr_assert_eq(at, 0);
    }
    for (size_t i = 0; i < sizeof(headers) / sizeof(headers[0]); i++) {
        memcpy(data, &headers[i], sizeof(headers[i]));
        cr_assert_eq(ms_list_codec_entry_next(data, sizeof(data), &at, &found), MS_EPROTO, "%zu",
                     i);
        cr_assert_eq(at, 0);
    }
    cr_assert_eq(found.version, 99, "*out must be unchanged on error");
}

Test(list_codec, decodes_range_bounds)
{
    const uint8_t *payload = (const uint8_t *)"fromto";
    struct ms_store_list list = {
        .from_bytes = 4, .to_bytes = 2, .limit = 1, .after = 1, .revision = 8};
    struct ms_scan range;

    cr_assert_eq(ms_list_codec_range(&list, payload, 6, &range), MS_OK);
    cr_assert_eq(range.from, payload);
    cr_assert_eq(range.from_bytes, 4);
    cr_assert(range.after);
    cr_assert_eq(range.to, payload + 4);
    cr_assert_eq(range.to_bytes, 2);
    cr_assert_eq(range.revision, 8);
    list = (struct ms_store_list){.limit = 1, .after = 1};
    cr_assert_eq(ms_list_codec_range(&list, payload, 0, &range), MS_OK);
    cr_assert_null(range.from);
    cr_assert_not(range.after, "after must be ignored without a start key");
    cr_assert_null(range.to);
}

Test(list_codec, invalid_bounds_are_rejected)
{
    static const struct ms_store_list lists[] = {
        {.limit = 0, .from_bytes = 12},
        {.limit = 1, .from_bytes = 11},
        {.limit = 1, .from_bytes = 13},
        {.limit = 1, .from_bytes = UINT32_MAX, .to_bytes = 13},
        {.limit = 1, .from_bytes = MS_KEY_BYTES_MAX + 1},
        {.limit = 1, .to_bytes = MS_RANGE_END_BYTES_MAX + 1},
    };
    const uint8_t *payload = (const uint8_t *)"from and then";
    struct ms_scan range;

    for (size_t i = 0; i < sizeof(lists) / sizeof(lists[0]); i++) {
        cr_assert_eq(ms_list_codec_range(&lists[i], payload, 12, &range), MS_EPROTO, "%zu", i);
    }
}
