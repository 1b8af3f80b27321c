/*
 * rocks_home: the states of the RocksDB engine, below the data directory.
 *
 *   DIRECTORY/epoch-N/   one database
 *
 * Which one counts needs no note of its own: a database says of itself, durably, that it is
 * complete, and the newest complete one is the one in use. What is younger was interrupted, what is
 * older has been replaced.
 */
#ifndef METASTORE_STORAGED_ROCKS_STATE_DIR_H
#define METASTORE_STORAGED_ROCKS_STATE_DIR_H

#include "common/err.h"
#include "storaged/engine/state_dir.h"
#include "storaged/rocks/engine.h"

/*
 * Makes the directory (its parent must be there) and removes what an interrupted removal left.
 * engine.directory is not used; the rest holds for every engine that is opened or made here.
 * MS_EINVAL: the path is too long; MS_ENOSPC, MS_EIO, MS_ENOMEM.
 */
int rocks_state_dir_open(const char *directory, const struct rocks_engine_options *engine,
                    struct state_dir **out, struct ms_err *err);

#endif
