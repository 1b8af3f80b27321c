/*
 * Defines struct raftd_node and the functions that the node's source files share.
 */
#ifndef METASTORE_RAFTD_NODE_PRIVATE_H
#define METASTORE_RAFTD_NODE_PRIVATE_H

#include "raftd/api/client.h"
#include "raftd/api/proposals.h"
#include "raftd/api/read_queue.h"
#include "raftd/conf/membership.h"
#include "raftd/core/raft.h"
#include "raftd/leader/election.h"
#include "raftd/leader/election_events.h"
#include "raftd/leader/read_lease.h"
#include "raftd/leader/transfer.h"
#include "raftd/member/admission.h"
#include "raftd/member/service.h"
#include "raftd/node/node.h"
#include "raftd/peer/commit_coalescer.h"
#include "raftd/reports/address_book.h"
#include "raftd/reports/cluster_version.h"
#include "raftd/reports/disk_pressure.h"
#include "raftd/reports/health.h"
#include "raftd/reports/history_holds.h"
#include "raftd/reports/members.h"
#include "raftd/reports/status_writer.h"
#include "raftd/reports/token_gossip.h"
#include "raftd/snapshot/exchange.h"
#include "raftd/storage/apply_client.h"
#include "raftd/storage/entry_store.h"
#include "raftd/storage/log_client.h"
#include "raftd/storage/log_reader.h"

/*
 * The node stops reading proposals from the apids when this many bytes are proposed but not yet
 * applied. Further proposals wait in the IPC rings. The Raft core's own limits are higher by at
 * least one batch of proposals, so this limit is always reached first.
 */
#define NODE_UNAPPLIED_BYTES_MAX (16u * 1024u * 1024u)

/*
 * A follower drops MsgApp messages when more than this many bytes are not yet applied. The leader
 * resends the entries later.
 */
#define NODE_FOLLOWER_BYTES_MAX (4u * NODE_UNAPPLIED_BYTES_MAX)

/*
 * Bytes of applied entries that a standalone node keeps in memory. A node that has peers keeps
 * more, so that it can serve followers that lag slightly.
 */
#define NODE_RECENT_BYTES_ALONE (1024u * 1024u)

enum raftd_node_phase {
    NODE_WAITING,
    NODE_BOOTSTRAP,
    NODE_LOADING,
    NODE_RUNNING,
};

struct raftd_node {
    /*
     * The node's options. options.config is NULL, so use the `config` field of this struct instead.
     */
    struct raftd_node_options options;
    struct ms_config config;
    struct raft_alloc alloc;
    int epoll_fd;
    enum raftd_node_phase phase;
    struct ms_instant now;
    bool listening;  /* True if the node has a listening socket for peers. */
    bool has_events; /* True if events arrived since the last raftd_node_run. */
    bool draining;
    bool ready_reported;
    /* The first fatal error. Its status is MS_OK as long as the node has not failed. */
    struct ms_err failure;

    struct raft *raft; /* NULL until the phase is NODE_RUNNING. */
    struct raft_basic_status basic;
    struct raft_hard_state initial_hard;
    /* What the log had lost when the core started. It is cleared when the repair ends. */
    struct ms_log_loss loss;
    bool is_outdated; /* See raftd_node_is_outdated(). */
    uint64_t election_ticks;

    struct entry_store store;
    /*
     * Bytes of applied entries to keep in memory if the node has peers. A node without peers uses
     * NODE_RECENT_BYTES_ALONE.
     */
    size_t recent_bytes_in_cluster;
    struct log_reader reader;
    struct log_client log;
    struct apply_client apply;
    struct api_clients api;
    struct proposals proposals;
    struct read_queue reads;
    struct read_lease lease;
    struct membership membership;
    struct status_writer status_writer;
    struct health health;
    bool had_leader_backlog;  /* True if data to or from the leader was waiting at the last tick. */
    uint64_t saturated_ticks; /* Ticks until the link to the leader is no longer saturated. */
    struct commit_coalescer commit_coalescer;
    struct admission admission;
    struct election election;
    struct election_events election_events;
    struct leader_transfer transfer;
    struct leader_policy policy;
    /*
     * The zone and leader priority from this node's options. They take effect only once they are
     * recorded in the membership.
     */
    struct ms_placement placement;
    /* True once a warning has been logged that `placement` is not in effect yet. */
    bool has_logged_placement;
    /*
     * True if this node could not win an election, as of the last tick. Sent in the health report.
     */
    bool sampled_is_unelectable;
    uint64_t cut_off_ticks; /* Ticks for which the known leader has been unreachable. */
    struct disk_pressure disk;
    struct history_holds history_holds;
    struct token_gossip token_gossip;
    struct address_book addresses;
    struct cluster_version version;
    struct member_reports reports;
    struct member_service *members;
    struct snapshot_exchange *snapshots;

    /* The parts of this node's health report that are read from the status page on each tick. */
    uint32_t sampled_problems;
    uint64_t sampled_size_bytes;

    raft_index log_first_index; /* First index in storaged's log. */
    /*
     * Lowest index of a snapshot that may be sent to a peer. It is raised when a snapshot turns out
     * to predate the addition of the member that needs it, because that member would reject the
     * snapshot.
     */
    raft_index snapshot_floor;
    /* True if LOG_TERMS_READ has been sent on the current IPC link to storaged's main thread. */
    bool terms_requested;
    bool terms_known;
    /* If not 0, storaged needs a snapshot with at least this index to repair its diverged state. */
    raft_index repair_index;
    /* Earliest time to ask the leader for a snapshot that repairs the local state. */
    struct ms_instant repair_at;

    /*
     * Number of received snapshots that the Raft log has recorded durably, but that storaged has
     * not applied yet.
     */
    size_t installing;
    /*
     * While a snapshot is being installed, responses to log writes (MsgStorageAppendResp) are held
     * back. This field holds the latest one, which is delivered to the Raft core after the snapshot
     * is applied. Its index is 0 if no response is waiting.
     */
    struct raft_message held_response;

    /* True if proposals were passed to the core and could be lost if the leader changes. */
    bool proposals_at_risk;
    /*
     * True if local proposals are waiting because storaged has temporarily paused writes to free
     * disk space.
     */
    bool has_deferred_proposals;
    /*
     * Time at which to send PROPOSALS_LOST, which asks the apids to resend their pending proposals.
     * 0 if that message is not scheduled.
     */
    struct ms_instant repropose_at;

    /* This field and the following ones track this node's own membership in the cluster. */
    bool was_member;
    /*
     * True while the member with this node's id may be an earlier one that never started. The
     * removal of that member, which a joining node replays, does not concern this node.
     */
    bool may_be_predecessor;
    bool has_new_contacts; /* True if the next tick must update the members to dial. */
    bool removal_reported;
    /* True if the apids were asked to resend pending proposals after this node's removal. */
    bool resend_requested;
    struct ms_instant started;          /* Time at which the core was created. */
    char warned_url[MS_PEER_URL_BYTES]; /* Last URL that raftd_node_check_url warned about. */
    struct ms_instant removed_at;       /* Time of this node's removal, or 0. */

    /*
     * Number of elements of the apid array that must be polled. The later elements have never had
     * an IPC link.
     */
    uint32_t slots_used;
    /* Array index of the apid whose messages are read first in the next main loop iteration. */
    uint32_t next_slot;
    /* Size of the largest command that fits in the IPC ring buffers to storaged. */
    size_t entry_bytes_max;
};

/* Returns true if the core exists and the node has not failed. */
static inline bool raftd_node_is_running(const struct raftd_node *node)
{
    return node->phase == NODE_RUNNING && node->failure.status == MS_OK;
}

/* ---- failure.c ---- */

/*
 * Records a fatal error unless one is already recorded. Returns the status of the first fatal
 * error.
 */
int raftd_node_fail(struct raftd_node *node, int status, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
/*
 * Records rc as a fatal error, described by `what`, unless rc is MS_OK. Returns MS_OK only if rc is
 * MS_OK.
 */
int raftd_node_check(struct raftd_node *node, int rc, const char *what);
/*
 * Returns MS_OK if the node has not failed. Otherwise copies the fatal error to *err and returns
 * its status.
 */
int raftd_node_failure_status(const struct raftd_node *node, struct ms_err *err);

/* ---- proposals.c ---- */

/*
 * Handles a PROPOSE message from an apid. Either adds the command to the next batch of proposals or
 * rejects it. Returns MS_EPROTO if the message is too short to hold a command.
 */
int raftd_node_handle_propose(struct raftd_node *node, struct api_client_ref from,
                              const struct ms_ipc_message *message);
/* Handles INTERNAL_PROPOSAL from storaged. Returns MS_EPROTO if the command is malformed. */
int raftd_node_handle_internal_proposal(struct raftd_node *node,
                                        const struct ms_ipc_message *message);
/*
 * On a follower, tells the leader the highest cluster version that this node allows. On the leader,
 * proposes a higher cluster version once all members allow it.
 */
void raftd_node_raise_version(struct raftd_node *node);

/* Sends PROPOSALS_LOST to the apids, which then resend their pending proposals. */
void raftd_node_send_proposals_lost(struct raftd_node *node);

/* ---- links.c ---- */

/* Submits the batched proposals and the pending read requests to the core. */
void raftd_node_submit(struct raftd_node *node);
/*
 * Handles a bounded number of messages from storaged. Returns true if more messages might be
 * waiting.
 */
bool raftd_node_receive(struct raftd_node *node);
/*
 * Reads up to one batch of requests from the apids. The apid that is read first rotates between
 * calls.
 */
void raftd_node_receive_work(struct raftd_node *node);
/* Returns true if an apid might have more requests that the node can accept now. */
bool raftd_node_has_pending_work(const struct raftd_node *node);
/*
 * Sends pending messages on all IPC links, as far as their rings have space, and wakes the
 * receiving processes.
 */
void raftd_node_send(struct raftd_node *node);

/* Consumes the pending IPC wakeup (doorbell) events on the node's epoll descriptor. */
void raftd_node_clear_doorbells(struct raftd_node *node);
/*
 * Call this function before sleeping. It asks the other workers to wake this process when they send
 * it a message on an IPC link. Links that the node is not currently reading are skipped. Returns
 * false if a message has arrived in the meantime.
 */
bool raftd_node_prepare_sleep(struct raftd_node *node);

/* ---- start.c ---- */

/*
 * Moves the node out of the NODE_WAITING phase once storaged has reported the state of the log and
 * the state machine. Errors are recorded in node->failure.
 */
void raftd_node_start(struct raftd_node *node);
/*
 * Called when an IPC link to storaged closes. Moves the node from the NODE_LOADING startup phase
 * back to NODE_WAITING, in which it waits for storaged.
 */
void raftd_node_stop_loading(struct raftd_node *node);
/*
 * Stores the log entries that have arrived from storaged so far, and requests more. Used during the
 * NODE_LOADING startup phase. Returns MS_EPROTO if storaged's responses are inconsistent.
 */
int raftd_node_load(struct raftd_node *node);

/* ---- ready.c ---- */

/* Creates the core from node->store, node->membership and node->initial_hard. */
void raftd_node_create_core(struct raftd_node *node);
/* Processes the core's Ready batches until none is left. */
void raftd_node_do_ready(struct raftd_node *node);
/*
 * Handles a MsgStorageAppend whose data has become durable. Delivers the responses that are
 * attached to the message. If the message contains a snapshot, also queues the snapshot for the
 * state machine.
 */
void raftd_node_written(struct raftd_node *node, struct raft_message *message);
/*
 * Called after the state machine has applied entries or a snapshot. Implements
 * apply_client_events.on_applied.
 */
void raftd_node_applied(void *ctx, const struct raft_message *message);
/* Updates the status page and the metrics. */
void raftd_node_publish(struct raftd_node *node);
/*
 * Tells the supervisor, once, that raftd is ready. Call raftd_node_publish() first, so that the
 * status page of a ready node lists the members.
 */
void raftd_node_report_ready(struct raftd_node *node);
/*
 * Checks rc, which raft_step returned for `message`. Returns MS_OK, or records a fatal error and
 * returns its status.
 */
int raftd_node_check_step(struct raftd_node *node, const struct raft_message *message, int rc);

/* ---- peers.c ---- */

/*
 * Sends a message from the Raft core to another member. The function takes the contents of *message
 * and leaves the struct empty.
 */
void raftd_node_send_message(struct raftd_node *node, struct raft_message *message);
/* Sends the delayed commit index updates that are due. */
void raftd_node_send_commit_updates(struct raftd_node *node);
/* Stops the node if peers report that it was removed or that its data directory was replaced. */
void raftd_node_check_member_status(struct raftd_node *node);

/* ---- placement.c ---- */

/* Runs the policy for leader priorities. Call this function on every tick. */
void raftd_node_tick_placement(struct raftd_node *node);

/*
 * Returns the zone and leader priority that a member has reported from its own options, or NULL if
 * they are not known. `ctx` is the node.
 */
const struct ms_placement *raftd_node_advertised_placement(void *ctx, node_id id);

/* ---- repair.c ---- */

/*
 * Handles STATE_STATUS, in which storaged reports the members whose state has diverged. Returns
 * MS_EPROTO if the message is malformed.
 */
int raftd_node_handle_state_status(struct raftd_node *node, const struct ms_ipc_message *message);
/*
 * Forgets what storaged last reported about diverged members in STATE_STATUS. Called when the IPC
 * link to storaged's main thread closes.
 */
void raftd_node_forget_state_status(struct raftd_node *node);
/*
 * Asks the leader for a snapshot if storaged needs one to repair its diverged state. Called on
 * every tick.
 */
void raftd_node_request_repair(struct raftd_node *node);
/*
 * Postpones the next request for a snapshot that repairs the local state. The delay keeps
 * repeatedly failing transfers from overloading the leader.
 */
void raftd_node_delay_repair(struct raftd_node *node);
/*
 * Handles a member's request for a snapshot to repair its diverged state. Returns MS_EPROTO if the
 * request is malformed.
 */
int raftd_node_handle_repair_request(struct raftd_node *node, node_id from, const uint8_t *data,
                                     size_t len_bytes);

/* ---- flow.c ---- */

/* Passes the transport's current limit on unacknowledged entries for a peer to the core. */
void raftd_node_limit_in_flight(struct raftd_node *node, node_id peer);

/*
 * Checks for large messages that are still being sent or received, so that a slow transfer is not
 * mistaken for a silent peer or a stalled quorum. Call this function on every tick, before the
 * health checks.
 */
void raftd_node_observe_transfers(struct raftd_node *node);

/* ---- health.c ---- */

/*
 * Samples the inputs of this node's health report: the activity of the peers, and the metrics of
 * the other workers. Called on every tick.
 */
void raftd_node_sample_health(struct raftd_node *node);
/*
 * Updates this node's health report, sends it if that is due, and passes the health of all members
 * to the status writer.
 */
void raftd_node_report_health(struct raftd_node *node, const struct status_writer_inputs *inputs);

/* ---- adapters.c ---- */

/* Creates the snapshot exchange and the member service. Returns MS_OK or MS_ENOMEM. */
int raftd_node_create_modules(struct raftd_node *node);

/* ---- members.c ---- */

/* Applies a committed configuration change. Implements apply_client_events.on_conf_change. */
int raftd_node_change_conf(void *ctx, const struct raft_entry *entry, struct conf_record *out);
/* Replaces the membership with the one in the snapshot. */
void raftd_node_restore_conf(struct raftd_node *node, const struct raft_snapshot *snapshot);
/*
 * Passes the current membership to all modules that depend on it. Called at startup and after every
 * change.
 */
void raftd_node_membership_changed(struct raftd_node *node);
/* Implements peers_events.validate. */
enum peers_rejection raftd_node_check_hello(void *ctx, const struct peers_hello *peer_hello,
                                            char *text, size_t text_bytes);
/* Implements peers_events.rejected. */
void raftd_node_rejected(void *ctx, const struct peers_hello *peer_hello,
                         enum peers_rejection reason, const char *text);
/* Records what a MsgAppResp, which the core has accepted, says about its sender. */
void raftd_node_observe_member(struct raftd_node *node, const struct raft_message *response);

/*
 * Implements peers_events.list_members. A node that is itself still joining returns no members,
 * because the membership that it has applied may be old.
 */
const struct ms_conf_state *raftd_node_list_members(void *ctx, raft_index *index);
/* Implements peers_events.auto_respond. */
void raftd_node_auto_respond(void *ctx, const struct peer_connection *sender,
                             const struct auto_request *request, struct auto_response *out);
/*
 * Logs a warning if the membership and --cluster give this node different peer URLs. The warning is
 * repeated only if the URL in the membership changes.
 */
void raftd_node_check_url(struct raftd_node *node);
/*
 * Returns true if this node was removed and the state machine has applied all entries up to the
 * removal.
 */
bool raftd_node_has_applied_removal(const struct raftd_node *node);
/*
 * Reports the removal of this node to the supervisor, after a grace period in which the node keeps
 * running.
 */
void raftd_node_check_removal(struct raftd_node *node);

#endif
