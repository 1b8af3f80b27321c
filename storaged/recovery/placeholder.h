/*
 * A placeholder is an empty state that stands in for a corrupt state during a repair.
 *
 * A member under repair (quarantine.h) must keep applying entries to take part in Raft, but it
 * cannot apply them to an unreadable state. The member applies the entries to the placeholder
 * instead. The placeholder has the corrupt state's applied index, membership and cluster version,
 * but no data. Clients are never served from it.
 *
 * With RocksDB, the placeholder has its own directory. With the memory engine, each startup builds
 * the placeholder from the header of the corrupt snapshot. In both cases, the corrupt data stays in
 * place until the leader's snapshot has arrived.
 */
#ifndef METASTORE_STORAGED_RECOVERY_PLACEHOLDER_H
#define METASTORE_STORAGED_RECOVERY_PLACEHOLDER_H

#include <stdbool.h>
#include <stdint.h>

#include "common/config/config.h"
#include "common/err.h"
#include "storaged/engine/engine.h"
#include "storaged/recovery/quarantine.h"

/*
 * Collects in *out the information that placeholder_begin() needs from the corrupt engine. If the
 * engine's membership cannot be read, the membership in *out is left empty.
 */
void placeholder_describe(struct engine *corrupt, uint32_t cluster_version,
                          struct engine_snapshot_info *out);

/*
 * Creates a placeholder: an empty state that stands in for a corrupt state during its repair.
 * `corrupt` describes the corrupt state. Records the placeholder in the quarantine file, which
 * tracks the repair, and logs the outcome. `cause` describes the corruption.
 *
 * Returns false if no repair is possible. That is the case if the cluster version is 1, there is no
 * other voter, the corrupt state is itself a placeholder, or the disk fails.
 */
bool placeholder_begin(const struct ms_config *config, const struct engine_snapshot_info *corrupt,
                       struct quarantine *quarantine, const struct ms_err *cause);

/*
 * Returns true if the member must use a placeholder (an empty stand-in for its corrupt state),
 * because the leader's snapshot has not arrived yet.
 */
bool placeholder_is_used(const struct quarantine *quarantine);

/*
 * Turns a new engine into a placeholder, which is an empty stand-in for this member's corrupt
 * state. `info` describes the state that it stands in for. Returns the engine's errors.
 */
int placeholder_install(struct engine *engine, const struct engine_snapshot_info *info,
                        struct ms_err *err);

/*
 * Removes the placeholder (the empty state that stands in for a corrupt one), if there is one. Its
 * engine must be closed. Returns MS_EIO on failure.
 */
int placeholder_remove(const struct ms_config *config, struct ms_err *err);

#endif
