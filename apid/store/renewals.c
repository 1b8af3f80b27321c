/*
 * Renews leases. A renewal takes these steps, and ends with the first that succeeds:
 *
 *   1. A linearizable read of the lease, which also confirms who leads the cluster. If that is this
 *      member, the read renews the lease.
 *   2. A follower asks the leader to renew the lease.
 *   3. The renewal is proposed as a command. storaged/state_machine/lessor.h says when that is
 * necessary.
 *
 * The first two steps wait for the state machine, while the lease's timer keeps running. A renewal
 * that is delayed, or that ends without an outcome, is therefore also proposed as a *fallback*
 * command, which outlives the client's call. The log then orders it before the lease's expiration,
 * which has no effect, however long the two take to be applied.
 */
#include <stdlib.h>
#include <sys/param.h>

#include "apid/store/private.h"

/* Beyond this number, the oldest fallback is no longer resent. */
#define FALLBACKS_MAX (STORE_CALLS_MAX / 4)

struct fallback {
    struct store_proposal proposal;
    struct store *store;
    struct ms_queue_node node;
};

static void end_fallback(void *ctx, const struct store_result *result)
{
    struct fallback *fallback = ctx;

    (void)result;
    fallback->store->fallback_count--;
    ms_queue_remove(&fallback->node);
    free(fallback);
}

static void trim_fallbacks(struct store *store, size_t count_max)
{
    struct ms_queue_node *node = ms_queue_first(&store->fallbacks);

    while (node != NULL && store->fallback_count > count_max) {
        struct fallback *oldest = MS_CONTAINER_OF(node, struct fallback, node);

        node = ms_queue_next(&store->fallbacks, node);
        store_cancel(&oldest->proposal.call);
        end_fallback(oldest, NULL);
    }
}

static void propose_fallback(const struct store_renewal *renewal)
{
    struct store *store = renewal->call.store;
    struct fallback *fallback = calloc(1, sizeof(*fallback));

    if (fallback == NULL) {
        return; /* Nothing has been acknowledged, so the client will try again. */
    }
    trim_fallbacks(store, FALLBACKS_MAX - 1);
    fallback->store = store;
    fallback->proposal = (struct store_proposal){
        .call = {.done = end_fallback,
                 .ctx = fallback,
                 .deadline = ms_clock_add_ms(ms_clock_now(), store->options.index_timeout_ms),
                 .flow = renewal->call.flow,
                 .waits_for_leader = renewal->call.waits_for_leader},
        .command = {.kind = MS_COMMAND_LEASE_RENEW,
                    .user = renewal->query.user,
                    .lease.lease = renewal->lease}};
    ms_queue_append(&store->fallbacks, &fallback->node);
    store->fallback_count++;
    store_propose(store, &fallback->proposal);
}

/* Only the first call for a renewal has an effect. */
static void decide_fallback(struct store_renewal *renewal, bool is_needed)
{
    if (ms_queue_is_linked(&renewal->node)) {
        ms_queue_remove(&renewal->node);
        if (is_needed) {
            propose_fallback(renewal);
        }
    }
}

void renewals_pump(struct store *store, struct ms_instant now)
{
    struct store_renewal *renewal;

    while ((renewal = MS_QUEUE_FIRST(&store->renewals, struct store_renewal, node)) != NULL &&
           renewal->delayed_at.ns <= now.ns) {
        decide_fallback(renewal, true);
        renewal->on_delayed(renewal->call.ctx);
    }
}

void renewals_fini(struct store *store)
{
    trim_fallbacks(store, 0);
}

static void finish(struct store_renewal *renewal, const struct store_result *result)
{
    decide_fallback(renewal, result->status != STORE_OK && result->status != STORE_NO_LEADER);
    if (result->remaining_ms != 0) {
        ms_metrics_add(renewal->call.store->options.metrics, MS_METRIC_LEASES_RENEWED, 1);
    }
    renewal->call.store = NULL;
    renewal->call.done(renewal->call.ctx, result);
}

static void succeed(struct store_renewal *renewal, uint64_t remaining_ms)
{
    finish(renewal, &(struct store_result){.status = STORE_OK,
                                           .revision = renewal->revision,
                                           .remaining_ms = remaining_ms});
}

static struct store_call step_of(struct store_renewal *renewal, store_done *done)
{
    return (struct store_call){.done = done,
                               .ctx = renewal,
                               .deadline = renewal->call.deadline,
                               .client = renewal->call.client,
                               .flow = renewal->call.flow,
                               .waits_for_leader = renewal->call.waits_for_leader};
}

static void on_applied(void *ctx, const struct store_result *result)
{
    struct store_renewal *renewal = ctx;
    struct ms_lease_result lease;

    renewal->revision = result->revision;
    if (result->status != STORE_OK || result->code != MS_RESULT_OK) {
        finish(renewal, result);
    } else if (ms_lease_result_decode(result->body, result->body_bytes, &lease) != MS_OK) {
        finish(renewal, &(struct store_result){.status = STORE_FAILED});
    } else {
        succeed(renewal, lease.ttl_s * 1000);
    }
}

static void propose(struct store_renewal *renewal)
{
    renewal->step.proposal = (struct store_proposal){.call = step_of(renewal, on_applied),
                                                     .command = {.kind = MS_COMMAND_LEASE_RENEW,
                                                                 .user = renewal->user,
                                                                 .lease.lease = renewal->lease}};
    renewal->step.call.origin = renewal->call.origin;
    store_propose(renewal->call.store, &renewal->step.proposal);
}

static void on_leader(void *ctx, const struct store_result *result)
{
    if (result->remaining_ms != 0) {
        succeed(ctx, result->remaining_ms);
    } else {
        propose(ctx);
    }
}

/* Waits for at most an election timeout, because a proposal handles the loss of the leader. */
static void ask_leader(struct store_renewal *renewal, const struct ms_lease_info *info)
{
    struct store *store = renewal->call.store;
    const struct ms_instant limit = ms_clock_add_ms(store->now, store->options.election_timeout_ms);

    renewal->step.leader = (struct store_lease_time){.call = step_of(renewal, on_leader),
                                                     .lease = renewal->lease,
                                                     .renewal_index = info->renewal_index,
                                                     .renewal_term = info->renewal_term};
    renewal->step.call.deadline.ns = MIN(renewal->call.deadline.ns, limit.ns);
    store_read_lease_time(store, &renewal->step.leader);
}

static void on_read(void *ctx, const struct store_result *result)
{
    struct store_renewal *renewal = ctx;
    const struct ms_lease_info *info = result->leases;

    renewal->revision = result->revision;
    if (result->status == STORE_NO_LEADER || result->status == STORE_READ_TIMEOUT ||
        result->code == MS_RESULT_LEASE_NOT_FOUND) {
        finish(renewal, result);
    } else if (info != NULL && info->remaining_ms != 0) {
        succeed(renewal, info->remaining_ms);
    } else if (info != NULL && info->renewal_term != 0) {
        ask_leader(renewal, info);
    } else {
        propose(renewal);
    }
}

void store_renew_lease(struct store *store, struct store_renewal *renewal)
{
    renewal->call.store = store;
    renewal->delayed_at = ms_clock_add_ms(
        ms_clock_now(), MS_LEASE_RENEWAL_DELAY_MS(store->options.election_timeout_ms));
    ms_queue_append(&store->renewals, &renewal->node);
    renewal->query = (struct ms_lease_read){
        .lease = renewal->lease,
        .kind = MS_LEASE_READ_RENEW,
        .user = store_current_user(store, renewal->call.client, renewal->user)};
    renewal->step.read = (struct store_read_request){
        .call = step_of(renewal, on_read), .leases = &renewal->query, .user = renewal->user};
    store_read(store, &renewal->step.read);
}

void store_cancel_renewal(struct store_renewal *renewal)
{
    store_cancel(&renewal->step.call);
    decide_fallback(renewal, true);
    renewal->call.store = NULL;
}
