/*
 * The reader for all text that people write or save: files, standard input and lists in options.
 * It decides what a byte order mark, a line end and a space are. No function copies or allocates.
 */
#ifndef METASTORE_COMMON_BASE_TEXT_H
#define METASTORE_COMMON_BASE_TEXT_H

#include "common/base/bytes.h"
#include "common/base/err.h"

/*
 * Removes a UTF-8 byte order mark from the start of *text. Returns MS_EUSAGE if the text is in
 * UTF-16 or contains a NUL byte. The message begins with `name`, such as a path or "the input".
 */
int ms_text_begin(struct ms_bytes *text, const char *name, struct ms_err *err);

/*
 * Returns `text` without the white space around it. That includes the invisible characters that
 * come with pasted or concatenated text: no-break space, zero-width space and byte order mark.
 */
struct ms_bytes ms_text_trim(struct ms_bytes text);

/*
 * Moves the next line from *text to *line, trimmed as by ms_text_trim(). A line ends with LF, CRLF,
 * CR or the end of the text. Empty lines are returned too. Returns false if *text is empty.
 */
bool ms_text_take_line(struct ms_bytes *text, struct ms_bytes *line);

/*
 * Moves the next item from *list to *item, trimmed as by ms_text_trim(). Commas and line ends
 * separate items, and empty items are skipped. Returns false if there is no more item.
 */
bool ms_text_take_item(struct ms_bytes *list, struct ms_bytes *item);

#endif
