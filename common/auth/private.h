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

/* Returns the position of a row in auth->rows. */
size_t ms_auth_position(const struct ms_auth *auth, const struct ms_auth_row *row);

/*
 * Returns the next MS_AUTH_GRANT_ROLE row of a role after `previous`, in no particular order, or
 * NULL at the end. Pass NULL to get the first.
 */
struct ms_auth_row *ms_auth_next_holder(const struct ms_auth *auth, struct ms_bytes role,
                                        const struct ms_auth_row *previous);

/* Frees the cached permissions that depend on `row`, before it is added or removed (decide.c). */
void ms_auth_forget_grants(struct ms_auth *auth, const struct ms_auth_change *row);

/* Appends a change, and the header that resulted, to the journal. Returns MS_ENOMEM on failure. */
int ms_auth_journal_add(struct ms_auth *auth, const struct ms_auth_change *change,
                        const uint8_t header[static MS_AUTH_HEADER_BYTES]);

/*
 * Takes the first change and its header from the output of ms_auth_changes_since(), into which they
 * point. Returns MS_ECORRUPT if it is malformed.
 */
int ms_auth_journal_next(struct ms_bytes *changes, struct ms_auth_change *change,
                         const uint8_t **header);

#endif
