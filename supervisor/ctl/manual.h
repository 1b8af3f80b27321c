/*
 * Generates the help text, the man pages and the shell completion from the tables of commands and
 * options.
 */
#ifndef METASTORE_SUPERVISOR_CTL_MANUAL_H
#define METASTORE_SUPERVISOR_CTL_MANUAL_H

#include "supervisor/ctl/table.h"

/*
 * Prints the help for command and all of its subcommands, or the general help if command is NULL.
 * Returns the exit status.
 */
int ctl_help(const struct ctl_command *command);

/* Prints the metastorectl(1) man page. Returns the exit status. */
int ctl_manual(const struct arguments *arguments);

/* Prints the metastore(1) man page. Returns the exit status. */
int ctl_node_manual(const struct arguments *arguments);

/* Prints the bash completion script for both programs. Returns the exit status. */
int ctl_completion(const struct arguments *arguments);

/* Flushes standard output and returns the exit status. Reports an error if any output failed. */
int ctl_manual_end(void);

/*
 * Returns the section heading to print before command, or NULL if command does not start a section.
 */
const char *ctl_manual_heading(const struct ctl_command *command);

/*
 * Returns the table row of option `id` if that option is in the bit set `options` and has a help
 * text. Returns NULL otherwise.
 */
const struct option_row *ctl_manual_option(option_set options, enum option_id id);

#endif
