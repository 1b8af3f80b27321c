/*
 * The lease commands that delete a lease and its keys: revoke and expire.
 *
 * This code reads no clock. A lease expires through an ordinary command from the leader. That
 * command carries the log index of the last renewal that the leader had seen. If the lease has been
 * renewed since then, the command has no effect.
 */
#include <stdlib.h>
#include <string.h>

#include "common/base/array.h"
#include "storaged/state_machine/private.h"

static const struct ms_history_pos first_position;

static bool add_key_to_estimate(void *ctx, const struct ms_kv *kv)
{
    struct engine_batch_size *batch_size = ctx;

    batch_size->operations += 2;
    batch_size->bytes += kv->key_bytes;
    return true;
}

int apply_revoke_estimate(struct apply_step *step, struct engine_batch_size *batch_size)
{
    const struct ms_lease_command *command = &step->command->lease;
    const struct lease *lease = apply_find_lease(step->apply, command->lease);

    *batch_size = (struct engine_batch_size){.operations = 1};
    if (lease == NULL) {
        step->outcome.code = MS_RESULT_LEASE_NOT_FOUND;
        return MS_OK;
    }
    if (step->command->kind == MS_COMMAND_LEASE_EXPIRE &&
        lease->renewal_index != command->renewal_index) {
        step->outcome.code = MS_RESULT_LEASE_RENEWED;
        return MS_OK;
    }
    return lease_table_keys(step->apply->engine, command->lease, &first_position,
                            add_key_to_estimate, batch_size, step->err);
}

/*
 * Sorting the keys of a revoked lease may use this much memory, plus one byte per key in the store.
 * If the lease's keys do not fit, they are found by scanning the store. That scan is slower in a
 * large store, which is why the limit grows with the store.
 */
#define SORT_BYTES ((size_t)4 << 20)

/* One key that is attached to the lease being revoked. */
struct attached {
    uint64_t mod_revision;
    uint32_t sub;
    uint32_t key_bytes;
    size_t key_offset; /* position of the key in attached_keys.bytes */
};

/*
 * The keys of a lease that is being revoked. They must be deleted in key order, but the engine
 * lists them in the order in which they were attached, so they are copied and sorted.
 *
 * If the copy would exceed bytes_max, only the number of keys and the lowest key are kept. The keys
 * are then found by scanning the store from that key.
 */
struct attached_keys {
    struct attached *items;
    size_t count;
    size_t capacity;
    uint8_t *bytes;
    size_t used_bytes;
    size_t capacity_bytes;
    bool failed; /* true if an allocation failed */
    size_t bytes_max;
    /* number of keys attached to the lease, including those that were not copied to `items` */
    size_t total_count;
    size_t total_bytes; /* memory that a copy of all keys needs */
    size_t lowest_bytes;
    uint8_t lowest[MS_KEY_BYTES_MAX];
};

static int compare_attached(const void *a, const void *b, void *ctx)
{
    const struct attached *left = a;
    const struct attached *right = b;
    const uint8_t *bytes = ctx;

    return ms_key_compare(bytes + left->key_offset, left->key_bytes, bytes + right->key_offset,
                          right->key_bytes);
}

static bool collect_attached(void *ctx, const struct ms_kv *kv)
{
    struct attached_keys *keys = ctx;

    if (keys->total_count == 0 ||
        ms_key_compare(kv->key, kv->key_bytes, keys->lowest, keys->lowest_bytes) < 0) {
        memcpy(keys->lowest, kv->key, kv->key_bytes);
        keys->lowest_bytes = kv->key_bytes;
    }
    keys->total_count++;
    keys->total_bytes += sizeof(struct attached) + kv->key_bytes;
    if (keys->total_bytes > keys->bytes_max) {
        keys->count = 0;
        return true;
    }
    if (MS_ARRAY_RESERVE(&keys->items, &keys->capacity, keys->count + 1) != MS_OK ||
        MS_ARRAY_RESERVE(&keys->bytes, &keys->capacity_bytes, keys->used_bytes + kv->key_bytes) !=
            MS_OK) {
        keys->failed = true;
        return false;
    }
    memcpy(keys->bytes + keys->used_bytes, kv->key, kv->key_bytes);
    keys->items[keys->count++] = (struct attached){.mod_revision = kv->mod_revision,
                                                   .sub = kv->sub,
                                                   .key_bytes = (uint32_t)kv->key_bytes,
                                                   .key_offset = keys->used_bytes};
    keys->used_bytes += kv->key_bytes;
    return true;
}

/*
 * Deletes one key that is attached to the lease. Returns MS_ECORRUPT if the stored key does not
 * match the record that attaches it to the lease.
 */
static int delete_attached(struct apply_step *step, const struct attached *item, const uint8_t *key,
                           uint32_t *sub)
{
    struct engine *engine = step->apply->engine;
    const struct engine_change change = {
        .kv = {.key = key, .key_bytes = item->key_bytes, .mod_revision = step->meta->revision + 1},
        .sub = *sub,
        .tombstone = true};
    struct ms_kv old;
    int rc = engine_find_without_value(engine, key, item->key_bytes, &old, step->err);

    if (rc == MS_ENOENT ||
        (rc == MS_OK && (old.mod_revision != item->mod_revision || old.sub != item->sub ||
                         old.lease != step->command->lease.lease))) {
        return ms_err_set(step->err, MS_ECORRUPT, 0,
                          "a key of %u bytes does not match the record that attaches it to "
                          "lease %llx",
                          item->key_bytes, (unsigned long long)step->command->lease.lease);
    }
    MS_TRY(rc);
    old.lease = 0; /* detach_all() has already removed the attachment record. */
    (*sub)++;
    return apply_change(step, &change, &old);
}

/*
 * Removes the records that attach the keys to the lease. They are removed in the order in which
 * they are stored, which is much faster than key order.
 */
static int detach_all(struct apply_step *step, const struct attached_keys *keys)
{
    for (size_t i = 0; i < keys->count; i++) {
        const struct ms_kv kv = {.lease = step->command->lease.lease,
                                 .mod_revision = keys->items[i].mod_revision,
                                 .sub = keys->items[i].sub};

        MS_TRY(lease_table_detach(step->apply->engine, &kv, step->err));
    }
    return MS_OK;
}

/* Collects the lease's keys in *keys, and deletes them in key order if they fit in memory. */
static int delete_sorted(struct apply_step *step, struct attached_keys *keys, uint32_t *deleted)
{
    MS_TRY(lease_table_keys(step->apply->engine, step->command->lease.lease, &first_position,
                            collect_attached, keys, step->err));
    if (keys->failed) {
        return ms_err_set(step->err, MS_ENOMEM, 0, "out of memory collecting the keys of a lease");
    }
    MS_TRY(detach_all(step, keys));
    if (keys->count > 0) {
        qsort_r(keys->items, keys->count, sizeof(keys->items[0]), compare_attached, keys->bytes);
    }
    for (size_t i = 0; i < keys->count; i++) {
        MS_TRY(delete_attached(step, &keys->items[i], keys->bytes + keys->items[i].key_offset,
                               deleted));
    }
    return MS_OK;
}

static int delete_keys(struct apply_step *step, uint32_t *deleted)
{
    struct attached_keys keys = {.bytes_max = SORT_BYTES + step->meta->keys};
    const int rc = delete_sorted(step, &keys, deleted);

    free(keys.items);
    free(keys.bytes);
    MS_TRY(rc);
    if (keys.count < keys.total_count) {
        const struct ms_scan bounds = {.from = keys.lowest, .from_bytes = keys.lowest_bytes};

        MS_TRY(apply_delete_leased_keys(step, &bounds, keys.total_count));
        *deleted = (uint32_t)keys.total_count;
    }
    return MS_OK;
}

int apply_revoke(struct apply_step *step)
{
    uint32_t deleted = 0;

    MS_TRY(delete_keys(step, &deleted));
    MS_TRY(lease_table_revoke(step->apply->lease_table, step->apply->engine,
                              step->command->lease.lease, step->err));
    if (deleted > 0) {
        step->meta->revision++;
        step->outcome.flags |= OUTCOME_WROTE;
    }
    return MS_OK;
}
