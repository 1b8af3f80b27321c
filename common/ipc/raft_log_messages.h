/*
 * Bodies of the messages between raftd and storaged's log thread. catalog.h lists the messages.
 */
#ifndef METASTORE_COMMON_IPC_RAFT_LOG_MESSAGES_H
#define METASTORE_COMMON_IPC_RAFT_LOG_MESSAGES_H

#include <stdint.h>

#include "common/base/types.h"

/*
 * Header of one log entry in the payload of LOG_APPEND, APPLY_ENTRIES or LOG_ENTRIES. It is
 * followed by len_bytes of data, zero-padded to a multiple of 8.
 */
struct ms_ipc_entry {
    raft_term term;
    raft_index index;
    uint32_t type; /* enum ms_entry_type */
    uint32_t len_bytes;
};

enum ms_entry_type {
    MS_ENTRY_NORMAL = 0,
    MS_ENTRY_CONF_CHANGE = 1,
    MS_ENTRY_CONF_CHANGE_V2 = 2,
};

/*
 * Raft's persistent state other than the log (Raft paper, figure 2). The commit index is only a
 * hint.
 */
struct ms_hard_state {
    raft_term term;
    node_id vote;
    raft_index commit;
};

/*
 * LOG_STATE: reports the durable state of the Raft log. It is the first message on every new link
 * between raftd and storaged's log thread. The payload is the encoded membership
 * (common/node/conf_state.h) at the state machine's applied index. APPLY_STATE reports that index.
 */
struct ms_log_state {
    struct ms_hard_state hard_state;
    raft_index first_index;
    /* index of the last Raft log entry, or first_index - 1 if the log is empty */
    raft_index last_index;
    raft_term last_term;
    raft_index snapshot_index;
    raft_term snapshot_term;
    struct ms_log_loss loss;
    /* changes when storaged replaces a corrupt log; raftd must then start again */
    uint32_t generation;
    /* ms_conf_state_cluster_tag() of the log's cluster, even if all entries are lost, or 0 */
    uint32_t cluster_tag;
};

/*
 * LOG_APPEND: makes the entries durable, along with the hard state if has_hard_state is set.
 * Existing entries at or after first_index are truncated (Raft 5.3). Entries at or below the
 * snapshot index are skipped. count may be 0. The log thread syncs all pending appends together and
 * acknowledges them with one LOG_DURABLE.
 */
struct ms_log_append {
    /*
     * sequence number of this request to storaged's log thread; starts at 1 on each new link and
     * has no gaps
     */
    uint64_t seq;
    struct ms_hard_state hard_state;
    raft_index first_index;
    uint32_t count;
    uint32_t has_hard_state;
    /* 1 if the log has made up for ms_log_state.loss once this request is durable */
    uint64_t ends_repair;
};

/* LOG_DURABLE: all writes to the Raft log up to and including sequence number `seq` are on disk. */
struct ms_log_durable {
    uint64_t seq;
    raft_index last_index;
    raft_term last_term;
};

/*
 * LOG_CONF: durably records the membership that results from the configuration change at `index`.
 * The payload is that membership (common/node/conf_state.h). The message has a sequence number and
 * is acknowledged like LOG_APPEND.
 *
 * raftd waits for the acknowledgment before it sends the entry to the state machine. If the state
 * machine is later rebuilt, every membership that it applied can thus be found in the Raft log.
 *
 * Only committed changes are recorded, so the commit index is at least the index of the newest
 * LOG_CONF record. Every change is recorded before it is applied, even a change that has no effect.
 * No change after the newest record can therefore have been applied.
 *
 * A record is discarded if a later LOG_APPEND overwrites the entry at its index.
 */
struct ms_log_conf {
    uint64_t seq;
    raft_index index;
};

/*
 * LOG_SNAPSHOT: resets the Raft log to start after the snapshot at `index` and `term`.
 * SNAP_PROGRESS must have reported that snapshot as complete. The payload is the snapshot's
 * membership. The reset and the hard state become durable atomically. The message has a sequence
 * number and is acknowledged like LOG_APPEND.
 *
 * The entries after the snapshot are kept if the log contains the snapshot's last entry, with the
 * same index and term (Raft section 7). They are also kept if the log already starts right after
 * that entry, so resending the message is safe.
 */
struct ms_log_snapshot {
    uint64_t seq;
    struct ms_hard_state hard_state;
    raft_index index;
    raft_term term;
};

/* How much free space remains on the disk that holds the Raft log. */
enum ms_log_space_level {
    MS_LOG_SPACE_OK = 0,
    MS_LOG_SPACE_LOW = 1, /* commands that grow the store are rejected (common/kv/commands.def) */
    MS_LOG_SPACE_FULL = 2,
};

/*
 * LOG_SPACE: reports a change in the level of free disk space for the Raft log. If the level is too
 * low for a proposal, raftd rejects that proposal with MS_REJECTED_NO_SPACE.
 *
 * The message also reports the start and end of a write stall. During a stall, storaged reclaims
 * space, and commands that grow the store wait.
 */
struct ms_log_space {
    uint32_t level; /* enum ms_log_space_level */
    uint32_t stalled;
};

#endif
