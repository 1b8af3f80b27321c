/*
 * A fake ms_kv_reader backed by an array of changes, which every call searches linearly.
 */
#ifndef METASTORE_TESTS_UNIT_COMMON_READ_FAKE_KV_READER_H
#define METASTORE_TESTS_UNIT_COMMON_READ_FAKE_KV_READER_H

#include <criterion/criterion.h>
#include <stdlib.h>
#include <string.h>

#include "common/kv/op.h"
#include "common/read/kv_reader.h"

#define FAKE_CHANGES_MAX 20000

/* The changes, in revision order. The test owns the keys and values. */
struct fake_kv_reader {
    size_t count;
    struct ms_change changes[FAKE_CHANGES_MAX];
    uint64_t revision;
    uint64_t compact_revision;
    size_t visits; /* number of keys that all calls to fake_walk() have visited */
    size_t walks;  /* number of calls to fake_walk() so far */
    size_t values; /* number of values that fake_get(), fake_walk() and fake_load() have read */
    uint64_t keys; /* number of live keys */
};

/* Appends a put or a tombstone at the next revision. */
static inline void fake_add(struct fake_kv_reader *fake, const char *key, const uint8_t *value,
                            size_t value_bytes, bool tombstone)
{
    struct ms_kv kv = {.key = (const uint8_t *)key,
                       .key_bytes = strlen(key),
                       .value = value,
                       .value_bytes = value_bytes,
                       .mod_revision = fake->revision + 1,
                       .create_revision = fake->revision + 1,
                       .version = 1};
    bool existed = false;

    cr_assert_lt(fake->count, FAKE_CHANGES_MAX);
    fake->revision++;
    for (size_t i = fake->count; i > 0; i--) {
        const struct ms_change *old = &fake->changes[i - 1];

        if (ms_key_compare(old->kv.key, old->kv.key_bytes, kv.key, kv.key_bytes) == 0) {
            existed = !old->tombstone;
            if (existed) {
                kv.create_revision = old->kv.create_revision;
                kv.version = old->kv.version + 1;
            }
            break;
        }
    }
    fake->keys = fake->keys - existed + !tombstone;
    fake->changes[fake->count++] = (struct ms_change){.kv = kv, .tombstone = tombstone};
}

/* Appends a put of a string value at the next revision. */
static inline void fake_put(struct fake_kv_reader *fake, const char *key, const char *value)
{
    fake_add(fake, key, (const uint8_t *)value, strlen(value), false);
}

/* Appends a tombstone at the next revision. */
static inline void fake_delete(struct fake_kv_reader *fake, const char *key)
{
    fake_add(fake, key, NULL, 0, true);
}

/* Implements ms_kv_reader.meta. */
static inline int fake_meta(void *ctx, struct ms_store_meta *out)
{
    const struct fake_kv_reader *fake = ctx;

    *out = (struct ms_store_meta){
        .revision = fake->revision, .compact_revision = fake->compact_revision, .keys = fake->keys};
    return MS_OK;
}

/* Implements ms_kv_reader.get. */
static inline int fake_get(void *ctx, const uint8_t *key, size_t key_bytes, uint64_t revision,
                           struct ms_kv *out)
{
    struct fake_kv_reader *fake = ctx;

    for (size_t i = fake->count; i > 0; i--) {
        const struct ms_change *change = &fake->changes[i - 1];

        if ((revision == 0 || change->kv.mod_revision <= revision) &&
            ms_key_compare(change->kv.key, change->kv.key_bytes, key, key_bytes) == 0) {
            *out = change->kv;
            fake->values += !change->tombstone;
            return change->tombstone ? MS_ENOENT : MS_OK;
        }
    }
    return MS_ENOENT;
}

/* qsort() comparator that orders by key, and then by descending mod revision. */
static inline int fake_compare(const void *a, const void *b)
{
    const struct ms_kv *left = a;
    const struct ms_kv *right = b;
    int order = ms_key_compare(left->key, left->key_bytes, right->key, right->key_bytes);

    return order != 0 ? order
                      : (left->mod_revision < right->mod_revision) -
                            (left->mod_revision > right->mod_revision);
}

/* Implements ms_kv_reader.walk. */
static inline int fake_walk(void *ctx, const struct ms_scan *range, ms_kv_visit *visit,
                            void *visit_ctx)
{
    struct fake_kv_reader *fake = ctx;
    struct ms_kv *all = calloc(fake->count + 1, sizeof(*all));
    const struct ms_kv *last = NULL;
    size_t count = 0;
    bool go_on = true;

    cr_assert_not_null(all);
    fake->walks++;
    for (size_t i = 0; i < fake->count; i++) {
        const struct ms_change *change = &fake->changes[i];

        if (range->revision == 0 || change->kv.mod_revision <= range->revision) {
            all[count] = change->kv;
            /* Temporarily store the tombstone flag in the `sub` field. */
            all[count++].sub = change->tombstone;
        }
    }
    qsort(all, count, sizeof(*all), fake_compare);
    for (size_t i = 0; i < count && go_on; i++) {
        struct ms_kv kv = all[i];
        int from = ms_key_compare(kv.key, kv.key_bytes, range->from, range->from_bytes);
        bool newest =
            last == NULL || ms_key_compare(last->key, last->key_bytes, kv.key, kv.key_bytes) != 0;

        last = &all[i];
        if (!newest || kv.sub != 0 || from < 0 || (from == 0 && range->after) ||
            (range->prefix != NULL && (kv.key_bytes < range->prefix_bytes ||
                                       memcmp(kv.key, range->prefix, range->prefix_bytes) != 0)) ||
            (range->to != NULL &&
             ms_key_compare(kv.key, kv.key_bytes, range->to, range->to_bytes) >= 0)) {
            continue;
        }
        if (range->keys_only) {
            kv = (struct ms_kv){
                .key = kv.key, .key_bytes = kv.key_bytes, .mod_revision = kv.mod_revision};
        } else if (range->without_values) {
            kv.value = NULL;
        } else {
            fake->values++;
        }
        fake->visits++;
        go_on = visit(visit_ctx, &kv);
    }
    free(all);
    return MS_OK;
}

/* Implements ms_kv_reader.history. */
static inline int fake_history(void *ctx, const struct ms_history_pos *from, ms_change_visit *visit,
                               void *visit_ctx)
{
    const struct fake_kv_reader *fake = ctx;

    for (size_t i = 0; i < fake->count; i++) {
        const struct ms_kv *kv = &fake->changes[i].kv;

        if ((kv->mod_revision > from->revision ||
             (kv->mod_revision == from->revision && kv->sub >= from->sub)) &&
            !visit(visit_ctx, &fake->changes[i])) {
            break;
        }
    }
    return MS_OK;
}

/* Implements ms_kv_reader.changes. */
static inline int fake_changes(void *ctx, const struct ms_change_query *query,
                               ms_change_visit *visit, void *visit_ctx)
{
    const struct fake_kv_reader *fake = ctx;
    const struct ms_scan *keys = query->keys;

    for (size_t i = 0; i < fake->count; i++) {
        const struct ms_kv *kv = &fake->changes[i].kv;

        if (!ms_history_precedes(ms_history_pos_of(kv), query->from) &&
            ms_history_precedes(ms_history_pos_of(kv), query->before) &&
            (keys == NULL ||
             (ms_key_compare(kv->key, kv->key_bytes, keys->from, keys->from_bytes) >= 0 &&
              (keys->to == NULL ||
               ms_key_compare(kv->key, kv->key_bytes, keys->to, keys->to_bytes) < 0))) &&
            !visit(visit_ctx, &fake->changes[i])) {
            break;
        }
    }
    return MS_OK;
}

/* Implements ms_kv_reader.load. */
static inline int fake_load(void *ctx, struct ms_kv *kv)
{
    struct fake_kv_reader *fake = ctx;

    for (size_t i = 0; i < fake->count; i++) {
        if (fake->changes[i].kv.mod_revision == kv->mod_revision &&
            fake->changes[i].kv.sub == kv->sub) {
            *kv = fake->changes[i].kv;
            fake->values++;
            return MS_OK;
        }
    }
    return MS_ECORRUPT;
}

/* Returns an ms_kv_reader that reads from fake. */
static inline struct ms_kv_reader fake_kv_reader(struct fake_kv_reader *fake)
{
    return (struct ms_kv_reader){.meta = fake_meta,
                                 .get = fake_get,
                                 .walk = fake_walk,
                                 .history = fake_history,
                                 .changes = fake_changes,
                                 .load = fake_load,
                                 .ctx = fake};
}

/* Returns the key range [key, end) for two strings. */
static inline struct ms_key_range fake_range(const char *key, const char *end)
{
    return (struct ms_key_range){.key = (const uint8_t *)key,
                                 .key_bytes = strlen(key),
                                 .end = (const uint8_t *)end,
                                 .end_bytes = strlen(end)};
}

static const uint8_t fake_zero[1];

/* Returns the range of all keys >= key. */
static inline struct ms_key_range fake_open_range(const char *key)
{
    return (struct ms_key_range){.key = (const uint8_t *)key,
                                 .key_bytes = strlen(key),
                                 .end = fake_zero,
                                 .end_bytes = sizeof(fake_zero)};
}

#endif
