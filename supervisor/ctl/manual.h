/*
 * Generates the help text, the man pages and the shell completion from the tables of commands and
 * options. `commands` is always the whole table of table.h.
 */
#ifndef METASTORE_SUPERVISOR_CTL_MANUAL_H
#define METASTORE_SUPERVISOR_CTL_MANUAL_H

#include "supervisor/ctl/table.h"

/* Returns the first row with the given name, or NULL. */
const struct ctl_command *ctl_command_named(const struct ctl_command *commands, const char *name);

/*
 * Returns the command table row after `command` if that row has the same command name. Returns NULL
 * otherwise.
 */
const struct ctl_command *ctl_command_sibling(const struct ctl_command *command);

/*
 * Prints the help for command and all of its subcommands, or the general help if command is NULL.
 * Returns the exit status.
 */
int ctl_help(const struct ctl_command *commands, const struct ctl_command *command);

/* Prints the metastorectl(1) man page. Returns the exit status. */
int ctl_manual(const struct ctl_command *commands);

/* Prints the metastore(1) man page. Returns the exit status. */
int ctl_node_manual(const struct ctl_command *commands);

/* Prints the bash completion script for both programs. Returns the exit status. */
int ctl_completion_bash(const struct ctl_command *commands);

/* The same for zsh. */
int ctl_completion_zsh(const struct ctl_command *commands);

/* The same for fish. */
int ctl_completion_fish(const struct ctl_command *commands);

/* Flushes standard output and returns the exit status. Reports an error if any output failed. */
int ctl_manual_end(void);

/*
 * Returns the section heading to print before command, or NULL if command does not start a section.
 */
const char *ctl_manual_heading(const struct ctl_command *commands,
                               const struct ctl_command *command);

/*
 * Returns the table row of option `id` if that option is in the bit set `options` and has a help
 * text. Returns NULL otherwise.
 */
const struct option_row *ctl_manual_option(option_set options, enum option_id id);

#endif
