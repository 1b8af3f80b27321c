/*
 * OpenSSL validates a chain, but this file chooses it. OpenSSL alone would follow the first issuer
 * with a matching name and never try another. It would then fail if two CAs share a name, or if a
 * cross-signed certificate leads to a root that is not trusted.
 *
 * Chains are chosen by name only. OpenSSL checks their signatures from the trusted end, so an
 * unknown client cannot make the node compute with a key of the client's choice.
 *
 * This file also checks for revoked certificates. OpenSSL's check would reject every client if a
 * list is out of date or a CA has no list.
 */
#include "common/tls/verify.h"

#include <openssl/err.h>
#include <openssl/x509v3.h>

#include "common/tls/names.h"

#define CHAIN_MAX 16 /* Certificates in one chain. */
#define TRIES_MAX 32 /* Issuers that are tried for one certificate and its chain. */

/* A serial number of at least this size is random, so no two CAs have issued it. */
#define UNIQUE_SERIAL_BYTES 8

struct search {
    X509_STORE_CTX *check; /* The request. It receives the valid chain. */
    bool is_client;        /* True if the certificate belongs to the side that dialed. */
    int tries_left;
    int error; /* The best explanation so far of why no chain is valid. */
    int count;
    X509 *chain[CHAIN_MAX];  /* Starts with the other side's own certificate. */
    X509 *copies[CHAIN_MAX]; /* What OpenSSL gets for each element; see copy_for_openssl(). */
};

/* ---- revocation ---- */

static bool is_revoked(X509_STORE *store, X509 *certificate)
{
    const STACK_OF(X509_OBJECT) *objects = X509_STORE_get0_objects(store);
    const ASN1_INTEGER *serial = X509_get0_serialNumber(certificate);

    for (int i = 0; i < sk_X509_OBJECT_num(objects); i++) {
        X509_CRL *crl = X509_OBJECT_get0_X509_CRL(sk_X509_OBJECT_value(objects, i));
        X509_REVOKED *entry;

        /* etcd ignores the issuer, so one list may serve for the certificates of several CAs. */
        if (crl != NULL && (ASN1_STRING_length(serial) >= UNIQUE_SERIAL_BYTES
                                ? X509_CRL_get0_by_serial(crl, &entry, serial)
                                : X509_CRL_get0_by_cert(crl, &entry, certificate)) == 1) {
            return true;
        }
    }
    return false;
}

static bool has_revoked(X509_STORE *store, const STACK_OF(X509) * certificates)
{
    for (int i = 0; i < sk_X509_num(certificates); i++) {
        if (is_revoked(store, sk_X509_value(certificates, i))) {
            return true;
        }
    }
    return false;
}

static bool names_as_issuer(const X509 *certificate, const X509 *issuer)
{
    return X509_NAME_cmp(X509_get_issuer_name(certificate), X509_get_subject_name(issuer)) == 0;
}

static bool is_marked(X509 *ca)
{
    return X509_check_trust(ca, X509_TRUST_DEFAULT, 0) == X509_TRUST_REJECTED;
}

/* Marks a CA and its descendants with OpenSSL's own attribute for a rejected certificate. */
static bool mark(const STACK_OF(X509_OBJECT) * objects, X509 *ca)
{
    bool ok = X509_add1_reject_object(ca, OBJ_nid2obj(NID_anyExtendedKeyUsage)) == 1;

    for (int i = 0; ok && i < sk_X509_OBJECT_num(objects); i++) {
        X509 *child = X509_OBJECT_get0_X509(sk_X509_OBJECT_value(objects, i));

        if (child != NULL && names_as_issuer(child, ca) && !is_marked(child) &&
            X509_self_signed(child, 1) != 1 && X509_verify(child, X509_get0_pubkey(ca)) == 1) {
            ok = mark(objects, child);
        }
    }
    return ok;
}

bool ms_tls_mark_revoked_cas(X509_STORE *store)
{
    const STACK_OF(X509_OBJECT) *objects = X509_STORE_get0_objects(store);
    bool ok = true;

    for (int i = 0; ok && i < sk_X509_OBJECT_num(objects); i++) {
        X509 *ca = X509_OBJECT_get0_X509(sk_X509_OBJECT_value(objects, i));

        ok = ca == NULL || !is_revoked(store, ca) || mark(objects, ca);
    }
    ERR_clear_error();
    return ok;
}

/* ---- one chain ---- */

/*
 * Returns a new reference to chain[at], or NULL. OpenSSL takes a certificate that has its issuer's
 * name for a root, and ends the chain there. Such a certificate is therefore replaced by a copy
 * without the issuer's name. on_error() checks the signature of the original.
 */
static X509 *copy_for_openssl(const struct search *search, int at)
{
    X509 *certificate = search->chain[at];
    X509_NAME *empty;
    X509 *copy;

    if (at == search->count - 1 || X509_self_signed(certificate, 0) != 1) {
        return X509_up_ref(certificate) == 1 ? certificate : NULL;
    }
    empty = X509_NAME_new();
    copy = X509_dup(certificate);
    if (empty == NULL || copy == NULL || X509_set_issuer_name(copy, empty) != 1) {
        X509_free(copy);
        copy = NULL;
    }
    X509_NAME_free(empty);
    return copy;
}

/* Makes OpenSSL follow the chosen chain, whatever its key identifiers say. */
static int is_next_in_chain(X509_STORE_CTX *validation, X509 *certificate, X509 *issuer)
{
    const struct search *search = X509_STORE_CTX_get_app_data(validation);

    for (int i = 0; i + 1 < search->count; i++) {
        if (search->copies[i] == certificate && search->copies[i + 1] == issuer) {
            return 1;
        }
    }
    return 0;
}

/* OpenSSL's verify callback. Returns 1 to continue despite an error. */
static int on_error(int is_valid, X509_STORE_CTX *validation)
{
    const struct search *search = X509_STORE_CTX_get_app_data(validation);
    const int at = X509_STORE_CTX_get_error_depth(validation);

    if (is_valid) {
        return 1;
    }
    switch (X509_STORE_CTX_get_error(validation)) {
    case X509_V_ERR_CERT_SIGNATURE_FAILURE:
        return at + 1 < search->count && search->copies[at] != search->chain[at] &&
               X509_verify(search->chain[at], X509_get0_pubkey(search->chain[at + 1])) == 1;
    case X509_V_ERR_PERMITTED_VIOLATION:
    case X509_V_ERR_EXCLUDED_VIOLATION:
        return at == 0; /* OpenSSL takes any common name for a host. validate() checks the leaf. */
    default:
        return 0;
    }
}

/* Lets OpenSSL check signatures, times, key sizes and constraints. Returns an X509_V_* code. */
static int validate_with_openssl(struct search *search)
{
    X509_STORE *hooks = X509_STORE_new();
    X509_STORE_CTX *validation = X509_STORE_CTX_new();
    STACK_OF(X509) *trusted = sk_X509_new_null();
    STACK_OF(X509) *untrusted = sk_X509_new_null();
    bool ok = hooks != NULL && validation != NULL && trusted != NULL && untrusted != NULL;
    int error = X509_V_ERR_OUT_OF_MEM;

    for (int i = 0; i < search->count; i++) {
        search->copies[i] = copy_for_openssl(search, i);
        ok = ok && search->copies[i] != NULL &&
             sk_X509_push(i == search->count - 1 ? trusted : untrusted, search->copies[i]) > 0;
    }
    if (ok) {
        X509_STORE_set_check_issued(hooks, is_next_in_chain);
        X509_STORE_set_verify_cb(hooks, on_error);
        ok = X509_STORE_CTX_init(validation, hooks, search->copies[0], untrusted) == 1 &&
             X509_STORE_CTX_set_app_data(validation, search) == 1 &&
             X509_VERIFY_PARAM_add0_policy(X509_STORE_CTX_get0_param(validation),
                                           OBJ_nid2obj(NID_any_policy)) == 1;
    }
    if (ok) {
        X509_VERIFY_PARAM *wanted = X509_STORE_CTX_get0_param(search->check);
        X509_VERIFY_PARAM *param = X509_STORE_CTX_get0_param(validation);

        X509_STORE_CTX_set0_trusted_stack(validation, trusted);
        X509_VERIFY_PARAM_set_auth_level(param, X509_VERIFY_PARAM_get_auth_level(wanted));
        X509_VERIFY_PARAM_set_flags(param, X509_VERIFY_PARAM_get_flags(wanted) |
                                               X509_V_FLAG_PARTIAL_CHAIN |
                                               X509_V_FLAG_POLICY_CHECK);
        X509_VERIFY_PARAM_set_trust(param, search->is_client ? X509_TRUST_SSL_CLIENT
                                                             : X509_TRUST_SSL_SERVER);
        /* After a failure, OpenSSL's error is never X509_V_OK. */
        error =
            X509_verify_cert(validation) == 1 ? X509_V_OK : X509_STORE_CTX_get_error(validation);
    }
    X509_STORE_CTX_free(validation);
    X509_STORE_free(hooks);
    sk_X509_free(trusted);
    sk_X509_free(untrusted);
    for (int i = 0; i < search->count; i++) {
        X509_free(search->copies[i]);
    }
    return error;
}

/* Returns an X509_V_* code for the current chain, which ends with a trusted certificate. */
static int validate(struct search *search)
{
    const uint32_t usages = XKU_ANYEKU | (search->is_client ? XKU_SSL_CLIENT : XKU_SSL_SERVER);
    int error = validate_with_openssl(search);

    if (error == X509_V_ERR_CERT_REJECTED) {
        return X509_V_ERR_CERT_REVOKED; /* See mark(). */
    }
    for (int i = 0; error == X509_V_OK && i < search->count; i++) {
        X509 *certificate = search->chain[i];

        /* As in etcd, only the extended key usage restricts the purpose of a certificate. */
        if ((X509_get_extended_key_usage(certificate) & usages) == 0) {
            error = X509_V_ERR_INVALID_PURPOSE;
        } else if (i > 0 && X509_check_ca(certificate) != 1 &&
                   X509_self_signed(certificate, 1) != 1) {
            error = X509_V_ERR_INVALID_CA; /* Only an old root may lack CA:TRUE. */
        } else if (i > 0 && !ms_tls_permits_names(certificate, search->chain[0], NULL)) {
            error = X509_V_ERR_PERMITTED_VIOLATION;
        }
    }
    return error;
}

/* ---- the search for a valid chain ---- */

/* Validates the current chain. If it is valid, stores it in the request and returns true. */
static bool try_chain(struct search *search)
{
    int error = validate(search);

    if (error == X509_V_OK) {
        STACK_OF(X509) *chain = sk_X509_new_null();

        for (int i = 0; i < search->count; i++) {
            if (X509_add_cert(chain, search->chain[i], X509_ADD_FLAG_UP_REF) != 1) {
                error = X509_V_ERR_OUT_OF_MEM;
            }
        }
        X509_STORE_CTX_set0_verified_chain(search->check, chain);
    }
    /* A wrong signature means only that this CA has the same name as the real issuer. */
    if (error != X509_V_ERR_CERT_SIGNATURE_FAILURE) {
        search->error = error;
    }
    return error == X509_V_OK;
}

static bool may_extend_with(const struct search *search, const X509 *issuer)
{
    for (int i = 0; i < search->count; i++) {
        if (X509_cmp(search->chain[i], issuer) == 0) {
            return false;
        }
    }
    return names_as_issuer(search->chain[search->count - 1], issuer);
}

static bool complete_chain(struct search *search);

/* Tries each of `issuers` as the next element of the chain. Returns true once a chain is valid. */
static bool try_issuers(struct search *search, const STACK_OF(X509) * issuers, bool are_trusted)
{
    X509 *last = search->chain[search->count - 1];
    const ASN1_OCTET_STRING *wanted_id = X509_get0_authority_key_id(last);
    const int count = sk_X509_num(issuers);
    bool is_found = false;

    /* Key identifiers are only hints. The first round tries the issuers that they point to. */
    for (int i = 0; !is_found && i < 2 * count && search->tries_left > 0; i++) {
        X509 *issuer = sk_X509_value(issuers, i % count);
        const ASN1_OCTET_STRING *id = X509_get0_subject_key_id(issuer);
        const bool is_hinted =
            id != NULL && wanted_id != NULL && ASN1_OCTET_STRING_cmp(id, wanted_id) == 0;

        if (is_hinted == (i < count) && may_extend_with(search, issuer)) {
            search->tries_left--;
            search->chain[search->count++] = issuer;
            is_found = are_trusted ? try_chain(search) : complete_chain(search);
            search->count--;
        }
    }
    return is_found;
}

static bool complete_chain(struct search *search)
{
    const X509_NAME *name = X509_get_issuer_name(search->chain[search->count - 1]);
    STACK_OF(X509) * cas;
    bool is_found;

    if (search->count == CHAIN_MAX) {
        return false;
    }
    cas = X509_STORE_CTX_get1_certs(search->check, name);
    is_found = try_issuers(search, cas, true) ||
               try_issuers(search, X509_STORE_CTX_get0_untrusted(search->check), false);
    sk_X509_pop_free(cas, X509_free);
    return is_found;
}

/* Returns the store's own copy of a certificate, or NULL if it has none. */
static X509 *find_trusted(X509_STORE_CTX *check, const X509 *certificate)
{
    STACK_OF(X509) *cas = X509_STORE_CTX_get1_certs(check, X509_get_subject_name(certificate));
    X509 *found = NULL;

    for (int i = 0; i < sk_X509_num(cas); i++) {
        found = X509_cmp(sk_X509_value(cas, i), certificate) == 0 ? sk_X509_value(cas, i) : found;
    }
    sk_X509_pop_free(cas, X509_free); /* The store keeps its own reference. */
    return found;
}

static int find_chain(X509_STORE_CTX *check, bool is_client)
{
    X509 *certificate = X509_STORE_CTX_get0_cert(check);
    X509 *trusted = find_trusted(check, certificate);
    struct search search = {.check = check,
                            .is_client = is_client,
                            .tries_left = TRIES_MAX,
                            .error = X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT_LOCALLY,
                            .count = 1,
                            .chain = {trusted != NULL ? trusted : certificate}};

    (void)ERR_set_mark();
    (void)(trusted != NULL ? try_chain(&search) : complete_chain(&search));
    (void)ERR_pop_to_mark(); /* A failed try must not look like a failure of the connection. */
    return search.error;
}

/* ---- allowed names ---- */

/*
 * The list is stored as the host in the context's verification parameters, so that it lives as long
 * as the context. OpenSSL never checks that host, because ms_tls_verify() replaces its check.
 */
bool ms_tls_allow_names(SSL_CTX *context, const char *names)
{
    return X509_VERIFY_PARAM_set1_host(SSL_CTX_get0_param(context), names, 0) == 1;
}

static const char *allowed_names(SSL_CTX *context)
{
    return X509_VERIFY_PARAM_get0_host(SSL_CTX_get0_param(context), 0);
}

bool ms_tls_has_allowed_name(SSL_CTX *context, X509 *certificate)
{
    return allowed_names(context) != NULL &&
           ms_tls_has_listed_name(certificate, allowed_names(context));
}

/* ---- interface ---- */

/* Checks the revocation of all certificates that the other side has presented, and its name. */
static int check_presented(SSL_CTX *context, X509_STORE_CTX *check)
{
    X509_STORE *store = X509_STORE_CTX_get0_store(check);
    X509 *certificate = X509_STORE_CTX_get0_cert(check);

    if (is_revoked(store, certificate) ||
        has_revoked(store, X509_STORE_CTX_get0_untrusted(check))) {
        return X509_V_ERR_CERT_REVOKED;
    }
    return allowed_names(context) == NULL || ms_tls_has_allowed_name(context, certificate)
               ? X509_V_OK
               : X509_V_ERR_CERT_REJECTED;
}

int ms_tls_verify(X509_STORE_CTX *check, void *unused)
{
    const SSL *ssl = X509_STORE_CTX_get_ex_data(check, SSL_get_ex_data_X509_STORE_CTX_idx());
    int error = find_chain(check, SSL_is_server(ssl) == 1);

    (void)unused;
    if (error == X509_V_OK) {
        error = check_presented(SSL_get_SSL_CTX(ssl), check);
    }
    X509_STORE_CTX_set_error(check, error);
    return error == X509_V_OK;
}

const char *ms_tls_recheck_peer(SSL_CTX *context, const SSL *connection)
{
    const STACK_OF(X509) *chain = SSL_get0_verified_chain(connection);
    X509 *certificate = SSL_get0_peer_certificate(connection);
    const int mode = SSL_CTX_get_verify_mode(context);
    int error = X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT_LOCALLY;
    X509_STORE_CTX *check;

    if (mode == SSL_VERIFY_NONE ||
        ((mode & SSL_VERIFY_FAIL_IF_NO_PEER_CERT) == 0 && certificate == NULL)) {
        return NULL;
    }
    check = X509_STORE_CTX_new();
    if (sk_X509_num(chain) > 0 && check != NULL &&
        X509_STORE_CTX_init(check, SSL_CTX_get_cert_store(context), certificate,
                            SSL_get_peer_cert_chain(connection)) == 1) {
        X509 *ca = find_trusted(check, sk_X509_value(chain, sk_X509_num(chain) - 1));

        /* Skip the signatures if the same CA is still trusted, because they are expensive. */
        X509_STORE_CTX_set_flags(check, X509_V_FLAG_NO_CHECK_TIME);
        error = ca != NULL && !is_marked(ca) ? X509_V_OK
                                             : find_chain(check, SSL_is_server(connection) == 1);
        error = error == X509_V_OK ? check_presented(context, check) : error;
    }
    X509_STORE_CTX_free(check);
    return error == X509_V_OK ? NULL : ms_tls_verify_error(error);
}

const char *ms_tls_verify_error(long code)
{
    switch (code) {
    case X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT_LOCALLY:
        return "no certificate from a trusted CA; add the CA to the CA file, or append the "
               "intermediate CAs to the certificate file";
    case X509_V_ERR_CERT_HAS_EXPIRED:
        return "the certificate or its CA has expired; renew it, or correct the clock";
    case X509_V_ERR_CERT_NOT_YET_VALID:
        return "the certificate or its CA is not yet valid; wait, or correct the clock";
    case X509_V_ERR_EE_KEY_TOO_SMALL:
    case X509_V_ERR_CA_KEY_TOO_SMALL:
        return "the key of the certificate or its CA is too small to be safe; reissue it with "
               "ECDSA, or with RSA of at least 2048 bits";
    case X509_V_ERR_CA_MD_TOO_WEAK:
        return "the certificate or its CA is signed with SHA-1 or MD5, which can be forged; "
               "reissue it with SHA-256";
    case X509_V_ERR_INVALID_PURPOSE:
        return "the extended key usage of the certificate or its CA forbids this use; reissue it "
               "with serverAuth for a server, clientAuth for a client, or both for a peer";
    case X509_V_ERR_INVALID_CA:
    case X509_V_ERR_KEYUSAGE_NO_CERTSIGN:
        return "the certificate's issuer is not a CA; reissue the CA with CA:TRUE and keyCertSign";
    case X509_V_ERR_PERMITTED_VIOLATION:
        return "the name constraints of its CA forbid a name in the certificate; reissue it without that name";
    case X509_V_ERR_HOSTNAME_MISMATCH:
        return "hostname mismatch; connect to a host that is among its subject alternative names";
    case X509_V_ERR_CERT_REJECTED:
        return "the certificate has none of the allowed names; add its name to the option";
    default:
        return X509_verify_cert_error_string(code);
    }
}
