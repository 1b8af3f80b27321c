/*
 * The Raft consensus state machine for one node, as a library without side effects.
 *
 * The caller feeds in events (ticks, messages, proposals) and calls raft_ready() to find out what
 * to write, send and apply. The core performs no I/O, reads no clock and generates no random
 * numbers. It allocates only through the allocator in its options. Only one thread at a time may
 * use a struct raft and the reference-counted objects obtained from it.
 *
 * The algorithm is Raft (ATC 2014) with these extensions from the Raft thesis: membership changes
 * with joint consensus (chapter 4), leadership transfer (3.10), pre-vote (9.6), check-quorum and
 * read-only queries (6.4), and pipelining with flow control (10.2).
 *
 * With asynchronous storage, the caller's loop is as follows (see README.md for details):
 *
 *     raft_tick / raft_step / raft_propose ...       any number of events
 *     while (raft_has_ready(raft)) {
 *         raft_ready(raft, &ready);
 *         for each ready.messages[i]:
 *             RAFT_MSG_STORAGE_APPEND   write it durably, then step or send its responses
 *             RAFT_MSG_STORAGE_APPLY    apply its entries; then raft_step() its response
 *             any other                 send it to messages[i].to
 *         raft_ready_release(raft, &ready);
 *     }
 *
 * Functions that handle an event share these error codes:
 *
 *   MS_ENOMEM    Allocation failed. Nothing changed, and the event may be retried.
 *   MS_EFULL     A limit was reached. Nothing changed, and the event may be retried.
 *   MS_EDROPPED  A proposal or read request was rejected.
 *   MS_ECORRUPT  The event contradicts Raft's guarantees, so some node has lost its log.
 */
#ifndef METASTORE_RAFTD_CORE_RAFT_H
#define METASTORE_RAFTD_CORE_RAFT_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/err.h"
#include "common/base/types.h"

#define RAFT_NONE ((node_id)0)
/* Pseudo node id that addresses storage messages to the component that writes the Raft log. */
#define RAFT_APPEND_THREAD ((node_id)UINT64_MAX)
/* Pseudo node id that addresses storage messages to the state machine. */
#define RAFT_APPLY_THREAD ((node_id)(UINT64_MAX - 1))
#define RAFT_NO_LIMIT     UINT64_MAX

/*
 * Maximum number of members, including learners and the voters in both halves of a joint
 * configuration.
 */
#define RAFT_MEMBERS_MAX 64
/* Maximum number of member changes, such as additions or removals, in one configuration change. */
#define RAFT_CHANGES_MAX  64
#define RAFT_OUTBOX_MAX   (1u << 16) /* Maximum number of messages waiting for raft_ready(). */
#define RAFT_READS_MAX    (1u << 14) /* Maximum number of reads waiting for a quorum. */
#define RAFT_UNSTABLE_MAX (1u << 22) /* Maximum number of entries that are not yet durable. */
/*
 * Maximum number of MsgApps that the leader sends to one peer while it handles one event, such as a
 * tick or a message.
 */
#define RAFT_APPEND_BURST 16
/* Maximum size of a diagnostic log line, including the terminating NUL. */
#define RAFT_LOG_LINE_MAX 6144

/*
 * The allocator for all memory used by the core. alloc returns NULL on failure. The core copies
 * this struct. ctx must outlive everything allocated through it.
 */
struct raft_alloc {
    void *(*alloc)(void *ctx, size_t len_bytes);
    void (*free)(void *ctx, void *memory);
    void *ctx;
};

/*
 * Reference count for an immutable byte buffer. Entries point into such buffers, so all entries of
 * one received frame or one proposal batch share a single buffer without copying. The caller can
 * embed this struct in a larger struct. The destroy callback is called when the last reference is
 * released.
 */
struct raft_buffer {
    size_t refs;
    void (*destroy)(struct raft_buffer *buffer);
};

/*
 * Allocates a buffer of len_bytes with one reference. The caller must fill *bytes before creating
 * an entry that points into the buffer. Returns MS_ENOMEM if allocation fails.
 */
int raft_buffer_create(const struct raft_alloc *alloc, size_t len_bytes,
                       struct raft_buffer **buffer, uint8_t **bytes);
/* Takes a reference to the buffer. Accepts NULL. */
void raft_buffer_ref(struct raft_buffer *buffer);

/* Drops a reference, and destroys the buffer if that was the last reference. Accepts NULL. */
void raft_buffer_release(struct raft_buffer *buffer);

enum raft_entry_type {
    RAFT_ENTRY_NORMAL = 0,
    /* The entry's data is a single configuration change; see raft_conf_change_decode(). */
    RAFT_ENTRY_CONF_CHANGE = 1,
    /*
     * The entry's data is a list of changes and a transition mode. An entry with empty data ends
     * the joint configuration.
     */
    RAFT_ENTRY_CONF_CHANGE_V2 = 2,
};

struct raft_entry {
    raft_term term;
    raft_index index;
    const void *data; /* NULL means no data, which is encoded differently from empty data. */
    size_t len_bytes; /* Length of data. */
    /*
     * The buffer that owns the memory of `data`. NULL if that memory stays valid for longer than
     * the Raft core (struct raft) exists.
     */
    struct raft_buffer *owner;
    enum raft_entry_type type;
    /*
     * True if the leader rejected a configuration change and appended this empty entry instead. The
     * flag is not written to the log, and only raft_entry_encoded_bytes() uses it.
     */
    bool is_placeholder;
};

struct raft_block; /* A reference-counted array of entries. */

/*
 * A sequence of consecutive log entries. If `block` is not NULL, it is the array that contains the
 * entries, and the slice holds one reference to it. Otherwise the entries are borrowed, and are
 * valid only during the call that receives the slice.
 */
struct raft_slice {
    struct raft_block *block;
    const struct raft_entry *entries;
    size_t count;
};

/*
 * Creates a slice that owns its entries. Copies `count` entry structs, and takes a reference to the
 * buffer that holds each entry's data. If allocation fails, returns MS_ENOMEM and leaves *out
 * unchanged.
 */
int raft_slice_create(const struct raft_alloc *alloc, const struct raft_entry *entries,
                      size_t count, struct raft_slice *out);
/*
 * Returns a copy of the slice. The copy holds its own reference to the entries. slice->block must
 * not be NULL unless the slice is empty.
 */
struct raft_slice raft_slice_ref(const struct raft_slice *slice);
/* Drops the slice's reference and empties the slice. */
void raft_slice_release(struct raft_slice *slice);

/* Returns the size of an entry in protobuf encoding. Message size limits apply to this size. */
uint64_t raft_entry_encoded_bytes(const struct raft_entry *entry);
/*
 * Returns how many entries from the start of the array fit into max_bytes. The result is at least 1
 * unless count is 0.
 */
size_t raft_entries_fit(const struct raft_entry *entries, size_t count, uint64_t max_bytes);

struct raft_hard_state {
    raft_term term;
    node_id vote;
    raft_index commit;
};

/*
 * A list of node ids. Lists built by the core are sorted; lists from the caller may be in any
 * order.
 */
struct raft_ids {
    size_t count;
    node_id ids[RAFT_MEMBERS_MAX];
};

struct raft_conf_state {
    struct raft_ids voters;
    struct raft_ids voters_outgoing; /* Non-empty only in a joint configuration. */
    struct raft_ids learners;
    /* Outgoing voters that become learners when the joint configuration ends. */
    struct raft_ids learners_next;
    bool auto_leave;
};

/*
 * Reference-counted snapshot metadata. The caller manages the state machine's contents, and can use
 * `data` to identify or hold those contents. The core passes `data` through without reading it.
 */
struct raft_snapshot {
    size_t refs;
    struct raft_alloc alloc;
    raft_index index;
    raft_term term;
    struct raft_conf_state conf;
    struct raft_buffer *data; /* Owned reference, or NULL. */
};

/*
 * Creates a snapshot with one reference, and takes a reference to `data`, which may be NULL.
 * Returns MS_ENOMEM if allocation fails.
 */
int raft_snapshot_create(const struct raft_alloc *alloc, raft_index index, raft_term term,
                         const struct raft_conf_state *conf, struct raft_buffer *data,
                         struct raft_snapshot **out);

/* Takes a reference to the snapshot and returns the snapshot. Accepts NULL. */
struct raft_snapshot *raft_snapshot_ref(struct raft_snapshot *snapshot);

/* Drops a reference, and frees the snapshot if that was the last reference. Accepts NULL. */
void raft_snapshot_release(struct raft_snapshot *snapshot);

/*
 * Message types, as X(enumerator, number, name). The numbers are part of the peer wire protocol and
 * must not change.
 */
#define RAFT_MESSAGE_LIST(X)                                    \
    X(RAFT_MSG_HUP, 0, "MsgHup")                                \
    X(RAFT_MSG_BEAT, 1, "MsgBeat")                              \
    X(RAFT_MSG_PROP, 2, "MsgProp")                              \
    X(RAFT_MSG_APP, 3, "MsgApp")                                \
    X(RAFT_MSG_APP_RESP, 4, "MsgAppResp")                       \
    X(RAFT_MSG_VOTE, 5, "MsgVote")                              \
    X(RAFT_MSG_VOTE_RESP, 6, "MsgVoteResp")                     \
    X(RAFT_MSG_SNAP, 7, "MsgSnap")                              \
    X(RAFT_MSG_HEARTBEAT, 8, "MsgHeartbeat")                    \
    X(RAFT_MSG_HEARTBEAT_RESP, 9, "MsgHeartbeatResp")           \
    X(RAFT_MSG_UNREACHABLE, 10, "MsgUnreachable")               \
    X(RAFT_MSG_SNAP_STATUS, 11, "MsgSnapStatus")                \
    X(RAFT_MSG_CHECK_QUORUM, 12, "MsgCheckQuorum")              \
    X(RAFT_MSG_TRANSFER_LEADER, 13, "MsgTransferLeader")        \
    X(RAFT_MSG_TIMEOUT_NOW, 14, "MsgTimeoutNow")                \
    X(RAFT_MSG_READ_INDEX, 15, "MsgReadIndex")                  \
    X(RAFT_MSG_READ_INDEX_RESP, 16, "MsgReadIndexResp")         \
    X(RAFT_MSG_PRE_VOTE, 17, "MsgPreVote")                      \
    X(RAFT_MSG_PRE_VOTE_RESP, 18, "MsgPreVoteResp")             \
    X(RAFT_MSG_STORAGE_APPEND, 19, "MsgStorageAppend")          \
    X(RAFT_MSG_STORAGE_APPEND_RESP, 20, "MsgStorageAppendResp") \
    X(RAFT_MSG_STORAGE_APPLY, 21, "MsgStorageApply")            \
    X(RAFT_MSG_STORAGE_APPLY_RESP, 22, "MsgStorageApplyResp")   \
    X(RAFT_MSG_FORGET_LEADER, 23, "MsgForgetLeader")

enum raft_message_type {
#define RAFT_MESSAGE_ENUM(enumerator, number, name) enumerator = (number),
    RAFT_MESSAGE_LIST(RAFT_MESSAGE_ENUM)
#undef RAFT_MESSAGE_ENUM
};

/* Returns the name of a message type, or "unknown" for an invalid value. */
const char *raft_message_name(enum raft_message_type type);

/* Identifies a read request. A requester must never reuse an id, even after a restart. */
struct raft_read_id {
    uint64_t client_id; /* Random value that the requesting process chooses each time it starts. */
    uint64_t seq;
};

/*
 * A message between two nodes, or between the core and storage. Every message uses type, to, from
 * and term. The table lists the other fields that each type uses. Unused fields are 0.
 *
 *   MsgProp               entries (the leader assigns their terms and indexes)
 *   MsgApp                index and log_term of the preceding entry, entries, commit, session,
 *                         repair_id
 *   MsgAppResp            index, session; if rejected: reject, reject_hint, log_term of the hint
 *   Msg(Pre)Vote          index, log_term (last entry), by_transfer, commit, commit_term
 *   Msg(Pre)VoteResp      reject; if rejected: commit, commit_term; repair_id
 *   MsgSnap               snapshot, session
 *   MsgHeartbeat(Resp)    commit (request only), read_round, repair_id (response only)
 *   MsgReadIndex(Resp)    read_id, index (response only)
 *   MsgTransferLeader     from is the target
 *   MsgTimeoutNow         none
 *   MsgStorageAppend      entries; snapshot; hard state in term, vote, commit (all 0: none);
 *                         responses
 *   MsgStorageAppendResp  index, log_term (last entry written, index 0: none); snapshot
 *   MsgStorageApply       entries, responses
 *   MsgStorageApplyResp   entries
 */
struct raft_message {
    enum raft_message_type type;
    bool reject;
    /*
     * True if the election is part of a leadership transfer. Voters then consider the vote request
     * even if they have heard from the current leader recently.
     */
    bool by_transfer;
    node_id to;
    node_id from;
    raft_term term;
    raft_term log_term;
    raft_index index;
    raft_index commit;
    /*
     * In vote messages, the term of the log entry at index `commit`, or 0 if that term is unknown.
     */
    raft_term commit_term;
    node_id vote;
    union {
        raft_index reject_hint;
        /*
         * In MsgHeartbeatResp, the time for which the sender promises not to vote for another node.
         * The caller sets and reads this field to implement leader leases.
         */
        uint64_t lease_guarantee_ms;
    };
    union {
        /*
         * In a heartbeat, the number of its heartbeat round, or 0 for none. The leader uses
         * numbered rounds to confirm its leadership for pending ReadIndex requests.
         */
        uint64_t read_round;
        /*
         * In MsgApp and MsgSnap, the recipient's session number. This number changes when a member
         * is removed and added again (see struct progress). The response repeats the number.
         */
        uint64_t session;
    };
    union {
        struct raft_read_id read_id;
        /*
         * Names the repair of a log that has lost entries (repair.c), or is 0. The corrupt member
         * sends it in MsgHeartbeatResp, and the leader repeats it in MsgApp. In a vote rejection,
         * it makes the response a conditional vote.
         */
        uint64_t repair_id;
    };
    struct raft_slice entries;
    struct raft_snapshot *snapshot; /* Owned reference, or NULL. */
    struct raft_message *responses; /* Owned array, or NULL. */
    size_t response_count;
};

/* Releases the message's entries, snapshot and responses, and zeroes the message. */
void raft_message_release(const struct raft_alloc *alloc, struct raft_message *message);

enum raft_transition {
    /*
     * Changes the configuration directly if the change does not need joint consensus. Otherwise
     * behaves like RAFT_TRANSITION_IMPLICIT.
     */
    RAFT_TRANSITION_AUTO = 0,
    RAFT_TRANSITION_IMPLICIT = 1, /* Enters a joint configuration and leaves it automatically. */
    /* Stays in the joint configuration until an empty change is proposed. */
    RAFT_TRANSITION_EXPLICIT = 2,
};

enum raft_change_type {
    RAFT_ADD_VOTER = 0,
    RAFT_REMOVE_MEMBER = 1,
    /* Updates a member's attributes. This change type has no effect inside the Raft core. */
    RAFT_UPDATE_MEMBER = 2,
    RAFT_ADD_LEARNER = 3,
};

struct raft_change {
    enum raft_change_type type;
    node_id id; /* Id of the affected member. A change with id 0 is ignored. */
};

struct raft_conf_change {
    /* True for an EntryConfChange, which has exactly one change and uses RAFT_TRANSITION_AUTO. */
    bool v1;
    enum raft_transition transition;
    size_t count;
    struct raft_change changes[RAFT_CHANGES_MAX];
    const void *context; /* Opaque caller data stored in the entry, or NULL. */
    size_t context_bytes;
};

/*
 * Encodes a change as protobuf, for an entry of type RAFT_ENTRY_CONF_CHANGE (if change->v1) or
 * RAFT_ENTRY_CONF_CHANGE_V2. Sets *len_bytes to the encoded size. Returns MS_ERANGE if dst_bytes is
 * too small; pass NULL and 0 to query the size. Returns MS_EINVAL if there are too many changes, or
 * if a v1 change does not consist of exactly one change.
 */
int raft_conf_change_encode(const struct raft_conf_change *change, uint8_t *dst, size_t dst_bytes,
                            size_t *len_bytes);
/*
 * Encodes a change into a new entry whose term and index are 0. The caller owns one reference to
 * out->owner. Returns MS_EINVAL if the change is invalid, or MS_ENOMEM.
 */
int raft_conf_change_to_entry(const struct raft_alloc *alloc, const struct raft_conf_change *change,
                              struct raft_entry *out);
/*
 * Decodes the configuration change in an entry. out->context points into the entry's data. Returns
 * MS_EINVAL if the entry is not a configuration change, and MS_ECORRUPT if the data is malformed or
 * has more than RAFT_CHANGES_MAX changes.
 */
int raft_conf_change_decode(const struct raft_entry *entry, struct raft_conf_change *out);

/*
 * Callbacks through which the core reads the stable log, meaning the entries that the caller has
 * reported as durable. The callbacks run only during calls into the core and must not call back
 * into the core.
 */
struct raft_storage {
    /* Returns the persisted hard state and configuration. Called once, by raft_create(). */
    int (*initial_state)(void *ctx, struct raft_hard_state *hard, struct raft_conf_state *conf);
    /*
     * Returns a new reference to the entries in [first, end), limited to max_bytes but including at
     * least one entry. Returns MS_ECOMPACTED if `first` has been compacted.
     *
     * Returns MS_EAGAIN if the entries are not in memory. The application must then load them and
     * call raft_entries_available(). If the callback returns MS_ENOMEM, the core retries later. The
     * core treats any other error like MS_EAGAIN.
     */
    int (*entries)(void *ctx, raft_index first, raft_index end, uint64_t max_bytes,
                   struct raft_slice *out);
    /*
     * Returns the term of an entry between first_index() - 1 and last_index(). The result must be
     * available immediately. Returns MS_ECOMPACTED below that range and MS_EUNAVAILABLE above it.
     */
    int (*term)(void *ctx, raft_index index, raft_term *term);
    /* Returns the index of the first entry, or last_index() + 1 if the log is empty. */
    raft_index (*first_index)(void *ctx);
    raft_index (*last_index)(void *ctx);
    /*
     * Returns a new reference to the latest snapshot, or MS_EAGAIN if no snapshot can be sent now.
     * The core retries after the peer's next message.
     */
    int (*snapshot)(void *ctx, struct raft_snapshot **out);
    void *ctx;
};

enum raft_log_level {
    RAFT_LOG_DEBUG,
    RAFT_LOG_INFO,
    RAFT_LOG_WARN,
    RAFT_LOG_ERROR,
};

enum raft_read_mode {
    RAFT_READ_SAFE, /* A quorum confirms each read with a heartbeat round (Raft thesis 6.4). */
    /*
     * The leader serves reads from its leader lease. Requires check_quorum and bounded clock drift.
     */
    RAFT_READ_LEASE,
};

struct raft_options {
    node_id id;
    /* Minimum ticks without leader contact before campaigning. Must exceed heartbeat_ticks. */
    uint32_t election_ticks;
    uint32_t heartbeat_ticks; /* Ticks between heartbeats. Must be positive. */

    raft_index applied; /* Last index that the state machine has applied; 0 on first start. */

    /*
     * The entries that the stored log has lost through corruption. The stored term and vote must be
     * intact. The caller must keep passing the loss after a restart, until is_repairing in struct
     * raft_basic_status is false and the log writes of that time are durable.
     */
    struct ms_log_loss loss;
    uint64_t repair_id; /* With a loss: a random number other than 0, new for each start. */

    /* Limit on the entry bytes in one MsgApp. 0 means one entry per message. */
    uint64_t max_message_bytes;
    /*
     * Limit on the total size of the entries that are being applied at one time. If 0,
     * max_message_bytes is used.
     */
    uint64_t max_committed_bytes;
    /* Limit on the leader's uncommitted payload. 0 means no limit. */
    uint64_t max_uncommitted_bytes;
    /* Limit on unacknowledged MsgApps per peer. Must be positive. */
    uint32_t max_inflight_messages;
    /* Limit on unacknowledged payload per peer: 0 for no limit, or at least max_message_bytes. */
    uint64_t max_inflight_bytes;
    /*
     * Limit on the payload bytes that are not yet durable. An event that would exceed the limit
     * fails with MS_EFULL. 0 means no limit.
     */
    uint64_t max_unstable_bytes;

    /*
     * If true, storage work is issued as messages. If false, the caller must call raft_advance()
     * after each raft_ready().
     */
    bool async_storage;
    bool pre_vote;
    bool check_quorum;
    bool step_down_on_removal;
    bool disable_conf_change_validation;
    bool disable_proposal_forwarding;
    /*
     * If true, a restarted leader can be reelected immediately. Normally a follower ignores all
     * vote requests while its leader's lease is valid. With this option, followers make an
     * exception for vote requests from that leader. For this to be safe, a leader must give up its
     * lease before it campaigns.
     */
    bool leader_may_recampaign;
    /*
     * If true, the core behaves like etcd-io/raft, so that tests can compare the two message by
     * message. Never use it otherwise, because it disables these rules for safety and liveness:
     *
     *   - Vote messages carry the sender's commit index.
     *   - A candidate becomes leader only after its own vote is durable.
     *   - A candidate ignores leader messages that have no term.
     *   - A node that cannot campaign still responds to a leader of an earlier term.
     *   - A leader that has removed itself confirms reads with the remaining voters.
     *   - Responses sent before a member was removed and added again are ignored.
     *   - A voter's ReadIndex request counts toward the quorum that confirms it.
     *   - A repeated probe carries no entries, because the first one may still be in transit.
     */
    bool etcd_rules_only;
    enum raft_read_mode read_mode;

    struct raft_alloc alloc;
    struct raft_storage storage;

    /*
     * Returns a random number in [0, n), where n > 0. The core uses it only to randomize election
     * timeouts.
     */
    uint32_t (*random_below)(void *ctx, uint32_t n);
    void *random_ctx;

    /*
     * Writes one diagnostic log line. The line has no newline and is valid only during the call. A
     * NULL callback disables logging.
     */
    void (*log)(void *ctx, enum raft_log_level level, const char *line);
    void *log_ctx;
    enum raft_log_level log_level; /* Lines below this level are not formatted or written. */
};

struct raft;

/*
 * Creates a node from its storage. The node starts as a follower in the stored term. Call
 * raft_campaign() next to elect a leader quickly after a restart. On MS_OK the caller owns *out.
 *
 *   MS_EINVAL    The options or the stored configuration are inconsistent.
 *   MS_ECORRUPT  The commit index or the applied index is outside the stored log.
 *   MS_ENOMEM    Allocation failed.
 *   other        The error returned by storage.initial_state.
 */
int raft_create(const struct raft_options *options, struct raft **out);
/*
 * Frees the node. Accepts NULL. Any struct raft_ready from this node, and any message taken from
 * it, stays valid as long as the allocator exists.
 */
void raft_destroy(struct raft *raft);

/* Advances logical time by one tick. On MS_ENOMEM or MS_EFULL the tick is not counted. */
int raft_tick(struct raft *raft);
/*
 * Starts an election as if the election timeout had expired. Does nothing if the node is not
 * allowed to campaign.
 */
int raft_campaign(struct raft *raft);
/*
 * Allows or forbids campaigning. Campaigning is allowed by default.
 *
 * A new node that reuses a former member's id must not campaign until it has replayed that member's
 * removal. Until then, it finds its own id in old configurations. If one of them lists that id as
 * the only voter, the node could elect itself.
 */
void raft_set_candidacy(struct raft *raft, bool allowed);

/*
 * Handles a message from a peer, or a response attached to a storage message. The message is
 * borrowed, and the core takes any references that it needs.
 *
 *   MS_EPERM     The message type may only be generated locally.
 *   MS_ENOENT    The message is a response from a non-member (including this node, if removed).
 *   MS_EDROPPED  The proposal was rejected.
 *   MS_EINVAL    The message is malformed. Nothing changed.
 *   MS_ECORRUPT  The commit index is beyond the log, or entries conflict with committed ones.
 *   MS_ENOMEM, MS_EFULL  Nothing changed.
 */
int raft_step(struct raft *raft, const struct raft_message *message);

/*
 * Proposes a batch of one or more entries. Only the type and data of each entry are used; the
 * leader assigns term and index. A follower forwards the batch to the leader. Returns MS_EDROPPED
 * if there is no leader, a leadership transfer is in progress, or max_uncommitted_bytes is reached.
 */
int raft_propose(struct raft *raft, const struct raft_entry *entries, size_t count);
/*
 * Proposes a configuration change. Only one change may be pending at a time. If another change is
 * already pending, the leader appends an empty entry instead of the new change.
 */
int raft_propose_conf_change(struct raft *raft, const struct raft_conf_change *change);
/*
 * Applies a committed configuration change. Call this function for each configuration change entry,
 * in log order, when the entry is applied. The new configuration is stored in *conf, unless `conf`
 * is NULL.
 *
 * Returns MS_EINVAL if the change is invalid for the current configuration or exceeds
 * RAFT_MEMBERS_MAX. Every node then skips the change in the same way. After MS_ENOMEM or MS_EFULL
 * nothing has changed, and the caller must retry before applying later entries.
 */
int raft_apply_conf_change(struct raft *raft, const struct raft_conf_change *change,
                           struct raft_conf_state *conf);
/* Returns a static string that explains why raft_apply_conf_change() last returned MS_EINVAL. */
const char *raft_conf_change_reason(const struct raft *raft);

/*
 * Requests a read index (Raft thesis 6.4). A read is linearizable once the state machine has
 * applied that index. A later raft_ready() returns the index as a read state, after a quorum has
 * confirmed that the leader was still the leader at the time of the request.
 *
 * Returns MS_EDROPPED if no leader is known, or MS_EFULL if RAFT_READS_MAX reads are already
 * waiting for a quorum. Requests are lost when the leader changes, so retry when the soft state
 * changes or after a timeout.
 */
int raft_read_index(struct raft *raft, struct raft_read_id id);

/*
 * The range of a voter's election timeout. The timeout is election_ticks + delay_ticks, plus a
 * random part of up to spread_ticks. By default, delay_ticks is 0 and spread_ticks equals
 * election_ticks.
 */
struct raft_campaign_window {
    uint32_t delay_ticks;
    uint32_t spread_ticks;
};

/*
 * Sets the range of this node's election timeout, with immediate effect. The range affects only
 * when the node campaigns, not when it grants votes.
 */
void raft_set_campaign_window(struct raft *raft, struct raft_campaign_window window);

/* Asks the leader to transfer leadership to `target`. A follower forwards the request. */
int raft_transfer_leader(struct raft *raft, node_id target);
/*
 * Resends MsgTimeoutNow to the transferee, if the transferee's log is up to date. The first
 * MsgTimeoutNow might have been lost, or might have arrived while the transferee could not
 * campaign. Does nothing unless a leadership transfer is in progress, and does not extend the
 * transfer's deadline. Can return MS_ENOMEM.
 */
int raft_repeat_transfer(struct raft *raft);
/*
 * Makes a follower forget its leader. The follower can then vote for another node at once, instead
 * of waiting for the leader lease to expire.
 */
int raft_forget_leader(struct raft *raft);
/*
 * Makes a leader become a follower in the same term, with no known leader. Does nothing if this
 * node is not the leader. Call this function when the leader cannot do its job, for example because
 * it cannot write its log.
 */
void raft_step_down(struct raft *raft);
/* Reports that the last message to a peer could not be sent. */
int raft_report_unreachable(struct raft *raft, node_id peer);
/*
 * Reports that a peer is alive, because part of a message from it has arrived. If this node is the
 * leader, it counts the peer as active for its quorum check. If the peer is the leader, this node
 * restarts its election timer and sends a heartbeat response. That response does not confirm any
 * read. Do not use this function with RAFT_READ_LEASE.
 */
int raft_report_contact(struct raft *raft, node_id peer);
/*
 * Sets one peer's limit on unacknowledged bytes to max_bytes, overriding max_inflight_bytes. Also
 * limits each MsgApp to that peer to half of max_bytes. Does nothing if max_bytes is 0 or the peer
 * is not a member.
 */
void raft_limit_inflight(struct raft *raft, node_id peer, uint64_t max_bytes);
/* Reports whether a MsgSnap and its snapshot data were delivered to a peer. */
int raft_report_snapshot(struct raft *raft, node_id peer, bool failed);
/*
 * Tells the core that log entries are now in memory. Call this function after loading the entries
 * for which the storage.entries callback returned MS_EAGAIN.
 */
int raft_entries_available(struct raft *raft);

enum raft_state {
    RAFT_STATE_FOLLOWER,
    RAFT_STATE_CANDIDATE,
    RAFT_STATE_LEADER,
    RAFT_STATE_PRE_CANDIDATE,
};

/* Returns the name of a state, such as "StateFollower". */
const char *raft_state_name(enum raft_state state);

struct raft_soft_state {
    node_id lead;
    enum raft_state state;
};

struct raft_read_state {
    struct raft_read_id id;
    raft_index index;
};

/*
 * A batch of work that the core hands to the caller: state to write, messages to send and entries
 * to apply. The struct owns its contents until raft_ready_release().
 */
struct raft_ready {
    bool has_soft_state;
    bool has_hard_state;
    /*
     * True if the entries, term or vote changed. The changed state must then be durable before the
     * messages in this struct are sent.
     */
    bool must_sync;
    struct raft_soft_state soft_state;
    struct raft_hard_state hard_state;
    /*
     * Entries to append to the log. They replace all existing entries at or after the index of the
     * first new entry.
     */
    struct raft_slice entries;
    /* Snapshot to install before the entries are appended, or NULL. */
    struct raft_snapshot *snapshot;
    struct raft_slice committed;   /* Entries to apply to the state machine. */
    struct raft_message *messages; /* Messages to send, in order. */
    size_t message_count;
    struct raft_read_state *read_states;
    size_t read_state_count;
};

/* Returns true if raft_ready() would return any work. */
bool raft_has_ready(const struct raft *raft);
/*
 * Returns all pending work and marks it as in progress. On MS_ENOMEM the work stays pending.
 *
 * With async_storage, the caller uses only the messages, the read states and the soft state. The
 * storage messages carry the hard state, entries, snapshot and committed entries.
 *
 * Without async_storage, the caller writes the hard state, writes the snapshot or entries, sends
 * the messages, applies the committed entries, and then calls raft_advance().
 */
int raft_ready(struct raft *raft, struct raft_ready *out);
/* Moves a message out of a struct raft_ready, or out of another message's responses. Zeroes src. */
void raft_message_take(struct raft_message *dst, struct raft_message *src);
/*
 * Releases the contents of `ready`, except for anything that the caller has moved out of the
 * struct.
 */
void raft_ready_release(struct raft *raft, struct raft_ready *ready);
/*
 * Reports that the work from the last raft_ready() is done. Call this function only if
 * async_storage is false. After MS_ENOMEM or MS_EFULL, call the function again; it resumes where it
 * stopped.
 */
int raft_advance(struct raft *raft);

/* A summary of the node's state that is cheap enough to read after every event. */
struct raft_basic_status {
    node_id id;
    enum raft_state state;
    node_id lead;
    node_id lead_transferee; /* Target of the leadership transfer in progress, or 0. */
    raft_term term;
    node_id vote;
    raft_index commit;
    raft_index applying; /* Last index that a Ready has handed out for applying. */
    raft_index applied;  /* Applied index as of the last MsgStorageApplyResp. */
    raft_index last_index;
    /*
     * Leader only: no configuration change is accepted until the log entry at this index has been
     * applied.
     */
    raft_index pending_conf_index;
    bool is_voter;
    bool is_learner;
    bool sole_voter; /* True if this node is the only voter. */
    /*
     * Leader only: true once an entry of the current term is committed. The leader can serve reads
     * only after that.
     */
    bool term_committed;
    bool is_repairing; /* True until a leader has made up for raft_options.loss. */
};

/* Fills *out with a summary of the node's state. */
void raft_basic_status(const struct raft *raft, struct raft_basic_status *out);

enum raft_progress_state {
    /* The end of the member's log is unknown, so the leader sends one MsgApp at a time. */
    RAFT_PROGRESS_PROBE,
    RAFT_PROGRESS_REPLICATE, /* The leader pipelines entries to the member. */
    RAFT_PROGRESS_SNAPSHOT,  /* The member is being sent a snapshot, and replication is paused. */
};

struct raft_progress_status {
    node_id id;
    enum raft_progress_state state;
    raft_index match;
    raft_index next;
    raft_index pending_snapshot; /* Index of the snapshot being sent, or 0. */
    size_t inflight_messages;
    bool inflight_full;
    bool is_learner;
    bool paused;
    bool recent_active;
};

/* The node's full state. Only a leader reports progress; on other nodes progress_count is 0. */
struct raft_status {
    struct raft_basic_status basic;
    struct raft_conf_state conf;
    size_t progress_count;
    /* Replication progress of each member, sorted by member id. */
    struct raft_progress_status progress[RAFT_MEMBERS_MAX];
};

/* Fills *out with the node's state, its configuration and, on a leader, each member's progress. */
void raft_status(const struct raft *raft, struct raft_status *out);

/*
 * Sets the election timeout to `ticks`, which must not be 0. The value lasts until the core next
 * picks a random timeout. Only for tests.
 */
void raft_set_election_timeout(struct raft *raft, uint32_t ticks);

#endif
