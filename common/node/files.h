/*
 * Names in a node's data directory that both the supervisor and storaged use.
 */
#ifndef METASTORE_COMMON_NODE_FILES_H
#define METASTORE_COMMON_NODE_FILES_H

#define MS_NODE_DIR_WAL       "wal"          /* the Raft log with --raft-log wal */
#define MS_NODE_DIR_ROCKS_LOG "raft-rocksdb" /* the Raft log with --raft-log rocksdb */

#define MS_NODE_FILE_LOG_MARK    "log-mark"    /* how far the Raft log must reach */
#define MS_NODE_FILE_LOG_LOSS    "log-loss"    /* a copy of the mark while entries are lost */
#define MS_NODE_DIR_CORRUPT_LOG  "corrupt-log" /* corrupt files of the Raft log, kept aside */
#define MS_NODE_FILE_COMMIT_HINT "commit-hint" /* how far the Raft log is committed */

#define MS_NODE_DIR_ROCKS_STATE    "state-rocksdb"
#define MS_NODE_DIR_SNAPSHOTS      "snap"
#define MS_NODE_DIR_PLACEHOLDER    "placeholder-state"
#define MS_NODE_FILE_SHUTDOWN_COPY "memory-checkpoint"
#define MS_NODE_FILE_QUARANTINE    "quarantine"
#define MS_NODE_FILE_SUMMARY       "state-summary"
#define MS_NODE_FILE_COPIED        "state-copied"
#define MS_NODE_FILE_EVENTS        "events"       /* the event history; not part of the state */
#define MS_NODE_FILE_TOKENS        "token-expiry" /* the extended expiry times of tokens */

/*
 * `metastorectl auth ensure` creates this link to the file with root's password. If that file
 * exists when a node starts, the node serves no other machine until authentication is enabled. The
 * node never reads the file. The link has no effect once the file is gone, so it cannot lock the
 * clients out after the password has been withdrawn.
 */
#define MS_NODE_PASSWORD_LINK     "root-password"
#define MS_NODE_PASSWORD_LINK_NEW MS_NODE_PASSWORD_LINK ".new"

/*
 * The directory in which etcd keeps a member's data. In a data directory of metastore, it is either
 * the node's directory (supervisor/datadir/layout.h), or a file that keeps etcd from starting.
 */
#define MS_NODE_ETCD_MEMBER "member"
/* An empty directory in place of etcd's database. It keeps etcd from starting on `member`. */
#define MS_NODE_ETCD_DATABASE  "db"
#define MS_NODE_DIR_ETCD_GUARD MS_NODE_DIR_SNAPSHOTS "/" MS_NODE_ETCD_DATABASE

/*
 * A log on another file system keeps its corrupt files in subdirectories that match this pattern.
 * Because of the suffix, every release ignores them when it lists the log.
 */
#define MS_NODE_KEPT_IN_LOG(generation) MS_NODE_DIR_CORRUPT_LOG "-" generation ".tmp"
#define MS_NODE_KEPT_IN_LOG_PATTERN     MS_NODE_KEPT_IN_LOG("[0-9]*")

#endif
