/*
 * Applies a change to the auth state in three steps: validates the change, removes the rows that
 * the change makes obsolete, and adds at most one new row.
 */
#include <stdlib.h>
#include <string.h>

#include "common/auth/private.h"

/*
 * Returns the row of the auth state (state.h) that the change adds or removes. The result is a copy
 * of the change with the action that creates the row. For example, MS_AUTH_DELETE_USER becomes
 * MS_AUTH_ADD_USER.
 */
static struct ms_auth_change row_of(const struct ms_auth_change *change)
{
    static const enum ms_auth_action creators[MS_AUTH_ACTION_MAX + 1] = {
        [MS_AUTH_DISABLE] = MS_AUTH_ENABLE,
        [MS_AUTH_DELETE_USER] = MS_AUTH_ADD_USER,
        [MS_AUTH_CHANGE_PASSWORD] = MS_AUTH_ADD_USER,
        [MS_AUTH_REVOKE_ROLE] = MS_AUTH_GRANT_ROLE,
        [MS_AUTH_DELETE_ROLE] = MS_AUTH_ADD_ROLE,
        [MS_AUTH_REVOKE_PERMISSION] = MS_AUTH_GRANT_PERMISSION,
        [MS_AUTH_REMOVE_TENANT] = MS_AUTH_SET_TENANT,
        [MS_AUTH_RESET_TENANT_DEFAULTS] = MS_AUTH_SET_TENANT_DEFAULTS,
    };
    struct ms_auth_change row = *change;

    if (creators[change->action] != 0) {
        row.action = creators[change->action];
    }
    return row;
}

static bool adds_row(const struct ms_auth_change *change)
{
    return change->action == MS_AUTH_CHANGE_PASSWORD || row_of(change).action == change->action;
}

/* ---- checks ---- */

/* Returns true if the change would leave a cluster with authentication but no administrator. */
static bool removes_root(const struct ms_auth *auth, const struct ms_auth_change *change)
{
    return auth->is_enabled && ms_bytes_equal(change->name, MS_AUTH_ROOT) &&
           (change->action == MS_AUTH_DELETE_USER || change->action == MS_AUTH_DELETE_ROLE ||
            (change->action == MS_AUTH_REVOKE_ROLE &&
             ms_bytes_equal(change->argument, MS_AUTH_ROOT)));
}

static enum ms_result_code unless(bool condition, enum ms_result_code failure)
{
    return condition ? MS_RESULT_OK : failure;
}

/*
 * Returns MS_RESULT_OK if `change` can be applied, or the reason to reject it. `exists` is true if
 * the row that the change refers to (see row_of()) is already in `auth`.
 */
static enum ms_result_code check(const struct ms_auth *auth, const struct ms_auth_change *change,
                                 bool exists)
{
    const bool has_user = ms_auth_find(auth, MS_AUTH_ADD_USER, change->name) != NULL;
    const bool has_role = ms_auth_find(auth, MS_AUTH_ADD_ROLE, change->name) != NULL;

    switch (change->action) {
    case MS_AUTH_ENABLE:
        if (ms_auth_find(auth, MS_AUTH_ADD_USER, MS_AUTH_ROOT) == NULL) {
            return MS_RESULT_NO_ROOT_USER;
        }
        return unless(ms_auth_has_role(auth, MS_AUTH_ROOT, MS_AUTH_ROOT), MS_RESULT_NO_ROOT_ROLE);
    case MS_AUTH_DISABLE:
    case MS_AUTH_SET_TENANT_DEFAULTS:
    case MS_AUTH_RESET_TENANT_DEFAULTS:
        return MS_RESULT_OK;
    case MS_AUTH_ADD_USER:
        return unless(!has_user, MS_RESULT_USER_EXISTS);
    case MS_AUTH_DELETE_USER:
    case MS_AUTH_CHANGE_PASSWORD:
        return unless(has_user, MS_RESULT_USER_NOT_FOUND);
    case MS_AUTH_GRANT_ROLE:
        /* As in etcd, the root role can be granted even if it was never created. */
        return !has_user
                   ? MS_RESULT_USER_NOT_FOUND
                   : unless(ms_bytes_equal(change->argument, MS_AUTH_ROOT) ||
                                ms_auth_find(auth, MS_AUTH_ADD_ROLE, change->argument) != NULL,
                            MS_RESULT_ROLE_NOT_FOUND);
    case MS_AUTH_REVOKE_ROLE:
        return !has_user ? MS_RESULT_USER_NOT_FOUND : unless(exists, MS_RESULT_ROLE_NOT_GRANTED);
    case MS_AUTH_ADD_ROLE:
        return unless(!has_role, MS_RESULT_ROLE_EXISTS);
    case MS_AUTH_DELETE_ROLE:
    case MS_AUTH_GRANT_PERMISSION:
    case MS_AUTH_SET_TENANT:
        return unless(has_role, MS_RESULT_ROLE_NOT_FOUND);
    case MS_AUTH_REVOKE_PERMISSION:
        return !has_role ? MS_RESULT_ROLE_NOT_FOUND
                         : unless(exists, MS_RESULT_PERMISSION_NOT_GRANTED);
    case MS_AUTH_REMOVE_TENANT:
        return unless(exists, MS_RESULT_TENANT_NOT_FOUND);
    case MS_AUTH_ADD_TOKEN_KEY:
        return unless(auth->is_enabled, MS_RESULT_AUTH_DISABLED);
    }
    return MS_RESULT_INVALID_AUTH_CHANGE;
}

/*
 * Returns true if the authentication state has space for the row that `change` adds. New token keys
 * and password changes are exempt from the size limit, so that users can log in and change
 * passwords even when the state is full. The exempt rows take a bounded amount of space.
 */
static bool has_space(const struct ms_auth *auth, const struct ms_auth_change *change)
{
    const size_t row_bytes = ms_auth_change_encoded_bytes(change) + MS_AUTH_ROW_COST_BYTES;

    return auth->next_id < MS_USER_SYSTEM &&
           (change->action == MS_AUTH_ADD_TOKEN_KEY || change->action == MS_AUTH_CHANGE_PASSWORD ||
            auth->size_bytes + row_bytes <= MS_AUTH_STATE_BYTES_MAX);
}

/* Returns true if a valid change would leave the state as it is. */
static bool is_redundant(const struct ms_auth_change *change, bool exists)
{
    if (change->action == MS_AUTH_DISABLE) {
        return !exists;
    }
    return exists && (change->action == MS_AUTH_ENABLE || change->action == MS_AUTH_GRANT_ROLE ||
                      change->action == MS_AUTH_ADD_TOKEN_KEY);
}

/* ---- removing rows ---- */

/*
 * Returns the existing row that this change directly removes or replaces, or NULL if there is none.
 * Adding a token key replaces the oldest token key if the limit on such keys is reached.
 */
static const struct ms_auth_row *find_replaced(const struct ms_auth *auth,
                                               const struct ms_auth_change *change)
{
    const struct ms_auth_rows keys = ms_auth_all(auth, MS_AUTH_ADD_TOKEN_KEY);
    const struct ms_auth_change value = row_of(change);
    const struct ms_auth_row *oldest = NULL;

    if (change->action != MS_AUTH_ADD_TOKEN_KEY) {
        return ms_auth_find_exact(auth, &value);
    }
    for (size_t i = 0; keys.count >= MS_AUTH_TOKEN_KEYS_MAX && i < keys.count; i++) {
        if (oldest == NULL || keys.items[i]->node.id < oldest->node.id) {
            oldest = keys.items[i];
        }
    }
    return oldest;
}

/* Appends a row's position to `positions`, unless that is NULL. Returns the new count. */
static size_t add_position(const struct ms_auth *auth, const struct ms_auth_row *row,
                           size_t *positions, size_t count)
{
    if (positions != NULL) {
        positions[count] = ms_auth_position(auth, row);
    }
    return count + 1;
}

/*
 * Counts the rows that the change removes: the one that it names, and those that depend on that
 * one, such as a role's permissions. Also writes their positions, unless `positions` is NULL.
 */
static size_t find_obsolete(const struct ms_auth *auth, const struct ms_auth_change *change,
                            size_t *positions)
{
    const struct ms_auth_row *row = find_replaced(auth, change);
    struct ms_auth_rows dependent = {0};
    size_t count = row != NULL ? add_position(auth, row, positions, 0) : 0;

    if (change->action == MS_AUTH_DELETE_USER) {
        dependent = ms_auth_named(auth, MS_AUTH_GRANT_ROLE, change->name);
    } else if (change->action == MS_AUTH_DELETE_ROLE) {
        dependent = ms_auth_named(auth, MS_AUTH_GRANT_PERMISSION, change->name);
        row = ms_auth_find(auth, MS_AUTH_SET_TENANT, change->name);
        count = row != NULL ? add_position(auth, row, positions, count) : count;
        for (row = NULL; (row = ms_auth_next_holder(auth, change->name, row)) != NULL;) {
            count = add_position(auth, row, positions, count);
        }
    } else if (change->action == MS_AUTH_DISABLE) {
        /* As in etcd, disabling authentication invalidates all tokens. */
        dependent = ms_auth_all(auth, MS_AUTH_ADD_TOKEN_KEY);
    }
    for (size_t i = 0; i < dependent.count; i++) {
        count = add_position(auth, dependent.items[i], positions, count);
    }
    return count;
}

size_t ms_auth_count_affected(const struct ms_auth *auth, const struct ms_auth_change *change)
{
    return 2 + find_obsolete(auth, change, NULL); /* with the header and the new row */
}

static int compare_positions(const void *a, const void *b)
{
    const size_t left = *(const size_t *)a;
    const size_t right = *(const size_t *)b;

    return (left > right) - (left < right);
}

static int remove_rows(struct ms_auth *auth, const struct ms_auth_change *change,
                       const struct ms_auth_records *records)
{
    const size_t count = find_obsolete(auth, change, NULL);
    size_t *positions = calloc(count + 1, sizeof(*positions));
    int rc = MS_OK;

    if (positions == NULL) {
        return MS_ENOMEM;
    }
    (void)find_obsolete(auth, change, positions);
    qsort(positions, count, sizeof(*positions), compare_positions);
    positions[count] = auth->count;
    for (size_t i = 0; i < count; i++) {
        MS_TRY_GOTO(out,
                    records->remove(records->ctx, (uint32_t)auth->rows[positions[i]]->node.id));
    }
    for (size_t i = 0; i < count; i++) {
        struct ms_auth_row **gap = auth->rows + positions[i];

        ms_auth_free_row(auth, *gap);
        memmove(gap - i, gap + 1,
                (positions[i + 1] - positions[i] - 1) * sizeof(struct ms_auth_row *));
    }
    auth->count -= count;
out:
    free(positions);
    return rc;
}

int ms_auth_apply(struct ms_auth *auth, const struct ms_auth_change *change, raft_index index,
                  const struct ms_auth_records *records, enum ms_result_code *code)
{
    const struct ms_auth_change value = row_of(change);
    const bool exists = ms_auth_find_exact(auth, &value) != NULL;
    uint8_t header[MS_AUTH_HEADER_BYTES];

    *code =
        removes_root(auth, change) ? MS_RESULT_INVALID_AUTH_CHANGE : check(auth, change, exists);
    *code = *code == MS_RESULT_OK ? ms_tenants_check(auth, change) : *code;
    if (*code != MS_RESULT_OK || is_redundant(change, exists)) {
        return MS_OK;
    }
    if (adds_row(change) && !has_space(auth, change)) {
        *code = MS_RESULT_AUTH_FULL;
        return MS_OK;
    }
    ms_auth_forget_grants(auth, &value);
    MS_TRY(remove_rows(auth, change, records));
    if (adds_row(change)) {
        const struct ms_auth_row *row = ms_auth_insert(auth, &value);

        if (row == NULL) {
            return MS_ENOMEM;
        }
        MS_TRY(
            records->put(records->ctx, (uint32_t)row->node.id, row->encoded, row->encoded_bytes));
    }
    auth->index = index;
    /* In etcd, neither enabling authentication nor logging in increases the auth revision. */
    auth->revision += change->action != MS_AUTH_ENABLE && change->action != MS_AUTH_ADD_TOKEN_KEY;
    /* Only the removal or the replacement of a row can take a permission away. */
    auth->revoked_revision = exists ? auth->revision : auth->revoked_revision;
    ms_auth_encode_header(auth, header);
    MS_TRY(ms_auth_journal_add(auth, change, header));
    return records->put(records->ctx, MS_AUTH_HEADER_ID, header, sizeof(header));
}

int ms_auth_replay(struct ms_auth *auth, const uint8_t *data, size_t len_bytes)
{
    const raft_index known = auth->index; /* One log entry can make several changes. */
    struct ms_bytes changes = ms_bytes_of(data, len_bytes);

    while (changes.len_bytes > 0) {
        uint8_t header[MS_AUTH_HEADER_BYTES];
        struct ms_auth_change change;
        enum ms_result_code code;
        const uint8_t *expected;
        raft_index index;

        MS_TRY(ms_auth_journal_next(&changes, &change, &expected));
        index = ms_auth_header_index(expected, sizeof(header));
        if (index <= known) {
            continue;
        }
        MS_TRY(ms_auth_apply(auth, &change, index, &ms_auth_no_records, &code));
        ms_auth_encode_header(auth, header);
        if (memcmp(header, expected, sizeof(header)) != 0) {
            return MS_ECORRUPT;
        }
    }
    return MS_OK;
}

static int skip_put(void *ctx, uint32_t id, const uint8_t *value, size_t value_bytes)
{
    (void)ctx;
    (void)id;
    (void)value;
    (void)value_bytes;
    return MS_OK;
}

static int skip_remove(void *ctx, uint32_t id)
{
    (void)ctx;
    (void)id;
    return MS_OK;
}

const struct ms_auth_records ms_auth_no_records = {.put = skip_put, .remove = skip_remove};
