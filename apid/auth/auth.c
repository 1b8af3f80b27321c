#include "apid/auth/auth.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "apid/auth/identifier.h"

/* Interval at which the calls that wait for a password hash are checked for their deadlines. */
#define EXPIRE_INTERVAL_MS 100

/*
 * Additional time for which a login may wait for its password to be verified. After a restart, all
 * clients may log in at once, and etcd lets them wait too.
 */
#define LOGIN_WAIT_MS 30000

static_assert(MS_AUTH_PUBLIC_KEY_BYTES == crypto_sign_PUBLICKEYBYTES, "tokens use Ed25519");

struct auth {
    struct auth_options options;
    struct passwords *passwords;
    struct ms_queue waiting; /* the calls whose password job is pending */
    struct ms_instant expire_at;
    uint8_t public_key[crypto_sign_PUBLICKEYBYTES];
    uint8_t secret_key[crypto_sign_SECRETKEYBYTES];
    struct identifier identifier;
};

/* ---- admitting without waiting ---- */

/* Trusts the request's connection if `user`, who has been authenticated, has a role, and counts it
 * for the user's tenant. */
static void trust(struct store *store, struct http_exchange *exchange, uint32_t user)
{
    const struct ms_auth *state = store_auth(store);

    if (state->tenants != NULL && user != MS_USER_ANONYMOUS) {
        http_set_group(exchange, store_tenant_id(store, user));
    }
    if (user != MS_USER_ANONYMOUS && !http_is_trusted(exchange) &&
        ms_auth_has_any_role(state, user)) {
        http_trust(exchange);
    }
}

void auth_trust_early(struct auth *auth, struct http_exchange *exchange)
{
    const struct ms_auth *state = store_auth(auth->options.store);
    struct credentials credentials;

    credentials_parse(http_credentials(exchange), &credentials);
    if (state != NULL && credentials.kind != CREDENTIALS_PASSWORD) {
        trust(
            auth->options.store, exchange,
            identifier_identify(&auth->identifier, state, exchange, MS_USER_ANONYMOUS, &credentials)
                .user);
    }
}

bool auth_admit_now(struct auth *auth, struct http_exchange *exchange, uint32_t gate,
                    const struct ms_auth_request *request, uint32_t *user)
{
    const struct ms_auth *state = store_auth(auth->options.store);
    struct credentials credentials;
    struct store_result denial;
    struct identity identity;

    if (!gate_serves(store_gate(auth->options.store, gate))) {
        return false;
    }
    if (request == NULL || state == NULL) {
        return request == NULL;
    }
    identity = identifier_identify(&auth->identifier, state, exchange, *user, &credentials);
    *user = identity.user;
    trust(auth->options.store, exchange, identity.user);
    if (!state->is_enabled) {
        return !identity.suggests_newer_state;
    }
    return identity.code == MS_RESULT_OK &&
           store_authorize(auth->options.store, identity.user, request, &denial);
}

static uint32_t identify_again(void *ctx, struct http_exchange *exchange, uint32_t user)
{
    struct auth *auth = ctx;
    const struct ms_auth *state = store_auth(auth->options.store);
    struct credentials credentials;
    const struct identity identity =
        identifier_identify(&auth->identifier, state, exchange, user, &credentials);

    trust(auth->options.store, exchange, identity.user);
    return identity.code == MS_RESULT_OK ? identity.user : user;
}

/* ---- steps shared by all calls ---- */

/*
 * Records an unfinished login as a failure in the metrics and the audit log. Otherwise, an attacker
 * could guess passwords unnoticed: a correct, cached password is accepted at once, so the attacker
 * could simply abandon every login that has to wait.
 */
static void record_incomplete_login(struct auth_call *call)
{
    const struct credentials *credentials = &call->credentials;
    struct ms_audit_record record = {0};

    call->is_recorded = true;
    ms_metrics_add(call->auth->options.metrics, MS_METRIC_AUTH_FAILURES, 1);
    if (call->origin == NULL) {
        return;
    }
    if (credentials->kind == CREDENTIALS_PASSWORD) {
        audit_set_user(call->origin, credentials->name.data, credentials->name.len_bytes);
    }
    ms_audit_set_outcome(&record, MS_AUDIT_DENIED, "login not completed");
    audit_write(call->origin, &record);
}

static void fail_with_status(struct auth_call *call, enum store_status status)
{
    if (call->has_failed_password && !call->is_recorded) {
        record_incomplete_login(call);
    }
    call->done(call->ctx, &(struct store_result){.status = status});
}

static void reject(const struct auth_call *call, enum ms_result_code code)
{
    if (code != MS_RESULT_PERMISSION_DENIED && code != MS_RESULT_AUTH_DISABLED) {
        ms_metrics_add(call->auth->options.metrics, MS_METRIC_AUTH_FAILURES, 1);
    }
    call->done(call->ctx, &(struct store_result){.status = STORE_OK, .code = code});
}

static void succeed(const struct auth_call *call, const char *text)
{
    call->done(call->ctx, &(struct store_result){.status = STORE_OK,
                                                 .body = (const uint8_t *)text,
                                                 .body_bytes = strlen(text)});
}

static void on_synced(void *ctx, const struct store_result *result)
{
    struct auth_call *call = ctx;

    call->pending = NULL;
    call->has_synced = true;
    call->sync_status = result->status;
    if (result->status == STORE_OK && !call->barrier.serializable) {
        call->auth->identifier.has_caught_up = true;
        store_set_caught_up(call->auth->options.store);
    }
    if (store_auth(call->auth->options.store) == NULL) {
        fail_with_status(call, STORE_CLOSED);
    } else if (result->status != STORE_OK && call->is_linearizable) {
        call->done(call->ctx, result);
    } else {
        call->resume(call);
    }
}

/*
 * Brings the auth state up to date, and then calls `resume`. During an outage, only waits until the
 * local state is available, so that operators can still log in to a cluster that has lost its
 * quorum.
 */
static void sync_state(struct auth_call *call, void (*resume)(struct auth_call *call))
{
    struct store *store = call->auth->options.store;
    const bool is_in_outage = store_has_fault(store) && gate_serves(store_gate(store, call->gate));

    call->resume = resume;
    call->barrier = (struct store_read_request){
        .call = {.done = on_synced,
                 .ctx = call,
                 .deadline = call->deadline,
                 .waits_for_leader = call->waits_for_leader && call->is_linearizable},
        .serializable = is_in_outage && !call->is_linearizable};
    call->pending = &call->barrier.call;
    store_read(store, &call->barrier);
}

static void on_password_done(struct password_job *job, int rc)
{
    struct auth_call *call = MS_CONTAINER_OF(job, struct auth_call, job);

    ms_queue_remove(&call->waiting);
    if (rc == MS_ENOMEM) {
        fail_with_status(call, STORE_BUSY);
        return;
    }
    call->has_failed_password = rc != MS_OK;
    call->user = rc == MS_OK ? job->user : MS_USER_ANONYMOUS;
    if (rc == MS_OK && call->credentials.kind == CREDENTIALS_PASSWORD) {
        identifier_remember_password(call->exchange, call->user);
    }
    call->resume(call);
}

/* Verifies call->job.attempt, sets call->user if the password is correct, and calls `resume`. */
static void verify_password(struct auth_call *call, void (*resume)(struct auth_call *call))
{
    call->resume = resume;
    call->job.done = on_password_done;
    if (passwords_verify(call->auth->passwords, &call->job) == MS_OK) {
        ms_queue_append(&call->auth->waiting, &call->waiting);
    } else {
        fail_with_status(call, STORE_BUSY);
    }
}

/* ---- admitting a request ---- */

/*
 * Starts verifying the call's HTTP Basic credentials. Returns false if the call has none or needs
 * none, or if they have already failed verification and the user's password has not changed since.
 */
static bool try_password(struct auth_call *call, const struct ms_auth *state,
                         void (*resume)(struct auth_call *call))
{
    const struct ms_auth_row *user;

    if (call->credentials.kind != CREDENTIALS_PASSWORD || call->auth->options.rejects_passwords) {
        return false;
    }
    user = ms_auth_find(state, MS_AUTH_ADD_USER, call->credentials.name);
    if (!state->is_enabled && (!call->is_long_lived || user == NULL)) {
        return false;
    }
    if (call->has_failed_password && (user == NULL || user->node.id == call->job.user)) {
        return false;
    }
    call->job.attempt = (struct password_attempt){.name = call->credentials.name,
                                                  .password = call->credentials.password,
                                                  .address = http_client_address(call->exchange)};
    verify_password(call, resume);
    return true;
}

/*
 * Returns true if this member's auth state may be too old to recognize the credentials, and an
 * outage prevents updating it. The client must then not be told that its credentials are wrong,
 * because another member might accept them.
 */
static bool is_state_too_old(const struct auth_call *call, const struct ms_auth *state,
                             const struct identity *identity)
{
    if (!identity->suggests_newer_state ||
        (!call->barrier.serializable && call->sync_status == STORE_OK)) {
        return false;
    }
    return identity->code == MS_RESULT_INVALID_TOKEN ||
           (identity->code == MS_RESULT_WRONG_PASSWORD && !state->is_enabled &&
            !call->auth->identifier.has_caught_up);
}

static void admit(struct auth_call *call);

/* Handles a call that needs a newer auth state, which is unavailable because of `status`. */
static void wait_or_fail(struct auth_call *call, enum store_status status)
{
    if (status == STORE_NO_LEADER && call->waits_for_leader && !call->is_linearizable) {
        call->is_linearizable = true;
        sync_state(call, admit);
    } else {
        fail_with_status(call, status);
    }
}

/* Returns true if the gate serves the call now. Otherwise fails the call, or makes it wait. */
static bool pass_gate(struct auth_call *call)
{
    struct store *store = call->auth->options.store;
    const struct gate_decision decision = store_gate(store, call->gate);

    if (decision.rejects != GATE_OPEN) {
        fail_with_status(call, store_status_of_gate(decision));
    } else if (decision.delays != GATE_OPEN && !call->has_synced) {
        sync_state(call, admit);
    } else if (decision.delays != GATE_OPEN) {
        wait_or_fail(call, call->barrier.serializable ? STORE_NO_LEADER : call->sync_status);
    }
    return gate_serves(decision);
}

static void admit(struct auth_call *call)
{
    struct store *store = call->auth->options.store;
    const struct ms_auth *state = store_auth(store);
    struct store_result denial;
    struct identity identity;
    bool is_permitted;

    if (!pass_gate(call)) {
        return;
    }
    if (call->is_public) {
        succeed(call, "");
        return;
    }
    if (!call->has_synced && (state == NULL || call->is_linearizable)) {
        sync_state(call, admit);
        return;
    }
    identity = identifier_identify(&call->auth->identifier, state, call->exchange, call->user,
                                   &call->credentials);
    call->user = identity.user;
    trust(call->auth->options.store, call->exchange, identity.user);
    if (identity.code != MS_RESULT_OK && try_password(call, state, admit)) {
        return;
    }
    is_permitted = store_authorize(store, identity.user, &call->request, &denial);
    if (!call->has_synced && (!is_permitted || identity.suggests_newer_state)) {
        sync_state(call, admit);
    } else if (is_state_too_old(call, state, &identity)) {
        wait_or_fail(call, STORE_NO_LEADER);
    } else if (is_permitted) {
        succeed(call, "");
    } else if (identity.code != MS_RESULT_NO_CREDENTIALS && call->sync_status != STORE_OK) {
        wait_or_fail(call, call->sync_status); /* A newer state might permit the request. */
    } else if (identity.code != MS_RESULT_OK) {
        reject(call, identity.code);
    } else {
        call->done(call->ctx, &denial);
    }
}

void auth_admit(struct auth *auth, struct auth_call *call)
{
    call->auth = auth;
    admit(call);
}

/* ---- logging in ---- */

static void issue_token(struct auth_call *call);

static void on_key_added(void *ctx, const struct store_result *result)
{
    struct auth_call *call = ctx;

    call->pending = NULL;
    if (result->status != STORE_OK || result->code != MS_RESULT_OK) {
        call->done(call->ctx, result);
    } else {
        issue_token(call);
    }
}

/*
 * Adds the public key that verifies this node's tokens to the replicated auth state, and then
 * issues the token.
 */
static void add_key(struct auth_call *call, struct ms_bytes public_key)
{
    ms_auth_change_encode(
        &(struct ms_auth_change){.action = MS_AUTH_ADD_TOKEN_KEY, .name = public_key},
        call->change);
    call->proposal = (struct store_proposal){.call = {.done = on_key_added,
                                                      .ctx = call,
                                                      .deadline = call->deadline,
                                                      .waits_for_leader = call->waits_for_leader},
                                             .command = {.kind = MS_COMMAND_AUTH,
                                                         .user = MS_USER_SYSTEM,
                                                         .body = call->change,
                                                         .body_bytes = sizeof(call->change)}};
    call->pending = &call->proposal.call;
    store_propose(call->auth->options.store, &call->proposal);
}

static void issue_token(struct auth_call *call)
{
    const struct auth *auth = call->auth;
    const struct ms_bytes public_key = {auth->public_key, sizeof(auth->public_key)};
    const struct ms_auth_row *key =
        ms_auth_find(store_auth(auth->options.store), MS_AUTH_ADD_TOKEN_KEY, public_key);
    const uint64_t cluster_id = identifier_cluster_id(&auth->identifier);
    char text[TOKEN_TEXT_BYTES];

    trust(auth->options.store, call->exchange, call->user);
    if (call->user == MS_USER_ANONYMOUS) {
        reject(call, MS_RESULT_WRONG_PASSWORD);
    } else if (key == NULL) {
        add_key(call, public_key);
    } else if (cluster_id == 0) {
        fail_with_status(call, STORE_CLOSED);
    } else {
        token_sign(&(struct token_claims){.cluster_id = cluster_id,
                                          .key_id = (uint32_t)key->node.id,
                                          .user = call->user,
                                          .expires_ms = identifier_expiry_ms(&auth->identifier,
                                                                             ms_clock_wall_ms())},
                   auth->secret_key, text);
        succeed(call, text);
    }
}

static void check_login(struct auth_call *call)
{
    const struct ms_auth *state = store_auth(call->auth->options.store);
    const struct password_attempt *attempt = &call->job.attempt;

    if (!state->is_enabled) {
        reject(call, MS_RESULT_AUTH_DISABLED);
    } else if (attempt->name.len_bytes == 0 || attempt->name.len_bytes > MS_AUTH_NAME_BYTES_MAX ||
               attempt->password.len_bytes > MS_PASSWORD_BYTES_MAX ||
               call->auth->options.rejects_passwords) {
        reject(call, MS_RESULT_WRONG_PASSWORD);
    } else {
        call->deadline = ms_clock_add_ms(call->deadline, LOGIN_WAIT_MS);
        verify_password(call, issue_token);
    }
}

void auth_login(struct auth *auth, struct auth_call *call, struct ms_bytes name,
                struct ms_bytes password)
{
    call->auth = auth;
    call->job.attempt = (struct password_attempt){
        .name = name, .password = password, .address = http_client_address(call->exchange)};
    sync_state(call, check_login);
}

/* ---- hashing a new password ---- */

static void return_hash(struct auth_call *call)
{
    succeed(call, call->job.hash);
}

void auth_hash_password(struct auth *auth, struct auth_call *call, struct ms_bytes password)
{
    call->auth = auth;
    call->resume = return_hash;
    call->job = (struct password_job){.done = on_password_done, .attempt.password = password};
    ms_queue_append(&auth->waiting, &call->waiting);
    passwords_hash(auth->passwords, &call->job);
}

/* ---- identities for the audit log ---- */

struct audit_origin *auth_create_origin(struct audit *audit, struct http_exchange *exchange,
                                        const char *api, const char *method)
{
    struct audit_origin *origin = http_alloc(exchange, sizeof(*origin));
    const struct ms_bytes name = http_client_name(exchange);

    *origin = (struct audit_origin){.audit = audit,
                                    .api = api,
                                    .method = method,
                                    .certificate_bytes = name.len_bytes,
                                    .is_untrusted = http_is_limited(exchange)};
    origin->is_unix = http_client_process(exchange, &origin->process);
    http_client_socket_address(exchange, &origin->address.any);
    if (name.len_bytes > 0) {
        memcpy(origin->certificate, name.data, MIN(name.len_bytes, sizeof(origin->certificate)));
    }
    return origin;
}

void auth_name_user(const struct auth *auth, uint32_t user, struct audit_origin *origin)
{
    const struct ms_auth *state = origin != NULL ? store_auth(auth->options.store) : NULL;
    const struct ms_auth_row *row =
        state != NULL ? ms_auth_find_id(state, MS_AUTH_ADD_USER, user) : NULL;

    if (row != NULL) {
        audit_set_user(origin, row->value.name.data, row->value.name.len_bytes);
        origin->is_untrusted = origin->is_untrusted && !ms_auth_has_any_role(state, user);
    }
}

void auth_name_caller(const struct auth_call *call, const struct store_result *result,
                      struct audit_origin *origin)
{
    const struct credentials *credentials = &call->credentials;

    if (origin != NULL && result->code == MS_RESULT_WRONG_PASSWORD &&
        credentials->kind == CREDENTIALS_PASSWORD) {
        audit_set_user(origin, credentials->name.data, credentials->name.len_bytes);
    } else {
        auth_name_user(call->auth, call->user, origin);
    }
}

/* ---- lifecycle and event loop ---- */

void auth_cancel(struct auth_call *call)
{
    if (call->pending != NULL) {
        store_cancel(call->pending);
        call->pending = NULL;
        if (call->has_failed_password) {
            record_incomplete_login(call);
        }
    } else if (ms_queue_is_linked(&call->waiting)) {
        ms_queue_remove(&call->waiting);
        passwords_cancel(call->auth->passwords, &call->job);
        if (call->resume != return_hash) {
            record_incomplete_login(call);
        }
    }
}

/* Fails the calls that have waited for the password thread until their deadline. */
static void expire(struct auth *auth, struct ms_instant now)
{
    struct ms_queue unvisited;
    struct auth_call *call;

    ms_queue_init(&unvisited);
    ms_queue_append_all(&unvisited, &auth->waiting);
    while ((call = MS_QUEUE_FIRST(&unvisited, struct auth_call, waiting)) != NULL) {
        ms_queue_remove(&call->waiting);
        ms_queue_append(&auth->waiting, &call->waiting);
        if (call->deadline.ns <= now.ns) {
            auth_cancel(call);
            fail_with_status(call, STORE_BUSY);
        }
    }
}

void auth_pump(struct auth *auth, struct ms_instant now)
{
    if (!ms_queue_is_empty(&auth->waiting) && auth->expire_at.ns <= now.ns) {
        auth->expire_at = ms_clock_add_ms(now, EXPIRE_INTERVAL_MS);
        expire(auth, now);
    }
    passwords_pump(auth->passwords, store_auth(auth->options.store), now);
}

int auth_next_due_ms(const struct auth *auth, struct ms_instant now)
{
    const int due_ms = passwords_next_due_ms(auth->passwords, now);

    return !ms_queue_is_empty(&auth->waiting) && (due_ms < 0 || due_ms > EXPIRE_INTERVAL_MS)
               ? EXPIRE_INTERVAL_MS
               : due_ms;
}

int auth_create(const struct auth_options *options, struct auth **out, struct ms_err *err)
{
    struct auth *auth = sodium_init() >= 0 ? calloc(1, sizeof(*auth)) : NULL;
    int rc;

    if (auth == NULL) {
        return ms_err_set(err, MS_ENOMEM, 0, "out of memory while setting up authentication");
    }
    rc = passwords_create(options->http, options->bcrypt_cost, options->password_threads,
                          &auth->passwords, err);
    if (rc != MS_OK) {
        free(auth);
        return rc;
    }
    auth->options = *options;
    ms_queue_init(&auth->waiting);
    auth->identifier.passwords = auth->passwords;
    auth->identifier.status_page = options->status_page;
    auth->identifier.token_page = options->token_page;
    auth->identifier.token_ttl_ms = options->token_ttl_ms;
    auth->identifier.token_lifetime_ms = options->token_lifetime_ms;
    auth->identifier.ignores_certificates = options->ignores_certificates;
    secret_cache_init(&auth->identifier.tokens);
    static_assert(MS_TOKEN_KEY_SEED_BYTES == crypto_sign_SEEDBYTES, "a seed for Ed25519");
    /* This cannot fail. */
    (void)crypto_sign_seed_keypair(auth->public_key, auth->secret_key, options->key_seed);
    store_set_identify(options->store, identify_again, auth);
    *out = auth;
    return MS_OK;
}

void auth_destroy(struct auth *auth)
{
    if (auth != NULL) {
        passwords_destroy(auth->passwords);
        secret_cache_fini(&auth->identifier.tokens);
        sodium_memzero(auth->secret_key, sizeof(auth->secret_key));
        free(auth);
    }
}
