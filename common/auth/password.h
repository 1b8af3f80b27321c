/*
 * Password hashes. A hash uses either Argon2id (RFC 9106) or bcrypt, which etcd uses. Both are
 * stored in their usual text form, which includes the parameters and the salt.
 *
 * Hashing or verifying a password takes tens of milliseconds and up to 19 MiB, so an event loop
 * must not do it. All functions are thread-safe.
 */
#ifndef METASTORE_COMMON_AUTH_PASSWORD_H
#define METASTORE_COMMON_AUTH_PASSWORD_H

#include "common/kv/auth_change.h"

#define MS_PASSWORD_BYTES_MAX        1024
#define MS_PASSWORD_BCRYPT_BYTES_MAX 72

/* Memory that one Argon2id hash needs, as the OWASP Password Storage Cheat Sheet recommends. */
#define MS_PASSWORD_MEMORY_BYTES ((size_t)19 << 20)

/* Limits of --bcrypt-cost. One hash takes about a second at the highest cost. */
#define MS_BCRYPT_COST_MIN 4
#define MS_BCRYPT_COST_MAX 14

/* Size of a buffer for a password hash, including the terminating NUL. */
#define MS_PASSWORD_HASH_BYTES (MS_AUTH_HASH_BYTES_MAX + 1)

/* Returns true if bcrypt uses every byte of the password: it is short enough and has no NUL. */
bool ms_password_fits_bcrypt(struct ms_bytes password);

/*
 * Hashes a password with a random salt. Uses Argon2id if bcrypt_cost is 0, and bcrypt otherwise.
 * Returns MS_ENOMEM on failure.
 */
int ms_password_hash(struct ms_bytes password, uint32_t bcrypt_cost,
                     char hash[MS_PASSWORD_HASH_BYTES]);

/*
 * Computes a short Argon2id digest that depends only on the password and the salt. It serves to
 * recognize a password, and never to log in. Returns MS_ENOMEM on failure.
 */
int ms_password_digest(struct ms_bytes password, uint64_t salt, uint64_t *out);

/*
 * Returns true if a hash from a client can be stored. Hashes that would take too much time or
 * memory to verify are not supported, because they would delay the logins of other users.
 */
bool ms_password_hash_is_supported(struct ms_bytes hash);

/*
 * Returns MS_OK if the password matches the hash, MS_EPERM if it does not, or MS_ENOMEM. No
 * password matches an empty or unsupported hash. Such a check still takes as long as
 * ms_password_hash() with bcrypt_cost, so that its duration does not reveal which users exist.
 */
int ms_password_verify(const char *hash, struct ms_bytes password, uint32_t bcrypt_cost);

#endif
