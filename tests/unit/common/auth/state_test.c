/*
 * Tests changes to the auth state, its limits, and its encoding.
 */
#include <stdio.h>
#include <stdlib.h>

#include "tests/support/seed.h"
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

/* ---- random changes, with a copy that follows them ---- */

static const char *const names[] = {"a", "b", "c", "d", "e", "f", "g", "h"};

/* Replaces *copy with a state that has no cached permissions. */
static void copy_whole(struct ms_auth *copy)
{
    uint8_t *encoded;
    size_t len_bytes;

    ms_auth_fini(copy);
    ms_auth_init(copy);
    cr_assert_eq(ms_auth_encode(&auth, &encoded, &len_bytes), MS_OK);
    cr_assert_eq(ms_auth_decode(copy, encoded, len_bytes), MS_OK);
    free(encoded);
}

static void change_randomly(uint64_t *seed)
{
    static const enum ms_auth_action rare[] = {MS_AUTH_DELETE_USER, MS_AUTH_CHANGE_PASSWORD,
                                               MS_AUTH_DELETE_ROLE, MS_AUTH_REVOKE_ROLE};
    static const enum ms_auth_action usual[] = {
        MS_AUTH_ADD_USER,         MS_AUTH_ADD_ROLE,         MS_AUTH_GRANT_ROLE,
        MS_AUTH_GRANT_PERMISSION, MS_AUTH_GRANT_PERMISSION, MS_AUTH_REVOKE_PERMISSION};
    const enum ms_auth_action action = test_random_below(seed, 16) == 0
                                           ? rare[test_random_below(seed, 4)]
                                           : usual[test_random_below(seed, 6)];
    const bool names_role = action == MS_AUTH_GRANT_ROLE || action == MS_AUTH_REVOKE_ROLE;
    const bool names_key = action >= MS_AUTH_GRANT_PERMISSION;

    (void)apply_change(&(struct ms_auth_change){
        .action = action,
        .access = action == MS_AUTH_GRANT_PERMISSION ? 1 + (unsigned)test_random_below(seed, 3) : 0,
        .name = text(names[test_random_below(seed, 3)]),
        .argument = text(names_role || names_key ? names[test_random_below(seed, names_key ? 8 : 3)]
                                                 : "")});
}

/* Returns one bit for each of three users and eight keys that the user may read. */
static uint32_t readable(struct ms_auth *state)
{
    uint32_t bits = 0;

    for (unsigned bit = 0; bit < 24; bit++) {
        const struct ms_auth_row *user =
            ms_auth_find(state, MS_AUTH_ADD_USER, text(names[bit / 8]));
        const struct ms_op op = {.kind = MS_OP_RANGE,
                                 .range = {.key = text(names[bit % 8]).data, .key_bytes = 1}};
        struct ms_auth_decision decision;

        if (user != NULL &&
            ms_auth_decide(state, (uint32_t)user->node.id,
                           &(struct ms_auth_request){.need = MS_NEED_OP, .op = &op},
                           &decision) == MS_OK &&
            decision.code == MS_RESULT_OK) {
            bits |= 1u << bit;
        }
    }
    return bits;
}

Test(state, cached_permissions_and_a_following_copy_equal_a_fresh_state)
{
    uint64_t seed = test_seed("state");
    struct ms_auth follower = {0};
    struct ms_auth fresh = {0};
    uint32_t ever = 0;

    copy_whole(&follower);
    for (int round = 0; round < 5000; round++) {
        const uint64_t end = auth.journal.end;
        const uint64_t revoked = auth.revoked_revision;
        const uint32_t before = readable(&auth);
        struct ms_bytes changes;

        for (uint64_t count = 1 + test_random_below(&seed, 3); count > 0; count--) {
            change_randomly(&seed);
            if (test_random_below(&seed, 100) == 0) {
                copy_whole(&follower); /* It then gets changes that it already has. */
            }
        }
        changes = ms_auth_changes_since(&auth, end);
        cr_assert(changes.len_bytes == 0 ||
                  (ms_auth_are_changes(changes.data, changes.len_bytes) &&
                   ms_auth_replay(&follower, changes.data, changes.len_bytes) == MS_OK));
        copy_whole(&fresh);
        cr_assert(follower.index == auth.index && follower.size_bytes == auth.size_bytes);
        cr_assert(readable(&auth) == readable(&fresh) && readable(&follower) == readable(&fresh));
        cr_assert(auth.revoked_revision != revoked || (before & ~readable(&auth)) == 0);
        ever |= before;
    }
    cr_assert_eq(ever, (1u << 24) - 1);
    ms_auth_fini(&follower);
    ms_auth_fini(&fresh);
}

Test(state, the_journal_is_bounded_and_a_gap_is_noticed)
{
    const uint64_t revoked = auth.revoked_revision;
    struct ms_auth copy = {0};
    struct ms_bytes last = {0};
    char name[16];

    copy_whole(&copy);
    for (int i = 0; i < 20000; i++) {
        const uint64_t end = auth.journal.end;

        (void)snprintf(name, sizeof(name), "role-%05d", i);
        cr_assert_eq(change(MS_AUTH_ADD_ROLE, name, ""), MS_RESULT_OK);
        last = ms_auth_changes_since(&auth, end);
        cr_assert(last.len_bytes > 0 && last.len_bytes < 100);
    }
    cr_assert_eq(auth.revoked_revision, revoked);
    cr_assert_eq(ms_auth_changes_since(&auth, 0).len_bytes, 0);
    cr_assert_eq(ms_auth_replay(&copy, last.data, last.len_bytes), MS_ECORRUPT);
    ms_auth_fini(&copy);
}
