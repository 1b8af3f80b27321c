/*
 * Tests the exact JSON of key listings, their truncation and their key ranges.
 */
#include "apid/rest/list.h"

#include <criterion/criterion.h>
#include <jansson.h>
#include <stdlib.h>
#include <string.h>

static struct ms_kv kv_of(const void *key, size_t key_bytes, const void *value, size_t value_bytes)
{
    return (struct ms_kv){.key = key,
                          .key_bytes = key_bytes,
                          .value = value,
                          .value_bytes = value_bytes,
                          .create_revision = 2,
                          .mod_revision = UINT64_MAX,
                          .version = 1};
}

static json_t *parsed(const struct list *list)
{
    json_error_t error;
    json_t *json =
        json_loadb(list->text, list->len_bytes, JSON_ALLOW_NUL | JSON_DECODE_INT_AS_REAL, &error);

    cr_assert_not_null(json, "%s: %.*s", error.text, (int)list->len_bytes, list->text);
    return json;
}

/* Checks that a listing of one key contains the expected JSON for its key and value. */
static void expect_entry(const void *key, size_t key_bytes, const void *value, size_t value_bytes,
                         const char *expected)
{
    struct ms_kv kv = kv_of(key, key_bytes, value, value_bytes);
    struct list list;
    char whole[512];

    list_init(&list, 1);
    cr_assert(list_add(&list, &kv));
    cr_assert_eq(list_finish(&list), MS_OK);
    snprintf(whole, sizeof(whole),
             "[{%s,\"create_revision\":2,\"mod_revision\":18446744073709551615,\"version\":1}]\n",
             expected);
    cr_assert_eq(list.len_bytes, strlen(whole));
    cr_assert_arr_eq(list.text, whole, strlen(whole), "%.*s", (int)list.len_bytes, list.text);
    json_decref(parsed(&list));
    list_fini(&list);
}

Test(list, empty_listing_is_an_empty_array)
{
    struct list list;

    list_init(&list, 1);
    cr_assert_eq(list_finish(&list), MS_OK);
    cr_assert_eq(list.len_bytes, 3);
    cr_assert_arr_eq(list.text, "[]\n", 3);
    list_fini(&list);
}

Test(list, values_are_base64_with_padding)
{
    expect_entry("/a", 2, "", 0, "\"key\":\"/a\",\"value\":\"\"");
    expect_entry("/a", 2, "f", 1, "\"key\":\"/a\",\"value\":\"Zg==\"");
    expect_entry("/a", 2, "fo", 2, "\"key\":\"/a\",\"value\":\"Zm8=\"");
    expect_entry("/a", 2, "foo", 3, "\"key\":\"/a\",\"value\":\"Zm9v\"");
    expect_entry("/a", 2, "foobar\xff", 7, "\"key\":\"/a\",\"value\":\"Zm9vYmFy/w==\"");
}

Test(list, keys_are_json_strings)
{
    expect_entry("/a\"b\\c", 6, "", 0, "\"key\":\"/a\\\"b\\\\c\",\"value\":\"\"");
    expect_entry("/\0\n\x7f", 4, "", 0, "\"key\":\"/\\u0000\\u000a\\u007f\",\"value\":\"\"");
    expect_entry("/\xc3\xa4\xe2\x82\xac\xf0\x9f\x98\x80", 10, "", 0,
                 "\"key\":\"/\xc3\xa4\xe2\x82\xac\xf0\x9f\x98\x80\",\"value\":\"\"");
}

Test(list, keys_that_are_not_utf8_are_base64)
{
    expect_entry("/\xff", 2, "", 0, "\"key_base64\":\"L/8=\",\"value\":\"\"");
    expect_entry("/\xc0\xaf", 3, "", 0, "\"key_base64\":\"L8Cv\",\"value\":\"\"");
    expect_entry("/\xed\xa0\x80", 4, "", 0, "\"key_base64\":\"L+2ggA==\",\"value\":\"\"");
    expect_entry("/\xf4\x90\x80\x80", 5, "", 0, "\"key_base64\":\"L/SQgIA=\",\"value\":\"\"");
    expect_entry("/\xe2\x82", 3, "", 0, "\"key_base64\":\"L+KC\",\"value\":\"\"");
    expect_entry("/\xe0\x80\x80", 4, "", 0, "\"key_base64\":\"L+CAgA==\",\"value\":\"\"");
}

Test(list, listing_is_truncated_only_beyond_the_limit)
{
    struct ms_kv kv = kv_of("/a", 2, "v", 1);
    struct list list;
    json_t *json;

    list_init(&list, 2);
    cr_assert(list_add(&list, &kv));
    cr_assert(list_add(&list, &kv));
    cr_assert_not(list.is_truncated);
    cr_assert_not(list_add(&list, &kv));
    cr_assert(list.is_truncated);
    cr_assert_eq(list_finish(&list), MS_OK);
    json = parsed(&list);
    cr_assert_eq(json_array_size(json), 2);
    json_decref(json);
    list_fini(&list);
}

Test(list, size_is_bounded)
{
    const size_t value_bytes = LIST_BYTES_MAX / 8;
    char *value = calloc(1, value_bytes);
    struct ms_kv kv = kv_of("/a", 2, value, value_bytes);
    struct list list;

    list_init(&list, 1000);
    while (list_add(&list, &kv)) {
        cr_assert_leq(list.len_bytes, LIST_BYTES_MAX);
    }
    cr_assert(list.is_truncated);
    cr_assert_eq(list.count, 5,
                 "six base64 values fill the limit exactly, so only five fit with their "
                 "overhead");
    cr_assert_eq(list_finish(&list), MS_OK);
    json_decref(parsed(&list));
    list_fini(&list);
    free(value);
}

Test(list, first_entry_is_included_at_any_size)
{
    const size_t value_bytes = LIST_BYTES_MAX;
    char *value = calloc(1, value_bytes);
    struct ms_kv kv = kv_of("/a", 2, value, value_bytes);
    struct list list;

    list_init(&list, 1000);
    cr_assert(list_add(&list, &kv));
    cr_assert_not(list_add(&list, &kv));
    cr_assert(list.is_truncated);
    cr_assert_eq(list_finish(&list), MS_OK);
    list_fini(&list);
    free(value);
}

/* ---- key range of a listing ---- */

static void expect_range(const char *prefix, const uint8_t *after, size_t after_bytes,
                         const char *key, size_t key_bytes, const char *end)
{
    const struct api_request request = {.kind = API_LIST,
                                        .key = (const uint8_t *)prefix,
                                        .key_bytes = strlen(prefix),
                                        .after = after,
                                        .after_bytes = after_bytes};
    static uint8_t buf[2 * MS_KEY_BYTES_MAX + 2];
    struct ms_op op = {.kind = MS_OP_RANGE};

    cr_assert_leq(LIST_RANGE_BYTES(&request), sizeof(buf));
    list_range(&request, buf, &op.range);
    cr_assert_eq(ms_op_check(&op), MS_RESULT_OK);
    cr_assert_eq(op.range.key_bytes, key_bytes);
    cr_assert_arr_eq(op.range.key, key, key_bytes);
    cr_assert_eq(op.range.end_bytes, strlen(end));
    cr_assert_arr_eq(op.range.end, end, strlen(end));
}

Test(list, range_covers_the_prefix)
{
    expect_range("/a/", NULL, 0, "/a/", 3, "/a0");
    expect_range("/a\xff\xff", NULL, 0, "/a\xff\xff", 4, "/b");
}

Test(list, range_starts_after_the_given_key)
{
    static uint8_t longest[MS_KEY_BYTES_MAX];

    expect_range("/a/", (const uint8_t *)"/a/b", 4, "/a/b\0", 5, "/a0");
    expect_range("/a/", (const uint8_t *)"/A", 2, "/a/", 3, "/a0");
    expect_range("/a/", (const uint8_t *)"/b", 2, "/a0", 3, "/a0"); /* The range is empty. */
    memset(longest, 0xff, sizeof(longest));
    memcpy(longest, "/a/b", 4);
    expect_range("/a/", longest, sizeof(longest), "/a/c", 4, "/a0");
}
