/*
 * Reads a whole text file, for the functions in common/base/text.h.
 */
#ifndef METASTORE_COMMON_OS_TEXT_FILE_H
#define METASTORE_COMMON_OS_TEXT_FILE_H

#include "common/base/text.h"

/*
 * Reads the file `path` from fd into the C string dst, closes fd, and points *out to the text after
 * any byte order mark. fd may be the result of a failed open(), whose errno is then reported.
 * Returns MS_ENOENT or MS_EIO, or MS_EUSAGE if the file does not fit or is not text.
 */
int ms_text_file_take(int fd, const char *path, char *dst, size_t dst_bytes, struct ms_bytes *out,
                      struct ms_err *err);

#endif
