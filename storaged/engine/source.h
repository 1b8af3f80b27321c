/*
 * engine_source: an engine as something that ranges and events can be read from.
 */
#ifndef METASTORE_STORAGED_ENGINE_SOURCE_H
#define METASTORE_STORAGED_ENGINE_SOURCE_H

#include "common/err.h"
#include "common/kv/kv_reader.h"
#include "storaged/engine/engine.h"

/* Both borrowed while the source is used; err may be NULL. */
struct engine_source {
    struct engine *engine;
    struct ms_err *err;
};

/* As of the newest commit; on the engine's owner thread. */
struct ms_kv_reader engine_source(struct engine_source *source);

#endif
