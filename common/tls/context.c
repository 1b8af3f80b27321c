/*
 * Parses the files in a TLS bundle, and configures an OpenSSL context with them.
 *
 * As in etcd, a revocation list is trusted without verification, because the operator installed it.
 */
#include "common/tls/context.h"

#include <openssl/err.h>
#include <openssl/pem.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>
#include <time.h>

#include "common/base/clock.h"
#include "common/base/text.h"
#include "common/tls/verify.h"

/*
 * A server names its CAs to help a client choose a certificate, but only up to this size. TLS has
 * space for 64 KiB of names, and some clients accept much less.
 */
#define CA_NAMES_BYTES_MAX 16384

/* The strength that OpenSSL's security level 1 requires. SHA-1 and MD5 have less. */
#define SIGNATURE_BITS_MIN 80

/* Size of a buffer for the OpenSSL names of all cipher suites that a setting can list. */
#define SUITES_BYTES (2 * MS_CONFIG_LIST_BYTES)

const char *ms_tls_take_error(void)
{
    const unsigned long error = ERR_peek_error();

    ERR_clear_error();
    switch (ERR_GET_LIB(error) == ERR_LIB_SSL ? ERR_GET_REASON(error) : 0) {
    case SSL_R_EE_KEY_TOO_SMALL:
    case SSL_R_CA_KEY_TOO_SMALL:
        return ms_tls_verify_error(X509_V_ERR_EE_KEY_TOO_SMALL);
    case SSL_R_CA_MD_TOO_WEAK:
        return ms_tls_verify_error(X509_V_ERR_CA_MD_TOO_WEAK);
    default:
        return ERR_reason_error_string(error);
    }
}

/* Reports that OpenSSL could not use a file of the bundle. Returns MS_EINVAL. */
static int file_error(const struct ms_tls_bundle *bundle, enum ms_tls_file file, struct ms_err *err)
{
    const char *reason = ms_tls_take_error();
    struct ms_bytes text = ms_bytes_of(bundle->files[file].data, bundle->files[file].len_bytes);

    if (file != MS_TLS_CRL && ms_text_begin(&text, "", NULL) != MS_OK) {
        reason = "it is in UTF-16 or DER, or is not text; save it as PEM in UTF-8";
    }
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

/*
 * Returns true if a PEM read failed only because it reached the end of the file. OpenSSL reports
 * the same if the file was cut off within the first line of a block.
 */
static bool is_end_of_pem(struct ms_tls_content file)
{
    static const char begin[] = "-----BEGIN";
    const uint8_t *newline = memrchr(file.data, '\n', file.len_bytes);
    const uint8_t *line = newline != NULL ? newline + 1 : file.data;
    const size_t line_bytes = (size_t)(file.data + file.len_bytes - line);

    if (ERR_GET_REASON(ERR_peek_last_error()) != PEM_R_NO_START_LINE ||
        (line_bytes > 0 && memcmp(line, begin, MIN(line_bytes, strlen(begin))) == 0)) {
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
    return ok && count > 0 && is_end_of_pem(bundle->files[file]) ? MS_OK
                                                                 : file_error(bundle, file, err);
}

/* A security callback that leaves all other decisions to OpenSSL's own, which is `original`. */
static int check_security(const SSL *ssl, const SSL_CTX *context, int operation, int bits, int nid,
                          void *other, void *original)
{
    return operation == SSL_SECOP_CA_KEY || operation == SSL_SECOP_CA_MD ||
           ((typeof(&check_security))original)(ssl, context, operation, bits, nid, other, NULL);
}

void ms_tls_allow_weak_chain(SSL_CTX *context)
{
    SSL_CTX_set0_security_ex_data(context, (void *)SSL_CTX_get_security_callback(context));
    SSL_CTX_set_security_callback(context, check_security);
}

bool ms_tls_has_weak_signature(const SSL_CTX *context, X509 *certificate)
{
    int bits = 0;

    return SSL_CTX_get_security_level(context) > 0 && X509_self_signed(certificate, 0) != 1 &&
           X509_get_signature_info(certificate, NULL, NULL, &bits, NULL) == 1 &&
           bits < SIGNATURE_BITS_MIN;
}

/*
 * Uses the first certificate as the node's certificate, and adds later certificates to its chain.
 */
static bool add_to_chain(SSL_CTX *context, X509 *certificate)
{
    if (SSL_CTX_get0_certificate(context) != NULL) {
        return SSL_CTX_add1_chain_cert(context, certificate) == 1;
    }
    if (ms_tls_has_weak_signature(context, certificate)) {
        ERR_raise(ERR_LIB_SSL, SSL_R_CA_MD_TOO_WEAK);
        return false;
    }
    if (SSL_CTX_use_certificate(context, certificate) != 1) {
        return false;
    }
    ms_tls_allow_weak_chain(context);
    return true;
}

static bool add_ca(SSL_CTX *context, X509 *certificate)
{
    return X509_STORE_add_cert(SSL_CTX_get_cert_store(context), certificate) == 1 &&
           SSL_CTX_add_client_CA(context, certificate) == 1;
}

static void limit_ca_names(SSL_CTX *context)
{
    const STACK_OF(X509_NAME) *names = SSL_CTX_get_client_CA_list(context);
    int len_bytes = 0;

    for (int i = 0; i < sk_X509_NAME_num(names); i++) {
        len_bytes += 2 + i2d_X509_NAME(sk_X509_NAME_value(names, i), NULL);
    }
    if (len_bytes > CA_NAMES_BYTES_MAX) {
        SSL_CTX_set_client_CA_list(context, NULL);
    }
}

EVP_PKEY *ms_tls_read_any_key(BIO *pem)
{
    unsigned char *der = NULL;
    EVP_PKEY *key = NULL;
    bool is_encrypted;
    long len_bytes;

    if (pem != NULL && BIO_reset(pem) >= 0 &&
        PEM_bytes_read_bio(&der, &len_bytes, NULL, PEM_STRING_EVP_PKEY, pem, reject_passphrase,
                           &is_encrypted) == 1) {
        const unsigned char *at = der;

        key = d2i_AutoPrivateKey(NULL, &at, len_bytes);
        OPENSSL_clear_free(der, (size_t)len_bytes);
    }
    return key;
}

/* Uses the private key for the certificate file `owner`. */
static int use_key(SSL_CTX *context, const struct ms_tls_bundle *bundle, enum ms_tls_file owner,
                   struct ms_err *err)
{
    const enum ms_tls_file file = owner == MS_TLS_CERT ? MS_TLS_KEY : MS_TLS_CLIENT_KEY;
    const char *path = bundle->settings->paths[file];
    BIO *pem = open_content(bundle, file);
    bool is_encrypted = false;
    EVP_PKEY *key =
        pem == NULL ? NULL : PEM_read_bio_PrivateKey(pem, NULL, reject_passphrase, &is_encrypted);
    int rc = MS_OK;

    key = key != NULL ? key : ms_tls_read_any_key(pem);
    if (is_encrypted) {
        rc = ms_err_set(err, MS_EINVAL, 0,
                        "TLS key %s is encrypted; passphrases are not supported, so provide an "
                        "unencrypted key",
                        path);
    } else if (key == NULL) {
        rc = file_error(bundle, file, err);
    } else if (SSL_CTX_use_PrivateKey(context, key) != 1 ||
               SSL_CTX_check_private_key(context) != 1) {
        rc = ms_err_set(err, MS_EINVAL, 0, "TLS key %s does not match certificate %s", path,
                        bundle->settings->paths[owner]);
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
    return ok && count > 0 && is_end_of_pem(content) ? MS_OK : file_error(bundle, MS_TLS_CRL, err);
}

/* Loads the CAs and revocation lists, or shares those of `accepting` if that is not NULL. */
static int use_trust(SSL_CTX *context, const struct ms_tls_bundle *bundle, SSL_CTX *accepting,
                     struct ms_err *err)
{
    if (accepting != NULL) {
        SSL_CTX_set1_cert_store(context, SSL_CTX_get_cert_store(accepting));
        return MS_OK;
    }
    MS_TRY(use_certificates(context, bundle, MS_TLS_CA, add_ca, err));
    limit_ca_names(context);
    if (bundle->files[MS_TLS_CRL].len_bytes == 0) {
        return MS_OK;
    }
    MS_TRY(use_crls(context, bundle, err));
    if (!ms_tls_mark_revoked_cas(SSL_CTX_get_cert_store(context))) {
        return file_error(bundle, MS_TLS_CRL, err);
    }
    return MS_OK;
}

static int verify_peer_certificate(SSL_CTX *context, const struct ms_tls_bundle *bundle,
                                   SSL_CTX *accepting, struct ms_err *err)
{
    const int if_missing =
        bundle->settings->allows_no_certificate != 0 ? 0 : SSL_VERIFY_FAIL_IF_NO_PEER_CERT;

    MS_TRY(use_trust(context, bundle, accepting, err));
    if (!ms_tls_allow_names(context, bundle->settings->allowed_names)) {
        return ms_err_set(err, MS_ENOMEM, 0, "cannot create a TLS context: out of memory");
    }
    SSL_CTX_set_verify(context, SSL_VERIFY_PEER | if_missing, NULL);
    SSL_CTX_set_cert_verify_callback(context, ms_tls_verify, NULL);
    /*
     * Disable session resumption. ms_tls_recheck_peer() needs the other side's certificate chain,
     * and a resumed session does not have that chain.
     */
    SSL_CTX_set_session_cache_mode(context, SSL_SESS_CACHE_OFF);
    SSL_CTX_set_options(context, SSL_OP_NO_TICKET);
    SSL_CTX_set_num_tickets(context, 0);
    return MS_OK;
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
                     enum ms_tls_verify verify, SSL_CTX *accepting, struct ms_err *err)
{
    const bool only_1_3 = bundle->settings->min_version == MS_TLS_1_3;
    const enum ms_tls_file own =
        accepting != NULL && bundle->files[MS_TLS_CLIENT_CERT].len_bytes > 0 ? MS_TLS_CLIENT_CERT
                                                                             : MS_TLS_CERT;
    const bool has_certificate = bundle->files[own].len_bytes > 0;

    SSL_CTX_set_min_proto_version(context, only_1_3 ? TLS1_3_VERSION : TLS1_2_VERSION);
    SSL_CTX_set_max_proto_version(context, bundle->settings->no_tls_1_3 ? TLS1_2_VERSION : 0);
    SSL_CTX_set_options(context, SSL_OP_NO_COMPRESSION | SSL_OP_NO_RENEGOTIATION |
                                     SSL_OP_CIPHER_SERVER_PREFERENCE);
    SSL_CTX_set_mode(context, SSL_MODE_RELEASE_BUFFERS);
    MS_TRY(use_cipher_suites(context, bundle->settings, err));
    if (has_certificate) {
        MS_TRY(use_certificates(context, bundle, own, add_to_chain, err));
        MS_TRY(use_key(context, bundle, own, err));
    }
    if (verify == MS_TLS_VERIFY_PEER && bundle->files[MS_TLS_CA].len_bytes > 0) {
        MS_TRY(verify_peer_certificate(context, bundle, accepting, err));
    }
    return MS_OK;
}

static int create(int bundle_fd, enum ms_tls_verify verify, SSL_CTX *accepting, SSL_CTX **out,
                  struct ms_err *err)
{
    struct ms_tls_bundle bundle;
    SSL_CTX *context;
    int rc;

    MS_TRY(ms_tls_bundle_map(bundle_fd, &bundle, err));
    ERR_clear_error();
    context = SSL_CTX_new(TLS_method());
    if (context == NULL) {
        const char *reason = ms_tls_take_error();

        rc = ms_err_set(err, MS_ENOMEM, 0, "cannot create a TLS context: %s",
                        reason != NULL ? reason : "out of memory");
    } else {
        rc = configure(context, &bundle, verify, accepting, err);
    }
    ms_tls_bundle_unmap(&bundle);
    if (rc != MS_OK) {
        SSL_CTX_free(context);
        return rc;
    }
    *out = context;
    return MS_OK;
}

int ms_tls_context_create(int bundle_fd, enum ms_tls_verify verify, SSL_CTX **out,
                          struct ms_err *err)
{
    return create(bundle_fd, verify, NULL, out, err);
}

int ms_tls_context_create_dialing(int bundle_fd, SSL_CTX *accepting, SSL_CTX **out,
                                  struct ms_err *err)
{
    return create(bundle_fd, MS_TLS_VERIFY_PEER, accepting, out, err);
}

const char *ms_tls_handshake_error(const SSL *connection)
{
    const long result = SSL_get_verify_result(connection);
    const char *reason = ms_tls_take_error();

    return result != X509_V_OK ? ms_tls_verify_error(result) : reason;
}

/* ---- expiry ---- */

/* Returns 0 if `time` is NULL or invalid. */
static int64_t to_unix_s(const ASN1_TIME *time)
{
    struct tm tm;

    return time != NULL && ASN1_TIME_to_tm(time, &tm) == 1 ? timegm(&tm) : 0;
}

static struct ms_tls_validity validity_of(const X509 *certificate)
{
    return (struct ms_tls_validity){.from_s = to_unix_s(X509_get0_notBefore(certificate)),
                                    .until_s = to_unix_s(X509_get0_notAfter(certificate))};
}

static void keep_first_to_expire(struct ms_tls_validity *first, struct ms_tls_validity other)
{
    if (other.until_s != 0 && (first->until_s == 0 || other.until_s < first->until_s)) {
        *first = other;
    }
}

X509 *ms_tls_find_issuer(const STACK_OF(X509) * candidates, X509 *certificate)
{
    X509 *found = NULL;

    for (int i = 0; i < sk_X509_num(candidates); i++) {
        X509 *ca = sk_X509_value(candidates, i);

        if (X509_NAME_cmp(X509_get_issuer_name(certificate), X509_get_subject_name(ca)) == 0 &&
            (found == NULL || validity_of(ca).until_s > validity_of(found).until_s) &&
            X509_verify(certificate, X509_get0_pubkey(ca)) == 1) {
            found = ca;
        }
    }
    ERR_clear_error();
    return found;
}

/* Follows the context's own chain to its end, which it returns. Stores the chain's validity. */
static X509 *follow_chain(SSL_CTX *context, struct ms_tls_validity *out)
{
    const int64_t now_s = (int64_t)(ms_clock_wall_ms() / 1000);
    X509 *next = SSL_CTX_get0_certificate(context);
    STACK_OF(X509) *others = NULL;
    X509 *end = NULL;
    int64_t from_s = 0;

    *out = (struct ms_tls_validity){0};
    SSL_CTX_get0_chain_certs(context, &others);
    /* The count ends the loop if two CAs have signed each other. */
    for (int i = 0; next != NULL && next != end && i <= MAX(sk_X509_num(others), 0); i++) {
        end = next;
        keep_first_to_expire(out, validity_of(end));
        from_s = MAX(from_s, validity_of(end).from_s);
        next = ms_tls_find_issuer(others, end);
    }
    out->changes_s = from_s > now_s ? from_s : 0;
    return end;
}

X509 *ms_tls_context_chain_end(SSL_CTX *context)
{
    struct ms_tls_validity unused;

    return follow_chain(context, &unused);
}

struct ms_tls_validity ms_tls_context_validity(SSL_CTX *context, enum ms_tls_file file)
{
    const STACK_OF(X509_OBJECT) *objects = X509_STORE_get0_objects(SSL_CTX_get_cert_store(context));
    const int64_t now_s = (int64_t)(ms_clock_wall_ms() / 1000);
    struct ms_tls_validity first = {0};
    struct ms_tls_validity last = {0};

    if (file == MS_TLS_CERT) {
        (void)follow_chain(context, &first);
    }
    for (int i = 0; i < sk_X509_OBJECT_num(objects); i++) {
        const X509 *ca = X509_OBJECT_get0_X509(sk_X509_OBJECT_value(objects, i));
        const X509_CRL *crl = X509_OBJECT_get0_X509_CRL(sk_X509_OBJECT_value(objects, i));

        if (file == MS_TLS_CA && ca != NULL) {
            const struct ms_tls_validity validity = validity_of(ca);

            last = last.until_s == 0 || validity.until_s > last.until_s ? validity : last;
            if (validity.until_s > now_s) {
                keep_first_to_expire(&first, validity);
            }
        } else if (file == MS_TLS_CRL && crl != NULL) {
            keep_first_to_expire(&first, (struct ms_tls_validity){
                                             .from_s = to_unix_s(X509_CRL_get0_lastUpdate(crl)),
                                             .until_s = to_unix_s(X509_CRL_get0_nextUpdate(crl))});
        }
    }
    if (first.until_s < last.until_s) {
        first.changes_s = first.until_s;
    }
    return first.until_s != 0 ? first : last;
}
