#include "common/kv/command_version.h"

uint32_t ms_command_required_version(const struct ms_command *command, struct ms_op_tree *scratch)
{
    switch (command->kind) {
    case MS_COMMAND_OP:
        if (ms_op_decode(command->body, command->body_bytes, scratch) != MS_OK) {
            return MS_COMMAND_VERSION_UNKNOWN;
        }
        return ms_op_exceeds_default_limits(scratch->ops) ? MS_CLUSTER_VERSION_2
                                                          : MS_CLUSTER_VERSION_1;
    case MS_COMMAND_PUT:
    case MS_COMMAND_DELETE:
    case MS_COMMAND_COMPACT:
    case MS_COMMAND_LEASE_GRANT:
    case MS_COMMAND_LEASE_REVOKE:
    case MS_COMMAND_LEASE_RENEW:
    case MS_COMMAND_LEASE_EXPIRE:
    case MS_COMMAND_LEASE_CHECKPOINT:
    case MS_COMMAND_ALARM:
    case MS_COMMAND_CLUSTER_VERSION:
        return MS_CLUSTER_VERSION_1;
    case MS_COMMAND_STATE_CHECK:
        return MS_CLUSTER_VERSION_2;
    }
    return MS_COMMAND_VERSION_UNKNOWN;
}
