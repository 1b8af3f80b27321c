/*
 * Bodies of the messages between raftd and storaged's main thread. catalog.h lists the messages.
 */
#ifndef METASTORE_COMMON_IPC_RAFT_APPLY_MESSAGES_H
#define METASTORE_COMMON_IPC_RAFT_APPLY_MESSAGES_H

#include <stdint.h>

#include "common/base/types.h"

/*
 * APPLY_STATE: reports how far the state machine has applied the log. It is the first message on
 * every new MS_LINK_RAFT_APPLY link.
 */
struct ms_apply_state {
    raft_index applied;
    raft_term applied_term;
    uint64_t revision;
    uint64_t cluster_version;
};

/*
 * APPLY_ENTRIES: delivers committed, locally durable entries to the state machine, in order.
 * Entries at or below the applied index are skipped. A gap between indexes is a protocol violation.
 * storaged does not compute the result of a configuration change. raftd applies the change to the
 * Raft core, and sends the resulting membership in APPLY_CONF.
 */
struct ms_apply_entries {
    raft_index first_index;
    uint32_t count;
    uint32_t pad;
    uint64_t committed_ns; /* CLOCK_BOOTTIME when the entries became ready to be applied */
};

/*
 * APPLY_CONF: delivers the membership that results from the configuration change at `index`. The
 * payload is that membership. The entry itself follows in the next APPLY_ENTRIES. storaged applies
 * the entry and stores the membership in one atomic write.
 */
struct ms_apply_conf {
    raft_index index;
};

/* APPLY_DONE: the state machine has applied all entries up to `applied`. */
struct ms_apply_done {
    raft_index applied;
    uint64_t revision;
    uint64_t cluster_version;
};

/*
 * LOG_READ: requests the entries in [low, high). The response is LOG_ENTRIES, which holds up to
 * max_bytes of entries, but always at least one entry.
 */
struct ms_log_read {
    uint64_t request;
    raft_index low;
    raft_index high;
    uint64_t max_bytes;
};

struct ms_log_entries {
    uint64_t request;
    raft_index first_index;
    uint32_t count;
    int32_t status; /* MS_OK, MS_ECOMPACTED, MS_EUNAVAILABLE */
};

/*
 * LOG_TERMS_READ: asks where each term begins in the durable Raft log. The response is LOG_TERMS.
 * Its payload is an array of `count` runs (struct ms_log_term_run) in ascending order. A run is a
 * sequence of entries with the same term.
 *
 * The first run starts at first_index - 1, which is normally the last compacted entry. Each run
 * ends where the next one starts, and the last run ends at last_index.
 *
 * If there are too many runs or the log is corrupt, the response omits the oldest runs and reports
 * a correspondingly higher first_index.
 */
struct ms_log_terms_read {
    uint64_t request;
};

struct ms_log_terms {
    uint64_t request;
    raft_index first_index;
    raft_index last_index;
    uint32_t count;
    uint32_t pad;
};

struct ms_log_term_run {
    raft_index index;
    raft_term term;
};

/*
 * LOG_COMPACTED: the log now starts at first_index, and the snapshot at snapshot_index is durable.
 */
struct ms_log_compacted {
    raft_index first_index;
    raft_index snapshot_index;
    raft_term snapshot_term;
};

/*
 * INTERNAL_PROPOSAL: asks the leader to propose the command in the payload. The command has no
 * operation id. This message is used for history compaction, lease expiry and lease checkpoints.
 * Delivery is best effort.
 */
struct ms_internal_proposal {
    /*
     * 1 for the commands that compare state hashes. raftd proposes these on any member, even on a
     * follower or on a member whose key-value state has diverged.
     */
    uint32_t from_any_member;
    /*
     * 1 if a follower may forward the command to the leader. A follower whose key-value state has
     * diverged ignores this flag.
     */
    uint32_t may_forward;
};

/*
 * STATE_STATUS: tells raftd the outcome of the state checks, which compare hashes of the members'
 * states. The payload lists the ids of the members whose state has diverged. storaged sends the
 * message whenever its content changes, and repeats it as long as any field is nonzero. On a new
 * link, all fields count as zero until the first message arrives.
 */
struct ms_state_status {
    /*
     * if not 0, this member's state needs repair, and raftd asks the leader for a snapshot at this
     * index or later
     */
    raft_index repair_index;
    /* 1 if this member's state has diverged, in which case the member must not be the leader */
    uint32_t is_quarantined;
    uint32_t diverged_count;
};

/*
 * SNAP_OPEN: opens the newest snapshot for sending to a follower. raftd chooses a session id for
 * each open snapshot, and can have several sessions at once.
 *
 * The snapshot must include the entry at min_index, because a new member cannot start from a
 * snapshot taken before it was added. If there is no such snapshot, storaged first creates one.
 *
 * The response, SNAP_OPENED, describes the snapshot and has its membership as the payload. Its
 * status is MS_OK, MS_ENOENT (no suitable snapshot yet; retry later) or MS_EFULL (too many
 * sessions).
 *
 * The snapshot stays readable until SNAP_CLOSE or until the link closes. Until then, storaged also
 * keeps the log entries after the snapshot, if disk space allows.
 */
struct ms_snap_open {
    uint64_t session;
    /*
     * lowest acceptable snapshot index, or 0 for any snapshot; the entry at this index must already
     * be applied
     */
    raft_index min_index;
    uint32_t allows_checkpoint; /* 1 if the receivers can install this member's RocksDB files */
    uint32_t pad;
};

struct ms_snap_opened {
    uint64_t session;
    raft_index index;
    raft_term term;
    uint64_t size_bytes;
    int32_t status;
    uint32_t pad;
};

/*
 * SNAP_READ: requests len_bytes of the snapshot file at offset. The response is one SNAP_DATA,
 * whose payload is shorter than requested only at the end of the file.
 */
struct ms_snap_read {
    uint64_t session;
    uint64_t offset;
    uint32_t len_bytes; /* 1 to MS_SNAP_CHUNK_BYTES */
    uint32_t pad;
};

struct ms_snap_data {
    uint64_t session;
    uint64_t offset;
    /*
     * Result of the read. MS_OK and MS_ERANGE leave the snapshot open. MS_EIO, MS_ECORRUPT and
     * MS_ENOENT (unknown session id) mean that it is closed.
     */
    int32_t status;
    uint32_t pad;
};

struct ms_snap_close {
    uint64_t session;
};

/*
 * SNAP_REVERIFY: asks storaged to verify an open snapshot that the receiving member reported as
 * corrupt. The snapshot stays readable during the verification. If the file is corrupt, further
 * reads fail, and later SNAP_OPEN requests get a different snapshot.
 */
struct ms_snap_reverify {
    uint64_t session;
};

#define MS_SNAP_CHUNK_BYTES (128u * 1024u)

/*
 * Messages with which raftd passes a snapshot from the leader to storaged. SNAP_RECEIVE starts a
 * transfer, or resumes a partial one with the same index, term and size. The first SNAP_PROGRESS
 * reports the offset to send from.
 *
 * SNAP_WRITE then carries consecutive bytes, at most MS_SNAP_WINDOW_BYTES beyond the offset in the
 * last SNAP_PROGRESS. Each SNAP_PROGRESS acknowledges all earlier writes. Only one transfer is
 * active at a time, and a new SNAP_RECEIVE silently ends the previous one.
 */
#define MS_SNAP_WINDOW_BYTES (8u * 1024u * 1024u)

struct ms_snap_receive {
    uint64_t transfer; /* transfer id chosen by raftd */
    raft_index index;
    raft_term term;
    uint64_t size_bytes;
};

struct ms_snap_write {
    uint64_t transfer;
    uint64_t offset;
};

/*
 * SNAP_PROGRESS: the first `offset` bytes have been accepted. If complete is set, the snapshot is
 * verified, durable under its final name, and ready for LOG_SNAPSHOT. Any status other than MS_OK
 * ends the transfer:
 *
 *   MS_ECORRUPT  verification failed, and the received data was discarded
 *   MS_EINVAL    a write left a gap, or exceeded the size or the window
 *   MS_ENOSPC    the disk is full
 *   MS_EIO       a file operation failed
 *   MS_ENOMEM    memory ran out
 */
struct ms_snap_progress {
    uint64_t transfer;
    uint64_t offset;
    int32_t status;
    uint32_t complete;
};

/*
 * SNAP_ABANDON: the member that was sending a snapshot has disconnected. The partial file is kept,
 * so that a later SNAP_RECEIVE can resume the transfer.
 */
struct ms_snap_abandon {
    uint64_t transfer;
};

/*
 * APPLY_SNAPSHOT: replaces the state machine with the snapshot at `index`. raftd sends it after
 * LOG_SNAPSHOT is durable. storaged installs the snapshot, sends STORE_OPENED to the apids, and
 * responds with APPLY_DONE (applied = index). Until then, storaged handles no other message on this
 * link.
 *
 * If raftd or storaged dies before APPLY_DONE, storaged completes the installation without a new
 * request. It must do so, because LOG_SNAPSHOT has already discarded the log up to `index`. As a
 * result, there is never a gap between the applied index in APPLY_STATE and the first log entry.
 */
struct ms_apply_snapshot {
    raft_index index;
    raft_term term;
};

#endif
