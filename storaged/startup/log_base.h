/*
 * Finds the state from which a rebuilt or restored Raft log continues.
 */
#ifndef METASTORE_STORAGED_STARTUP_LOG_BASE_H
#define METASTORE_STORAGED_STARTUP_LOG_BASE_H

#include "common/base/err.h"
#include "common/config/config.h"
#include "storaged/engine/engine.h"
#include "storaged/engine/state_dir.h"
#include "storaged/log/mark.h"
#include "storaged/log/store.h"
#include "storaged/snapshot/files.h"

/*
 * Describes the newest of the snapshots and the existing state in *out, or zeroes *out if there is
 * neither. A state that exists only in memory is first saved as a snapshot, because the new log
 * will not be able to reproduce it. Corrupt states and snapshots are skipped. So is an on-disk
 * state before min_applied, which stays unmodified, because its files may only be misread. Returns
 * MS_ENOSPC, MS_EIO or MS_ENOMEM on failure.
 */
int log_base_find(struct state_dir *state_dir, struct snapshot_files *files, raft_index min_applied,
                  struct engine_snapshot_info *out, struct ms_err *err);

/*
 * Returns the last flush that the summary records for the on-disk state, or 0 if it is unknown or
 * belongs to a state that is now kept with the lost log.
 */
raft_index log_base_last_flush(const struct ms_config *config, const struct log_mark *mark);

/*
 * Returns the applied index below which the on-disk state must not be opened, although it fits the
 * log. It is 0 unless the log has lost entries and was rebuilt without that state.
 */
raft_index log_base_min_applied(const struct ms_config *config, const struct log_mark *mark,
                                struct log_store *log, const struct snapshot_files *files);

/*
 * If the summary (divergence/placeholder.h) does not fit the log, for example because that log was
 * put back, writes it again from the closed RocksDB state. Does nothing if that state cannot be
 * opened, or does not fit either. Returns MS_ENOSPC, MS_EIO or MS_ENOMEM on failure.
 */
int log_base_restore_summary(const struct ms_config *config, struct log_store *log,
                             struct snapshot_files *files, struct ms_err *err);

#endif
