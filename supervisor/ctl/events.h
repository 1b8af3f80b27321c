/*
 * The `events` command. It reads the event history through the admin socket, through the client
 * API of one or more members, or from data directories.
 */
#ifndef METASTORE_SUPERVISOR_CTL_EVENTS_H
#define METASTORE_SUPERVISOR_CTL_EVENTS_H

#include "supervisor/ctl/keys/command_context.h"

/* Prints the events of the node at the admin socket, and returns the exit status. */
int ctl_events_local(const struct arguments *arguments);

/*
 * Prints the events of all endpoints, merged by time. An endpoint that fails causes a warning.
 * Returns an error only if all of them fail.
 */
int ctl_events_remote(struct command_context *ctx, struct ms_err *err);

#endif
