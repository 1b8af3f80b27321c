/*
 * Creates OpenSSL contexts from a TLS bundle, and inspects the certificates in such a context.
 */
#ifndef METASTORE_COMMON_TLS_CONTEXT_H
#define METASTORE_COMMON_TLS_CONTEXT_H

#include <openssl/ssl.h>
#include <stdint.h>

#include "common/base/err.h"
#include "common/tls/bundle.h"

enum ms_tls_verify {
    /* If the bundle has a CA file, the other side's certificate must come from those CAs. */
    MS_TLS_VERIFY_PEER,
    MS_TLS_VERIFY_NONE, /* The bundle's CA file and revocation lists are ignored. */
};

/* A period of validity, in seconds since the Unix epoch. */
struct ms_tls_validity {
    int64_t from_s;
    int64_t until_s;
    /* The time at which the file becomes valid, or at which another period applies; or 0. */
    int64_t changes_s;
};

/*
 * Creates a context from a bundle. bundle_fd is borrowed, and the caller frees *out with
 * SSL_CTX_free(). The context verifies with ms_tls_verify(). It does not use the bundle's cluster
 * keys, so the caller must handle them.
 *
 * Returns MS_EINVAL, naming the file or the setting, if the bundle is unusable. May be called from
 * any thread.
 */
int ms_tls_context_create(int bundle_fd, enum ms_tls_verify verify, SSL_CTX **out,
                          struct ms_err *err);

/*
 * Like ms_tls_context_create(), but for the connections that this node dials. The context presents
 * the bundle's client certificate, if it has one. It shares the CAs and revocation lists of
 * `accepting`, which was created from the same bundle with MS_TLS_VERIFY_PEER.
 */
int ms_tls_context_create_dialing(int bundle_fd, SSL_CTX *accepting, SSL_CTX **out,
                                  struct ms_err *err);

/*
 * Reads an unencrypted private key in any format from the start of `pem`, even if its PEM label
 * names another format. Returns NULL on failure. The caller frees the key.
 */
EVP_PKEY *ms_tls_read_any_key(BIO *pem);

/*
 * Returns the validity period of whatever expires first in MS_TLS_CERT, MS_TLS_CA or MS_TLS_CRL, or
 * all zeros if nothing does. An expired CA counts only if all CAs have expired, and a certificate
 * after the node's own only if it belongs to the chain.
 */
struct ms_tls_validity ms_tls_context_validity(SSL_CTX *context, enum ms_tls_file file);

/*
 * Lets the context send CA certificates with a weak key or signature. The other side may not need
 * them, and rejects the chain if it does. Call this at most once.
 */
void ms_tls_allow_weak_chain(SSL_CTX *context);

/*
 * Returns true if the other side of a context would reject the signature of a certificate as too
 * weak. Only older releases of OpenSSL check that when they load the context's own certificates.
 */
bool ms_tls_has_weak_signature(const SSL_CTX *context, X509 *certificate);

/* Returns the issuer of `certificate` that expires last among `candidates`, or NULL. */
X509 *ms_tls_find_issuer(const STACK_OF(X509) * candidates, X509 *certificate);

/* Returns the last certificate of the context's own chain, or NULL. The context owns it. */
X509 *ms_tls_context_chain_end(SSL_CTX *context);

/* Returns the reason for OpenSSL's oldest queued error, or NULL. Clears the error queue. */
const char *ms_tls_take_error(void);

/*
 * Returns a static string that explains why the handshake on `connection` has just failed, or NULL
 * if OpenSSL recorded no reason. Clears this thread's OpenSSL error queue.
 */
const char *ms_tls_handshake_error(const SSL *connection);

#endif
