/*
 * Checks that the database of a stopped etcd member contains all writes in the member's WAL.
 *
 * etcd acknowledges a write once it is in the WAL, and commits it to the database up to 100 ms
 * later. After a crash, acknowledged writes can therefore be missing from the database. The
 * database records the index of the last entry that it contains (the consistent index), and this
 * check looks for writes with a higher index. It never applies them.
 */
#ifndef METASTORE_STORAGED_ETCD_READ_WAL_H
#define METASTORE_STORAGED_ETCD_READ_WAL_H

#include <stdint.h>

#include "common/base/err.h"
#include "common/base/types.h"
#include "storaged/etcd/read_events.h"

/* The properties of the member's database that the check depends on. */
struct etcd_wal_database {
    raft_index consistent_index;
    /*
     * true if the database was written by etcd 3.5 or later. etcd 3.4 does not record the index of
     * every entry. It omits, for example, lease grants and requests that changed nothing.
     */
    bool records_every_index;
    bool has_auth;   /* true if authentication is enabled */
    bool has_alarms; /* true if an alarm is active */
};

struct etcd_wal_report {
    uint64_t cluster_id;
    uint64_t member_id;
    bool has_v2_writes; /* true if the WAL contains a write to a key of etcd's v2 API */
};

/*
 * Reads all WAL files in `dir`. Errors:
 *
 *   MS_ENOENT        the directory does not exist or has no WAL files
 *   MS_EUNAVAILABLE  the database may lack writes that are in the WAL
 *   MS_ECORRUPT      the WAL is corrupt, other than by a torn last write
 *   MS_EIO, MS_ENOMEM
 */
int etcd_wal_check(const char *dir, const struct etcd_wal_database *database,
                   const struct etcd_read_events *events, struct etcd_wal_report *out,
                   struct ms_err *err);

#endif
