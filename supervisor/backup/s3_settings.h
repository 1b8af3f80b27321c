/*
 * Finds the endpoint, the region and the credentials for S3, where the AWS tools look for them.
 *
 * Credentials come from the first of these that is configured: the environment, a web identity
 * token, the shared files, a container's credentials endpoint, and the instance's role (IMDSv2).
 */
#ifndef METASTORE_SUPERVISOR_BACKUP_S3_SETTINGS_H
#define METASTORE_SUPERVISOR_BACKUP_S3_SETTINGS_H

#include "supervisor/backup/s3_http.h"
#include "supervisor/backup/s3_xml.h"

#define S3_REGION_BYTES 64

/* Every setting is "" if it is not set. The owner must wipe the struct after use. */
struct s3_settings {
#define SETTING(field, size_bytes, names, values) char field[size_bytes];
#include "supervisor/backup/s3_settings.def"
#undef SETTING
};

/*
 * Replaces *settings, which must be zeroed at first, with the current settings. Returns MS_EEXIST
 * if they are the same, MS_EINVAL if there are no credentials or a setting is invalid or
 * unsupported, or the errors of s3_http_send(). An error leaves *settings unchanged.
 */
int s3_settings_refresh(struct s3_settings *settings, const struct backup_monitor *monitor,
                        struct ms_err *err);

/* Returns true if `region` is a valid name, and in the partition of the configured region. */
bool s3_settings_allow_region(const struct s3_settings *settings, const char *region);

/* Writes the URL of a bucket in `region` to dst, without a final slash. */
void s3_settings_locate(const struct s3_settings *settings, const char *region, const char *bucket,
                        char *dst, size_t dst_bytes);

#endif
