/*
 * Checks that a state machine could be created from the metadata records of an engine snapshot.
 *
 * The checks in engine/content_check.h do not look inside the values of those records. They
 * therefore accept a snapshot with a corrupt lease or session record, although no node can start
 * from such a snapshot.
 */
#ifndef METASTORE_STORAGED_APPLY_LOADABLE_H
#define METASTORE_STORAGED_APPLY_LOADABLE_H

#include "common/err.h"
#include "storaged/engine/engine.h"

/*
 * Checks that a state machine could be loaded from the snapshot's metadata records. Returns
 * MS_ECORRUPT if apply_create() would reject those records. Can also return MS_ENOMEM or an engine
 * error. Call this function before the snapshot is exported. Any thread may call it.
 */
int loadable_check(const struct engine *engine, struct engine_snapshot *snapshot,
                   struct ms_err *err);

#endif
