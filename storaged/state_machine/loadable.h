/*
 * Checks that the metadata records in an engine snapshot are valid, so that a state machine can be
 * created from them.
 *
 * The checks in engine/content_check.h are not enough, because they do not look inside the values
 * of those records. They accept a snapshot with a corrupt lease or session record, although no node
 * can start from such a snapshot.
 */
#ifndef METASTORE_STORAGED_STATE_MACHINE_LOADABLE_H
#define METASTORE_STORAGED_STATE_MACHINE_LOADABLE_H

#include "common/base/err.h"
#include "storaged/engine/engine.h"

/*
 * Checks that a state machine could be loaded from the snapshot's metadata records. Returns
 * MS_ECORRUPT if apply_create() would reject those records. Can also return MS_ENOMEM or an engine
 * error. Call this function before the snapshot is exported. Any thread may call it.
 */
int loadable_check(const struct engine *engine, struct engine_snapshot *snapshot,
                   struct ms_err *err);

#endif
