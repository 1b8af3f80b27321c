/*
 * Tests the parsing of PATCH bodies into operations.
 */
#include "apid/rest/patch.h"

#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

struct patched {
    struct ms_op txn;
    enum api_error error;
    void *buf;
};

static int patch(const char *prefix, const char *body, struct patched *out)
{
    const struct api_request request = {.kind = API_PATCH,
                                        .key = (const uint8_t *)prefix,
                                        .key_bytes = strlen(prefix),
                                        .value = (const uint8_t *)body,
                                        .value_bytes = strlen(body)};

    *out =
        (struct patched){.txn = {.kind = MS_OP_TXN}, .buf = malloc(patch_buffer_bytes(&request))};
    return patch_parse(&request, out->buf, &out->txn.txn.success, &out->error);
}

static void expect_key(const struct ms_op *op, enum ms_op_kind kind, const char *key)
{
    cr_assert_eq(op->kind, kind);
    cr_assert_eq(op->range.key_bytes, strlen(key));
    cr_assert_arr_eq(op->range.key, key, strlen(key));
}

Test(patch, names_are_below_the_prefix_and_null_deletes)
{
    static const char body[] =
        " {\"a\":\"1\" ,\n\"b/c\" : null,\"\\u00e4\": \"\\ud83d\\ude00\\u0000\\n\"}\n";
    struct patched got;
    const struct ms_op *ops;

    cr_assert_eq(patch("/p/", body, &got), MS_OK);
    cr_assert_eq(got.txn.txn.success.count, 3);
    ops = got.txn.txn.success.ops;
    expect_key(&ops[0], MS_OP_PUT, "/p/a");
    cr_assert_eq(ops[0].put.value_bytes, 1);
    expect_key(&ops[1], MS_OP_DELETE_RANGE, "/p/b/c");
    expect_key(&ops[2], MS_OP_PUT, "/p/\u00e4");
    cr_assert_eq(ops[2].put.value_bytes, 6);
    cr_assert_arr_eq(ops[2].put.value, "\U0001f600\0\n", 6);
    free(got.buf);
    cr_assert_eq(patch("/p", "{\"/a\":\"\"}", &got), MS_OK);
    expect_key(&got.txn.txn.success.ops[0], MS_OP_PUT, "/p/a");
    free(got.buf);
    cr_assert_eq(patch("/p/", "{}", &got), MS_OK);
    cr_assert_eq(got.txn.txn.success.count, 0);
    free(got.buf);
}

Test(patch, invalid_patches_are_rejected)
{
    static const struct {
        const char *prefix;
        const char *body;
        enum api_error error;
    } rows[] = {
        {"/p/", "", API_ERROR_BAD_PATCH},
        {"/p/", "[]", API_ERROR_BAD_PATCH},
        {"/p/", "{\"a\":1}", API_ERROR_BAD_PATCH},
        {"/p/", "{\"a\":{\"b\":\"1\"}}", API_ERROR_BAD_PATCH},
        {"/p/", "{\"a\":\"1\",}", API_ERROR_BAD_PATCH},
        {"/p/", "{\"a\":\"1\"\"b\":\"1\"}", API_ERROR_BAD_PATCH},
        {"/p/", "{\"a\":\"1\"} x", API_ERROR_BAD_PATCH},
        {"/p/", "{\"a\":\"1", API_ERROR_BAD_PATCH},
        {"/p/", "{\"a\":\"\\", API_ERROR_BAD_PATCH},
        {"/p/", "{\"a\":\"\\x\"}", API_ERROR_BAD_PATCH},
        {"/p/", "{\"a\":\"\\ud800\"}", API_ERROR_BAD_PATCH},
        {"/p/", "{\"a\":\"\\udc00\"}", API_ERROR_BAD_PATCH},
        {"/p/", "{\"a\":\"\n\"}", API_ERROR_BAD_PATCH},
        {"/p/", "{\"a\":\"\xe4\"}", API_ERROR_BAD_PATCH},
        {"/p/", "{\"\":\"1\"}", API_ERROR_PATCH_NAME},
        {"/", "{\"health\":\"1\"}", API_ERROR_PATCH_NAME},
        {"/", "{\"v3/x\":null}", API_ERROR_PATCH_NAME},
        {"/", "{\"v3beta/x\":\"1\"}", API_ERROR_PATCH_NAME},
        {"/", "{\"v3alpha/x\":\"1\"}", API_ERROR_PATCH_NAME},
        {"/p", "{\"a\":\"1\"}", API_ERROR_PATCH_SLASH},
    };

    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        struct patched got;

        cr_assert_eq(patch(rows[i].prefix, rows[i].body, &got), MS_EINVAL, "%s", rows[i].body);
        cr_assert_eq(got.error, rows[i].error, "%s: %d", rows[i].body, (int)got.error);
        free(got.buf);
    }
}

/*
 * Patches with up to PATCH_NAMES_MAX keys must produce a valid operation, even if the keys do not
 * fit in a single transaction. A patch with one more key must be rejected.
 */
Test(patch, largest_patch_passes_ms_op_check)
{
    static const size_t counts[] = {1, 128, 129, PATCH_NAMES_MAX - 1, PATCH_NAMES_MAX};
    static char body[16 * (PATCH_NAMES_MAX + 1)];

    for (size_t i = 0; i < sizeof(counts) / sizeof(counts[0]); i++) {
        struct patched got;
        size_t at = 0;

        for (size_t j = 0; j < counts[i]; j++) {
            at += (size_t)sprintf(body + at, "%c\"%zu\":\"v\"", j == 0 ? '{' : ',', j);
        }
        (void)sprintf(body + at, "}");
        cr_assert_eq(patch("/p/", body, &got), MS_OK);
        cr_assert_eq(ms_op_check(&got.txn), MS_RESULT_OK, "%zu names", counts[i]);
        free(got.buf);
        (void)sprintf(body + at, ",\"0\":\"v\"}");
        if (counts[i] < PATCH_NAMES_MAX) {
            cr_assert_eq(patch("/p/", body, &got), MS_OK);
            cr_assert_eq(ms_op_check(&got.txn), MS_RESULT_DUPLICATE_KEY);
        } else {
            cr_assert_eq(patch("/p/", body, &got), MS_EINVAL);
            cr_assert_eq(got.error, API_ERROR_PATCH_LENGTH);
        }
        free(got.buf);
    }
}
