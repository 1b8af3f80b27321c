/*
 * Gets the snapshot for a backup from a node on this machine.
 */
#ifndef METASTORE_SUPERVISOR_CTL_ADMIN_SNAPSHOT_H
#define METASTORE_SUPERVISOR_CTL_ADMIN_SNAPSHOT_H

#include <stdbool.h>
#include <stdint.h>

#include "supervisor/ctl/admin/verifier.h"

/*
 * Requests a snapshot through the admin socket, and waits for it without a time limit. The snapshot
 * contains every acknowledged write, unless is_local is true. The caller owns *out_fd.
 */
int ctl_snapshot_open(const char *socket_path, bool is_local, const struct backup_monitor *monitor,
                      int *out_fd, uint64_t *size_bytes, struct ms_err *err);

#endif
