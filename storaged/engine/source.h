/*
 * Adapts an engine to struct ms_kv_reader, the interface for reading ranges and events.
 */
#ifndef METASTORE_STORAGED_ENGINE_SOURCE_H
#define METASTORE_STORAGED_ENGINE_SOURCE_H

#include "common/base/err.h"
#include "common/read/kv_reader.h"
#include "storaged/engine/engine.h"

/* Both pointers in this struct are borrowed while the reader is in use. `err` may be NULL. */
struct engine_source {
    struct engine *engine;
    struct ms_err *err;
};

/*
 * Returns a reader that sees the engine's last commit. Use the reader only on the thread that owns
 * the engine, unless the engine is a view.
 */
struct ms_kv_reader engine_source(struct engine_source *source);

#endif
