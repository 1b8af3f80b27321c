/*
 * Operations on the table that stores the users, roles and permissions. Only the files in
 * common/auth/ use them.
 */
#ifndef METASTORE_COMMON_AUTH_PRIVATE_H
#define METASTORE_COMMON_AUTH_PRIVATE_H

#include "common/auth/state.h"

/*
 * Searches the table of users, roles and permissions (state.h). Returns the row with the same
 * action, name, argument and range end as `value`, or NULL.
 */
struct ms_auth_row *ms_auth_find_exact(const struct ms_auth *auth,
                                       const struct ms_auth_change *value);

/* Inserts a copy of `value` as a row with the next ID. Returns NULL if memory is exhausted. */
struct ms_auth_row *ms_auth_insert(struct ms_auth *auth, const struct ms_auth_change *value);

/* Frees a row. The caller removes the pointer from auth->rows. */
void ms_auth_free_row(struct ms_auth *auth, struct ms_auth_row *row);

/* Frees the cached permissions of all users. */
void ms_auth_drop_grants(struct ms_auth *auth);

#endif
