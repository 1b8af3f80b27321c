/*
 * Asks the cluster from which a node was restored whether it still needs a member at that node's
 * peer URL. It runs in the lookup helper, before the node's workers start.
 *
 * A restore replaces a whole cluster. If that cluster still has a leader, the operator wanted to
 * repair one member, and the restored node would supersede the working majority.
 */
#ifndef METASTORE_RAFTD_JOIN_PREDECESSOR_H
#define METASTORE_RAFTD_JOIN_PREDECESSOR_H

#include "common/base/err.h"
#include "common/ipc/offline.h"

/*
 * Serves MS_OFFLINE_ASK_PREDECESSOR, and overwrites request->config. Returns MS_EEXIST
 * if the node must not start. Nodes that do not respond take a few seconds. bundle_fd is
 * borrowed, and holds the peer credentials if peers use TLS.
 */
int predecessor_ask(struct ms_offline_request *request, int bundle_fd, struct ms_err *err);

#endif
