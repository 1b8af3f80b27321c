/*
 * Determines whether a command could increase the size of the store. Checking a transaction is
 * expensive, because all its operations must be allocated and decoded. Callers should therefore
 * check only when disk space is low.
 */
#include "common/kv/space_policy.h"

#include <stdlib.h>

#include "common/kv/command.h"
#include "common/kv/import.h"
#include "common/kv/op.h"

static bool has_put(const struct ms_command *command)
{
    struct ms_op_tree *tree = malloc(sizeof(*tree));
    bool puts = tree == NULL || ms_op_decode(command->body, command->body_bytes, tree) != MS_OK ||
                ms_op_tree_has_put(tree);

    free(tree);
    return puts;
}

bool ms_command_grows_store(const uint8_t *data, size_t len_bytes)
{
    struct ms_command command;

    return ms_command_decode(data, len_bytes, &command) != MS_OK ||
           command.kind == MS_COMMAND_PUT || command.kind == MS_COMMAND_LEASE_GRANT ||
           (command.kind == MS_COMMAND_IMPORT &&
            ms_import_grows_store(command.body, command.body_bytes)) ||
           (command.kind == MS_COMMAND_OP && has_put(&command));
}
