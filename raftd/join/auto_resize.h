/*
 * The client side of --resize-cluster, which runs in the lookup helper (lookup.h).
 * raftd/member/plan.h describes what the leader does.
 */
#ifndef METASTORE_RAFTD_JOIN_AUTO_RESIZE_H
#define METASTORE_RAFTD_JOIN_AUTO_RESIZE_H

#include "common/base/err.h"
#include "common/config/config.h"

/*
 * Repeatedly asks the leader to change the membership, until the membership matches
 * config->members. bundle_fd is borrowed, and holds the peer credentials if peers use TLS. Returns
 * MS_ETIMEDOUT if the membership stays unchanged for config->request_timeout_ms. The error message
 * then gives the reason.
 */
int auto_resize_run(const struct ms_config *config, int bundle_fd, struct ms_err *err);

#endif
