/*
 * Proposes commands to raftd and matches them with their results.
 *
 * A proposal can be lost when raftd dies, or on its way to the leader. It is therefore resent with
 * the same id, and the state machine discards duplicates. A proposal is resent when:
 *
 *   - raftd or storaged restarts,
 *   - raftd sends PROPOSALS_LOST,
 *   - it has been waiting for a leader, and there is one now,
 *   - there was no memory for its response, and there is now, or
 *   - this member is a follower and has had no result for an election timeout.
 */
#include <sys/param.h>

#include "apid/store/private.h"
#include "common/kv/command_rules.h"

/* In the fair queue, an operation on one key costs 1, and so does each COST_BYTES of a command. */
#define COST_BYTES   256
#define COMMAND_COST 3
#define RANGE_COST   32
#define SMALL_COST   32

/* The bytes that etcd charges for a put, besides its key and value, and for a lease. */
#define QUOTA_PUT_BYTES   256
#define QUOTA_LEASE_BYTES 64

/* Discarded results are fetched again in batches of about this size. */
#define FETCH_BYTES ((size_t)1 << 20)

static struct store_proposal *proposal_of(struct inflight_op *inflight)
{
    return inflight == NULL ? NULL : MS_CONTAINER_OF(inflight, struct store_proposal, inflight);
}

static void detach(struct store_call *call)
{
    struct store_proposal *proposal = (struct store_proposal *)call;

    call->store->proposal_count--;
    fair_queue_remove(&call->store->shares, &proposal->share);
    if (ms_queue_is_linked(&proposal->postponed)) {
        ms_queue_remove(&proposal->postponed);
    }
    if (proposal->inflight.seq != 0) {
        inflight_remove(&call->store->proposals, &proposal->inflight);
    }
}

static bool extend(struct store_call *call, struct ms_instant now)
{
    struct store_proposal *proposal = (struct store_proposal *)call;
    struct store *store = call->store;

    if (proposal->on_overdue == NULL) {
        return false;
    }
    call->deadline = ms_clock_add_ms(now, store->options.index_timeout_ms);
    ms_heap_set_key(&store->deadlines, &call->timer, call->deadline.ns);
    inflight_resend(&store->proposals, &proposal->inflight);
    proposal->on_overdue(call->ctx);
    return true;
}

static bool outlasts_halt(const struct store_call *call)
{
    return ((const struct store_proposal *)call)->on_overdue != NULL;
}

static void retry(struct store_call *call)
{
    inflight_resend(&call->store->proposals, &((struct store_proposal *)call)->inflight);
}

static const struct store_call_kind proposals_kind = {.timeout_status = STORE_TIMEOUT,
                                                      .detach = detach,
                                                      .extend = extend,
                                                      .retry = retry,
                                                      .outlasts_halt = outlasts_halt,
                                                      .counts_failures = true,
                                                      .audit = audit_records_proposal};

/* ---- admission ------------------------------------------------------------------------------- */

static uint32_t cost_of_range(const struct ms_key_range *range)
{
    return range->end_bytes > 0 ? RANGE_COST : 1;
}

/* What a list of operations needs at most, whichever branches its transactions take. */
struct op_totals {
    uint64_t quota_bytes;
    size_t value_bytes; /* of the largest value */
    uint32_t cost;
    uint32_t copies; /* puts that copy the key's current value */
    bool has_own_lease;
};

static struct op_totals total_ops(const struct ms_op *ops, size_t count)
{
    struct op_totals totals = {0};

    for (size_t i = 0; i < count; i++) {
        const struct ms_op *op = &ops[i];

        if (op->kind == MS_OP_TXN) {
            const struct op_totals success = total_ops(op->txn.success.ops, op->txn.success.count);
            const struct op_totals failure = total_ops(op->txn.failure.ops, op->txn.failure.count);

            totals.quota_bytes += MAX(success.quota_bytes, failure.quota_bytes);
            totals.value_bytes =
                MAX(totals.value_bytes, MAX(success.value_bytes, failure.value_bytes));
            totals.has_own_lease |= success.has_own_lease || failure.has_own_lease;
            totals.cost += MAX(success.cost, failure.cost);
            totals.copies += MAX(success.copies, failure.copies);
            for (size_t j = 0; j < op->txn.compare_count; j++) {
                totals.cost += cost_of_range(&op->txn.compares[j].range);
            }
        } else {
            totals.cost += cost_of_range(&op->range);
        }
        if (op->kind == MS_OP_PUT) {
            totals.quota_bytes += QUOTA_PUT_BYTES + op->range.key_bytes + op->put.value_bytes;
            totals.value_bytes = MAX(totals.value_bytes, op->put.value_bytes);
            totals.copies += (op->flags & MS_OP_IGNORE_VALUE) != 0;
            totals.has_own_lease |= (op->flags & MS_OP_OWN_LEASE) != 0;
        }
    }
    return totals;
}

/*
 * A copied value takes space in the engine, but none of the memory that limits how much is proposed
 * at once. Its size is unknown, so the window admits only as many as that memory could hold.
 */
static uint32_t cost_of_copies(const struct store *store, uint32_t copies)
{
    const uint64_t all_bytes = store->options.calls_bytes_max;
    const uint64_t copied_bytes = MIN(copies * (uint64_t)store->options.value_bytes_max, all_bytes);

    return copied_bytes == 0 ? 0 : (uint32_t)(FAIR_QUEUE_WINDOW * copied_bytes / all_bytes);
}

/* Returns false if the proposal has a value that is too large. */
static bool set_admission(const struct store *store, struct store_proposal *proposal)
{
    const struct ms_command *command = &proposal->command;
    const struct op_totals totals =
        command->kind == MS_COMMAND_OP ? total_ops(proposal->op, 1) : (struct op_totals){.cost = 1};

    switch (command->kind) {
#define APID(gate, urgent, role, lease, quota) gate, urgent, role, lease, quota
#define COMMAND(name, number, encoding, version, permission, rejected, raftd, apid, ...) \
    case number:                                                                         \
        proposal->admission = (struct store_admission){apid};                            \
        break;
#include "common/kv/commands.def"
    }
    proposal->op_cost = totals.cost + cost_of_copies(store, totals.copies);
    return MAX(command->value_bytes, totals.value_bytes) <= store->options.value_bytes_max;
}

/*
 * Three kinds of proposal are urgent, and so never wait: a renewal, whose lease could expire, one
 * that must not fail, and a small one that is the only call of its connection or tenant.
 */
static void set_share(const struct store *store, struct store_proposal *proposal)
{
    const struct ms_command *command = &proposal->command;
    const size_t cost = COMMAND_COST + proposal->op_cost +
                        (command->value_bytes + command->body_bytes) / COST_BYTES;

    proposal->share = (struct fair_item){
        .flow = proposal->call.flow,
        .cost = (uint32_t)cost,
        .is_urgent = proposal->admission.is_urgent || proposal->on_overdue != NULL ||
                     (cost <= SMALL_COST && store->calls_by_flow[proposal->call.flow] == 1)};
}

static bool is_paced(const struct store *store, const struct store_proposal *proposal)
{
    return proposal->admission.quota_bytes >= QUOTA_PUT_BYTES && proposal->on_overdue == NULL &&
           tenants_must_wait(store, proposal->call.tenant, TENANT_PACED);
}

static void admit(struct store *store, struct fair_item *share)
{
    struct store_proposal *proposal = MS_CONTAINER_OF(share, struct store_proposal, share);

    if (proposal->call.tenant != 0) {
        if (is_paced(store, proposal)) {
            fair_queue_remove(&store->shares, share);
            tenants_set_write_cost(&proposal->call, 0);
            tenants_hold(&proposal->call, TENANT_PACED);
            return;
        }
        tenants_end_delay(&proposal->call);
    }
    /* This cannot fail, because the table has space for all STORE_CALLS_MAX pending calls. */
    (void)inflight_add(&store->proposals, &proposal->inflight);
}

void proposals_enqueue(struct store_call *call)
{
    struct store_proposal *proposal = (struct store_proposal *)call;

    set_share(call->store, proposal);
    if (call->tenant != 0) {
        tenants_set_write_cost(call, proposal->share.cost);
    }
    if (fair_queue_add(&call->store->shares, &proposal->share)) {
        admit(call->store, &proposal->share);
    } else {
        tenants_begin_delay(call);
    }
}

/* Returns true if a write would wait in the log until the operator frees disk space. */
static bool cannot_apply(const struct store *store, const struct ms_command *command)
{
    return store->options.storage != MS_STORAGE_MEMORY && command->kind == MS_COMMAND_OP &&
           ms_status_get(&store->options.status_page->storaged.cannot_apply) != 0;
}

static void start(struct store *store, struct store_call *call)
{
    struct store_proposal *proposal = (struct store_proposal *)call;
    struct ms_command *command = &proposal->command;

    if (!call_passes_gate(store, call, proposal->admission.gate)) {
        return;
    }
    if (store->is_full &&
        (ms_command_rejection(command, proposal->op).if_full || cannot_apply(store, command))) {
        call->done(call->ctx,
                   &(struct store_result){.status = store->options.storage == MS_STORAGE_MEMORY
                                                        ? STORE_MEMORY_FULL
                                                        : STORE_LOG_FULL});
        return;
    }
    if (store->leases_full && proposal->admission.grants_lease) {
        call->done(call->ctx, &(struct store_result){.status = STORE_LEASES_FULL});
        return;
    }
    store_trace_begin_call(call->trace, STORE_STAGE_APID);
    call->tenant = tenants_id_of(store, command->user);
    if (command->kind == MS_COMMAND_OP) {
        command->body_bytes = ms_op_encoded_bytes(proposal->op);
    }
    proposal->exceeds_quota = store->options.quota_bytes != 0 && quota_is_exceeded(store, proposal);
    if (!call_begin(store, call, &proposals_kind,
                    command->value_bytes + command->body_bytes + proposal->held_bytes)) {
        return;
    }
    store->proposal_count++;
    if (call->tenant != 0 && !proposal->admission.is_urgent && proposal->on_overdue == NULL &&
        tenants_must_wait(store, call->tenant, TENANT_WRITES)) {
        proposal->share = (struct fair_item){0};
        tenants_hold(call, TENANT_WRITES);
        return;
    }
    proposals_enqueue(call);
    proposals_send(store);
}

/* Only storaged knows the keys of a lease, so it alone can deny the use of one. */
static int assume_lease_is_permitted(void *ctx, uint64_t lease)
{
    (void)ctx;
    (void)lease;
    return MS_OK;
}

static bool may_be_permitted(struct store *store, const struct store_call *call,
                             struct store_result *denial)
{
    const struct store_proposal *proposal = (const struct store_proposal *)call;
    const struct ms_command *command = &proposal->command;
    const struct ms_auth_request request = {.need = MS_NEED_COMMAND,
                                            .command = command,
                                            .op = proposal->op,
                                            .check_lease = assume_lease_is_permitted};

    if (!store_authorize(store, command->user, &request, denial)) {
        return false;
    }
    /*
     * A user without a role could otherwise revoke everyone's leases that have no keys yet, and
     * fill the log with operations on empty ranges.
     */
    *denial = (struct store_result){.status = STORE_OK, .code = MS_RESULT_PERMISSION_DENIED};
    return !proposal->admission.needs_role || !store_lacks_role(store, command->user);
}

void store_propose(struct store *store, struct store_proposal *proposal)
{
    static const struct recheck_kind kind = {
        .is_permitted = may_be_permitted, .start = start, .audit = audit_records_proposal};
    struct store_result denial;

    if (!set_admission(store, proposal)) {
        proposal->call.done(proposal->call.ctx, &(struct store_result){.status = STORE_TOO_LARGE});
        return;
    }
    proposal->command.user =
        store_current_user(store, proposal->call.client, proposal->command.user);
    if (!store->auth.is_enabled || may_be_permitted(store, &proposal->call, &denial)) {
        start(store, &proposal->call);
    } else {
        recheck_begin(store, &proposal->call, &kind, false);
    }
}

/* ---- to raftd -------------------------------------------------------------------------------- */

/* Sends one proposal to raftd, encoding its command directly into the IPC ring buffer. */
static int send_one(struct store *store, struct store_proposal *proposal)
{
    struct ms_command *command = &proposal->command;
    struct ms_propose *body;
    void *fixed;
    void *payload;
    struct ms_command alarm;

    if (proposal->exceeds_quota) {
        alarm = quota_alarm_command(store);
        command = &alarm;
    }
    command->id =
        (struct ms_op_id){.client_id = store->options.client_id, .seq = proposal->inflight.seq};
    command->ack_seq = inflight_ack(&store->proposals);
    MS_TRY(ms_link_begin(&store->raftd.link, MS_IPC_PROPOSE, ms_command_encoded_bytes(command),
                         &fixed, &payload));
    body = fixed;
    body->id = command->id;
    body->deadline_ns = proposal->call.deadline.ns;
    if (command->kind == MS_COMMAND_OP) {
        ms_command_encode_header(command, payload);
        ms_op_encode(proposal->op, (uint8_t *)payload + MS_COMMAND_HEADER_BYTES);
    } else {
        ms_command_encode(command, payload);
    }
    ms_link_commit(&store->raftd.link);
    return MS_OK;
}

void proposals_send(struct store *store)
{
    struct store_proposal *proposal;
    struct fair_item *share;

    while ((share = fair_queue_admit(&store->shares)) != NULL) {
        admit(store, share);
    }
    while ((proposal = proposal_of(inflight_next_unsent(&store->proposals))) != NULL) {
        int rc = send_one(store, proposal);

        if (rc == MS_OK) {
            const struct ms_instant now = ms_clock_now();

            call_unpark(&proposal->call); /* This copy might be applied. */
            inflight_mark_sent(&store->proposals, &proposal->inflight, now);
            store_trace_enter(proposal->call.trace, STORE_STAGE_REPLICATION, now);
        } else if (rc == MS_ERANGE) {
            call_fail(&proposal->call, STORE_TOO_LARGE);
        } else {
            worker_link_on_send_error(&store->raftd, rc);
            return;
        }
    }
}

/* Adds count to the resend metric and sends the requeued proposals. */
static void send_requeued(struct store *store, size_t count)
{
    if (count > 0) {
        ms_metrics_add(store->options.metrics, MS_METRIC_API_RESENT, count);
        proposals_send(store);
    }
}

void proposals_send_again(struct store *store)
{
    send_requeued(store, inflight_resend_all(&store->proposals));
}

/*
 * Returns true if another node is the leader, so that this node forwards its proposals. Only a
 * forwarded proposal can be lost without this node noticing.
 */
static bool is_forwarding(const struct store *store)
{
    struct ms_raft_status status;

    return ms_status_page_read(store->options.status_page, false, &status) == MS_OK &&
           status.leader != 0 && status.role != MS_RAFT_LEADER;
}

/*
 * Returns true if raftd has a backlog of data to send to the leader. A pending proposal is then
 * probably delayed rather than lost, and resending it would only add to the backlog.
 */
static bool is_link_saturated(const struct store *store)
{
    return ms_status_get(&store->options.status_page->raftd.is_leader_link_saturated) != 0;
}

bool proposals_next_repeat(const struct store *store, struct ms_instant *out)
{
    struct ms_instant oldest;

    if (!inflight_oldest_sent(&store->proposals, &oldest)) {
        return false;
    }
    if (oldest.ns < store->repeated_at.ns) {
        oldest = store->repeated_at;
    }
    *out = ms_clock_add_ms(oldest, store->options.election_timeout_ms);
    return true;
}

void proposals_repeat(struct store *store, struct ms_instant now)
{
    struct ms_instant due;

    if (!proposals_next_repeat(store, &due) || now.ns < due.ns) {
        return;
    }
    store->repeated_at = now;
    if (is_forwarding(store) && !is_link_saturated(store)) {
        const struct ms_instant limit = {.ns = now.ns - store->options.election_timeout_ms *
                                                            MS_CLOCK_NS_PER_MS};

        send_requeued(store, inflight_resend_older(&store->proposals, limit));
    }
}

/* ---- results --------------------------------------------------------------------------------- */

static struct store_proposal *find(const struct store *store, const struct ms_op_id *id)
{
    return id->client_id == store->options.client_id
               ? proposal_of(inflight_find(&store->proposals, id->seq))
               : NULL;
}

static void trace_result(struct store_trace *trace, const struct ms_apply_result *applied)
{
    if (trace != NULL && applied->committed_ns != 0) {
        store_trace_enter(trace, STORE_STAGE_APPLY_WAIT,
                          (struct ms_instant){applied->committed_ns});
        store_trace_enter(trace, STORE_STAGE_APPLY, (struct ms_instant){applied->apply_began_ns});
        store_trace_enter(trace, STORE_STAGE_RESPONSE,
                          (struct ms_instant){applied->apply_ended_ns});
    }
}

/*
 * A write that has been applied cannot be rejected as busy, and keeping its result would take the
 * memory that is lacking. The state machine can produce the result again, as for any duplicate.
 */
static void postpone(struct store *store, struct store_proposal *proposal, size_t result_bytes)
{
    fair_queue_remove(&store->shares, &proposal->share);
    proposal->result_bytes = (uint32_t)result_bytes;
    proposal->is_fetching = false;
    if (!ms_queue_is_linked(&proposal->postponed)) {
        ms_queue_append(&store->postponed, &proposal->postponed);
    }
}

void proposals_fetch_postponed(struct store *store)
{
    size_t batch_bytes = 0;

    MS_QUEUE_FOR_EACH(proposal, &store->postponed, struct store_proposal, postponed) {
        const bool is_batch_full = batch_bytes >= FETCH_BYTES;

        batch_bytes += proposal->result_bytes;
        if (is_batch_full || !proposal->has_space(proposal->call.ctx, batch_bytes)) {
            return;
        }
        if (!proposal->is_fetching) {
            proposal->is_fetching = true;
            inflight_resend(&store->proposals, &proposal->inflight);
        }
    }
}

bool proposals_on_applied(struct store *store, const struct ms_apply_result *applied,
                          const uint8_t *body, size_t body_bytes)
{
    struct store_proposal *proposal = find(store, &applied->id);
    struct store_result result = {.status = STORE_OK,
                                  .code = applied->code,
                                  .revision = applied->revision,
                                  .body = body,
                                  .body_bytes = body_bytes};
    struct ms_op_result op;

    if (proposal == NULL) {
        return true;
    }
    /*
     * If this member's data has diverged from the other members' data, ignore the result, because
     * it could be wrong. The proposal is resent after the data has been repaired.
     */
    if (store->halt == MS_OUTAGE_CORRUPT && outlasts_halt(&proposal->call)) {
        return true;
    }
    if (applied->code == MS_RESULT_INVALID_TOKEN &&
        store_current_user(store, proposal->call.client, proposal->command.user) !=
            proposal->command.user) {
        /* No copy of the old command can take effect, because a user ID never comes back. */
        call_unlink(&proposal->call);
        store_propose(store, proposal);
        return true;
    }
    if (applied->code == MS_RESULT_TENANT_FULL) {
        tenants_count_rejected(store, &proposal->call);
    }
    if (proposal->exceeds_quota) {
        result = (struct store_result){.status = STORE_OK, .code = MS_RESULT_NO_SPACE};
    } else if (proposal->command.kind == MS_COMMAND_OP && applied->code == MS_RESULT_OK) {
        if (ms_op_result_decode(body, body_bytes, &op) != MS_OK) {
            return false;
        }
        if (proposal->has_space != NULL && !proposal->has_space(proposal->call.ctx, body_bytes)) {
            postpone(store, proposal, body_bytes);
            return true;
        }
        result.op = &op;
    } else if (ms_queue_is_linked(&proposal->postponed)) {
        /* The write has succeeded, but its result is lost, for example to a compaction. */
        result = (struct store_result){.status = STORE_TIMEOUT};
    }
    trace_result(proposal->call.trace, applied);
    call_finish(&proposal->call, &result);
    return true;
}

void proposals_on_rejected(struct store *store, const struct ms_propose_rejected *rejected)
{
    struct store_proposal *proposal = find(store, &rejected->id);

    if (proposal == NULL) {
        return;
    }
    /*
     * A proposal can be sent more than once. Fail it only if all its copies have been rejected.
     * Otherwise a copy might be in the Raft log, so keep waiting for the result or the deadline.
     */
    if (inflight_rejected(&proposal->inflight) && rejected->reason != MS_REJECTED_RETRY_LATER) {
        /* The proposals behind this one must also learn that there is no leader. */
        fair_queue_remove(&store->shares, &proposal->share);
        if (rejected->reason != MS_REJECTED_NO_LEADER || !call_park(&proposal->call)) {
            call_fail(&proposal->call, status_of_reject_reason(rejected->reason));
        }
    } else if (rejected->reason == MS_REJECTED_REMOVED) {
        /* this node was removed from the cluster, so it will never receive the proposal's result */
        call_fail(&proposal->call, STORE_REMOVED_IN_FLIGHT);
    }
}
