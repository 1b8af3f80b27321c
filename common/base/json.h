/*
 * The lexical layer of JSON (RFC 8259): escaping strings, and scanning whitespace, punctuation and
 * strings.
 *
 * Nothing here allocates. The request paths use these functions to read and write JSON without
 * building a tree. Code that is not sensitive to speed uses jansson instead.
 */
#ifndef METASTORE_COMMON_BASE_JSON_H
#define METASTORE_COMMON_BASE_JSON_H

#include <stddef.h>
#include <stdint.h>

/* ---- writing ---- */

/* Maximum length of len_bytes of text after escaping. The longest escape has the form \u001f. */
#define MS_JSON_ESCAPED_BYTES(len_bytes) (6 * (len_bytes))

/* Selects which characters are escaped. The output of every style decodes to the same string. */
/*
 * The highest integer that JavaScript and jq read without rounding. A member id above it is written
 * as a decimal string.
 */
#define MS_JSON_EXACT_MAX ((UINT64_C(1) << 53) - 1)

enum ms_json_style {
    MS_JSON_MINIMAL,  /* escapes quotes, backslashes and C0 control characters, as JSON requires */
    MS_JSON_WITH_DEL, /* like MS_JSON_MINIMAL, but also escapes DEL */
    /*
     * like MS_JSON_WITH_DEL, but also escapes all else that ms_utf8_printable() rejects; a newline
     * becomes \n
     */
    MS_JSON_TERMINAL,
};

/*
 * Writes text to dst as the contents of a JSON string, without quotes or a terminating NUL, and
 * returns the length. Each byte that is not valid UTF-8 is replaced with U+FFFD. If dst is NULL,
 * only computes the length.
 */
size_t ms_json_escape(const void *text, size_t len_bytes, enum ms_json_style style, char *dst);

/* ---- reading ---- */

/* The unread part of the input. */
struct ms_json_scanner {
    const uint8_t *at;
    const uint8_t *end;
};

/* The text between the quotes of a string. It points into the input. */
struct ms_json_string {
    const uint8_t *data;
    size_t len_bytes;
    bool has_escapes; /* True if the string contains escapes and therefore needs decoding. */
};

/* Skips whitespace and returns the next byte without consuming it, or 0 at the end of the input. */
static inline uint8_t ms_json_peek(struct ms_json_scanner *in)
{
    while (in->at < in->end &&
           (*in->at == ' ' || *in->at == '\n' || *in->at == '\r' || *in->at == '\t')) {
        in->at++;
    }
    return in->at < in->end ? *in->at : 0;
}

/*
 * Skips whitespace, then consumes the byte `wanted`, which must not be 0. Returns false if the next
 * byte is different.
 */
static inline bool ms_json_accept(struct ms_json_scanner *in, uint8_t wanted)
{
    if (ms_json_peek(in) != wanted) {
        return false;
    }
    in->at++;
    return true;
}

/*
 * Skips whitespace and consumes a string without decoding its escapes. Returns NULL on success.
 * Otherwise returns a static description of the syntax error, and in->at is the error's position.
 */
const char *ms_json_scan_string(struct ms_json_scanner *in, struct ms_json_string *out);

/*
 * Decodes a scanned string into dst, which must hold string->len_bytes, and sets *out_bytes to the
 * decoded length. Returns false if an escape is invalid.
 */
bool ms_json_unescape(const struct ms_json_string *string, uint8_t *dst, size_t *out_bytes);

#endif
