#include "common/kv/command_rules.h"

#include <stdlib.h>

#include "common/kv/auth_change.h"
#include "common/kv/tenant.h"

static bool imports_tenants(const struct ms_command *command, enum ms_mirror_action action)
{
    struct ms_import import;
    bool has_owner = false;

    if ((action != MS_MIRROR_AUTH && !ms_import_has_leases(command->body, command->body_bytes)) ||
        ms_import_decode(command->body, command->body_bytes, &import) != MS_RESULT_OK) {
        return false;
    }
    for (uint32_t i = 0; i < import.lease_count; i++) {
        has_owner |= ms_import_next_lease(&import).owner != 0;
    }
    return has_owner || import.mirror.auth_change.action >= MS_AUTH_SET_TENANT;
}

static uint32_t version_of_import(const struct ms_command *command)
{
    const enum ms_mirror_action action =
        ms_import_mirror_action(command->body, command->body_bytes);

    if (action == MS_MIRROR_TENANT || imports_tenants(command, action)) {
        return MS_CLUSTER_VERSION_4;
    }
    if (action == MS_MIRROR_NONE) {
        return MS_CLUSTER_VERSION_2;
    }
    return action <= MS_MIRROR_ACTION_MAX ? MS_CLUSTER_VERSION_3 : MS_COMMAND_VERSION_UNKNOWN;
}

static uint32_t version_of_op(const struct ms_command *command, struct ms_op_tree *scratch)
{
    if (ms_op_decode(command->body, command->body_bytes, scratch) != MS_OK) {
        return MS_COMMAND_VERSION_UNKNOWN;
    }
    for (size_t i = 0; i < scratch->compare_count; i++) {
        if (scratch->compares[i].target >= MS_COMPARE_COUNT) {
            return MS_CLUSTER_VERSION_5;
        }
    }
    return ms_op_exceeds_default_limits(scratch->ops) ? MS_CLUSTER_VERSION_2 : MS_CLUSTER_VERSION_1;
}

static uint32_t version_of_auth(const struct ms_command *command)
{
    struct ms_auth_change change;

    return ms_auth_change_decode(command->body, command->body_bytes, &change) == MS_OK &&
                   change.action < MS_AUTH_SET_TENANT
               ? MS_CLUSTER_VERSION_2
               : MS_COMMAND_VERSION_UNKNOWN;
}

static uint32_t version_of_tenant(const struct ms_command *command)
{
    struct ms_tenant_request request;

    return ms_tenant_request_decode(ms_bytes_of(command->body, command->body_bytes), &request)
               ? MS_CLUSTER_VERSION_4
               : MS_COMMAND_VERSION_UNKNOWN;
}

static uint32_t version_of_kind(const struct ms_command *command, struct ms_op_tree *scratch)
{
    switch (command->kind) {
#define VERSION(version) (version)
#define COMMAND(name, number, encoding, version, ...) \
    case number:                                      \
        return version;
#include "common/kv/commands.def"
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

static bool list_contains(struct ms_op_list list, enum ms_op_kind kind)
{
    for (size_t i = 0; i < list.count; i++) {
        const struct ms_op *op = &list.ops[i];

        if (op->kind == kind || (op->kind == MS_OP_TXN && (list_contains(op->txn.success, kind) ||
                                                           list_contains(op->txn.failure, kind)))) {
            return true;
        }
    }
    return false;
}

static bool op_contains(const struct ms_op *op, enum ms_op_kind kind)
{
    return op != NULL && list_contains((struct ms_op_list){.ops = op, .count = 1}, kind);
}

/* Token keys and the system user are exempt, because logins and `auth reset-root` need them. */
static bool changes_users(const struct ms_command *command)
{
    struct ms_auth_change change;

    return command->user != MS_USER_SYSTEM &&
           ms_auth_change_decode(command->body, command->body_bytes, &change) == MS_OK &&
           change.action != MS_AUTH_ADD_TOKEN_KEY;
}

struct ms_command_rejection ms_command_rejection(const struct ms_command *command,
                                                 const struct ms_op *op)
{
    switch (command->kind) {
#define REJECTED(full, corrupt, standby) full, corrupt, standby
#define COMMAND(name, number, encoding, version, permission, rejected, ...) \
    case number:                                                            \
        return (struct ms_command_rejection){rejected};
#include "common/kv/commands.def"
    }
    return (struct ms_command_rejection){.if_full = true, .if_corrupt = true, .on_standby = true};
}

bool ms_command_grows_store(const uint8_t *data, size_t len_bytes)
{
    struct ms_command command;
    struct ms_op_tree *tree;
    bool grows;

    if (ms_command_decode(data, len_bytes, &command) != MS_OK) {
        return true;
    }
    if (command.kind != MS_COMMAND_OP) {
        return ms_command_rejection(&command, NULL).if_full;
    }
    tree = malloc(sizeof(*tree));
    grows = tree == NULL || ms_op_decode(command.body, command.body_bytes, tree) != MS_OK ||
            ms_command_rejection(&command, tree->ops).if_full;
    free(tree);
    return grows;
}
