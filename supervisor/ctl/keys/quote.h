/*
 * word: any bytes as one word of harmless text, and back. Pure.
 *
 * A word stands as it is, or in double quotes, where \\ \" \n \t and \xNN are one byte each. Tables
 * are written so, and transactions read. No stored byte reaches a terminal as a command to it.
 */
#ifndef METASTORE_SUPERVISOR_CTL_KEYS_QUOTE_H
#define METASTORE_SUPERVISOR_CTL_KEYS_QUOTE_H

#include <stdbool.h>
#include <stdio.h>

#include "supervisor/ctl/client/bytes.h"

/* Prints to out (NULL: nowhere) and returns how many columns that takes, by LC_CTYPE. */
size_t quote_print(FILE *out, struct bytes bytes);

/* Whether a terminal shows them as they are: UTF-8 without controls other than tab and line end. */
bool quote_is_text(struct bytes bytes);

/*
 * Takes the first word off *line and decodes it into dst, which is as long as the line.
 * MS_ENOENT: only blanks are left. MS_EINVAL: wrong quotes or escapes.
 */
int quote_next_token(struct bytes *line, char *dst, struct bytes *out);

#endif
