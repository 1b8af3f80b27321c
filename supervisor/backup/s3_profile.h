/*
 * Reads AWS's shared files, ~/.aws/config and ~/.aws/credentials, and selects the profile.
 *
 * The syntax is that of AWS's command line, which uses Python's configparser. A section is a JSON
 * object of strings. A key without a value, such as "s3 =", holds an object with the indented keys
 * that follow it.
 */
#ifndef METASTORE_SUPERVISOR_BACKUP_S3_PROFILE_H
#define METASTORE_SUPERVISOR_BACKUP_S3_PROFILE_H

#include <jansson.h>

#include "common/base/err.h"

/* The sections of the selected profile. Each is NULL if it does not exist. */
struct s3_profile {
    json_t *config;      /* In the configuration file. */
    json_t *credentials; /* In the credentials file. */
    json_t *merged;      /* The keys of both. Those of the credentials file win. */
    json_t *services;    /* The section that the key "services" names. */
};

/* Returns an environment variable, or `fallback` if it is unset or empty. */
const char *s3_variable(const char *name, const char *fallback);

/*
 * Loads the profile that the environment selects. A missing file counts as empty. Returns MS_EINVAL
 * if a file is invalid or unreadable or the profile is missing, or MS_ENOMEM. Call
 * s3_profile_fini() in any case.
 */
int s3_profile_init(struct s3_profile *profile, struct ms_err *err);

/* Frees the sections. */
void s3_profile_fini(struct s3_profile *profile);

/*
 * Sets *sections to an object with the sections of any file in this syntax, by their titles. `path`
 * may begin with "~/". The caller must json_decref() it in any case. Fails as s3_profile_init().
 */
int s3_profile_read_file(const char *path, json_t **sections, struct ms_err *err);

/* Returns the value of `name` or "parent.name", or NULL. `section` may be NULL, and owns the value.
 */
const char *s3_profile_get(const json_t *section, const char *name);

#endif
