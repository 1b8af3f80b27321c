/*
 * commands: those for a running node, over its admin socket, and for the files of one that does not
 * run. Each prints its answer or its error, and returns the exit status.
 */
#ifndef METASTORE_SUPERVISOR_CTL_ADMIN_COMMANDS_H
#define METASTORE_SUPERVISOR_CTL_ADMIN_COMMANDS_H

#include "supervisor/ctl/cli/arguments.h"

int ctl_admin(const struct arguments *arguments);
int ctl_snapshot(const struct arguments *arguments);
int ctl_backup(const struct arguments *arguments);
int ctl_restore(const struct arguments *arguments);
int ctl_check(const struct arguments *arguments);

#endif
