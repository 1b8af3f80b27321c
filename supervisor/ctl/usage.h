/*
 * The commands `metastorectl du` and `metastorectl top`.
 */
#ifndef METASTORE_SUPERVISOR_CTL_USAGE_H
#define METASTORE_SUPERVISOR_CTL_USAGE_H

#include "supervisor/ctl/keys/command_context.h"

/* Shows what fills a cluster, or with --file a backup. */
data_command_fn ctl_du;

/* Shows the load of the last minute, added up over all endpoints. */
data_command_fn ctl_top;

#endif
