#include "supervisor/ctl/keys/quote.h"

#include <ctype.h>
#include <stdint.h>
#include <string.h>
#include <wchar.h>

#include "common/base/hex.h"
#include "common/base/utf8.h"

/* The bytes that have a single-letter escape, and the corresponding letters. */
static const char escaped[] = "\\\"\n\t";
static const char letters[] = "\\\"nt";

/* Applies ms_utf8_printable() to the character at offset `at`. */
static size_t printable_bytes(struct ms_bytes bytes, size_t at)
{
    return ms_utf8_printable(bytes.data + at, bytes.len_bytes - at);
}

bool quote_is_text(struct ms_bytes bytes)
{
    for (size_t at = 0, step; at < bytes.len_bytes; at += step) {
        step = bytes.data[at] == '\n' || bytes.data[at] == '\t' ? 1 : printable_bytes(bytes, at);
        if (step == 0) {
            return false;
        }
    }
    return true;
}

static bool needs_quotes(struct ms_bytes bytes)
{
    for (size_t at = 0, step; at < bytes.len_bytes; at += step) {
        step = printable_bytes(bytes, at);
        if (step == 0 || bytes.data[at] == ' ') {
            return true;
        }
    }
    return bytes.len_bytes == 0 || bytes.data[0] == '"';
}

static size_t emit(FILE *out, const char *text)
{
    if (out != NULL) {
        (void)fputs(text, out);
    }
    return strlen(text);
}

/*
 * Returns the display width of one character. Characters unknown to the locale count as one column.
 */
static size_t columns_of(const char *text, size_t len_bytes)
{
    wchar_t wide;
    const int columns =
        mbrtowc(&wide, text, len_bytes, &(mbstate_t){0}) == len_bytes ? wcwidth(wide) : -1;

    return columns < 0 ? 1 : (size_t)columns;
}

size_t quote_print(FILE *out, struct ms_bytes bytes)
{
    const bool is_quoted = needs_quotes(bytes);
    size_t width = emit(out, is_quoted ? "\"" : "");

    for (size_t at = 0; at < bytes.len_bytes;) {
        const char *special = is_quoted ? memchr(escaped, bytes.data[at], strlen(escaped)) : NULL;
        const size_t len_bytes = printable_bytes(bytes, at);
        char text[sizeof("\\xNN")] = "";

        if (special != NULL) {
            width += emit(out, (const char[]){'\\', letters[special - escaped], '\0'});
            at++;
        } else if (len_bytes == 0) {
            (void)snprintf(text, sizeof(text), "\\x%02x", bytes.data[at++]);
            width += emit(out, text);
        } else {
            (void)emit(out, memcpy(text, bytes.data + at, len_bytes));
            width += columns_of(text, len_bytes);
            at += len_bytes;
        }
    }
    return width + emit(out, is_quoted ? "\"" : "");
}

/*
 * Decodes the escape sequence that follows a backslash. Returns the position after the sequence, or
 * NULL if the sequence is invalid.
 */
static const char *unescape(const char *at, const char *end, char *dst)
{
    const char *letter = at < end ? memchr(letters, *at, strlen(letters)) : NULL;

    if (letter != NULL) {
        *dst = escaped[letter - letters];
        return at + 1;
    }
    return end - at >= 3 && *at == 'x' && ms_hex_decode(at + 1, (uint8_t *)dst, 1) ? at + 3 : NULL;
}

/*
 * Decodes a quoted string, starting after the opening quote. Returns the position after the closing
 * quote, or NULL on a syntax error.
 */
static const char *unquote(const char *at, const char *end, char *dst, size_t *len_bytes)
{
    for (; at != NULL && at < end; ++*len_bytes) {
        const char next = *at++;

        if (next == '"') {
            return at == end || isspace((unsigned char)*at) ? at : NULL;
        }
        dst[*len_bytes] = next;
        if (next == '\\') {
            at = unescape(at, end, &dst[*len_bytes]);
        }
    }
    return NULL;
}

int quote_next_token(struct ms_bytes *line, char *dst, struct ms_bytes *out)
{
    const char *at = ms_bytes_chars(*line);
    const char *end = at + line->len_bytes;
    size_t len_bytes = 0;

    while (at < end && isspace((unsigned char)*at)) {
        at++;
    }
    if (at == end) {
        return MS_ENOENT;
    }
    if (*at == '"') {
        at = unquote(at + 1, end, dst, &len_bytes);
        if (at == NULL) {
            return MS_EINVAL;
        }
    }
    while (at < end && !isspace((unsigned char)*at)) {
        dst[len_bytes++] = *at++;
    }
    *line = ms_bytes_of(at, (size_t)(end - at));
    *out = ms_bytes_of(dst, len_bytes);
    return MS_OK;
}
