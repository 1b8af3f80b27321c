/*
 * The hash that members compare to detect divergence.
 *
 * The hash covers everything that clients can observe: the revision counters, every readable
 * version of a key, leases, alarms and stored results. It does not depend on the type of engine or
 * on the progress of physical compaction. All data is read from the engine each time, so the hash
 * also reveals corruption of stored data.
 *
 * Members with different builds must compute the same hash. Any change to what is hashed, or how,
 * therefore needs a new cluster version.
 */
#ifndef METASTORE_STORAGED_ENGINE_STATE_HASH_H
#define METASTORE_STORAGED_ENGINE_STATE_HASH_H

#include <stdatomic.h>
#include <stdint.h>

#include "common/base/err.h"
#include "storaged/engine/engine.h"

/*
 * Limit on the key versions that history compaction has made unreadable but that have not been
 * deleted yet. Hashing fails if the state has more such versions.
 */
#define STATE_HASH_DEAD_MAX ((size_t)1 << 19)

/*
 * Hashes the contents of an open engine snapshot. This uses engine_snapshot_export(), which can be
 * called only once per snapshot. Any thread can call this function. The hash is never 0.
 *
 *   MS_EAGAIN    *cancel became true (cancel may be NULL)
 *   MS_EFULL     more than STATE_HASH_DEAD_MAX compacted versions are not yet removed
 *   MS_ECORRUPT  the engine cannot read its own data
 *   other        MS_ENOMEM, or an engine error that does not indicate corruption
 */
int state_hash(const struct engine *engine, struct engine_snapshot *snapshot,
               const atomic_bool *cancel, uint64_t *out, struct ms_err *err);

/* Returns the term that one change adds to the state hash, and to the running hash. */
uint64_t state_hash_change(const struct engine_change *change);

#endif
