#include "supervisor/ctl/client/record.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/array.h"
#include "common/base/base64.h"
#include "common/base/utf8.h"
#include "supervisor/ctl/client/message.h"

#define LEASE_DIGITS 16

int record_copy_bytes(struct ms_bytes *copy, struct ms_bytes bytes, struct ms_err *err)
{
    char *data = malloc(bytes.len_bytes + 1);

    if (data == NULL) {
        return ms_err_set(err, MS_ENOMEM, 0, "out of memory");
    }
    *(char *)mempcpy(data, ms_bytes_chars(bytes), bytes.len_bytes) = '\0';
    record_free_bytes(copy);
    *copy = ms_bytes_of(data, bytes.len_bytes);
    return MS_OK;
}

void record_free_bytes(struct ms_bytes *copy)
{
    free((void *)copy->data);
    *copy = ms_bytes_of(NULL, 0);
}

/* Copies a JSON string into newly allocated memory, decoding base64 if requested. */
static int copy_string(const json_t *string, bool is_base64, struct ms_bytes *out)
{
    size_t len_bytes = json_string_length(string);
    char *data;

    if (!json_is_string(string)) {
        return MS_EPROTO;
    }
    data = malloc(len_bytes + 1);
    if (data == NULL) {
        return MS_ENOMEM;
    }
    memcpy(data, json_string_value(string), len_bytes);
    if (is_base64 && !ms_base64_decode(data, len_bytes, (uint8_t *)data, &len_bytes)) {
        free(data);
        return MS_EPROTO;
    }
    data[len_bytes] = '\0';
    *out = ms_bytes_of(data, len_bytes);
    return MS_OK;
}

int records_add(struct records *records, const struct v3_key_value *kv, bool is_deletion,
                struct ms_err *err)
{
    struct record record = {.is_deletion = is_deletion};

    if (kv == NULL || kv->key.len_bytes == 0) {
        return ms_err_set(err, MS_EPROTO, 0, "the response contains an empty key");
    }
    if (MS_ARRAY_RESERVE(&records->at, &records->capacity, records->count + 1) != MS_OK ||
        record_copy_bytes(&record.key, kv->key, NULL) != MS_OK ||
        record_copy_bytes(&record.value, kv->value, NULL) != MS_OK) {
        record_fini(&record);
        return ms_err_set(err, MS_ENOMEM, 0, "out of memory");
    }
    record.create_revision = (uint64_t)kv->create_revision;
    record.mod_revision = (uint64_t)kv->mod_revision;
    record.version = (uint64_t)kv->version;
    record.lease = (uint64_t)kv->lease;
    records->at[records->count++] = record;
    return MS_OK;
}

int records_of_range(struct records *records, const struct v3_range_response *response,
                     struct ms_err *err)
{
    records_fini(records);
    for (size_t i = 0; i < response->kvs.count; i++) {
        MS_TRY(records_add(records, &response->kvs.items[i], false, err));
    }
    return MS_OK;
}

void records_fini(struct records *records)
{
    for (size_t i = 0; i < records->count; i++) {
        record_fini(&records->at[i]);
    }
    free(records->at);
    *records = (struct records){.count = 0};
}

int record_copy(struct record *copy, const struct record *record, struct ms_err *err)
{
    record_fini(copy);
    *copy = *record;
    copy->key = copy->value = ms_bytes_of(NULL, 0);
    MS_TRY(record_copy_bytes(&copy->key, record->key, err));
    return record_copy_bytes(&copy->value, record->value, err);
}

void record_fini(struct record *record)
{
    record_free_bytes(&record->key);
    record_free_bytes(&record->value);
}

/* ---- user-facing format ---------------------------------------------------------------------- */

struct field {
    const char *as_text;
    const char *as_base64;
};

static const struct field key_field = {"key", "key_base64"};
static const struct field value_field = {"value", "value_base64"};
static const struct field end_field = {"range_end", "range_end_base64"};

static json_t *with_field(json_t *object, const struct field *field, struct ms_bytes bytes)
{
    if (memchr(ms_bytes_chars(bytes), 0, bytes.len_bytes) != NULL ||
        !ms_utf8_is_valid(bytes.data, bytes.len_bytes)) {
        return message_with(object, field->as_base64, message_bytes(bytes));
    }
    return message_with(object, field->as_text,
                        json_stringn_nocheck(ms_bytes_chars(bytes), bytes.len_bytes));
}

static json_t *with_number(json_t *object, const char *name, uint64_t number)
{
    return number != 0 ? message_with(object, name, message_number(number)) : object;
}

json_t *record_to_json(const struct record *record, bool with_value)
{
    json_t *object = with_field(json_object(), &key_field, record->key);

    if (with_value) {
        object = with_field(object, &value_field, record->value);
    }
    object = with_number(object, "create_revision", record->create_revision);
    object = with_number(object, "mod_revision", record->mod_revision);
    object = with_number(object, "version", record->version);
    return record->lease != 0 ? message_with(object, "lease", record_lease_to_json(record->lease))
                              : object;
}

json_t *key_range_to_json(const struct key_range *range)
{
    json_t *object = with_field(json_object(), &key_field, range->key);

    return range->end.len_bytes > 0 ? with_field(object, &end_field, range->end) : object;
}

static int parse_field(const json_t *object, const struct field *field, struct ms_bytes *out,
                       struct ms_err *err)
{
    const json_t *text = json_object_get(object, field->as_text);
    const json_t *base64 = json_object_get(object, field->as_base64);
    int rc = MS_EPROTO;

    if ((text == NULL) != (base64 == NULL)) {
        rc = copy_string(text != NULL ? text : base64, text == NULL, out);
    }
    if (rc == MS_EPROTO) {
        return ms_err_set(err, MS_EINVAL, 0,
                          "expected either a string \"%s\" or a base64 string \"%s\"",
                          field->as_text, field->as_base64);
    }
    return rc == MS_OK ? MS_OK : ms_err_set(err, rc, 0, "out of memory");
}

int record_parse(struct ms_bytes line, struct record_line *out, struct ms_err *err)
{
    json_error_t error;
    json_t *object = json_loadb(ms_bytes_chars(line), line.len_bytes,
                                JSON_ALLOW_NUL | JSON_REJECT_DUPLICATES, &error);
    const json_t *lease = json_object_get(object, "lease");
    const json_int_t ttl = json_integer_value(json_object_get(object, "ttl"));
    const json_t *count = json_object_get(object, RECORD_EXPORT_KEYS);
    const json_int_t export_keys = json_is_integer(count) ? json_integer_value(count) : -1;
    const bool starts_export = count != NULL;
    struct record record = {.lease = 0};
    int rc = MS_OK;

    if (object == NULL) {
        return message_quote(ms_bytes_of_text(error.text), MS_EINVAL, err);
    }
    if (export_keys == 0 && json_object_size(object) == 1) {
        *out = (struct record_line){.starts_export = true};
        goto out;
    }
    MS_TRY_GOTO(out, parse_field(object, &key_field, &record.key, err));
    MS_TRY_GOTO(out, parse_field(object, &value_field, &record.value, err));
    if (record.key.len_bytes == 0) {
        rc = ms_err_set(err, MS_EINVAL, 0, "the key is empty");
        goto out;
    }
    if (starts_export && export_keys <= 0) {
        rc = ms_err_set(err, MS_EINVAL, 0, "\"" RECORD_EXPORT_KEYS "\" must be a positive number");
        goto out;
    }
    if ((lease != NULL || ttl != 0) &&
        (ttl <= 0 || !json_is_string(lease) ||
         !record_lease_parse(ms_bytes_of_text(json_string_value(lease)), &record.lease))) {
        rc = ms_err_set(err, MS_EINVAL, 0,
                        "\"lease\" must be hexadecimal, \"ttl\" must be positive, and neither "
                        "may be given without the other");
        goto out;
    }
    record.create_revision =
        (uint64_t)json_integer_value(json_object_get(object, "create_revision"));
    record.version = (uint64_t)json_integer_value(json_object_get(object, "version"));
    *out = (struct record_line){.record = record,
                                .ttl_s = (uint64_t)ttl,
                                .starts_export = starts_export,
                                .export_keys = starts_export ? (uint64_t)export_keys : 0};
    record = (struct record){0}; /* *out owns it now. */
out:
    json_decref(object);
    record_fini(&record);
    return rc;
}

json_t *record_lease_to_json(uint64_t lease)
{
    return json_sprintf("%0*" PRIx64, LEASE_DIGITS, lease);
}

bool record_lease_parse(struct ms_bytes text, uint64_t *out)
{
    char digits[LEASE_DIGITS + 1] = "";

    if (text.len_bytes > LEASE_DIGITS) {
        return false;
    }
    memcpy(digits, ms_bytes_chars(text), text.len_bytes);
    if (strspn(digits, "0123456789abcdefABCDEF") < text.len_bytes ||
        strspn(digits, "0") == text.len_bytes) {
        return false;
    }
    *out = strtoull(digits, NULL, 16);
    return true;
}

bool record_is_equivalent(const struct record *a, const struct record *b)
{
    return a->is_deletion == b->is_deletion && a->lease == b->lease &&
           ms_bytes_equal(a->value, b->value);
}

bool record_is_same(const struct record *a, const struct record *b)
{
    return a->create_revision == b->create_revision && a->mod_revision == b->mod_revision &&
           a->version == b->version && a->lease == b->lease && ms_bytes_equal(a->key, b->key) &&
           ms_bytes_equal(a->value, b->value);
}
