/*
 * table: the one table of metastorectl's commands, for running them, help, manual and completion.
 */
#ifndef METASTORE_SUPERVISOR_CTL_TABLE_H
#define METASTORE_SUPERVISOR_CTL_TABLE_H

#include "supervisor/ctl/keys/command_context.h"
#include "supervisor/ctl/cli/arguments.h"

/* Rows of one name stand together. */
struct ctl_command {
    struct syntax syntax;
    const char *summary;
    const char *details; /* whole lines, indented where they are examples; or NULL */
    data_command_fn *run_data;       /* a command for data, or */
    int (*run)(const struct arguments *arguments); /* another, which returns the exit status */
};

/* In the order of the help. It ends in a row without a name. */
extern const struct ctl_command ctl_commands[];

/* The first row of that name, or NULL. */
const struct ctl_command *ctl_command_named(const char *name);

/* The next row if it has the same name, or NULL. */
const struct ctl_command *ctl_command_sibling(const struct ctl_command *command);

#endif
