/*
 * The steps of ms_config_load() that handle the options for this node's id and cluster membership.
 *
 * A node gets its id in one of two ways. It looks up the id by its peer URL or in its data
 * directory if it has --initial-cluster, --advertise-peer-urls or --node-dir, and has neither --id
 * nor --cluster. Otherwise it uses --id and --cluster, or their defaults.
 */
#ifndef METASTORE_COMMON_CONFIG_CLUSTER_OPTIONS_H
#define METASTORE_COMMON_CONFIG_CLUSTER_OPTIONS_H

#include "common/base/err.h"
#include "common/config/config.h"

/*
 * Clears config->id and config->cluster, so that a value found there later must come from the user
 * and not from the defaults.
 */
void ms_cluster_options_unset(struct ms_config *config);

/*
 * Decides whether the node is given its id (--id and --cluster) or must find it
 * (--initial-cluster), and stores that in config->finds_id. In the first case, applies the defaults
 * of --id and --cluster. Returns MS_EUSAGE if the options mix both cases.
 */
int ms_cluster_options_complete(struct ms_config *config, struct ms_err *err);

/*
 * Validates the options, except for --initial-cluster, which matters only for a new data directory.
 * Returns MS_EUSAGE if they are invalid.
 */
int ms_cluster_options_check(const struct ms_config *config, struct ms_err *err);

/*
 * During a reload, copies from `current` to `fresh` the settings that were read from the data
 * directory, such as the member id.
 */
void ms_cluster_options_keep(const struct ms_config *current, struct ms_config *fresh);

#endif
