/*
 * Provides the view of the keys that an operation sees while its plan (the list of changes that it
 * will make) is being computed. The view consists of the stored keys, minus the planned deletes,
 * plus the planned puts. The order of puts and deletes does not matter, because ms_op_check()
 * rejects an operation that puts and deletes the same key.
 *
 * A plan is also computed when a client retries an operation whose result was too large to store.
 * To rebuild that result, the view shows the stored keys as they were just before the operation
 * first ran.
 */
#include <assert.h>
#include <string.h>

#include "common/read/range.h"
#include "storaged/state_machine/private.h"

/* ---- stored state ---- */

static int find_before(const struct apply_view *view, const uint8_t *key, size_t key_bytes,
                       bool needs_value, struct ms_kv *out)
{
    struct engine *engine = view->apply->engine;

    if (!view->in_batch) {
        return engine_get(engine, key, key_bytes, view->at, out, view->err);
    }
    return needs_value ? engine_find(engine, key, key_bytes, out, view->err)
                       : engine_find_without_value(engine, key, key_bytes, out, view->err);
}

/* ---- stored state with planned effects ---- */

static const struct apply_effect *effect_at(const struct apply_plan *plan,
                                            const struct apply_effect_list *list, size_t at)
{
    return &plan->effects[list->positions[at]];
}

/*
 * Returns the number of effects (pending puts and deletes) in the list whose key range starts
 * before `key`. If `inclusive` is true, a range that starts exactly at `key` is counted too.
 */
static size_t count_before(const struct apply_plan *plan, const struct apply_effect_list *list,
                           const uint8_t *key, size_t key_bytes, bool inclusive)
{
    size_t low = 0;
    size_t high = list->count;

    while (low < high) {
        const size_t middle = low + (high - low) / 2;
        const struct ms_key_range *range = &effect_at(plan, list, middle)->op->range;
        const int order = ms_key_compare(range->key, range->key_bytes, key, key_bytes);

        if (order < 0 || (order == 0 && inclusive)) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

static bool ends_within(const struct ms_key_range *inner, const struct ms_key_range *outer)
{
    return ms_key_range_is_open(outer) ||
           (!ms_key_range_is_open(inner) &&
            ms_key_compare(inner->end, inner->end_bytes, outer->end, outer->end_bytes) <= 0);
}

/*
 * Adds the next pending change in plan->effects to plan->index, which is used to look up changes by
 * key. If the new change is a range delete, it replaces any indexed range deletes that lie inside
 * its range.
 *
 * The opposite case cannot occur. A delete inside an already deleted range finds no keys, so it is
 * never added to the plan.
 */
static void index_next_effect(struct apply_plan *plan)
{
    struct apply_effect_index *index = &plan->index;
    const struct ms_key_range *range = &plan->effects[index->count].op->range;
    const bool is_single = ms_key_range_is_single(range);
    struct apply_effect_list *list = is_single ? &index->keys : &index->ranges;
    const size_t at = count_before(plan, list, range->key, range->key_bytes, false);
    size_t kept = at;

    while (!is_single && kept < list->count &&
           ends_within(&effect_at(plan, list, kept)->op->range, range)) {
        kept++;
    }
    /*
     * Shifting the array is cheap enough. Even in the largest transaction, a shift costs less than
     * looking up one key in the storage engine.
     */
    memmove(&list->positions[at + 1], &list->positions[kept],
            (list->count - kept) * sizeof(list->positions[0]));
    list->count = at + 1 + (list->count - kept);
    list->positions[at] = (uint16_t)index->count++;
}

/*
 * Updates plan->index, the lookup index of the planned changes (effects), so that it covers exactly
 * the first effect_count changes.
 */
static void update_index(struct apply_plan *plan, size_t effect_count)
{
    struct apply_effect_index *index = &plan->index;

    if (index->count == 0 || index->count > effect_count) {
        index->count = 0;
        index->keys.count = 0;
        index->ranges.count = 0;
    }
    while (index->count < effect_count) {
        index_next_effect(plan);
    }
}

/* Returns the planned change (effect) in `list` that covers a key, or NULL if there is none. */
static const struct apply_effect *find_in(const struct apply_plan *plan,
                                          const struct apply_effect_list *list, const uint8_t *key,
                                          size_t key_bytes)
{
    const size_t count = count_before(plan, list, key, key_bytes, true);
    const struct apply_effect *last = count > 0 ? effect_at(plan, list, count - 1) : NULL;

    return last != NULL && ms_key_range_has(&last->op->range, key, key_bytes) ? last : NULL;
}

/*
 * Searches the first effect_count planned changes (effects) for a put or delete that affects `key`.
 * Returns that change, or NULL.
 */
static const struct apply_effect *find_effect(struct apply_plan *plan, size_t effect_count,
                                              const uint8_t *key, size_t key_bytes)
{
    const struct apply_effect *effect;

    if (effect_count == 0) {
        return NULL;
    }
    update_index(plan, effect_count);
    effect = find_in(plan, &plan->index.keys, key, key_bytes);
    return effect != NULL ? effect : find_in(plan, &plan->index.ranges, key, key_bytes);
}

bool apply_plan_changes_key(struct apply_plan *plan, size_t effect_count, const uint8_t *key,
                            size_t key_bytes)
{
    return find_effect(plan, effect_count, key, key_bytes) != NULL;
}

/* Returns the key-value pair that one of the operation's pending puts will store. */
static struct ms_kv put_kv(const struct apply_view *view, const struct apply_effect *effect)
{
    struct ms_kv kv = effect->kv;

    if ((effect->op->flags & MS_OP_IGNORE_VALUE) != 0) {
        /*
         * Convert kv.value from an offset into the buffer kept_values to a pointer. An offset was
         * stored because that buffer may be reallocated while the operation's changes are being
         * computed.
         */
        kv.value = view->apply->plan.kept_values.data + (uintptr_t)kv.value;
    }
    return kv;
}

int apply_view_find(const struct apply_view *view, const uint8_t *key, size_t key_bytes,
                    bool needs_value, struct ms_kv *out)
{
    struct apply_plan *plan = &view->apply->plan;
    const struct apply_effect *effect = find_effect(plan, plan->effect_count, key, key_bytes);

    if (effect == NULL) {
        return find_before(view, key, key_bytes, needs_value, out);
    }
    if (effect->op->kind != MS_OP_PUT) {
        return MS_ENOENT;
    }
    *out = put_kv(view, effect);
    return MS_OK;
}

/* A scan that merges the puts in apply->plan with the stored keys. */
struct merge {
    const struct apply_view *view;
    /*
     * The keys that remain to be visited are at positions [next, end) of plan->index.keys. All of
     * them are in the scanned range.
     */
    size_t next;
    size_t end;
    ms_kv_visit *visit;
    void *ctx;
    bool ended;
};

/*
 * Passes the operation's planned puts to the visitor in key order, up to and including last->key.
 * If `last` is NULL, passes all remaining puts. Sets *same if the operation has a put or a
 * single-key delete for last->key. Returns false if the visitor ended the scan.
 */
static bool visit_puts(struct merge *merge, const struct ms_kv *last, bool *same)
{
    const struct apply_plan *plan = &merge->view->apply->plan;

    for (; merge->next < merge->end && !merge->ended; merge->next++) {
        const struct apply_effect *effect = effect_at(plan, &plan->index.keys, merge->next);
        const struct ms_key_range *range = &effect->op->range;
        int order = last == NULL
                        ? -1
                        : ms_key_compare(range->key, range->key_bytes, last->key, last->key_bytes);

        if (order > 0) {
            break;
        }
        *same = order == 0;
        if (effect->op->kind == MS_OP_PUT) {
            const struct ms_kv kv = put_kv(merge->view, effect);

            merge->ended = !merge->visit(merge->ctx, &kv);
        }
    }
    return !merge->ended;
}

static bool merge_stored_key(void *ctx, const struct ms_kv *kv)
{
    struct merge *merge = ctx;
    const struct apply_plan *plan = &merge->view->apply->plan;
    bool same = false;

    if (!visit_puts(merge, kv, &same)) {
        return false;
    }
    if (same || find_in(plan, &plan->index.ranges, kv->key, kv->key_bytes) != NULL) {
        return true;
    }
    merge->ended = !merge->visit(merge->ctx, kv);
    return !merge->ended;
}

struct key_counter {
    struct apply *apply;
    ms_kv_visit *visit;
    void *ctx;
};

static bool count_key(void *ctx, const struct ms_kv *kv)
{
    const struct key_counter *key_counter = ctx;

    key_counter->apply->keys_visited++;
    if (kv->mod_revision == 0) {
        return true;
    }
    key_counter->apply->plan.keys_scanned++;
    return key_counter->visit(key_counter->ctx, kv);
}

static int scan_engine(const struct apply_view *view, const struct ms_scan *range,
                       ms_kv_visit *visit, void *ctx)
{
    struct key_counter key_counter = {.apply = view->apply, .visit = visit, .ctx = ctx};
    struct apply_plan *plan = &view->apply->plan;
    struct ms_scan all = *range;
    uint64_t skipped_keys = 0;

    if (plan->scans++ >= APPLY_UNLIMITED_SCANS && plan->keys_scanned >= APPLY_SCANNED_KEYS_MAX) {
        plan->code = MS_RESULT_TOO_MANY_OPS;
        return APPLY_REJECTED;
    }
    all.include_deleted = true;
    all.skipped_keys = range->skipped_keys != NULL ? &skipped_keys : NULL;
    MS_TRY(engine_range(view->apply->engine, &all, count_key, &key_counter, view->err));
    if (range->skipped_keys != NULL) {
        *range->skipped_keys += skipped_keys;
        /* The limit must not depend on which keys this member's engine has skipped. */
        plan->keys_scanned += skipped_keys;
    }
    return MS_OK;
}

static int scan_merged(const struct apply_view *view, const struct ms_scan *range,
                       ms_kv_visit *visit, void *ctx)
{
    struct apply_plan *plan = &view->apply->plan;
    const struct apply_effect_list *keys = &plan->index.keys;
    struct merge merge = {.view = view, .visit = visit, .ctx = ctx};
    struct ms_scan before = *range;
    bool same = false;

    assert(!view->in_batch && range->from != NULL && range->prefix == NULL);
    before.revision = view->at;
    update_index(plan, plan->effect_count);
    merge.next = count_before(plan, keys, range->from, range->from_bytes, range->after);
    merge.end = range->to == NULL ? keys->count
                                  : count_before(plan, keys, range->to, range->to_bytes, false);
    if (merge.next < merge.end || plan->index.ranges.count > 0) {
        before.skipped_keys = NULL; /* any stored key may be one that the plan changes */
    }
    MS_TRY(scan_engine(view, &before, merge_stored_key, &merge));
    (void)visit_puts(&merge, NULL, &same);
    return MS_OK;
}

int apply_view_scan(const struct apply_view *view, const struct ms_key_range *range, bool bare,
                    ms_kv_visit *visit, void *ctx)
{
    struct ms_scan bounds;

    if (!ms_range_bounds(range, &bounds)) {
        return MS_OK;
    }
    bounds.keys_only = bare;
    return scan_merged(view, &bounds, visit, ctx);
}

/* ---- reader for ms_range_read() ---- */

static int view_meta(void *ctx, struct ms_store_meta *out)
{
    const struct apply_view *view = ctx;

    *out = view->before;
    out->revision += view->apply->plan.batch_size.operations > 0;
    return MS_OK;
}

/* Reads a key. A read at an explicit revision ignores the changes in apply->plan. */
static int view_get(void *ctx, const uint8_t *key, size_t key_bytes, uint64_t revision,
                    struct ms_kv *out)
{
    const struct apply_view *view = ctx;

    return revision == 0
               ? apply_view_find(view, key, key_bytes, true, out)
               : engine_get(view->apply->engine, key, key_bytes, revision, out, view->err);
}

static int view_get_without_value(void *ctx, const uint8_t *key, size_t key_bytes,
                                  struct ms_kv *out)
{
    return apply_view_find(ctx, key, key_bytes, false, out);
}

static int view_walk(void *ctx, const struct ms_scan *range, ms_kv_visit *visit, void *visit_ctx)
{
    const struct apply_view *view = ctx;

    return range->revision == 0 ? scan_merged(view, range, visit, visit_ctx)
                                : scan_engine(view, range, visit, visit_ctx);
}

struct ms_kv_reader apply_view_source(const struct apply_view *view)
{
    return (struct ms_kv_reader){.meta = view_meta,
                                 .get = view_get,
                                 .get_without_value = view_get_without_value,
                                 .walk = view_walk,
                                 .ctx = (void *)(uintptr_t)view};
}
