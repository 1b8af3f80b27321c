/*
 * UTF-8 validation and encoding (RFC 3629).
 */
#ifndef METASTORE_COMMON_BASE_UTF8_H
#define METASTORE_COMMON_BASE_UTF8_H

#include <stddef.h>
#include <stdint.h>

/*
 * Returns the length of the UTF-8 sequence at data, or 0 if it is invalid. Overlong forms,
 * surrogates and code points above U+10FFFF are invalid (RFC 3629 section 4). len_bytes must be at
 * least 1.
 */
size_t ms_utf8_sequence(const uint8_t *data, size_t len_bytes);

/* Returns the code point of a valid sequence, whose length ms_utf8_sequence() has returned. */
uint32_t ms_utf8_decode(const uint8_t *data, size_t len_bytes);

/*
 * Like ms_utf8_sequence(), but also returns 0 for a character that must be escaped in a terminal or
 * a log: one that is a control character, ends a line, or changes the direction of text.
 */
size_t ms_utf8_printable(const uint8_t *data, size_t len_bytes);

/* Returns true if data is entirely valid UTF-8. */
bool ms_utf8_is_valid(const uint8_t *data, size_t len_bytes);

/*
 * Encodes a code point into dst and returns its length, 1 to 4 bytes. The code point must be at
 * most U+10FFFF and must not be a surrogate.
 */
size_t ms_utf8_encode(uint32_t point, uint8_t *dst);

#endif
