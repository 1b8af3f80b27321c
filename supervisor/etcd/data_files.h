/*
 * Recognizes a data directory that holds etcd's files. A node must not start on one, because it
 * would serve an empty store in place of the user's data.
 */
#ifndef METASTORE_SUPERVISOR_ETCD_DATA_FILES_H
#define METASTORE_SUPERVISOR_ETCD_DATA_FILES_H

#include <stdbool.h>
#include <stdio.h>

#include "common/config/config.h"

/*
 * Returns true if the node's data directory holds etcd's files. It then prints an explanation to
 * `out`, with the command that converts the data for this configuration. Modifies no file.
 */
bool etcd_data_files_report(const struct ms_config *config, FILE *out);

#endif
