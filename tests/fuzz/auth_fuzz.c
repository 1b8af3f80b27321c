/*
 * Fuzzes authorization headers, tokens, password hashes, auth changes and the encoded auth state.
 */
#include <stdlib.h>

#include "apid/auth/credentials.h"
#include "apid/auth/token.h"
#include "common/auth/decide.h"
#include "common/auth/tenants.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void require(bool condition)
{
    if (!condition) {
        abort();
    }
}

static void fuzz_header(const uint8_t *data, size_t size)
{
    static const uint8_t seed[crypto_sign_SEEDBYTES];
    uint8_t public_key[crypto_sign_PUBLICKEYBYTES];
    uint8_t secret_key[crypto_sign_SECRETKEYBYTES];
    struct credentials credentials;
    struct token token;

    credentials_parse(ms_bytes_of(data, size), &credentials);
    if (credentials.kind == CREDENTIALS_PASSWORD) {
        require(credentials.name.len_bytes <= MS_AUTH_NAME_BYTES_MAX &&
                credentials.password.len_bytes <= MS_PASSWORD_BYTES_MAX &&
                memchr(credentials.name.data, ':', credentials.name.len_bytes) == NULL);
    } else if (credentials.kind == CREDENTIALS_TOKEN && token_parse(credentials.token, &token)) {
        require(crypto_sign_seed_keypair(public_key, secret_key, seed) == 0);
        require(!token_is_signed_by(&token, public_key));
    }
}

static int ignore_put(void *ctx, uint32_t id, const uint8_t *value, size_t value_bytes)
{
    (void)ctx, (void)id, (void)value, (void)value_bytes;
    return MS_OK;
}

static int ignore_remove(void *ctx, uint32_t id)
{
    return ignore_put(ctx, id, NULL, 0);
}

/*
 * Checks that a permission check completes for each user in the auth state, and that the state can
 * be encoded and decoded again.
 */
static void check_state(struct ms_auth *auth)
{
    const struct ms_op op = {.kind = MS_OP_RANGE, .range = {(const uint8_t *)"a", 1}};
    const struct ms_auth_request request = {.need = MS_NEED_OP, .op = &op};
    const struct ms_auth_rows users = ms_auth_all(auth, MS_AUTH_ADD_USER);
    struct ms_auth_decision decision;
    struct ms_auth copy;
    uint8_t *encoded;
    size_t len_bytes;

    for (size_t i = 0; i < users.count; i++) {
        require(ms_auth_decide(auth, (uint32_t)users.items[i]->node.id, &request, &decision) ==
                MS_OK);
    }
    if (auth->index != 0) {
        require(ms_auth_encode(auth, &encoded, &len_bytes) == MS_OK);
        ms_auth_init(&copy);
        require(ms_auth_decode(&copy, encoded, len_bytes) == MS_OK && copy.count == auth->count);
        ms_auth_fini(&copy);
        free(encoded);
    }
}

/* A request that can be planned must be accepted in full. */
static void fuzz_tenant(struct ms_auth *auth, struct ms_bytes encoded, uint64_t index,
                        const struct ms_auth_records *records)
{
    struct ms_tenant_request request;
    struct ms_tenant_plan plan;
    enum ms_result_code code;

    if (ms_tenant_request_decode(encoded, &request) &&
        ms_tenants_plan(auth, &request, index, &plan) == MS_RESULT_OK) {
        for (size_t i = 0; i < plan.count; i++) {
            require(ms_auth_apply(auth, &plan.changes[i], index, records, &code) == MS_OK &&
                    code == MS_RESULT_OK);
        }
    }
}

/* Treats the input as a sequence of changes, each preceded by a length byte. */
static void fuzz_changes(const uint8_t *data, size_t size)
{
    static const struct ms_auth_records records = {.put = ignore_put, .remove = ignore_remove};
    struct ms_bytes changes;
    struct ms_auth auth;
    struct ms_auth copy;

    ms_auth_init(&auth);
    for (size_t at = 0; at < size && data[at] < size - at; at += 1 + data[at]) {
        struct ms_auth_change change;
        enum ms_result_code code;

        if (ms_auth_change_decode(data + at + 1, data[at], &change) == MS_OK) {
            require(ms_auth_apply(&auth, &change, at + 1, &records, &code) == MS_OK);
        } else {
            fuzz_tenant(&auth, ms_bytes_of(data + at + 1, data[at]), at + 1, &records);
        }
    }
    check_state(&auth);
    changes = ms_auth_changes_since(&auth, 0);
    ms_auth_init(&copy);
    if (changes.len_bytes > 0) {
        require(ms_auth_replay(&copy, changes.data, changes.len_bytes) == MS_OK &&
                copy.count == auth.count);
    }
    if (ms_auth_replay(&copy, data, size) == MS_OK) {
        check_state(&copy);
    }
    ms_auth_fini(&copy);
    ms_auth_fini(&auth);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct ms_auth auth;

    fuzz_header(data, size);
    (void)ms_password_hash_is_supported((struct ms_bytes){data, size});
    fuzz_changes(data, size);
    ms_auth_init(&auth);
    if (ms_auth_decode(&auth, data, size) == MS_OK) {
        check_state(&auth);
    }
    ms_auth_fini(&auth);
    return 0;
}
