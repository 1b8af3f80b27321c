/*
 * Authentication: determines which user sent a request. Every API front end passes each request
 * through auth_admit_now() or auth_admit() before it does anything else. Both first ask the gate
 * (apid/store/gate.h), because a member that may not serve may not know the users either.
 *
 * The user is taken from a token or from HTTP Basic credentials. Without either, it is the common
 * name of the client certificate. While authentication is disabled, no request is rejected.
 *
 * This member's copy of the users and roles can lag behind the cluster. It may, for example, lack a
 * user that was just added. Before rejecting a request, this module therefore updates the copy and
 * checks the request again. The update is skipped during an outage.
 */
#ifndef METASTORE_APID_AUTH_AUTH_H
#define METASTORE_APID_AUTH_AUTH_H

#include "apid/auth/credentials.h"
#include "apid/auth/passwords.h"
#include "apid/http/http.h"
#include "apid/store/store.h"
#include "common/status/token_page.h"

struct auth;

struct auth_options {
    struct store *store;
    struct http_server *http;
    struct ms_metrics *metrics;
    const struct ms_status_page *status_page;
    struct ms_token_page *token_page;
    const uint8_t *key_seed;    /* MS_TOKEN_KEY_SEED_BYTES that determine the signing key */
    uint64_t token_ttl_ms;      /* time for which a token may be idle */
    uint64_t token_lifetime_ms; /* if not 0, replaces token_ttl_ms, and use extends no token */
    size_t password_threads;    /* see passwords_create() */
    uint32_t bcrypt_cost;       /* cost of new password hashes, or 0 to use Argon2id */
    bool rejects_passwords;     /* every password counts as wrong */
    bool ignores_certificates;  /* a client certificate does not identify a user */
};

/*
 * State of one asynchronous call into this module. The caller allocates the struct, sets the public
 * fields and zeroes the rest. The struct must not be moved or freed until `done` is called or the
 * call is canceled.
 */
struct auth_call {
    /*
     * Completion callback. It runs once, possibly before the function that started the call
     * returns. The call has succeeded if the result's status is STORE_OK and its code is
     * MS_RESULT_OK.
     */
    store_done *done;
    void *ctx;
    struct ms_instant deadline;
    struct http_exchange *exchange;
    /*
     * Identifies the client in the "login not completed" audit record. If NULL, that record is not
     * written. Before auth_login(), the caller must store the client's claimed user name in it.
     */
    struct audit_origin *origin;
    struct ms_auth_request request; /* for auth_admit(): what the user must be permitted to do */
    uint32_t gate;  /* for auth_admit(): the kind of call, as a set of enum gate_call */
    bool is_public; /* for auth_admit(): the call needs no user, and must only pass the gate */
    /*
     * If true, auth_admit() first waits until this member has applied all committed changes. It
     * then fails if the cluster has no quorum.
     */
    bool is_linearizable;
    bool waits_for_leader; /* see struct store_call; applies only to the steps that need a leader */
    /*
     * True for a watch, or a call that waits. auth_admit() then verifies a password even while
     * authentication is disabled, so that the call can continue if it is enabled.
     */
    bool is_long_lived;
    /* The user's ID, as for *user in auth_admit_now(). It is set even if permission is denied. */
    uint32_t user;
    bool is_recorded; /* true if the call was already counted as a failed login */
    /* The remaining fields are private. */
    struct auth *auth;
    void (*resume)(struct auth_call *call); /* the step that follows the pending store call */
    bool has_synced;
    enum store_status sync_status; /* the reason why the auth state could not be updated, if any */
    bool has_failed_password;      /* true if `job` has found the password to be wrong */
    struct store_call *pending;
    struct ms_queue_node waiting; /* linked while `job` is pending */
    struct password_job job;
    struct credentials credentials;
    uint8_t change[MS_AUTH_CHANGE_HEADER_BYTES + MS_AUTH_PUBLIC_KEY_BYTES];
    union {
        struct store_read_request barrier;
        struct store_proposal proposal;
    };
};

/*
 * Creates the authentication module and its key for signing tokens. `options` is copied. Returns
 * MS_ENOMEM if allocation fails.
 */
int auth_create(const struct auth_options *options, struct auth **out, struct ms_err *err);

/* Frees the module. Pending calls never complete. Accepts NULL. */
void auth_destroy(struct auth *auth);

/*
 * Returns true if the request's user can be identified without waiting and is permitted to perform
 * `request`, and the gate serves a call of the kind `gate`. `request` is NULL if no user is needed.
 * If the result is false, the caller must call auth_admit() to learn the outcome.
 *
 * *user is set to the user's ID. On entry, *user is 0, or the ID from an earlier message of the
 * same stream. That ID is reused as long as it is valid, so a stream keeps working after its token
 * has expired.
 */
bool auth_admit_now(struct auth *auth, struct http_exchange *exchange, uint32_t gate,
                    const struct ms_auth_request *request, uint32_t *user);

/*
 * Calls http_trust() if the request's token or certificate identifies a user who has a role, as
 * admitting the request would. A password is ignored, because this check is not throttled.
 */
void auth_trust_early(struct auth *auth, struct http_exchange *exchange);

/*
 * Like auth_admit_now(), but waits if necessary. A rejection has one of the codes
 * MS_RESULT_NO_CREDENTIALS, MS_RESULT_INVALID_TOKEN, MS_RESULT_WRONG_PASSWORD and
 * MS_RESULT_PERMISSION_DENIED.
 */
void auth_admit(struct auth *auth, struct auth_call *call);

/*
 * Verifies a password and issues a token, which is the body of the result. The name and the
 * password are borrowed until the call ends. Fails with MS_RESULT_WRONG_PASSWORD or
 * MS_RESULT_AUTH_DISABLED.
 */
void auth_login(struct auth *auth, struct auth_call *call, struct ms_bytes name,
                struct ms_bytes password);

/*
 * Hashes `password`, which can be up to MS_PASSWORD_BYTES_MAX bytes long and must stay valid until
 * the call ends. The hash is returned as the body of the result, and its memory belongs to `call`.
 */
void auth_hash_password(struct auth *auth, struct auth_call *call, struct ms_bytes password);

/*
 * Creates the audit log's description of where a request came from, with no user set. The result is
 * valid until the request ends. `api` and `method` must be static strings.
 */
struct audit_origin *auth_create_origin(struct audit *audit, struct http_exchange *exchange,
                                        const char *api, const char *method);

/* Puts the name of an identified user into `origin`. Does nothing if `origin` is NULL. */
void auth_name_user(const struct auth *auth, uint32_t user, struct audit_origin *origin);

/*
 * Puts the name of the user that auth_admit() identified into `origin`, which may be NULL. If the
 * password was wrong, uses the name that the client tried to log in with.
 */
void auth_name_caller(const struct auth_call *call, const struct store_result *result,
                      struct audit_origin *origin);

/*
 * Cancels a call without running its callback. Does nothing if the call is not pending. If the
 * call's password has not been accepted yet, the call is counted and audited as a failed login.
 */
void auth_cancel(struct auth_call *call);

/* Continues the calls that wait for a password hash. Call it once per event loop iteration. */
void auth_pump(struct auth *auth, struct ms_instant now);

/* Returns the milliseconds until auth_pump() has work to do, or -1 if it has none. */
int auth_next_due_ms(const struct auth *auth, struct ms_instant now);

#endif
