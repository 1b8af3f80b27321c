/*
 * The keys of a node's --backup-key-file, which outlast a failed reload.
 */
#ifndef METASTORE_SUPERVISOR_BACKUP_KEY_FILE_H
#define METASTORE_SUPERVISOR_BACKUP_KEY_FILE_H

#include "common/config/config.h"
#include "common/tls/cluster_key.h"

struct backup_key_file {
    char path[MS_CONFIG_PATH_BYTES];
    struct ms_cluster_keys keys;
    struct ms_err err; /* Unless the status is MS_OK, every backup fails with this error. */
};

/* Reads `path`, unless it is "". Sets *has_changed if the keys were replaced or dropped. */
int backup_key_file_load(struct backup_key_file *file, const char path[static MS_CONFIG_PATH_BYTES],
                         bool *has_changed, struct ms_err *err);

#endif
