/*
 * Raft node: connects the Raft core to storaged, the apid processes and the other cluster members,
 * and holds the queues between them.
 *
 * The node contains no event loop and no sockets. The process passes in links, ticks and peer
 * events, polls one descriptor, and calls raftd_node_run when that descriptor is readable. The node
 * never accesses a file and never blocks on another process.
 *
 * The node starts up in these phases:
 *   WAITING    Waits for LOG_STATE and APPLY_STATE, the positions of the log and state machine.
 *   BOOTSTRAP  The log was empty. Waits until the bootstrap entries are durable. This phase is
 *              skipped with --join.
 *   LOADING    The log contains unapplied entries. Reads those entries into memory.
 *   RUNNING    The core exists. The node stays in this phase even if storaged restarts.
 *
 * If a link to storaged closes during LOADING, the node returns to WAITING. If the link closes
 * during BOOTSTRAP, the bootstrap entries are resent on the next link. Peer connections are
 * accepted only in RUNNING.
 */
#ifndef METASTORE_RAFTD_NODE_NODE_H
#define METASTORE_RAFTD_NODE_NODE_H

#include <stdint.h>

#include "common/base/err.h"
#include "common/base/types.h"
#include "common/config/config.h"
#include "common/ipc/control.h"
#include "common/ipc/link.h"
#include "common/status/metrics.h"
#include "common/status/status_page.h"
#include "common/status/token_page.h"
#include "raftd/peer/peers.h"

struct raftd_node;

struct raftd_node_options {
    const struct ms_config *config; /* Borrowed for the duration of raftd_node_create. */
    struct raft_alloc alloc;        /* The allocator's context must outlive the node. */
    uint64_t incarnation_id;        /* Random id that this raftd process chose at startup. */
    uint64_t data_id;               /* Id of the data directory. */
    struct ms_instant now;
    /* Returns the Unix time in milliseconds. If NULL, the node logs no timestamps. */
    uint64_t (*wall_ms)(void);
    struct ms_status_page *page;  /* The status page, which is borrowed and must be writable. */
    struct ms_metrics *metrics;   /* Borrowed. */
    struct ms_token_page *tokens; /* Borrowed. */
    struct peers_network network; /* Transport to the other members. */
    /*
     * Called when another worker process violates the IPC protocol. The IPC link to that worker has
     * already been closed.
     */
    void (*report_peer)(void *ctx, const struct ms_link_info *peer, const char *text);
    /*
     * Called once, before on_ready, when the Raft core has been created and the node can accept
     * peer connections.
     */
    void (*on_running)(void *ctx);
    /*
     * Called once, when the node is ready: either it can serve requests, or it is only waiting for
     * other members.
     */
    void (*on_ready)(void *ctx);
    /* Called once, when a node that joins without a join_index finds itself in the membership. */
    void (*on_joined)(void *ctx, raft_index index);
    /* Called once, when this node has been removed from the cluster and can exit. */
    void (*on_removed)(void *ctx);
    /* Called when this node has changed superseded_at on the status page. */
    void (*on_superseded)(void *ctx);
    /*
     * Delivers the response to a request that was submitted with
     * raftd_node_request_member_change().
     */
    void (*on_member_response)(void *ctx, const struct ms_control_member_response *response);
    /*
     * Delivers the response to a request that was submitted with raftd_node_request_read_index().
     */
    void (*on_read_index_response)(void *ctx, const struct ms_read_ready *response);
    /*
     * True for the first raftd process since the supervisor started, and false for a restarted
     * raftd.
     *
     * The first process differs from a restarted one in two ways. First, it fails to start if the
     * data directory belongs to a removed member. Second, if this node is the sole voter, it
     * reports readiness only after becoming leader, so that waiting clients can write immediately.
     * A restarted raftd reports readiness as soon as its Raft core exists.
     */
    bool first_start;
    /*
     * Maximum time to delay a commit index update so that it can be combined with the next message.
     * 0 disables the delay.
     */
    uint64_t commit_delay_ms;
    /* Maximum time for which a proposal waits for others (raftd/api/batcher.h). May be 0. */
    uint64_t batch_delay_ms;
    /* Returns a random number below n for election timeouts. If NULL, getrandom() is used. */
    uint32_t (*random_below)(void *ctx, uint32_t n);
    void *ctx;
};

/*
 * Creates a node, which the caller owns on success. Returns MS_ENOMEM, MS_EINVAL if --cluster is
 * invalid, or MS_EIO if the epoll descriptor cannot be created.
 */
int raftd_node_create(const struct raftd_node_options *options, struct raftd_node **out,
                      struct ms_err *err);
/* Frees the node without invoking any callback. Accepts NULL. */
void raftd_node_destroy(struct raftd_node *node);

/*
 * Records that this node has a listening socket for peers. Call this function before
 * raftd_node_run(). A node without such a socket stops with an error if the cluster has other
 * members, because they could not reach the node.
 */
void raftd_node_set_listening(struct raftd_node *node);

/*
 * Returns a descriptor that becomes readable when raftd_node_run should be called. The node owns
 * the descriptor.
 */
int raftd_node_fd(const struct raftd_node *node);

/* Resets that descriptor. Call this function when it is readable, and then raftd_node_run(). */
void raftd_node_clear_fd(struct raftd_node *node);

/*
 * Attaches a new IPC link that the supervisor provided. Any messages left on the replaced link are
 * handled first. The node takes ownership of the new link, even on failure. Returns MS_EPROTO if
 * raftd does not use this kind of link, or one of the errors listed for raftd_node_run().
 */
int raftd_node_attach_link(struct raftd_node *node, const struct ms_link *link,
                           struct ms_instant now, struct ms_err *err);

/*
 * Handles the exit of storaged or an apid. Processes the messages that the worker had already sent,
 * and closes its IPC links. Returns the same errors as raftd_node_run().
 */
int raftd_node_peer_down(struct raftd_node *node, enum ms_role role, uint32_t instance,
                         struct ms_instant now, struct ms_err *err);

/*
 * Fills *out with the node's handlers for peer events. The handlers only queue work. Call
 * raftd_node_run once per batch of events if raftd_node_has_events returns true.
 */
void raftd_node_peers_events(struct raftd_node *node, struct peers_events *out);

/* Returns true if events have arrived since the last call of raftd_node_run. */
bool raftd_node_has_events(const struct raftd_node *node);

/*
 * Advances the node by one heartbeat interval. The caller must call raftd_node_run afterwards.
 * Returns the same errors as raftd_node_run.
 */
int raftd_node_tick(struct raftd_node *node, struct ms_instant now, struct ms_err *err);

/*
 * Performs all pending work without blocking. Returns:
 *
 *   MS_OK       No work is left. The next event makes raftd_node_fd readable.
 *   MS_EAGAIN   Work is left. Call again without waiting.
 *   MS_EINVAL   The node cannot run with this configuration. A restart does not help.
 *   MS_ECORRUPT The log or the state machine is inconsistent. A restart does not help.
 *   MS_ENOMEM   Memory is exhausted. A restart recovers.
 *   MS_EIO      A system call failed. A restart recovers.
 */
int raftd_node_run(struct raftd_node *node, struct ms_instant now, struct ms_err *err);

/*
 * Returns the number of milliseconds after which raftd_node_run must be called even without an
 * event, or -1 if no timer is needed.
 */
int raftd_node_wait_ms(const struct raftd_node *node, struct ms_instant now);

/*
 * Submits an administrator's membership or leadership request. The response is delivered through
 * on_member_response, during this call or later.
 */
void raftd_node_request_member_change(struct raftd_node *node,
                                      const struct ms_control_member_request *request,
                                      struct ms_instant now);

/*
 * Submits an administrator's ReadIndex request. The response is delivered through
 * on_read_index_response, during this call or later.
 */
void raftd_node_request_read_index(struct raftd_node *node, const struct ms_read_index *request,
                                   struct ms_instant now);

/* Stops accepting new proposals and read requests. */
void raftd_node_drain(struct raftd_node *node);

/*
 * Applies the options that raftd can change at run time, after the configuration has been reloaded.
 */
void raftd_node_reload(struct raftd_node *node, const struct ms_config *config);
/* Returns true if all accepted proposals are durable and applied. */
bool raftd_node_is_idle(const struct raftd_node *node);

/*
 * Prepares the node for process exit. A leader starts a leadership transfer. Check
 * raftd_node_can_exit after each raftd_node_run.
 */
void raftd_node_begin_shutdown(struct raftd_node *node, struct ms_instant now);

/*
 * Returns true if raftd_node_begin_shutdown was called and the leadership transfer is finished or
 * unnecessary.
 */
bool raftd_node_can_exit(const struct raftd_node *node);

/* Returns true if the node has failed because a leader knows of entries that its log has lost. */
bool raftd_node_is_outdated(const struct raftd_node *node);

#endif
