/*
 * The last steps of a takeover, which follow MS_STANDBY_DRAINED.
 */
#ifndef METASTORE_SUPERVISOR_CTL_COPY_TAKEOVER_STOP_H
#define METASTORE_SUPERVISOR_CTL_COPY_TAKEOVER_STOP_H

#include "supervisor/ctl/copy/takeover_state.h"

/*
 * Runs the stop command, waits until the source serves nothing, and promotes the standby. If the
 * fence does not hold, clears MS_STANDBY_DRAINED and returns MS_EBUSY. Returns MS_EUNAVAILABLE if
 * there is no evidence that the source has stopped, or the errors of client_invoke().
 */
int takeover_stop_and_promote(struct takeover *takeover, struct ms_err *err);

#endif
