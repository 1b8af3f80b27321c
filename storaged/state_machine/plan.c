/*
 * Computes an operation's changes and result without modifying the store. This step is called
 * planning.
 *
 * As in etcd, the compares of all nested transactions are evaluated first, against the state before
 * the operation. The changes of the chosen branches are then computed in order, and each operation
 * sees the effects of the earlier operations. An operation can be rejected only during planning, so
 * no rollback is ever needed.
 */
#include <assert.h>
#include <string.h>

#include "common/read/range.h"
#include "common/read/read_txn.h"
#include "storaged/state_machine/admission.h"
#include "storaged/state_machine/private.h"

/* Estimated result size per operation, excluding key-value pairs. */
#define RESULT_BYTES 64

static int reject(const struct apply_view *view, enum ms_result_code code)
{
    view->apply->plan.code = code;
    return APPLY_REJECTED;
}

/*
 * Handles the status `rc` of a write to the result buffer. Rejects the operation if the buffer is
 * full, and sets the error text if memory ran out. Returns the status for the caller to pass on.
 */
static int check_write(const struct apply_view *view, int rc)
{
    switch (rc) {
    case MS_EFULL:
        return reject(view, MS_RESULT_RESULT_TOO_LARGE);
    case MS_ENOMEM:
        return ms_err_set(view->err, MS_ENOMEM, 0, "out of memory building a result");
    default:
        return rc;
    }
}

/*
 * Returns the revision that the store would have after the changes that have been computed so far.
 */
static uint64_t planned_revision(const struct apply_view *view)
{
    return view->before.revision + (view->apply->plan.batch_size.operations > 0);
}

/* ---- decoding and size estimation ---- */

enum ms_result_code apply_op_decode(struct apply *apply, const struct ms_command *command)
{
    if (ms_op_decode(command->body, command->body_bytes, &apply->tree) != MS_OK) {
        return MS_RESULT_INVALID;
    }
    return ms_op_check_with_limit(&apply->tree.ops[0], MS_TXN_TREE_MAX);
}

void apply_op_estimate(const struct apply *apply, struct apply_estimate *out)
{
    bool returns_kvs = false; /* true if the result includes key-value pairs */

    *out = (struct apply_estimate){.batch_size = {.operations = 1}};
    for (size_t i = 0; i < apply->tree.op_count; i++) {
        const struct ms_op *op = &apply->tree.ops[i];

        switch (op->kind) {
        case MS_OP_PUT:
            out->is_range = out->is_range || (op->flags & MS_OP_IGNORE_VALUE) != 0;
            /*
             * A put needs two engine operations: the key change and the lease attachment. A put
             * that creates its own lease (MS_OP_OWN_LEASE) needs a third operation for that lease.
             */
            out->batch_size.operations += (op->flags & MS_OP_OWN_LEASE) != 0 ? 3 : 2;
            break;
        case MS_OP_DELETE_RANGE:
            out->batch_size.operations += 2;
            break;
        case MS_OP_RANGE:
            out->is_range = out->is_range || op->get.revision != 0;
            returns_kvs = true;
            break;
        case MS_OP_TXN:
            break;
        }
        out->is_range = out->is_range || op->range.end_bytes > 0;
        returns_kvs = returns_kvs || (op->flags & MS_OP_PREV_KV) != 0;
    }
    for (size_t i = 0; i < apply->tree.compare_count; i++) {
        out->is_range = out->is_range || apply->tree.compares[i].range.end_bytes > 0;
    }
    out->batch_size.bytes =
        returns_kvs ? SESSIONS_BODY_MAX : (apply->tree.op_count + 1) * (size_t)RESULT_BYTES;
}

/* ---- compares ------------------------------------------------------------------------------- */

/*
 * Evaluates the compares of a transaction and its nested transactions, and records the chosen
 * branches.
 */
static int evaluate_compares(const struct apply_view *view, const struct ms_op *op)
{
    const struct ms_kv_reader source = apply_view_source(view);
    struct apply_plan *plan = &view->apply->plan;
    const struct ms_op_list *list;
    bool holds = true;

    if (op->kind != MS_OP_TXN) {
        return MS_OK;
    }
    for (size_t i = 0; i < op->txn.compare_count && holds; i++) {
        const struct ms_compare *compare = &op->txn.compares[i];
        const uint64_t scans = plan->scans;
        const uint64_t keys_scanned = plan->keys_scanned;

        /* Counts are exempt from the scan limit. Only If-Match makes them, once in a request. */
        if (compare->target >= MS_COMPARE_COUNT) {
            plan->scans = 0;
        }
        MS_TRY(ms_compare_read(&source, compare, &holds));
        if (compare->target >= MS_COMPARE_COUNT) {
            plan->scans = scans;
            plan->keys_scanned = keys_scanned;
        }
    }
    plan->taken[plan->taken_count++] = holds;
    list = holds ? &op->txn.success : &op->txn.failure;
    for (size_t i = 0; i < list->count; i++) {
        MS_TRY(evaluate_compares(view, &list->ops[i]));
    }
    return MS_OK;
}

/* ---- put ------------------------------------------------------------------------------------ */

/* Returns the numeric fields of kv without its pointers, which may become invalid. */
static struct ms_kv copy_metadata(const struct ms_kv *kv)
{
    return (struct ms_kv){.value_bytes = kv->value_bytes,
                          .mod_revision = kv->mod_revision,
                          .lease = kv->lease,
                          .sub = kv->sub};
}

/*
 * Describes a put in *effect, and rejects the operation unless the put is possible and admitted.
 * `current` is the key's current version, or NULL if the key does not exist.
 */
static int prepare_put(const struct apply_view *view, const struct ms_op *op,
                       const struct ms_kv *current, struct apply_effect *effect)
{
    const uint64_t revision = view->before.revision + 1;
    enum apply_lease_source source =
        (op->flags & MS_OP_OWN_LEASE) != 0 ? APPLY_LEASE_OWN : APPLY_LEASE_NAMED;
    enum ms_result_code code;

    *effect = (struct apply_effect){
        .op = op,
        .kv = {.key = op->range.key,
               .key_bytes = op->range.key_bytes,
               .value = op->put.value,
               .value_bytes = op->put.value_bytes,
               .create_revision = current == NULL ? revision : current->create_revision,
               .mod_revision = revision,
               .version = current == NULL ? 1 : current->version + 1,
               /*
                * A lease that belongs to this key (MS_OP_OWN_LEASE) has no id yet. The lease is
                * granted later, when the operation's changes are written to the store.
                */
               .lease = (op->flags & MS_OP_OWN_LEASE) != 0 ? 0 : op->put.lease},
        .existed = current != NULL};
    if (current != NULL) {
        effect->old = copy_metadata(current);
        if ((op->flags & MS_OP_IGNORE_LEASE) != 0) {
            effect->kv.lease = current->lease;
            source = APPLY_LEASE_KEPT;
        }
        if ((op->flags & MS_OP_IGNORE_VALUE) != 0) {
            effect->kv.value = current->value;
            effect->kv.value_bytes = current->value_bytes;
        }
    }
    code =
        view->is_replay ? MS_RESULT_OK : apply_admit_put(view->apply, &effect->kv, current, source);
    if (code != MS_RESULT_OK) {
        return reject(view, code);
    }
    return current == NULL && (op->flags & (MS_OP_IGNORE_VALUE | MS_OP_IGNORE_LEASE)) != 0
               ? reject(view, MS_RESULT_KEY_NOT_FOUND)
               : MS_OK;
}

/* Counts the end of a key's own lease, which a change of that key causes. */
static void count_released(struct apply *apply, uint64_t id)
{
    const struct lease *lease = id != 0 ? lease_table_find(apply->lease_table, id) : NULL;

    apply->plan.growth.leases -=
        lease != NULL && lease->is_key_owned && lease->owner == apply->caller.tenant;
}

static void count_put(struct apply *apply, const struct apply_effect *effect)
{
    apply_grow(&apply->plan.growth, &effect->kv, effect->existed ? &effect->old : NULL);
    apply->plan.growth.leases += (effect->op->flags & MS_OP_OWN_LEASE) != 0;
    if (effect->old.lease != effect->kv.lease) {
        count_released(apply, effect->old.lease);
    }
}

/* Adds a prepared put to the plan, which is the list of changes that the operation will make. */
static int add_put(const struct apply_view *view, struct apply_effect *effect)
{
    struct apply_plan *plan = &view->apply->plan;
    int rc = MS_OK;

    if ((effect->op->flags & MS_OP_IGNORE_VALUE) != 0) {
        const size_t offset = plan->kept_values.used;

        rc = ms_result_bytes(&plan->kept_values, effect->kv.value, effect->kv.value_bytes);
        /*
         * until all changes are computed, kv.value holds an offset into plan->kept_values instead
         * of a pointer; see put_kv() in view.c
         */
        effect->kv.value = (const uint8_t *)(uintptr_t)offset;
    }
    if (view->apply->caller.tenant != 0) {
        count_put(view->apply, effect);
    }
    plan->effect_count++;
    plan->batch_size.operations += 2;
    plan->batch_size.bytes += effect->kv.key_bytes + effect->kv.value_bytes;
    return check_write(view, rc);
}

static int plan_put(const struct apply_view *view, const struct ms_op *op)
{
    struct ms_result_writer *bodies = &view->apply->bodies;
    struct apply_effect *effect = &view->apply->plan.effects[view->apply->plan.effect_count];
    struct ms_result_summary summary = {0};
    struct ms_kv kv;
    const struct ms_kv *current = &kv;
    size_t at = 0;
    int rc;

    rc = apply_view_find(view, op->range.key, op->range.key_bytes,
                         (op->flags & (MS_OP_PREV_KV | MS_OP_IGNORE_VALUE)) != 0, &kv);
    if (rc == MS_ENOENT) {
        current = NULL;
    } else if (rc != MS_OK) {
        return rc;
    }
    MS_TRY(prepare_put(view, op, current, effect));
    MS_TRY(check_write(view, ms_result_begin(bodies, MS_OP_PUT, &at)));
    if (current != NULL && (op->flags & MS_OP_PREV_KV) != 0) {
        summary.flags = MS_OP_RESULT_PREV_KV;
        MS_TRY(check_write(view, ms_result_kv(bodies, current)));
    }
    MS_TRY(add_put(view, effect));
    summary.revision = planned_revision(view);
    ms_result_end(bodies, at, &summary);
    return MS_OK;
}

/* ---- delete range --------------------------------------------------------------------------- */

struct delete_scan {
    const struct apply_view *view;
    bool returns_kvs;
    bool makes_space; /* true if it counts for the quota of other operations in the transaction */
    size_t keys;
    size_t bytes;
    int rc;
};

static bool on_delete(void *ctx, const struct ms_kv *kv)
{
    struct delete_scan *delete_scan = ctx;

    delete_scan->keys++;
    delete_scan->bytes += kv->key_bytes;
    if (delete_scan->makes_space) {
        delete_scan->view->apply->plan.growth.bytes -= (int64_t)tenant_usage_bytes_of(kv);
        delete_scan->view->apply->plan.growth.keys--;
        count_released(delete_scan->view->apply, kv->lease);
    }
    if (delete_scan->returns_kvs) {
        delete_scan->rc =
            check_write(delete_scan->view, ms_result_kv(&delete_scan->view->apply->bodies, kv));
    }
    return delete_scan->rc == MS_OK;
}

static int find_deleted(const struct apply_view *view, const struct ms_op *op,
                        struct delete_scan *delete_scan, struct apply_effect *effect)
{
    struct ms_kv kv;
    int rc;

    if (!ms_key_range_is_single(&op->range)) {
        MS_TRY(apply_view_scan(view, &op->range,
                               !delete_scan->returns_kvs && !delete_scan->makes_space, on_delete,
                               delete_scan));
        return delete_scan->rc;
    }
    rc = apply_view_find(view, op->range.key, op->range.key_bytes, delete_scan->returns_kvs, &kv);
    if (rc == MS_ENOENT) {
        return MS_OK;
    }
    MS_TRY(rc);
    effect->existed = true;
    effect->old = copy_metadata(&kv);
    (void)on_delete(delete_scan, &kv);
    return delete_scan->rc;
}

static int plan_delete(const struct apply_view *view, const struct ms_op *op)
{
    struct apply_plan *plan = &view->apply->plan;
    struct ms_result_writer *bodies = &view->apply->bodies;
    struct delete_scan delete_scan = {.view = view,
                                      .returns_kvs = (op->flags & MS_OP_PREV_KV) != 0,
                                      .makes_space = view->apply->caller.tenant != 0 &&
                                                     view->apply->tree.op_count > 1,
                                      .rc = MS_OK};
    struct apply_effect effect = {.op = op};
    size_t at = 0;

    MS_TRY(check_write(view, ms_result_begin(bodies, MS_OP_DELETE_RANGE, &at)));
    MS_TRY(find_deleted(view, op, &delete_scan, &effect));
    if (delete_scan.keys > 0) {
        effect.deleted = delete_scan.keys;
        plan->effects[plan->effect_count++] = effect;
        plan->batch_size.operations += 2 * delete_scan.keys;
        plan->batch_size.bytes += delete_scan.bytes;
    }
    ms_result_end(
        bodies, at,
        &(struct ms_result_summary){.revision = planned_revision(view),
                                    .keys = delete_scan.keys,
                                    .count = delete_scan.returns_kvs ? delete_scan.keys : 0});
    return MS_OK;
}

/* ---- range ---------------------------------------------------------------------------------- */

static int append_kv(void *ctx, const struct ms_kv *kv)
{
    const struct apply_view *view = ctx;

    return check_write(view, ms_result_kv(&view->apply->bodies, kv));
}

static int plan_range(const struct apply_view *view, const struct ms_op *op)
{
    const struct ms_kv_reader source = apply_view_source(view);
    struct ms_result_writer *bodies = &view->apply->bodies;
    struct ms_range_summary found;
    size_t at = 0;

    if (op->get.revision > view->before.revision) {
        return reject(view, MS_RESULT_FUTURE_REVISION);
    }
    if (op->get.revision != 0 && op->get.revision < view->before.compact_revision) {
        return reject(view, MS_RESULT_COMPACTED);
    }
    MS_TRY(check_write(view, ms_result_begin(bodies, MS_OP_RANGE, &at)));
    MS_TRY(ms_range_read(&source, op, append_kv, (void *)(uintptr_t)view, &found));
    ms_result_end(bodies, at,
                  &(struct ms_result_summary){.flags = found.more ? MS_OP_RESULT_MORE : 0,
                                              .revision = planned_revision(view),
                                              .keys = found.count,
                                              .count = found.emitted});
    return MS_OK;
}

/* ---- transactions and dispatch ---- */

static int plan_op(const struct apply_view *view, const struct ms_op *op, size_t *decided);

static int plan_txn(const struct apply_view *view, const struct ms_op *op, size_t *decided)
{
    struct ms_result_writer *bodies = &view->apply->bodies;
    bool taken = view->apply->plan.taken[(*decided)++];
    const struct ms_op_list *list = taken ? &op->txn.success : &op->txn.failure;
    size_t at = 0;

    MS_TRY(check_write(view, ms_result_begin(bodies, MS_OP_TXN, &at)));
    for (size_t i = 0; i < list->count; i++) {
        MS_TRY(plan_op(view, &list->ops[i], decided));
    }
    ms_result_end(bodies, at,
                  &(struct ms_result_summary){.flags = taken ? MS_OP_RESULT_SUCCEEDED : 0,
                                              .revision = planned_revision(view),
                                              .count = list->count});
    return MS_OK;
}

static int plan_op(const struct apply_view *view, const struct ms_op *op, size_t *decided)
{
    switch (op->kind) {
    case MS_OP_PUT:
        return plan_put(view, op);
    case MS_OP_DELETE_RANGE:
        return plan_delete(view, op);
    case MS_OP_RANGE:
        return plan_range(view, op);
    case MS_OP_TXN:
        return plan_txn(view, op, decided);
    }
    return reject(view, MS_RESULT_INVALID);
}

static void reset(struct apply_plan *plan)
{
    plan->code = MS_RESULT_OK;
    plan->effect_count = 0;
    plan->index.count = 0;
    plan->batch_size = (struct engine_batch_size){0};
    plan->growth = (struct apply_growth){0};
    plan->kept_values.used = 0;
    plan->kept_values.limit = MS_RESULT_BODY_MAX;
    plan->scans = 0;
    plan->keys_scanned = 0;
    plan->taken_count = 0;
}

int apply_plan_op(const struct apply_view *view)
{
    struct apply *apply = view->apply;
    struct apply_plan *plan = &apply->plan;
    const struct ms_op *root = &apply->tree.ops[0];
    size_t begin = apply->bodies.used;
    size_t decided = 0;
    int rc;

    reset(plan);
    apply->bodies.limit = begin + MS_RESULT_BODY_MAX;
    MS_TRY_GOTO(fail, evaluate_compares(view, root));
    MS_TRY_GOTO(fail, plan_op(view, root, &decided));
    assert(decided == plan->taken_count);
    plan->code = view->is_replay ? MS_RESULT_OK : apply_admit_growth(apply, &plan->growth);
    MS_TRY_GOTO(fail, plan->code == MS_RESULT_OK ? MS_OK : APPLY_REJECTED);
    for (size_t i = 0; i < plan->effect_count; i++) {
        struct apply_effect *effect = &plan->effects[i];

        if (effect->op->kind == MS_OP_PUT && (effect->op->flags & MS_OP_IGNORE_VALUE) != 0) {
            effect->kv.value = plan->kept_values.data + (uintptr_t)effect->kv.value;
        }
    }
    return MS_OK;

fail:
    apply->bodies.used = begin;
    return rc == APPLY_REJECTED ? MS_OK : rc;
}
