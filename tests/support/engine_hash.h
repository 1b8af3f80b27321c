/*
 * Computes a hash of an engine's state, so that tests can compare engines and nodes.
 */
#ifndef METASTORE_TESTS_SUPPORT_ENGINE_HASH_H
#define METASTORE_TESTS_SUPPORT_ENGINE_HASH_H

#include <xxhash.h>

#include "storaged/engine/engine.h"

/* Adds a key, its value and its metadata to the hash state in ctx. */
static inline bool engine_hash_kv(void *ctx, const struct ms_kv *kv)
{
    const uint64_t header[] = {
        kv->key_bytes,    kv->value_bytes, kv->create_revision,
        kv->mod_revision, kv->version,     kv->lease,
    };
    XXH3_state_t *state = ctx;

    (void)XXH3_64bits_update(state, header, sizeof(header));
    (void)XXH3_64bits_update(state, kv->key, kv->key_bytes);
    (void)XXH3_64bits_update(state, kv->value, kv->value_bytes);
    return true;
}

/* Adds a metadata record to the hash state in ctx. */
static inline int engine_hash_record(void *ctx, const uint8_t *name, size_t name_bytes,
                                     const uint8_t *value, size_t value_bytes, struct ms_err *err)
{
    const uint64_t header[] = {name_bytes, value_bytes};
    XXH3_state_t *state = ctx;

    (void)err;
    (void)XXH3_64bits_update(state, header, sizeof(header));
    (void)XXH3_64bits_update(state, name, name_bytes);
    (void)XXH3_64bits_update(state, value, value_bytes);
    return MS_OK;
}

/*
 * Hashes the current leases, the attachments of keys to leases, and the alarms. These records have
 * no history.
 */
static inline int engine_hash_records(struct engine *engine, XXH3_state_t *state,
                                      struct ms_err *err)
{
    static const uint8_t tags[] = {ENGINE_RECORD_LEASE, ENGINE_RECORD_ATTACHED,
                                   ENGINE_RECORD_ALARMS};
    int rc = MS_OK;

    for (size_t i = 0; i < sizeof(tags) && rc == MS_OK; i++) {
        rc = engine_records_with_prefix(engine, &tags[i], 1, engine_hash_record, state, err);
    }
    return rc;
}

/*
 * Hashes all live keys at a revision, in key order. Equal states give equal hashes on every engine.
 * For revision 0 (the newest), the hash also covers leases, the attachments of keys to leases, and
 * alarms.
 */
static inline int engine_hash(struct engine *engine, uint64_t revision, uint64_t *out,
                              struct ms_err *err)
{
    const struct ms_scan everything = {.revision = revision};
    XXH3_state_t *state = XXH3_createState();
    int rc;

    if (state == NULL) {
        return ms_err_set(err, MS_ENOMEM, 0, "out of memory allocating the hash state");
    }
    (void)XXH3_64bits_reset(state);
    rc = engine_range(engine, &everything, engine_hash_kv, state, err);
    if (rc == MS_OK && revision == 0) {
        rc = engine_hash_records(engine, state, err);
    }
    if (rc == MS_OK) {
        *out = XXH3_64bits_digest(state);
    }
    (void)XXH3_freeState(state);
    return rc;
}

#endif
