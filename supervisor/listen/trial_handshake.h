/*
 * Tests a set of TLS files with handshakes in memory, before the files are put into service.
 */
#ifndef METASTORE_SUPERVISOR_LISTEN_TRIAL_HANDSHAKE_H
#define METASTORE_SUPERVISOR_LISTEN_TRIAL_HANDSHAKE_H

#include <openssl/ssl.h>

#include "common/base/err.h"
#include "common/tls/bundle.h"

enum trial_check {
    TRIAL_CERTIFICATE, /* A TLS 1.3 client that trusts the certificate's CA can connect. */
    TRIAL_TLS_1_2,     /* So can a TLS 1.2 client, if that version is allowed. */
    TRIAL_HOST,        /* The certificate is valid for a host that the node advertises. */
    TRIAL_CLIENT_HOST, /* So is a separate peer client certificate, if it needs to be. */
    TRIAL_TRUST,       /* Two peers with these files accept each other. */
    TRIAL_STRENGTH,    /* The certificate file has no weak CA. */
    TRIAL_ISSUER,      /* The certificate's issuer is in its own file or in the CA file. */
    TRIAL_CAS,         /* The CA file has a usable certificate. */
    TRIAL_CHECK_COUNT,
};

/* The result of each check. The status of a check that has passed or does not apply is MS_OK. */
struct trial {
    struct ms_err results[TRIAL_CHECK_COUNT];
    /* True if the certificate file has no intermediate CA. The next one may then lack it too. */
    bool lacks_intermediate;
};

/*
 * Runs all checks on the contexts (common/tls/context.h) of a bundle with these settings. `dialing`
 * is NULL for the files of the client API. May be called from any thread.
 */
void trial_handshake_run(const struct ms_tls_settings *settings, SSL_CTX *accepting,
                         SSL_CTX *dialing, struct trial *out);

/*
 * Returns the first check that the `next` files fail and the `current` ones pass, or NULL. No
 * certificate is worse than a current one that is unusable, so only TRIAL_CAS counts then.
 */
const struct ms_err *trial_handshake_regression(const struct trial *current,
                                                const struct trial *next);

#endif
