/*
 * Printable ASCII. Untrusted text must not forge log lines or send control sequences to a terminal.
 */
#ifndef METASTORE_COMMON_BASE_ASCII_H
#define METASTORE_COMMON_BASE_ASCII_H

#include "common/base/bytes.h"

/* Like isprint(), but for any char, and independent of the locale. */
static inline bool ms_ascii_is_printable(int c)
{
    return c >= ' ' && c <= '~';
}

/*
 * Copies as much of `text` as fits to the C string dst, with `replacement` for each unprintable
 * byte. dst may be text.data. Returns dst.
 */
static inline char *ms_ascii_copy(char *dst, size_t dst_bytes, struct ms_bytes text,
                                  char replacement)
{
    size_t at = 0;

    for (; at < text.len_bytes && at + 1 < dst_bytes; at++) {
        dst[at] = ms_ascii_is_printable(text.data[at]) ? (char)text.data[at] : replacement;
    }
    dst[at] = '\0';
    return dst;
}

/* Replaces each unprintable character of a C string with '?'. */
static inline void ms_ascii_sanitize(char *text)
{
    (void)ms_ascii_copy(text, SIZE_MAX, ms_bytes_of_text(text), '?');
}

#endif
