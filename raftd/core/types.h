/*
 * The data that the Raft core (raft.h) exchanges with its caller: buffers, entries, snapshots,
 * messages and configuration changes. Nothing here depends on the state of a node.
 */
#ifndef METASTORE_RAFTD_CORE_TYPES_H
#define METASTORE_RAFTD_CORE_TYPES_H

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
#define RAFT_CHANGES_MAX 64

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

#endif
