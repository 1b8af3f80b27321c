/*
 * Operations on the table that stores the users, roles and permissions. Only the files in
 * common/auth/ use them.
 */
#ifndef METASTORE_COMMON_AUTH_PRIVATE_H
#define METASTORE_COMMON_AUTH_PRIVATE_H

#include "common/auth/state.h"
#include "common/auth/tenants.h"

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

/* ---- tenants.c ---- */

/* Adds the tenant of a row to the index. Returns MS_ENOMEM, or MS_ECORRUPT if it conflicts. */
int ms_tenants_index(struct ms_auth *auth, const struct ms_auth_change *row);

/* Removes the tenant of a row from the index. */
void ms_tenants_unindex(struct ms_auth *auth, const struct ms_auth_change *row);

/* Returns the tenant of an MS_AUTH_SET_TENANT row, or NULL if `row` is NULL. */
const struct ms_tenant *ms_tenants_of_row(const struct ms_auth *auth,
                                          const struct ms_auth_row *row);

/* Returns the defaults in an MS_AUTH_SET_TENANT_DEFAULTS row, or for NULL the built-in ones. */
struct ms_tenant_settings ms_tenants_defaults_of(const struct ms_auth_row *row);

/* Returns true if a key could have both this prefix and that of a tenant. */
bool ms_tenants_overlap(const struct ms_auth *auth, struct ms_bytes prefix);

/* ---- tenant_rules.c ---- */

/* Returns MS_RESULT_OK if a change keeps the rules of tenants.h, or the reason to reject it. */
enum ms_result_code ms_tenants_check(const struct ms_auth *auth,
                                     const struct ms_auth_change *change);

#endif
