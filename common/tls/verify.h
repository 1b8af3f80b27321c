/*
 * Decides whether to trust the certificate that the other side of a connection presents. Clients,
 * peers and metastorectl all use these rules. deploy/docs/certificates.md compares them with
 * etcd's.
 */
#ifndef METASTORE_COMMON_TLS_VERIFY_H
#define METASTORE_COMMON_TLS_VERIFY_H

#include <openssl/ssl.h>

/*
 * Verifies the chain in `check` against the context's CAs, revocation lists and allowed names.
 * Every certificate in the context's store is a trust anchor, even an intermediate CA or a leaf.
 * Does not check the host. Returns 1, or 0 after setting the error of `check`.
 *
 * This is a callback for SSL_CTX_set_cert_verify_callback().
 */
int ms_tls_verify(X509_STORE_CTX *check, void *unused);

/*
 * Makes the context accept only certificates that match `names`, a list for
 * ms_tls_has_listed_name(). An empty list allows all. Returns false if memory runs out.
 */
bool ms_tls_allow_names(SSL_CTX *context, const char *names);

/* Returns true if the context has allowed names, and the certificate has one of them. */
bool ms_tls_has_allowed_name(SSL_CTX *context, X509 *certificate);

/*
 * Marks the CAs in `store` that are revoked, or that descend from a revoked CA in it. A chain ends
 * at its first trusted CA, so ms_tls_verify() would not see the revocation of a CA above that one.
 * Call this after adding the revocation lists. Returns false if memory runs out.
 */
bool ms_tls_mark_revoked_cas(X509_STORE *store);

/*
 * Checks whether the peer of an existing connection is still trusted by a newer `context`. Returns
 * NULL if so, and otherwise a static string with the reason. Expiry is not checked.
 */
const char *ms_tls_recheck_peer(SSL_CTX *context, const SSL *connection);

/* Returns a static string with the reason and the remedy for an X509_V_ERR_* code. */
const char *ms_tls_verify_error(long code);

#endif
