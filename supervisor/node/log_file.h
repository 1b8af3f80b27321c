/*
 * Implements --log-file by replacing the standard descriptors, which the workers inherit.
 */
#ifndef METASTORE_SUPERVISOR_NODE_LOG_FILE_H
#define METASTORE_SUPERVISOR_NODE_LOG_FILE_H

#include "common/base/err.h"
#include "common/config/config.h"

/*
 * Makes the first destination in --log-file this process's standard error, and the second one, if
 * there is one, its standard output. Files are created if necessary, and appended to. Does nothing
 * if the option is not set. Returns MS_EUSAGE for an invalid list, or MS_EIO.
 */
int log_file_open(const struct ms_config *config, struct ms_err *err);

#endif
