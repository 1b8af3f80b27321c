/*
 * JSON decoder that implements https://protobuf.dev/programming-guides/json/.
 */
#include "common/v3/json_read.h"

#include <string.h>

#include "common/base/base64.h"
#include "common/base/json.h"
#include "common/v3/field.h"
#include "common/v3/json_number.h"

struct reader {
    const uint8_t *start;
    struct ms_json_scanner in;
    struct v3_arena *arena;
    struct ms_err *err;
    unsigned depth;
};

/*
 * Reports a JSON syntax error at position `at`. If `at` is the end of the input, returns MS_EAGAIN
 * instead, because more data may follow.
 */
static int reject(const struct reader *reader, const uint8_t *at, const char *reason)
{
    if (at == reader->in.end) {
        return ms_err_set(reader->err, MS_EAGAIN, 0, "unexpected end of JSON input");
    }
    return ms_err_set(reader->err, MS_EINVAL, 0, "invalid JSON at byte %zu: %s",
                      (size_t)(at - reader->start) + 1, reason);
}

static int reject_size(const struct reader *reader)
{
    return ms_err_set(reader->err, MS_EFULL, 0, "JSON message is too large or too deeply nested");
}

/*
 * Consumes an unquoted token (a number, true, false or null) and returns it. The token may be
 * empty.
 */
static struct ms_bytes scan_token(struct reader *reader)
{
    struct ms_bytes token = {.data = reader->in.at};

    while (reader->in.at < reader->in.end &&
           ((*reader->in.at >= '0' && *reader->in.at <= '9') ||
            (*reader->in.at >= 'a' && *reader->in.at <= 'z') || *reader->in.at == '-' ||
            *reader->in.at == '+' || *reader->in.at == '.' || *reader->in.at == 'E')) {
        reader->in.at++;
    }
    token.len_bytes = (size_t)(reader->in.at - token.data);
    return token;
}

/* Reports an invalid token. A token that reaches the end of the input is reported as incomplete. */
static int reject_token(const struct reader *reader, struct ms_bytes token, const char *reason)
{
    const uint8_t *end = token.data + token.len_bytes;

    return reject(reader, end == reader->in.end ? end : token.data, reason);
}

/* Consumes a string without decoding its escapes. */
static int scan_string(struct reader *reader, struct ms_json_string *out)
{
    const char *error = ms_json_scan_string(&reader->in, out);

    return error == NULL ? MS_OK : reject(reader, reader->in.at, error);
}

/*
 * Consumes a JSON string and sets *out to its decoded contents. A string with escapes is decoded
 * into a writable buffer in the arena. The optional output *copy receives that buffer, or NULL if
 * the string has no escapes.
 */
static int read_string(struct reader *reader, struct ms_bytes *out, uint8_t **copy)
{
    struct ms_json_string string;
    uint8_t *text = NULL;

    MS_TRY(scan_string(reader, &string));
    *out = (struct ms_bytes){.data = string.data, .len_bytes = string.len_bytes};
    if (string.has_escapes) {
        text = v3_arena_alloc(reader->arena, out->len_bytes);
        if (text == NULL) {
            return reject_size(reader);
        }
        if (!ms_json_unescape(&string, text, &out->len_bytes)) {
            return reject(reader, out->data, "invalid escape sequence in string");
        }
        out->data = text;
    }
    if (copy != NULL) {
        *copy = text;
    }
    return MS_OK;
}

static int read_bytes(struct reader *reader, struct ms_bytes *out)
{
    uint8_t *bytes;
    struct ms_bytes text;

    MS_TRY(read_string(reader, &text, &bytes));
    if (bytes == NULL) {
        bytes = v3_arena_alloc(reader->arena, MS_BASE64_DECODED_BYTES(text.len_bytes));
    }
    if (bytes == NULL) {
        return reject_size(reader);
    }
    if (!ms_base64_decode((const char *)text.data, text.len_bytes, bytes, &out->len_bytes)) {
        return reject(reader, reader->in.at - 1, "the string that ends here is not valid base64");
    }
    out->data = bytes;
    return MS_OK;
}

static bool enumeration_value(const struct v3_enumeration *enumeration, struct ms_bytes name,
                              uint64_t *out)
{
    for (size_t i = 0; i < enumeration->count; i++) {
        if (ms_bytes_equal_text(name, enumeration->names[i])) {
            *out = i;
            return true;
        }
    }
    return false;
}

/* Reads the value of an integer, bool or enum field. */
static int read_number(struct reader *reader, const struct v3_field *field, void *value)
{
    bool is_string = ms_json_peek(&reader->in) == '"';
    struct ms_bytes text;
    uint64_t number = 0;
    bool is_valid;

    if (is_string) {
        MS_TRY(read_string(reader, &text, NULL));
    } else {
        text = scan_token(reader);
    }
    if (field->kind == V3_BOOL) {
        number = ms_bytes_equal_text(text, "true");
        is_valid = !is_string && (number == 1 || ms_bytes_equal_text(text, "false"));
    } else {
        is_valid = (field->kind == V3_ENUM && is_string &&
                    enumeration_value(field->enumeration, text, &number)) ||
                   v3_json_integer(text, field->kind, &number);
    }
    if (!is_valid) {
        const char *reason = "invalid value for the field's type";

        return is_string ? reject(reader, reader->in.at - 1, reason)
                         : reject_token(reader, text, reason);
    }
    v3_number_set(field, value, number);
    return MS_OK;
}

static int read_object(struct reader *reader, const struct v3_type *type, void *message);
static int skip_value(struct reader *reader);

static int read_value(struct reader *reader, const struct v3_field *field, void *value)
{
    value = v3_value_add(reader->arena, field, value);
    if (value == NULL) {
        return reject_size(reader);
    }
    switch ((enum v3_kind)field->kind) {
    case V3_SUB:
        return read_object(reader, field->type, value);
    case V3_BYTES:
        return read_bytes(reader, value);
    case V3_STRING:
        return read_string(reader, value, NULL);
    case V3_INT64:
    case V3_UINT64:
    case V3_UINT32:
    case V3_BOOL:
    case V3_ENUM:
        break;
    }
    return read_number(reader, field, value);
}

/* Reads an array into `list`. If `field` is NULL, the array is skipped. */
static int read_list(struct reader *reader, const struct v3_field *field, void *list)
{
    if (!ms_json_accept(&reader->in, '[')) {
        return reject(reader, reader->in.at, "expected an array");
    }
    if (ms_json_accept(&reader->in, ']')) {
        return MS_OK;
    }
    do {
        MS_TRY(field != NULL ? read_value(reader, field, list) : skip_value(reader));
    } while (ms_json_accept(&reader->in, ','));
    return ms_json_accept(&reader->in, ']')
               ? MS_OK
               : reject(reader, reader->in.at, "expected a comma or ]");
}

/*
 * Reads one name-value pair of a JSON object. *seen has one bit for each field read so far, so that
 * duplicates can be rejected. Bit 31 is set once any case of the message's oneof has been read.
 */
static int read_member(struct reader *reader, const struct v3_type *type, void *message,
                       uint32_t *seen)
{
    const struct v3_field *field = NULL;
    struct ms_bytes name;
    uint32_t bits;
    void *value;

    MS_TRY(read_string(reader, &name, NULL));
    if (!ms_json_accept(&reader->in, ':')) {
        return reject(reader, reader->in.at, "expected a colon");
    }
    if (type != NULL) {
        field = v3_field_by_name(type, name);
    }
    if (field == NULL ||
        ms_json_peek(&reader->in) == 'n') { /* A null value is treated like an absent field. */
        return skip_value(reader);
    }
    bits = 1U << (field - type->fields) | (field->is_case ? 1U << 31 : 0);
    if ((*seen & bits) != 0) {
        return reject(reader, reader->in.at, "duplicate field, or more than one field of a oneof");
    }
    *seen |= bits;
    value = v3_field_set(field, message);
    return field->is_list ? read_list(reader, field, value) : read_value(reader, field, value);
}

/* Reads an object into `message`. If `type` is NULL, the object is skipped. */
static int read_object(struct reader *reader, const struct v3_type *type, void *message)
{
    uint32_t seen = 0;

    if (!ms_json_accept(&reader->in, '{')) {
        return reject(reader, reader->in.at, "expected an object");
    }
    if (++reader->depth > V3_DEPTH_MAX) {
        return reject_size(reader);
    }
    if (ms_json_accept(&reader->in, '}')) {
        reader->depth--;
        return MS_OK;
    }
    do {
        MS_TRY(read_member(reader, type, message, &seen));
    } while (ms_json_accept(&reader->in, ','));
    reader->depth--;
    return ms_json_accept(&reader->in, '}')
               ? MS_OK
               : reject(reader, reader->in.at, "expected a comma or }");
}

static int skip_value(struct reader *reader)
{
    uint8_t first = ms_json_peek(&reader->in);
    struct ms_bytes text;
    struct ms_json_string string;
    int rc;

    if (first == '"') {
        return scan_string(reader, &string);
    }
    if (first == '{') {
        return read_object(reader, NULL, NULL);
    }
    if (first == '[') {
        if (++reader->depth > V3_DEPTH_MAX) {
            return reject_size(reader);
        }
        rc = read_list(reader, NULL, NULL);
        reader->depth--;
        return rc;
    }
    text = scan_token(reader);
    return ms_bytes_equal_text(text, "null") || ms_bytes_equal_text(text, "true") ||
                   ms_bytes_equal_text(text, "false") || v3_json_is_number(text)
               ? MS_OK
               : reject_token(reader, text, "expected a value");
}

int v3_json_decode(const struct v3_type *type, struct ms_bytes *text, struct v3_arena *arena,
                   void *message, struct ms_err *err)
{
    struct reader reader = {.start = text->data,
                            .in = {.at = text->data, .end = text->data + text->len_bytes},
                            .arena = arena,
                            .err = err};
    uint8_t first = ms_json_peek(&reader.in);

    memset(message, 0, type->struct_bytes);
    if (reader.in.at != reader.in.end) {
        MS_TRY(first == 'n' ? skip_value(&reader) : read_object(&reader, type, message));
    }
    (void)ms_json_peek(&reader.in);
    *text = ms_bytes_of(reader.in.at, (size_t)(reader.in.end - reader.in.at));
    return MS_OK;
}
