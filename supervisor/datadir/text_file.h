/*
 * Writes the small text files of a data directory, and their copies (common/os/file_copy.h).
 */
#ifndef METASTORE_SUPERVISOR_DATADIR_TEXT_FILE_H
#define METASTORE_SUPERVISOR_DATADIR_TEXT_FILE_H

#include <stdint.h>

#include "common/base/err.h"

/* Atomically and durably replaces the file `name` in `dir`. Returns MS_EIO on failure. */
int text_file_write(const char *dir, const char *name, const char *text, struct ms_err *err);

/*
 * Like text_file_write(), but writes the copy of the file. Appends the checksum line to `text`,
 * which must have space for it.
 */
int text_file_write_copy(const char *dir, const char *name, char *text, uint64_t seed,
                         struct ms_err *err);

/*
 * Logs that the file is about to be restored from its copy, and keeps the corrupt file under
 * another name. `corruption` says what is wrong with it.
 */
void text_file_keep_corrupt(const char *dir, const char *name, const struct ms_err *corruption);

#endif
