/*
 * Finds the credentials for S3, in the order of AWS's command line: the environment, a web identity
 * token, the shared files, a container's credentials endpoint, and the instance's role.
 */
#ifndef METASTORE_SUPERVISOR_BACKUP_S3_CREDENTIALS_H
#define METASTORE_SUPERVISOR_BACKUP_S3_CREDENTIALS_H

#include "supervisor/backup/monitor.h"
#include "supervisor/backup/s3_settings.h"

/*
 * Replaces *settings, which must be zeroed at first, with the current settings and credentials.
 * Returns MS_EEXIST if they are the same, MS_EINVAL if there are no credentials or a setting is
 * invalid or unsupported, or the errors of s3_http_send(). An error leaves *settings unchanged.
 */
int s3_credentials_refresh(struct s3_settings *settings, const struct backup_monitor *monitor,
                           struct ms_err *err);

#endif
