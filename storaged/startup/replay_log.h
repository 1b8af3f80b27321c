/*
 * Presents a log store as the struct rebuild_log from which recovery replays entries.
 */
#ifndef METASTORE_STORAGED_STARTUP_REPLAY_LOG_H
#define METASTORE_STORAGED_STARTUP_REPLAY_LOG_H

#include "common/base/err.h"
#include "common/base/types.h"
#include "common/node/conf_state.h"
#include "storaged/log/store.h"
#include "storaged/startup/rebuild.h"

/*
 * Fills *log from `store`, which is borrowed. `committed` is an index that is known to be
 * committed, or 0. *is_corrupt is set whenever a read finds corruption. Returns MS_ENOMEM or the
 * store's errors, and *log then needs no cleanup.
 */
int replay_log_init(struct rebuild_log *log, struct log_store *store, raft_index committed,
                    bool *is_corrupt, struct ms_err *err);

/*
 * Finds the newest membership in the log or in the state that `info` describes, and the index at
 * which it holds. *conf has no members if there is none. Returns the store's errors.
 */
int replay_log_newest_conf(struct log_store *store, const struct engine_snapshot_info *info,
                           struct ms_conf_state *conf, raft_index *index, struct ms_err *err);

/*
 * Raises *committed if member `self` is the only voter. The commit index in the log can lag, but
 * the entries of a sole voter are committed as soon as they are durable, up to the next membership
 * change. `info` describes the state that the log continues. Returns the store's errors.
 */
int replay_log_raise_commit(struct log_store *store, node_id self,
                            const struct engine_snapshot_info *info, raft_index *committed,
                            struct ms_err *err);

/* Frees the buffer of an initialized log. */
void replay_log_fini(struct rebuild_log *log);

#endif
