/*
 * Determines the id of a node that was not given --id and --cluster (see finds_id in config.h).
 *
 * The id comes from the data directory if the node has started before. Otherwise it comes from
 * --initial-cluster, or with --join from the running cluster. member_id_load() and member_id_find()
 * do nothing for a node that was given its id.
 */
#ifndef METASTORE_SUPERVISOR_MEMBER_ID_H
#define METASTORE_SUPERVISOR_MEMBER_ID_H

#include "common/config/config.h"
#include "common/err.h"

struct supervisor;

/*
 * Completes the configuration from the data directory, and writes nothing. If the directory is new,
 * validates --initial-cluster, and leaves the id at 0. The node's own peer URLs are known
 * afterwards in either case. Returns MS_EUSAGE for invalid options.
 */
int member_id_load(struct ms_config *config, struct ms_err *err);

/*
 * If the id is still 0, finds it and records it in the data directory, which must be open. The peer
 * credentials must be loaded. Blocks for up to the request timeout. Does nothing with
 * --auto-membership, for which auto_membership.h finds the id.
 */
int member_id_find(struct supervisor *s, struct ms_err *err);

/* Durably records the id and the members of the configuration in the new data directory. */
int member_id_record(struct supervisor *s, struct ms_err *err);

#endif
