/*
 * The hash that members compare to detect divergence.
 *
 * The hash covers everything that clients can observe: the revision counters, every version of a
 * key that is still readable, leases, alarms and stored results. It omits the history that is
 * compacted but not yet removed, so it depends on neither the engine nor the progress of physical
 * compaction. The bytes are read from the engine each time, so that corruption at rest is found
 * too.
 *
 * Members with different builds must compute the same hash. Any change to what is hashed, or how,
 * therefore needs a new cluster version.
 */
#ifndef METASTORE_STORAGED_ENGINE_STATE_HASH_H
#define METASTORE_STORAGED_ENGINE_STATE_HASH_H

#include <stdatomic.h>
#include <stdint.h>

#include "common/err.h"
#include "storaged/engine/engine.h"

/* Maximum number of versions that may be waiting for physical compaction during a hash. */
#define STATE_HASH_DEAD_MAX ((size_t)1 << 19)

/*
 * Hashes an open snapshot, which counts as its one export. May be called from any thread. The hash
 * is never 0.
 *
 *   MS_EAGAIN    *cancel became true (cancel may be NULL)
 *   MS_EFULL     physical compaction lags by more than STATE_HASH_DEAD_MAX versions
 *   MS_ECORRUPT  the engine cannot read its own data
 *   other        MS_ENOMEM, or an engine error that says nothing about the state
 */
int state_hash(const struct engine *engine, struct engine_snapshot *snapshot,
               const atomic_bool *cancel, uint64_t *out, struct ms_err *err);

#endif
