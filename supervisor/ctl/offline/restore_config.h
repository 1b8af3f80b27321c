/*
 * Turns the options of `metastorectl restore` into the configuration and the membership of the new
 * node. The command takes the node's own options (--id and --cluster), or those of etcdutl.
 */
#ifndef METASTORE_SUPERVISOR_CTL_OFFLINE_RESTORE_CONFIG_H
#define METASTORE_SUPERVISOR_CTL_OFFLINE_RESTORE_CONFIG_H

#include "common/base/err.h"
#include "common/config/config.h"
#include "common/node/conf_state.h"
#include "supervisor/ctl/cli/arguments.h"

/* Returns true if the arguments are those of etcdutl, whose defaults then apply. */
bool restore_config_is_for_etcd(const struct arguments *arguments);

/*
 * Parses the options as a node would, but ignores the environment. Leaves the cluster id of the
 * resulting membership unset. Returns MS_EUSAGE if the options are invalid.
 */
int restore_config_load(const struct arguments *arguments, struct ms_config *config,
                        struct ms_conf_state *conf, struct ms_err *err);

#endif
