/*
 * A placeholder is an empty state that stands in for a corrupt state during its repair.
 *
 * A quarantined member (quarantine.h) must keep applying entries to take part in Raft, which it
 * cannot do with a state that it cannot read. The placeholder has the applied index, the membership
 * and the cluster version of that state, but none of its content. It is used only in quarantine, so
 * nothing is ever served from it.
 *
 * With RocksDB, the placeholder has a directory of its own. With the memory engine, the corruption
 * is in the newest snapshot, and each startup builds the placeholder from that snapshot's header.
 * In both cases the corrupt data stays in place until the leader's snapshot has arrived.
 */
#ifndef METASTORE_STORAGED_RECOVERY_PLACEHOLDER_H
#define METASTORE_STORAGED_RECOVERY_PLACEHOLDER_H

#include <stdbool.h>
#include <stdint.h>

#include "common/config/config.h"
#include "common/err.h"
#include "storaged/engine/engine.h"
#include "storaged/recovery/quarantine.h"

/* Describes an engine for placeholder_begin(). An unreadable membership is left empty. */
void placeholder_describe(struct engine *corrupt, uint32_t cluster_version,
                          struct engine_snapshot_info *out);

/*
 * Creates a placeholder for the state `corrupt`, and durably records it in the quarantine. `cause`
 * describes the corruption. Logs the outcome. Returns false if the state cannot be repaired: the
 * cluster has version 1 or no other voter, the engine is itself a placeholder, or the disk fails.
 */
bool placeholder_begin(const struct ms_config *config, const struct engine_snapshot_info *corrupt,
                       struct quarantine *quarantine, const struct ms_err *cause);

/* Returns true if the member must run on a placeholder, because no snapshot has arrived yet. */
bool placeholder_is_used(const struct quarantine *quarantine);

/* Turns a new engine into the placeholder for the state `info`. Returns the engine's errors. */
int placeholder_install(struct engine *engine, const struct engine_snapshot_info *info,
                        struct ms_err *err);

/* Removes the closed placeholder, if there is one. Returns MS_EIO on failure. */
int placeholder_remove(const struct ms_config *config, struct ms_err *err);

#endif
