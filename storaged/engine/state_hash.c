/*
 * The state hash is the sum of one XXH3 value for each item that engine_snapshot_export() delivers.
 *
 * Compacted versions are not hashed, because members physically remove them at different times. Of
 * a key's versions at or below the compact revision, only the newest is hashed, and only if it is
 * not a tombstone.
 *
 * The export lists each key's revisions before it lists the changes. This module uses the revision
 * lists to find the compacted versions, and then skips the changes that created them.
 */
#include "storaged/engine/state_hash.h"

#include <stdlib.h>

#include <xxhash.h>

#include "common/base/array.h"
#include "common/base/le.h"

/*
 * Each kind of item is hashed with its own seed, so that items of different kinds with the same
 * bytes get different hashes.
 */
enum item_seed {
    SEED_META = 1,
    SEED_RECORD = 2,
    SEED_KEY = 3,
    SEED_CHANGE = 4,
};

#define NUMBERS_MAX 5

struct hasher {
    const atomic_bool *cancel;
    uint64_t compact_revision;
    uint64_t sum;
    /*
     * hash of the current key; used to detect that on_key() has received the same key as in the
     * previous call
     */
    uint64_t key_hash;
    /*
     * Among the versions of the current key seen so far, the newest one at or below the compact
     * revision. base.revision is 0 if there is none.
     */
    struct engine_rev base;
    /*
     * Key versions that history compaction has made unreadable. The array is sorted after the keys
     * are hashed and before the changes in the history are hashed.
     */
    struct engine_rev *dead;
    size_t dead_count;
    size_t dead_capacity;
    size_t dead_next;
    bool keys_done;
};

static uint64_t hash_numbers(uint64_t seed, const uint64_t numbers[NUMBERS_MAX])
{
    uint8_t bytes[8 * NUMBERS_MAX];

    for (size_t i = 0; i < NUMBERS_MAX; i++) {
        ms_le_put_u64(bytes + 8 * i, numbers[i]);
    }
    return XXH3_64bits_withSeed(bytes, sizeof(bytes), seed);
}

static int check_canceled(const struct hasher *hasher, struct ms_err *err)
{
    return hasher->cancel != NULL && atomic_load_explicit(hasher->cancel, memory_order_relaxed)
               ? ms_err_set(err, MS_EAGAIN, 0, "hashing the state was canceled")
               : MS_OK;
}

static int on_record(void *ctx, const uint8_t *name, size_t name_bytes, const uint8_t *value,
                     size_t value_bytes, struct ms_err *err)
{
    struct hasher *hasher = ctx;

    if (name_bytes > 0 && engine_record_rules(name[0]).is_hashed) {
        hasher->sum += XXH3_64bits_withSeed(value, value_bytes,
                                            XXH3_64bits_withSeed(name, name_bytes, SEED_RECORD));
    }
    return check_canceled(hasher, err);
}

/* ---- keys ---- */

static void add_rev(struct hasher *hasher, const struct engine_rev *rev)
{
    hasher->sum += hash_numbers(
        hasher->key_hash, (const uint64_t[NUMBERS_MAX]){rev->revision, rev->sub, rev->tombstone});
}

static bool has_live_base(const struct hasher *hasher)
{
    return hasher->base.revision != 0 && !hasher->base.tombstone;
}

static void end_key(struct hasher *hasher)
{
    if (has_live_base(hasher)) {
        add_rev(hasher, &hasher->base);
    }
    hasher->base.revision = 0;
}

static int replace_base(struct hasher *hasher, const struct engine_rev *rev, struct ms_err *err)
{
    if (has_live_base(hasher)) {
        if (hasher->dead_count == STATE_HASH_DEAD_MAX) {
            return ms_err_set(
                err, MS_EFULL, 0,
                "cannot hash the state: too many compacted key versions have not been deleted yet");
        }
        if (MS_ARRAY_RESERVE(&hasher->dead, &hasher->dead_capacity, hasher->dead_count + 1) !=
            MS_OK) {
            return ms_err_set(err, MS_ENOMEM, 0, "out of memory while hashing the state");
        }
        hasher->dead[hasher->dead_count++] = hasher->base;
    }
    hasher->base = *rev;
    return MS_OK;
}

static int on_key(void *ctx, const uint8_t *key, size_t key_bytes, const struct engine_rev *revs,
                  size_t count, struct ms_err *err)
{
    const uint64_t key_hash = XXH3_64bits_withSeed(key, key_bytes, SEED_KEY);
    struct hasher *hasher = ctx;

    MS_TRY(check_canceled(hasher, err));
    if (key_hash != hasher->key_hash) {
        end_key(hasher);
        hasher->key_hash = key_hash;
    }
    for (size_t i = 0; i < count; i++) {
        if (revs[i].revision > hasher->compact_revision) {
            add_rev(hasher, &revs[i]);
        } else {
            MS_TRY(replace_base(hasher, &revs[i], err));
        }
    }
    return MS_OK;
}

/* ---- changes ---- */

static int compare_revs(const void *a, const void *b)
{
    const struct engine_rev *left = a;
    const struct engine_rev *right = b;

    if (left->revision != right->revision) {
        return left->revision < right->revision ? -1 : 1;
    }
    return (left->sub > right->sub) - (left->sub < right->sub);
}

static bool is_readable(struct hasher *hasher, const struct engine_change *change)
{
    const struct engine_rev rev = {.revision = change->kv.mod_revision, .sub = change->sub};

    if (rev.revision > hasher->compact_revision) {
        return true;
    }
    while (hasher->dead_next < hasher->dead_count &&
           compare_revs(&hasher->dead[hasher->dead_next], &rev) < 0) {
        hasher->dead_next++;
    }
    return !change->tombstone && (hasher->dead_next == hasher->dead_count ||
                                  compare_revs(&hasher->dead[hasher->dead_next], &rev) != 0);
}

uint64_t state_hash_change(const struct engine_change *change)
{
    const struct ms_kv *kv = &change->kv;
    const uint64_t seed = XXH3_64bits_withSeed(kv->key, kv->key_bytes, SEED_CHANGE);

    if (change->tombstone) {
        return hash_numbers(seed, (const uint64_t[NUMBERS_MAX]){kv->mod_revision, change->sub});
    }
    return hash_numbers(XXH3_64bits_withSeed(kv->value, kv->value_bytes, seed),
                        (const uint64_t[NUMBERS_MAX]){kv->mod_revision, change->sub,
                                                      kv->create_revision, kv->version, kv->lease});
}

static int on_change(void *ctx, const struct engine_change *change, struct ms_err *err)
{
    struct hasher *hasher = ctx;

    if (!hasher->keys_done && hasher->dead_count > 0) {
        qsort(hasher->dead, hasher->dead_count, sizeof(*hasher->dead), compare_revs);
    }
    hasher->keys_done = true;
    if (is_readable(hasher, change)) {
        hasher->sum += state_hash_change(change);
    }
    return check_canceled(hasher, err);
}

int state_hash(const struct engine *engine, struct engine_snapshot *snapshot,
               const atomic_bool *cancel, uint64_t *out, struct ms_err *err)
{
    struct engine_snapshot_info *info = malloc(sizeof(*info));
    struct hasher hasher = {.cancel = cancel};
    const struct engine_sink sink = {
        .record = on_record, .key = on_key, .change = on_change, .ctx = &hasher};
    int rc;

    if (info == NULL) {
        return ms_err_set(err, MS_ENOMEM, 0, "out of memory while hashing the state");
    }
    engine_snapshot_info(engine, snapshot, info);
    hasher.compact_revision = info->meta.compact_revision;
    hasher.sum = hash_numbers(SEED_META, (const uint64_t[NUMBERS_MAX]){info->meta.revision,
                                                                       info->meta.compact_revision,
                                                                       info->meta.keys});
    free(info);
    rc = engine_snapshot_export(engine, snapshot, &sink, err);
    end_key(&hasher);
    free(hasher.dead);
    if (rc == MS_OK) {
        *out = hasher.sum != 0 ? hasher.sum : 1;
    }
    return rc;
}
