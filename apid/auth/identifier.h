/*
 * Finds the user that a request's credentials name, without waiting, and extends tokens that are in
 * use (common/status/token_page.h).
 *
 * Each connection remembers the last credentials that were accepted on it, so that its next request
 * costs one comparison. Any other credentials erase that memory. A client that shares a proxy's
 * connection therefore cannot use it to guess a password at full speed.
 */
#ifndef METASTORE_APID_AUTH_IDENTIFIER_H
#define METASTORE_APID_AUTH_IDENTIFIER_H

#include "apid/auth/credentials.h"
#include "apid/auth/passwords.h"
#include "apid/auth/secret_cache.h"
#include "common/status/status_page.h"
#include "common/status/token_page.h"

/* The owner sets the fields, whose pointers are borrowed, and initializes the cache. */
struct identifier {
    const struct passwords *passwords;
    const struct ms_status_page *status_page;
    struct ms_token_page *token_page;
    uint64_t token_ttl_ms;
    uint64_t token_lifetime_ms; /* see struct auth_options */
    bool ignores_certificates;
    /*
     * True once this process has seen an up-to-date auth state. Before that, storaged might still
     * be replaying the log entries that add the users and enable authentication.
     */
    bool has_caught_up;
    struct secret_cache tokens; /* the tokens whose signatures have been verified */
};

/* The user that a request's credentials identify in this member's copy of the auth state. */
struct identity {
    enum ms_result_code code; /* MS_RESULT_OK if `user` is valid */
    uint32_t user;
    /*
     * True if this member's copy of the auth state may be out of date, for example because the
     * token names a user that is newer than the copy. Authentication might then be enabled even if
     * the copy says that it is disabled.
     */
    bool suggests_newer_state;
};

/*
 * Identifies the user who sent a request. `previous` is the user identified earlier for the same
 * request or stream, or 0. If that user still exists, it is returned even if the token has expired.
 *
 * A password that has not been verified before is reported as wrong. After any failure,
 * *credentials holds what the client sent.
 */
struct identity identifier_identify(struct identifier *identifier, const struct ms_auth *state,
                                    struct http_exchange *exchange, uint32_t previous,
                                    struct credentials *credentials);

/* Notes on the request's connection that its HTTP Basic credentials are those of `user`. */
void identifier_remember_password(struct http_exchange *exchange, uint32_t user);

/* Returns the ID of this member's cluster, or 0 if it is not known. */
uint64_t identifier_cluster_id(const struct identifier *identifier);

/* Returns the Unix time at which a token expires that is issued or extended at now_ms. */
uint64_t identifier_expiry_ms(const struct identifier *identifier, uint64_t now_ms);

#endif
