/*
 * Creates a directory together with its ancestors, and makes them durable. Paths are absolute, and
 * shorter than MS_CONFIG_PATH_BYTES.
 */
#ifndef METASTORE_SUPERVISOR_DATADIR_DIRECTORIES_H
#define METASTORE_SUPERVISOR_DATADIR_DIRECTORIES_H

#include "common/base/err.h"

/* Creates dir and its ancestors, with mode 0700, unless they exist. Returns MS_EIO on failure. */
int directories_create(const char *dir, struct ms_err *err);

/* Syncs every ancestor of dir, so that dir survives a power failure. Returns MS_EIO on failure. */
int directories_sync_parents(const char *dir, struct ms_err *err);

/*
 * Removes a file, or a directory with everything in it, if it exists. Symbolic links are not
 * followed. Returns MS_EIO on failure.
 */
int directories_remove(const char *path, struct ms_err *err);

/*
 * Looks for an entry `name` of any type in `dir`, even a dangling symbolic link. Returns MS_ENOENT,
 * without setting err, if there is none, and MS_EIO if the disk fails.
 */
int directories_find_entry(const char *dir, const char *name, struct ms_err *err);

#endif
