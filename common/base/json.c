/*
 * Escapes, scans and unescapes JSON strings (RFC 8259 section 7).
 */
#include "common/base/json.h"

#include <string.h>

#include "common/base/hex.h"
#include "common/base/utf8.h"

/* ---- writing ---- */

/*
 * Writes the escaped form of the UTF-8 character at `at` to dst, and returns the number of bytes
 * written. Returns 0 if the character needs no escaping. The `length` argument is the character's
 * size in bytes, or 0 if `at` points to an invalid byte.
 */
static size_t escape_character(const uint8_t *at, size_t length, enum ms_json_style style,
                               char dst[MS_JSON_ESCAPED_BYTES(1)])
{
    static const char hex_digits[] = "0123456789abcdef";
    const bool is_terminal = style == MS_JSON_TERMINAL;
    uint8_t last;

    if (length == 0) {
        const char *replacement = is_terminal ? "\\ufffd" : "\xef\xbf\xbd";

        memcpy(dst, replacement, strlen(replacement));
        return strlen(replacement);
    }
    /* The last byte of a longer character equals no ASCII character. */
    last = at[length - 1];
    if (last == '"' || last == '\\' || (last == '\n' && is_terminal)) {
        dst[0] = '\\';
        dst[1] = last == '\n' ? 'n' : (char)last;
        return 2;
    }
    if (last < ' ' || (last == 0x7f && style != MS_JSON_MINIMAL) ||
        (is_terminal && length > 1 && ms_utf8_printable(at, length) == 0)) {
        const uint32_t point = ms_utf8_decode(at, length);

        dst[0] = '\\';
        dst[1] = 'u';
        for (size_t i = 0; i < 4; i++) {
            dst[2 + i] = hex_digits[point >> (12 - 4 * i) & 15];
        }
        return 6;
    }
    return 0;
}

size_t ms_json_escape(const void *text, size_t len_bytes, enum ms_json_style style, char *dst)
{
    const uint8_t *data = text;
    size_t total = 0;

    for (size_t i = 0; i < len_bytes;) {
        const size_t length = data[i] < 0x80 ? 1 : ms_utf8_sequence(data + i, len_bytes - i);
        char escape[MS_JSON_ESCAPED_BYTES(1)];
        const size_t escape_bytes = escape_character(data + i, length, style, escape);
        const char *from = escape_bytes > 0 ? escape : (const char *)data + i;
        const size_t count = escape_bytes > 0 ? escape_bytes : length;

        for (size_t k = 0; dst != NULL && k < count; k++) {
            dst[total + k] = from[k];
        }
        total += count;
        i += length > 0 ? length : 1;
    }
    return total;
}

/* ---- reading ---- */

const char *ms_json_scan_string(struct ms_json_scanner *in, struct ms_json_string *out)
{
    const uint8_t *at;
    bool has_escapes = false;
    uint8_t all = 0;

    if (!ms_json_accept(in, '"')) {
        return "expected a string";
    }
    for (at = in->at; at < in->end && *at != '"' && *at >= ' '; at++) {
        if (*at == '\\') {
            has_escapes = true;
            if (++at == in->end) {
                break;
            }
        }
        all |= *at;
    }
    if (at == in->end || *at != '"') {
        in->at = at;
        return at == in->end ? "unterminated string" : "unescaped control character in string";
    }
    if (all >= 0x80 && !ms_utf8_is_valid(in->at, (size_t)(at - in->at))) {
        return "the string is not valid UTF-8";
    }
    *out = (struct ms_json_string){
        .data = in->at, .len_bytes = (size_t)(at - in->at), .has_escapes = has_escapes};
    in->at = at + 1;
    return NULL;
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

bool ms_json_unescape(const struct ms_json_string *string, uint8_t *dst, size_t *out_bytes)
{
    static const char escapes[] = "\"\\/bfnrt";
    static const char meanings[] = "\"\\/\b\f\n\r\t";
    const uint8_t *at = string->data;
    const uint8_t *end = at + string->len_bytes;
    uint8_t *to = dst;

    while (at < end) {
        const char *escape;

        if (*at != '\\') {
            *to++ = *at++;
            continue;
        }
        at++; /* The scanner guarantees that another byte follows a backslash. */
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
