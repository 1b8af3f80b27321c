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

/* Every setting is "" if it is not set. The owner must wipe the struct after use. */
struct s3_settings {
    char endpoint[512];
    char region[64];
    char ca_file[1024];
    char key_id[256];
    char secret[256];
    char token[S3_XML_TEXT_BYTES];
};

/*
 * Loads the settings, and makes `http` use their CA file. Temporary credentials are valid for at
 * least five more minutes. Returns MS_EINVAL if there are no credentials or a setting is invalid,
 * or the errors of s3_http_send().
 */
int s3_settings_load(struct s3_settings *settings, struct s3_http *http, struct ms_err *err);

#endif
