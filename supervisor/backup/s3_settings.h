/* Finds the endpoint, the region and the other settings for S3, where the AWS tools look for them.
 */
#ifndef METASTORE_SUPERVISOR_BACKUP_S3_SETTINGS_H
#define METASTORE_SUPERVISOR_BACKUP_S3_SETTINGS_H

#include "supervisor/backup/s3_profile.h"
#include "supervisor/backup/s3_xml.h"

#define S3_REGION_BYTES 64

/* Every setting is "" if it is not set. The owner must wipe the struct after use. */
struct s3_settings {
#define SETTING(field, size_bytes, empty, names, values) char field[size_bytes];
#include "supervisor/backup/s3_settings.def"
#undef SETTING
    /* s3_credentials.h fills these in. */
    char key_id[256];
    char secret[256];
    char token[S3_XML_TEXT_BYTES];
};

/*
 * Fills in *settings from the environment and the profile, except for the credentials. Returns
 * MS_EINVAL if a setting is invalid or unsupported.
 */
int s3_settings_read(struct s3_settings *settings, const struct s3_profile *profile,
                     struct ms_err *err);

/*
 * Copies `value` to dst, trimmed. Returns MS_EINVAL, with a message about `name`, if it is too long
 * or has several lines, which could add a header to a request.
 */
int s3_settings_store(char *dst, size_t dst_bytes, const char *name, const char *value,
                      struct ms_err *err);

/* Returns true if a Boolean setting is set and true. */
bool s3_settings_is_true(const char *value);

/* Returns true if `region` is a valid name, and in the partition of the configured region. */
bool s3_settings_allow_region(const struct s3_settings *settings, const char *region);

/* Writes the URL of a bucket in `region` to dst, without a final slash. */
void s3_settings_locate(const struct s3_settings *settings, const char *region, const char *bucket,
                        char *dst, size_t dst_bytes);

/* Writes the URL of the Security Token Service to dst. Returns MS_EINVAL if it is not supported. */
int s3_settings_locate_sts(const struct s3_settings *settings, char *dst, size_t dst_bytes,
                           struct ms_err *err);

#endif
