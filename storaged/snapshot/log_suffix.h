/*
 * The log suffix of a backup: the log entries after the applied index, stored with the state.
 *
 * A node without a leader cannot learn whether its last entries are committed, so it leaves them
 * unapplied. The old leader may nevertheless have committed them and acknowledged them to clients.
 * A backup of such a node therefore includes these entries. They are stored in log order, before
 * all other records.
 *
 * Membership changes and the first entry of each term are stored without data, because they are
 * meaningless to a restored cluster. A restore does not copy any log suffix record into the engine.
 * Instead, it appends the entries to the new log (offline/restore.h).
 */
#ifndef METASTORE_STORAGED_SNAPSHOT_LOG_SUFFIX_H
#define METASTORE_STORAGED_SNAPSHOT_LOG_SUFFIX_H

#include <stddef.h>
#include <stdint.h>

#include "common/base/err.h"
#include "common/kv/op.h"
#include "storaged/engine/engine.h"
#include "storaged/log/store.h"

/*
 * Prepares the header *info for a backup that includes unapplied log entries.
 *
 * If the node has applied nothing, this function marks the first log entry as applied in *info.
 * That is safe, because that entry is a leader's initial entry and does not change the store.
 *
 * If an unapplied entry raises the cluster version, info->cluster_version is raised too, so that an
 * older release rejects the backup.
 *
 * Returns MS_EUNAVAILABLE if nothing has been applied and the log is empty. Errors from the log are
 * passed on.
 */
int snapshot_log_suffix_base(struct log_store *log, struct engine_snapshot_info *info,
                             struct ms_err *err);

/*
 * Writes to `sink` the durable log entries that come after the applied index recorded in *info.
 * Prepare *info with snapshot_log_suffix_base() first. The entries up to `committed`, or up to the
 * log's commit index if that is higher, are marked as committed. May be called from any thread.
 *
 * Returns MS_EAGAIN if a leader overwrote the end of the log during the call, or if an entry needs
 * a higher cluster version than the one in *info. Also returns any error from the log or the sink.
 */
int snapshot_log_suffix_write(struct log_store *log, const struct engine_snapshot_info *info,
                              raft_index committed, const struct engine_sink *sink,
                              struct ms_err *err);

/*
 * Writes the entries from `first` to the applied index in *info, for an archive segment. May be
 * called from any thread. Returns any error from the log or the sink.
 */
int snapshot_log_suffix_write_applied(struct log_store *log,
                                      const struct engine_snapshot_info *info, raft_index first,
                                      const struct engine_sink *sink, struct ms_err *err);

/* A decoded log suffix record. entry.data points into the record's value. */
struct snapshot_log_suffix_entry {
    struct log_entry entry;
    bool is_committed; /* False if that is unknown. */
};

/* Returns true if a backup record with this name holds a log entry. */
static inline bool snapshot_log_suffix_is_record(const uint8_t *name)
{
    return name[0] == ENGINE_RECORD_LOG_SUFFIX;
}

/*
 * Checks that this build can apply the log entry. Returns MS_EVERSION if the entry requires a later
 * cluster version than this build supports. Can also fail with MS_ENOMEM.
 *
 * *scratch must be NULL at first. It takes megabytes, so the first call that needs it allocates it
 * for the later ones. The caller frees it.
 */
int snapshot_log_suffix_check_entry(const struct log_entry *entry, struct ms_op_tree **scratch,
                                    struct ms_err *err);

/* Decodes a log suffix record. Fails with MS_ECORRUPT. */
int snapshot_log_suffix_decode(const uint8_t *name, size_t name_bytes, const uint8_t *value,
                               size_t value_bytes, struct snapshot_log_suffix_entry *out,
                               struct ms_err *err);

#endif
