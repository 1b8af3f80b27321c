/*
 * Keeps metastore and etcd from starting on each other's data directories. Neither program
 * recognizes the other's files, so it would ignore the user's data and serve an empty store.
 */
#ifndef METASTORE_SUPERVISOR_ETCD_DATA_FILES_H
#define METASTORE_SUPERVISOR_ETCD_DATA_FILES_H

#include <stdio.h>

#include "common/config/config.h"

/* Returns true if the directory `dir` holds any data of etcd. Modifies no file. */
bool etcd_data_files_exist(const char *dir);

/*
 * Returns true if the node must not start, because its data directory holds etcd's files, or
 * because `member` was copied or deleted although it does not hold the data. It then prints an
 * explanation and a remedy to `out`. is_etcd is true for etcd's command line. Modifies no file.
 */
bool etcd_data_files_report(const struct ms_config *config, bool is_etcd, FILE *out);

/*
 * Makes etcd fail to start on the node's directory dir_fd, if that is named `member` or is_etcd is
 * true. Also makes it fail on a log that it left in --wal-dir, because it would replay that log
 * over newer data. A failure is only logged, because the node must also start on a disk that is
 * full or read-only.
 */
void etcd_data_files_block(const struct ms_config *config, bool is_etcd, int dir_fd);

#endif
