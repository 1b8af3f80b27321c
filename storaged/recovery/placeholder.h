/*
 * A placeholder is an empty state that stands in for a corrupt RocksDB state during its repair.
 *
 * A quarantined member (quarantine.h) must keep applying entries to take part in Raft, which it
 * cannot do with a state that it cannot read. The placeholder has the applied index, the membership
 * and the cluster version of that state, but none of its content. It is used only in quarantine, so
 * nothing is ever served from it. It has a directory of its own, and the corrupt state stays in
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
 * Creates a placeholder for the engine `corrupt`, and durably records it in the quarantine. `cause`
 * describes the corruption. Logs the outcome. Returns false if the state cannot be repaired: the
 * cluster has version 1 or no other voter, the engine is itself a placeholder, or the disk fails.
 */
bool placeholder_begin(const struct ms_config *config, struct engine *corrupt,
                       uint32_t cluster_version, struct quarantine *quarantine,
                       const struct ms_err *cause);

/* Removes the closed placeholder, if there is one. Returns MS_EIO on failure. */
int placeholder_remove(const struct ms_config *config, struct ms_err *err);

#endif
