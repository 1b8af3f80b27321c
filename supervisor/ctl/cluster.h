/*
 * Runs `status`, `member` and `leader` through the client API instead of the admin socket.
 *
 * The commands have the same syntax and output as on the admin socket, but call the Admin service.
 */
#ifndef METASTORE_SUPERVISOR_CTL_CLUSTER_H
#define METASTORE_SUPERVISOR_CTL_CLUSTER_H

#include <stdio.h>

#include "supervisor/admin/command.h"
#include "supervisor/ctl/keys/command_context.h"

/*
 * Runs a CLUSTER_COMMAND of supervisor/admin/commands.def. Returns MS_EUSAGE, or MS_EIO for any
 * other failure, so that the exit status is the same as with the admin socket.
 */
int ctl_cluster(struct command_context *ctx, struct ms_err *err);

/* Like ctl_admin_execute(), for a command that shows the status or changes a member. */
int ctl_cluster_execute(struct client *client, const struct admin_command *command, FILE *to,
                        struct ms_err *err);

#endif
