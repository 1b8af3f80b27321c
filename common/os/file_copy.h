/*
 * Checksummed copies of small text files, from which a corrupt original can be restored.
 *
 * The copy of NAME is NAME.copy. It holds the same text, followed by the line "checksum = " with
 * the XXH3-64 of the text in 16 hexadecimal digits. The checksum cannot be in the original, because
 * every release rejects lines that it does not know.
 */
#ifndef METASTORE_COMMON_OS_FILE_COPY_H
#define METASTORE_COMMON_OS_FILE_COPY_H

#include <stddef.h>
#include <stdint.h>

#define MS_FILE_COPY_SUFFIX ".copy"

/* The suffix with which a corrupt original is kept after it has been restored. */
#define MS_FILE_COPY_CORRUPT_SUFFIX ".corrupt"

/* The length of the checksum line. */
#define MS_FILE_COPY_LINE_BYTES (sizeof("checksum = 0123456789abcdef\n") - 1)

/*
 * Appends the checksum line to the string `text`, which must have space for
 * MS_FILE_COPY_LINE_BYTES more bytes. The copy is valid only for a reader with the same seed.
 */
void ms_file_copy_seal(char *text, uint64_t seed);

/*
 * Reads the copy at `path`, relative to dir_fd, into `text`, as a string without the checksum line.
 * Returns MS_ENOENT if there is no copy, or MS_ECORRUPT if the copy is unreadable, invalid, or does
 * not fit in text_bytes.
 */
int ms_file_copy_read(int dir_fd, const char *path, uint64_t seed, char *text, size_t text_bytes);

#endif
