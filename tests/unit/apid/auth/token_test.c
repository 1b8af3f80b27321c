/*
 * Tests tokens, and the parsing of the header that carries credentials.
 */
#include "apid/auth/token.h"

#include <criterion/criterion.h>

#include "apid/auth/credentials.h"

Test(token, any_change_invalidates_a_token)
{
    const struct token_claims claims = {.cluster_id = 1, .key_id = 2, .user = 3, .expires_ms = 4};
    uint8_t public_key[crypto_sign_PUBLICKEYBYTES];
    uint8_t secret_key[crypto_sign_SECRETKEYBYTES];
    char text[TOKEN_TEXT_BYTES];
    struct token token;

    cr_assert_eq(crypto_sign_keypair(public_key, secret_key), 0);
    token_sign(&claims, secret_key, text);
    cr_assert(token_parse(ms_bytes_of_text(text), &token) &&
              token_is_signed_by(&token, public_key));
    cr_assert_arr_eq(&token.claims, &claims, offsetof(struct token_claims, id));
    for (size_t i = 0; text[i] != '\0'; i++) {
        const char original = text[i];

        cr_assert_not(token_parse(ms_bytes_of(text, i), &token), "%zu bytes", i);
        text[i] = original == 'A' ? 'B' : 'A';
        cr_assert_not(token_parse(ms_bytes_of_text(text), &token) &&
                          token_is_signed_by(&token, public_key),
                      "byte %zu", i);
        text[i] = original;
    }
    cr_assert_eq(crypto_sign_keypair(public_key, secret_key), 0);
    cr_assert(token_parse(ms_bytes_of_text(text), &token));
    cr_assert_not(token_is_signed_by(&token, public_key));
}

Test(token, the_scheme_of_a_token_is_optional)
{
    static const char *const headers[] = {"abc", "Bearer abc", "bearer   abc"};
    struct credentials credentials;

    for (size_t i = 0; i < sizeof(headers) / sizeof(headers[0]); i++) {
        credentials_parse(ms_bytes_of_text(headers[i]), &credentials);
        cr_assert_eq(credentials.kind, CREDENTIALS_TOKEN);
        cr_assert(ms_bytes_equal_text(credentials.token, "abc"));
    }
    credentials_parse((struct ms_bytes){0}, &credentials);
    cr_assert_eq(credentials.kind, CREDENTIALS_NONE);
}

Test(token, a_basic_password_may_contain_colons)
{
    struct credentials credentials;

    credentials_parse(ms_bytes_of_text("basic dTpwOnE="), &credentials); /* u:p:q */
    cr_assert_eq(credentials.kind, CREDENTIALS_PASSWORD);
    cr_assert_eq(credentials.name.len_bytes, 1);
    cr_assert_eq(credentials.password.len_bytes, 3);
    credentials_parse(ms_bytes_of_text("Basic dXA="), &credentials); /* up */
    cr_assert_eq(credentials.kind, CREDENTIALS_MALFORMED);
    credentials_parse(ms_bytes_of_text("Basic !!!!"), &credentials);
    cr_assert_eq(credentials.kind, CREDENTIALS_MALFORMED);
}
