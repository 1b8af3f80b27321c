/*
 * Tests password hashing and verification.
 */
#include "common/auth/password.h"

#include "tests/unit/common/auth/fixture.h"

#define BCRYPT_OF_SECRET "$2a$04$abcdefghijklmnopqrstuu2r9OfJnfCsdneAXAGHnS4UpFFP8WIrW"

Test(password, a_new_hash_is_salted_argon2id)
{
    char first[MS_PASSWORD_HASH_BYTES];
    char second[MS_PASSWORD_HASH_BYTES];

    cr_assert_eq(ms_password_hash(text("secret"), 0, first), MS_OK);
    cr_assert_eq(ms_password_hash(text("secret"), 0, second), MS_OK);
    cr_assert_eq(strncmp(first, "$argon2id$", 10), 0);
    cr_assert_str_neq(first, second);
    cr_assert(ms_password_hash_is_supported(text(first)));
    cr_assert_eq(ms_password_verify(first, text("secret"), 0), MS_OK);
    cr_assert_eq(ms_password_verify(first, text("secreT"), 0), MS_EPERM);
}

Test(password, bcrypt_hashes_are_verified)
{
    const struct ms_bytes with_nul = {(const uint8_t *)"secret\0x", 8};

    cr_assert(ms_password_hash_is_supported(text(BCRYPT_OF_SECRET)));
    cr_assert_eq(ms_password_verify(BCRYPT_OF_SECRET, text("secret"), 0), MS_OK);
    cr_assert_eq(ms_password_verify(BCRYPT_OF_SECRET, text("secreT"), 0), MS_EPERM);
    cr_assert_eq(ms_password_verify(BCRYPT_OF_SECRET, with_nul, 0), MS_EPERM);
}

Test(password, weak_or_expensive_hashes_are_not_supported)
{
    char expensive[] = BCRYPT_OF_SECRET;

    expensive[4] = '3';
    expensive[5] = '1';
    cr_assert_not(ms_password_hash_is_supported(text(expensive)));
    cr_assert_not(ms_password_hash_is_supported(text("$1$salt$qJH7.N4xYta3aEG/dfqo/0")));
    cr_assert_not(ms_password_hash_is_supported(
        text("$argon2id$v=19$m=4194304,t=2,p=1$c29tZXNhbHRzb21lc2FsdA$"
             "c29tZXNhbHRzb21lc2FsdHNvbWVzYWx0c29tZXNhbHQ")));
    cr_assert_eq(ms_password_verify("", text(""), 0), MS_EPERM);
}

Test(password, a_new_bcrypt_hash_is_salted_and_has_the_given_cost)
{
    char first[MS_PASSWORD_HASH_BYTES];
    char second[MS_PASSWORD_HASH_BYTES];

    cr_assert_eq(ms_password_hash(text("secret"), 4, first), MS_OK);
    cr_assert_eq(ms_password_hash(text("secret"), 4, second), MS_OK);
    cr_assert_eq(strncmp(first, "$2a$04$", 7), 0);
    cr_assert_str_neq(first, second);
    cr_assert(ms_password_hash_is_supported(text(first)));
    cr_assert_eq(ms_password_verify(first, text("secret"), 0), MS_OK);
    cr_assert_eq(ms_password_verify(first, text("secreT"), 4), MS_EPERM);
    cr_assert_eq(ms_password_verify("", text(""), 4), MS_EPERM);
}
