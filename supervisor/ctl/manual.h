/*
 * manual: the tables of commands and options as help, as man pages and as completion. Each function
 * prints to standard output and returns the exit status.
 */
#ifndef METASTORE_SUPERVISOR_CTL_MANUAL_H
#define METASTORE_SUPERVISOR_CTL_MANUAL_H

#include "supervisor/ctl/table.h"

/* Of the rows from command on that have its name; NULL: of the program. */
int ctl_help(const struct ctl_command *command);

int ctl_manual(const struct arguments *arguments);
int ctl_node_manual(const struct arguments *arguments);
int ctl_completion(const struct arguments *arguments);

/* Ends the output of any of them. */
int ctl_manual_end(void);

/* The heading that stands before this row, or NULL. */
const char *ctl_manual_heading(const struct ctl_command *command);

/* The row of an option that is in this set and is to be listed, or NULL. */
const struct option_row *ctl_manual_option(uint64_t options, enum option_id id);

#endif
