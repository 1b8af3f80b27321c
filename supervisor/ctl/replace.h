/*
 * `member replace`. The command makes one request, and then only watches: the leader takes all
 * further steps (raftd/member/rules.h), so it does not matter when the command is killed.
 */
#ifndef METASTORE_SUPERVISOR_CTL_REPLACE_H
#define METASTORE_SUPERVISOR_CTL_REPLACE_H

#include "supervisor/ctl/keys/command_context.h"

/* Runs the command through the admin socket. Returns the exit status. */
int ctl_replace_local(const struct arguments *arguments);

/* Runs the command through the client API. Returns MS_EIO for any failure. */
int ctl_replace_remote(struct command_context *ctx, struct ms_err *err);

#endif
