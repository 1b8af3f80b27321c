/*
 * The table of metastorectl's commands. Command dispatch, the help text, the man page and shell
 * completion are all based on this table.
 */
#ifndef METASTORE_SUPERVISOR_CTL_TABLE_H
#define METASTORE_SUPERVISOR_CTL_TABLE_H

#include "supervisor/ctl/cli/arguments.h"
#include "supervisor/ctl/keys/command_context.h"

/* One command or subcommand. Rows with the same name must be adjacent in the table. */
struct ctl_command {
    struct syntax syntax;
    const char *summary;
    /* Long help, or NULL. Each line ends in a newline, and examples are indented. */
    const char *details;
    /* Handler that uses the client API, or NULL. */
    data_command_fn *run_data;
    /*
     * Handler that does not use the client API, or NULL. Returns the exit status. If a command has
     * both handlers, local_uses_endpoints() selects one.
     */
    int (*run)(const struct arguments *arguments);
    /* Handler that prints a document about the whole table, or NULL. Returns the exit status. */
    int (*print)(const struct ctl_command *commands);
};

/* All commands, in the order shown in the help. The last row has a NULL name. */
extern const struct ctl_command ctl_commands[];

#endif
