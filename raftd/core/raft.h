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

#include "raftd/core/types.h"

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
     * Returns a new reference to the latest snapshot for the member `to`, or MS_EAGAIN if none can
     * be sent now. The core retries after the peer's next message.
     */
    int (*snapshot)(void *ctx, node_id to, struct raft_snapshot **out);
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
