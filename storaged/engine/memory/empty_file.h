/*
 * Creates an LMDB data file with pages of 4 KiB, whatever the kernel's page size is.
 *
 * LMDB would use the kernel's page size. Larger pages multiply the space that a batch needs, and
 * before version 0.9.30, LMDB can fail to split them (ITS#9806). LMDB 0.9 has no setting for the
 * page size, but keeps that of an existing file.
 */
#ifndef METASTORE_STORAGED_ENGINE_MEMORY_EMPTY_FILE_H
#define METASTORE_STORAGED_ENGINE_MEMORY_EMPTY_FILE_H

#include "common/base/err.h"

#define MEMORY_PAGE_BYTES 4096

/*
 * Writes the data file of an empty environment into `directory`, which must not have one. Returns
 * MS_ENOSPC or MS_EIO on failure.
 */
int memory_empty_file_create(const char *directory, struct ms_err *err);

#endif
