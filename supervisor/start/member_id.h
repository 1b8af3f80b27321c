/*
 * Determines the id of a node that was not given --id and --cluster (see finds_id in config.h).
 *
 * The id comes from the data directory if the node has started before. Otherwise it comes from
 * --initial-cluster, or with --join from the running cluster. member_id_load() and member_id_find()
 * do nothing for a node that was given its id.
 */
#ifndef METASTORE_SUPERVISOR_START_MEMBER_ID_H
#define METASTORE_SUPERVISOR_START_MEMBER_ID_H

#include "common/base/err.h"
#include "common/config/config.h"
#include "supervisor/start/context.h"

/*
 * Loads the node's id from the data directory into *config, and determines the node's own peer
 * URLs. If the directory is new, the id stays 0 and --initial-cluster is validated. Modifies no
 * file. Returns MS_EUSAGE for invalid options.
 */
int member_id_load(struct ms_config *config, struct ms_err *err);

/*
 * Determines this node's member id and records it in the data directory. Does nothing if the id is
 * already known, or with --auto-membership (see auto_membership.h).
 *
 * peer_bundle_fd holds the peer credentials, and is borrowed. Blocks for up to the request timeout.
 */
int member_id_find(const struct start_context *start, int peer_bundle_fd, struct ms_err *err);

/* Durably writes this node's id and the member list from start->config to the new data directory.
 */
int member_id_record(const struct start_context *start, struct ms_err *err);

#endif
