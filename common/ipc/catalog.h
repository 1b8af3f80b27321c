/*
 * Catalog of all IPC messages that workers exchange over shared-memory rings.
 *
 * A message is a fixed-size body, optionally followed by a variable-length payload. Each row of the
 * table defines a message's id, name, link, sender, receiver, body struct and payload kind. The
 * type enum, the message names and the receiver's checks (known type, permitted sender, exact
 * length) are all generated from the table.
 *
 * Ids are never reused: 0x0408 to 0x040c and 0x040f belonged to messages that have been removed.
 * Messages use host byte order, because they never leave the machine. All padding is explicit and
 * zero.
 */
#ifndef METASTORE_COMMON_IPC_CATALOG_H
#define METASTORE_COMMON_IPC_CATALOG_H

#include <stdint.h>

#include "common/base/types.h"
#include "common/ipc/lease_info.h"
#include "common/ipc/member_request.h"
#include "common/kv/result_code.h"
#include "common/node/roles.h"

/*
 * A link is a pair of shared-memory ring buffers between two workers. The two ends of a link are
 * called left and right. The comment on each link kind names the left worker first.
 */
enum ms_link_kind {
    MS_LINK_API_RAFT = 1, /* apid <-> raftd: proposals and ReadIndex requests */
    /* apid <-> storaged: proposal results, reads, and requests to wait for an applied index */
    MS_LINK_API_STORE = 2,
    MS_LINK_RAFT_LOG = 3, /* raftd <-> storaged's log thread: log appends and acks */
    /* raftd <-> storaged's main thread: applying entries, reading the log, and snapshots */
    MS_LINK_RAFT_APPLY = 4,
};
#define MS_LINK_KIND_COUNT 5

#define MS_PAYLOAD_NONE  0
#define MS_PAYLOAD_BYTES 1
/*
 * The payload may be larger than one record in the ring buffer. ms_link_send_long() splits such a
 * payload into parts.
 */
#define MS_PAYLOAD_LONG 2

/* clang-format off */
#define MS_IPC_CATALOG(X)                                                                                \
    /* id     name               link        from      to        body                         payload */ \
    X(0x0101, PROPOSE,           API_RAFT,   APID,     RAFTD,    struct ms_propose,           BYTES)     \
    X(0x0102, PROPOSE_REJECTED,  API_RAFT,   RAFTD,    APID,     struct ms_propose_rejected,  NONE)      \
    X(0x0103, READ_INDEX,        API_RAFT,   APID,     RAFTD,    struct ms_read_index,        NONE)      \
    X(0x0104, READ_READY,        API_RAFT,   RAFTD,    APID,     struct ms_read_ready,        NONE)      \
    X(0x0105, MEMBER_REQUEST,    API_RAFT,   APID,     RAFTD,    struct ms_member_request,    BYTES)     \
    X(0x0106, MEMBER_RESPONSE,   API_RAFT,   RAFTD,    APID,     struct ms_member_response,   BYTES)     \
    X(0x0107, PROPOSALS_LOST,    API_RAFT,   RAFTD,    APID,     struct ms_proposals_lost,    NONE)      \
    X(0x0110, LEASE_ASK,         API_RAFT,   APID,     RAFTD,    struct ms_lease_time,        NONE)      \
    X(0x0111, LEASE_TIME,        API_RAFT,   RAFTD,    APID,     struct ms_lease_time,        NONE)      \
    X(0x0201, LOG_STATE,         RAFT_LOG,   STORAGED, RAFTD,    struct ms_log_state,         BYTES)     \
    X(0x0202, LOG_APPEND,        RAFT_LOG,   RAFTD,    STORAGED, struct ms_log_append,        LONG)      \
    X(0x0203, LOG_DURABLE,       RAFT_LOG,   STORAGED, RAFTD,    struct ms_log_durable,       NONE)      \
    X(0x0204, LOG_SPACE,         RAFT_LOG,   STORAGED, RAFTD,    struct ms_log_space,         NONE)      \
    X(0x0205, LOG_CONF,          RAFT_LOG,   RAFTD,    STORAGED, struct ms_log_conf,          BYTES)     \
    X(0x0206, LOG_SNAPSHOT,      RAFT_LOG,   RAFTD,    STORAGED, struct ms_log_snapshot,      BYTES)     \
    X(0x0301, APPLY_STATE,       RAFT_APPLY, STORAGED, RAFTD,    struct ms_apply_state,       NONE)      \
    X(0x0302, APPLY_ENTRIES,     RAFT_APPLY, RAFTD,    STORAGED, struct ms_apply_entries,     LONG)      \
    X(0x0303, APPLY_DONE,        RAFT_APPLY, STORAGED, RAFTD,    struct ms_apply_done,        NONE)      \
    X(0x0304, LOG_READ,          RAFT_APPLY, RAFTD,    STORAGED, struct ms_log_read,          NONE)      \
    X(0x0305, LOG_ENTRIES,       RAFT_APPLY, STORAGED, RAFTD,    struct ms_log_entries,       LONG)      \
    X(0x0306, LOG_COMPACTED,     RAFT_APPLY, STORAGED, RAFTD,    struct ms_log_compacted,     NONE)      \
    X(0x0307, INTERNAL_PROPOSAL, RAFT_APPLY, STORAGED, RAFTD,    struct ms_internal_proposal, BYTES)     \
    X(0x0308, APPLY_CONF,        RAFT_APPLY, RAFTD,    STORAGED, struct ms_apply_conf,        BYTES)     \
    X(0x0309, SNAP_OPEN,         RAFT_APPLY, RAFTD,    STORAGED, struct ms_snap_open,         NONE)      \
    X(0x030a, SNAP_OPENED,       RAFT_APPLY, STORAGED, RAFTD,    struct ms_snap_opened,       BYTES)     \
    X(0x030b, SNAP_READ,         RAFT_APPLY, RAFTD,    STORAGED, struct ms_snap_read,         NONE)      \
    X(0x030c, SNAP_DATA,         RAFT_APPLY, STORAGED, RAFTD,    struct ms_snap_data,         BYTES)     \
    X(0x030d, SNAP_CLOSE,        RAFT_APPLY, RAFTD,    STORAGED, struct ms_snap_close,        NONE)      \
    X(0x030e, SNAP_RECEIVE,      RAFT_APPLY, RAFTD,    STORAGED, struct ms_snap_receive,      NONE)      \
    X(0x030f, SNAP_WRITE,        RAFT_APPLY, RAFTD,    STORAGED, struct ms_snap_write,        BYTES)     \
    X(0x0310, SNAP_PROGRESS,     RAFT_APPLY, STORAGED, RAFTD,    struct ms_snap_progress,     NONE)      \
    X(0x0311, SNAP_ABANDON,      RAFT_APPLY, RAFTD,    STORAGED, struct ms_snap_abandon,      NONE)      \
    X(0x0312, APPLY_SNAPSHOT,    RAFT_APPLY, RAFTD,    STORAGED, struct ms_apply_snapshot,    NONE)      \
    X(0x0313, LOG_TERMS_READ,    RAFT_APPLY, RAFTD,    STORAGED, struct ms_log_terms_read,    NONE)      \
    X(0x0314, LOG_TERMS,         RAFT_APPLY, STORAGED, RAFTD,    struct ms_log_terms,         BYTES)     \
    X(0x0315, SNAP_REVERIFY,     RAFT_APPLY, RAFTD,    STORAGED, struct ms_snap_reverify,     NONE)      \
    X(0x0316, STATE_STATUS,      RAFT_APPLY, STORAGED, RAFTD,    struct ms_state_status,      BYTES)     \
    X(0x031e, LEASE_MEASURE,     RAFT_APPLY, RAFTD,    STORAGED, struct ms_lease_time,        NONE)      \
    X(0x031f, LEASE_MEASURED,    RAFT_APPLY, STORAGED, RAFTD,    struct ms_lease_time,        NONE)      \
    X(0x0401, STORE_OPENED,      API_STORE,  STORAGED, APID,     struct ms_store_opened,      BYTES)     \
    X(0x0402, APPLY_RESULT,      API_STORE,  STORAGED, APID,     struct ms_apply_result,      LONG)      \
    X(0x0403, WAIT_APPLIED,      API_STORE,  APID,     STORAGED, struct ms_wait_applied,      NONE)      \
    X(0x0404, WAIT_DONE,         API_STORE,  STORAGED, APID,     struct ms_wait_done,         NONE)      \
    X(0x0405, STORE_SPACE,       API_STORE,  STORAGED, APID,     struct ms_store_space,       NONE)      \
    X(0x0406, STORE_GET,         API_STORE,  APID,     STORAGED, struct ms_store_get,         BYTES)     \
    X(0x0407, STORE_VALUE,       API_STORE,  STORAGED, APID,     struct ms_store_value,       LONG)      \
    X(0x040d, STORE_READ,        API_STORE,  APID,     STORAGED, struct ms_store_read,        BYTES)     \
    X(0x040e, STORE_RESULT,      API_STORE,  STORAGED, APID,     struct ms_store_result,      LONG)      \
    X(0x0410, BACKUP_READ,       API_STORE,  APID,     STORAGED, struct ms_backup_read,       NONE)      \
    X(0x0411, BACKUP_CHUNK,      API_STORE,  STORAGED, APID,     struct ms_backup_chunk,      BYTES)     \
    X(0x0412, BACKUP_END,        API_STORE,  APID,     STORAGED, struct ms_backup_end,        NONE)      \
    X(0x0413, AUTH_STATE,        API_STORE,  STORAGED, APID,     struct ms_auth_state,        LONG)
/* clang-format on */

enum ms_ipc_type {
#define MS_IPC_ENUM(id, name, link, from, to, body, payload) MS_IPC_##name = (id),
    MS_IPC_CATALOG(MS_IPC_ENUM)
#undef MS_IPC_ENUM
};

/* Maximum size of a message body. Receivers copy the body out of the ring before validating it. */
#define MS_IPC_BODY_MAX 96

/* ---- apid <-> raftd ------------------------------------------------------------------------ */

/*
 * PROPOSE: asks raftd to replicate the command in the payload (common/kv/command.h). If raftd or
 * storaged restarts, apid resends the command with the same id, and the state machine discards
 * duplicates. The response is APPLY_RESULT from storaged, or PROPOSE_REJECTED if the proposal
 * definitely did not enter the log.
 */
struct ms_propose {
    struct ms_op_id id;
    /*
     * deadline on CLOCK_BOOTTIME; raftd is allowed to reject the proposal if there is still no
     * leader at that time
     */
    uint64_t deadline_ns;
};

enum ms_reject_reason {
    MS_REJECTED_NO_LEADER = 1,
    MS_REJECTED_NO_SPACE = 2, /* the disk that holds the Raft log is full */
    MS_REJECTED_BUSY = 3,     /* too many uncommitted entries */
    MS_REJECTED_TOO_LARGE = 4,
    /*
     * this node was removed from the cluster, so it will never receive a result, even if the
     * proposal is resent
     */
    MS_REJECTED_REMOVED = 5,
    /*
     * the rejection is temporary; apid should resend the proposal when it next receives
     * PROPOSALS_LOST
     */
    MS_REJECTED_RETRY_LATER = 6,
    MS_REJECTED_VERSION = 7, /* the command is not valid in the current cluster version */
};

/*
 * PROPOSE_REJECTED: one copy of a proposal did not enter the Raft log. If apid resent the proposal,
 * another copy might still be applied.
 */
struct ms_propose_rejected {
    struct ms_op_id id;
    uint32_t reason; /* enum ms_reject_reason */
    uint32_t pad;
};

/*
 * READ_INDEX: requests the index that must be applied before a linearizable read is safe. One
 * request serves all waiting reads.
 */
struct ms_read_index {
    uint64_t request; /* request id; unique within one run of the apid process */
    uint64_t deadline_ns;
};

/*
 * READ_READY: the response to READ_INDEX. On success, `reason` is 0, and reads are safe once the
 * store has applied the log up to `index`. On failure, `reason` is an enum ms_reject_reason and
 * `index` is 0.
 */
struct ms_read_ready {
    uint64_t request;
    raft_index index;
    uint32_t reason;
    uint32_t pad;
};

/*
 * MEMBER_REQUEST and MEMBER_RESPONSE are defined in common/ipc/member_request.h. The request's
 * payload is the peer URL. The response's payload is the reason for a rejection, as text.
 */

/*
 * PROPOSALS_LOST: earlier proposals may have been lost on the way to the leader, because of an
 * election or a broken connection. apid must resend all pending proposals with the same ids.
 */
struct ms_proposals_lost {
    raft_term term; /* current Raft term; used only in diagnostic messages */
};

/* ---- raftd <-> storaged, log --------------------------------------------------------------- */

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
    uint64_t generation;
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
    MS_LOG_SPACE_LOW = 1, /* commands that grow the store are rejected (common/kv/space_policy.h) */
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

/* ---- raftd <-> storaged, apply ------------------------------------------------------------- */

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

/* ---- apid <-> storaged --------------------------------------------------------------------- */

/*
 * STORE_OPENED: tells apid how to read the store. It is storaged's first message on every new link
 * to apid, and is sent again whenever the storage engine's file is replaced.
 *
 * The payload is the path of the memory engine's directory. If there is no payload, apid must read
 * through STORE_GET and STORE_READ.
 *
 * A read that uses no ReadIndex request must wait until the log is applied up to read_floor.
 */
struct ms_store_opened {
    uint64_t epoch; /* changes whenever the storage engine's file is replaced */
    raft_index read_floor;
    /* The index that a serializable read of keys needs. Until then it runs as a linearizable one.
     */
    raft_index stale_floor;
};

/*
 * AUTH_STATE: delivers all users and roles, as encoded by ms_auth_encode(). After every change to
 * them, AUTH_STATE is the next message that storaged sends. On a new link, storaged sends
 * AUTH_STATE before STORE_OPENED, unless the cluster has never had users or roles.
 */
struct ms_auth_state {
    raft_index index; /* log index of the last change to the users and roles */
};

/*
 * APPLY_RESULT: the result of a proposal, sent after the storage engine has committed the
 * proposal's effect. The payload is the encoded result (common/kv/result.h).
 */
struct ms_apply_result {
    struct ms_op_id id;
    uint64_t revision; /* store revision after the operation; for a put, the key's mod revision */
    uint32_t code;     /* enum ms_result_code */
    uint32_t pad;
    /*
     * Timestamps on CLOCK_BOOTTIME, used to log slow requests. committed_ns is copied from
     * APPLY_ENTRIES, and is 0 if this message repeats a stored result. apply_began_ns and
     * apply_ended_ns tell when storaged began and finished applying the batch of entries.
     */
    uint64_t committed_ns;
    uint64_t apply_began_ns;
    uint64_t apply_ended_ns;
};

/* WAIT_APPLIED: asks storaged to send WAIT_DONE with the same request id once applied >= index. */
struct ms_wait_applied {
    uint64_t request;
    raft_index index;
};

struct ms_wait_done {
    uint64_t request;
    raft_index applied;
};

/*
 * STORE_SPACE: reports whether the storage engine is full and which alarms are active. storaged
 * sends it after STORE_OPENED on every new link, and whenever either value changes. If a command
 * changes the alarms, this message is sent before that command's result. While memory_full is set,
 * puts are rejected with HTTP 507.
 */
struct ms_store_space {
    uint32_t memory_full;
    uint32_t alarms; /* bit set of the active alarm kinds (MS_ALARM_BIT, common/kv/alarm.h) */
    /*
     * enum ms_outage (common/node/outage.h): the reason why storaged has stopped applying Raft log
     * entries, or 0
     */
    uint32_t halt;
    uint32_t leases_full; /* 1 if this node has no memory for more leases */
};

/*
 * STORE_GET and STORE_READ ask storaged to read data that apid cannot read itself. storaged
 * responds once to each request, after it has applied the log up to the request's index. A request
 * that is waiting for its index does not block other requests, so responses may arrive in any
 * order. If the link closes, apid resends the pending requests.
 */

/*
 * STORE_GET: reads the key in the payload. It is the fast path for the most common read. Revision 0
 * means the latest revision. The response is STORE_VALUE, whose payload is the value and whose
 * status is one of these:
 *
 *   MS_OK
 *   MS_ENOENT      the key did not exist at that revision
 *   MS_ECOMPACTED  the revision has been compacted
 *   MS_EINVAL      the revision is in the future
 */
struct ms_store_get {
    uint64_t request;
    raft_index index;
    uint64_t revision;
};

struct ms_store_value {
    uint64_t request;
    uint64_t create_revision;
    uint64_t mod_revision;
    uint64_t version;
    uint64_t lease;
    uint64_t store_revision; /* current store revision; set for every status */
    uint64_t apply_ended_ns; /* see struct ms_store_result */
    int32_t status;          /* unless this is MS_OK, the fields that describe the key are 0 */
    uint32_t pad;
};

enum ms_store_read_kind {
    /*
     * The payload is a read-only operation (common/kv/op.h). If the response's code is
     * MS_RESULT_OK, the response carries the encoded result (common/kv/result.h). A large read runs
     * in several steps (common/kv/read_scheduler.h). If its deadline passes first, the read is
     * dropped without a response.
     */
    MS_STORE_READ_OP = 1,
    /*
     * The payload is the start key of a range, followed by the range end. The response has a page
     * of events (common/kv/events_page.h), even if its code is MS_RESULT_COMPACTED.
     */
    MS_STORE_READ_EVENTS = 2,
    /* The request has no payload. The response has lease information (common/ipc/lease_info.h). */
    MS_STORE_READ_LEASES = 3,
    /*
     * Drops the large read that has the same request id, if it is still running. The request has no
     * payload and gets no response.
     */
    MS_STORE_READ_CANCEL = 4,
};

/* STORE_READ: performs any read that STORE_GET does not cover. The response is STORE_RESULT. */
struct ms_store_read {
    uint64_t request; /* request id; never 0 */
    raft_index index;
    uint64_t deadline_ns; /* CLOCK_BOOTTIME; 0 means no deadline */
    uint32_t kind;        /* enum ms_store_read_kind; selects the union member */
    uint32_t pad;
    union {
        struct {
            /*
             * size limit for one page of a range read (get.page_bytes), which is not part of the
             * encoded operation in the payload
             */
            uint64_t page_bytes;
            /* The next two fields are from struct ms_read_options. They are not in the payload. */
            uint32_t bytes_max;
            uint32_t is_outline;
        } op;
        struct {
            uint64_t from_revision;
            uint32_t from_sub;
            uint32_t key_bytes;
            uint32_t prev_kv; /* 1 to include each key's previous version */
            uint32_t pad;
        } events;
        struct ms_lease_read leases;
    };
};

struct ms_store_result {
    uint64_t request;
    uint32_t code; /* enum ms_result_code */
    /*
     * 1 if storaged rejected the read for lack of memory or because too many large reads are
     * queued; the code and payload are then unset
     */
    uint32_t is_busy;
    /* time on CLOCK_BOOTTIME at which storaged last finished applying entries before this read */
    uint64_t apply_ended_ns;
};

enum ms_backup_format {
    MS_BACKUP_ETCD = 0,   /* etcd's format, without the SHA-256 (storaged/etcd/schema.h) */
    MS_BACKUP_NATIVE = 1, /* storaged/snapshot/format.h */
};

/*
 * BACKUP_READ: requests the next chunk of a backup for a client. The backup is a snapshot that is
 * at least as new as the state at the time of the first BACKUP_READ.
 *
 * Each request is followed by one BACKUP_CHUNK response, which is delayed until the chunk exists.
 * The chunks must be read in order. The chunk that ends at offset size_bytes is the last.
 */
struct ms_backup_read {
    /* backup id, shared by all chunks of the backup; unique within one run of the apid process */
    uint64_t request;
    uint64_t offset; /* byte offset of the requested chunk; 0 starts the backup */
    uint32_t format; /* enum ms_backup_format */
    uint32_t pad;
};

struct ms_backup_chunk {
    uint64_t request;
    uint64_t offset;
    uint64_t size_bytes; /* total size of the backup */
    /*
     * Any status other than MS_OK ends the backup: MS_EFULL (too many concurrent backups),
     * MS_ENOENT (unknown backup id), MS_ENOSPC (low disk space) or MS_EUNAVAILABLE (other causes).
     */
    int32_t status;
    uint32_t pad;
};

/* BACKUP_END: ends a backup and releases its resources, whether or not it was read completely. */
struct ms_backup_end {
    uint64_t request;
};

#define MS_IPC_SIZE_CHECK(id, name, link, from, to, body, payload) \
    _Static_assert(sizeof(body) <= MS_IPC_BODY_MAX && sizeof(body) % 8 == 0, #name " layout");
MS_IPC_CATALOG(MS_IPC_SIZE_CHECK)
#undef MS_IPC_SIZE_CHECK

#endif
