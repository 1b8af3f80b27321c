/*
 * JSON decoder that implements https://protobuf.dev/programming-guides/json/.
 */
#include "apid/v3/codec/json_read.h"

#include <string.h>

#include "apid/v3/codec/field.h"
#include "apid/v3/codec/json_number.h"
#include "common/base64.h"
#include "common/hex.h"
#include "common/utf8.h"

struct reader {
    const uint8_t *start;
    const uint8_t *at;
    const uint8_t *end;
    struct v3_arena *arena;
    struct ms_err *err;
    unsigned depth;
};

/*
 * Reports a syntax error at position `at`. At the end of the input, returns MS_EAGAIN instead,
 * because more data may follow.
 */
static int reject(const struct reader *reader, const uint8_t *at, const char *reason)
{
    if (at == reader->end) {
        return ms_err_set(reader->err, MS_EAGAIN, 0, "unexpected end of JSON input");
    }
    return ms_err_set(reader->err, MS_EINVAL, 0, "invalid JSON at byte %zu: %s",
                      (size_t)(at - reader->start) + 1, reason);
}

static int reject_size(const struct reader *reader)
{
    return ms_err_set(reader->err, MS_EFULL, 0, "JSON message is too large or too deeply nested");
}

/* Skips whitespace and returns the next byte, or 0 at the end of the input. */
static uint8_t peek(struct reader *reader)
{
    while (reader->at < reader->end && (*reader->at == ' ' || *reader->at == '\n' ||
                                        *reader->at == '\r' || *reader->at == '\t')) {
        reader->at++;
    }
    return reader->at < reader->end ? *reader->at : 0;
}

static bool accept_char(struct reader *reader, uint8_t wanted)
{
    if (peek(reader) != wanted || reader->at == reader->end) {
        return false;
    }
    reader->at++;
    return true;
}

/*
 * Consumes an unquoted token (a number, true, false or null) and returns it. The token may be
 * empty.
 */
static struct v3_span scan_token(struct reader *reader)
{
    struct v3_span token = {.data = reader->at};

    while (reader->at < reader->end &&
           ((*reader->at >= '0' && *reader->at <= '9') ||
            (*reader->at >= 'a' && *reader->at <= 'z') || *reader->at == '-' ||
            *reader->at == '+' || *reader->at == '.' || *reader->at == 'E')) {
        reader->at++;
    }
    token.len_bytes = (size_t)(reader->at - token.data);
    return token;
}

/* Reports an invalid token. A token that reaches the end of the input is reported as incomplete. */
static int reject_token(const struct reader *reader, struct v3_span token, const char *reason)
{
    const uint8_t *end = token.data + token.len_bytes;

    return reject(reader, end == reader->end ? end : token.data, reason);
}

static bool equals_text(struct v3_span span, const char *text)
{
    return span.len_bytes == strlen(text) && memcmp(span.data, text, span.len_bytes) == 0;
}

static bool read_hex4(const uint8_t *at, const uint8_t *end, uint32_t *out)
{
    uint8_t bytes[2];

    if (end - at < 4 || !ms_hex_decode((const char *)at, bytes, 2)) {
        return false;
    }
    *out = (uint32_t)bytes[0] << 8 | bytes[1];
    return true;
}

/*
 * Decodes a \uXXXX escape, or a surrogate pair for a code point above U+FFFF. *at points just after
 * the "u".
 */
static bool unescape_unicode(const uint8_t **at, const uint8_t *end, uint8_t **dst)
{
    uint32_t point;
    uint32_t low;

    if (!read_hex4(*at, end, &point)) {
        return false;
    }
    *at += 4;
    if (point >= 0xd800 && point < 0xe000) {
        if (point >= 0xdc00 || end - *at < 6 || (*at)[0] != '\\' || (*at)[1] != 'u' ||
            !read_hex4(*at + 2, end, &low) || low < 0xdc00 || low >= 0xe000) {
            return false;
        }
        *at += 6;
        point = 0x10000 + ((point - 0xd800) << 10) + (low - 0xdc00);
    }
    *dst += ms_utf8_encode(point, *dst);
    return true;
}

/* Decodes the escapes in a string into `dst`. The output is never longer than the input. */
static bool unescape(struct v3_span text, uint8_t *dst, size_t *out_bytes)
{
    static const char escapes[] = "\"\\/bfnrt";
    static const char meanings[] = "\"\\/\b\f\n\r\t";
    const uint8_t *at = text.data;
    const uint8_t *end = at + text.len_bytes;
    uint8_t *to = dst;

    while (at < end) {
        const char *escape;

        if (*at != '\\') {
            *to++ = *at++;
            continue;
        }
        at++; /* scan_string() guarantees that another byte follows a backslash. */
        if (*at == 'u') {
            at++;
            if (!unescape_unicode(&at, end, &to)) {
                return false;
            }
            continue;
        }
        escape = memchr(escapes, *at++, sizeof(escapes) - 1);
        if (escape == NULL) {
            return false;
        }
        *to++ = (uint8_t)meanings[escape - escapes];
    }
    *out_bytes = (size_t)(to - dst);
    return true;
}

/* Consumes a string and returns its contents without decoding escapes. */
static int scan_string(struct reader *reader, struct v3_span *out, bool *has_escapes)
{
    const uint8_t *at;
    uint8_t all = 0;

    *has_escapes = false;
    if (!accept_char(reader, '"')) {
        return reject(reader, reader->at, "expected a string");
    }
    for (at = reader->at; at < reader->end && *at != '"'; at++) {
        if (*at < ' ') {
            return reject(reader, at, "unescaped control character in string");
        }
        if (*at == '\\') {
            *has_escapes = true;
            if (++at == reader->end) {
                break;
            }
        }
        all |= *at;
    }
    if (at == reader->end) {
        return reject(reader, at, "");
    }
    *out = (struct v3_span){.data = reader->at, .len_bytes = (size_t)(at - reader->at)};
    if (all >= 0x80 && !ms_utf8_is_valid(out->data, out->len_bytes)) {
        return reject(reader, out->data, "the string is not valid UTF-8");
    }
    reader->at = at + 1;
    return MS_OK;
}

/*
 * Consumes a string and returns its decoded contents. If `copy` is not NULL, *copy is set to the
 * writable arena copy that was made to decode escapes, or to NULL if none was needed.
 */
static int read_string(struct reader *reader, struct v3_span *out, uint8_t **copy)
{
    bool has_escapes;
    uint8_t *text = NULL;
    int rc = scan_string(reader, out, &has_escapes);

    if (rc != MS_OK) {
        return rc;
    }
    if (has_escapes) {
        text = v3_arena_alloc(reader->arena, out->len_bytes);
        if (text == NULL) {
            return reject_size(reader);
        }
        if (!unescape(*out, text, &out->len_bytes)) {
            return reject(reader, out->data, "invalid escape sequence in string");
        }
        out->data = text;
    }
    if (copy != NULL) {
        *copy = text;
    }
    return MS_OK;
}

static int read_bytes(struct reader *reader, struct v3_span *out)
{
    uint8_t *bytes;
    struct v3_span text;
    int rc = read_string(reader, &text, &bytes);

    if (rc != MS_OK) {
        return rc;
    }
    if (bytes == NULL) {
        bytes = v3_arena_alloc(reader->arena, MS_BASE64_DECODED_BYTES(text.len_bytes));
    }
    if (bytes == NULL) {
        return reject_size(reader);
    }
    if (!ms_base64_decode((const char *)text.data, text.len_bytes, bytes, &out->len_bytes)) {
        return reject(reader, reader->at - 1, "the string that ends here is not valid base64");
    }
    out->data = bytes;
    return MS_OK;
}

static bool enumeration_value(const struct v3_enumeration *enumeration, struct v3_span name,
                              uint64_t *out)
{
    for (size_t i = 0; i < enumeration->count; i++) {
        if (equals_text(name, enumeration->names[i])) {
            *out = i;
            return true;
        }
    }
    return false;
}

/* Reads the value of an integer, bool or enum field. */
static int read_number(struct reader *reader, const struct v3_field *field, void *value)
{
    bool is_string = peek(reader) == '"';
    struct v3_span text;
    uint64_t number = 0;
    bool is_valid;

    if (is_string) {
        int rc = read_string(reader, &text, NULL);

        if (rc != MS_OK) {
            return rc;
        }
    } else {
        text = scan_token(reader);
    }
    if (field->kind == V3_BOOL) {
        number = equals_text(text, "true");
        is_valid = !is_string && (number == 1 || equals_text(text, "false"));
    } else if (field->kind == V3_ENUM && is_string) {
        is_valid = enumeration_value(field->enumeration, text, &number);
    } else {
        is_valid = v3_json_integer(text, field->kind, &number);
    }
    if (!is_valid) {
        const char *reason = "invalid value for the field's type";

        return is_string ? reject(reader, reader->at - 1, reason)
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
    if (!accept_char(reader, '[')) {
        return reject(reader, reader->at, "expected an array");
    }
    if (accept_char(reader, ']')) {
        return MS_OK;
    }
    do {
        int rc = field != NULL ? read_value(reader, field, list) : skip_value(reader);

        if (rc != MS_OK) {
            return rc;
        }
    } while (accept_char(reader, ','));
    return accept_char(reader, ']') ? MS_OK : reject(reader, reader->at, "expected a comma or ]");
}

/*
 * Reads one name and value of an object. *seen detects duplicates: it has one bit per field, and
 * bit 31 for the oneof.
 */
static int read_member(struct reader *reader, const struct v3_type *type, void *message,
                       uint32_t *seen)
{
    const struct v3_field *field = NULL;
    struct v3_span name;
    uint32_t bits;
    void *value;
    int rc = read_string(reader, &name, NULL);

    if (rc != MS_OK) {
        return rc;
    }
    if (!accept_char(reader, ':')) {
        return reject(reader, reader->at, "expected a colon");
    }
    if (type != NULL) {
        field = v3_field_by_name(type, name);
    }
    if (field == NULL || peek(reader) == 'n') { /* A null value is treated like an absent field. */
        return skip_value(reader);
    }
    bits = 1U << (field - type->fields) | (field->is_case ? 1U << 31 : 0);
    if ((*seen & bits) != 0) {
        return reject(reader, reader->at, "duplicate field, or more than one field of a oneof");
    }
    *seen |= bits;
    value = v3_field_set(field, message);
    return field->is_list ? read_list(reader, field, value) : read_value(reader, field, value);
}

/* Reads an object into `message`. If `type` is NULL, the object is skipped. */
static int read_object(struct reader *reader, const struct v3_type *type, void *message)
{
    uint32_t seen = 0;

    if (!accept_char(reader, '{')) {
        return reject(reader, reader->at, "expected an object");
    }
    if (++reader->depth > V3_DEPTH_MAX) {
        return reject_size(reader);
    }
    if (accept_char(reader, '}')) {
        reader->depth--;
        return MS_OK;
    }
    do {
        int rc = read_member(reader, type, message, &seen);

        if (rc != MS_OK) {
            return rc;
        }
    } while (accept_char(reader, ','));
    reader->depth--;
    return accept_char(reader, '}') ? MS_OK : reject(reader, reader->at, "expected a comma or }");
}

static int skip_value(struct reader *reader)
{
    uint8_t first = peek(reader);
    struct v3_span text;
    bool has_escapes;
    int rc;

    if (first == '"') {
        return scan_string(reader, &text, &has_escapes);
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
    return equals_text(text, "null") || equals_text(text, "true") || equals_text(text, "false") ||
                   v3_json_is_number(text)
               ? MS_OK
               : reject_token(reader, text, "expected a value");
}

int v3_json_decode(const struct v3_type *type, struct v3_span *text, struct v3_arena *arena,
                   void *message, struct ms_err *err)
{
    struct reader reader = {.start = text->data,
                            .at = text->data,
                            .end = text->data + text->len_bytes,
                            .arena = arena,
                            .err = err};
    uint8_t first = peek(&reader);
    int rc;

    memset(message, 0, type->struct_bytes);
    if (reader.at == reader.end) {
        rc = MS_OK;
    } else {
        rc = first == 'n' ? skip_value(&reader) : read_object(&reader, type, message);
    }
    if (rc == MS_OK) {
        (void)peek(&reader);
        *text = (struct v3_span){.data = reader.at, .len_bytes = (size_t)(reader.end - reader.at)};
    }
    return rc;
}
