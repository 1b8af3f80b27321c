/*
 * snapshot_tail: the entries of a log behind a state, in the same stream as that state.
 *
 * A node without a leader does not learn which of its last entries are committed, and applies none
 * of them; but any may have been acknowledged. A backup of such a node has them as records before
 * all others, in their order:
 *
 *   name   0 1 ENGINE_RECORD_LOGGED, 1 8 index, big-endian
 *   value  0 8 term, 8 8 when the backup was made (milliseconds since 1970), 16 . data
 *
 * What changed the membership or began a term is there without data: it means nothing to the
 * cluster that a restore makes. No state has such records: a restore applies them
 * (offline/replay.h).
 */
#ifndef METASTORE_STORAGED_SNAPSHOT_LOG_SUFFIX_H
#define METASTORE_STORAGED_SNAPSHOT_LOG_SUFFIX_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/err.h"
#include "storaged/engine/engine.h"
#include "storaged/log/store.h"

/*
 * For a state of which nothing was applied yet (else it does nothing): lets *info be the state
 * after the log's first entry, which changes nothing, for it is a leader's first. MS_EUNAVAILABLE:
 * the log is empty as well.
 */
int snapshot_log_suffix_base(struct log_store *log, struct engine_snapshot_info *info,
                       struct ms_err *err);

/*
 * Gives the sink what is durable of the log behind applied. Any thread. MS_EAGAIN: a leader
 * replaced the end of the log meanwhile; others are of the log and the sink.
 */
int snapshot_log_suffix_write(struct log_store *log, raft_index applied, const struct engine_sink *sink,
                        struct ms_err *err);

/* One record of a tail; data is the value's. */
struct snapshot_log_suffix_entry {
    struct log_entry entry;
    uint64_t created_ms;
};

/* Whether a record is of a tail. */
static inline bool snapshot_log_suffix_is_record(const uint8_t *name)
{
    return name[0] == ENGINE_RECORD_LOG_SUFFIX;
}

/* Reads such a record. MS_ECORRUPT. */
int snapshot_log_suffix_decode(const uint8_t *name, size_t name_bytes, const uint8_t *value,
                         size_t value_bytes, struct snapshot_log_suffix_entry *out, struct ms_err *err);

#endif
