/*
 * State directory of the RocksDB engine, inside the data directory.
 *
 *   DIRECTORY/epoch-N/   one database
 *
 * The newest database is the current state, so no separate pointer file is needed. A new database
 * is started only once the previous one has become useless. Each database durably records whether
 * it is complete, and an incomplete one is rebuilt.
 */
#ifndef METASTORE_STORAGED_ENGINE_ROCKS_STATE_DIR_H
#define METASTORE_STORAGED_ENGINE_ROCKS_STATE_DIR_H

#include "common/base/err.h"
#include "storaged/engine/rocks/engine.h"
#include "storaged/engine/state_dir.h"

/*
 * Opens the state directory, creating it if necessary. The parent directory must exist. The options
 * in `engine` apply to every engine opened or created in this directory, but engine->directory is
 * ignored. Returns MS_EINVAL if the path is too long, or MS_ENOSPC, MS_EIO or MS_ENOMEM.
 */
int rocks_state_dir_open(const char *directory, const struct rocks_engine_options *engine,
                         struct state_dir **out, struct ms_err *err);

#endif
