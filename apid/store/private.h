/*
 * Internal state and functions of the store module. Each file calls only the files listed below it.
 *
 *   store.c        lifecycle, health, and the work of each event loop iteration
 *   links.c        messages from raftd and storaged, and their restarts
 *   renewals.c     renews leases, usually without a log entry
 *   proposals.c    proposes commands, and resends those that may have been lost
 *   cursor.c       reads large ranges in pages
 *   quota.c        decides whether a command would exceed the quota
 *   reads.c        decides when and where each read runs
 *   holds.c        publishes the oldest revision that readers need
 *   view.c         reads the memory engine directly
 *   remote.c       reads through storaged
 *   members.c      membership changes
 *   lease_times.c  asks the leader for the remaining time of a lease
 *   backups.c      streams snapshots to clients
 *   read_result.c  delivers read results to callers
 *   access.c       holds the users and roles, and authorizes reads
 *   worker_link.c  closes a link to raftd or storaged
 *   call.c         admission, deadlines and completion of calls
 *   tenants.c      the queues and the counters of tenants
 *   audit_records.c  describes the outcomes of calls in the audit log
 *   conditions.c   collects the state of the member for the gate
 *
 * inflight, fair_queue, barrier, outage and gate are standalone data structures that do no I/O.
 */
#ifndef METASTORE_APID_STORE_PRIVATE_H
#define METASTORE_APID_STORE_PRIVATE_H

#include "apid/store/outage.h"
#include "apid/store/store.h"
#include "apid/store/view.h"

/* The IPC link to a sibling worker (raftd or storaged) and its connection state. */
struct worker_link {
    struct store *store;
    struct ms_link link; /* closed while the worker is down */
    void *doorbell;
    struct ms_instant down_since; /* time at which the link closed; valid only while it is closed */
    /* true once a message has arrived on this link, which proves that the worker has started */
    bool has_received;
    /* time at which the worker went down; valid only while has_received is false */
    struct ms_instant silent_since;
};

/*
 * Time for which automatic compaction keeps the revision of a paginated range read available. The
 * time starts again with each page.
 */
#define HOLDS_PAGE_SECONDS 10

/*
 * The oldest revision that was held during one particular second or minute. Automatic compaction
 * keeps that revision until the time until_second.
 */
struct timed_hold {
    uint64_t until_second;
    uint64_t revision;
};

/*
 * The oldest revisions that reads and watches need, which automatic compaction must keep.
 * UINT64_MAX means that no revision is needed.
 */
struct holds {
    struct timed_hold pages[HOLDS_PAGE_SECONDS + 1];
    struct timed_hold calls[STORE_HOLD_MINUTES + 2]; /* of store_hold_revision() */
    struct ms_queue pending; /* revisions needed by cursors and by multi-step reads */
    /* nothing in the fields above needs a revision older than this */
    uint64_t reads;
    struct ms_instant refresh_at; /* next time at which the `reads` field is recomputed */
    uint64_t watches;
};

/* Connections share the first flows of the fair queue, and each tenant has one of the others. */
#define CONNECTION_FLOWS (FAIR_QUEUE_FLOWS - MS_TENANT_SLOTS)

/*
 * A tenant's reads wait while those in progress cost this much. A lookup of one key costs 1. The
 * queues behind the window are first in, first out, so another tenant finds little ahead of it.
 */
#define TENANT_READ_WINDOW 256
#define TENANT_SCAN_COST   32

/*
 * While other tenants write too, a tenant's writes wait while those in progress cost this much, in
 * the units of the fair queue. That leaves the others space in its window, and a short log.
 */
#define TENANT_WRITE_WINDOW (FAIR_QUEUE_WINDOW / 8)

/* What the calls in a queue of a tenant wait for. */
enum tenant_queue {
    TENANT_READS,  /* its window for reads */
    TENANT_WRITES, /* its window for writes */
    TENANT_PACED,  /* the end of a delay by storaged/space/pacer.h */
    TENANT_QUEUES
};

/* The pending calls of one tenant. Its queues are valid only while `node` is linked. */
struct store_tenant {
    size_t calls_bytes;
    size_t read_cost;
    size_t write_cost;
    struct ms_queue_node node; /* in store.delayed_tenants */
    struct ms_queue queues[TENANT_QUEUES];
};

struct store {
    struct store_options options;
    struct worker_link raftd;
    struct worker_link storaged;
    struct ms_result_writer payload_copy; /* private copy of the result that is being decoded */

    struct ms_instant now; /* cached clock reading, used for the traces of waiting reads */

    struct ms_heap deadlines; /* all pending store calls, earliest deadline first */
    size_t calls_bytes;       /* memory held by pending store calls */
    struct ms_queue parked;   /* calls that wait for a leader; see call_park() */
    bool is_draining;

    struct inflight proposals;
    struct ms_queue postponed;     /* the proposals whose results were discarded, oldest first */
    size_t proposal_count;         /* includes those that wait in `shares` */
    struct ms_instant repeated_at; /* last time that pending proposals were checked for resending */
    /* true if storaged has reported that the storage engine is full */
    bool is_full;
    bool leases_full;
    /* bit set of the active alarms (MS_ALARM_BIT), as reported by storaged */
    uint32_t alarms;
    struct ms_instant quota_log_at; /* earliest time at which an exceeded quota is logged again */
    uint64_t known_revision;        /* highest revision seen in any result */

    struct ms_auth auth;
    store_identify *identify;
    void *identify_ctx;
    bool has_auth; /* true once storaged has sent the users and roles, which are stored in `auth` */

    struct outage_detector detector;
    struct ms_raft_status last_status;   /* the last copy that store_get_node_status() has read */
    struct ms_status_cache status_cache; /* for the read barrier */
    /* the reason why storaged has stopped applying entries, or MS_OUTAGE_NONE */
    enum ms_outage halt;
    enum ms_outage detected; /* the last result of outage_detect() */
    enum ms_outage reported; /* the outage that was last logged and published */
    struct ms_instant outage_check_at;
    /* the latest health_expires_ns seen on the status page, where a new raftd resets it to 0 */
    struct ms_instant raftd_status_expires_at;
    bool has_caught_up;  /* see GATE_STARTED */
    bool has_joined;     /* see GATE_JOINING */
    uint32_t gate_state; /* the last result of store_update_gate() */

    struct barrier barrier;
    struct view view;
    struct holds holds;
    size_t iteration_bytes; /* bytes read from the memory engine in this event loop iteration */

    struct inflight remote; /* reads sent to storaged */
    /* pending queries to the leader for the remaining time of a lease */
    struct inflight lease_times;
    struct ms_queue renewals;  /* pending renewals that are not delayed yet, oldest first */
    struct ms_queue fallbacks; /* see renewals.c; oldest first */
    size_t fallback_count;

    struct ms_queue changes_unsent;
    struct ms_queue changes_sent;
    size_t changes_count; /* number of pending membership changes */
    uint64_t last_change;

    struct ms_queue backups_unsent; /* backups whose next chunk has not been requested yet */
    struct ms_queue backups_sent;
    /*
     * number of active backups, plus the number of ended backups whose BACKUP_END is still unsent
     */
    size_t backups_count;
    uint64_t last_backup;
    /* ids of ended backups whose BACKUP_END has not been sent yet */
    uint64_t backups_ended[STORE_BACKUPS_MAX];
    size_t backups_ended_count;

    struct fair_queue shares;
    uint16_t calls_by_flow[FAIR_QUEUE_FLOWS];
    struct ms_queue delayed_tenants; /* those that may have calls in their queues */
    struct store_tenant tenants[MS_TENANT_SLOTS];
};

/* Records a revision that a client is about to see. See store_known_revision(). */
static inline void store_record_revision(struct store *store, uint64_t revision)
{
    if (revision > store->known_revision) {
        store->known_revision = revision;
    }
}

/* ---- audit_records.c; see the `audit` callback of struct store_call_kind ---- */

/* Records a proposal. A transaction gets one record for each of its writes. */
void audit_records_proposal(const struct store_call *call, const struct store_result *result);

/* Records a membership change or a leadership transfer. */
void audit_records_member_change(const struct store_call *call, const struct store_result *result);

/* Records the start of a snapshot download, or its denial. */
void audit_records_backup(const struct store_call *call, const struct store_result *result);

/* ---- tenants.c ---- */

/* Initializes the queues, and clears the gauges that the previous apid has left. */
void tenants_init(struct store *store);

/* Starts the counters of new tenants. Call it whenever the auth state has changed. */
void tenants_on_auth(struct store *store);

/* Returns the ID of a user's tenant, or 0. It costs almost nothing if there are no tenants. */
static inline uint16_t tenants_id_of(struct store *store, uint32_t user)
{
    return store->auth.tenant_count > 0 ? (uint16_t)ms_auth_caller_of(&store->auth, user).tenant
                                        : 0;
}

/* Returns true if a new call must wait in a queue of its tenant. */
bool tenants_must_wait(const struct store *store, uint32_t id, enum tenant_queue queue);

/* Sets what a pending call takes of its tenant's window for writes. */
void tenants_set_write_cost(struct store_call *call, uint32_t cost);

/* Notes that a call waits for its turn from now on, unless it already does or has no tenant. */
void tenants_begin_delay(struct store_call *call);

/* Counts the time since tenants_begin_delay(), if that has been called. */
void tenants_end_delay(struct store_call *call);

/* Appends a pending call to a queue of its tenant. */
void tenants_hold(struct store_call *call, enum tenant_queue queue);

/* Takes the calls whose turn has come out of their queues, and passes them to their callback. */
void tenants_release(struct store *store, void (*on_write)(struct store_call *call),
                     void (*on_read)(struct store_call *call));

/* Returns the milliseconds until tenants_release() may have work to do, or -1. */
int tenants_next_due_ms(const struct store *store);

/* Counts a call that a tenant's quota or share has rejected. Does nothing for any other call. */
void tenants_count_rejected(struct store *store, const struct store_call *call);

/* ---- call.c ---------------------------------------------------------------------------------- */

struct store_call_kind {
    enum store_status timeout_status;        /* status returned when the deadline passes */
    void (*detach)(struct store_call *call); /* removes the call from its queues and tables */
    /*
     * Optional callback that runs when a store call reaches its deadline. Returns true if it
     * extended the deadline.
     */
    bool (*extend)(struct store_call *call, struct ms_instant now);
    /*
     * Optional. Returns true if this store call must stay pending when call_fail_all() fails the
     * others.
     */
    bool (*outlasts_halt)(const struct store_call *call);
    /* Queues a parked call for sending again. Required for the kinds that use call_park(). */
    void (*retry)(struct store_call *call);
    /* Optional. Runs before `detach` if the caller cancels the call. */
    void (*cancel)(struct store_call *call);
    /*
     * Optional. Writes the audit record when an audited call ends. `result` is NULL if the call was
     * canceled.
     */
    void (*audit)(const struct store_call *call, const struct store_result *result);
    /* If true, a call that fails or is canceled counts as a failed proposal in the metrics. */
    bool counts_failures;
};

/* The operations of a kind of call that recheck_begin() needs. */
struct recheck_kind {
    /* Returns true if apid's auth state permits the call. Otherwise fills in *denial. */
    bool (*is_permitted)(struct store *store, const struct store_call *call,
                         struct store_result *denial);
    void (*start)(struct store *store, struct store_call *call);
    void (*audit)(const struct store_call *call, const struct store_result *result);
};

/* A call that waits for a read barrier before it is authorized again. */
struct recheck {
    struct store_read_request barrier;
    struct store_call *call;
    const struct recheck_kind *kind;
};

/* Brings the auth state up to date, and then starts or fails a call that has just been denied. */
void recheck_begin(struct store *store, struct store_call *call, const struct recheck_kind *kind,
                   bool serializable);

/*
 * Accepts a new store call and registers its deadline. The caller must then queue the store call.
 * If the pending calls are too many or use too much memory, fails the new call with STORE_BUSY and
 * returns false.
 */
bool call_begin(struct store *store, struct store_call *call, const struct store_call_kind *kind,
                size_t bytes);

/* Moves the deadline of a pending call to `deadline`, if that is later. */
void call_extend(struct store_call *call, struct ms_instant deadline);

/*
 * Removes a store call from all queues and from the deadline heap, without running its `done`
 * callback.
 */
void call_unlink(struct store_call *call);

/* Records the end of a pending call in the audit log. `result` is NULL if the call is canceled. */
void call_audit(const struct store_call *call, const struct store_result *result);

/* Removes a store call from all queues and passes `result` to its `done` callback. */
void call_finish(struct store_call *call, const struct store_result *result);

/* Removes a store call from all queues and completes it with an error status. */
void call_fail(struct store_call *call, enum store_status status);

/*
 * Handles a call that raftd has rejected for lack of a leader, and that has certainly had no
 * effect. Returns true if the call now waits for call_retry_parked(), or false if it must fail.
 */
bool call_park(struct store_call *call);

/* Ends the wait of a parked call. Does nothing for any other call. */
void call_unpark(struct store_call *call);

/* Queues all parked calls for sending again, in the order in which they were parked. */
void call_retry_parked(struct store *store);

/* Fails the store calls whose deadline has passed. */
void call_expire_due(struct store *store, struct ms_instant now);

/* Recomputes and returns store->gate_state. */
uint32_t store_update_gate(struct store *store);

/*
 * Returns the status with which the gate rejects a read of keys or leases, or STORE_OK. Call this
 * function after the read's index has been applied, because those entries can change the member's
 * state.
 */
static inline enum store_status read_gate_status(struct store *store,
                                                 const struct store_read_request *req)
{
    if (store_gate_state(store) == 0 || (req->op == NULL && req->leases == NULL)) {
        return STORE_OK;
    }
    return store_status_of_gate(
        store_gate(store, GATE_KEYS | (req->accepts_partial ? 0 : GATE_WHOLE)));
}

/* Returns true if the gate does not reject a new call of this kind. Otherwise fails the call. */
static inline bool call_passes_gate(struct store *store, const struct store_call *call,
                                    uint32_t kind)
{
    const enum store_status status =
        store->gate_state == 0 ? STORE_OK : store_status_of_gate(store_gate(store, kind));

    if (status != STORE_OK) {
        call->done(call->ctx, &(struct store_result){.status = status});
    }
    return status == STORE_OK;
}

/*
 * Fails the pending calls. Call it when storaged has stopped applying entries. Reads fail with
 * STORE_HALTED. Other calls fail with a status that means "outcome unknown". As an exception, a
 * proposal with an on_overdue callback stays pending.
 */
void call_fail_all(struct store *store);

/* Converts an enum ms_reject_reason from raftd to a store status. */
enum store_status status_of_reject_reason(uint32_t reason);

/* ---- worker_link.c --------------------------------------------------------------------------- */

/*
 * Handles a failure to send to raftd or storaged. MS_EAGAIN and MS_EPEER need no action: sending
 * resumes when the ring buffer has space again, or when a new IPC link is established. Any other
 * error is treated as a protocol violation.
 */
void worker_link_on_send_error(struct worker_link *sibling, int rc);

/*
 * Logs an IPC protocol violation by raftd or storaged, reports it to the supervisor and closes the
 * link to that worker.
 */
void worker_link_fail(struct worker_link *sibling, const char *error);

/* Closes the link without reporting an error. Does nothing if it is already closed. */
void worker_link_close(struct worker_link *sibling);

/* ---- access.c ---- */

/* Handles the payload of AUTH_STATE. Returns false if it is malformed. */
bool access_on_state(struct store *store, const uint8_t *data, size_t len_bytes);

/*
 * Exits the process. Called when apid has no memory for an update of the users and roles
 * (AUTH_STATE). Without that update, apid would keep honoring revoked permissions.
 */
[[noreturn]] void access_out_of_memory(void);

/* Like store_authorize(), for req->op. Returns true if the read has no operation. */
bool access_permits_op(struct store *store, const struct store_read_request *req,
                       struct store_result *denial);

/* Like store_authorize(), for a lease query whose response has the given payload. */
bool access_permits_leases(struct store *store, const struct store_read_request *req,
                           struct ms_lease_payload payload, struct store_result *denial);

/* ---- read_result.c --------------------------------------------------------------------------- */

/* Returns true for a request that only waits until the local state is up to date. */
static inline bool read_is_barrier(const struct store_read_request *req)
{
    return req->op == NULL && req->leases == NULL && req->history == NULL && req->page == NULL;
}

/* Returns true for a plain lookup of one key, which needs no scan and no encoded result. */
bool read_is_single_key(const struct store_read_request *req);

/*
 * Completes a single-key read, which must not be in any queue. `found` is the lookup status: MS_OK,
 * MS_ENOENT, MS_ECOMPACTED, or MS_EINVAL for a future revision.
 */
void read_result_finish_key(const struct store_read_request *req, int found, const struct ms_kv *kv,
                            uint64_t revision);

/*
 * Completes a read, which must not be in any queue. `op` must be NULL unless `code` is
 * MS_RESULT_OK.
 */
void read_result_finish(const struct store_read_request *req, enum ms_result_code code,
                        const struct ms_op_result *op);

/*
 * Decodes the encoded result in `body` and passes it to the read's `done` callback. Returns
 * MS_ECORRUPT, without running the callback, if `body` is malformed.
 */
int read_result_finish_body(const struct store_read_request *req, enum ms_result_code code,
                            const struct ms_result_writer *body);

/* Completes a history read with a page of events. rc must be MS_OK or MS_ECOMPACTED. */
void read_result_finish_history(const struct store_read_request *req, int rc,
                                const struct ms_events_page *page);

/* ---- proposals.c ----------------------------------------------------------------------------- */

/* Sends unsent proposals to raftd until the IPC ring buffer is full. */
void proposals_send(struct store *store);

/*
 * Handles an APPLY_RESULT message from storaged. Results for unknown proposals are ignored. Returns
 * false if the encoded result is malformed.
 */
bool proposals_on_applied(struct store *store, const struct ms_apply_result *result,
                          const uint8_t *body, size_t body_bytes);

/*
 * Handles a PROPOSE_REJECTED message from raftd. The message rejects only one copy of a proposal,
 * which might have been sent several times. Normally, the proposal fails once every copy has been
 * rejected.
 *
 * Two reasons are exceptions. With MS_REJECTED_RETRY_LATER, the proposal stays pending. With
 * MS_REJECTED_REMOVED, it fails without waiting for the other copies.
 */
void proposals_on_rejected(struct store *store, const struct ms_propose_rejected *rejected);

/* Adds a pending proposal to the fair queue. */
void proposals_enqueue(struct store_call *call);

/* Resends all pending proposals, because they may have been lost. */
void proposals_send_again(struct store *store);

/*
 * On a follower, resends the proposals that have been pending for an election timeout. Runs at most
 * once per election timeout.
 */
void proposals_repeat(struct store *store, struct ms_instant now);

/* Queues for resending the proposals whose discarded results now have space. */
void proposals_fetch_postponed(struct store *store);

/*
 * Sets *out to the time at which proposals_repeat() is next due. Returns false if no sent proposal
 * is pending.
 */
bool proposals_next_repeat(const struct store *store, struct ms_instant *out);

/* ---- quota.c ---- */

/* Returns true if the proposal must raise the NOSPACE alarm. Call it only if there is a quota. */
bool quota_is_exceeded(struct store *store, const struct store_proposal *proposal);

/* Returns the command that is proposed in place of one that would exceed the quota. */
struct ms_command quota_alarm_command(const struct store *store);

/* ---- reads.c --------------------------------------------------------------------------------- */

/* Starts a read that has waited for its tenant's window. */
void reads_resume(struct store_call *call);

/* Initializes the read barrier. */
void reads_init(struct store *store);

/*
 * Frees the queued long (multi-step) reads and closes apid's read-only view of the memory engine.
 */
void reads_fini(struct store *store);

/*
 * Does the read work of one event loop iteration: runs one step of a multi-step read, resets the
 * count of bytes read, and calls barrier_pump().
 */
void reads_pump(struct store *store);

/*
 * Closes apid's read-only view of the memory engine. Multi-step reads in progress restart when the
 * store is reopened.
 */
void reads_close_view(struct store *store);

/* ---- holds.c ---- */

/*
 * Initializes the tracking of revisions that readers need. Also releases any revision that the
 * previous apid process was protecting from compaction.
 */
void holds_init(struct store *store);

/*
 * Call this function for each new read. If the read is paginated, its revision is protected from
 * automatic compaction, so that the client can request the next page.
 */
void holds_on_read(struct store *store, const struct store_read_request *req);

/*
 * Protects `revision` from automatic compaction until holds_remove(). If the hold already protects
 * an older revision, it keeps that one.
 */
void holds_add(struct store *store, struct store_hold *hold, uint64_t revision);

/* Protects the revision of a pending read from automatic compaction until holds_remove(). */
void holds_add_pending(struct store *store, struct store_read_request *req);

/* Stops protecting a revision from compaction. Does nothing if the hold protects no revision. */
void holds_remove(struct store_hold *hold);

/*
 * Publishes the oldest revision that readers still need, so that automatic compaction keeps it.
 * Call this function once per event loop iteration.
 */
void holds_pump(struct store *store, struct ms_instant now);

/* ---- remote.c -------------------------------------------------------------------------------- */

/*
 * Starts a read through storaged, which runs the read once the Raft index req->gate.index has been
 * applied.
 */
void remote_start(struct store *store, struct store_read_request *req);

/* Sends unsent read requests to storaged until the IPC ring buffer is full. */
void remote_send(struct store *store);

/*
 * Returns true if storaged may be running a large scan for this read: the read might scan many
 * keys, it has been sent to storaged, and its read index has been applied.
 */
bool remote_is_scanning(const struct store *store, const struct store_read_request *req);

/*
 * Asks storaged to stop a canceled scan. Only a read with has_no_scan_deadline needs this, because
 * other reads end at their deadline. If the IPC ring is full, the request is not sent; the read
 * then completes, and its result is ignored.
 */
void remote_cancel(struct store *store, const struct store_read_request *req);

/* Fails the pending read with this request id, if there is one, with STORE_BUSY. */
void remote_fail_busy(struct store *store, uint64_t request);

/*
 * Releases the state of a read that was sent to storaged, after the read has completed or been
 * canceled.
 */
void remote_detach(struct store *store, struct store_read_request *req);

/*
 * Handles STORE_VALUE. A response for a canceled read is ignored. Returns false on a protocol
 * violation.
 */
bool remote_on_value(struct store *store, const struct ms_store_value *value,
                     const uint8_t *payload, size_t payload_bytes);

/*
 * Handles STORE_RESULT. body must not point into shared memory. A response for a canceled read is
 * ignored. Returns false on a protocol violation.
 */
bool remote_on_result(struct store *store, const struct ms_store_result *result,
                      const uint8_t *body, size_t body_bytes);

/*
 * Handles the exit or replacement of storaged. Pending reads go back to the read barrier
 * (barrier.h), where they wait until the store is open again.
 */
void remote_on_store_lost(struct store *store);

/* ---- renewals.c ---- */

/* Proposes the renewals that have become delayed. */
void renewals_pump(struct store *store, struct ms_instant now);

/* Cancels and frees those proposals. */
void renewals_fini(struct store *store);

/* ---- lease_times.c --------------------------------------------------------------------------- */

/*
 * Sends queued lease TTL queries to raftd until the IPC ring buffer is full. A query that has had
 * no response for REPEAT_MS is sent again.
 */
void lease_times_send(struct store *store, struct ms_instant now);

/*
 * Handles a LEASE_TIME message, which reports the remaining time of a lease. A response to an
 * unknown query is ignored.
 */
void lease_times_on_response(struct store *store, const struct ms_lease_time *time);

/* ---- members.c ------------------------------------------------------------------------------- */

/* Sends unsent membership changes to raftd until the IPC ring buffer is full. */
void members_send(struct store *store);

/*
 * Handles a MEMBER_RESPONSE message from raftd. `text` is the reason for a rejection, and points
 * into the IPC ring buffer.
 */
void members_on_response(struct store *store, const struct ms_member_response *response,
                         const uint8_t *text, size_t text_bytes);

/*
 * Fails the membership changes that were sent to raftd before it exited. Call this function after
 * handling all remaining messages from the exited raftd.
 */
void members_on_raft_lost(struct store *store);

/* ---- backups.c ------------------------------------------------------------------------------- */

/*
 * Sends pending BACKUP_END and BACKUP_READ messages to storaged until the IPC ring buffer is full.
 */
void backups_send(struct store *store);

/* Handles BACKUP_CHUNK. Returns false on a protocol violation. */
bool backups_on_chunk(struct store *store, const struct ms_backup_chunk *chunk,
                      const uint8_t *bytes, size_t len_bytes);

/*
 * Handles the exit or replacement of storaged. A backup that has already received data fails. All
 * other backups restart with the new storaged.
 */
void backups_on_store_lost(struct store *store);

#endif
