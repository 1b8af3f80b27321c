/*
 * The cluster version (common/version.h) that each command requires.
 *
 * raftd checks every command before it proposes the command, and the state machine checks every
 * entry before it applies the entry. Both use this function, so the log never receives a command
 * that would stop the members.
 */
#ifndef METASTORE_COMMON_KV_COMMAND_VERSION_H
#define METASTORE_COMMON_KV_COMMAND_VERSION_H

#include <stdint.h>

#include "common/kv/command.h"
#include "common/kv/op.h"
#include "common/version.h"

/* The required version of a command that this build cannot decode. No cluster has this version. */
#define MS_COMMAND_VERSION_UNKNOWN UINT32_MAX

/*
 * Returns the lowest cluster version in which a command may enter the log, or
 * MS_COMMAND_VERSION_UNKNOWN if its operation cannot be decoded. Overwrites *scratch.
 */
uint32_t ms_command_required_version(const struct ms_command *command, struct ms_op_tree *scratch);

#endif
