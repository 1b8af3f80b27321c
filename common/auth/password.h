/*
 * Password hashes. New hashes use Argon2id (RFC 9106). bcrypt hashes, which etcd uses, are accepted
 * too. Both are stored in their usual text form, which includes the parameters and the salt.
 *
 * Hashing or verifying a password takes tens of milliseconds and up to 19 MiB, so an event loop
 * must not do it. All functions are thread-safe.
 */
#ifndef METASTORE_COMMON_AUTH_PASSWORD_H
#define METASTORE_COMMON_AUTH_PASSWORD_H

#include <stdbool.h>

#include "common/kv/auth_change.h"

#define MS_PASSWORD_BYTES_MAX 1024

/* Size of a buffer for a password hash, including the terminating NUL. */
#define MS_PASSWORD_HASH_BYTES (MS_AUTH_HASH_BYTES_MAX + 1)

/* Hashes a password with a random salt. Returns MS_ENOMEM on failure. */
int ms_password_hash(struct ms_auth_bytes password, char hash[MS_PASSWORD_HASH_BYTES]);

/*
 * Returns true if a hash from a client can be stored. Hashes that would take too much time or
 * memory to verify are not supported, because they would delay the logins of other users.
 */
bool ms_password_hash_is_supported(struct ms_auth_bytes hash);

/*
 * Returns MS_OK if the password matches the hash, MS_EPERM if it does not, or MS_ENOMEM. No
 * password matches an empty or unsupported hash. Verifying such a hash still takes the usual time,
 * so that the time does not reveal which users exist.
 */
int ms_password_verify(const char *hash, struct ms_auth_bytes password);

#endif
