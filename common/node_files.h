/*
 * Names in a node's data directory that both the supervisor and storaged use.
 */
#ifndef METASTORE_COMMON_NODE_FILES_H
#define METASTORE_COMMON_NODE_FILES_H

#define MS_NODE_DIR_WAL       "wal"          /* the Raft log with --raft-log wal */
#define MS_NODE_DIR_ROCKS_LOG "raft-rocksdb" /* the Raft log with --raft-log rocksdb */

#define MS_NODE_DIR_ROCKS_STATE "state-rocksdb"
#define MS_NODE_DIR_SNAPSHOTS   "snap"
#define MS_NODE_DIR_PLACEHOLDER "placeholder-state"
#define MS_NODE_FILE_CHECKPOINT "memory-checkpoint"
#define MS_NODE_FILE_QUARANTINE "quarantine"
#define MS_NODE_FILE_COPIED     "state-copied"
#define MS_NODE_FILE_EVENTS     "events" /* the event history; not part of the state */
#define MS_NODE_FILE_ETCD_GUARD "member" /* file that keeps etcd from using the data directory */

#endif
