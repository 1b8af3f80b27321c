/*
 * Keeps metastore and etcd from starting on each other's data directories. Neither program
 * recognizes the other's files, so it would ignore the user's data and serve an empty store.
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

/*
 * Creates a regular file where etcd keeps its data, so that etcd fails to start on the directory
 * dir_fd. An existing entry is left alone. A failure is only logged, because the node must also
 * start on a disk that is full or read-only.
 */
void etcd_data_files_block(int dir_fd);

#endif
