/*
 * Strict parsing and fast formatting of unsigned decimal numbers.
 */
#ifndef METASTORE_COMMON_BASE_DECIMAL_H
#define METASTORE_COMMON_BASE_DECIMAL_H

#include <stddef.h>
#include <stdint.h>

/*
 * Parses len_bytes decimal digits into *out. Returns false, leaving *out unchanged, if the text is
 * empty, contains any other character (including a sign or space), or overflows uint64_t.
 */
bool ms_decimal_parse(const char *text, size_t len_bytes, uint64_t *out);

/*
 * Writes `value` in decimal to dst, without a terminating NUL. Returns the number of digits, which
 * is at most 20.
 */
size_t ms_decimal_format(uint64_t value, char *dst);

#define MS_DECIMAL_SIZE_BYTES 16

/* Formats a number of bytes compactly, such as "512B" or "1.5GiB". Returns dst. */
const char *ms_decimal_format_size(uint64_t size_bytes, char dst[static MS_DECIMAL_SIZE_BYTES]);

#endif
