#include "supervisor/listen/trial_handshake.h"

#include <openssl/err.h>

#include "common/config/peer_url.h"
#include "common/tls/context.h"
#include "common/tls/names.h"
#include "common/tls/verify.h"

#define SECURITY_BITS_MIN 112 /* The strength of RSA with 2048 bits. */

/* Returns true if a handshake has failed. A side that has finished still reads, to get an alert. */
static bool step_fails(SSL *side)
{
    char byte;

    return SSL_get_error(side, SSL_read(side, &byte, 1)) != SSL_ERROR_WANT_READ;
}

/* Connects two sessions, which may be NULL, and frees them. Returns NULL, or why that failed. */
static const char *take_and_connect(SSL *client, SSL *server)
{
    enum {
        ROUNDS = 4
    }; /* TLS 1.2 needs three, and TLS 1.3 with a retried hello as many. */
    BIO *to_client = BIO_new(BIO_s_mem());
    BIO *to_server = BIO_new(BIO_s_mem());
    const char *reason = "out of memory";

    if (client != NULL && server != NULL && to_client != NULL && to_server != NULL) {
        const SSL *failed = NULL;

        /* Each session takes one reference to each BIO. */
        for (int i = 0; i < 2; i++) {
            (void)BIO_up_ref(to_client);
            (void)BIO_up_ref(to_server);
        }
        SSL_set_bio(client, to_client, to_server);
        SSL_set_bio(server, to_server, to_client);
        SSL_set_connect_state(client);
        SSL_set_accept_state(server);
        for (int i = 0; failed == NULL && i < ROUNDS; i++) {
            failed = step_fails(client) ? client : step_fails(server) ? server : NULL;
        }
        reason = failed != NULL ? ms_tls_handshake_error(failed) : NULL;
        if (reason == NULL && (failed != NULL || !SSL_is_init_finished(server))) {
            reason = "the handshake did not finish";
        }
    }
    SSL_free(client);
    SSL_free(server);
    BIO_free(to_client);
    BIO_free(to_server);
    return reason;
}

/* Connects without a certificate, as a client that trusts the end of the server's own chain. */
static const char *connect_as_client(SSL_CTX *server_context, int version)
{
    SSL_CTX *context = SSL_CTX_new(TLS_client_method());
    SSL *server = SSL_new(server_context);
    SSL *client = NULL;

    if (context != NULL && server != NULL && SSL_CTX_set_max_proto_version(context, version) == 1 &&
        X509_STORE_add_cert(SSL_CTX_get_cert_store(context),
                            ms_tls_context_chain_end(server_context)) == 1) {
        SSL_CTX_set_verify(context, SSL_VERIFY_PEER, NULL);
        SSL_CTX_set_cert_verify_callback(context, ms_tls_verify, NULL);
        SSL_set_verify(server, SSL_get_verify_mode(server) & SSL_VERIFY_PEER, NULL);
        client = SSL_new(context);
    }
    SSL_CTX_free(context);
    return take_and_connect(client, server);
}

static bool is_valid_for_any(X509 *certificate, const char *urls)
{
    struct ms_peer_url url;
    bool has_url = false;

    while (ms_peer_urls_next(&urls, &url)) {
        if (ms_tls_is_valid_for(certificate, url.host)) {
            return true;
        }
        has_url = true;
    }
    return !has_url;
}

/* Returns true if members with these settings would accept the certificate as this member's. */
static bool identifies_member(const struct ms_tls_settings *settings, X509 *certificate)
{
    return settings->skips_host_check != 0 || is_valid_for_any(certificate, settings->own_urls) ||
           (!ms_tls_names_a_host(certificate) && settings->allowed_names[0] != '\0');
}

static void report(struct ms_err *result, const char *path, const char *test, const char *reason)
{
    if (reason != NULL) {
        (void)ms_err_set(result, MS_EINVAL, 0, "TLS certificate %s fails a test %s: %s", path, test,
                         reason);
    }
}

/* Checks the certificates that follow the node's own. `cas` is the content of the CA file. */
static void check_chain(const char *path, SSL_CTX *context, const STACK_OF(X509) * cas,
                        struct trial *out)
{
    X509 *certificate = SSL_CTX_get0_certificate(context);
    SSL_CTX *strict = SSL_CTX_new(TLS_method());
    STACK_OF(X509) *chain = NULL;
    X509 *issuer;
    bool is_weak;

    SSL_CTX_get0_chain_certs(context, &chain);
    is_weak = strict != NULL && SSL_CTX_set1_chain(strict, chain) != 1;
    for (int i = 0; !is_weak && i < sk_X509_num(chain); i++) {
        is_weak = ms_tls_has_weak_signature(context, sk_X509_value(chain, i));
    }
    if (is_weak) {
        (void)ms_err_set(
            &out->results[TRIAL_STRENGTH], MS_EINVAL, 0,
            "TLS certificate %s is followed by a CA with a weak key or signature; delete that CA from the file, or reissue it if the chain needs it",
            path);
    }
    SSL_CTX_free(strict);
    issuer = ms_tls_find_issuer(chain, certificate);
    out->lacks_intermediate = issuer == NULL || X509_self_signed(issuer, 1) == 1;
    if (issuer == NULL && X509_self_signed(certificate, 1) != 1 &&
        ms_tls_find_issuer(cas, certificate) == NULL) {
        (void)ms_err_set(
            &out->results[TRIAL_ISSUER], MS_EINVAL, 0,
            "TLS certificate %s is no longer followed by the CA that signed it; append that CA to the file",
            path);
    }
    ERR_clear_error();
}

/* Returns true if `cas` has a valid and strong certificate, other than `ignored` or NULL. */
static bool has_usable_ca(const STACK_OF(X509) * cas, const X509 *ignored)
{
    for (int i = 0; i < sk_X509_num(cas); i++) {
        const X509 *ca = sk_X509_value(cas, i);

        if (X509_cmp_timeframe(NULL, X509_get0_notBefore(ca), X509_get0_notAfter(ca)) == 0 &&
            EVP_PKEY_get_security_bits(X509_get0_pubkey(ca)) >= SECURITY_BITS_MIN &&
            (ignored == NULL || X509_cmp(ca, ignored) != 0)) {
            return true;
        }
    }
    return false;
}

/* Runs the checks that need no handshake, because they stand for clients that are not known. */
static void check_files(const struct ms_tls_settings *settings, SSL_CTX *context, struct trial *out)
{
    STACK_OF(X509) *cas = X509_STORE_get1_all_certs(SSL_CTX_get_cert_store(context));
    X509 *own = SSL_CTX_get0_certificate(context);
    /* Peers may share one certificate, and so may everyone if it is self-signed. */
    const bool may_trust_own = settings->is_for_peers != 0 || X509_self_signed(own, 1) == 1;

    if (sk_X509_num(cas) > 0 && !has_usable_ca(cas, may_trust_own ? NULL : own)) {
        (void)ms_err_set(
            &out->results[TRIAL_CAS], MS_EINVAL, 0,
            "every CA in TLS CA file %s has expired, is not yet valid, has a weak key or is the node's own certificate; add a valid one",
            settings->paths[MS_TLS_CA]);
    }
    check_chain(settings->paths[MS_TLS_CERT], context, cas, out);
    sk_X509_pop_free(cas, X509_free);
}

void trial_handshake_run(const struct ms_tls_settings *settings, SSL_CTX *accepting,
                         SSL_CTX *dialing, struct trial *out)
{
    struct ms_err *results = out->results;
    const char *path = settings->paths[MS_TLS_CERT];
    const char *client_path = settings->paths[MS_TLS_CLIENT_CERT];

    *out = (struct trial){0};
    if (path[0] == '\0' || settings->allows_any_certificate != 0) {
        return;
    }
    report(&results[TRIAL_CERTIFICATE], path, "handshake",
           connect_as_client(accepting, TLS1_3_VERSION));
    if (settings->min_version != MS_TLS_1_3 && results[TRIAL_CERTIFICATE].status == MS_OK) {
        report(&results[TRIAL_TLS_1_2], path,
               "handshake with TLS 1.2, which needs a cipher suite for the type of the key, and "
               "the key usage digitalSignature for ECDSA",
               connect_as_client(accepting, TLS1_2_VERSION));
    }
    if (!is_valid_for_any(SSL_CTX_get0_certificate(accepting), settings->own_urls)) {
        (void)ms_err_set(&results[TRIAL_HOST], MS_EINVAL, 0,
                         "TLS certificate %s is not valid for the host in %s; reissue it with that "
                         "host as a subject alternative name",
                         path, settings->own_urls);
    }
    if (client_path[0] != '\0' && !identifies_member(settings, SSL_CTX_get0_certificate(dialing))) {
        (void)ms_err_set(
            &results[TRIAL_CLIENT_HOST], MS_EINVAL, 0,
            "TLS client certificate %s is not valid for the host in %s; add that host, "
            "or set --peer-tls-allowed-names if the certificate has no host at all",
            client_path, settings->own_urls);
    }
    if (dialing != NULL) {
        report(&results[TRIAL_TRUST], client_path[0] != '\0' ? client_path : path,
               "handshake between two members with this node's files",
               take_and_connect(SSL_new(dialing), SSL_new(accepting)));
    }
    check_files(settings, accepting, out);
}

const struct ms_err *trial_handshake_regression(const struct trial *current,
                                                const struct trial *next)
{
    const bool is_usable = current->results[TRIAL_CERTIFICATE].status == MS_OK;

    for (int check = is_usable ? 0 : TRIAL_CAS; check < TRIAL_CHECK_COUNT; check++) {
        if (next->results[check].status != MS_OK && current->results[check].status == MS_OK &&
            (check != TRIAL_ISSUER || !current->lacks_intermediate)) {
            return &next->results[check];
        }
    }
    return NULL;
}
