/*
 * The reference model's state, and its implementation of operations (common/kv/op.h).
 *
 * All versions of a key are stored in one array. An operation modifies the arrays immediately, and
 * rolls its changes back if it is rejected.
 */
#ifndef METASTORE_TESTS_UNIT_STORAGED_ENGINE_ROCKS_REFERENCE_OP_H
#define METASTORE_TESTS_UNIT_STORAGED_ENGINE_ROCKS_REFERENCE_OP_H

#include "tests/unit/storaged/op_fixture.h"

#define REFERENCE_KEYS    200
#define REFERENCE_LEASES  12
#define REFERENCE_CLIENTS 3
#define REFERENCE_KEPT    128 /* Number of results that are remembered per client. */
#define REFERENCE_TOUCHED 512 /* Maximum number of changes per operation. */

struct reference_version {
    uint64_t revision;
    uint32_t sub;
    uint64_t create_revision;
    uint64_t version;
    uint64_t lease;
    uint64_t value; /* Seed of the value (see model_value()), or 0 for a tombstone. */
};

struct reference_key {
    struct fixture_key name;
    size_t count;
    size_t capacity;
    struct reference_version *versions; /* The key's versions, in ascending order of revision. */
};

struct reference_lease {
    uint64_t id; /* The lease ID, or 0 if this slot is unused. */
    uint64_t ttl_s;
    uint64_t remaining_s;
    raft_index renewal_index;
};

struct reference_saved_result {
    uint64_t seq; /* The operation's sequence number, or 0 if this slot is unused. */
    enum ms_result_code code;
    uint64_t revision;
    /*
     * If the command is applied a second time, its result may have to be recomputed from the
     * history. That is possible only while the history still contains this revision.
     */
    uint64_t oldest_revision;
    uint8_t *body;
    size_t body_bytes;
};

struct reference_client {
    uint64_t watermark;
    /* Saved results, indexed by sequence number modulo the array size. */
    struct reference_saved_result results[REFERENCE_KEPT];
};

struct reference {
    struct reference_key keys[REFERENCE_KEYS]; /* Sorted by key. */
    struct reference_lease leases[REFERENCE_LEASES];
    struct reference_client clients[REFERENCE_CLIENTS]; /* Element n belongs to client id n + 1. */
    /* The active alarms, in order of activation. */
    struct ms_alarm alarms[MS_ALARMS_MAX];
    size_t alarm_count;
    uint64_t revision;
    uint64_t compact_revision;
    uint64_t live;

    /* The following fields hold the state of the current operation. */
    size_t touched_count;
    struct reference_key *touched[REFERENCE_TOUCHED];
    struct ms_result_writer body;
    uint64_t oldest_revision;
    size_t decided_count;
    bool decided[MS_TXN_TREE_MAX + 1];
    uint8_t value[16384];
};

/* Compares two struct reference_key by name, for qsort(). */
static inline int reference_compare(const void *a, const void *b)
{
    const struct reference_key *left = a;
    const struct reference_key *right = b;

    return ms_key_compare(left->name.data, left->name.bytes, right->name.data, right->name.bytes);
}

/* Initializes an empty model at revision 1. */
static inline void reference_init(struct reference *reference)
{
    memset(reference, 0, sizeof(*reference));
    reference->revision = 1;
    for (size_t n = 0; n < REFERENCE_KEYS; n++) {
        fixture_key_of(n, &reference->keys[n].name);
    }
    qsort(reference->keys, REFERENCE_KEYS, sizeof(reference->keys[0]), reference_compare);
}

/* Frees the model's memory. */
static inline void reference_fini(struct reference *reference)
{
    for (size_t n = 0; n < REFERENCE_KEYS; n++) {
        free(reference->keys[n].versions);
    }
    for (size_t i = 0; i < REFERENCE_CLIENTS; i++) {
        for (size_t k = 0; k < REFERENCE_KEPT; k++) {
            free(reference->clients[i].results[k].body);
        }
    }
    ms_result_writer_fini(&reference->body);
}

/* ---- versions ------------------------------------------------------------------------------ */

/* Returns the model's record for `key`, or NULL if the key is not in the fixed key set. */
static inline struct reference_key *reference_find(struct reference *reference, const uint8_t *key,
                                                   size_t key_bytes)
{
    size_t low = 0;
    size_t high = REFERENCE_KEYS;

    while (low < high) {
        size_t middle = (low + high) / 2;
        const struct fixture_key *name = &reference->keys[middle].name;

        if (ms_key_compare(name->data, name->bytes, key, key_bytes) < 0) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low < REFERENCE_KEYS &&
                   ms_key_compare(reference->keys[low].name.data, reference->keys[low].name.bytes,
                                  key, key_bytes) == 0
               ? &reference->keys[low]
               : NULL;
}

/*
 * Returns the key's version at `revision` (0 for the current one), or NULL if the key did not
 * exist.
 */
static inline const struct reference_version *reference_at(const struct reference_key *key,
                                                           uint64_t revision)
{
    for (size_t i = key == NULL ? 0 : key->count; i > 0; i--) {
        const struct reference_version *version = &key->versions[i - 1];

        if (revision == 0 || version->revision <= revision) {
            return version->value == 0 ? NULL : version;
        }
    }
    return NULL;
}

/* Adds a version to a key as part of the current operation. */
static inline void reference_add(struct reference *reference, struct reference_key *key,
                                 struct reference_version version)
{
    const struct reference_version *current = reference_at(key, 0);

    cr_assert_lt(reference->touched_count, REFERENCE_TOUCHED);
    version.revision = reference->revision + 1;
    version.sub = (uint32_t)reference->touched_count;
    reference->touched[reference->touched_count++] = key;
    if (version.value != 0) {
        version.create_revision = current == NULL ? version.revision : current->create_revision;
        version.version = current == NULL ? 1 : current->version + 1;
    }
    reference->live += (version.value != 0) - (current != NULL);
    if (key->count == key->capacity) {
        key->capacity = key->capacity == 0 ? 16 : 2 * key->capacity;
        key->versions = realloc(key->versions, key->capacity * sizeof(key->versions[0]));
        cr_assert_not_null(key->versions);
    }
    key->versions[key->count++] = version;
}

/*
 * Ends the current operation, either by keeping its changes as one new revision or by rolling them
 * back.
 */
static inline void reference_finish(struct reference *reference, bool commit)
{
    if (commit) {
        reference->revision += reference->touched_count > 0;
    } else {
        while (reference->touched_count > 0) {
            struct reference_key *key = reference->touched[--reference->touched_count];
            bool was = reference_at(key, 0) != NULL;

            key->count--;
            reference->live += (reference_at(key, 0) != NULL) - was;
        }
        reference->body.used = 0;
    }
    reference->touched_count = 0;
}

/* Returns the current revision, including the changes of the current operation. */
static inline uint64_t reference_now(const struct reference *reference)
{
    return reference->revision + (reference->touched_count > 0);
}

/* Converts a version to a struct ms_kv. The value is valid until the next call. */
static inline struct ms_kv reference_kv(struct reference *reference,
                                        const struct reference_key *key,
                                        const struct reference_version *version)
{
    return (struct ms_kv){.key = key->name.data,
                          .key_bytes = key->name.bytes,
                          .value = reference->value,
                          .value_bytes = model_value(version->value, reference->value),
                          .create_revision = version->create_revision,
                          .mod_revision = version->revision,
                          .version = version->version,
                          .lease = version->lease,
                          .sub = version->sub};
}

/* Returns the lease with this id, or NULL. */
static inline struct reference_lease *reference_lease(struct reference *reference, uint64_t id)
{
    for (size_t i = 0; i < REFERENCE_LEASES; i++) {
        if (id != 0 && reference->leases[i].id == id) {
            return &reference->leases[i];
        }
    }
    return NULL;
}

/* ---- compares ------------------------------------------------------------------------------ */

/* Returns true if the three-way comparison result `order` satisfies the relation in `compare`. */
static inline bool reference_relation_holds(const struct ms_compare *compare, int order)
{
    switch (compare->relation) {
    case MS_RELATION_EQUAL:
        return order == 0;
    case MS_RELATION_GREATER:
        return order > 0;
    case MS_RELATION_LESS:
        return order < 0;
    case MS_RELATION_NOT_EQUAL:
        return order != 0;
    }
    return false;
}

/*
 * Evaluates a transaction's comparison for one version of a key. `version` is NULL for a missing
 * key.
 */
static inline bool reference_holds_for(struct reference *reference,
                                       const struct ms_compare *compare,
                                       const struct reference_key *key,
                                       const struct reference_version *version)
{
    static const struct reference_version absent;
    const struct reference_version *of = version == NULL ? &absent : version;
    uint64_t number = 0;

    switch (compare->target) {
    case MS_COMPARE_VERSION:
        number = of->version;
        break;
    case MS_COMPARE_CREATE:
        number = of->create_revision;
        break;
    case MS_COMPARE_MOD:
        number = of->revision;
        break;
    case MS_COMPARE_LEASE:
        number = of->lease;
        break;
    case MS_COMPARE_COUNT:
    case MS_COMPARE_COUNT_AT:
        abort(); /* The generator of transactions uses only the targets of etcd. */
    case MS_COMPARE_VALUE:
        if (version != NULL) {
            struct ms_kv kv = reference_kv(reference, key, version);

            return reference_relation_holds(
                compare,
                ms_key_compare(kv.value, kv.value_bytes, compare->value, compare->value_bytes));
        }
        return false;
    }
    return reference_relation_holds(compare, ((int64_t)number > (int64_t)compare->number) -
                                                 ((int64_t)number < (int64_t)compare->number));
}

/* Evaluates a transaction's comparison for all keys in its range. */
static inline bool reference_holds(struct reference *reference, const struct ms_compare *compare)
{
    bool any = false;

    for (size_t n = 0; n < REFERENCE_KEYS; n++) {
        const struct reference_key *key = &reference->keys[n];
        const struct reference_version *version = reference_at(key, 0);

        if (version != NULL && ms_key_range_has(&compare->range, key->name.data, key->name.bytes)) {
            any = true;
            if (!reference_holds_for(reference, compare, key, version)) {
                return false;
            }
        }
    }
    return any || reference_holds_for(reference, compare, NULL, NULL);
}

/*
 * Evaluates the comparisons of a transaction, and then those of the nested transactions in the
 * branch that is taken. For each transaction, records in reference->decided whether its comparisons
 * held.
 */
static inline void reference_decide(struct reference *reference, const struct ms_op *op)
{
    const struct ms_op_list *list;
    bool holds = true;

    if (op->kind != MS_OP_TXN) {
        return;
    }
    for (size_t i = 0; i < op->txn.compare_count; i++) {
        holds = holds && reference_holds(reference, &op->txn.compares[i]);
    }
    reference->decided[reference->decided_count++] = holds;
    list = holds ? &op->txn.success : &op->txn.failure;
    for (size_t i = 0; i < list->count; i++) {
        reference_decide(reference, &list->ops[i]);
    }
}

/* ---- operations ---------------------------------------------------------------------------- */

#define REFERENCE_MUST(call) cr_assert_eq((call), MS_OK)

/* Executes a put whose value is generated from `seed`. */
static inline enum ms_result_code reference_put(struct reference *reference, const struct ms_op *op,
                                                uint64_t seed)
{
    struct reference_key *key = reference_find(reference, op->range.key, op->range.key_bytes);
    const struct reference_version *current = reference_at(key, 0);
    struct reference_version version = {.lease = op->put.lease, .value = seed};
    struct ms_result_summary summary = {0};
    size_t at = 0;

    cr_assert_not_null(key);
    if (op->put.lease != 0 && reference_lease(reference, op->put.lease) == NULL) {
        return MS_RESULT_LEASE_NOT_FOUND;
    }
    if (current == NULL && (op->flags & (MS_OP_IGNORE_LEASE | MS_OP_IGNORE_VALUE)) != 0) {
        return MS_RESULT_KEY_NOT_FOUND;
    }
    REFERENCE_MUST(ms_result_begin(&reference->body, MS_OP_PUT, &at));
    if (current != NULL && (op->flags & MS_OP_PREV_KV) != 0) {
        const struct ms_kv kv = reference_kv(reference, key, current);

        summary.flags = MS_OP_RESULT_PREV_KV;
        REFERENCE_MUST(ms_result_kv(&reference->body, &kv));
    }
    if ((op->flags & MS_OP_IGNORE_LEASE) != 0) {
        version.lease = current->lease;
    }
    if ((op->flags & MS_OP_IGNORE_VALUE) != 0) {
        version.value = current->value;
    }
    reference_add(reference, key, version);
    summary.revision = reference_now(reference);
    ms_result_end(&reference->body, at, &summary);
    return MS_RESULT_OK;
}

/* Executes a range delete. */
static inline enum ms_result_code reference_delete(struct reference *reference,
                                                   const struct ms_op *op)
{
    struct ms_result_summary summary = {0};
    size_t at = 0;

    REFERENCE_MUST(ms_result_begin(&reference->body, MS_OP_DELETE_RANGE, &at));
    for (size_t n = 0; n < REFERENCE_KEYS; n++) {
        struct reference_key *key = &reference->keys[n];
        const struct reference_version *current = reference_at(key, 0);

        if (current == NULL || !ms_key_range_has(&op->range, key->name.data, key->name.bytes)) {
            continue;
        }
        summary.keys++;
        if ((op->flags & MS_OP_PREV_KV) != 0) {
            const struct ms_kv kv = reference_kv(reference, key, current);

            summary.count++;
            REFERENCE_MUST(ms_result_kv(&reference->body, &kv));
        }
        reference_add(reference, key, (struct reference_version){.value = 0});
    }
    summary.revision = reference_now(reference);
    ms_result_end(&reference->body, at, &summary);
    return MS_RESULT_OK;
}

/* Context of the sort in progress. It is global because qsort() has no context argument. */
static struct {
    const struct ms_op *op;
    struct reference *reference;
} reference_sorting;

struct reference_found {
    const struct reference_key *key;
    const struct reference_version *version;
};

/* Returns -1, 0 or 1 if `a` is less than, equal to or greater than `b`. */
static inline int reference_compare_numbers(uint64_t a, uint64_t b)
{
    return (a > b) - (a < b);
}

/* Compares two range results in the sort order of reference_sorting.op, for qsort(). */
static inline int reference_compare_found(const void *a, const void *b)
{
    static uint8_t values[2][16384];
    const struct reference_found *left = a;
    const struct reference_found *right = b;
    const struct reference_version *x = left->version;
    const struct reference_version *y = right->version;
    int by_key = reference_compare(left->key, right->key);
    int order = by_key;

    switch (reference_sorting.op->get.target) {
    case MS_SORT_KEY:
        break;
    case MS_SORT_VERSION:
        order = reference_compare_numbers(x->version, y->version);
        break;
    case MS_SORT_CREATE:
        order = reference_compare_numbers(x->create_revision, y->create_revision);
        break;
    case MS_SORT_MOD:
        order = reference_compare_numbers(x->revision, y->revision);
        break;
    case MS_SORT_VALUE:
        order = ms_key_compare(values[0], model_value(x->value, values[0]), values[1],
                               model_value(y->value, values[1]));
        break;
    }
    if (reference_sorting.op->get.order == MS_ORDER_DESCEND) {
        order = -order;
    }
    return order != 0 ? order : by_key;
}

/* Returns true if a version passes the revision filters of a range read. */
static inline bool reference_passes(const struct ms_range_filter *filter,
                                    const struct reference_version *version)
{
    return version->revision >= filter->min_mod_revision &&
           (filter->max_mod_revision == 0 || version->revision <= filter->max_mod_revision) &&
           version->create_revision >= filter->min_create_revision &&
           (filter->max_create_revision == 0 ||
            version->create_revision <= filter->max_create_revision);
}

/* Executes a range read. */
static inline enum ms_result_code reference_range(struct reference *reference,
                                                  const struct ms_op *op)
{
    struct reference_found found[REFERENCE_KEYS];
    struct ms_result_summary summary = {.revision = reference_now(reference)};
    size_t count = 0;
    size_t at = 0;

    if (op->get.revision > reference->revision) {
        return MS_RESULT_FUTURE_REVISION;
    }
    if (op->get.revision != 0 && op->get.revision < reference->compact_revision) {
        return MS_RESULT_COMPACTED;
    }
    if (op->get.revision != 0 && op->get.revision < reference->oldest_revision) {
        reference->oldest_revision = op->get.revision;
    }
    for (size_t n = 0; n < REFERENCE_KEYS; n++) {
        const struct reference_key *key = &reference->keys[n];
        const struct reference_version *version = reference_at(key, op->get.revision);

        if (version != NULL && ms_key_range_has(&op->range, key->name.data, key->name.bytes)) {
            summary.keys++;
            if (reference_passes(&op->get.filter, version)) {
                found[count++] = (struct reference_found){key, version};
            }
        }
    }
    if ((op->flags & MS_OP_COUNT_ONLY) != 0) {
        count = 0;
    }
    reference_sorting.op = op;
    if (count > 0) {
        qsort(found, count, sizeof(found[0]), reference_compare_found);
    }
    if (op->get.limit != 0 && count > op->get.limit) {
        count = op->get.limit;
        summary.flags = MS_OP_RESULT_MORE;
    }
    REFERENCE_MUST(ms_result_begin(&reference->body, MS_OP_RANGE, &at));
    for (size_t i = 0; i < count; i++) {
        struct ms_kv kv = reference_kv(reference, found[i].key, found[i].version);

        if ((op->flags & MS_OP_KEYS_ONLY) != 0) {
            kv.value_bytes = 0;
        }
        REFERENCE_MUST(ms_result_kv(&reference->body, &kv));
    }
    summary.count = count;
    ms_result_end(&reference->body, at, &summary);
    return MS_RESULT_OK;
}

/* Executes an operation. `seed_of` returns the seed of a put's value (see model_value()). */
static inline enum ms_result_code reference_do(struct reference *reference, const struct ms_op *op,
                                               size_t *decided,
                                               uint64_t (*seed_of)(const struct ms_op *op))
{
    enum ms_result_code code = MS_RESULT_OK;
    const struct ms_op_list *list;
    bool holds;
    size_t at = 0;

    switch (op->kind) {
    case MS_OP_PUT:
        return reference_put(reference, op, seed_of(op));
    case MS_OP_DELETE_RANGE:
        return reference_delete(reference, op);
    case MS_OP_RANGE:
        return reference_range(reference, op);
    case MS_OP_TXN:
        break;
    }
    holds = reference->decided[(*decided)++];
    list = holds ? &op->txn.success : &op->txn.failure;
    REFERENCE_MUST(ms_result_begin(&reference->body, MS_OP_TXN, &at));
    for (size_t i = 0; i < list->count && code == MS_RESULT_OK; i++) {
        code = reference_do(reference, &list->ops[i], decided, seed_of);
    }
    ms_result_end(&reference->body, at,
                  &(struct ms_result_summary){.flags = holds ? MS_OP_RESULT_SUCCEEDED : 0,
                                              .revision = reference_now(reference),
                                              .count = list->count});
    return code;
}

/*
 * Validates and executes an operation. Then either keeps its changes as a new revision or rolls
 * them back.
 */
static inline enum ms_result_code reference_op(struct reference *reference, const struct ms_op *op,
                                               uint64_t (*seed_of)(const struct ms_op *op))
{
    enum ms_result_code code = ms_op_check(op);
    size_t decided = 0;

    if (code == MS_RESULT_OK) {
        reference->decided_count = 0;
        reference_decide(reference, op);
        code = reference_do(reference, op, &decided, seed_of);
    }
    reference_finish(reference, code == MS_RESULT_OK);
    return code;
}

#endif
