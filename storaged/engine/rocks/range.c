/*
 * Range scans of the RocksDB engine, for the keys at one revision or for their changes.
 */
#include <string.h>

#include "common/kv/op.h"
#include "storaged/engine/rocks/private.h"

/*
 * To reach the next key, a range scan first moves the iterator over the current key's older
 * versions one by one. After this many versions, the scan uses a seek instead.
 */
#define STEPS_MAX 8

/*
 * Sets *end to an upper bound that consists only of 0xff bytes. Every encoded key sorts below this
 * bound, because every encoded key contains the terminator 00 01.
 */
static void set_no_end(struct rocks_layout_key *end)
{
    end->prefix_bytes = sizeof(end->data);
    memset(end->data, UINT8_MAX, sizeof(end->data));
}

/* Sets *end to the exclusive upper bound of the range. */
static void set_end(const struct ms_scan *range, struct rocks_layout_key *end)
{
    if (range->to == NULL) {
        set_no_end(end);
    } else if (range->to_bytes <= MS_KEY_BYTES_MAX) {
        rocks_layout_set_key(end, range->to, range->to_bytes);
    } else {
        /*
         * The range end is longer than any valid key, so truncate it to MS_KEY_BYTES_MAX bytes.
         * Then place the upper bound just after the truncated value. A key equal to that value must
         * be included, because it sorts before the original range end.
         */
        rocks_layout_set_key(end, range->to, MS_KEY_BYTES_MAX);
        rocks_layout_skip_key(end);
    }
}

static bool has_prefix(const struct rocks_layout_key *prefix, const struct rocks_iter *iter)
{
    size_t bytes = 0;
    const uint8_t *key = rocks_iter_key(iter, &bytes);

    return bytes >= prefix->prefix_bytes && memcmp(key, prefix->data, prefix->prefix_bytes) == 0;
}

/* Moves the iterator to the newest version of the first key in the range. */
static bool walk_start(struct rocks_engine *engine, struct rocks_iter *iter,
                       const struct ms_scan *range, const struct rocks_layout_key *prefix)
{
    struct rocks_layout_key *seek_key = &engine->seek_key;
    size_t bytes = 0;
    const uint8_t *key;
    bool valid;

    seek_key->prefix_bytes = 0;
    if (range->from != NULL && range->from_bytes > 0) {
        rocks_layout_set_key(seek_key, range->from, range->from_bytes);
        if (range->after) {
            rocks_layout_skip_key(seek_key);
        }
    }
    valid = rocks_iter_seek(iter, seek_key->data, seek_key->prefix_bytes);
    if (valid && prefix->prefix_bytes > 0) {
        key = rocks_iter_key(iter, &bytes);
        if (rocks_layout_compare(key, bytes, prefix->data, prefix->prefix_bytes) < 0) {
            valid = rocks_iter_seek(iter, prefix->data, prefix->prefix_bytes);
        }
    }
    return valid;
}

/* Decodes the version at the iterator, and stores its key in engine->seek_key. */
static int walk_into_key(struct rocks_engine *engine, const struct rocks_iter *iter,
                         struct rocks_version *out, struct ms_err *err)
{
    struct rocks_layout_key *seek_key = &engine->seek_key;
    size_t bytes = 0;
    const uint8_t *key = rocks_iter_key(iter, &bytes);

    MS_TRY(rocks_engine_version(engine, iter, out, err));
    if (bytes > sizeof(seek_key->data)) {
        return rocks_engine_corrupt(engine, "a version of a key", err);
    }
    seek_key->prefix_bytes = bytes - ROCKS_LAYOUT_REV_BYTES;
    memcpy(seek_key->data, key, seek_key->prefix_bytes);
    return MS_OK;
}

/*
 * Moves the iterator from the newest version of a key to the version that was current at
 * `revision`, and stores the key in engine->seek_key. Returns MS_ENOENT if the key did not exist
 * yet. In that case the iterator has already moved past the key.
 */
static int walk_to_revision(struct rocks_engine *engine, struct rocks_iter *iter, uint64_t revision,
                            struct rocks_version *out, struct ms_err *err)
{
    MS_TRY(walk_into_key(engine, iter, out, err));
    return out->rev.revision <= revision ? MS_OK
                                         : rocks_engine_seek(engine, iter, revision, out, err);
}

/*
 * Moves the iterator past the remaining versions of the key in engine->seek_key, to the newest
 * version of the next key.
 */
static bool walk_next(struct rocks_engine *engine, struct rocks_iter *iter)
{
    struct rocks_layout_key *seek_key = &engine->seek_key;

    for (int step = 0; step < STEPS_MAX; step++) {
        size_t bytes = 0;
        const uint8_t *key;

        if (!rocks_iter_next(iter)) {
            return false;
        }
        key = rocks_iter_key(iter, &bytes);
        if (bytes < seek_key->prefix_bytes ||
            memcmp(key, seek_key->data, seek_key->prefix_bytes) != 0) {
            return true;
        }
    }
    rocks_layout_skip_key(seek_key);
    return rocks_iter_seek(iter, seek_key->data, seek_key->prefix_bytes);
}

static int check_range(const struct rocks_engine *engine, const struct ms_scan *range,
                       struct ms_err *err)
{
    if ((range->from != NULL && range->from_bytes > MS_KEY_BYTES_MAX) ||
        (range->prefix != NULL && range->prefix_bytes > MS_KEY_BYTES_MAX)) {
        return ms_err_set(err, MS_EINVAL, 0,
                          "the range start is longer than the maximum key length");
    }
    return rocks_engine_check_revision(engine, range->revision, err);
}

/*
 * Decodes the user key from the iterator's current RocksDB key, which is in engine->seek_key, and
 * stores the result in engine->found_key.
 */
static int split_key(struct rocks_engine *engine, size_t *key_bytes, struct ms_err *err)
{
    const struct rocks_layout_key *seek_key = &engine->seek_key;
    uint8_t *dst = engine->found_key;

    return rocks_layout_split(seek_key->data, rocks_layout_bytes(seek_key), dst, key_bytes) == MS_OK
               ? MS_OK
               : rocks_engine_corrupt(engine, "a key", err);
}

/* A scan in progress. */
struct walk {
    struct rocks_engine *engine;
    const struct ms_scan *range;
    bool (*visit)(void *ctx, const struct ms_kv *kv);
    /* Set instead of `visit` to list changes. */
    bool (*visit_change)(void *ctx, const struct ms_change *change);
    const struct ms_change_query *query;
    void *ctx;
    uint64_t keys;    /* Number of keys so far, including deleted ones. */
    size_t key_bytes; /* Length of the current key, which is in engine->found_key. */
    bool may_skip;    /* True once the scan may skip whole buckets of the count index. */
    /*
     * A copy of the key at which the next bucket starts, because the owner's thread may split and
     * merge buckets during the scan. boundary_bytes is 0 if there is no bucket to skip.
     */
    uint8_t *boundary;
    size_t boundary_bytes;
};

/* Sets the boundary to the end of the bucket at position `at`. */
static void set_boundary(struct walk *walk, const struct rocks_count_index *counts, size_t at)
{
    walk->boundary_bytes = 0;
    if (at + 1 < counts->count) {
        walk->boundary_bytes = counts->buckets[at + 1]->start_bytes;
        memcpy(walk->boundary, counts->buckets[at + 1]->start, walk->boundary_bytes);
    }
}

static bool reaches_boundary(const struct walk *walk, const uint8_t *key, size_t key_bytes)
{
    return walk->boundary_bytes > 0 &&
           ms_key_compare(key, key_bytes, walk->boundary, walk->boundary_bytes) >= 0;
}

/*
 * Skips as many whole buckets of the count index as possible, adds their key counts to
 * *skipped_keys, and sets the next boundary. A bucket can be skipped if none of its keys has been
 * visited, it lies within the range, and its count is valid at the scan's revision. Returns true if
 * any was skipped. The scan must then continue at engine->seek_key.
 */
static bool skip_buckets(struct walk *walk)
{
    struct rocks_engine *engine = walk->engine;
    const struct rocks_count_index *counts = &engine->owner->counts;
    const struct ms_scan *range = walk->range;
    const uint64_t revision = range->revision != 0 ? range->revision : engine->meta.meta.revision;
    bool is_unvisited;
    size_t first;
    size_t at;

    (void)pthread_mutex_lock(&engine->owner->counts_mutex);
    first = rocks_count_index_find(counts, engine->found_key, walk->key_bytes);
    is_unvisited =
        reaches_boundary(walk, counts->buckets[first]->start, counts->buckets[first]->start_bytes);
    for (at = first;
         is_unvisited && at + 1 < counts->count && counts->buckets[at]->since <= revision &&
         (range->to == NULL || rocks_count_index_is_past(counts, at, range->to, range->to_bytes));
         at++) {
        *range->skipped_keys += counts->buckets[at]->keys;
    }
    if (at > first) {
        rocks_layout_set_key(&engine->seek_key, counts->buckets[at]->start,
                             counts->buckets[at]->start_bytes);
    }
    set_boundary(walk, counts, at);
    (void)pthread_mutex_unlock(&engine->owner->counts_mutex);
    return at > first;
}

/*
 * Passes the current key to the visitor. `kv` is NULL if the key does not exist at the revision of
 * the scan. Returns MS_EAGAIN if the visitor ends the scan.
 */
static int visit_key(struct walk *walk, struct ms_kv *kv, struct ms_err *err)
{
    struct rocks_engine *engine = walk->engine;
    const struct ms_scan *range = walk->range;

    if (kv == NULL) {
        const struct ms_kv deleted = {.key = engine->found_key, .key_bytes = walk->key_bytes};

        return !range->include_deleted || walk->visit(walk->ctx, &deleted) ? MS_OK : MS_EAGAIN;
    }
    kv->key = engine->found_key;
    kv->key_bytes = walk->key_bytes;
    if (range->keys_only) {
        kv->value_bytes = 0;
    } else if (!range->without_values) {
        MS_TRY(rocks_engine_load_value(engine, kv, true, err));
    } else if (range->read_ahead && rocks_layout_is_separated(kv)) {
        rocks_read_ahead_add(&engine->owner->read_ahead,
                             (struct engine_rev){.revision = kv->mod_revision, .sub = kv->sub});
    }
    if (!walk->may_skip && range->skipped_keys != NULL && range->prefix == NULL) {
        walk->may_skip = true;
        (void)skip_buckets(walk); /* Only sets the first boundary. */
    }
    return walk->visit(walk->ctx, kv) ? MS_OK : MS_EAGAIN;
}

static int walk_range(struct walk *walk, struct ms_err *err)
{
    struct rocks_engine *engine = walk->engine;
    const struct ms_scan *range = walk->range;
    const uint64_t revision = range->revision == 0 ? UINT64_MAX : range->revision;
    struct rocks_iter *iter = engine->range_iter;
    struct rocks_version version;
    /* Encoded prefix of the keys to visit. An empty prefix matches every key. */
    struct rocks_layout_key prefix;
    bool valid;

    rocks_layout_escape_key(&prefix, range->prefix,
                            range->prefix == NULL ? 0 : range->prefix_bytes);
    for (valid = walk_start(engine, iter, range, &prefix); valid;) {
        bool has_version;
        int rc;

        if (prefix.prefix_bytes > 0 && !has_prefix(&prefix, iter)) {
            return MS_OK;
        }
        rc = walk_to_revision(engine, iter, revision, &version, err);
        if (rc != MS_OK && rc != MS_ENOENT) {
            return rc;
        }
        has_version = rc == MS_OK;
        walk->keys++;
        MS_TRY(split_key(engine, &walk->key_bytes, err));
        if (reaches_boundary(walk, engine->found_key, walk->key_bytes) && skip_buckets(walk)) {
            valid = rocks_iter_seek(iter, engine->seek_key.data, engine->seek_key.prefix_bytes);
            continue;
        }
        rc = visit_key(walk, has_version && !version.rev.tombstone ? &version.kv : NULL, err);
        if (rc != MS_OK) {
            return rc == MS_EAGAIN ? MS_OK : rc;
        }
        valid = has_version ? walk_next(engine, iter) : rocks_iter_valid(iter);
    }
    return rocks_iter_status(iter, err);
}

/* ---- changes ---- */

/* Visits the version at the iterator. Returns MS_EAGAIN if the visitor ends the scan. */
static int visit_version(struct walk *walk, struct ms_history_pos *position, struct ms_err *err)
{
    struct rocks_engine *engine = walk->engine;
    struct rocks_version version;
    struct ms_change change;

    MS_TRY(rocks_engine_version(engine, engine->range_iter, &version, err));
    change = (struct ms_change){.kv = {.key = engine->found_key,
                                       .key_bytes = walk->key_bytes,
                                       .mod_revision = version.rev.revision,
                                       .sub = version.rev.sub},
                                .tombstone = version.rev.tombstone};
    *position = ms_history_pos_of(&change.kv);
    return walk->visit_change(walk->ctx, &change) ? MS_OK : MS_EAGAIN;
}

/*
 * Visits the versions of the current key that precede `visited`, oldest first, so that it can stop
 * at query->before. Then moves to the next key.
 */
static int walk_oldest_first(struct walk *walk, struct ms_history_pos visited, struct ms_err *err)
{
    struct rocks_layout_key *seek_key = &walk->engine->seek_key;
    struct rocks_iter *iter = walk->engine->range_iter;
    const struct ms_change_query *query = walk->query;
    struct ms_history_pos position;
    struct rocks_version version;

    rocks_layout_set_rev(seek_key, query->from.revision, query->from.sub);
    for (bool valid = rocks_iter_seek_before(iter, seek_key->data, rocks_layout_bytes(seek_key));
         valid; valid = rocks_iter_previous(iter)) {
        MS_TRY(rocks_engine_version(walk->engine, iter, &version, err));
        position = ms_history_pos_of(&version.kv);
        if (!ms_history_precedes(position, visited) ||
            !ms_history_precedes(position, query->before)) {
            break;
        }
        MS_TRY(visit_version(walk, &position, err));
    }
    MS_TRY(rocks_iter_status(iter, err));
    rocks_layout_skip_key(seek_key);
    (void)rocks_iter_seek(iter, seek_key->data, seek_key->prefix_bytes);
    return MS_OK;
}

/* Visits the changes of the key at the iterator, and moves to the next key. */
static int walk_versions(struct walk *walk, struct ms_err *err)
{
    struct rocks_engine *engine = walk->engine;
    struct rocks_iter *iter = engine->range_iter;
    struct ms_history_pos position;
    struct rocks_version newest;

    MS_TRY(walk_into_key(engine, iter, &newest, err));
    MS_TRY(split_key(engine, &walk->key_bytes, err));
    /* Most keys have few changes, and stepping forward is much cheaper than turning around. */
    for (int step = 0; step < STEPS_MAX; step++) {
        MS_TRY(visit_version(walk, &position, err));
        if (ms_history_precedes(position, walk->query->from)) {
            (void)walk_next(engine, iter);
            return MS_OK;
        }
        if (!rocks_iter_next(iter) || !has_prefix(&engine->seek_key, iter)) {
            return MS_OK;
        }
    }
    return walk_oldest_first(walk, position, err);
}

static int walk_changes(struct walk *walk, struct ms_err *err)
{
    struct rocks_iter *iter = walk->engine->range_iter;
    struct rocks_layout_key no_prefix;

    no_prefix.prefix_bytes = 0;
    (void)walk_start(walk->engine, iter, walk->range, &no_prefix);
    for (; rocks_iter_valid(iter); walk->keys++) {
        const int rc = walk_versions(walk, err);

        if (rc != MS_OK) {
            return rc == MS_EAGAIN ? MS_OK : rc;
        }
    }
    return rocks_iter_status(iter, err);
}

/* ---- scans ---- */

/* Reports the tombstones between the start of the range and where the scan has stopped. */
static void note_tombstones(const struct walk *walk, uint64_t steps)
{
    struct rocks_engine *engine = walk->engine;
    const struct ms_scan *range = walk->range;
    struct rocks_range walked = {.cf = ROCKS_LAYOUT_VERSIONS,
                                 .last = {engine->range_end.data, engine->range_end.prefix_bytes}};

    if (range->from != NULL) {
        rocks_layout_escape_key(&engine->seek_key, range->from, range->from_bytes);
    } else {
        rocks_layout_escape_key(&engine->seek_key, range->prefix,
                                range->prefix == NULL ? 0 : range->prefix_bytes);
    }
    walked.first = ms_bytes_of(engine->seek_key.data, engine->seek_key.prefix_bytes);
    if (rocks_iter_valid(engine->range_iter)) {
        walked.last.data = rocks_iter_key(engine->range_iter, &walked.last.len_bytes);
    }
    rocks_tombstones_note(&engine->owner->tombstones, &walked, walk->keys, steps);
}

static int run_walk(struct walk *walk, struct ms_err *err)
{
    struct rocks_engine *engine = walk->engine;
    struct rocks_iter_options options = {.cf = ROCKS_LAYOUT_VERSIONS};
    const uint64_t steps_before = rocks_tombstone_steps(engine->db);
    uint64_t steps;

    MS_TRY(check_range(engine, walk->range, err));
    set_end(walk->range, &engine->range_end);
    options.end = ms_bytes_of(engine->range_end.data, engine->range_end.prefix_bytes);
    if (engine->range_iter == NULL) {
        engine->range_iter = rocks_iter_create(engine->db, &options);
    } else {
        rocks_iter_set_end(engine->range_iter, options.end);
    }
    if (engine->range_iter == NULL) {
        return ms_err_set(err, MS_ENOMEM, 0, "cannot allocate memory for a RocksDB iterator");
    }
    MS_TRY(walk->query != NULL ? walk_changes(walk, err) : walk_range(walk, err));
    steps = rocks_tombstone_steps(engine->db) - steps_before;
    if (steps > 0) {
        note_tombstones(walk, steps);
    }
    return MS_OK;
}

int rocks_engine_range(struct engine *base, const struct ms_scan *range,
                       bool (*visit)(void *ctx, const struct ms_kv *kv), void *ctx,
                       struct ms_err *err)
{
    struct rocks_engine *engine = (struct rocks_engine *)base;
    uint8_t boundary[MS_KEY_BYTES_MAX];
    struct walk walk = {
        .engine = engine, .range = range, .visit = visit, .ctx = ctx, .boundary = boundary};
    const int rc = run_walk(&walk, err);

    if (range->read_ahead) {
        rocks_read_ahead_start(&engine->owner->read_ahead);
    }
    return rc;
}

int rocks_engine_key_changes(struct rocks_engine *engine, const struct ms_change_query *query,
                             bool (*visit)(void *ctx, const struct ms_change *change), void *ctx,
                             struct ms_err *err)
{
    struct walk walk = {
        .engine = engine, .range = query->keys, .visit_change = visit, .query = query, .ctx = ctx};

    return run_walk(&walk, err);
}
