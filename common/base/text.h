/*
 * The reader for all text that people write or save: files, standard input and lists in options.
 * It decides what a line end, a space, a comment and a quote are. No function allocates memory.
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

/*
 * Returns the part of `line` before its comment, without trimming it. A comment begins with one of
 * `markers` at the start of the line or after a space or tab, unless that is between quotes.
 */
struct ms_bytes ms_text_strip_comment(struct ms_bytes line, const char *markers);

/* Trims `text`, and returns what is between the single or double quotes that enclose it, if any. */
struct ms_bytes ms_text_unquote(struct ms_bytes text);

/* Returns true if a comma at the end of `line` or at the start of `next` joins the two lines. */
bool ms_text_is_wrapped(struct ms_bytes line, struct ms_bytes next);

/*
 * Appends the unquoted items of `list` to the C string dst, separated only by commas. Returns false
 * if they do not all fit.
 */
bool ms_text_append_items(struct ms_bytes list, char *dst, size_t dst_bytes);

#endif
