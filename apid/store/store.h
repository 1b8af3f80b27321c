/*
 * The replicated key-value store as seen by the API front ends (REST and etcd v3).
 *
 * There are four kinds of call: propose a command, read (keys, history or leases), change the
 * membership, and stream a backup. They use the types of common/kv/ and are independent of HTTP.
 * The store communicates with raftd and storaged, retries when either restarts, and enforces
 * deadlines.
 *
 * For each call, the caller allocates a struct, sets its public fields and zeroes its private
 * fields. The struct and everything it points to must then stay valid until one of these happens:
 *
 *   - call.done is called. It is called exactly once, possibly before the function returns.
 *   - The caller cancels the call with store_cancel(). call.done is not called in that case.
 *
 * The store does not touch the struct after calling call.done, so the callback may free or reuse
 * the struct, or start other calls. Pointers in a result are valid only until the callback returns.
 * To avoid a copy, they point directly into the storage engine's pages or the IPC ring buffer.
 */
#ifndef METASTORE_APID_STORE_STORE_H
#define METASTORE_APID_STORE_STORE_H

#include <stddef.h>
#include <stdint.h>

#include "apid/audit/audit.h"
#include "apid/store/barrier.h"
#include "apid/store/fair_queue.h"
#include "apid/store/gate.h"
#include "apid/store/inflight.h"
#include "apid/store/trace.h"
#include "common/auth/decide.h"
#include "common/auth/tenants.h"
#include "common/base/clock.h"
#include "common/base/heap.h"
#include "common/base/queue.h"
#include "common/config/config.h"
#include "common/ipc/link.h"
#include "common/ipc/worker.h"
#include "common/kv/command.h"
#include "common/kv/op.h"
#include "common/kv/result.h"
#include "common/node/outage.h"
#include "common/read/events.h"
#include "common/status/cluster_health.h"
#include "common/status/metrics.h"
#include "common/status/status_page.h"

struct store;

/* Maximum number of pending store calls. Further calls fail with STORE_BUSY. */
#define STORE_CALLS_MAX 16384

/*
 * --max-request-bytes limits a value. The request around it may be larger by this much, so that
 * every value that one API has stored can be written again through any other, with the longest key
 * and a comparison of that key, or with a mirror's position.
 */
#define STORE_REQUEST_SLACK_BYTES (2 * (size_t)MS_KEY_BYTES_MAX + 2048)

/* Maximum number of pending membership changes. */
#define STORE_MEMBER_CHANGES_MAX 32

enum store_status {
    STORE_OK, /* the store call completed; store_result.code holds its outcome */
    /* Each of the following statuses means that the store call had no effect. */
    STORE_BUSY, /* too many store calls are pending */
    STORE_TOO_LARGE,
    /* the cluster version is too low for this command */
    STORE_CLUSTER_VERSION,
    STORE_NO_LEADER,
    STORE_REMOVED, /* this node has been removed from the cluster */
    STORE_LOG_FULL,
    STORE_MEMORY_FULL,
    STORE_LEASES_FULL, /* this node has no memory for another lease */
    /* this member lags because it is out of disk space; read from another member */
    STORE_LAGGING_NO_SPACE,
    STORE_HALTED,     /* this member has stopped applying Raft log entries; see store_outage() */
    STORE_SUPERSEDED, /* a linearizable read of keys, after another cluster has taken over */
    STORE_SEEDING,    /* this standby's copy of the keys is incomplete */
    STORE_CLOSED,     /* the store is not open */
    STORE_FAILED,
    STORE_READ_TIMEOUT,
    /*
     * Each of the following statuses means that the outcome is unknown. The store call might have
     * taken effect, or might take effect later.
     */
    STORE_TIMEOUT,
    STORE_REMOVED_IN_FLIGHT,
    STORE_RAFTD_REPLACED,
};

/*
 * The result of a store call (a proposal, read, membership change or backup). Fields that do not
 * apply to that kind of call are 0.
 */
struct store_result {
    enum store_status status; /* if the status is not STORE_OK, all other fields are 0 */
    uint32_t code;     /* enum ms_result_code, or enum ms_member_code for a membership change */
    uint64_t revision; /* store revision; for MS_COMMAND_PUT, the key's mod revision */
    const struct ms_op_result *op; /* result of a successful operation */
    /*
     * Depending on the kind of store call, this is an encoded result, a chunk of a backup, or the
     * error text of a failed membership change.
     */
    const uint8_t *body;
    size_t body_bytes;
    /* result of a lease read; `body` holds the payload (common/ipc/lease_info.h) */
    const struct ms_lease_info *leases;
    /* result of a history read; set even if the requested revision was compacted */
    const struct ms_events_page *events;
    uint64_t remaining_ms; /* of a lease that was queried or renewed; 0 if it has expired */
    uint64_t left_bytes;   /* for a backup, the bytes remaining after this chunk */
};

/* Returns true if a proposal with this result might have taken effect, or might do so later. */
bool store_is_outcome_unknown(const struct store_result *result);

typedef void store_done(void *ctx, const struct store_result *result);

struct http_exchange;
struct recheck;
struct store_call_kind;

/* Fields common to all kinds of store call: proposals, reads, membership changes and backups. */
struct store_call {
    store_done *done;
    void *ctx;
    struct ms_instant deadline;
    /* If not NULL, the store records the call in the audit log if it is a change or is denied. */
    const struct audit_origin *origin;
    struct http_exchange *client; /* for store_current_user(), or NULL */
    struct store_trace *trace;    /* the trace of the request that makes the call, or NULL */
    uint32_t flow;                /* a small number for the client's connection; see fair_queue.h */
    /*
     * If false, a call that needs a leader fails with STORE_NO_LEADER once there has been none for
     * an election timeout. If true, it fails with that status only at its deadline.
     */
    bool waits_for_leader;
    /* The remaining fields are private to the store. */
    uint16_t tenant;     /* the ID of the user's tenant, or 0 */
    uint8_t read_cost;   /* what the call takes of its tenant's window for reads, */
    uint32_t write_cost; /* and of that for writes */
    /* linked while the call waits for a leader, or in a queue of its tenant */
    struct ms_queue_node parked;
    struct ms_instant delayed_at; /* since when a tenant's call waits for its turn, or 0 */
    /* the store that is executing this call; NULL unless the call is pending */
    struct store *store;
    const struct store_call_kind *kind;
    struct ms_heap_node timer; /* node in the deadline heap */
    size_t bytes;              /* memory that this store call counts toward calls_bytes_max */
    struct recheck *recheck;   /* set while the call waits to be authorized again */
};

/* ---- proposals --------------------------------------------------------------------------------*/

/* What decides whether and when a command is proposed. apid/store/proposals.c computes it once. */
struct store_admission {
    enum gate_call gate;  /* the kind of call, which decides in which outages it is served */
    bool is_urgent;       /* it never waits in the fair queue */
    bool needs_role;      /* it is denied to a user who has no role at all */
    bool grants_lease;    /* it is rejected if the lease table is full */
    uint64_t quota_bytes; /* what it counts toward --quota-backend-bytes */
};

/*
 * A command to replicate through the Raft log. Every change to the replicated state is a
 * proposal.
 */
struct store_proposal {
    struct store_call call;
    struct ms_command command; /* the store fills in the command's id, ack_seq and body */
    /* the operation of an MS_COMMAND_OP command; must have passed ms_op_check() */
    const struct ms_op *op;
    /* additional memory that the caller has allocated for `op`; counts toward calls_bytes_max */
    size_t held_bytes;
    /*
     * Optional callback for a caller that must learn the proposal's outcome. If it is set, the
     * proposal does not fail at its deadline. Instead, the store calls on_overdue(call.ctx) and
     * resends the command with the same id and a new deadline. The callback must not cancel the
     * proposal.
     *
     * Such a proposal also does not fail if this member's data diverges from the cluster. It gets
     * its result after the data has been repaired.
     */
    void (*on_overdue)(void *ctx);
    /*
     * Optional callback that returns true if there is memory to respond with a result of `op` that
     * has result_bytes. If not, the store discards the result, and fetches it again once there is.
     */
    bool (*has_space)(void *ctx, size_t result_bytes);
    /* The remaining fields are private to the store. */
    struct store_admission admission;
    struct fair_item share;
    struct inflight_op inflight;    /* in its table once `share` is admitted */
    struct ms_queue_node postponed; /* in store.postponed once a result has been discarded */
    uint32_t result_bytes;          /* the size of that result */
    bool is_fetching;               /* it has been resent since then */
    uint32_t op_cost;               /* of its operations, in the fair queue */
    bool exceeds_quota; /* if true, the NOSPACE alarm is proposed in place of the command */
};

/* Proposes a command. It is applied at most once, even if the store has to resend it. */
void store_propose(struct store *store, struct store_proposal *proposal);

/* ---- reads ------------------------------------------------------------------------------------*/

/* A request to read one page of historical events for a key range. */
struct store_history {
    /* the events to read; the filter callback, if any, receives the store call's `ctx` */
    struct ms_events_request request;
    raft_index index; /* the history read waits until this Raft index is applied */
    /*
     * Called with call.ctx for each event in the page. The event is valid only during the callback,
     * and the callback must not call the store. If the callback returns an error, the read fails
     * with STORE_FAILED. A read is never restarted once it has emitted an event.
     */
    ms_event_emit *emit;
};

/* Protects a revision from automatic compaction. A zeroed struct protects nothing. */
struct store_hold {
    struct ms_queue_node node;
    uint64_t revision; /* valid only while `node` is in a queue */
};

/* State of a large read that apid splits into steps, one per event loop iteration. */
struct store_steps;
struct store_page_query;

/*
 * A read request. Set at most one of the fields `op`, `leases`, `history` and `page`. A request
 * with none of them reads nothing. It only waits until the local state, including store_auth(), is
 * up to date.
 */
struct store_read_request {
    struct store_call call;
    const struct ms_op *op; /* a read-only operation (ms_op_is_read) that passed ms_op_check() */
    /*
     * A lease query. If the response does not fit in one result, result.leases says where the next
     * query should continue.
     */
    const struct ms_lease_read *leases;
    const struct store_history *history; /* a request for a page of events */
    /* a request for a page, which is returned in result.body; the caller authorizes it */
    const struct store_page_query *page;
    /*
     * The user whose permissions apply to `op` and `leases`. This field does not apply to
     * `history`, because one history read serves many users. The caller must authorize each of
     * those users with store_authorize_range().
     */
    uint32_t user;
    /*
     * Optional extended deadline for a read that might scan many keys. While the read is waiting to
     * run, for example for a leader, call.deadline applies. Once the read is allowed to run, the
     * later of the two deadlines applies.
     */
    struct ms_instant scan_deadline;
    /* if true, the deadline is extended for as long as the read is scanning keys */
    bool has_no_scan_deadline;
    /* if true, read the local state, which can be stale; if false, the read is linearizable */
    bool serializable;
    /* if true, the result of a single-key lookup includes the store revision */
    bool wants_revision;
    /* if true, a standby that is being seeded responds with the part that it has */
    bool accepts_partial;
    /* The remaining fields are private to the store. */
    /* true if this read fetches no data from storaged, and only waits for entries to be applied */
    bool is_barrier_only;
    struct barrier_read gate;
    struct inflight_op inflight;
    struct store_steps *steps;
    struct store_hold hold;
};

/* Starts a read. The done callback may run before this function returns. */
void store_read(struct store *store, struct store_read_request *req);

/*
 * Tries to complete a read immediately. Returns true if the done callback was called. Returns
 * false, with no side effects, if the read would have to wait. req may be on the stack, which lets
 * callers avoid an allocation in the common case.
 */
bool store_read_now(struct store *store, const struct store_read_request *req);

/*
 * Returns the highest revision that this process has seen, or 0 if there is none yet. It is at
 * least as high as any revision that this process has returned to a client.
 */
uint64_t store_known_revision(struct store *store);

/* Raises store_known_revision() to cover what the node's other API workers have returned. */
void store_refresh_revision(struct store *store);

/* A query for the remaining time of a lease, which only the leader knows exactly. */
struct store_lease_time {
    struct store_call call;
    uint64_t lease;
    /*
     * Raft index of the lease's grant or last renewal; the caller gets it by reading the lease
     * first
     */
    raft_index renewal_index;
    /* The remaining fields are private to the store. */
    raft_term renewal_term; /* see struct ms_lease_time */
    struct inflight_op inflight;
};

/* Asks the leader for the remaining time of a lease, which is returned in result.remaining_ms. */
void store_read_lease_time(struct store *store, struct store_lease_time *query);

/* The renewal of a lease. It consists of up to three other calls, which renewals.c describes. */
struct store_renewal {
    struct store_call call;
    uint64_t lease;
    uint32_t user;
    void (*on_delayed)(void *ctx); /* runs once if the renewal is slow; may cancel it */
    /* The remaining fields are private to the store. */
    struct ms_queue_node node; /* in store.renewals, until the renewal is delayed */
    struct ms_instant delayed_at;
    uint64_t revision;
    struct ms_lease_read query;
    union {
        struct store_call call;
        struct store_read_request read;
        struct store_lease_time leader;
        struct store_proposal proposal;
    } step;
};

/*
 * Renews a lease. On success, result.remaining_ms is its TTL. The lease then does not expire before
 * that time has passed since this function was called. A renewal that times out or is canceled
 * still takes effect if this member can reach the leader.
 */
void store_renew_lease(struct store *store, struct store_renewal *renewal);

/* Like store_cancel(), which must not be used for a renewal. */
void store_cancel_renewal(struct store_renewal *renewal);

/*
 * Sets the oldest revision that the watches need, or UINT64_MAX if they need none. After the next
 * store_pump(), automatic compaction keeps that revision readable unless space runs out.
 */
void store_hold_for_watches(struct store *store, uint64_t revision);

#define STORE_HOLD_MINUTES 15

/*
 * Keeps a revision from expiring for at least STORE_HOLD_MINUTES. Sets *spare_bytes to how much can
 * be put before this member compacts it for lack of space. Returns false if it is compacted.
 */
bool store_hold_revision(struct store *store, uint64_t revision, uint64_t *spare_bytes);

/* ---- users and roles ---- */

/* Returns true if this member knows that authentication is enabled. */
bool store_requires_credentials(const struct store *store);

/* Returns true if authentication is enabled, and `user` is anonymous, unknown or has no role. */
bool store_lacks_role(const struct store *store, uint32_t user);

/*
 * Returns this member's copy of the users and roles, or NULL until storaged has sent it. Its rows
 * are valid until control returns to the event loop.
 */
const struct ms_auth *store_auth(const struct store *store);

/* Returns the user that a request's credentials identify now, or else `user`. */
typedef uint32_t store_identify(void *ctx, struct http_exchange *client, uint32_t user);

/* Sets the function that store_current_user() calls. */
void store_set_identify(struct store *store, store_identify *identify, void *ctx);

/*
 * Returns `user`, unless that ID does not exist and the client's credentials now identify another.
 * A password change gives a user a new ID, which ends the tokens but must not affect a certificate.
 * `client` may be NULL. The store does this for every call, and repeats a proposal if necessary.
 */
uint32_t store_current_user(struct store *store, struct http_exchange *client, uint32_t user);

/*
 * Returns true if the users and roles in store_auth() permit the request. Otherwise sets *denial to
 * the result with which the request must fail. Callers need not use this function for proposals and
 * reads, because the store authorizes those itself.
 */
bool store_authorize(struct store *store, uint32_t user, const struct ms_auth_request *request,
                     struct store_result *denial);

/* Like store_authorize(), for reading all keys in a range. */
bool store_authorize_range(struct store *store, uint32_t user, const struct ms_key_range *range,
                           struct store_result *denial);

/* ---- tenants ---- */

/* Returns a user's tenant, which is valid as the rows of store_auth() are. Root has none. */
const struct ms_tenant *store_tenant(struct store *store, uint32_t user);

/* Returns the ID of store_tenant(), or 0. */
uint32_t store_tenant_id(struct store *store, uint32_t user);

/* Counts a finished request for the user's tenant, if there is one. */
void store_count_request(struct store *store, uint32_t user, uint64_t duration_ns);

/* What a tenant uses in the cluster, and what it has caused on this node since that started. */
struct store_tenant_report {
    struct ms_tenant_amounts used;
    uint64_t history_bytes;
    uint64_t watches;
    uint64_t connections;
    uint64_t requests;
    uint64_t request_ns;
    uint64_t delayed_ns;
    uint64_t rejected;
    bool is_paced; /* Its puts are being delayed to protect the history. */
};

/* Returns the report on a tenant. Does not block. */
struct store_tenant_report store_report_tenant(const struct store *store,
                                               const struct ms_tenant *tenant);

/* ---- the audit log, for requests that end without a store call ---- */

/*
 * Records a request and its result. `op` supplies the key range, and may be NULL. If the result is
 * a denial that names a key, the range that starts at this key is recorded.
 */
void store_audit_request(const struct audit_origin *origin, const struct ms_op *op,
                         const struct store_result *result);

/*
 * Like store_audit_request(), but records only denied requests. Does nothing if `origin` is NULL.
 */
void store_audit_denial(const struct audit_origin *origin, const struct ms_op *op,
                        const struct store_result *result);

/* ---- members ----------------------------------------------------------------------------------*/

/*
 * A request to change the membership. It is not resent if raftd dies. The leader might already have
 * received the request, and a duplicate could undo a later membership change.
 */
struct store_member_change {
    struct store_call call;
    enum ms_member_operation operation;
    node_id id;
    const char *peer_url;
    size_t peer_url_bytes;
    /* The remaining fields are private to the store. */
    struct ms_queue_node node;
    uint64_t request_id; /* request id sent to raftd; 0 until sent */
};

/* Requests a membership change or a leadership transfer. result.code is an enum ms_member_code. */
void store_change_member(struct store *store, struct store_member_change *change);

/* ---- backups ----------------------------------------------------------------------------------*/

/* Maximum number of concurrent backups. Further backups fail with STORE_BUSY. */
#define STORE_BACKUPS_MAX 4

/*
 * A snapshot of this node's state, streamed in chunks so that the whole snapshot is never held in
 * memory. The same struct is reused to request each chunk. If storaged restarts during the backup,
 * the next store_read_backup() fails with STORE_CLOSED.
 */
struct store_backup {
    struct store_call call;
    uint32_t user; /* must have the root role */
    enum ms_backup_format format;
    /* The remaining fields are private to the store. */
    struct ms_queue_node node;
    uint64_t request_id; /* backup id sent to storaged; 0 before the first store_read_backup() */
    uint64_t offset;     /* offset of the next chunk */
};

/*
 * Requests the next chunk of a backup. The chunk is returned in result.body, and result.left_bytes
 * is the number of bytes that remain after it. The first request waits for the snapshot to be
 * written, which can take a long time.
 */
void store_read_backup(struct store *store, struct store_backup *backup);

/*
 * Ends a backup. Call this function for every backup, including a completed one. No
 * store_read_backup() request for the backup may be pending.
 */
void store_end_backup(struct store *store, struct store_backup *backup);

/*
 * ---- all calls --------------------------------------------------------------------------------
 */

/*
 * Cancels a pending call without running its done callback. A canceled proposal may still be
 * applied.
 */
void store_cancel(struct store_call *call);

/*
 * ---- lifecycle and event loop -----------------------------------------------------------------
 */

/* The store's interface to the event loop. */
struct store_loop {
    /*
     * Registers on_readable(ctx) for fd, without taking ownership of fd. Returns a handle, or NULL
     * on failure.
     */
    void *(*watch)(void *loop, int fd, void (*on_readable)(void *ctx), void *ctx,
                   struct ms_err *err);
    /*
     * Cancels a registration that watch() returned. Accepts NULL, and may be called from within
     * on_readable.
     */
    void (*unwatch)(void *watch);
    void *loop;
};

struct store_options {
    struct ms_worker *worker; /* used to report IPC protocol violations by raftd or storaged */
    struct ms_metrics *metrics;
    const struct ms_status_page *status_page;
    struct ms_apid_status *own_status; /* This process's part of the status page. */
    struct store_loop loop;
    /* client id of this process, which is part of the id of every command that it proposes */
    uint64_t client_id;
    node_id member_id;
    uint64_t election_timeout_ms;
    uint64_t index_timeout_ms; /* timeout for a ReadIndex request to raftd */
    /* limit on the result size of one read; see struct ms_read_scheduler */
    size_t result_bytes_max;
    size_t value_bytes_max; /* --max-request-bytes */
    size_t calls_bytes_max; /* limit on the memory held by pending calls */
    /*
     * Limit on the bytes read from the memory engine in one event loop iteration. Without the
     * limit, a burst of large reads could block the loop and make apid appear hung.
     */
    size_t iteration_bytes_max;
    uint64_t quota_bytes; /* --quota-backend-bytes, or 0 for no quota */
    enum ms_storage_kind storage;
    enum ms_read_mode read_mode;
};

/* Creates the store. The status and metrics pages must outlive it. Returns MS_ENOMEM on failure. */
int store_create(const struct store_options *options, struct store **out, struct ms_err *err);

/* Makes all calls stop waiting for a leader, so that they do not delay a shutdown. */
void store_drain(struct store *store);

/* Records the pending changes in the audit log, with an unknown outcome. Call it before exiting. */
void store_audit_pending(struct store *store);

/*
 * Closes the engine and the links, and frees the store. Pending calls are dropped without running
 * their done callbacks.
 */
void store_destroy(struct store *store);

/* Takes ownership of a new IPC link to raftd or storaged, and resends the pending requests. */
void store_take_link(struct store *store, struct ms_link *link);

/*
 * Handles the exit of raftd or storaged. Processes the messages that remain on the IPC link to that
 * worker, and closes the link.
 */
void store_on_peer_down(struct store *store, const struct ms_control_peer_down *down);

/*
 * Announces to raftd and storaged that this process is about to sleep. Returns false if a message
 * is pending, in which case the caller must not sleep.
 */
bool store_prepare_sleep(struct store *store);

/* Handles a limited number of pending messages from both raftd and storaged. */
void store_receive(struct store *store);

/*
 * Fails expired calls, sends queued requests, runs pending reads, and wakes raftd and storaged if
 * needed. Call it once per event loop iteration.
 */
void store_pump(struct store *store, struct ms_instant now);

/* Returns the milliseconds until store_pump() next has work to do, or -1 if it has none. */
int store_next_due_ms(const struct store *store, struct ms_instant now);

/* Health of the store, raftd and storaged. */
struct store_health {
    bool has_raft; /* true if the `raft` field holds a consistent copy of raftd's status */
    struct ms_raft_status raft;
    bool is_full;    /* the engine is out of memory or disk space */
    uint32_t alarms; /* bit set of the active alarms (MS_ALARM_BIT) */
    bool is_open;    /* the store is readable and `applied` is valid */
    raft_index applied;
    uint64_t raftd_down_ms;    /* time since the link to raftd closed; 0 while it is open */
    uint64_t storaged_down_ms; /* time since the link to storaged closed; 0 while it is open */
    /*
     * like storaged_down_ms, but keeps counting after the link reopens, until the restarted
     * storaged sends its first message
     */
    uint64_t storaged_silent_ms;
    /*
     * time since raftd should have refreshed its status; unlike raftd_down_ms, this also counts
     * while raftd hangs, and across restarts that fail
     */
    uint64_t raftd_overdue_ms;
    bool has_hung_worker; /* the supervisor reports that raftd or storaged hangs */
};

/* Fills in *out with the current health. Does not block. */
void store_get_health(struct store *store, struct ms_instant now, struct store_health *out);

/* Fills in *out with what the workers of this node have published. Does not block. */
void store_get_node_status(struct store *store, struct ms_instant now, struct ms_node_status *out);

/* Returns the status page that the store was created with. */
const struct ms_status_page *store_status_page(const struct store *store);

/* Returns the member's state for gate_decide(). It is 0 on a member that serves every call. */
uint32_t store_gate_state(struct store *store);

/* Returns the gate's decision on a call, which is a set of enum gate_call. */
static inline struct gate_decision store_gate(struct store *store, uint32_t call)
{
    const uint32_t state = store_gate_state(store);

    return state == 0 ? (struct gate_decision){GATE_OPEN, GATE_OPEN} : gate_decide(state, call);
}

/* Returns the status with which the gate rejects a call, or STORE_OK if it does not. */
enum store_status store_status_of_gate(struct gate_decision decision);

/* Returns a static text that says why the gate rejects a call, or NULL if it does not. */
const char *store_gate_reason(struct store *store, uint32_t call);

/* Records that a linearizable read has succeeded. From then on, the gate delays no call. */
void store_set_caught_up(struct store *store);

/* Interval at which the event loop must call store_check_outage(). */
#define STORE_OUTAGE_CHECK_MS 100

/*
 * Checks whether this member can serve current data, and updates the result of store_outage(). A
 * change is logged and published. If there is a leader, the calls that wait for one
 * continue. The function returns quickly if no check is due.
 */
void store_check_outage(struct store *store, struct ms_instant now);

/* Returns the reason why this member cannot serve current data (an outage), or MS_OUTAGE_NONE. */
enum ms_outage store_outage(const struct store *store);

/* Returns true during an outage, unless the only reason is that the cluster is superseded. */
bool store_has_fault(const struct store *store);

#endif
