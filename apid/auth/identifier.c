#include "apid/auth/identifier.h"

#include <string.h>
#include <sys/param.h>

/* Fits a token with its scheme, and a name and password of about 100 bytes together. */
#define REMEMBERED_BYTES_MAX 144

/* The last credentials that were accepted on a connection. */
struct remembered {
    uint32_t user;         /* 0 if there are none */
    raft_index auth_index; /* for a token: the auth state in which it was valid */
    uint64_t extend_at_ms; /* for a token: the Unix time at which it must be extended; else 0 */
    size_t len_bytes;
    char text[REMEMBERED_BYTES_MAX];
};

/* ---- the credentials of a connection ---- */

static void remember(struct http_exchange *exchange, struct ms_bytes text,
                     struct remembered remembered)
{
    struct remembered *out = text.len_bytes <= REMEMBERED_BYTES_MAX
                                 ? http_attach_to_connection(exchange, sizeof(*out))
                                 : NULL;

    if (out != NULL) {
        *out = remembered;
        out->len_bytes = text.len_bytes;
        memcpy(out->text, text.data, text.len_bytes);
    }
}

void identifier_remember_password(struct http_exchange *exchange, uint32_t user)
{
    remember(exchange, http_credentials(exchange), (struct remembered){.user = user});
}

/*
 * Returns the user if the connection has already shown these credentials, and they need no further
 * check. The comparison does not need constant time, because a miss erases the secret.
 */
static uint32_t recall(const struct ms_auth *state, const struct http_exchange *exchange,
                       struct ms_bytes text)
{
    struct remembered *last = http_attached_to_connection(exchange);

    if (last == NULL || last->user == MS_USER_ANONYMOUS) {
        return MS_USER_ANONYMOUS;
    }
    if (last->len_bytes != text.len_bytes || memcmp(last->text, text.data, text.len_bytes) != 0 ||
        (last->extend_at_ms != 0
             ? last->auth_index != state->index || ms_clock_wall_ms() >= last->extend_at_ms
             : ms_auth_find_id(state, MS_AUTH_ADD_USER, last->user) == NULL)) {
        last->user = MS_USER_ANONYMOUS;
    }
    return last->user;
}

/* ---- tokens ---- */

uint64_t identifier_cluster_id(const struct identifier *identifier)
{
    struct ms_raft_status status;

    return ms_status_page_read(identifier->status_page, false, &status) == MS_OK ? status.cluster_id
                                                                                 : 0;
}

/*
 * A token is extended once less than the TTL and one margin remain, so that every member learns of
 * the extension in time. The second margin is the time between two extensions.
 */
uint64_t identifier_expiry_ms(const struct identifier *identifier, uint64_t now_ms)
{
    if (identifier->token_lifetime_ms != 0) {
        return now_ms + identifier->token_lifetime_ms;
    }
    return now_ms + identifier->token_ttl_ms + 2 * ms_token_margin_ms(identifier->token_ttl_ms);
}

/* Returns the Unix time at which the token expires, or 0 if it has been revoked. */
static uint64_t find_expiry_ms(const struct identifier *identifier, const struct ms_auth *state,
                               const struct token_claims *claims)
{
    if (ms_auth_find_id(state, MS_AUTH_ADD_TOKEN_KEY, claims->key_id) == NULL ||
        ms_auth_find_id(state, MS_AUTH_ADD_USER, claims->user) == NULL) {
        return 0;
    }
    return MAX(claims->expires_ms, ms_token_page_expiry_ms(identifier->token_page, claims->id));
}

/* Extends a valid token if that is due. Returns the Unix time at which it is due next. */
static uint64_t extend(const struct identifier *identifier, uint64_t id, uint64_t expiry_ms,
                       uint64_t now_ms)
{
    const uint64_t lead_ms =
        identifier->token_ttl_ms + ms_token_margin_ms(identifier->token_ttl_ms);

    if (expiry_ms <= now_ms + lead_ms) {
        expiry_ms = identifier_expiry_ms(identifier, now_ms);
        ms_token_page_extend(identifier->token_page, id, expiry_ms);
    }
    return expiry_ms - lead_ms;
}

static bool is_authentic(const struct identifier *identifier, const struct ms_auth *state,
                         const struct token *token)
{
    const struct ms_auth_row *key =
        ms_auth_find_id(state, MS_AUTH_ADD_TOKEN_KEY, token->claims.key_id);

    return token->claims.cluster_id == identifier_cluster_id(identifier) &&
           token_is_signed_by(token, key->value.name.data);
}

/* Also sets *extend_at_ms if the token is valid. */
static struct identity identify_token(struct identifier *identifier, const struct ms_auth *state,
                                      struct ms_bytes text, uint64_t *extend_at_ms)
{
    const struct token_claims *cached =
        secret_cache_find(&identifier->tokens, text.data, text.len_bytes);
    const uint64_t now_ms = ms_clock_wall_ms();
    struct token token;
    uint64_t expiry_ms;

    if (cached != NULL) {
        token.claims = *cached;
    } else if (!token_parse(text, &token)) {
        return (struct identity){.code = MS_RESULT_INVALID_TOKEN};
    }
    expiry_ms = find_expiry_ms(identifier, state, &token.claims);
    if (expiry_ms <= now_ms || (cached == NULL && !is_authentic(identifier, state, &token))) {
        return (struct identity){.code = MS_RESULT_INVALID_TOKEN,
                                 .suggests_newer_state = token.claims.key_id >= state->next_id ||
                                                         token.claims.user >= state->next_id};
    }
    if (cached == NULL) {
        secret_cache_add(&identifier->tokens, text.data, text.len_bytes, &token.claims,
                         state->count);
    }
    /* A user without a role must not be able to fill the page, and so end the logins of others. */
    *extend_at_ms =
        identifier->token_lifetime_ms == 0 && ms_auth_has_any_role(state, token.claims.user)
            ? extend(identifier, token.claims.id, expiry_ms, now_ms)
            : expiry_ms;
    return (struct identity){.user = token.claims.user};
}

/* ---- certificates and passwords ---- */

static struct identity identify_certificate(const struct identifier *identifier,
                                            const struct ms_auth *state,
                                            const struct http_exchange *exchange)
{
    struct ms_bytes name = {0};
    const struct ms_auth_row *user;

    if (!identifier->ignores_certificates && (state->count > 0 || !identifier->has_caught_up)) {
        name = http_client_name(exchange);
    }
    if (name.len_bytes == 0) {
        return (struct identity){.code = MS_RESULT_NO_CREDENTIALS};
    }
    user = ms_auth_find(state, MS_AUTH_ADD_USER, name);
    if (user == NULL) {
        return (struct identity){.code = MS_RESULT_PERMISSION_DENIED,
                                 .suggests_newer_state = !identifier->has_caught_up};
    }
    return (struct identity){.user = (uint32_t)user->node.id};
}

static struct identity identify_password(const struct identifier *identifier,
                                         const struct ms_auth *state,
                                         struct http_exchange *exchange,
                                         const struct credentials *credentials)
{
    const struct password_attempt attempt = {.name = credentials->name,
                                             .password = credentials->password,
                                             .address = http_client_address(exchange)};
    const struct ms_auth_row *user = ms_auth_find(state, MS_AUTH_ADD_USER, attempt.name);

    if (state->is_enabled && user != NULL &&
        passwords_is_cached(identifier->passwords, &attempt, (uint32_t)user->node.id)) {
        return (struct identity){.user = (uint32_t)user->node.id};
    }
    return (struct identity){.code = MS_RESULT_WRONG_PASSWORD,
                             .suggests_newer_state = user != NULL || !identifier->has_caught_up};
}

/* ---- all kinds ---- */

struct identity identifier_identify(struct identifier *identifier, const struct ms_auth *state,
                                    struct http_exchange *exchange, uint32_t previous,
                                    struct credentials *credentials)
{
    const struct ms_bytes text = http_credentials(exchange);
    const bool is_known =
        previous != MS_USER_ANONYMOUS && ms_auth_find_id(state, MS_AUTH_ADD_USER, previous) != NULL;
    struct identity identity = {.code = MS_RESULT_WRONG_PASSWORD};
    uint64_t extend_at_ms = 0;

    if (text.len_bytes > 0 && (identity.user = recall(state, exchange, text)) != 0) {
        return (struct identity){.user = identity.user};
    }
    credentials_parse(text, credentials);
    /* Even the token of a known user is checked, because a busy stream must extend it. */
    if (credentials->kind == CREDENTIALS_TOKEN) {
        identity = identify_token(identifier, state, credentials->token, &extend_at_ms);
    } else if (credentials->kind == CREDENTIALS_PASSWORD && !is_known) {
        identity = identify_password(identifier, state, exchange, credentials);
    } else if (credentials->kind == CREDENTIALS_NONE && !is_known) {
        return identify_certificate(identifier, state, exchange);
    }
    if (identity.code == MS_RESULT_OK) {
        remember(exchange, text,
                 (struct remembered){.user = identity.user,
                                     .auth_index = state->index,
                                     .extend_at_ms = extend_at_ms});
    }
    if (is_known) {
        return (struct identity){.user = previous};
    }
    return identity;
}
