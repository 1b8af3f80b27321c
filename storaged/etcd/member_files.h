/*
 * Finds the files of an etcd member. A member's data directory has this layout:
 *
 *   member/snap/db                 the database (schema.h)
 *   member/snap/TERM-INDEX.snap    snapshots of the store of the v2 API, as JSON in a message
 *   member/wal/                    the WAL (read_wal.h), unless etcd ran with --wal-dir
 */
#ifndef METASTORE_STORAGED_ETCD_MEMBER_FILES_H
#define METASTORE_STORAGED_ETCD_MEMBER_FILES_H

#include <limits.h>

#include "common/base/err.h"

struct etcd_member_files {
    bool is_dir; /* true if the given path is a directory */
    /* path of the database or snapshot file; if is_dir is true, that file might not exist */
    char database[PATH_MAX];
    char snap_dir[PATH_MAX]; /* "" if the source is a lone database file */
    char wal_dir[PATH_MAX];  /* "" if the source is a lone database file */
};

/*
 * Finds the files that belong to `path`, which is a file, a data directory, or the subdirectory
 * `member` or `member/snap` of a data directory. Returns false if `path` is any other directory.
 */
bool etcd_member_files_find(const char *path, struct etcd_member_files *out);

/*
 * Sets *has_keys to true if the newest snapshot of the v2 store in snap_dir contains a key. Returns
 * MS_EIO on failure.
 */
int etcd_member_files_find_v2_keys(const char *snap_dir, bool *has_keys, struct ms_err *err);

#endif
