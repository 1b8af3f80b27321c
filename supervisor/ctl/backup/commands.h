/*
 * The command `metastorectl backup`.
 */
#ifndef METASTORE_SUPERVISOR_CTL_BACKUP_COMMANDS_H
#define METASTORE_SUPERVISOR_CTL_BACKUP_COMMANDS_H

#include "supervisor/ctl/keys/command_context.h"

/* Runs `backup` through the admin socket. Prints the result, and returns the exit status. */
int ctl_backup(const struct arguments *arguments);

/* Runs `backup` through the client API. */
data_command_fn ctl_backup_remote;

/* Runs `backup list`, and returns the exit status. */
int ctl_backup_list(const struct arguments *arguments);

#endif
