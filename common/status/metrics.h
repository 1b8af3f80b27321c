/*
 * Counters, gauges and latency histograms, stored in a shared memory page that outlives the
 * workers.
 *
 * Each process writes only its own slot of the page. Updates are relaxed atomic operations, so any
 * thread of that process can update the slot. A slot is not reset when its worker restarts, so
 * counters never decrease.
 *
 * The page is read only for display (metrics_render.h and timeline.h). A value that another
 * process needs belongs on the status page, from which apid samples the corresponding gauge.
 */
#ifndef METASTORE_COMMON_STATUS_METRICS_H
#define METASTORE_COMMON_STATUS_METRICS_H

#include <stddef.h>
#include <stdint.h>

#include "common/base/err.h"
#include "common/base/types.h"
#include "common/config/config.h"
#include "common/node/etcd_version.h"
#include "common/node/outage.h"
#include "common/status/role_page.h"

enum ms_metric_type {
    MS_METRIC_COUNTER,
    MS_METRIC_GAUGE,
    MS_METRIC_INFO,     /* a gauge that is always 1; its label carries the information */
    MS_METRIC_DURATION, /* a counter stored in nanoseconds and exported in seconds */
    MS_METRIC_SAMPLED,  /* a gauge of the whole node; each apid renders its own value */
};

/*
 * X(enumerator, role that writes it, type, exported name, labels or "", help)
 *
 * Rows with the same exported name must be adjacent. Only the first row with each name has a help
 * text. If etcd has a metric for a quantity, the row uses etcd's name and type.
 */
#define MS_METRIC_CATALOG(X)                                                                                                     \
    X(ETCD_SERVER_VERSION, SUPERVISOR, INFO, "etcd_server_version",                                                              \
      "server_version=\"" MS_ETCD_VERSION "\"",                                                                                  \
      "Always 1. The label is the version of etcd whose API this node serves.")                                                  \
    X(ETCD_CLUSTER_VERSION, SUPERVISOR, INFO, "etcd_cluster_version", "cluster_version=\"3.6\"",                                 \
      "Always 1. The label is the cluster version that this node reports to etcd's tools.")                                      \
    X(CLUSTER_VERSION, RAFTD, GAUGE, "metastore_cluster_version", "",                                                            \
      "Cluster version that this node has applied.")                                                                             \
    X(OLD_CLUSTER, RAFTD, GAUGE, "metastore_old_cluster_running", "",                                                            \
      "1 while nodes of a cluster that this one has replaced keep connecting to this member.")                                   \
    X(CLUSTER_VERSION_MAX, RAFTD, GAUGE, "metastore_cluster_version_max", "",                                                    \
      "Highest cluster version that this node's build and --max-cluster-version allow.")                                         \
    X(CLUSTER_VOTERS, APID, SAMPLED, "metastore_cluster_voters", "",                                                             \
      "Number of voters in the cluster.")                                                                                        \
    X(CLUSTER_VOTERS_HEALTHY, APID, SAMPLED, "metastore_cluster_voters_healthy", "",                                             \
      "Number of voters that this node can reach and that report no problem.")                                                   \
    X(CLUSTER_UNREACHABLE, APID, SAMPLED, "metastore_cluster_members_unreachable", "",                                           \
      "Number of voters and learners that this node cannot exchange messages with.")                                             \
    X(CLUSTER_TOLERANCE, APID, SAMPLED, "metastore_cluster_failure_tolerance", "",                                               \
      "Number of additional voter failures that the cluster can tolerate, as seen by this node.")                                \
    X(CLUSTER_ZONES, APID, SAMPLED, "metastore_cluster_zones", "",                                                               \
      "Number of zones that contain a voter.")                                                                                   \
    X(CLUSTER_ZONES_CRITICAL, APID, SAMPLED, "metastore_cluster_zones_critical", "",                                             \
      "Number of zones without which the healthy voters would not form a quorum, as seen by this node.")                         \
    X(LEADER_PRIORITY, RAFTD, GAUGE, "metastore_leader_priority", "",                                                            \
      "Leader priority that the membership records for this member.")                                                            \
    X(PRIORITY_TRANSFERS, RAFTD, COUNTER, "metastore_leader_priority_transfers_total", "",                                       \
      "Total number of leadership transfers that this node started to a member with a higher priority.")                         \
    X(PRIORITY_BACKOFFS, RAFTD, COUNTER, "metastore_leader_priority_failures_total", "",                                         \
      "Total number of times that this node saw a preferred member lose leadership or fail to take it over.")                    \
    X(RAFT_TERM, RAFTD, GAUGE, "metastore_raft_term", "", "Current Raft term.")                                                  \
    X(RAFT_COMMIT, RAFTD, GAUGE, "etcd_server_proposals_committed_total", "",                                                    \
      "Highest Raft log index that this node knows to be committed.")                                                            \
    X(RAFT_IS_LEADER, RAFTD, GAUGE, "etcd_server_is_leader", "",                                                                 \
      "1 if this node is the leader, 0 otherwise.")                                                                              \
    X(RAFT_HAS_LEADER, RAFTD, GAUGE, "etcd_server_has_leader", "",                                                               \
      "1 if this node knows of a current leader, 0 otherwise.")                                                                  \
    X(RAFT_IS_LEARNER, RAFTD, GAUGE, "etcd_server_is_learner", "",                                                               \
      "1 if this node is a learner, 0 otherwise.")                                                                               \
    X(RAFT_LEADER_SINCE, RAFTD, GAUGE, "metastore_raft_leader_since_timestamp_seconds", "",                                      \
      "Unix time at which this node learned of the current term's leader, or 0 if it has not.")                                  \
    X(RAFT_ELECTIONS, RAFTD, COUNTER, "etcd_server_leader_changes_seen_total", "",                                               \
      "Total number of leader changes seen by this node.")                                                                       \
    X(RAFT_PROPOSALS, RAFTD, COUNTER, "metastore_raft_proposals_total", "",                                                      \
      "Total number of proposals accepted by this node's Raft process.")                                                         \
    X(RAFT_BATCHES, RAFTD, COUNTER, "metastore_raft_batches_total", "",                                                          \
      "Total number of batches of proposals that this node has appended as the leader.")                                         \
    X(RAFT_PROPOSALS_REJECTED, RAFTD, COUNTER, "metastore_raft_proposals_rejected_total", "",                                    \
      "Total number of proposals rejected before they entered the Raft log.")                                                    \
    X(RAFT_READ_INDEX, RAFTD, COUNTER, "metastore_raft_read_index_total", "",                                                    \
      "Total number of ReadIndex requests made for linearizable reads.")                                                         \
    X(PEER_MESSAGES_SENT, RAFTD, COUNTER, "metastore_peer_messages_total", "direction=\"sent\"",                                 \
      "Total number of Raft messages sent to or received from peers.")                                                           \
    X(PEER_MESSAGES_RECEIVED, RAFTD, COUNTER, "metastore_peer_messages_total",                                                   \
      "direction=\"received\"", "")                                                                                              \
    X(PEER_MESSAGES_DROPPED, RAFTD, COUNTER, "metastore_peer_messages_dropped_total", "",                                        \
      "Total number of outgoing Raft messages dropped because a peer was not reading fast enough.")                              \
    X(PEER_COMPRESSION_INPUT, RAFTD, COUNTER, "metastore_peer_compression_input_bytes_total", "",                                \
      "Total bytes of log entries and proposals for members in other zones, before compression.")                                \
    X(PEER_COMPRESSION_OUTPUT, RAFTD, COUNTER, "metastore_peer_compression_output_bytes_total",                                  \
      "",                                                                                                                        \
      "Total bytes of log entries and proposals for members in other zones, after compression.")                                 \
    X(PEER_LEADER_LINK_SATURATED, APID, SAMPLED, "metastore_peer_leader_link_saturated", "",                                     \
      "1 if log entries or proposals are waiting for bandwidth between this follower and the leader, 0 otherwise.")              \
    X(PEER_CONNECTIONS_REJECTED, RAFTD, COUNTER, "metastore_peer_connections_rejected_total", "",                                \
      "Total number of peer connections rejected during the handshake.")                                                         \
    X(MEMBER_REPLACEMENTS, RAFTD, COUNTER, "metastore_member_replacements_total", "",                                            \
      "Total number of times that this leader proposed to replace a member whose node lost its data directory.")                 \
    X(PEER_PROTOCOL_ERRORS, RAFTD, COUNTER, "metastore_peer_protocol_errors_total", "",                                          \
      "Total number of peer connections closed because of a protocol error.")                                                    \
    X(STORE_APPLIED, APID, SAMPLED, "etcd_server_proposals_applied_total", "",                                                   \
      "Highest Raft log index applied to the state machine.")                                                                    \
    X(LEASES, STORAGED, GAUGE, "metastore_leases", "", "Number of active leases.")                                               \
    X(STANDBY, APID, SAMPLED, "metastore_standby", "",                                                                           \
      "1 if the cluster is a standby, which rejects the writes of clients, and 0 otherwise.")                                    \
    X(STANDBY_INCONSISTENT, APID, SAMPLED, "metastore_standby_inconsistent", "",                                                 \
      "1 while the standby has only a part of a copy of its source, and 0 otherwise.")                                           \
    X(STANDBY_DIVERGED, APID, SAMPLED, "metastore_standby_diverged", "",                                                         \
      "1 if mirroring has stopped because the source has lost changes or a comparison found a difference, and 0 otherwise.")     \
    X(STANDBY_DIFFERENCE, APID, SAMPLED, "metastore_standby_difference", "",                                                     \
      "1 if the last comparison with the source found a difference or was incomplete, and 0 otherwise.")                         \
    X(STANDBY_SOURCE_ID, APID, SAMPLED, "metastore_standby_source_cluster_id", "",                                               \
      "Cluster ID of the standby's source, or 0 if there is none.")                                                              \
    X(STANDBY_REVISION, APID, SAMPLED, "metastore_standby_source_revision", "",                                                  \
      "Revision of the source up to which the standby has all changes.")                                                         \
    X(STANDBY_LAG_REVISIONS, APID, SAMPLED, "metastore_standby_lag_revisions", "",                                               \
      "Number of revisions that the mirror has seen in the source but has not copied.")                                          \
    X(STANDBY_LAG_SECONDS, APID, SAMPLED, "metastore_standby_lag_seconds", "",                                                   \
      "Time since the last moment for which the standby has all of the source's changes.")                                       \
    X(STANDBY_VERIFIED_REVISION, APID, SAMPLED, "metastore_standby_verified_revision", "",                                       \
      "Every key of the standby has been compared with the source at this revision or a later one; 0 if never.")                 \
    X(STANDBY_SOURCE_BYTES, APID, SAMPLED, "metastore_standby_source_size_bytes", "",                                            \
      "Size of the database of the standby's source, or 0 if it is unknown.")                                                    \
    X(STANDBY_TAKEOVER, APID, SAMPLED, "metastore_standby_takeover", "",                                                         \
      "1 while a takeover is in progress, so that the source may reject writes, and 0 otherwise.")                               \
    X(AUTH_ENABLED, APID, SAMPLED, "metastore_auth_enabled", "",                                                                 \
      "1 if authentication is enabled, and 0 otherwise.")                                                                        \
    X(STORE_REVISION, APID, SAMPLED, "etcd_debugging_mvcc_current_revision", "",                                                 \
      "Current revision of the key-value store.")                                                                                \
    X(STORE_COMPACTED, APID, SAMPLED, "etcd_debugging_mvcc_compact_revision", "",                                                \
      "Revision of the last history compaction. Older revisions cannot be read.")                                                \
    X(HISTORY_BYTES, STORAGED, GAUGE, "metastore_history_bytes", "",                                                             \
      "Size of the overwritten and deleted key versions that are retained, in bytes.")                                           \
    X(HISTORY_LIMIT_BYTES, STORAGED, GAUGE, "metastore_history_limit_bytes", "",                                                 \
      "Size in bytes above which history is compacted early.")                                                                   \
    X(HISTORY_START, STORAGED, GAUGE, "metastore_history_start_timestamp_seconds", "",                                           \
      "Unix time to which the history reaches back, or 0 if that is unknown.")                                                   \
    X(HISTORY_FORCED, STORAGED, COUNTER, "metastore_history_forced_compactions_total", "",                                       \
      "Total number of early history compactions that this member requested for lack of space.")                                 \
    X(STORE_KEYS, STORAGED, GAUGE, "etcd_debugging_mvcc_keys_total", "",                                                         \
      "Number of keys that exist at the current revision.")                                                                      \
    X(STORE_BYTES, STORAGED, GAUGE, "metastore_store_bytes", "",                                                                 \
      "Bytes used by the storage engine, in memory or on disk.")                                                                 \
    X(DB_BYTES, APID, SAMPLED, "etcd_mvcc_db_total_size_in_bytes", "",                                                           \
      "Size of the keys, their history and the leases, in bytes. The quota applies to this size.")                               \
    X(DB_BYTES_IN_USE, APID, SAMPLED, "etcd_mvcc_db_total_size_in_use_in_bytes", "",                                             \
      "Part of the database size that is in use. It equals the whole size, because there is no fragmentation.")                  \
    X(QUOTA_BYTES, APID, SAMPLED, "etcd_server_quota_backend_bytes", "",                                                         \
      "Value of --quota-backend-bytes. Without a quota, the database size plus the space left in the storage engine.")           \
    X(STORE_LIMIT_BYTES, STORAGED, GAUGE, "metastore_store_limit_bytes", "",                                                     \
      "Size in bytes at which the storage engine is full. For RocksDB, it is derived from the free disk space.")                 \
    X(DATA_FREE_BYTES, STORAGED, GAUGE, "metastore_disk_free_bytes", "dir=\"data\"",                                             \
      "Free space on the file system of the data directory or the Raft log, in bytes.")                                          \
    X(LOG_FREE_BYTES, STORAGED, GAUGE, "metastore_disk_free_bytes", "dir=\"log\"", "")                                           \
    X(DATA_SIZE_BYTES, STORAGED, GAUGE, "metastore_disk_size_bytes", "dir=\"data\"",                                             \
      "Size of the file system of the data directory or the Raft log, in bytes.")                                                \
    X(LOG_SIZE_BYTES, STORAGED, GAUGE, "metastore_disk_size_bytes", "dir=\"log\"", "")                                           \
    X(STORE_FULL, APID, SAMPLED, "metastore_store_full", "",                                                                     \
      "1 if puts are being rejected because the storage engine is out of memory or disk space, 0 otherwise.")                    \
    X(ALARM_NO_SPACE, APID, SAMPLED, "metastore_alarm_active", "alarm=\"NOSPACE\"",                                              \
      "1 if the alarm is active in the cluster, 0 otherwise.")                                                                   \
    X(ALARM_CORRUPT, APID, SAMPLED, "metastore_alarm_active", "alarm=\"CORRUPT\"", "")                                           \
    X(STORE_COMMITS, STORAGED, COUNTER, "metastore_store_commits_total", "",                                                     \
      "Total number of storage engine commits. Each commit applies one or more operations.")                                     \
    X(STORE_DUPLICATES, STORAGED, COUNTER, "metastore_store_duplicate_operations_total", "",                                     \
      "Total number of retried operations that were deduplicated instead of being applied again.")                               \
    X(CHECKPOINTS, STORAGED, COUNTER, "metastore_checkpoints_total", "",                                                         \
      "Total number of RocksDB checkpoints that this member has prepared for other members.")                                    \
    X(STATE_CHECKS, STORAGED, COUNTER, "metastore_state_checks_passed_total", "",                                                \
      "Total number of state checks in which this member agreed with the majority.")                                             \
    X(STATE_CONFIRMED_INDEX, STORAGED, GAUGE, "metastore_state_confirmed_index", "",                                             \
      "Log index up to which a majority has confirmed the hash of this member's writes.")                                        \
    X(STATE_DIVERGED, STORAGED, GAUGE, "metastore_state_diverged_members", "",                                                   \
      "Number of members that disagreed with the majority and have not passed a state check since.")                             \
    X(STATE_DISPUTED, STORAGED, GAUGE, "metastore_state_disputed", "",                                                           \
      "1 if the members have different states and there is no clear majority, 0 otherwise.")                                     \
    X(STATE_QUARANTINED, STORAGED, GAUGE, "metastore_state_quarantined", "",                                                     \
      "1 if this member's state has diverged and is waiting to be repaired, 0 otherwise.")                                       \
    X(SNAPSHOT_INDEX, APID, SAMPLED, "metastore_snapshot_index", "",                                                             \
      "Raft log index of the latest snapshot.")                                                                                  \
    X(SNAPSHOTS, STORAGED, COUNTER, "metastore_snapshots_total", "",                                                             \
      "Total number of snapshots written.")                                                                                      \
    X(LOG_FIRST_INDEX, APID, SAMPLED, "metastore_log_first_index", "",                                                           \
      "Index of the oldest entry retained in the Raft log.")                                                                     \
    X(LOG_LAST_INDEX, APID, SAMPLED, "metastore_log_last_index", "",                                                             \
      "Index of the newest durable entry in the Raft log.")                                                                      \
    X(WAL_BYTES, STORAGED, COUNTER, "etcd_disk_wal_write_bytes_total", "",                                                       \
      "Total bytes written to the Raft log, including padding.")                                                                 \
    X(WAL_SYNCS, STORAGED, COUNTER, "metastore_wal_syncs_total", "",                                                             \
      "Total number of syncs of the Raft log to disk.")                                                                          \
    X(WAL_ENTRIES, STORAGED, COUNTER, "metastore_wal_entries_total", "",                                                         \
      "Total number of entries durably written to the Raft log.")                                                                \
    X(WAL_FULL, STORAGED, GAUGE, "metastore_wal_full", "",                                                                       \
      "1 if writes are being rejected because the Raft log's disk is out of space, 0 otherwise.")                                \
    X(WRITE_STALLS, STORAGED, COUNTER, "metastore_write_stalls_total", "",                                                       \
      "Total number of write stalls, during which puts wait for snapshots or compaction to reclaim disk space.")                 \
    X(LOG_STALLED, RAFTD, GAUGE, "metastore_log_stalled", "",                                                                    \
      "1 if a Raft log write has been pending for longer than the election timeout, 0 otherwise.")                               \
    X(RAFT_FOLLOWER_FULL, APID, SAMPLED, "metastore_raft_follower_out_of_space", "",                                             \
      "1 if this node is the leader and another member has no space for its entries or its snapshot, 0 otherwise.")              \
    X(RAFT_QUORUM_STALLED, RAFTD, GAUGE, "metastore_raft_quorum_stalled", "",                                                    \
      "1 if there is a leader but a quorum is not persisting its entries, 0 otherwise.")                                         \
    X(ROCKSDB_KEY_HITS, STORAGED, COUNTER, "metastore_rocksdb_key_cache_hits_total", "",                                         \
      "Total number of RocksDB key lookups served from the in-memory key cache.")                                                \
    X(ROCKSDB_KEY_MISSES, STORAGED, COUNTER, "metastore_rocksdb_key_cache_misses_total", "",                                     \
      "Total number of RocksDB key lookups that missed the in-memory key cache.")                                                \
    X(ROCKSDB_KEY_BYTES, STORAGED, GAUGE, "metastore_rocksdb_key_cache_bytes", "",                                               \
      "Bytes used by the in-memory key cache of the RocksDB engine.")                                                            \
    X(ROCKSDB_CACHE_HITS, STORAGED, COUNTER, "metastore_rocksdb_block_cache_hits_total", "",                                     \
      "Total number of RocksDB block cache hits during key reads and writes.")                                                   \
    X(ROCKSDB_CACHE_MISSES, STORAGED, COUNTER, "metastore_rocksdb_block_cache_misses_total", "",                                 \
      "Total number of RocksDB block cache misses during key reads and writes.")                                                 \
    X(ROCKSDB_CACHE_BYTES, STORAGED, GAUGE, "metastore_rocksdb_block_cache_bytes", "",                                           \
      "Bytes used by the RocksDB block cache.")                                                                                  \
    X(ROCKSDB_MEMTABLE_BYTES, STORAGED, GAUGE, "metastore_rocksdb_memtable_bytes", "",                                           \
      "Bytes used by RocksDB memtables (write buffers).")                                                                        \
    X(ROCKSDB_TABLE_BYTES, STORAGED, GAUGE, "metastore_rocksdb_table_reader_bytes", "",                                          \
      "Bytes of memory used by RocksDB table readers for indexes and Bloom filters.")                                            \
    X(ROCKSDB_SST_BYTES, STORAGED, GAUGE, "metastore_rocksdb_sst_bytes", "",                                                     \
      "Total size of RocksDB SST files on disk, in bytes.")                                                                      \
    X(ROCKSDB_FLUSHES, STORAGED, COUNTER, "metastore_rocksdb_flushes_total", "",                                                 \
      "Total number of times that a RocksDB flush was seen to advance the flushed index.")                                       \
    X(ROCKSDB_FLUSHED_INDEX, STORAGED, GAUGE, "metastore_rocksdb_flushed_index", "",                                             \
      "Highest Raft log index flushed to RocksDB's files. Crash recovery replays the log from this index.")                      \
    X(ROCKSDB_RUNNING_FLUSHES, STORAGED, GAUGE, "metastore_rocksdb_running_jobs", "job=\"flush\"",                               \
      "Number of RocksDB flushes or compactions currently running.")                                                             \
    X(ROCKSDB_RUNNING_COMPACTIONS, STORAGED, GAUGE, "metastore_rocksdb_running_jobs",                                            \
      "job=\"compaction\"", "")                                                                                                  \
    X(ROCKSDB_PENDING_BYTES, STORAGED, GAUGE, "metastore_rocksdb_pending_compaction_bytes", "",                                  \
      "Estimated bytes that pending RocksDB compactions need to rewrite.")                                                       \
    X(ROCKSDB_STOPPED, STORAGED, GAUGE, "metastore_rocksdb_writes_stopped", "",                                                  \
      "1 if RocksDB has stopped writes until compactions catch up, 0 otherwise.")                                                \
    X(ROCKSDB_CONVERTING, STORAGED, GAUGE, "metastore_rocksdb_converting", "",                                                   \
      "1 while the RocksDB engine converts data from an older format, 0 otherwise.")                                             \
    X(ROCKSDB_ERRORS, STORAGED, GAUGE, "metastore_rocksdb_background_errors", "",                                                \
      "Number of RocksDB flushes and compactions that have failed since the engine was opened.")                                 \
    X(RING_PROPOSE, APID, GAUGE, "metastore_ring_used_bytes", "ring=\"apid-raftd\"",                                             \
      "Bytes queued in an IPC ring between two worker processes.")                                                               \
    X(RING_LOG, RAFTD, GAUGE, "metastore_ring_used_bytes", "ring=\"raftd-log\"", "")                                             \
    X(RING_APPLY, RAFTD, GAUGE, "metastore_ring_used_bytes", "ring=\"raftd-apply\"", "")                                         \
    X(RING_RESULT, STORAGED, GAUGE, "metastore_ring_used_bytes", "ring=\"storaged-apid\"", "")                                   \
    X(API_CONNECTIONS, APID, SAMPLED, "metastore_http_connections", "",                                                          \
      "Number of open client connections.")                                                                                      \
    X(API_EVICTED, APID, COUNTER, "metastore_http_untrusted_evictions_total", "",                                                \
      "Connections without a user who has a role that were closed to stay within their limits.")                                 \
    X(AUTH_FAILURES, APID, COUNTER, "metastore_auth_failures_total", "",                                                         \
      "Requests that were rejected because their credentials were missing or invalid.")                                          \
    X(AUTH_DENIALS, APID, COUNTER, "metastore_auth_denials_total", "",                                                           \
      "Requests and watches that were rejected because the user lacked a permission.")                                           \
    X(TLS_REJECTED, APID, COUNTER, "metastore_tls_rejected_connections_total", "",                                               \
      "Client connections that failed the TLS handshake, or were closed because their certificate was no longer trusted.")       \
    X(API_INFLIGHT, APID, GAUGE, "metastore_http_requests_in_flight", "",                                                        \
      "Number of client requests currently waiting for the store.")                                                              \
    X(API_LARGE_READS, APID, GAUGE, "metastore_large_reads", "",                                                                 \
      "Number of large Range, RangeStream and Txn responses that are being sent in pages.")                                      \
    X(PROPOSALS_PENDING, APID, GAUGE, "etcd_server_proposals_pending", "",                                                       \
      "Number of client writes that this node has proposed and that have no result yet.")                                        \
    X(PROPOSALS_QUEUED, APID, GAUGE, "metastore_proposals_queued", "",                                                           \
      "Number of pending writes that wait for their connection's turn, because the node is saturated.")                          \
    X(PROPOSALS_FAILED, APID, COUNTER, "etcd_server_proposals_failed_total", "",                                                 \
      "Total number of client writes that this node proposed and that were dropped, timed out or were canceled.")                \
    X(GRPC_BYTES_SENT, APID, COUNTER, "etcd_network_client_grpc_sent_bytes_total", "",                                           \
      "Total size of the messages sent to clients of the etcd v3 API, in bytes.")                                                \
    X(GRPC_BYTES_RECEIVED, APID, COUNTER, "etcd_network_client_grpc_received_bytes_total", "",                                   \
      "Total size of the messages received from clients of the etcd v3 API, in bytes.")                                          \
    X(LEASES_RENEWED, APID, COUNTER, "etcd_debugging_lease_renewed_total", "",                                                   \
      "Lease renewals that this member acknowledged to its clients.")                                                            \
    X(API_RESENT, APID, COUNTER, "metastore_operations_resent_total", "",                                                        \
      "Total number of operations proposed again because an earlier proposal may have been lost.")                               \
    X(OUTAGE_NO_LEADER, APID, SAMPLED, "metastore_outage", "reason=\"no_leader\"",                                               \
      "1 if this member cannot serve current data for the given reason, 0 otherwise.")                                           \
    X(OUTAGE_LAGGING, APID, SAMPLED, "metastore_outage", "reason=\"lagging\"", "")                                               \
    X(OUTAGE_NO_SPACE, APID, SAMPLED, "metastore_outage", "reason=\"no_space\"", "")                                             \
    X(OUTAGE_LOG_CORRUPT, APID, SAMPLED, "metastore_outage", "reason=\"log_corrupt\"", "")                                       \
    X(OUTAGE_FORKED, APID, SAMPLED, "metastore_outage", "reason=\"forked\"", "")                                                 \
    X(OUTAGE_CORRUPT, APID, SAMPLED, "metastore_outage", "reason=\"corrupt\"", "")                                               \
    X(OUTAGE_HUNG, APID, SAMPLED, "metastore_outage", "reason=\"hung\"", "")                                                     \
    X(OUTAGE_OTHER_CLUSTER, APID, SAMPLED, "metastore_outage", "reason=\"other_cluster\"", "")                                   \
    X(OUTAGE_SUPERSEDED, APID, SAMPLED, "metastore_outage", "reason=\"superseded\"", "")                                         \
    X(STALENESS, APID, SAMPLED, "metastore_staleness_seconds", "",                                                               \
      "Estimated age of this member's data, in whole seconds. It grows while the member lags or has no leader.")                 \
    X(WATCHES, APID, SAMPLED, "etcd_debugging_mvcc_watcher_total", "",                                                           \
      "Number of active watches across all clients.")                                                                            \
    X(WATCH_STREAMS, APID, GAUGE, "etcd_debugging_mvcc_watch_stream_total", "",                                                  \
      "Number of open watch streams. One stream can carry several watches.")                                                     \
    X(WATCHES_UNSYNCED, APID, GAUGE, "etcd_debugging_mvcc_slow_watcher_total", "",                                               \
      "Number of watches that are replaying history or whose client is reading too slowly.")                                     \
    X(WATCH_EVENTS, APID, COUNTER, "etcd_debugging_mvcc_events_total", "",                                                       \
      "Total number of watch events sent to clients.")                                                                           \
    X(RESTARTS_RAFTD, SUPERVISOR, COUNTER, "metastore_worker_restarts_total", "worker=\"raftd\"",                                \
      "Total number of worker process restarts.")                                                                                \
    X(RESTARTS_STORAGED, SUPERVISOR, COUNTER, "metastore_worker_restarts_total",                                                 \
      "worker=\"storaged\"", "")                                                                                                 \
    X(RESTARTS_APID, SUPERVISOR, COUNTER, "metastore_worker_restarts_total", "worker=\"apid\"",                                  \
      "")                                                                                                                        \
    X(DOWNTIME_RAFTD, SUPERVISOR, DURATION, "metastore_worker_downtime_seconds_total",                                           \
      "worker=\"raftd\"",                                                                                                        \
      "Total time in seconds from a worker's exit until its replacement was ready. Updated when the replacement becomes ready.") \
    X(DOWNTIME_STORAGED, SUPERVISOR, DURATION, "metastore_worker_downtime_seconds_total",                                        \
      "worker=\"storaged\"", "")                                                                                                 \
    X(DOWNTIME_APID, SUPERVISOR, DURATION, "metastore_worker_downtime_seconds_total",                                            \
      "worker=\"apid\"", "")                                                                                                     \
    X(HUNG_RAFTD, APID, SAMPLED, "metastore_worker_hung", "worker=\"raftd\"",                                                    \
      "1 if the worker and its replacements have not responded for several seconds, 0 otherwise.")                               \
    X(HUNG_STORAGED, APID, SAMPLED, "metastore_worker_hung", "worker=\"storaged\"", "")                                          \
    X(HUNG_APID, APID, SAMPLED, "metastore_worker_hung", "worker=\"apid\"", "")                                                  \
    X(TLS_EXPIRY_CERT, SUPERVISOR, GAUGE, "metastore_tls_expiry_timestamp_seconds",                                              \
      "option=\"tls-cert\"",                                                                                                     \
      "Unix time at which the next certificate or revocation list in a TLS file expires, or 0 if the option is not set.")        \
    X(TLS_EXPIRY_CLIENT_CA, SUPERVISOR, GAUGE, "metastore_tls_expiry_timestamp_seconds",                                         \
      "option=\"tls-client-ca\"", "")                                                                                            \
    X(TLS_EXPIRY_CLIENT_CRL, SUPERVISOR, GAUGE, "metastore_tls_expiry_timestamp_seconds",                                        \
      "option=\"tls-client-crl\"", "")                                                                                           \
    X(TLS_EXPIRY_PEER_CERT, SUPERVISOR, GAUGE, "metastore_tls_expiry_timestamp_seconds",                                         \
      "option=\"peer-tls-cert\"", "")                                                                                            \
    X(TLS_EXPIRY_PEER_CLIENT_CERT, SUPERVISOR, GAUGE, "metastore_tls_expiry_timestamp_seconds",                                  \
      "option=\"peer-tls-client-cert\"", "")                                                                                     \
    X(TLS_EXPIRY_PEER_CA, SUPERVISOR, GAUGE, "metastore_tls_expiry_timestamp_seconds",                                           \
      "option=\"peer-tls-ca\"", "")                                                                                              \
    X(TLS_EXPIRY_PEER_CRL, SUPERVISOR, GAUGE, "metastore_tls_expiry_timestamp_seconds",                                          \
      "option=\"peer-tls-crl\"", "")                                                                                             \
    X(TLS_RELOAD_FAILURES, SUPERVISOR, COUNTER, "metastore_tls_reload_failures_total", "",                                       \
      "Attempts to reload the TLS files that failed and left the previous certificates in service.")                             \
    X(API_UNPROTECTED, SUPERVISOR, GAUGE, "metastore_api_unprotected", "",                                                       \
      "1 if the client API listens beyond loopback and requires neither a login nor a client certificate, 0 otherwise.")         \
    X(PEERS_UNPROTECTED, SUPERVISOR, GAUGE, "metastore_peers_unprotected", "",                                                   \
      "1 if the peer port listens beyond loopback without TLS (--peer-allow-plaintext), 0 otherwise.")                           \
    X(API_CLEARTEXT, SUPERVISOR, GAUGE, "metastore_api_cleartext_passwords", "",                                                 \
      "1 if authentication is enabled and the client API listens beyond loopback without TLS, 0 otherwise.")                     \
    X(BACKUP_LAST_SUCCESS, APID, SAMPLED, "metastore_backup_last_success_timestamp_seconds", "",                                 \
      "Unix time at which this member's newest scheduled backup was started, or 0 if it has none.")                              \
    X(BACKUP_LAST_SIZE, APID, SAMPLED, "metastore_backup_last_size_bytes", "",                                                   \
      "Size of this member's newest scheduled backup in bytes, or 0 if it has none.")                                            \
    X(BACKUP_INTERVAL, APID, SAMPLED, "metastore_backup_interval_seconds", "",                                                   \
      "Time between scheduled backups in seconds, or 0 if backups are not scheduled.")                                           \
    X(ARCHIVE_INTERVAL, APID, SAMPLED, "metastore_backup_archive_interval_seconds", "",                                          \
      "Time between archive segments in seconds, or 0 if the log is not archived.")                                              \
    X(ARCHIVE_LAG, APID, SAMPLED, "metastore_backup_archive_lag_seconds", "",                                                    \
      "Seconds since this member's backups and archive last held every acknowledged write.")                                     \
    X(BACKUP_RESTORABLE, APID, SAMPLED, "metastore_backup_restorable_since_timestamp_seconds", "",                               \
      "Unix time from which this member's backups and archive can restore every time, or 0 if none is known.")                   \
    X(BACKUP_FAILURES, SUPERVISOR, COUNTER, "metastore_backup_failures_total", "",                                               \
      "Attempts to take a scheduled backup, or to delete old ones, that failed.")                                                \
    X(SLOW, RAFTD, GAUGE, "metastore_slow", "",                                                                                  \
      "1 if status reports this member as slow, 0 otherwise.")                                                                   \
    X(SLOW_REQUESTS, APID, COUNTER, "metastore_slow_requests_total", "",                                                         \
      "Client requests that took longer than --slow-request-threshold, including those that were not logged.")                   \
    X(AUDIT_DROPPED, SUPERVISOR, COUNTER, "metastore_audit_dropped_lines_total", "",                                             \
      "Lines that are missing from the audit log, because its file was too slow or could not be written.")                       \
    X(OPEN_FDS, SUPERVISOR, GAUGE, "process_open_fds", "",                                                                       \
      "Sum of the open file descriptors of the node's processes. Before Linux 6.2, only client connections are counted.")        \
    X(MAX_FDS, SUPERVISOR, GAUGE, "process_max_fds", "",                                                                         \
      "Maximum number of open file descriptors of each of the node's processes.")                                                \
    X(CPU_TIME, SUPERVISOR, DURATION, "process_cpu_seconds_total", "",                                                           \
      "Total user and system CPU time of the node's processes, in seconds.")                                                     \
    X(START_TIME, SUPERVISOR, GAUGE, "process_start_time_seconds", "",                                                           \
      "Unix time at which the node started.")                                                                                    \
    X(RESIDENT_BYTES, SUPERVISOR, GAUGE, "process_resident_memory_bytes", "",                                                    \
      "Sum of the resident memory of the node's processes, in bytes. Shared pages are counted once per kind of process.")

enum ms_metric {
#define MS_METRIC_ENUM(name, role, type, exposition, labels, help) MS_METRIC_##name,
    MS_METRIC_CATALOG(MS_METRIC_ENUM)
#undef MS_METRIC_ENUM
    MS_METRIC_COUNT
};

/*
 * The histograms. Each row is X(enumerator, role of the process that writes the histogram, buckets,
 * exported name, labels, help). Values are recorded in nanoseconds and exported in seconds. FINE
 * buckets double from 10 microseconds to 21 seconds. DISK buckets double from 1 millisecond to 8
 * seconds, as in etcd.
 */
#define MS_HISTOGRAM_CATALOG(X)                                                                                 \
    X(HTTP_GET, APID, FINE, "metastore_http_request_duration_seconds", "route=\"get\"",                         \
      "Time from receiving a complete client request to starting its response, in seconds.")                    \
    X(HTTP_PUT, APID, FINE, "metastore_http_request_duration_seconds", "route=\"put\"", "")                     \
    X(HTTP_DELETE, APID, FINE, "metastore_http_request_duration_seconds", "route=\"delete\"", "")               \
    X(HTTP_LIST, APID, FINE, "metastore_http_request_duration_seconds", "route=\"list\"", "")                   \
    X(HTTP_TXN, APID, FINE, "metastore_http_request_duration_seconds", "route=\"txn\"", "")                     \
    X(HTTP_OTHER, APID, FINE, "metastore_http_request_duration_seconds", "route=\"other\"", "")                 \
    X(HTTP_FAILED, APID, FINE, "metastore_http_request_duration_seconds", "route=\"failed\"", "")               \
    X(WATCH_DELAY, APID, FINE, "metastore_watch_delay_seconds", "",                                             \
      "Time from the start of a storage engine commit until its watch events are sent to clients, in seconds.") \
    X(WAL_SYNC, STORAGED, DISK, "etcd_disk_wal_fsync_duration_seconds", "",                                     \
      "Latency of one write and sync of the Raft log, in seconds.")                                             \
    X(STORE_COMMIT, STORAGED, DISK, "etcd_disk_backend_commit_duration_seconds", "",                            \
      "Latency of one storage engine commit, in seconds.")                                                      \
    X(SNAPSHOT, STORAGED, FINE, "metastore_snapshot_duration_seconds", "",                                      \
      "Time taken to write one snapshot, in seconds.")

enum ms_histogram {
#define MS_HISTOGRAM_ENUM(name, role, buckets, exposition, labels, help) MS_HISTOGRAM_##name,
    MS_HISTOGRAM_CATALOG(MS_HISTOGRAM_ENUM)
#undef MS_HISTOGRAM_ENUM
    MS_HISTOGRAM_COUNT
};

/* Values of the route label in metastore_http_requests_total. */
enum ms_route {
    MS_ROUTE_GET,
    MS_ROUTE_PUT,
    MS_ROUTE_DELETE,
    MS_ROUTE_LIST,
    MS_ROUTE_TXN,
    MS_ROUTE_HEALTH,
    MS_ROUTE_METRICS,
    MS_ROUTE_OTHER,
    MS_ROUTE_COUNT
};

struct ms_metrics_page; /* the shared memory page */
struct ms_metrics;      /* the part of the mapped metrics page that one process writes (its slot) */

/* Creates a zeroed metrics page, and maps all of it for writing. See ms_role_page_create(). */
int ms_metrics_page_create(int *out_fds, struct ms_metrics_page **out, struct ms_err *err);

/* Maps the metrics page in a worker. See ms_role_page_map(). */
int ms_metrics_page_map(enum ms_role writer, const int fds[static MS_ROLE_COUNT],
                        struct ms_metrics_page **out, struct ms_err *err);

/* Unmaps the page, invalidating its slots. page may be NULL. */
void ms_metrics_page_unmap(struct ms_metrics_page *page);

/*
 * Returns the part of the metrics page that one process writes (its slot). `instance` selects one
 * of the apid processes, and must be 0 for other roles.
 */
struct ms_metrics *ms_metrics_slot(struct ms_metrics_page *page, enum ms_role role,
                                   uint32_t instance);

/* Adds delta to a metric in one process's part (slot) of the metrics page. */
void ms_metrics_add(struct ms_metrics *slot, enum ms_metric metric, uint64_t delta);

/* Like ms_metrics_add(), but cheaper. Use it only for a metric that a single thread updates. */
void ms_metrics_add_unshared(struct ms_metrics *slot, enum ms_metric metric, uint64_t delta);

/* Sets a metric in one process's part (slot) of the metrics page. */
void ms_metrics_set(struct ms_metrics *slot, enum ms_metric metric, uint64_t value);

/*
 * Sets the metastore_outage gauges, which show why this member cannot serve current data. Only apid
 * calls this function.
 */
void ms_metrics_set_outage(struct ms_metrics *slot, enum ms_outage outage);

/* Records one duration in a histogram. Only one thread may update each histogram. */
void ms_metrics_observe(struct ms_metrics *slot, enum ms_histogram histogram, uint64_t value_ns);

/* The leader's view of one member. */
struct ms_member_metrics {
    node_id id;
    uint64_t lag_entries; /* committed entries that the member has not acknowledged */
    bool is_connected;
};

/*
 * Replaces the per-member metrics. Only raftd calls this. count must not exceed
 * MS_STATUS_MEMBERS_MAX.
 */
void ms_metrics_set_members(struct ms_metrics *slot, const struct ms_member_metrics *members,
                            size_t count);

/*
 * Sets the label `commit` of metastore_build_info. `commit` is a Git hash of 12 hexadecimal digits.
 * Any other text is exported as "unknown". Only the supervisor calls this.
 */
void ms_metrics_set_commit(struct ms_metrics_page *page, const char *commit);

/* Counts a system call that the sandbox of `role` has blocked. Only the supervisor calls this. */
void ms_metrics_count_blocked_call(struct ms_metrics_page *page, enum ms_role role,
                                   uint32_t number);

/* Counts one HTTP response. An unexpected status code is counted as "other". */
void ms_metrics_count_request(struct ms_metrics *slot, enum ms_route route, int http_status);

/* Records the latency of one request in the histogram for its route, or in that of the failed ones.
 */
void ms_metrics_observe_request(struct ms_metrics *slot, enum ms_route route, int http_status,
                                uint64_t duration_ns);

/*
 * Counts the start of a call of the etcd v3 API. `method` is the position of its row in
 * common/v3/calls.def. Only apid's main thread may count calls.
 */
void ms_metrics_rpc_started(struct ms_metrics *slot, size_t method);

/* Counts the end of a call, with its gRPC status code and its duration. */
void ms_metrics_rpc_handled(struct ms_metrics *slot, size_t method, unsigned code,
                            uint64_t duration_ns);

/*
 * Finds the calls that were still open when the previous apid process died, and counts them as
 * failed with UNAVAILABLE. Otherwise dashboards would show them as open forever, because they
 * compute the number of open streams as started calls minus handled calls.
 */
void ms_metrics_rpc_abandon_open(struct ms_metrics *slot);

/* Amounts that ms_metrics_add_peer() adds to the traffic counters of one peer. */
struct ms_peer_traffic {
    uint64_t sent_bytes;
    uint64_t received_bytes;
    uint64_t send_failures;
};

/*
 * Adds to the counters of a peer, and creates them if necessary. If the table of peers is full, the
 * peer that was updated least recently is dropped. Only raftd calls this.
 */
void ms_metrics_add_peer(struct ms_metrics *slot, node_id peer,
                         const struct ms_peer_traffic *traffic);

/* The gauges for one peer. They are 0 while the peer is not connected. */
struct ms_peer_link {
    uint64_t round_trip_ns; /* The smoothed round-trip time. */
    uint64_t window_bytes;  /* Limit on the size of the log entries in flight to the peer. */
};

/* Sets the gauges of a peer. Only raftd calls this. */
void ms_metrics_set_peer(struct ms_metrics *slot, node_id peer, const struct ms_peer_link *link);

/* Records one round trip to a peer. Only raftd calls this. */
void ms_metrics_observe_peer(struct ms_metrics *slot, node_id peer, uint64_t round_trip_ns);

#endif
