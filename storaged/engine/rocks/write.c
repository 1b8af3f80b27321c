/*
 * Key changes and physical compaction in the RocksDB engine.
 */
#include <assert.h>
#include <string.h>

#include "storaged/engine/rocks/private.h"

/* ---- lookup and changes -------------------------------------------------------------------- */

static bool was_last_lookup(const struct rocks_engine *engine, const uint8_t *key, size_t key_bytes)
{
    return engine->found.key_bytes == key_bytes && memcmp(engine->found.key, key, key_bytes) == 0;
}

/*
 * Records in the batch index, and from there in the key cache, that a key has no version. A
 * transaction looks up each key once to plan and once to execute, and a search for a new key visits
 * every memtable and level.
 */
static int record_absence(struct rocks_engine *engine, const uint8_t *key, size_t key_bytes,
                          struct engine_change *out, struct ms_err *err)
{
    const struct engine_change absence = {.kv = {.key = key, .key_bytes = key_bytes},
                                          .tombstone = true};
    struct rocks_change_item *item = rocks_change_item_create(&absence);

    if (item == NULL) {
        return ms_err_set(err, MS_ENOMEM, 0, "cannot allocate memory for an engine batch");
    }
    rocks_change_map_add(&engine->batch_index, item);
    *out = item->change;
    return MS_OK;
}

/*
 * Finds the newest version of a key, including changes in the current batch. The version may be a
 * tombstone. Its revision is 0 if the key never existed or its tombstone has been compacted.
 */
static int find_version(struct rocks_engine *engine, const uint8_t *key, size_t key_bytes,
                        struct engine_change *out, struct ms_err *err)
{
    const struct rocks_change_item *pending =
        rocks_change_map_find(&engine->batch_index, key, key_bytes);
    struct rocks_version version;
    struct rocks_iter *point_iter;
    int rc;

    if (pending != NULL) {
        *out = pending->change;
        return MS_OK;
    }
    if (rocks_key_cache_find(&engine->key_cache, key, key_bytes, out)) {
        return MS_OK;
    }
    MS_TRY(rocks_engine_point_iter(engine, &point_iter, err));
    /* Copy the key first, because it may be in shared memory. */
    memmove(engine->found_key, key, key_bytes);
    rocks_layout_set_key(&engine->seek_key, engine->found_key, key_bytes);
    rc = rocks_engine_seek(engine, point_iter, UINT64_MAX, &version, err);
    if (rc == MS_ENOENT) {
        return record_absence(engine, engine->found_key, key_bytes, out, err);
    }
    if (rc != MS_OK) {
        return rc;
    }
    version.kv.key = engine->found_key;
    version.kv.key_bytes = key_bytes;
    *out = (struct engine_change){
        .kv = version.kv, .sub = version.rev.sub, .tombstone = version.rev.tombstone};
    return MS_OK;
}

/*
 * Caches the result of looking up a key's newest version, because the state machine usually reads a
 * key just before changing that key.
 */
static void cache_lookup(struct rocks_engine *engine, const uint8_t *key, size_t key_bytes,
                         const struct engine_change *found)
{
    struct rocks_found *last = &engine->found;

    last->key_bytes = key_bytes;
    memcpy(last->key, key, key_bytes);
    last->value_bytes = found->kv.value_bytes;
    last->rev = (struct engine_rev){
        .revision = found->kv.mod_revision, .sub = found->sub, .tombstone = found->tombstone};
}

int rocks_engine_find_without_value(struct engine *base, const uint8_t *key, size_t key_bytes,
                                    struct ms_kv *out, struct ms_err *err)
{
    struct rocks_engine *engine = (struct rocks_engine *)base;
    struct engine_change found;

    assert(engine->in_batch);
    assert(key_bytes > 0 && key_bytes <= MS_KEY_BYTES_MAX);
    MS_TRY(find_version(engine, key, key_bytes, &found, err));
    cache_lookup(engine, key, key_bytes, &found);
    if (found.tombstone) {
        return MS_ENOENT;
    }
    *out = found.kv;
    return MS_OK;
}

int rocks_engine_find(struct engine *base, const uint8_t *key, size_t key_bytes, struct ms_kv *out,
                      struct ms_err *err)
{
    MS_TRY(rocks_engine_find_without_value(base, key, key_bytes, out, err));
    return rocks_engine_load_value((struct rocks_engine *)base, out, false, err);
}

/*
 * Describes in *out the key's newest version, which `change` will supersede. Sets *exists if
 * that version is not a tombstone.
 */
static int find_previous(struct rocks_engine *engine, const struct engine_change *change,
                         struct rocks_layout_prev *out, bool *exists, struct ms_err *err)
{
    const struct ms_kv *kv = &change->kv;
    struct engine_change found;
    int rc = MS_OK;

    if (change->old != NULL) {
        engine->found.rev =
            (struct engine_rev){.revision = change->old->mod_revision, .sub = change->old->sub};
        engine->found.value_bytes = change->old->value_bytes;
    } else if (!was_last_lookup(engine, kv->key, kv->key_bytes)) {
        rc = find_version(engine, kv->key, kv->key_bytes, &found, err);
        if (rc == MS_OK) {
            cache_lookup(engine, kv->key, kv->key_bytes, &found);
        }
    }
    *exists = !engine->found.rev.tombstone;
    out->revision = engine->found.rev.revision;
    out->sub = engine->found.rev.sub;
    out->is_small =
        rocks_engine_separates(engine) && engine->found.value_bytes < ROCKS_LAYOUT_LARGE_BYTES;
    /*
     * Clear the cached result of the last key lookup, because the upcoming change makes that result
     * stale.
     */
    engine->found.key_bytes = 0;
    return rc;
}

void rocks_engine_put_change(struct rocks_engine *engine, const struct engine_change *change,
                             const struct rocks_layout_prev *prev)
{
    const struct ms_kv *kv = &change->kv;
    uint8_t rev[ROCKS_LAYOUT_REV_BYTES];
    uint8_t before[ROCKS_LAYOUT_PREV_BYTES];
    const struct ms_bytes changed[] = {{before, sizeof(before)}, {kv->key, kv->key_bytes}};
    struct rocks_layout_key *key = &engine->seek_key;

    rocks_layout_set_key(key, kv->key, kv->key_bytes);
    rocks_layout_set_rev(key, kv->mod_revision, change->sub);
    rocks_engine_put_version(engine, ms_bytes_of(key->data, rocks_layout_bytes(key)), change);
    rocks_layout_encode_prev(prev, before);
    rocks_layout_history_key(kv->mod_revision, change->sub, rev);
    rocks_batch_put(engine->batch, ROCKS_LAYOUT_HISTORY, rev, sizeof(rev), changed, 2);
}

int rocks_engine_change(struct engine *base, const struct engine_change *change, struct ms_err *err)
{
    struct rocks_engine *engine = (struct rocks_engine *)base;
    const struct ms_kv *kv = &change->kv;
    struct rocks_layout_prev prev = {.tombstone = change->tombstone, .is_known = true};
    struct rocks_change_item *copy;
    bool existed;

    assert(engine->in_batch);
    assert(kv->key_bytes > 0 && kv->key_bytes <= MS_KEY_BYTES_MAX);
    assert(change->sub < ENGINE_SUB_MAX);
    assert(!change->tombstone || kv->value_bytes == 0);
    if (kv->mod_revision < engine->last.revision ||
        (kv->mod_revision == engine->last.revision && change->sub <= engine->last.sub)) {
        return ms_err_set(err, MS_ECORRUPT, 0,
                          "%s: revision %llu is not newer than the existing history",
                          rocks_directory(engine->db), (unsigned long long)kv->mod_revision);
    }
    MS_TRY(find_previous(engine, change, &prev, &existed, err));
    copy = rocks_change_item_create(change);
    if (copy == NULL) {
        return ms_err_set(err, MS_ENOMEM, 0, "cannot allocate memory for an engine batch");
    }
    copy->replaced = (struct engine_rev){.revision = prev.revision, .sub = prev.sub};
    copy->is_separated = rocks_engine_separates_value(engine, kv);
    rocks_change_map_add(&engine->batch_index, copy);
    /*
     * Use the private copy of the change from here on. The original value may be in shared memory,
     * where a faulty worker could still modify it.
     */
    change = &copy->change;
    kv = &change->kv;
    rocks_engine_put_change(engine, change, &prev);
    if (existed == change->tombstone) {
        (void)pthread_mutex_lock(&engine->counts_mutex);
        rocks_count_index_change(&engine->counts, kv, !existed);
        (void)pthread_mutex_unlock(&engine->counts_mutex);
    }
    engine->last = (struct engine_rev){.revision = kv->mod_revision, .sub = change->sub};
    return engine->is_staged ? rocks_engine_stage(engine, err) : MS_OK;
}

/* ---- compaction ---------------------------------------------------------------------------- */

/*
 * Maximum number of key versions that one step of physical compaction removes, even if the caller
 * allows more.
 */
#define COMPACT_BUDGET_MAX 4096

struct vacuum {
    struct rocks_engine *engine;
    struct rocks_iter *point_iter;
    uint64_t bound; /* The compact revision. */
    /*
     * If true, this compaction step removes not only the history below the compact revision, but
     * also the tombstones at exactly that revision.
     */
    bool all;
    /* Amount of work (visits and removals) that this step of physical compaction may still do. */
    size_t budget;
    struct ms_err *err;
};

/*
 * Removes version `rev` of the key in engine->seek_key. Also removes that version's row from the
 * history, which lists the changes by revision, and its separated value if it may have one.
 */
static void remove_version(struct vacuum *work, const struct engine_rev *rev, bool may_be_separated)
{
    struct rocks_engine *engine = work->engine;
    uint8_t history_key[ROCKS_LAYOUT_REV_BYTES];

    rocks_layout_set_rev(&engine->seek_key, rev->revision, rev->sub);
    rocks_batch_remove(engine->batch, ROCKS_LAYOUT_VERSIONS, engine->seek_key.data,
                       rocks_layout_bytes(&engine->seek_key));
    rocks_layout_history_key(rev->revision, rev->sub, history_key);
    rocks_batch_remove(engine->batch, ROCKS_LAYOUT_HISTORY, history_key, sizeof(history_key));
    if (may_be_separated) {
        rocks_batch_remove(engine->batch, ROCKS_LAYOUT_VALUES, history_key, sizeof(history_key));
    }
    engine->tombstones.deleted[ROCKS_LAYOUT_VERSIONS]++;
    work->budget -= work->budget > 0;
}

/*
 * Finds and removes the version of engine->seek_key that immediately precedes `rev`. Does not look
 * for older versions, because they have already been removed. Looking for them would be slow,
 * because RocksDB would step over each removed version.
 *
 * Does nothing if `rev` created the key. In that case, the previous version can only be a
 * tombstone, and vacuum_change() removes tombstones.
 */
static int remove_previous(struct vacuum *work, const struct engine_rev *rev)
{
    struct rocks_version version;
    int rc = rocks_engine_seek(work->engine, work->point_iter, rev->revision, &version, work->err);

    if (rc == MS_ENOENT || (rc == MS_OK && version.rev.revision != rev->revision)) {
        return rocks_engine_corrupt(work->engine, "a change whose version is missing", work->err);
    }
    if (rc != MS_OK || (!version.rev.tombstone && version.kv.version == 1)) {
        return rc;
    }
    if (!rocks_iter_next(work->point_iter)) {
        return rocks_iter_status(work->point_iter, work->err);
    }
    MS_TRY(rocks_engine_version(work->engine, work->point_iter, &version, work->err));
    remove_version(work, &version.rev, rocks_layout_is_separated(&version.kv));
    return MS_OK;
}

/*
 * Handles one change at or below the compact revision: removes the key version that this change
 * replaced. Older versions are already gone, because changes are processed oldest first.
 *
 * The change's row in the history column family normally refers to the previous version. A row that
 * was installed from a snapshot lacks this reference, so remove_previous() must search for the
 * previous version.
 *
 * If the change is a tombstone below the compact revision, the tombstone is removed too. It is
 * removed last, because the search for the previous version starts from it.
 */
static int vacuum_change(struct vacuum *work, const struct engine_rev *rev, const uint8_t *value,
                         size_t bytes)
{
    struct rocks_layout_prev prev;
    const uint8_t *key;
    size_t key_bytes;

    if (rocks_layout_decode_prev(value, bytes, &prev, &key, &key_bytes) != MS_OK) {
        return rocks_engine_corrupt(work->engine, "a change in the history", work->err);
    }
    rocks_layout_set_key(&work->engine->seek_key, key, key_bytes);
    if (!prev.is_known) {
        MS_TRY(remove_previous(work, rev));
    } else if (prev.revision != 0) {
        const struct engine_rev replaced = {.revision = prev.revision, .sub = prev.sub};

        remove_version(work, &replaced, rocks_engine_separates(work->engine) && !prev.is_small);
    }
    if (prev.tombstone && (rev->revision < work->bound || work->all)) {
        remove_version(work, rev, false);
    }
    return MS_OK;
}

/*
 * Advances compacted_to, the revision up to which compacted history has been physically removed.
 * Call this after all changes below `revision` have been processed.
 *
 * compacted_to becomes revision - 1, with one exception. If `revision` is the compact revision and
 * work->all is set, the tombstones at `revision` are about to be removed too. compacted_to then
 * becomes `revision`, so that readers know that its delete events may be missing.
 */
static void record_progress(struct vacuum *work, uint64_t revision)
{
    uint64_t done = work->all && revision == work->bound ? revision : revision - 1;

    if (revision > 0 && done > work->engine->meta.compacted_to) {
        work->engine->meta.compacted_to = done;
    }
}

/*
 * Physically removes compacted history. Visits the changes from oldest to newest, up to the compact
 * revision. Resumes where the previous call stopped, and stops when the limit on work per call
 * (work->budget) is used up. The cost depends on the number of changes, not on the size of the
 * store.
 *
 * Tombstones at exactly the compact revision are left for the next compaction, unless the store is
 * full.
 */
static int vacuum_history(struct vacuum *work, struct rocks_iter *history)
{
    struct engine_rev *at = &work->engine->vacuum_at;
    uint8_t from[ROCKS_LAYOUT_REV_BYTES];
    bool valid;

    rocks_layout_history_key(at->revision, at->sub, from);
    for (valid = rocks_iter_seek(history, from, sizeof(from)); valid;
         valid = rocks_iter_next(history)) {
        struct engine_rev rev = {0};
        size_t bytes = 0;
        const uint8_t *data = rocks_iter_key(history, &bytes);

        if (rocks_layout_decode_history_key(data, bytes, &rev.revision, &rev.sub) != MS_OK) {
            return rocks_engine_corrupt(work->engine, "a revision in the history", work->err);
        }
        if (rev.revision > work->bound) {
            break;
        }
        record_progress(work, rev.revision);
        *at = rev;
        if (work->budget == 0) {
            return MS_OK;
        }
        work->budget--;
        data = rocks_iter_value(history, &bytes);
        MS_TRY(vacuum_change(work, &rev, data, bytes));
        at->sub++;
    }
    if (!valid) {
        MS_TRY(rocks_iter_status(history, work->err));
    }
    record_progress(work, work->bound);
    work->engine->vacuum_done = true;
    return MS_OK;
}

bool rocks_engine_is_vacuumed(const struct rocks_engine *engine)
{
    uint64_t bound = engine->meta.meta.compact_revision;

    return bound == 0 || (engine->vacuum_done && engine->vacuum_bound == bound &&
                          (engine->vacuum_all || !rocks_engine_is_full(engine)));
}

int rocks_engine_vacuum_step(struct rocks_engine *engine, size_t budget, struct ms_err *err)
{
    const struct rocks_iter_options options = {.cf = ROCKS_LAYOUT_HISTORY};
    struct vacuum work = {
        .engine = engine,
        .bound = engine->meta.meta.compact_revision,
        /*
         * Add 1 so that the budget is at least 2. A compaction step needs one unit to visit a
         * change and another unit to remove a change.
         */
        .budget = 1 + (budget < COMPACT_BUDGET_MAX ? budget : COMPACT_BUDGET_MAX),
        .err = err,
    };
    struct rocks_iter *history;
    int rc;

    /*
     * Tombstones at exactly the compact revision are normally kept, because a watch can still start
     * at that revision. Remove them only if the store is full, or if an earlier step has begun to
     * remove them. A watch cannot use a revision that has lost some of its events.
     */
    work.all = rocks_engine_is_full(engine) || engine->meta.compacted_to >= work.bound;
    if (engine->vacuum_bound != work.bound || engine->vacuum_all != work.all) {
        engine->vacuum_bound = work.bound;
        engine->vacuum_all = work.all;
        engine->vacuum_at = (struct engine_rev){.revision = engine->meta.compacted_to};
        engine->vacuum_done = false;
    }
    MS_TRY(rocks_engine_point_iter(engine, &work.point_iter, err));
    history = rocks_iter_create(engine->db, &options);
    if (history == NULL) {
        return ms_err_set(err, MS_ENOMEM, 0, "cannot allocate memory for physical compaction");
    }
    rc = vacuum_history(&work, history);
    rocks_iter_destroy(history);
    if (rc != MS_OK) {
        return rc;
    }
    atomic_store(&engine->vacuumed_to, engine->meta.compacted_to);
    return rocks_engine_write_batch(engine, err);
}
