/*
 * Determines the cluster version (common/node/version.h) that each command requires.
 *
 * The state machine stops if it has to apply a command that the current cluster version does not
 * allow. To keep such a command out of the Raft log, raftd runs the same check before it proposes a
 * command.
 */
#ifndef METASTORE_COMMON_KV_COMMAND_VERSION_H
#define METASTORE_COMMON_KV_COMMAND_VERSION_H

#include <stdint.h>

#include "common/kv/command.h"
#include "common/kv/op.h"
#include "common/node/version.h"

/*
 * A command that this build cannot decode is treated as requiring this cluster version. No cluster
 * ever reaches it.
 */
#define MS_COMMAND_VERSION_UNKNOWN UINT32_MAX

/*
 * Returns the lowest cluster version that allows this command in the Raft log. Returns
 * MS_COMMAND_VERSION_UNKNOWN if the command's operation cannot be decoded. Overwrites *scratch.
 * `scratch` may be NULL unless the command is an MS_COMMAND_OP.
 */
uint32_t ms_command_required_version(const struct ms_command *command, struct ms_op_tree *scratch);

#endif
