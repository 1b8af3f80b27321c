#include "supervisor/ctl/keys/revert_apply.h"

#include <inttypes.h>
#include <stdlib.h>
#include <sys/param.h>

#include "common/base/array.h"
#include "supervisor/ctl/client/lease.h"
#include "supervisor/ctl/client/trial.h"

/* The limits of one transaction, which are within a node's default limits. */
#define BATCH_KEYS  ((size_t)MS_TXN_OPS_DEFAULT)
#define BATCH_BYTES ((size_t)1 << 20)
static_assert(BATCH_KEYS <= CLIENT_VERSIONS_MAX, "one call reads the keys of a transaction");

/* How long a run that cannot be repeated waits for the cluster, and how often it tries. */
#define OUTAGE_MS       600000
#define OUTAGE_PAUSE_MS 500

static bool is_write(const struct revert_step *step)
{
    return step->action < REVERT_SKIP;
}

/* ---- changes after the preview ---- */

static int on_newer(const struct revert_plan *plan, struct revert_step *step,
                    const struct record *change, struct ms_err *err)
{
    if (record_is_equivalent(change, &step->wanted)) {
        step->action = REVERT_DONE;
        return MS_OK;
    }
    MS_TRY(revert_plan_yield(plan, step, change, ", after the preview", err));
    step->is_skipped_late = true;
    return MS_OK;
}

static int compare_key(const void *key, const void *step)
{
    return ms_bytes_compare(*(const struct ms_bytes *)key,
                            ((const struct revert_step *)step)->wanted.key);
}

static int on_change(void *ctx, const struct record *change, struct ms_err *err)
{
    struct revert_plan *plan = ctx;
    struct revert_step *step =
        bsearch(&change->key, plan->steps, plan->count, sizeof(*plan->steps), compare_key);

    if (step != NULL && is_write(step)) {
        return on_newer(plan, step, change, err);
    }
    plan->other_changes += selection_has(&plan->selection, change->key);
    return MS_OK;
}

static int check_lease(const struct revert_plan *plan, struct client_lease_cache *leases,
                       struct revert_step *step, struct ms_err *err)
{
    bool has_ended = false;

    if (is_write(step)) {
        MS_TRY(client_lease_has_ended(plan->client, leases, step->wanted.lease, &has_ended, err));
    }
    if (has_ended && !plan->skips_changed) {
        return ms_err_set(err, MS_EBUSY, 0, "lease %016" PRIx64 " has ended after the preview",
                          step->wanted.lease);
    }
    if (has_ended) {
        step->action = REVERT_SKIP;
        step->has_lost_lease = step->is_skipped_late = true;
    }
    return MS_OK;
}

/* Returns the keys whose changes matter. For all but `revert`, those are only the plan's own. */
static struct query watched_keys(const struct revert_plan *plan)
{
    const struct ms_bytes last = plan->steps[plan->count - 1].wanted.key;
    struct query keys = query_key(plan->steps[0].wanted.key);

    if (plan->count > 1) {
        keys.request.range_end = ms_bytes_of(last.data, last.len_bytes + 1); /* With its NUL. */
    }
    return plan->kind == V3_REVERT_EVERYTHING ? plan->selection.range : keys;
}

int revert_apply_catch_up(struct revert_plan *plan, struct ms_err *err)
{
    struct client_lease_cache leases = {0};
    struct client_history history = {.client = plan->client,
                                     .keys = plan->selection.range,
                                     .first = plan->preview + 1,
                                     .progress = plan->progress};

    MS_TRY(client_history_extend(&history, err));
    plan->revision = history.last;
    if (plan->count > 0) {
        history.keys = watched_keys(plan);
        MS_TRY(client_history_replay(&history, on_change, plan, err));
    }
    for (size_t i = 0; i < plan->count; i++) {
        MS_TRY(check_lease(plan, &leases, &plan->steps[i], err));
        progress_show_keys(plan->progress, "checking leases", i, plan->count);
    }
    return MS_OK;
}

/* ---- the trial ---- */

static int check_not_all_skipped(const struct revert_plan *plan, struct ms_err *err)
{
    return plan->count > 0 && revert_plan_count(plan, REVERT_SKIP) == plan->count
               ? ms_err_set(err, MS_EBUSY, 0, "every key is skipped, so nothing can be restored")
               : MS_OK;
}

bool revert_apply_loses_history(const struct revert_plan *plan)
{
    return plan->backup_fd < 0 && !plan->is_atomic && plan->needed_bytes > plan->hold.spare_bytes;
}

int revert_apply_try(struct revert_plan *plan, struct ms_err *err)
{
    struct client_trial trial = {.client = plan->client, .compares_keys = true, .can_pace = true};
    size_t size_bytes = 0;
    int rc;

    MS_TRY(check_not_all_skipped(plan, err));
    for (size_t i = 0; i < plan->count; i++) {
        const struct record *wanted = &plan->steps[i].wanted;

        if (is_write(&plan->steps[i])) {
            size_bytes += 2 * wanted->key.len_bytes + wanted->value.len_bytes;
            MS_TRY_GOTO(out, client_trial_add(&trial, wanted, 0, err));
            progress_show_keys(plan->progress, "checking", i, plan->count);
        }
    }
    MS_TRY_GOTO(out, client_trial_finish(&trial, err));
    plan->needed_bytes = trial.added_bytes;
    plan->needs_pacing = trial.needs_pacing;
    plan->is_atomic = trial.count <= 1 || (trial.count <= BATCH_KEYS && size_bytes <= BATCH_BYTES &&
                                           !trial.needs_pacing);
    plan->hold.renew_at = ms_clock_now(); /* For the space that is left now. */
    rc = client_hold_renew(plan->client, &plan->hold, err);
out:
    progress_end(plan->progress);
    client_trial_fini(&trial);
    return rc;
}

/* ---- writes ---- */

struct transaction {
    size_t count;
    struct revert_step *steps[BATCH_KEYS];
    struct v3_compare compares[BATCH_KEYS];
    struct v3_request_op operations[BATCH_KEYS];
    struct v3_put_request puts[BATCH_KEYS];
    struct v3_delete_range_request deletes[BATCH_KEYS];
};

static void add_write(struct transaction *txn, struct revert_step *step)
{
    const struct record *wanted = &step->wanted;
    const size_t i = txn->count++;

    txn->steps[i] = step;
    txn->compares[i] = message_compare_revision(wanted->key, step->mod_revision);
    if (wanted->is_deletion) {
        txn->deletes[i] = (struct v3_delete_range_request){.key = wanted->key};
        txn->operations[i] = (struct v3_request_op){.which = V3_REQUEST_DELETE_RANGE,
                                                    .request_delete_range = &txn->deletes[i]};
    } else {
        txn->puts[i] = (struct v3_put_request){
            .key = wanted->key, .value = wanted->value, .lease = (int64_t)wanted->lease};
        txn->operations[i] =
            (struct v3_request_op){.which = V3_REQUEST_PUT, .request_put = &txn->puts[i]};
    }
}

/* Fills *txn with the writes from the step `next` on. */
static void fill(struct transaction *txn, const struct revert_plan *plan, size_t next,
                 size_t keys_max, size_t bytes_max)
{
    size_t size_bytes = 0;

    for (txn->count = 0; next < plan->count && txn->count < keys_max; next++) {
        struct revert_step *step = &plan->steps[next];

        if (is_write(step)) {
            size_bytes += 2 * step->wanted.key.len_bytes + step->wanted.value.len_bytes;
            if (txn->count > 0 && size_bytes > bytes_max) {
                break;
            }
            add_write(txn, step);
        }
    }
}

/* Finds the steps that have made a transaction fail, and takes them out if the plan allows that. */
static int resolve_conflict(const struct revert_plan *plan, const struct transaction *txn,
                            struct ms_err *err)
{
    struct client_lease_cache leases = {0};
    struct record current[BATCH_KEYS] = {0};
    bool is_resolved = false;
    int rc;

    for (size_t i = 0; i < txn->count; i++) {
        MS_TRY_GOTO(out, record_copy_bytes(&current[i].key, txn->steps[i]->wanted.key, err));
    }
    MS_TRY_GOTO(out, client_history_read(plan->client, current, txn->count, 0, err));
    for (size_t i = 0; i < txn->count; i++) {
        if (current[i].mod_revision != txn->steps[i]->mod_revision) {
            MS_TRY_GOTO(out, on_newer(plan, txn->steps[i], &current[i], err));
        }
        MS_TRY_GOTO(out, check_lease(plan, &leases, txn->steps[i], err));
        is_resolved |= !is_write(txn->steps[i]);
    }
    if (!is_resolved) {
        rc = ms_err_set(err, MS_EBUSY, 0, "a key or a lease has changed after the preview");
    }
out:
    for (size_t i = 0; i < txn->count; i++) {
        record_fini(&current[i]);
    }
    return rc;
}

/* On MS_OK, at least one step of the transaction is done or skipped. */
static int send_writes(struct revert_plan *plan, struct transaction *txn, struct ms_err *err)
{
    const struct v3_txn_request request = {.compare = {txn->compares, txn->count},
                                           .success = {txn->operations, txn->count}};
    const int rc = client_invoke(plan->client, CLIENT_ONCE, V3_CALL_TXN, &request, err);
    const struct v3_txn_response *response = plan->client->response.fields;

    if ((rc == MS_OK && !response->succeeded) ||
        (rc == MS_ENOENT && err->reason == V3_ERROR_NO_LEASE)) {
        return resolve_conflict(plan, txn, err);
    }
    MS_TRY(rc);
    for (size_t i = 0; i < txn->count; i++) {
        txn->steps[i]->action = REVERT_DONE;
    }
    plan->written += txn->count;
    plan->revision = message_header_revision(response->header);
    return MS_OK;
}

static int by_creation(const void *one, const void *other)
{
    const struct record *a = &((const struct revert_step *)one)->wanted;
    const struct record *b = &((const struct revert_step *)other)->wanted;
    const int order = ms_array_compare_u64(&a->create_revision, &b->create_revision);

    return order != 0 ? order : ms_bytes_compare(a->key, b->key);
}

/* Sends one transaction, from the step `next` on. Lowers *keys_max if it is too large. */
static int write_some(struct revert_plan *plan, size_t next, size_t *keys_max, struct ms_err *err)
{
    size_t bytes_max = BATCH_BYTES;
    struct transaction txn;
    int rc;

    MS_TRY(client_hold_renew(plan->client, &plan->hold, err));
    if (plan->needs_pacing) {
        MS_TRY(client_trial_pace(plan->client, &plan->steps[next].wanted, &bytes_max, err));
    }
    fill(&txn, plan, next, *keys_max, MIN(bytes_max, BATCH_BYTES));
    rc = send_writes(plan, &txn, err);
    if (txn.count > 1 && client_txn_is_too_large(rc, err)) {
        *keys_max = txn.count / 2; /* The node has lower limits than the default. */
        return MS_OK;
    }
    return rc;
}

int revert_apply_write(struct revert_plan *plan, struct ms_err *err)
{
    const bool has_only_copy = revert_apply_loses_history(plan);
    struct ms_instant succeeded_at = ms_clock_now();
    size_t keys_max = BATCH_KEYS;

    /*
     * Keys come back in the order of their creation, because a key may refer to older ones.
     * Kubernetes deletes an object whose owner is missing.
     */
    if (plan->count > 0) {
        qsort(plan->steps, plan->count, sizeof(*plan->steps), by_creation);
    }
    plan->hold.reverted_keys =
        plan->count - revert_plan_count(plan, REVERT_SKIP) - revert_plan_count(plan, REVERT_DONE);
    plan->hold.reverted_to = plan->target;
    plan->hold.renew_at = ms_clock_now();
    for (size_t done = 0; done < plan->count;) {
        int rc;

        if (!is_write(&plan->steps[done])) {
            done++;
            continue;
        }
        rc = write_some(plan, done, &keys_max, err);
        /* If the lost transaction was applied, the next one fails and finds its steps done. */
        if (has_only_copy && (rc == MS_ETIMEDOUT || rc == MS_EUNAVAILABLE) &&
            !client_has_passed(ms_clock_add_ms(succeeded_at, OUTAGE_MS))) {
            progress_show_keys(plan->progress, "waiting for the cluster", done, plan->count);
            MS_TRY(
                client_pause(plan->client, ms_clock_add_ms(ms_clock_now(), OUTAGE_PAUSE_MS), err));
            continue;
        }
        MS_TRY(rc);
        succeeded_at = ms_clock_now();
        progress_show_keys(plan->progress, "writing", done, plan->count);
    }
    progress_end(plan->progress);
    return check_not_all_skipped(plan, err);
}
