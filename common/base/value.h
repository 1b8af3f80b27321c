/*
 * The parsers for values that people type: one each for Booleans, choices, numbers, sizes and
 * durations. All ignore white space around the value, and the case of letters. A parser returns
 * false, and leaves its result unchanged, if the text is invalid or the result would overflow.
 */
#ifndef METASTORE_COMMON_BASE_VALUE_H
#define METASTORE_COMMON_BASE_VALUE_H

#include <stdint.h>

/* Parses true, yes, on, t, y or 1, and false, no, off, f, n or 0. */
bool ms_value_parse_bool(const char *text, bool *out);

/* Finds `text` in `choices`, which has the form "first|second". The first position is 0. */
bool ms_value_parse_choice(const char *text, const char *choices, uint64_t *out_position);

/* Parses a decimal integer without a sign. */
bool ms_value_parse_number(const char *text, uint64_t *out);

/*
 * Parses a number of bytes, or a size such as 512M, 8Gi or 1.5 GiB. The units K, M, G and T are
 * powers of 1024, however they are spelled. A fraction of a byte is dropped.
 */
bool ms_value_parse_size(const char *text, uint64_t *out_bytes);

/*
 * Parses a duration such as 500ms, 1.5h, 1h30m or 7 days. The units are ns, us, ms, s, m, h, d and
 * w, and the usual words for the last five. Only 0 needs no unit. M, which could be a month, is
 * invalid.
 */
bool ms_value_parse_duration(const char *text, uint64_t *out_ns);

#endif
