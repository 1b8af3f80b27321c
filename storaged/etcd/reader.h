/*
 * Converts etcd's data to a snapshot in metastore's format (storaged/snapshot/format.h).
 *
 * The source is a snapshot of etcd 3.4 to 3.7, or the database of a stopped member. It is only
 * read. The result contains the keys, their history, the leases, the users and the roles, and the
 * state of a metastore standby. It has no membership and no alarms. The same source always produces
 * the same bytes.
 */
#ifndef METASTORE_STORAGED_ETCD_READER_H
#define METASTORE_STORAGED_ETCD_READER_H

#include <stddef.h>

#include "common/base/err.h"
#include "common/kv/kv.h"
#include "storaged/engine/engine.h"
#include "storaged/etcd/read_events.h"
#include "storaged/etcd/read_members.h"
#include "storaged/snapshot/writer.h"

/*
 * The usual value of etcd_read_options.sort_bytes. A larger value is slower, because the items that
 * are being sorted no longer fit in the CPU's cache.
 */
#define ETCD_READ_SORT_BYTES ((size_t)8 << 20)

struct etcd_read_options {
    /* a snapshot, a member's data directory, its directory `member`, or its file member/snap/db */
    const char *path;
    const char *wal_dir;     /* the member's --wal-dir, or NULL if its WAL is in member/wal */
    const char *scratch_dir; /* directory for unnamed temporary files */
    size_t sort_bytes;       /* memory limit of each of the two sorters (disk/sorter.h) */
    bool skips_hash_check;   /* true to ignore the SHA-256 at the end of a snapshot */
    /* receives the converted snapshot, uncompressed, or is NULL */
    const struct snapshot_output *output;
    const struct engine_sink *sink; /* receives the contents if there is no output; may be NULL */
    struct etcd_read_events events;
};

struct etcd_summary {
    struct ms_store_meta meta;
    struct etcd_members members;
    uint64_t cluster_id; /* etcd's cluster ID, or 0 if there is no WAL to read it from */
    uint64_t digest;     /* digest of the converted snapshot, or 0 if there is no output */
    size_t leases;
    size_t users;
    size_t roles;
    bool has_auth;    /* true if authentication is enabled */
    bool is_snapshot; /* true if the file ends with a SHA-256 */
};

/* Returns true if `path` is a bbolt file or a directory with the files of an etcd member. */
bool etcd_reader_recognizes(const char *path);

/*
 * Verifies and converts etcd's data. After an error, the output is incomplete and must be
 * discarded. Errors:
 *
 *   MS_ECORRUPT      the data is truncated or corrupt
 *   MS_EBUSY         the member is running
 *   MS_EUNAVAILABLE  the member's database may lack acknowledged writes (read_wal.h)
 *   MS_EVERSION      a later version of etcd wrote the data
 *   MS_EINVAL        the data exceeds a limit of metastore, the directory has no database, or
 *                    wal_dir belongs to another cluster
 *   MS_EIO, MS_ENOSPC, MS_ENOMEM, MS_EFULL, or the output's error
 */
int etcd_reader_run(const struct etcd_read_options *options, struct etcd_summary *out,
                    struct ms_err *err);

#endif
