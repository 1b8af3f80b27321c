/*
 * Checks that a state machine could be created from the metadata records of an engine snapshot.
 *
 * engine/content_check.h treats the values of those records as opaque. A snapshot with a corrupt
 * lease or session record passes that validation, but no node can start from it.
 */
#ifndef METASTORE_STORAGED_APPLY_LOADABLE_H
#define METASTORE_STORAGED_APPLY_LOADABLE_H

#include "common/err.h"
#include "storaged/engine/engine.h"

/*
 * Returns MS_ECORRUPT if apply_create() would reject the snapshot's records. Also fails with
 * MS_ENOMEM or an error of the engine. Call it before the snapshot is exported, from any thread.
 */
int loadable_check(const struct engine *engine, struct engine_snapshot *snapshot,
                   struct ms_err *err);

#endif
