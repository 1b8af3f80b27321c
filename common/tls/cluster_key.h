/*
 * The cluster key file, which holds the secrets that all members of a cluster share.
 *
 * The file holds either one key as raw bytes, or one key on each line as hex digits, with optional
 * # comments. A file has several keys only while the operator replaces the key.
 *
 * The file may instead hold a signed JSON Web Token, whose hash is then the key. A service account
 * token is the only secret that Kubernetes can generate by itself.
 */
#ifndef METASTORE_COMMON_TLS_CLUSTER_KEY_H
#define METASTORE_COMMON_TLS_CLUSTER_KEY_H

#include <stddef.h>
#include <stdint.h>

#include "common/base/err.h"

#define MS_CLUSTER_KEY_BYTES 32
#define MS_CLUSTER_KEYS_MAX  8

/* The keys in the order of the file. The owner must wipe this struct after use. */
struct ms_cluster_keys {
    size_t count;
    uint8_t keys[MS_CLUSTER_KEYS_MAX][MS_CLUSTER_KEY_BYTES];
};

/*
 * Checks that only its owner can access the open key file `fd`. If root owns the file, the file's
 * group may also have read access, as with credentials provided by a service manager. Returns
 * MS_EPERM if other users have access, or MS_EIO.
 */
int ms_cluster_key_check_mode(int fd, const char *path, struct ms_err *err);

/*
 * Parses the contents of the key file `path`. Returns MS_EINVAL if they are malformed. The error
 * message includes the path but never the contents.
 */
int ms_cluster_key_parse(const uint8_t *data, size_t len_bytes, const char *path,
                         struct ms_cluster_keys *out, struct ms_err *err);

#endif
