/*
 * A placeholder is an empty state that stands in for a corrupt state during a repair.
 *
 * A member under repair (quarantine.h) must keep applying entries to take part in Raft, but it
 * cannot apply them to an unreadable state. The member applies the entries to the placeholder
 * instead. The placeholder has an applied index, a membership and a cluster version, but no data.
 * Clients are never served from it.
 *
 * Each startup builds the placeholder again (rebuild.h), and needs nothing from the corrupt files.
 * Those stay in place until the leader's snapshot has arrived. With RocksDB, the placeholder
 * therefore has its own directory.
 *
 * A compacted log does not contain the membership. The file MS_NODE_FILE_SUMMARY therefore
 * describes the state at an index that the log has not compacted. It also describes the last
 * received snapshot, because the log is reset to that snapshot before the state is replaced.
 */
#ifndef METASTORE_STORAGED_DIVERGENCE_PLACEHOLDER_H
#define METASTORE_STORAGED_DIVERGENCE_PLACEHOLDER_H

#include <stdint.h>

#include "common/base/err.h"
#include "common/config/config.h"
#include "storaged/divergence/quarantine.h"
#include "storaged/engine/engine.h"
#include "storaged/log/store.h"

/*
 * Writes the summary of the engine's current state without waiting for the disk. Call this function
 * before asking the log thread to record a snapshot. That thread syncs the summary first. A failure
 * is only logged, because a summary that is torn or out of date is recognized and ignored.
 */
void placeholder_write_summary(const struct ms_config *config, struct engine *engine);

/* Like placeholder_write_summary(), but waits until the summary is durable. */
void placeholder_save_summary(const struct ms_config *config, struct engine *engine);

/*
 * Durably adds to the summary a state at which the log is about to begin, such as a received
 * snapshot. Any thread may call it. Returns false after logging a failure.
 */
bool placeholder_save_header(const struct ms_config *config, struct engine_snapshot_info *header);

/* Reads the summary into *out. Returns false if it is missing or corrupt. */
bool placeholder_read_summary(const struct ms_config *config, struct engine_snapshot_info *out);

/*
 * Returns the index up to which the on-disk state had been flushed when the summary was written, or
 * 0 if that is unknown. The log may have been compacted up to it.
 */
raft_index placeholder_read_flushed(const struct ms_config *config);

/*
 * Describes in *out a state from which the log continues, using the summary or else the header of a
 * snapshot. If no snapshot reaches the log, first takes back those that were set aside, because
 * they may be readable again. Only for the startup. Returns MS_ECORRUPT if nothing is usable, or
 * MS_EIO.
 */
int placeholder_describe(const struct ms_config *config, struct log_store *log,
                         struct snapshot_files *snapshots, struct engine_snapshot_info *out,
                         struct ms_err *err);

/*
 * Turns a new engine into a placeholder for the state that `info` describes. Returns the engine's
 * errors.
 */
int placeholder_install(struct engine *engine, const struct engine_snapshot_info *info,
                        struct ms_err *err);

/*
 * Returns true if the next startup can replace a corrupt RocksDB state without a placeholder,
 * because the log has never been compacted.
 */
bool placeholder_is_unnecessary(const struct ms_config *config, struct log_store *log);

/*
 * Records in the quarantine file that this member's state is corrupt and needs a placeholder, and
 * logs the outcome. `cause` describes the corruption.
 *
 * Returns false, and logs what the operator can do, if no repair is possible. That is the case if
 * there is no other voter, the corrupt state is itself a placeholder or cannot be described, or the
 * disk fails.
 */
bool placeholder_begin(const struct ms_config *config, struct log_store *log,
                       const struct snapshot_files *snapshots, struct quarantine *quarantine,
                       const struct ms_err *cause);

/*
 * Returns true if the member must use a placeholder (an empty stand-in for its corrupt state),
 * because the leader's snapshot has not arrived yet.
 */
bool placeholder_is_used(const struct quarantine *quarantine);

/* Returns true if a placeholder stands in for a state that is right if it is readable again. */
bool placeholder_hides_unreadable(const struct quarantine *quarantine);

/*
 * Removes the placeholder (the empty state that stands in for a corrupt one), if there is one. Its
 * engine must be closed. Returns MS_EIO on failure.
 */
int placeholder_remove(const struct ms_config *config, struct ms_err *err);

#endif
