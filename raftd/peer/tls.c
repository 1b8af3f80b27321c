/*
 * TLS for peer connections. If the dialing side has cluster keys, it offers the first one as a TLS
 * pre-shared key (PSK). The PSK identity has this layout:
 *
 *   offset size
 *        0   16  id of the key, derived from the key with a one-way function
 *       16    1  1 if the dialing side also has a certificate, otherwise 0
 *
 * If the accepting side ignores the offer, TLS continues with certificates. A handshake with a key
 * still includes a Diffie-Hellman exchange, so recorded traffic stays secret if the key leaks
 * later.
 */
#include "raftd/peer/tls.h"

#include <assert.h>
#include <openssl/err.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/tls/cluster_key.h"
#include "common/tls/context.h"
#include "common/tls/names.h"
#include "common/tls/verify.h"

#define KEY_ID_BYTES     16u
#define ERROR_TEXT_BYTES 400u

/*
 * A pre-shared key is tied to one hash function, so all cipher suites use SHA-256. AES-GCM comes
 * first, because it is the fastest on servers.
 */
#define CIPHER_SUITES "TLS_AES_128_GCM_SHA256:TLS_CHACHA20_POLY1305_SHA256"

static_assert(MS_CLUSTER_KEY_BYTES == crypto_kdf_KEYBYTES, "key ids are derived with crypto_kdf");

struct peer_tls {
    BIO_METHOD *transport; /* Connects OpenSSL to a session's input and output. */
    SSL_CTX *context;      /* For accepted connections. NULL until credentials are loaded. */
    SSL_CTX *dialing_context;
    struct ms_cluster_keys keys;
    uint8_t key_ids[MS_CLUSTER_KEYS_MAX][KEY_ID_BYTES];
    bool skips_host_check;
    /* True if this node dials with a separate certificate that names no host. */
    bool dials_without_host;
    bool allows_any_certificate; /* True with --peer-auto-tls. */
};

struct peer_tls_session {
    struct peer_tls *tls; /* Borrowed. */
    SSL *ssl;
    const uint8_t *input; /* Received bytes that OpenSSL has not read yet. */
    size_t input_bytes;
    struct peer_queue *output;    /* Borrowed. */
    char host[MS_PEER_URL_BYTES]; /* The host that was dialed. Empty on the accepting side. */
    /* The identity of the cluster key that this side has offered or accepted. */
    uint8_t identity[KEY_ID_BYTES + 1];
    bool is_established;
    /*
     * True once data has been decrypted. Only then does the dialing side know that the accepting
     * side has accepted its certificate.
     */
    bool has_read;
    unsigned records_with_key; /* Number of records that were sent with the current sending key. */
    char error[ERROR_TEXT_BYTES];
};

bool peer_tls_is_first_byte(uint8_t byte)
{
    return byte == SSL3_RT_HANDSHAKE || byte == SSL3_RT_ALERT;
}

/* Records why the session failed. The first reason is kept, because it is the most specific. */
static void set_error(struct peer_tls_session *session, const char *text, const char *detail)
{
    if (session->error[0] == '\0') {
        (void)snprintf(session->error, sizeof(session->error), "%s%s", text, detail);
    }
}

/* ---- certificates ---- */

static bool has_own_certificate(const struct peer_tls *tls)
{
    return SSL_CTX_get0_certificate(tls->context) != NULL;
}

static void set_certificate_error(struct peer_tls_session *session, const X509 *certificate,
                                  const char *reason)
{
    char subject[128];
    char text[sizeof(subject) + 64];

    (void)snprintf(text, sizeof(text), "cannot verify the peer's certificate %s: ",
                   X509_NAME_oneline(X509_get_subject_name(certificate), subject, sizeof(subject)));
    set_error(session, text, reason);
}

/* OpenSSL calls this function to decide on the certificate chain that the peer has presented. */
static int verify_certificate(X509_STORE_CTX *check, void *unused)
{
    const SSL *ssl = X509_STORE_CTX_get_ex_data(check, SSL_get_ex_data_X509_STORE_CTX_idx());
    struct peer_tls_session *session = SSL_get_app_data(ssl);
    X509 *certificate = X509_STORE_CTX_get0_cert(check);

    (void)unused;
    if (session->tls->allows_any_certificate) {
        return 1;
    }
    if (!has_own_certificate(session->tls)) {
        set_error(session, "the peer did not accept the cluster key, and this node has no ",
                  "--peer-tls-cert");
    } else if (ms_tls_verify(check, NULL) != 1) {
        set_certificate_error(session, certificate,
                              ms_tls_verify_error(X509_STORE_CTX_get_error(check)));
        return 0;
    } else if (session->host[0] != '\0' && !ms_tls_is_valid_for(certificate, session->host)) {
        set_error(session, "the peer's certificate is not valid for ", session->host);
    } else {
        return 1;
    }
    X509_STORE_CTX_set_error(check, X509_V_ERR_CERT_REJECTED);
    return 0;
}

/* ---- cluster keys ---- */

/* Returns the key with this id, or NULL. */
static const uint8_t *find_key(const struct peer_tls *tls, const uint8_t *id)
{
    for (size_t i = 0; i < tls->keys.count; i++) {
        if (memcmp(tls->key_ids[i], id, KEY_ID_BYTES) == 0) {
            return tls->keys.keys[i];
        }
    }
    return NULL;
}

/* Wraps a key in the object that OpenSSL uses for pre-shared keys. Returns NULL on failure. */
static SSL_SESSION *wrap_key(SSL *ssl, const uint8_t *key)
{
    static const uint8_t aes_128_gcm_sha256[] = {0x13, 0x01};
    SSL_SESSION *wrapped = SSL_SESSION_new();

    if (wrapped == NULL || SSL_SESSION_set1_master_key(wrapped, key, MS_CLUSTER_KEY_BYTES) != 1 ||
        SSL_SESSION_set_cipher(wrapped, SSL_CIPHER_find(ssl, aes_128_gcm_sha256)) != 1 ||
        SSL_SESSION_set_protocol_version(wrapped, TLS1_3_VERSION) != 1) {
        SSL_SESSION_free(wrapped);
        return NULL;
    }
    return wrapped;
}

/* OpenSSL calls this function on the dialing side to get the key to offer, if any. */
static int offer_key(SSL *ssl, const EVP_MD *hash, const unsigned char **identity,
                     size_t *identity_bytes, SSL_SESSION **out)
{
    struct peer_tls_session *session = SSL_get_app_data(ssl);
    const struct peer_tls *tls = session->tls;

    (void)hash;
    *out = NULL;
    if (tls->keys.count == 0) {
        return 1;
    }
    memcpy(session->identity, tls->key_ids[0], KEY_ID_BYTES);
    session->identity[KEY_ID_BYTES] = has_own_certificate(tls) ? 1 : 0;
    *identity = session->identity;
    *identity_bytes = sizeof(session->identity);
    *out = wrap_key(ssl, tls->keys.keys[0]);
    return *out != NULL;
}

/* OpenSSL calls this function on the accepting side to look up a key that the peer has offered. */
static int accept_key(SSL *ssl, const unsigned char *identity, size_t identity_bytes,
                      SSL_SESSION **out)
{
    struct peer_tls_session *session = SSL_get_app_data(ssl);
    const uint8_t *key;

    *out = NULL;
    if (identity_bytes != sizeof(session->identity) ||
        (identity[KEY_ID_BYTES] != 0 && has_own_certificate(session->tls))) {
        return 1;
    }
    key = find_key(session->tls, identity);
    if (key == NULL) {
        set_error(session,
                  session->tls->keys.count > 0
                      ? "cluster key mismatch: the peer's first key is not in this node's key file"
                      : "the peer has only a cluster key, and this node has only a certificate",
                  "");
        return 1;
    }
    memcpy(session->identity, identity, sizeof(session->identity));
    *out = wrap_key(ssl, key);
    return *out != NULL;
}

/* ---- OpenSSL's input and output ---- */

static int transport_read(BIO *bio, char *dst, size_t capacity_bytes, size_t *len_bytes)
{
    struct peer_tls_session *session = BIO_get_data(bio);

    BIO_clear_retry_flags(bio);
    *len_bytes = session->input_bytes < capacity_bytes ? session->input_bytes : capacity_bytes;
    if (*len_bytes == 0) {
        BIO_set_retry_read(bio);
        return 0;
    }
    memcpy(dst, session->input, *len_bytes);
    session->input += *len_bytes;
    session->input_bytes -= *len_bytes;
    return 1;
}

static int transport_write(BIO *bio, const char *data, size_t len_bytes, size_t *written_bytes)
{
    struct peer_tls_session *session = BIO_get_data(bio);

    BIO_clear_retry_flags(bio);
    if (peer_queue_copy(session->output, data, len_bytes) != MS_OK) {
        set_error(session, ms_status_text(MS_ENOMEM), "");
        return 0;
    }
    *written_bytes = len_bytes;
    return 1;
}

static long transport_control(BIO *bio, int command, long number, void *pointer)
{
    (void)bio;
    (void)number;
    (void)pointer;
    return command == BIO_CTRL_FLUSH;
}

/* ---- credentials ---- */

int peer_tls_create(struct peer_tls **out)
{
    struct peer_tls *tls = calloc(1, sizeof(*tls));

    if (tls == NULL) {
        return MS_ENOMEM;
    }
    tls->transport = BIO_meth_new(BIO_TYPE_SOURCE_SINK, "metastore peer");
    if (tls->transport == NULL) {
        free(tls);
        return MS_ENOMEM;
    }
    /* These calls cannot fail, because they only store a pointer. */
    (void)BIO_meth_set_read_ex(tls->transport, transport_read);
    (void)BIO_meth_set_write_ex(tls->transport, transport_write);
    (void)BIO_meth_set_ctrl(tls->transport, transport_control);
    *out = tls;
    return MS_OK;
}

void peer_tls_destroy(struct peer_tls *tls)
{
    if (tls != NULL) {
        SSL_CTX_free(tls->context);
        SSL_CTX_free(tls->dialing_context);
        BIO_meth_free(tls->transport);
        explicit_bzero(tls, sizeof(*tls));
        free(tls);
    }
}

static int configure(SSL_CTX *context, struct ms_err *err)
{
    if (SSL_CTX_set_min_proto_version(context, TLS1_3_VERSION) != 1 ||
        SSL_CTX_set_ciphersuites(context, CIPHER_SUITES) != 1) {
        return ms_err_set(err, MS_EINVAL, 0, "OpenSSL rejected the TLS settings for peers");
    }
    /*
     * Always require a valid certificate, even if this node has no CAs. Such a node then rejects
     * every certificate instead of accepting any.
     */
    SSL_CTX_set_verify(context, SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT, NULL);
    SSL_CTX_set_cert_verify_callback(context, verify_certificate, NULL);
    SSL_CTX_set_psk_use_session_callback(context, offer_key);
    SSL_CTX_set_psk_find_session_callback(context, accept_key);
    /*
     * Disable session resumption. SSL_session_reused() is true both for a resumed session and for a
     * pre-shared key, and peer_tls_has_certificate() relies on it to detect the cluster key.
     */
    SSL_CTX_set_session_cache_mode(context, SSL_SESS_CACHE_OFF);
    SSL_CTX_set_options(context, SSL_OP_NO_TICKET);
    SSL_CTX_set_num_tickets(context, 0);
    SSL_CTX_clear_options(context, SSL_OP_ENABLE_MIDDLEBOX_COMPAT | SSL_OP_ALLOW_NO_DHE_KEX);
    /* Peer connections are few and busy, so they keep their buffers. */
    SSL_CTX_clear_mode(context, SSL_MODE_RELEASE_BUFFERS);
    return MS_OK;
}

int peer_tls_load(struct peer_tls *tls, int bundle_fd, struct ms_err *err)
{
    struct ms_cluster_keys keys = {0};
    struct ms_tls_bundle bundle;
    SSL_CTX *context = NULL;
    SSL_CTX *dialing_context = NULL;
    int rc;

    MS_TRY(ms_tls_bundle_map(bundle_fd, &bundle, err));
    MS_TRY_GOTO(out, ms_tls_bundle_cluster_keys(&bundle, &keys, err));
    MS_TRY_GOTO(out, ms_tls_context_create(bundle_fd, MS_TLS_VERIFY_PEER, &context, err));
    MS_TRY_GOTO(out, ms_tls_context_create_dialing(bundle_fd, context, &dialing_context, err));
    MS_TRY_GOTO(out, configure(context, err));
    MS_TRY_GOTO(out, configure(dialing_context, err));
    SSL_CTX_free(tls->context); /* Each session holds its own reference. */
    SSL_CTX_free(tls->dialing_context);
    tls->context = context;
    tls->dialing_context = dialing_context;
    tls->keys = keys;
    tls->allows_any_certificate = bundle.settings->allows_any_certificate != 0;
    tls->skips_host_check = bundle.settings->skips_host_check != 0;
    tls->dials_without_host = bundle.files[MS_TLS_CLIENT_CERT].len_bytes > 0 &&
                              !ms_tls_names_a_host(SSL_CTX_get0_certificate(dialing_context));
    for (size_t i = 0; i < keys.count; i++) {
        /* This call fails only for an invalid length. */
        (void)crypto_kdf_derive_from_key(tls->key_ids[i], KEY_ID_BYTES, 0, "MSkey_id",
                                         keys.keys[i]);
    }
    context = dialing_context = NULL;
out:
    SSL_CTX_free(context);
    SSL_CTX_free(dialing_context);
    explicit_bzero(&keys, sizeof(keys));
    ms_tls_bundle_unmap(&bundle);
    return rc;
}

/* ---- sessions ---- */

int peer_tls_session_create(struct peer_tls *tls, const char *host, struct peer_queue *output,
                            struct peer_tls_session **out)
{
    struct peer_tls_session *session;
    BIO *bio;

    if (tls->context == NULL) {
        return MS_EPERM;
    }
    session = calloc(1, sizeof(*session));
    if (session == NULL) {
        return MS_ENOMEM;
    }
    session->tls = tls;
    session->output = output;
    session->ssl = SSL_new(host != NULL ? tls->dialing_context : tls->context);
    bio = BIO_new(tls->transport);
    if (session->ssl == NULL || bio == NULL || SSL_set_app_data(session->ssl, session) != 1) {
        BIO_free(bio);
        peer_tls_session_destroy(session);
        return MS_ENOMEM;
    }
    BIO_set_data(bio, session);
    BIO_set_init(bio, 1);
    SSL_set_bio(session->ssl, bio, bio);
    if (host != NULL) {
        assert(host[0] != '\0');
        (void)snprintf(session->host, sizeof(session->host), "%s", host);
        SSL_set_connect_state(session->ssl);
    } else {
        /*
         * If OpenSSL verifies peers, it accepts a pre-shared key only if a session id context is
         * set. The value does not matter, and the call fails only if the value is too long.
         */
        (void)SSL_set_session_id_context(session->ssl, (const unsigned char *)"peer", 4);
        SSL_set_accept_state(session->ssl);
    }
    *out = session;
    return MS_OK;
}

void peer_tls_session_destroy(struct peer_tls_session *session)
{
    if (session != NULL) {
        SSL_free(session->ssl);
        free(session);
    }
}

void peer_tls_feed(struct peer_tls_session *session, const uint8_t *data, size_t len_bytes)
{
    session->input = data;
    session->input_bytes = len_bytes;
}

/* Explains the error in OpenSSL's error queue, and clears the queue. */
static void record_failure(struct peer_tls_session *session)
{
    const int code = ERR_GET_REASON(ERR_peek_error());
    const char *reason = ms_tls_take_error();
    const bool is_alert = code >= SSL_AD_REASON_OFFSET && code <= SSL_AD_REASON_OFFSET + UINT8_MAX;
    const bool has_certificate = has_own_certificate(session->tls);

    if (is_alert && !session->has_read) {
        set_error(session,
                  has_certificate
                      ? "the peer rejected this node's credentials: "
                      : "cluster key mismatch: the peer rejected this node's first key: ",
                  SSL_alert_desc_string_long(code - SSL_AD_REASON_OFFSET));
    } else if (code == SSL_R_NO_SUITABLE_SIGNATURE_ALGORITHM && !has_certificate) {
        set_error(session, "the peer has no cluster key, and this node has no certificate", "");
    } else {
        set_error(session, "TLS error: ", reason != NULL ? reason : "unknown");
    }
}

/* Converts the result of a failed OpenSSL call into a status of peer_tls_read(). */
static int read_status(struct peer_tls_session *session, int result)
{
    switch (SSL_get_error(session->ssl, result)) {
    case SSL_ERROR_WANT_READ:
        return MS_OK;
    case SSL_ERROR_ZERO_RETURN:
        return MS_EPEER;
    default:
        record_failure(session);
        return session->has_read ? MS_EPROTO : MS_EPERM;
    }
}

int peer_tls_read(struct peer_tls_session *session, uint8_t *dst, size_t capacity_bytes,
                  size_t *len_bytes)
{
    int result;

    *len_bytes = 0;
    if (session->is_established && session->input_bytes == 0 && SSL_pending(session->ssl) == 0) {
        return MS_OK;
    }
    ERR_clear_error(); /* SSL_get_error() would mistake an old error for a new one. */
    if (!session->is_established) {
        result = SSL_do_handshake(session->ssl);
        if (result != 1) {
            return read_status(session, result);
        }
        session->is_established = true;
        /*
         * Clear any error about an unknown cluster key, because the peer has authenticated with a
         * certificate instead.
         */
        session->error[0] = '\0';
    }
    result = SSL_read_ex(session->ssl, dst, capacity_bytes, len_bytes);
    if (result != 1) {
        return read_status(session, result);
    }
    session->has_read = true;
    return MS_OK;
}

bool peer_tls_can_write(const struct peer_tls_session *session)
{
    return session->is_established && session->error[0] == '\0';
}

int peer_tls_write(struct peer_tls_session *session, const uint8_t *data, size_t len_bytes)
{
    size_t written_bytes;
    bool ok = true;

    assert(peer_tls_can_write(session));
    if (session->records_with_key == PEER_TLS_RECORDS_PER_KEY) {
        session->records_with_key = 0;
        ok = SSL_key_update(session->ssl, SSL_KEY_UPDATE_NOT_REQUESTED) == 1;
    }
    session->records_with_key++;
    if (!ok || SSL_write_ex(session->ssl, data, len_bytes, &written_bytes) != 1) {
        record_failure(session);
        return MS_ENOMEM;
    }
    return MS_OK;
}

const char *peer_tls_error(const struct peer_tls_session *session)
{
    return session->error[0] != '\0' ? session->error : NULL;
}

/* ---- the peer of an established session ---- */

bool peer_tls_has_certificate(const struct peer_tls_session *session)
{
    return SSL_session_reused(session->ssl) == 0;
}

bool peer_tls_is_authenticated(const struct peer_tls_session *session)
{
    return !session->tls->allows_any_certificate;
}

bool peer_tls_is_valid_for(const struct peer_tls_session *session, const char *host)
{
    X509 *certificate = SSL_get0_peer_certificate(session->ssl);

    return ms_tls_is_valid_for(certificate, host) || session->tls->skips_host_check ||
           (!ms_tls_names_a_host(certificate) &&
            (session->tls->dials_without_host || peer_tls_has_allowed_name(session)));
}

bool peer_tls_has_allowed_name(const struct peer_tls_session *session)
{
    return ms_tls_has_allowed_name(session->tls->context, SSL_get0_peer_certificate(session->ssl));
}

bool peer_tls_recheck(struct peer_tls_session *session)
{
    const char *reason;

    if (!peer_tls_has_certificate(session)) {
        if (find_key(session->tls, session->identity) != NULL) {
            return true;
        }
        set_error(session, "the connection's cluster key was removed from the key file", "");
        return false;
    }
    if (session->tls->allows_any_certificate) {
        return true;
    }
    reason = ms_tls_recheck_peer(session->tls->context, session->ssl);
    if (reason != NULL) {
        set_certificate_error(session, SSL_get0_peer_certificate(session->ssl), reason);
    }
    return reason == NULL;
}
