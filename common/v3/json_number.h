/*
 * Parses integers in any JSON notation, such as 5, -7, 1e3 or 2.50e1.
 *
 * The result is exact over the entire 64-bit range. Converting through `double` would lose
 * precision.
 */
#ifndef METASTORE_COMMON_V3_JSON_NUMBER_H
#define METASTORE_COMMON_V3_JSON_NUMBER_H

#include <stdint.h>

#include "common/v3/schema.h"

/* Returns true if `text` is a valid JSON number (RFC 8259 section 6). */
bool v3_json_is_number(struct ms_bytes text);

/*
 * Parses `text` into *out. Returns false unless it is an integer within the range of `kind`.
 * Negative values are stored in two's complement.
 */
bool v3_json_integer(struct ms_bytes text, enum v3_kind kind, uint64_t *out);

#endif
