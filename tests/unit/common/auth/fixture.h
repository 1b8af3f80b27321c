/*
 * Builds auth states for the tests of common/auth/.
 */
#ifndef METASTORE_TESTS_UNIT_COMMON_AUTH_FIXTURE_H
#define METASTORE_TESTS_UNIT_COMMON_AUTH_FIXTURE_H

#include <criterion/criterion.h>
#include <string.h>

#include "common/auth/decide.h"

static struct ms_auth auth;
static size_t records_touched; /* by the last change */

/* Returns the bytes of a C string. */
static inline struct ms_bytes text(const char *string)
{
    return (struct ms_bytes){(const uint8_t *)string, strlen(string)};
}

/* Counts a record that a change writes. */
static inline int count_put(void *ctx, uint32_t id, const uint8_t *value, size_t value_bytes)
{
    (void)ctx, (void)id, (void)value, (void)value_bytes;
    records_touched++;
    return MS_OK;
}

/* Counts a record that a change removes. */
static inline int count_remove(void *ctx, uint32_t id)
{
    return count_put(ctx, id, NULL, 0);
}

/* Validates and applies a change, and returns its result code. */
static inline enum ms_result_code apply_change(const struct ms_auth_change *change)
{
    static const struct ms_auth_records records = {.put = count_put, .remove = count_remove};
    enum ms_result_code code = ms_auth_change_check(change);

    records_touched = 0;
    if (code == MS_RESULT_OK) {
        const size_t estimate = ms_auth_count_affected(&auth, change);

        cr_assert_eq(ms_auth_apply(&auth, change, auth.index + 1, &records, &code), MS_OK);
        cr_assert_leq(records_touched, estimate);
        cr_assert(code == MS_RESULT_OK || records_touched == 0);
    }
    return code;
}

/* Applies a change that has no key range. */
static inline enum ms_result_code change(enum ms_auth_action action, const char *name,
                                         const char *argument)
{
    return apply_change(
        &(struct ms_auth_change){.action = action, .name = text(name), .argument = text(argument)});
}

/* Returns the ID of an existing user. */
static inline uint32_t id_of(const char *name)
{
    const struct ms_auth_row *user = ms_auth_find(&auth, MS_AUTH_ADD_USER, text(name));

    cr_assert_not_null(user);
    return (uint32_t)user->node.id;
}

/* Creates a state with authentication enabled, the users root and alice, and alice's role "app". */
static inline void fixture_init(void)
{
    ms_auth_init(&auth);
    cr_assert_eq(change(MS_AUTH_ADD_USER, "root", "hash"), MS_RESULT_OK);
    cr_assert_eq(change(MS_AUTH_GRANT_ROLE, "root", "root"), MS_RESULT_OK);
    cr_assert_eq(change(MS_AUTH_ADD_USER, "alice", "hash"), MS_RESULT_OK);
    cr_assert_eq(change(MS_AUTH_ADD_ROLE, "app", ""), MS_RESULT_OK);
    cr_assert_eq(change(MS_AUTH_GRANT_ROLE, "alice", "app"), MS_RESULT_OK);
    cr_assert_eq(change(MS_AUTH_ENABLE, "", ""), MS_RESULT_OK);
}

/* Frees the state. */
static inline void fixture_fini(void)
{
    ms_auth_fini(&auth);
}

#endif
