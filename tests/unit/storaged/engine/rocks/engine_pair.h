/*
 * Two engines and a reference model that receive the same commands, and functions that compare
 * their states.
 */
#ifndef METASTORE_TESTS_UNIT_STORAGED_ENGINE_ROCKS_ENGINE_PAIR_H
#define METASTORE_TESTS_UNIT_STORAGED_ENGINE_ROCKS_ENGINE_PAIR_H

#include <xxhash.h>

#include "common/read/events.h"
#include "common/read/range.h"
#include "storaged/engine/source.h"
#include "tests/support/engine_hash.h"
#include "tests/unit/storaged/engine/rocks/random_commands.h"

#define SIDES    2
#define KEYS_MAX REFERENCE_KEYS

struct side {
    const struct engine_kind *kind;
    char dir[300];
    struct engine *engine;
    struct apply *apply;
};

/* An encoded command, kept so that it can be resent. */
struct sent {
    uint8_t *data;
    size_t len_bytes;
};

struct pair {
    char dir[256];
    unsigned generation; /* Counter used to name new directories. */
    struct side sides[SIDES];
    struct random_commands random;
    struct reference reference;
    uint64_t next_seq[REFERENCE_CLIENTS];
    /*
     * If true, the next entry is a duplicate of the last command that the client `last_client`
     * sent.
     */
    bool repeat_next;
    size_t last_client;
    /* The commands sent so far, indexed by client and sequence number. */
    struct sent sent[REFERENCE_CLIENTS][REFERENCE_KEPT];
    uint64_t operations;
    uint64_t batches;
    uint64_t codes[MS_RESULT_CODE_MAX + 1]; /* How often each result code occurred. */
    /* Number of duplicate commands whose original result was too large to be cached. */
    uint64_t large_duplicates;
};

/* ---- comparing ---- */

/* Compares a random key in both engines with the reference model. */
static inline void compare_key(struct pair *pair)
{
    struct reference *reference = &pair->reference;
    const struct reference_key *key = &reference->keys[below(&pair->random, KEYS_MAX)];
    uint64_t revision = random_revision(&pair->random);
    const struct reference_version *version = reference_at(key, revision);
    int want = version == NULL ? MS_ENOENT : MS_OK;

    if (revision > reference->revision) {
        want = MS_EINVAL;
    } else if (revision != 0 && revision < reference->compact_revision) {
        want = MS_ECOMPACTED;
    }
    for (size_t i = 0; i < SIDES; i++) {
        struct ms_kv got;
        int rc = engine_get(pair->sides[i].engine, key->name.data, key->name.bytes, revision, &got,
                            NULL);

        cr_assert_eq(rc, want, "%s", ms_status_text(rc));
        if (rc == MS_OK) {
            const struct ms_kv kv = reference_kv(reference, key, version);

            cr_assert_eq(got.create_revision, kv.create_revision);
            cr_assert_eq(got.mod_revision, kv.mod_revision);
            cr_assert_eq(got.sub, kv.sub);
            cr_assert_eq(got.version, kv.version);
            cr_assert_eq(got.lease, kv.lease);
            cr_assert_eq(got.value_bytes, kv.value_bytes);
            cr_assert_eq(memcmp(got.value, kv.value, kv.value_bytes), 0);
        }
    }
}

struct sum {
    uint64_t hash;
    size_t left; /* Number of further keys to read before the limit is reached. */
};

/* Adds `data` to a checksum. */
static inline void sum_bytes(struct sum *sum, const uint8_t *data, size_t bytes)
{
    sum->hash = sum->hash * 1099511628211U + XXH3_64bits(data, bytes) + bytes;
}

/* Range callback that adds a key-value pair to a checksum. */
static inline bool sum_kv(void *ctx, const struct ms_kv *kv)
{
    struct sum *sum = ctx;

    sum_bytes(sum, kv->key, kv->key_bytes);
    sum_bytes(sum, kv->value, kv->value_bytes);
    sum->hash = sum->hash * 31 + kv->mod_revision;
    return --sum->left > 0;
}

/* Range callback that adds everything about a key except the bytes of its value to a checksum. */
static inline bool sum_without_value(void *ctx, const struct ms_kv *kv)
{
    const uint64_t fields[] = {kv->value_bytes, kv->create_revision, kv->mod_revision,
                               kv->version,     kv->lease,           kv->sub};
    struct sum *sum = ctx;

    sum_bytes(sum, kv->key, kv->key_bytes);
    sum_bytes(sum, (const uint8_t *)fields, sizeof(fields));
    return --sum->left > 0;
}

/* Record callback that adds a metadata record to a checksum. */
static inline int sum_record(void *ctx, const uint8_t *name, size_t name_bytes,
                             const uint8_t *value, size_t value_bytes, struct ms_err *err)
{
    (void)err;
    sum_bytes(ctx, name, name_bytes);
    sum_bytes(ctx, value, value_bytes);
    return MS_OK;
}

/* Compares a range with random bounds in both engines. The range may be empty or invalid. */
static inline void compare_range(struct pair *pair)
{
    static struct fixture_key from;
    static struct fixture_key to;
    struct ms_scan range = {.revision = random_revision(&pair->random)};
    size_t limit = 1 + below(&pair->random, 2 * KEYS_MAX);
    struct sum sums[SIDES];
    int rc[SIDES];

    from = *random_key(&pair->random);
    to = *random_key(&pair->random);
    from.bytes -= below(&pair->random, from.bytes);
    if (from.bytes < sizeof(from.data) && one_in(&pair->random, 3)) {
        from.data[from.bytes++] = (uint8_t)(one_in(&pair->random, 3) ? 0 : 0xff);
    }
    if (one_in(&pair->random, 2)) {
        range.from = from.data;
        range.from_bytes = from.bytes;
        range.after = one_in(&pair->random, 2);
    }
    if (one_in(&pair->random, 2)) {
        range.to = to.data;
        range.to_bytes = to.bytes - below(&pair->random, to.bytes);
    }
    if (one_in(&pair->random, 3)) {
        range.prefix = to.data;
        range.prefix_bytes = below(&pair->random, to.bytes + 1);
    }
    range.without_values = one_in(&pair->random, 3);
    for (size_t i = 0; i < SIDES; i++) {
        sums[i] = (struct sum){.left = limit};
        rc[i] = engine_range(pair->sides[i].engine, &range,
                             range.without_values ? sum_without_value : sum_kv, &sums[i], NULL);
    }
    cr_assert_eq(rc[0], rc[1]);
    cr_assert_eq(sums[0].left, sums[1].left);
    cr_assert_eq(sums[0].hash, sums[1].hash);
}

/* Asserts that both engines have the same hash at `revision`. */
static inline void compare_hashes(struct pair *pair, uint64_t revision)
{
    uint64_t hashes[SIDES] = {0};
    int rc[SIDES];

    for (size_t i = 0; i < SIDES; i++) {
        rc[i] = engine_hash(pair->sides[i].engine, revision, &hashes[i], NULL);
    }
    cr_assert_eq(rc[0], rc[1]);
    cr_assert_eq(hashes[0], hashes[1], "at revision %llu", (unsigned long long)revision);
}

/* ---- events ---- */

struct event_sum {
    struct sum sum;
    size_t count;
};

/* Event callback that adds a watch event to a checksum. */
static inline int sum_event(void *ctx, const struct ms_event *event)
{
    struct event_sum *sum = ctx;

    sum->count++;
    sum_bytes(&sum->sum, event->kv.key, event->kv.key_bytes);
    sum->sum.hash = sum->sum.hash * 31 + event->kv.mod_revision * 1000003 + event->kv.sub;
    if (!event->deleted) {
        sum_bytes(&sum->sum, event->kv.value, event->kv.value_bytes);
        sum->sum.hash = sum->sum.hash * 31 + event->kv.create_revision + event->kv.lease;
    }
    if (event->has_prev) {
        sum_bytes(&sum->sum, event->prev.value, event->prev.value_bytes);
        sum->sum.hash = sum->sum.hash * 31 + event->prev.mod_revision;
    }
    return MS_OK;
}

/* Compares two changes by revision and sub-revision, for qsort(). */
static inline int compare_changes(const void *a, const void *b)
{
    const struct reference_found *left = a;
    const struct reference_found *right = b;
    int order = reference_compare_numbers(left->version->revision, right->version->revision);

    return order != 0 ? order : reference_compare_numbers(left->version->sub, right->version->sub);
}

/*
 * Computes the event checksum from the reference model. The changes must be sorted first, because
 * the model stores them per key.
 */
static inline void sum_reference_events(struct pair *pair, const struct ms_key_range *range,
                                        uint64_t from, struct event_sum *sum)
{
    static uint8_t prev_value[16384];
    struct reference *reference = &pair->reference;
    struct reference_found *found = NULL;
    size_t count = 0;
    size_t capacity = 0;

    for (size_t n = 0; n < KEYS_MAX; n++) {
        const struct reference_key *key = &reference->keys[n];

        for (size_t i = key->count; i > 0; i--) {
            const struct reference_version *version = &key->versions[i - 1];

            if (version->revision < from ||
                !ms_key_range_has(range, key->name.data, key->name.bytes)) {
                break;
            }
            if (count == capacity) {
                capacity = capacity == 0 ? 1024 : 2 * capacity;
                found = realloc(found, capacity * sizeof(found[0]));
                cr_assert_not_null(found);
            }
            found[count++] = (struct reference_found){key, version};
        }
    }
    if (count > 0) {
        qsort(found, count, sizeof(found[0]), compare_changes);
    }
    for (size_t i = 0; i < count; i++) {
        const struct reference_version *version = found[i].version;
        const struct reference_version *prev =
            version->revision - 1 < reference->compact_revision
                ? NULL
                : reference_at(found[i].key, version->revision - 1);
        struct ms_event event = {.kv = reference_kv(reference, found[i].key, version),
                                 .deleted = version->value == 0};

        if (prev != NULL && version->revision > 1) {
            event.has_prev = true;
            event.prev = (struct ms_kv){.value = prev_value,
                                        .value_bytes = model_value(prev->value, prev_value),
                                        .mod_revision = prev->revision};
        }
        (void)sum_event(sum, &event);
    }
    free(found);
}

/* Compares the watch events of a random range in both engines with the reference model. */
static inline void compare_events(struct pair *pair)
{
    struct reference *reference = &pair->reference;
    struct ms_key_filter keys = {0};
    struct ms_events_request request = {.keys = &keys};
    struct ms_key_range range;
    struct ms_key_span span;
    struct event_sum sums[SIDES + 1] = {{.count = 0}};
    uint64_t back = below(&pair->random, 600);

    pair->random.op_count = 0;
    pair->random.compare_count = 0;
    random_range(&pair->random, one_in(&pair->random, 2), &range);
    request.from.revision = reference->revision > back ? reference->revision - back : 1;
    if (request.from.revision < reference->compact_revision || one_in(&pair->random, 2)) {
        request.from.revision = reference->compact_revision;
    }
    if (reference->revision - request.from.revision > 3000) {
        return;
    }
    span = ms_key_span_of(&range, MS_WANT_CHANGES | MS_WANT_PREV_KV);
    cr_assert_eq(ms_key_filter_build(&keys, &span, 1), MS_OK);
    for (size_t i = 0; i < SIDES; i++) {
        struct engine_source of = {.engine = pair->sides[i].engine};
        const struct ms_kv_reader source = engine_source(&of);
        struct ms_events_request page_request = request;
        struct ms_events_page page = {.more = true};

        while (page.more) {
            MUST(ms_events_read(&source, &page_request, sum_event, &sums[i], &page));
            page_request.from = page.next;
        }
        cr_assert_eq(page.revision, reference->revision);
    }
    ms_key_filter_fini(&keys);
    sum_reference_events(pair, &range, request.from.revision, &sums[SIDES]);
    for (size_t i = 0; i < SIDES; i++) {
        cr_assert_eq(sums[i].count, sums[SIDES].count, "%s: %zu events instead of %zu",
                     pair->sides[i].kind->name, sums[i].count, sums[SIDES].count);
        cr_assert_eq(sums[i].sum.hash, sums[SIDES].sum.hash);
    }
}

/* ---- leases ---- */

struct key_count {
    struct pair *pair;
    uint64_t lease;
    size_t count;
};

/* Callback that verifies and counts a key attached to a lease. */
static inline bool count_attached(void *ctx, const struct ms_kv *kv)
{
    struct key_count *count = ctx;
    const struct reference_key *key =
        reference_find(&count->pair->reference, kv->key, kv->key_bytes);
    const struct reference_version *version = reference_at(key, 0);

    cr_assert_not_null(version);
    cr_assert_eq(version->lease, count->lease);
    cr_assert_eq(version->revision, kv->mod_revision);
    cr_assert_eq(version->sub, kv->sub);
    count->count++;
    return true;
}

/* Compares a random lease and its keys in both engines with the reference model. */
static inline void compare_lease(struct pair *pair)
{
    static const struct ms_history_pos first;
    const struct reference_lease *want =
        &pair->reference.leases[below(&pair->random, REFERENCE_LEASES)];
    size_t attached = 0;

    if (want->id == 0) {
        return;
    }
    for (size_t n = 0; n < KEYS_MAX; n++) {
        const struct reference_version *version = reference_at(&pair->reference.keys[n], 0);

        attached += version != NULL && version->lease == want->id;
    }
    for (size_t i = 0; i < SIDES; i++) {
        const struct side *side = &pair->sides[i];
        const struct lease *lease = lease_table_find(apply_leases(side->apply), want->id);
        struct key_count count = {pair, want->id, 0};

        cr_assert_not_null(lease);
        cr_assert_eq(lease->ttl_s, want->ttl_s);
        cr_assert_eq(lease->remaining_s, want->remaining_s);
        cr_assert_eq(lease->renewal_index, want->renewal_index);
        MUST(lease_table_keys(side->engine, want->id, &first, count_attached, &count, err));
        cr_assert_eq(count.count, attached);
    }
}

/* ---- whole state ---- */

/*
 * Compares the revision, compact revision and key count of both engines with the reference model.
 */
static inline void compare_metas(struct pair *pair)
{
    struct ms_store_meta metas[SIDES];

    for (size_t i = 0; i < SIDES; i++) {
        engine_meta(pair->sides[i].engine, &metas[i]);
        cr_assert_eq(metas[i].revision, pair->reference.revision);
        cr_assert_eq(metas[i].compact_revision, pair->reference.compact_revision);
        cr_assert_eq(metas[i].keys, pair->reference.live);
    }
    cr_assert_eq(memcmp(&metas[0], &metas[1], sizeof(metas[0])), 0);
}

/* Compares metadata records, keys, a range, events, a lease and hashes. */
static inline void compare_thoroughly(struct pair *pair)
{
    struct sum records[SIDES] = {{0}};

    for (size_t i = 0; i < SIDES; i++) {
        MUST(engine_records_with_prefix(pair->sides[i].engine, NULL, 0, sum_record, &records[i],
                                        err));
    }
    cr_assert_eq(records[0].hash, records[1].hash);
    for (int i = 0; i < 10; i++) {
        compare_key(pair);
    }
    compare_range(pair);
    compare_events(pair);
    compare_lease(pair);
    compare_hashes(pair, 0);
    if (one_in(&pair->random, 5)) {
        compare_hashes(pair, random_revision(&pair->random));
    }
}

/* Runs cheap comparisons after every batch of entries, and a thorough comparison occasionally. */
static inline void compare(struct pair *pair)
{
    compare_metas(pair);
    compare_key(pair);
    if (one_in(&pair->random, 20)) {
        compare_events(pair);
    }
    if (one_in(&pair->random, 50)) {
        compare_thoroughly(pair);
    }
}

#endif
