/*
 * Writes the precomputed changes of an operation, called its plan, in a single revision.
 * Sub-revisions are assigned in the order of the operations. Within a range delete, they are
 * assigned in key order.
 */
#include <assert.h>
#include <string.h>

#include "common/read/range.h"
#include "storaged/state_machine/private.h"

/* Progress of writing an operation's precomputed changes to the engine. */
struct execution {
    struct apply_step *step;
    uint64_t revision; /* the revision being created */
    uint32_t sub;      /* sub-revision of the next change */
};

static int change(struct execution *execution, const struct ms_kv *kv, bool tombstone,
                  const struct ms_kv *old)
{
    const struct engine_change change = {
        .kv = *kv, .sub = execution->sub++, .tombstone = tombstone};

    return apply_change(execution->step, &change, old);
}

static int do_put(struct execution *execution, const struct apply_effect *effect)
{
    struct ms_kv kv = effect->kv;

    if ((effect->op->flags & MS_OP_OWN_LEASE) != 0) {
        MS_TRY(apply_grant_key_lease(execution->step, effect->op->put.lease, &kv.lease));
    }
    return change(execution, &kv, false, effect->existed ? &effect->old : NULL);
}

static int delete_key(struct execution *execution, const struct ms_kv *old)
{
    const struct ms_kv deleted_kv = {
        .key = old->key, .key_bytes = old->key_bytes, .mod_revision = execution->revision};

    return change(execution, &deleted_kv, true, old);
}

/* ---- range deletes ---- */

/*
 * Keys to be deleted are collected in the scratch buffer. Each key is stored there as this header,
 * followed by the key's bytes.
 */
struct key_header {
    uint64_t lease;
    uint64_t mod_revision;
    uint32_t sub;
    uint32_t key_bytes;
    uint64_t value_bytes;
};

struct key_batch {
    struct apply_plan *plan;
    size_t earlier_effects; /* number of the operation's changes that precede this range delete */
    uint64_t lease;         /* if not 0, only the keys attached to this lease are collected */
    uint64_t wanted;        /* number of keys that remain to be collected */
    uint8_t *keys;          /* buffer of APPLY_KEYS_BYTES */
    size_t used;
    bool full;
};

static bool collect_key(void *ctx, const struct ms_kv *kv)
{
    const struct key_header key_header = {.lease = kv->lease,
                                          .mod_revision = kv->mod_revision,
                                          .sub = kv->sub,
                                          .key_bytes = (uint32_t)kv->key_bytes,
                                          .value_bytes = kv->value_bytes};
    struct key_batch *key_batch = ctx;

    if (key_batch->lease != 0 ? kv->lease != key_batch->lease
                              : apply_plan_changes_key(key_batch->plan, key_batch->earlier_effects,
                                                       kv->key, kv->key_bytes)) {
        return true;
    }
    if (APPLY_KEYS_BYTES - key_batch->used < sizeof(key_header) + kv->key_bytes) {
        key_batch->full = true;
        return false;
    }
    memcpy(key_batch->keys + key_batch->used, &key_header, sizeof(key_header));
    memcpy(key_batch->keys + key_batch->used + sizeof(key_header), kv->key, kv->key_bytes);
    key_batch->used += sizeof(key_header) + kv->key_bytes;
    return --key_batch->wanted > 0;
}

/*
 * Deletes the keys that were collected in the scratch buffer, and sets *last to the last key
 * deleted.
 */
static int delete_collected(struct execution *execution, const struct key_batch *key_batch,
                            struct ms_kv *last)
{
    for (size_t at = 0; at < key_batch->used;) {
        struct key_header key_header;

        memcpy(&key_header, key_batch->keys + at, sizeof(key_header));
        *last = (struct ms_kv){.key = key_batch->keys + at + sizeof(key_header),
                               .key_bytes = key_header.key_bytes,
                               .value_bytes = key_header.value_bytes,
                               .lease = key_header.lease,
                               .mod_revision = key_header.mod_revision,
                               .sub = key_header.sub};
        at += sizeof(key_header) + key_header.key_bytes;
        MS_TRY(delete_key(execution, last));
    }
    return MS_OK;
}

/*
 * Deletes the keys that are within `bounds` and match the filter in key_batch. The scan sees the
 * state as of the last engine commit. Keys are collected and deleted one buffer at a time, so that
 * memory use is bounded.
 */
static int delete_selected(struct execution *execution, struct ms_scan bounds,
                           struct key_batch *key_batch)
{
    struct apply_step *step = execution->step;
    uint8_t from[MS_KEY_BYTES_MAX];

    bounds.without_values = true;
    do {
        struct ms_kv last = {0};

        key_batch->used = 0;
        key_batch->full = false;
        MS_TRY(engine_range(step->apply->engine, &bounds, collect_key, key_batch, step->err));
        MS_TRY(delete_collected(execution, key_batch, &last));
        if (key_batch->full) {
            memcpy(from, last.key, last.key_bytes);
            bounds.from = from;
            bounds.from_bytes = last.key_bytes;
            bounds.after = true;
        }
    } while (key_batch->full);
    return MS_OK;
}

/*
 * Deletes the stored keys in a range. The current operation cannot have added a key to this range,
 * because an operation is invalid if it both puts a key and deletes a range that contains the key.
 */
static int delete_range(struct execution *execution, const struct apply_effect *effect,
                        size_t earlier_effects)
{
    struct apply *apply = execution->step->apply;
    struct key_batch key_batch = {.plan = &apply->plan,
                                  .earlier_effects = earlier_effects,
                                  .wanted = effect->deleted,
                                  .keys = apply->keys};
    struct ms_scan bounds;

    if (!ms_range_bounds(&effect->op->range, &bounds)) {
        return MS_OK;
    }
    MS_TRY(delete_selected(execution, bounds, &key_batch));
    assert(key_batch.wanted == 0);
    return MS_OK;
}

int apply_delete_leased_keys(struct apply_step *step, const struct ms_scan *bounds, uint64_t count)
{
    struct execution execution = {.step = step, .revision = step->meta->revision + 1};
    struct key_batch key_batch = {
        .lease = step->command->lease.lease, .wanted = count, .keys = step->apply->keys};

    MS_TRY(delete_selected(&execution, *bounds, &key_batch));
    if (key_batch.wanted > 0) {
        return ms_err_set(
            step->err, MS_ECORRUPT, 0, "%llu keys that are attached to lease %llx are missing",
            (unsigned long long)key_batch.wanted, (unsigned long long)key_batch.lease);
    }
    return MS_OK;
}

static int do_delete(struct execution *execution, const struct apply_effect *effect,
                     size_t earlier_effects)
{
    struct ms_kv old = effect->old;

    if (!ms_key_range_is_single(&effect->op->range)) {
        return delete_range(execution, effect, earlier_effects);
    }
    old.key = effect->op->range.key;
    old.key_bytes = effect->op->range.key_bytes;
    return delete_key(execution, &old);
}

int apply_execute_plan(struct apply_step *step)
{
    const struct apply_plan *plan = &step->apply->plan;
    struct execution execution = {.step = step, .revision = step->meta->revision + 1};

    assert(plan->code == MS_RESULT_OK);
    for (size_t i = 0; i < plan->effect_count; i++) {
        const struct apply_effect *effect = &plan->effects[i];

        MS_TRY(effect->op->kind == MS_OP_PUT ? do_put(&execution, effect)
                                             : do_delete(&execution, effect, i));
    }
    if (plan->effect_count > 0) {
        step->meta->revision = execution.revision;
        step->outcome.flags |= OUTCOME_WROTE;
    }
    return MS_OK;
}
