/*
 * Commands that use a running node's admin socket. Each prints its result or an error, and returns
 * the exit status.
 */
#ifndef METASTORE_SUPERVISOR_CTL_ADMIN_COMMANDS_H
#define METASTORE_SUPERVISOR_CTL_ADMIN_COMMANDS_H

#include <stdio.h>

#include "supervisor/admin/command.h"
#include "supervisor/ctl/cli/arguments.h"
#include "supervisor/ctl/client/identity.h"

/*
 * Turns the arguments into a command of the admin socket, which borrows them. Returns MS_EUSAGE if
 * an argument is empty or contains whitespace, or if the command is too long.
 */
int ctl_admin_command(const struct arguments *arguments, struct admin_command *out,
                      struct ms_err *err);

/*
 * Forwards the command line to the admin socket and prints the response. For `stop`, also waits for
 * the node to exit.
 */
int ctl_admin(const struct arguments *arguments);

/* Sends a command line, which ends with a newline, to the admin socket, and prints the response. */
int ctl_admin_send(const struct arguments *arguments, const char *line, struct ms_err *err);

/* Like ctl_admin_send(), but prints to `to`. The command must fit in ADMIN_LINE_BYTES_MAX. */
int ctl_admin_execute(const struct arguments *arguments, const struct admin_command *command,
                      FILE *to, struct ms_err *err);

/*
 * Sends the hash of a new password for root to the admin socket, and prints the response. Returns
 * MS_EUSAGE if the password is too long. If `cluster` has a tag for its member, the node must be
 * of that cluster, and keeps the password if `digest` is that of common/auth/ensured.h's record.
 */
int ctl_admin_set_root_password(const struct arguments *arguments, const char *password,
                                const struct identity *cluster, uint64_t digest,
                                struct ms_err *err);

/* Runs `auth reset-root`: reads a new password for root, and sends its hash to the node. */
int ctl_reset_root(const struct arguments *arguments);

/* Runs `snapshot`: asks the node to take a snapshot and waits for it. */
int ctl_snapshot(const struct arguments *arguments);

#endif
