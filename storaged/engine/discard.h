/*
 * Callbacks for a struct engine_sink that needs only a part of the exported state.
 */
#ifndef METASTORE_STORAGED_ENGINE_DISCARD_H
#define METASTORE_STORAGED_ENGINE_DISCARD_H

#include "storaged/engine/engine.h"

/* Ignores a metadata record, and returns MS_OK. */
static inline int engine_discard_record(void *ctx, const uint8_t *name, size_t name_bytes,
                                        const uint8_t *value, size_t value_bytes,
                                        struct ms_err *err)
{
    (void)ctx;
    (void)name;
    (void)name_bytes;
    (void)value;
    (void)value_bytes;
    (void)err;
    return MS_OK;
}

/* Ignores a key's list of revisions, and returns MS_OK. */
static inline int engine_discard_key(void *ctx, const uint8_t *key, size_t key_bytes,
                                     const struct engine_rev *revs, size_t count,
                                     struct ms_err *err)
{
    (void)ctx;
    (void)key;
    (void)key_bytes;
    (void)revs;
    (void)count;
    (void)err;
    return MS_OK;
}

#endif
