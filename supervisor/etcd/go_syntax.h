/*
 * Parsers for the values of command-line flags, with the syntax of Go's standard library. Each
 * function returns false, and leaves *out unchanged, if the text is invalid or out of range.
 */
#ifndef METASTORE_SUPERVISOR_ETCD_GO_SYNTAX_H
#define METASTORE_SUPERVISOR_ETCD_GO_SYNTAX_H

#include <stdint.h>

/* Parses 1, t, T, true, True or TRUE, and the same spellings of false. */
bool go_parse_bool(const char *text, bool *out);

/*
 * Parses an integer with an optional sign. The prefixes 0x, 0b, and 0o or 0 select the base, and
 * underscores may separate digits.
 */
bool go_parse_integer(const char *text, int64_t *out);

/* Parses a duration such as 300ms, 1.5h or 2h45m into nanoseconds. Only 0 needs no unit. */
bool go_parse_duration(const char *text, int64_t *out_ns);

#endif
