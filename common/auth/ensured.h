/*
 * The record of the password that `metastorectl auth ensure` has last given to root. With it, that
 * command can tell a new password, which it must set, from one that was changed on purpose since.
 *
 * The record is stored as a permission of the role root. That role permits everything, so its
 * permissions have no effect, and neither the API nor a mirror shows them. Every release can
 * therefore replicate the record.
 */
#ifndef METASTORE_COMMON_AUTH_ENSURED_H
#define METASTORE_COMMON_AUTH_ENSURED_H

#include "common/auth/state.h"

#define MS_ENSURED_KEY_BYTES 64

struct ms_ensured {
    uint64_t cluster_id; /* In a restored cluster, this is still the ID of the original. */
    uint64_t digest;     /* See ms_password_digest(), with cluster_id as the salt. */
};

/* Writes the key of the record's permission to dst, and returns it. */
struct ms_bytes ms_ensured_key(struct ms_ensured record, char dst[static MS_ENSURED_KEY_BYTES]);

/* Returns the record, which is all zeros if there is none. */
struct ms_ensured ms_ensured_find(const struct ms_auth *auth);

#endif
