/*
 * Tells a running node whether it could start with another configuration.
 */
#ifndef METASTORE_SUPERVISOR_START_REHEARSAL_H
#define METASTORE_SUPERVISOR_START_REHEARSAL_H

#include "common/base/err.h"
#include "common/config/config.h"

/*
 * Runs the checks that a start makes of a newly loaded configuration against its directories, and
 * returns the error of the start. Modifies no file, and completes *config as a start does. is_etcd
 * is true for etcd's command line. needs_data is true if the cluster would reject this member
 * without its data. May block to resolve host names.
 */
int rehearsal_run(struct ms_config *config, bool is_etcd, bool needs_data, struct ms_err *err);

#endif
