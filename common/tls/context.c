/*
 * Parses the files in a TLS bundle, and configures an OpenSSL context with them.
 *
 * As in etcd, a revocation list is trusted without verification, because the operator installed it.
 *
 * This file does its own check for revoked certificates. OpenSSL's check would reject every client
 * if a list is out of date or a CA has no list, and it cannot recheck an established connection.
 */
#include "common/tls/context.h"

#include <openssl/err.h>
#include <openssl/pem.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

/* Size of a buffer for the OpenSSL names of all cipher suites that a setting can list. */
#define SUITES_BYTES (2 * MS_CONFIG_LIST_BYTES)

/* Returns the reason for OpenSSL's oldest queued error, or NULL, and clears the error queue. */
static const char *take_error_reason(void)
{
    const char *reason = ERR_reason_error_string(ERR_peek_error());

    ERR_clear_error();
    return reason;
}

/* Reports that OpenSSL could not use a file of the bundle. Returns MS_EINVAL. */
static int file_error(const struct ms_tls_bundle *bundle, enum ms_tls_file file, struct ms_err *err)
{
    const char *reason = take_error_reason();

    return ms_err_set(err, MS_EINVAL, 0, "cannot load %s %s: %s", ms_tls_file_name(file),
                      bundle->settings->paths[file], reason != NULL ? reason : "invalid format");
}

/* ---- certificates and the key ---- */

static BIO *open_content(const struct ms_tls_bundle *bundle, enum ms_tls_file file)
{
    return BIO_new_mem_buf(bundle->files[file].data, (int)bundle->files[file].len_bytes);
}

/*
 * Passphrase callback that marks the PEM data as encrypted and then fails. By default, OpenSSL
 * would block the process with a prompt on the terminal.
 */
static int reject_passphrase(char *buf, int capacity_bytes, int writing, void *is_encrypted)
{
    (void)buf;
    (void)capacity_bytes;
    (void)writing;
    *(bool *)is_encrypted = true;
    return -1;
}

/* Returns true if a PEM read failed only because it reached the end of the input. */
static bool is_end_of_pem(void)
{
    if (ERR_GET_REASON(ERR_peek_last_error()) != PEM_R_NO_START_LINE) {
        return false;
    }
    ERR_clear_error();
    return true;
}

/* Calls `use` for every certificate in a file, which must contain at least one. */
static int use_certificates(SSL_CTX *context, const struct ms_tls_bundle *bundle,
                            enum ms_tls_file file, bool (*use)(SSL_CTX *context, X509 *certificate),
                            struct ms_err *err)
{
    BIO *pem = open_content(bundle, file);
    bool is_encrypted;
    X509 *certificate;
    size_t count = 0;
    bool ok = pem != NULL;

    while (ok && (certificate =
                      PEM_read_bio_X509_AUX(pem, NULL, reject_passphrase, &is_encrypted)) != NULL) {
        ok = use(context, certificate);
        X509_free(certificate);
        count++;
    }
    BIO_free(pem);
    return ok && count > 0 && is_end_of_pem() ? MS_OK : file_error(bundle, file, err);
}

/*
 * Uses the first certificate as the node's certificate, and adds later certificates to its chain.
 */
static bool add_to_chain(SSL_CTX *context, X509 *certificate)
{
    return SSL_CTX_get0_certificate(context) == NULL
               ? SSL_CTX_use_certificate(context, certificate) == 1
               : SSL_CTX_add1_chain_cert(context, certificate) == 1;
}

static bool add_ca(SSL_CTX *context, X509 *certificate)
{
    return X509_STORE_add_cert(SSL_CTX_get_cert_store(context), certificate) == 1 &&
           SSL_CTX_add_client_CA(context, certificate) == 1;
}

static int use_key(SSL_CTX *context, const struct ms_tls_bundle *bundle, struct ms_err *err)
{
    const char *path = bundle->settings->paths[MS_TLS_KEY];
    BIO *pem = open_content(bundle, MS_TLS_KEY);
    bool is_encrypted = false;
    EVP_PKEY *key =
        pem == NULL ? NULL : PEM_read_bio_PrivateKey(pem, NULL, reject_passphrase, &is_encrypted);
    int rc = MS_OK;

    if (is_encrypted) {
        rc = ms_err_set(err, MS_EINVAL, 0,
                        "TLS key %s is encrypted; passphrases are not supported, so provide an "
                        "unencrypted key",
                        path);
    } else if (key == NULL) {
        rc = file_error(bundle, MS_TLS_KEY, err);
    } else if (SSL_CTX_use_PrivateKey(context, key) != 1 ||
               SSL_CTX_check_private_key(context) != 1) {
        rc = ms_err_set(err, MS_EINVAL, 0, "TLS key %s does not match certificate %s", path,
                        bundle->settings->paths[MS_TLS_CERT]);
    }
    ERR_clear_error();
    EVP_PKEY_free(key);
    BIO_free(pem);
    return rc;
}

/* ---- revocation ---- */

/* Adds a revocation list to the context's store, and releases the caller's reference to it. */
static bool take_crl(SSL_CTX *context, X509_CRL *crl)
{
    const bool ok = X509_STORE_add_crl(SSL_CTX_get_cert_store(context), crl) == 1;

    X509_CRL_free(crl);
    return ok;
}

static int use_crls(SSL_CTX *context, const struct ms_tls_bundle *bundle, struct ms_err *err)
{
    const struct ms_tls_content content = bundle->files[MS_TLS_CRL];
    const uint8_t *der_end = content.data;
    X509_CRL *crl = d2i_X509_CRL(NULL, &der_end, (long)content.len_bytes);
    bool is_encrypted;
    size_t count = 0;
    BIO *pem;
    bool ok;

    if (crl != NULL) {
        /*
         * Reject any data after the revocation list. That data could be a second revocation list,
         * which would otherwise be silently ignored.
         */
        ok = take_crl(context, crl) && der_end == content.data + content.len_bytes;
        return ok ? MS_OK : file_error(bundle, MS_TLS_CRL, err);
    }
    ERR_clear_error();
    pem = open_content(bundle, MS_TLS_CRL);
    ok = pem != NULL;
    while (ok && (crl = PEM_read_bio_X509_CRL(pem, NULL, reject_passphrase, &is_encrypted))) {
        ok = take_crl(context, crl);
        count++;
    }
    BIO_free(pem);
    return ok && count > 0 && is_end_of_pem() ? MS_OK : file_error(bundle, MS_TLS_CRL, err);
}

static bool is_revoked(X509_STORE *store, X509 *certificate)
{
    const STACK_OF(X509_OBJECT) *objects = X509_STORE_get0_objects(store);

    for (int i = 0; i < sk_X509_OBJECT_num(objects); i++) {
        X509_CRL *crl = X509_OBJECT_get0_X509_CRL(sk_X509_OBJECT_value(objects, i));
        X509_REVOKED *entry;

        if (crl != NULL && X509_CRL_get0_by_cert(crl, &entry, certificate) == 1) {
            return true;
        }
    }
    return false;
}

/* OpenSSL calls this function for each certificate in the chain of the other side. */
static int verify_not_revoked(int is_valid, X509_STORE_CTX *check)
{
    if (is_valid &&
        is_revoked(X509_STORE_CTX_get0_store(check), X509_STORE_CTX_get_current_cert(check))) {
        X509_STORE_CTX_set_error(check, X509_V_ERR_CERT_REVOKED);
        return 0;
    }
    return is_valid;
}

/* Returns true if the store has a CA with the certificate's name and public key. */
static bool is_trust_anchor(X509_STORE *store, const X509 *certificate)
{
    const STACK_OF(X509_OBJECT) *objects = X509_STORE_get0_objects(store);

    for (int i = 0; i < sk_X509_OBJECT_num(objects); i++) {
        const X509 *ca = X509_OBJECT_get0_X509(sk_X509_OBJECT_value(objects, i));

        if (ca != NULL && X509_subject_name_cmp(ca, certificate) == 0 &&
            EVP_PKEY_eq(X509_get0_pubkey(ca), X509_get0_pubkey(certificate)) == 1) {
            return true;
        }
    }
    return false;
}

const char *ms_tls_recheck_peer(SSL_CTX *context, const SSL *connection)
{
    X509_STORE *store = SSL_CTX_get_cert_store(context);
    const STACK_OF(X509) *chain = SSL_get0_verified_chain(connection);
    const int mode = SSL_CTX_get_verify_mode(context);
    bool is_anchored = false;

    if (mode == SSL_VERIFY_NONE || ((mode & SSL_VERIFY_FAIL_IF_NO_PEER_CERT) == 0 &&
                                    SSL_get0_peer_certificate(connection) == NULL)) {
        return NULL;
    }
    for (int i = 0; i < sk_X509_num(chain); i++) {
        if (is_revoked(store, sk_X509_value(chain, i))) {
            return X509_verify_cert_error_string(X509_V_ERR_CERT_REVOKED);
        }
        is_anchored = is_anchored || is_trust_anchor(store, sk_X509_value(chain, i));
    }
    return is_anchored ? NULL : "no certificate from a trusted CA";
}

static int verify_peer_certificate(SSL_CTX *context, const struct ms_tls_bundle *bundle,
                                   struct ms_err *err)
{
    const int if_missing =
        bundle->settings->allows_no_certificate != 0 ? 0 : SSL_VERIFY_FAIL_IF_NO_PEER_CERT;
    int rc = use_certificates(context, bundle, MS_TLS_CA, add_ca, err);

    if (rc == MS_OK && bundle->files[MS_TLS_CRL].len_bytes > 0) {
        rc = use_crls(context, bundle, err);
    }
    X509_VERIFY_PARAM_set_flags(SSL_CTX_get0_param(context), X509_V_FLAG_PARTIAL_CHAIN);
    SSL_CTX_set_verify(context, SSL_VERIFY_PEER | if_missing, verify_not_revoked);
    /*
     * Disable session resumption. ms_tls_recheck_peer() needs the other side's certificate chain,
     * and a resumed session does not have that chain.
     */
    SSL_CTX_set_session_cache_mode(context, SSL_SESS_CACHE_OFF);
    SSL_CTX_set_options(context, SSL_OP_NO_TICKET);
    SSL_CTX_set_num_tickets(context, 0);
    return rc;
}

/* ---- cipher suites ---- */

static bool is_named(const char *known, const char *name, size_t name_bytes)
{
    return known != NULL && strlen(known) == name_bytes && memcmp(known, name, name_bytes) == 0;
}

/* Returns the context's cipher suite that has this IANA or OpenSSL name, or NULL. */
static const SSL_CIPHER *find_suite(const SSL_CTX *context, const char *name, size_t name_bytes)
{
    const STACK_OF(SSL_CIPHER) *suites = SSL_CTX_get_ciphers(context);

    for (int i = 0; i < sk_SSL_CIPHER_num(suites); i++) {
        const SSL_CIPHER *suite = sk_SSL_CIPHER_value(suites, i);

        if (is_named(SSL_CIPHER_standard_name(suite), name, name_bytes) ||
            is_named(SSL_CIPHER_get_name(suite), name, name_bytes)) {
            return suite;
        }
    }
    return NULL;
}

/*
 * Restricts the context to the configured cipher suites. Each suite belongs to one TLS version. If
 * no suite is configured for a version, that version keeps OpenSSL's defaults. This function
 * rejects unknown suite names, which OpenSSL would silently ignore.
 */
static int use_cipher_suites(SSL_CTX *context, const struct ms_tls_settings *settings,
                             struct ms_err *err)
{
    char for_1_2[SUITES_BYTES] = "";
    char for_1_3[SUITES_BYTES] = "";

    for (const char *name = settings->cipher_suites; *name != '\0'; name += strspn(name, ", ")) {
        const size_t name_bytes = strcspn(name, ", ");
        const SSL_CIPHER *suite = find_suite(context, name, name_bytes);
        char *list;

        if (suite == NULL) {
            return ms_err_set(
                err, MS_EINVAL, 0,
                "unknown or insecure TLS cipher suite \"%.*s\"; run \"openssl ciphers "
                "-stdname\" to list the valid names",
                (int)name_bytes, name);
        }
        list = SSL_CIPHER_get_kx_nid(suite) == NID_kx_any ? for_1_3 : for_1_2;
        if (list == for_1_2 && settings->min_version == MS_TLS_1_3) {
            return ms_err_set(err, MS_EINVAL, 0,
                              "TLS cipher suite %.*s cannot be used, because the minimum version "
                              "is TLS 1.3",
                              (int)name_bytes, name);
        }
        (void)snprintf(list + strlen(list), SUITES_BYTES - strlen(list), "%s%s",
                       list[0] != '\0' ? ":" : "", SSL_CIPHER_get_name(suite));
        name += name_bytes;
    }
    if ((for_1_2[0] != '\0' && SSL_CTX_set_cipher_list(context, for_1_2) != 1) ||
        (for_1_3[0] != '\0' && SSL_CTX_set_ciphersuites(context, for_1_3) != 1)) {
        ERR_clear_error();
        return ms_err_set(err, MS_EINVAL, 0, "OpenSSL rejected the TLS cipher suites %s",
                          settings->cipher_suites);
    }
    return MS_OK;
}

/* ---- the context ---- */

static int configure(SSL_CTX *context, const struct ms_tls_bundle *bundle,
                     enum ms_tls_verify verify, struct ms_err *err)
{
    const bool only_1_3 = bundle->settings->min_version == MS_TLS_1_3;
    const bool has_certificate = bundle->files[MS_TLS_CERT].len_bytes > 0;
    int rc;

    SSL_CTX_set_min_proto_version(context, only_1_3 ? TLS1_3_VERSION : TLS1_2_VERSION);
    SSL_CTX_set_options(context, SSL_OP_NO_COMPRESSION | SSL_OP_NO_RENEGOTIATION |
                                     SSL_OP_CIPHER_SERVER_PREFERENCE);
    SSL_CTX_set_mode(context, SSL_MODE_RELEASE_BUFFERS);
    rc = use_cipher_suites(context, bundle->settings, err);
    if (rc == MS_OK && has_certificate) {
        rc = use_certificates(context, bundle, MS_TLS_CERT, add_to_chain, err);
    }
    if (rc == MS_OK && has_certificate) {
        rc = use_key(context, bundle, err);
    }
    if (rc == MS_OK && verify == MS_TLS_VERIFY_PEER && bundle->files[MS_TLS_CA].len_bytes > 0) {
        rc = verify_peer_certificate(context, bundle, err);
    }
    return rc;
}

int ms_tls_context_create(int bundle_fd, enum ms_tls_verify verify, SSL_CTX **out,
                          struct ms_err *err)
{
    struct ms_tls_bundle bundle;
    SSL_CTX *context;
    int rc = ms_tls_bundle_map(bundle_fd, &bundle, err);

    if (rc != MS_OK) {
        return rc;
    }
    ERR_clear_error();
    context = SSL_CTX_new(TLS_method());
    if (context == NULL) {
        const char *reason = take_error_reason();

        rc = ms_err_set(err, MS_ENOMEM, 0, "cannot create a TLS context: %s",
                        reason != NULL ? reason : "out of memory");
    } else {
        rc = configure(context, &bundle, verify, err);
    }
    ms_tls_bundle_unmap(&bundle);
    if (rc != MS_OK) {
        SSL_CTX_free(context);
        return rc;
    }
    *out = context;
    return MS_OK;
}

const char *ms_tls_handshake_error(const SSL *connection)
{
    const long result = SSL_get_verify_result(connection);
    const char *reason = take_error_reason();

    return result != X509_V_OK ? X509_verify_cert_error_string(result) : reason;
}

/* ---- expiry ---- */

/*
 * Replaces *first with the validity period from `from` to `until` if that period ends before *first
 * does. Does nothing if `until` is NULL.
 */
static void keep_first_to_expire(struct ms_tls_validity *first, const ASN1_TIME *from,
                                 const ASN1_TIME *until)
{
    struct tm from_tm;
    struct tm until_tm;

    if (until != NULL && ASN1_TIME_to_tm(from, &from_tm) == 1 &&
        ASN1_TIME_to_tm(until, &until_tm) == 1 &&
        (first->until_s == 0 || timegm(&until_tm) < first->until_s)) {
        *first = (struct ms_tls_validity){.from_s = timegm(&from_tm), .until_s = timegm(&until_tm)};
    }
}

static void keep_first_certificate(struct ms_tls_validity *first, const X509 *certificate)
{
    if (certificate != NULL) {
        keep_first_to_expire(first, X509_get0_notBefore(certificate),
                             X509_get0_notAfter(certificate));
    }
}

struct ms_tls_validity ms_tls_context_validity(SSL_CTX *context, enum ms_tls_file file)
{
    const STACK_OF(X509_OBJECT) *objects = X509_STORE_get0_objects(SSL_CTX_get_cert_store(context));
    struct ms_tls_validity first = {0};
    STACK_OF(X509) *chain = NULL;

    if (file == MS_TLS_CERT) {
        keep_first_certificate(&first, SSL_CTX_get0_certificate(context));
        SSL_CTX_get0_chain_certs(context, &chain);
        for (int i = 0; i < sk_X509_num(chain); i++) {
            keep_first_certificate(&first, sk_X509_value(chain, i));
        }
    }
    for (int i = 0; i < sk_X509_OBJECT_num(objects); i++) {
        const X509_OBJECT *object = sk_X509_OBJECT_value(objects, i);
        const X509_CRL *crl = X509_OBJECT_get0_X509_CRL(object);

        if (file == MS_TLS_CA) {
            keep_first_certificate(&first, X509_OBJECT_get0_X509(object));
        } else if (file == MS_TLS_CRL && crl != NULL) {
            keep_first_to_expire(&first, X509_CRL_get0_lastUpdate(crl),
                                 X509_CRL_get0_nextUpdate(crl));
        }
    }
    return first;
}
