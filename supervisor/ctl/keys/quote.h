/*
 * Quotes arbitrary bytes as printable text, and parses that text back.
 *
 * A string is written either as is or in double quotes. Inside quotes, each of \\ \" \n \t and \xNN
 * represents one byte. Table output and `txn` input both use this syntax. Quoting prevents stored
 * data from sending control sequences to a terminal.
 */
#ifndef METASTORE_SUPERVISOR_CTL_KEYS_QUOTE_H
#define METASTORE_SUPERVISOR_CTL_KEYS_QUOTE_H

#include <stdio.h>

#include "common/base/bytes.h"
#include "common/base/err.h"

/*
 * Prints the byte string to `out`, quoted if necessary, and returns the display width in columns
 * according to LC_CTYPE. If `out` is NULL, only computes the width.
 */
size_t quote_print(FILE *out, struct ms_bytes bytes);

/*
 * Returns true if the byte string is valid UTF-8 with no control characters other than tab and
 * newline.
 */
bool quote_is_text(struct ms_bytes bytes);

/*
 * Removes the first token from *line and decodes it into dst, which must be as large as the line.
 * Returns MS_ENOENT if only whitespace remains, and MS_EINVAL for invalid quotes or escapes.
 */
int quote_next_token(struct ms_bytes *line, char *dst, struct ms_bytes *out);

#endif
