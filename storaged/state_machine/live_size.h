/*
 * Live size: tracks how many bytes the current versions of all keys occupy. A version is measured
 * as in history_size.h, so the result does not depend on the storage engine.
 *
 * From cluster version 2 on, the size is stored as a metadata record. If that record is missing,
 * the size is recomputed by scanning the keys in short steps, while log entries continue to be
 * applied. A write during the scan adjusts the size only if the scan has passed its key. Otherwise
 * the scan counts the key later.
 */
#ifndef METASTORE_STORAGED_STATE_MACHINE_LIVE_SIZE_H
#define METASTORE_STORAGED_STATE_MACHINE_LIVE_SIZE_H

#include <stddef.h>
#include <stdint.h>

#include "common/base/err.h"
#include "common/kv/command.h"
#include "storaged/engine/engine.h"

/*
 * If the state has no stored size, the keys are counted in steps. A step ends after this many keys
 * or bytes.
 */
#define LIVE_SIZE_STEP_KEYS  2048
#define LIVE_SIZE_STEP_BYTES (UINT64_C(4) << 20)

struct live_size {
    uint64_t bytes;
    uint64_t peak_bytes; /* the largest size after a change, since the reader last lowered it */
    uint64_t tombstone_bytes; /* size of the tombstones written since the size was loaded */
    uint64_t puts;            /* number of puts since the size was loaded */
    bool is_complete;         /* true once all keys have been counted */
    bool is_stored;           /* true if the current size is saved in the engine */
    size_t last_bytes;
    uint8_t last[MS_KEY_BYTES_MAX]; /* last key that was counted, unless the count is complete */
};

/* Loads the stored size, if there is one. Returns MS_ECORRUPT or an engine error on failure. */
int live_size_load(struct live_size *size, struct engine *engine, struct ms_err *err);

/*
 * Writes the size to the engine's open batch. Does nothing if the size is unchanged, or if the
 * initial count of all keys has not finished.
 */
int live_size_store(struct live_size *size, struct engine *engine, struct ms_err *err);

/* Accounts for a change. `old` is the version that it replaces, or NULL if there is none. */
void live_size_change(struct live_size *size, const struct engine_change *change,
                      const struct ms_kv *old);

/*
 * Runs one step of the initial count of all keys. Call this function between engine batches until
 * size->is_complete is true.
 */
int live_size_count_step(struct live_size *size, struct engine *engine, struct ms_err *err);

#endif
