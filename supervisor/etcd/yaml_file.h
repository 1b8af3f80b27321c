/*
 * Reads etcd's YAML configuration file.
 */
#ifndef METASTORE_SUPERVISOR_ETCD_YAML_FILE_H
#define METASTORE_SUPERVISOR_ETCD_YAML_FILE_H

#include "common/base/err.h"
#include "supervisor/etcd/settings.h"

#define ETCD_YAML_BYTES_MAX 262144

/*
 * Stores the flags that the file at `path` sets. Unknown keys are listed in settings->unknown.
 * Returns MS_EIO if the file cannot be read, and MS_ENOMEM if memory runs out. Returns MS_EUSAGE if
 * the content is invalid, with the line number in the error message.
 */
int etcd_yaml_read(struct etcd_settings *settings, const char *path, struct ms_err *err);

#endif
