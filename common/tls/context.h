/*
 * Creates OpenSSL contexts from a TLS bundle, and inspects the certificates in such a context.
 */
#ifndef METASTORE_COMMON_TLS_CONTEXT_H
#define METASTORE_COMMON_TLS_CONTEXT_H

#include <openssl/ssl.h>
#include <stdbool.h>
#include <stdint.h>

#include "common/err.h"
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
};

/*
 * Creates a context from a bundle. bundle_fd is borrowed, and the caller frees *out with
 * SSL_CTX_free(). Every certificate in the CA file is a trust anchor, even an intermediate CA. The
 * context does not use the bundle's cluster keys or allowed names, so the caller must handle them.
 *
 * Returns MS_EINVAL, naming the file or the setting, if the bundle is unusable. May be called from
 * any thread.
 */
int ms_tls_context_create(int bundle_fd, enum ms_tls_verify verify, SSL_CTX **out,
                          struct ms_err *err);

/*
 * Among the certificates and revocation lists in the given file, finds the one that expires first,
 * and returns its validity period. Returns all zeros if nothing in the file expires.
 */
struct ms_tls_validity ms_tls_context_validity(SSL_CTX *context, enum ms_tls_file file);

/*
 * Checks whether the peer of an existing connection is still trusted by the CAs and revocation
 * lists of a newer `context`. Returns NULL if so, and otherwise a static string with the reason.
 * Expiry is not checked.
 */
const char *ms_tls_recheck_peer(SSL_CTX *context, const SSL *connection);

/*
 * Returns a static string that explains why the handshake on `connection` has just failed, or NULL
 * if OpenSSL recorded no reason. Clears this thread's OpenSSL error queue.
 */
const char *ms_tls_handshake_error(const SSL *connection);

#endif
