/*
 * Keeps a restored node from starting in place of a member of a cluster that still serves. It would
 * supersede that cluster (raftd/node/succession.h).
 */
#ifndef METASTORE_SUPERVISOR_START_PREDECESSOR_H
#define METASTORE_SUPERVISOR_START_PREDECESSOR_H

#include "common/base/err.h"
#include "supervisor/start/context.h"

/*
 * Asks the cluster that the data was restored from, if any, unless the node has already started at
 * its present peer URLs. Returns MS_EEXIST, with the remedy, if the node must not start, and
 * otherwise fails like helper_run(). peer_bundle_fd is borrowed, and is -1 if peers do not use TLS.
 */
int predecessor_check(const struct start_context *start, int peer_bundle_fd, struct ms_err *err);

#endif
