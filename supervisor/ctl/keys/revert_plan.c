#include "supervisor/ctl/keys/revert_plan.h"

#include <inttypes.h>
#include <sodium.h>
#include <stdlib.h>
#include <sys/param.h>

#include "common/base/ascii.h"
#include "common/base/le.h"
#include "common/kv/op.h"
#include "supervisor/ctl/client/lease.h"
#include "supervisor/ctl/client/trial.h"

/* The limits of one transaction, which are within a node's default limits. */
#define BATCH_KEYS  ((size_t)MS_TXN_OPS_DEFAULT)
#define BATCH_BYTES ((size_t)1 << 20)

/* ---- old versions ---- */

struct loader {
    struct revert_step *steps; /* The steps of the current requests. */
    size_t size_bytes;
    struct ms_err *err;
    int status;
};

static int keep_version(struct loader *loader, struct record *wanted,
                        const struct v3_range_response *response)
{
    wanted->is_deletion = response->kvs.count == 0;
    if (!wanted->is_deletion) {
        const struct v3_key_value *kv = response->kvs.items;

        wanted->create_revision = (uint64_t)kv->create_revision;
        wanted->mod_revision = (uint64_t)kv->mod_revision;
        wanted->version = (uint64_t)kv->version;
        wanted->lease = (uint64_t)kv->lease;
        MS_TRY(record_copy_bytes(&wanted->value, kv->value, loader->err));
    }
    return client_history_charge(&loader->size_bytes, wanted, loader->err);
}

static void on_version(void *ctx, size_t index, const void *response)
{
    struct loader *loader = ctx;
    const int rc = keep_version(loader, &loader->steps[index].wanted, response);

    if (rc != MS_OK) {
        loader->status = rc;
    }
}

/* A watch could deliver the old versions too, but all those of a range delete in one message. */
static int load_versions(struct revert_plan *plan, uint64_t revision, struct ms_err *err)
{
    struct loader loader = {.err = err};

    for (size_t done = 0; done < plan->changes.count; done += BATCH_KEYS) {
        const size_t count = MIN(plan->changes.count - done, BATCH_KEYS);
        struct v3_range_request requests[BATCH_KEYS];

        loader.steps = &plan->steps[done];
        for (size_t i = 0; i < count; i++) {
            requests[i] = (struct v3_range_request){.key = plan->changes.at[done + i].key,
                                                    .revision = (int64_t)revision};
            MS_TRY(record_copy_bytes(&loader.steps[i].wanted.key, requests[i].key, err));
        }
        MS_TRY(client_invoke_all(plan->history.client, V3_CALL_RANGE, requests, count, on_version,
                                 &loader, err));
        MS_TRY(loader.status);
        progress_show_keys(plan->progress, "reading", done, plan->changes.count);
    }
    return MS_OK;
}

typedef int lost_lease_fn(struct revert_step *step, struct ms_err *err);

/* Calls `visit` for each step whose old version has a lease that no longer exists. */
static int find_lost_leases(struct revert_plan *plan, lost_lease_fn *visit, struct ms_err *err)
{
    uint64_t lease = 0;
    uint64_t ttl_s = 0;

    for (size_t i = 0; i < plan->changes.count; i++) {
        struct revert_step *step = &plan->steps[i];

        if (step->wanted.lease != 0 && step->wanted.lease != lease) {
            lease = step->wanted.lease;
            MS_TRY(client_lease_get_ttl(plan->history.client, lease, &ttl_s, err));
            progress_show_keys(plan->progress, "checking leases", i, plan->changes.count);
        }
        if (step->wanted.lease != 0 && ttl_s == 0) {
            MS_TRY(visit(step, err));
        }
    }
    return MS_OK;
}

static int detach_lease(struct revert_step *step, struct ms_err *err)
{
    (void)err;
    step->has_lost_lease = true;
    step->wanted.lease = 0;
    return MS_OK;
}

/* ---- actions ---- */

static bool is_equivalent(const struct record *a, const struct record *b)
{
    return a->is_deletion == b->is_deletion && a->lease == b->lease &&
           ms_bytes_equal(a->value, b->value);
}

static bool is_write(const struct revert_step *step)
{
    return step->action < REVERT_SKIP;
}

/* Chooses a step's action, given the latest change of its key. */
static void decide(const struct revert_plan *plan, struct revert_step *step,
                   const struct record *latest)
{
    step->changed_at = latest->mod_revision;
    if (is_equivalent(latest, &step->wanted)) {
        step->action = REVERT_NONE;
    } else if (step->has_lost_lease && !plan->drops_lost_leases) {
        step->action = REVERT_SKIP;
    } else if (!is_equivalent(latest, &plan->changes.at[step - plan->steps])) {
        step->action = REVERT_CONFLICT;
    } else if (step->wanted.is_deletion) {
        step->action = REVERT_DELETE;
    } else {
        step->action = latest->is_deletion ? REVERT_CREATE : REVERT_UPDATE;
    }
}

static int compare_key(const void *key, const void *step)
{
    return ms_bytes_compare(*(const struct ms_bytes *)key,
                            ((const struct revert_step *)step)->wanted.key);
}

static struct revert_step *find_step(const struct revert_plan *plan, struct ms_bytes key)
{
    return bsearch(&key, plan->steps, plan->changes.count, sizeof(*plan->steps), compare_key);
}

/* Whoever wrote the key must not be able to send control sequences to the operator's terminal. */
static int conflict(struct ms_bytes key, const char *verb, uint64_t revision, const char *ending,
                    struct ms_err *err)
{
    char shown[200];

    return ms_err_set(err, MS_EBUSY, 0, "%s %s at revision %" PRIu64 "%s",
                      ms_ascii_copy(shown, sizeof(shown), key, '?'), verb, revision, ending);
}

static int on_change_before_preview(void *ctx, const struct record *change, struct ms_err *err)
{
    struct revert_step *step = find_step(ctx, change->key);

    (void)err;
    if (step != NULL) {
        decide(ctx, step, change);
    }
    return MS_OK;
}

static int on_change_after_preview(void *ctx, const struct record *change, struct ms_err *err)
{
    const struct revert_plan *plan = ctx;
    struct revert_step *step = find_step(plan, change->key);

    if (step != NULL && is_write(step) && is_equivalent(change, &step->wanted)) {
        step->action = REVERT_NONE; /* An earlier run has made this write. */
    } else if (step != NULL || plan->covers_all_keys) {
        return conflict(change->key, change->is_deletion ? "was deleted" : "was written",
                        change->mod_revision, ", after the preview", err);
    }
    return MS_OK;
}

int revert_plan_build(struct revert_plan *plan, uint64_t preview, struct ms_err *err)
{
    const struct v3_range_request old = {.key = query_first_key(&plan->history.keys),
                                         .revision = (int64_t)(plan->history.first - 1),
                                         .count_only = true};

    /* A watch may start at the compact revision, although the state before it is gone. */
    MS_TRY(client_invoke(plan->history.client, CLIENT_IDEMPOTENT, V3_CALL_RANGE, &old, err));
    MS_TRY(client_history_latest(&plan->history, true, &plan->changes, err));
    plan->steps = calloc(plan->changes.count + 1, sizeof(*plan->steps));
    if (plan->steps == NULL) {
        return ms_err_set(err, MS_ENOMEM, 0, "out of memory");
    }
    MS_TRY(load_versions(plan, (uint64_t)old.revision, err));
    MS_TRY(find_lost_leases(plan, detach_lease, err));
    for (size_t i = 0; i < plan->changes.count; i++) {
        decide(plan, &plan->steps[i], &plan->changes.at[i]);
    }
    plan->history.last = preview;
    MS_TRY(client_history_replay(&plan->history, on_change_before_preview, plan, err));
    for (size_t i = 0; i < plan->changes.count; i++) {
        if (plan->steps[i].action == REVERT_CONFLICT) {
            return conflict(plan->steps[i].wanted.key, "changed again", plan->steps[i].changed_at,
                            "; undo that first, or use revert to discard it", err);
        }
    }
    return MS_OK;
}

/* The hash is cryptographic, because other users choose the keys and the ids of leases. */
uint64_t revert_plan_fingerprint(const struct revert_plan *plan)
{
    uint8_t digest[crypto_hash_sha256_BYTES];
    crypto_hash_sha256_state state;

    (void)crypto_hash_sha256_init(&state);
    for (size_t i = 0; i < plan->changes.count; i++) {
        const struct revert_step *step = &plan->steps[i];
        const struct record *wanted = &step->wanted;
        const uint64_t numbers[] = {step->action, wanted->mod_revision, wanted->lease,
                                    wanted->key.len_bytes};

        if (step->action != REVERT_NONE) {
            (void)crypto_hash_sha256_update(&state, (const uint8_t *)numbers, sizeof(numbers));
            (void)crypto_hash_sha256_update(&state, wanted->key.data, wanted->key.len_bytes);
        }
    }
    (void)crypto_hash_sha256_final(&state, digest);
    return ms_le_get_u64(digest);
}

/* ---- writes ---- */

struct transaction {
    size_t count;
    struct v3_compare compares[BATCH_KEYS];
    struct v3_request_op operations[BATCH_KEYS];
    struct v3_put_request puts[BATCH_KEYS];
    struct v3_delete_range_request deletes[BATCH_KEYS];
};

static void add_write(struct transaction *txn, const struct revert_step *step)
{
    const struct record *wanted = &step->wanted;
    const size_t i = txn->count++;

    txn->compares[i] =
        message_compare_revision(wanted->key, step->action == REVERT_CREATE ? 0 : step->changed_at);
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

/* Fills *txn with the writes from the step `next` on. Returns the first step that is left. */
static size_t fill(struct transaction *txn, const struct revert_plan *plan, size_t next,
                   size_t keys_max)
{
    size_t size_bytes = 0;

    for (txn->count = 0; next < plan->changes.count && txn->count < keys_max; next++) {
        const struct revert_step *step = &plan->steps[next];

        if (is_write(step)) {
            size_bytes += 2 * step->wanted.key.len_bytes + step->wanted.value.len_bytes;
            if (txn->count > 0 && size_bytes > BATCH_BYTES) {
                break;
            }
            add_write(txn, step);
        }
    }
    return next;
}

static int send_writes(struct revert_plan *plan, struct transaction *txn, struct ms_err *err)
{
    const struct v3_txn_request request = {.compare = {txn->compares, txn->count},
                                           .success = {txn->operations, txn->count}};
    const int rc = client_invoke(plan->history.client, CLIENT_ONCE, V3_CALL_TXN, &request, err);
    const struct v3_txn_response *response;

    if (rc == MS_ENOENT && message_error_has(err, "lease not found")) {
        return ms_err_set(err, MS_EBUSY, 0, "a lease has ended after the preview");
    }
    MS_TRY(rc);
    response = plan->history.client->response.fields;
    if (!response->succeeded) {
        return ms_err_set(err, MS_EBUSY, 0, "a key was changed after the preview");
    }
    plan->written += txn->count;
    plan->revision = message_header_revision(response->header);
    return MS_OK;
}

static int write_all(struct revert_plan *plan, struct ms_err *err)
{
    size_t keys_max = BATCH_KEYS;
    struct transaction txn;

    for (size_t done = 0; done < plan->changes.count;) {
        const size_t next = fill(&txn, plan, done, keys_max);
        const int rc = txn.count > 0 ? send_writes(plan, &txn, err) : MS_OK;

        if (txn.count > 1 && client_txn_is_too_large(rc, err)) {
            keys_max = txn.count / 2; /* The node has lower limits than the default. */
            continue;
        }
        MS_TRY(rc);
        done = next;
        progress_show_keys(plan->progress, "writing", done, plan->changes.count);
    }
    progress_end(plan->progress);
    return MS_OK;
}

int revert_plan_try(struct revert_plan *plan, struct ms_err *err)
{
    struct client_trial trial = {.client = plan->history.client, .compares_keys = true};
    int rc;

    for (size_t i = 0; i < plan->changes.count; i++) {
        if (is_write(&plan->steps[i])) {
            MS_TRY_GOTO(out, client_trial_add(&trial, &plan->steps[i].wanted, 0, err));
            progress_show_keys(plan->progress, "checking", i, plan->changes.count);
        }
    }
    rc = client_trial_finish(&trial, err);
out:
    progress_end(plan->progress);
    client_trial_fini(&trial);
    return rc;
}

static int on_lease_lost_after_preview(struct revert_step *step, struct ms_err *err)
{
    return ms_err_set(err, MS_EBUSY, 0, "lease %016" PRIx64 " has ended after the preview",
                      step->wanted.lease);
}

int revert_plan_apply(struct revert_plan *plan, struct ms_err *err)
{
    MS_TRY(find_lost_leases(plan, on_lease_lost_after_preview, err));
    MS_TRY(client_history_extend(&plan->history, err));
    MS_TRY(client_history_replay(&plan->history, on_change_after_preview, plan, err));
    plan->revision = plan->history.last;
    return write_all(plan, err);
}

void revert_plan_fini(struct revert_plan *plan)
{
    for (size_t i = 0; plan->steps != NULL && i < plan->changes.count; i++) {
        record_fini(&plan->steps[i].wanted);
    }
    free(plan->steps);
    records_fini(&plan->changes);
}
