/*
 * Commands that work on backups and on the files of a stopped node. Each prints its result or an
 * error, and returns the exit status.
 */
#ifndef METASTORE_SUPERVISOR_CTL_OFFLINE_COMMANDS_H
#define METASTORE_SUPERVISOR_CTL_OFFLINE_COMMANDS_H

#include "supervisor/ctl/cli/arguments.h"

/* Runs `restore`: creates a data directory from a backup or from a surviving member's directory. */
int ctl_restore(const struct arguments *arguments);

/* Runs `check`: verifies a data directory or a backup file without modifying it. */
int ctl_check(const struct arguments *arguments);

#endif
