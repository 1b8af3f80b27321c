/*
 * Checks etcd's data, and converts it to a backup from which restore.h creates a node.
 */
#ifndef METASTORE_STORAGED_OFFLINE_FROM_ETCD_H
#define METASTORE_STORAGED_OFFLINE_FROM_ETCD_H

#include "common/base/err.h"
#include "common/ipc/offline.h"
#include "storaged/etcd/reader.h"
#include "storaged/offline/check.h"

/*
 * Executes a request of the kind MS_OFFLINE_READ_ETCD. If fd is not -1, writes the backup to it. fd
 * is borrowed. Reports each warning as a notice, and a description of the data as a final finding.
 * Returns the errors of etcd_reader_run().
 */
int from_etcd_run(const struct ms_offline_request *request, int fd,
                  const struct check_events *events, struct etcd_summary *out, struct ms_err *err);

#endif
