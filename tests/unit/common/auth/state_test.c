/*
 * Tests changes to the auth state, its limits, and its encoding.
 */
#include <stdio.h>
#include <stdlib.h>

#include "tests/unit/common/auth/fixture.h"

TestSuite(state, .init = fixture_init, .fini = fixture_fini);

static enum ms_result_code grant(unsigned access, struct ms_bytes key, const char *end)
{
    return apply_change(&(struct ms_auth_change){.action = MS_AUTH_GRANT_PERMISSION,
                                                 .access = access,
                                                 .name = text("app"),
                                                 .argument = key,
                                                 .range_end = text(end)});
}

static enum ms_result_code add_token_key(int number)
{
    char key[MS_AUTH_PUBLIC_KEY_BYTES + 1];

    (void)snprintf(key, sizeof(key), "%032d", number);
    return change(MS_AUTH_ADD_TOKEN_KEY, key, "");
}

Test(state, a_role_that_is_added_again_has_no_users_or_permissions)
{
    cr_assert_eq(grant(MS_AUTH_READ, text("a"), "b"), MS_RESULT_OK);
    cr_assert_eq(change(MS_AUTH_DELETE_ROLE, "app", ""), MS_RESULT_OK);
    cr_assert_eq(change(MS_AUTH_ADD_ROLE, "app", ""), MS_RESULT_OK);
    cr_assert_not(ms_auth_has_role(&auth, text("alice"), text("app")));
    cr_assert_eq(ms_auth_all(&auth, MS_AUTH_GRANT_PERMISSION).count, 0);
}

Test(state, a_user_that_is_added_again_has_no_roles)
{
    cr_assert_eq(change(MS_AUTH_CHANGE_PASSWORD, "alice", "other"), MS_RESULT_OK);
    cr_assert(ms_auth_has_role(&auth, text("alice"), text("app")));
    cr_assert_eq(change(MS_AUTH_DELETE_USER, "alice", ""), MS_RESULT_OK);
    cr_assert_eq(change(MS_AUTH_ADD_USER, "alice", ""), MS_RESULT_OK);
    cr_assert_not(ms_auth_has_role(&auth, text("alice"), text("app")));
}

Test(state, granting_a_range_again_replaces_its_access)
{
    cr_assert_eq(grant(MS_AUTH_READ_WRITE, text("a"), "b"), MS_RESULT_OK);
    cr_assert_eq(grant(MS_AUTH_READ, text("a"), "b"), MS_RESULT_OK);
    cr_assert_eq(ms_auth_all(&auth, MS_AUTH_GRANT_PERMISSION).count, 1);
    cr_assert_eq(ms_auth_find(&auth, MS_AUTH_GRANT_PERMISSION, text("app"))->value.access,
                 MS_AUTH_READ);
}

Test(state, invalid_changes_are_rejected)
{
    static const char *const names[] = {"a\nb", "\x7f", "\xff", "\xc0\x80"};
    char long_name[MS_AUTH_NAME_BYTES_MAX + 2] = "";

    for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++) {
        cr_assert_eq(change(MS_AUTH_ADD_USER, names[i], ""), MS_RESULT_INVALID_NAME);
        cr_assert_eq(change(MS_AUTH_ADD_ROLE, names[i], ""), MS_RESULT_INVALID_NAME);
    }
    memset(long_name, 'n', sizeof(long_name) - 1);
    cr_assert_eq(change(MS_AUTH_ADD_USER, long_name, ""), MS_RESULT_INVALID_NAME);
    cr_assert_eq(change(MS_AUTH_ADD_USER, long_name + 1, ""), MS_RESULT_OK);
    cr_assert_eq(change(MS_AUTH_ADD_USER, "system:node:\xc3\xa9", ""), MS_RESULT_OK);
    cr_assert_eq(grant(MS_AUTH_READ, text(""), "b"), MS_RESULT_INVALID_AUTH_CHANGE);
    cr_assert_eq(grant(MS_AUTH_READ, text("b"), "b"), MS_RESULT_INVALID_AUTH_CHANGE);
    cr_assert_eq(grant(0, text("a"), "b"), MS_RESULT_INVALID_AUTH_CHANGE);
    cr_assert_eq(grant(4, text("a"), "b"), MS_RESULT_INVALID_AUTH_CHANGE);
    cr_assert_eq(change(MS_AUTH_DELETE_USER, "root", ""), MS_RESULT_INVALID_AUTH_CHANGE);
    cr_assert_eq(change(MS_AUTH_REVOKE_ROLE, "root", "root"), MS_RESULT_INVALID_AUTH_CHANGE);
}

Test(state, the_oldest_token_key_is_evicted_and_disabling_removes_all)
{
    const uint32_t oldest = auth.next_id;
    const uint64_t revision = auth.revision;

    for (int i = MS_AUTH_TOKEN_KEYS_MAX; i >= 0; i--) {
        cr_assert_eq(add_token_key(i), MS_RESULT_OK);
    }
    cr_assert_eq(ms_auth_all(&auth, MS_AUTH_ADD_TOKEN_KEY).count, MS_AUTH_TOKEN_KEYS_MAX);
    cr_assert_null(ms_auth_find_id(&auth, MS_AUTH_ADD_TOKEN_KEY, oldest));
    cr_assert_eq(auth.revision, revision);
    cr_assert_eq(change(MS_AUTH_DISABLE, "", ""), MS_RESULT_OK);
    cr_assert_eq(ms_auth_all(&auth, MS_AUTH_ADD_TOKEN_KEY).count, 0);
    cr_assert_eq(add_token_key(0), MS_RESULT_AUTH_DISABLED);
}

Test(state, a_full_state_still_allows_logins_and_password_changes)
{
    static uint8_t key[MS_KEY_BYTES_MAX];
    enum ms_result_code code = MS_RESULT_OK;

    for (uint32_t i = 0; code == MS_RESULT_OK; i++) {
        memcpy(key, &i, sizeof(i));
        code = grant(MS_AUTH_READ, (struct ms_bytes){key, sizeof(key)}, "");
    }
    cr_assert_eq(code, MS_RESULT_AUTH_FULL);
    cr_assert_leq(auth.size_bytes, MS_AUTH_STATE_BYTES_MAX);
    for (int i = 0; i < 100; i++) {
        cr_assert_eq(add_token_key(i), MS_RESULT_OK);
    }
    cr_assert_eq(change(MS_AUTH_CHANGE_PASSWORD, "root", "new"), MS_RESULT_OK);
    cr_assert_eq(change(MS_AUTH_DELETE_ROLE, "app", ""), MS_RESULT_OK);
    cr_assert_eq(change(MS_AUTH_ADD_ROLE, "app", ""), MS_RESULT_OK);
}

Test(state, a_decoded_copy_equals_the_original)
{
    struct ms_auth copy;
    uint8_t *encoded[2];
    size_t len_bytes[2];

    cr_assert_eq(grant(MS_AUTH_WRITE, text("a"), "b"), MS_RESULT_OK);
    cr_assert_eq(ms_auth_encode(&auth, &encoded[0], &len_bytes[0]), MS_OK);
    ms_auth_init(&copy);
    cr_assert_eq(ms_auth_decode(&copy, encoded[0], len_bytes[0]), MS_OK);
    cr_assert(copy.is_enabled && copy.index == auth.index && copy.size_bytes == auth.size_bytes);
    cr_assert_eq(ms_auth_encode(&copy, &encoded[1], &len_bytes[1]), MS_OK);
    cr_assert_eq(len_bytes[1], len_bytes[0]);
    cr_assert_arr_eq(encoded[1], encoded[0], len_bytes[0]);
    ms_auth_fini(&copy);

    ms_auth_init(&copy);
    cr_assert_eq(ms_auth_decode(&copy, encoded[0], len_bytes[0] - 1), MS_ECORRUPT);
    ms_auth_fini(&copy);
    free(encoded[0]);
    free(encoded[1]);
}
