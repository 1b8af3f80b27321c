#include "common/kv/command_version.h"

#include "common/kv/auth_change.h"
#include "common/kv/import.h"

static uint32_t version_of_import(const struct ms_command *command)
{
    const enum ms_mirror_action action =
        ms_import_mirror_action(command->body, command->body_bytes);

    if (action == MS_MIRROR_NONE) {
        return MS_CLUSTER_VERSION_2;
    }
    return action <= MS_MIRROR_ACTION_MAX ? MS_CLUSTER_VERSION_3 : MS_COMMAND_VERSION_UNKNOWN;
}

static uint32_t version_of_kind(const struct ms_command *command, struct ms_op_tree *scratch)
{
    struct ms_auth_change change;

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
    case MS_COMMAND_TIMESTAMP:
        return MS_CLUSTER_VERSION_3;
    case MS_COMMAND_IMPORT:
        return version_of_import(command);
    case MS_COMMAND_AUTH:
        return ms_auth_change_decode(command->body, command->body_bytes, &change) == MS_OK
                   ? MS_CLUSTER_VERSION_2
                   : MS_COMMAND_VERSION_UNKNOWN;
    }
    return MS_COMMAND_VERSION_UNKNOWN;
}

uint32_t ms_command_required_version(const struct ms_command *command, struct ms_op_tree *scratch)
{
    const uint32_t version = version_of_kind(command, scratch);

    return version == MS_CLUSTER_VERSION_1 && command->user != MS_USER_ANONYMOUS
               ? MS_CLUSTER_VERSION_2
               : version;
}
