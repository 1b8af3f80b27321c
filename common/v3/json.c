/*
 * Encodes messages as JSON. The decoder is in json_read.c.
 */
#include "common/v3/json.h"

#include <assert.h>
#include <string.h>

#include "common/base/base64.h"
#include "common/base/decimal.h"
#include "common/base/json.h"
#include "common/v3/field.h"
#include "common/v3/json_read.h"

/* Maximum length of a 64-bit integer with sign and quotes. Every enum name is shorter. */
#define NUMBER_BYTES_MAX 22

static size_t message_max_bytes(const struct v3_type *type, const void *message);

/* Returns the maximum encoded size of one value, including the comma after it. */
static size_t value_max_bytes(const struct v3_field *field, const void *value)
{
    const struct ms_bytes *content = value;

    switch ((enum v3_kind)field->kind) {
    case V3_SUB:
        return message_max_bytes(field->type, v3_sub_get(field, value)) + 1;
    case V3_BYTES:
        return MS_BASE64_ENCODED_BYTES(content->len_bytes) + 3;
    case V3_STRING:
        return MS_JSON_ESCAPED_BYTES(content->len_bytes) + 3;
    case V3_INT64:
    case V3_UINT64:
    case V3_UINT32:
    case V3_BOOL:
    case V3_ENUM:
        break;
    }
    return NUMBER_BYTES_MAX + 1;
}

static size_t list_max_bytes(const struct v3_field *field, const struct v3_list *list)
{
    const uint8_t *item = list->items;
    size_t total = 3;

    for (size_t i = 0; i < list->count; i++, item += field->item_bytes) {
        total += value_max_bytes(field, item);
    }
    return total;
}

static size_t message_max_bytes(const struct v3_type *type, const void *message)
{
    size_t total = 2;

    for (size_t i = 0; i < type->field_count; i++) {
        const struct v3_field *field = &type->fields[i];
        const void *value = v3_field_get(field, message);

        if (value != NULL) {
            total += field->name_bytes + 3U;
            total += field->is_list ? list_max_bytes(field, value) : value_max_bytes(field, value);
        }
    }
    return total;
}

static char *write_digits(char *at, uint64_t number)
{
    return at + ms_decimal_format(number, at);
}

static char *write_signed(char *at, int64_t number)
{
    if (number < 0) {
        *at++ = '-';
    }
    return write_digits(at, number < 0 ? 0 - (uint64_t)number : (uint64_t)number);
}

static char *write_literal(char *at, const char *literal)
{
    return stpcpy(at, literal);
}

static char *write_enumeration(char *at, const struct v3_enumeration *enumeration, int32_t value)
{
    if (value < 0 || (size_t)value >= enumeration->count) {
        return write_signed(at, value);
    }
    *at++ = '"';
    at = write_literal(at, enumeration->names[value]);
    *at++ = '"';
    return at;
}

static char *write_message(char *at, const struct v3_type *type, const void *message);

static char *write_value(char *at, const struct v3_field *field, const void *value)
{
    const struct ms_bytes *content = value;

    switch ((enum v3_kind)field->kind) {
    case V3_INT64:
        *at++ = '"';
        at = write_signed(at, *(const int64_t *)value);
        break;
    case V3_UINT64:
        *at++ = '"';
        at = write_digits(at, *(const uint64_t *)value);
        break;
    case V3_UINT32:
        return write_digits(at, *(const uint32_t *)value);
    case V3_BOOL:
        return write_literal(at, *(const bool *)value ? "true" : "false");
    case V3_ENUM:
        return write_enumeration(at, field->enumeration, *(const int32_t *)value);
    case V3_BYTES:
        *at++ = '"';
        at += ms_base64_encode(content->data, content->len_bytes, at);
        break;
    case V3_STRING:
        *at++ = '"';
        at += ms_json_escape(content->data, content->len_bytes, MS_JSON_MINIMAL, at);
        break;
    case V3_SUB:
        return write_message(at, field->type, v3_sub_get(field, value));
    }
    *at++ = '"';
    return at;
}

static char *write_list(char *at, const struct v3_field *field, const struct v3_list *list)
{
    const uint8_t *item = list->items;

    *at++ = '[';
    for (size_t i = 0; i < list->count; i++, item += field->item_bytes) {
        if (i > 0) {
            *at++ = ',';
        }
        at = write_value(at, field, item);
    }
    *at++ = ']';
    return at;
}

static char *write_message(char *at, const struct v3_type *type, const void *message)
{
    char *start = at;

    *at++ = '{';
    for (size_t i = 0; i < type->field_count; i++) {
        const struct v3_field *field = &type->fields[i];
        const void *value = v3_field_get(field, message);

        if (value == NULL) {
            continue;
        }
        if (at > start + 1) {
            *at++ = ',';
        }
        memcpy(at, field->json_name, field->name_bytes + 3U);
        at += field->name_bytes + 3U;
        at = field->is_list ? write_list(at, field, value) : write_value(at, field, value);
    }
    *at++ = '}';
    return at;
}

static size_t encode(const struct v3_type *type, const void *message, uint8_t *dst, size_t capacity)
{
    char *end = write_message((char *)dst, type, message);
    size_t length = (size_t)(end - (char *)dst);

    assert(length <= capacity);
    return length;
}

const struct v3_codec v3_json = {
    .decode = v3_json_decode, .max_encoded_bytes = message_max_bytes, .encode = encode};
