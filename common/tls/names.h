/*
 * Matches the names in a certificate. The rules are those of etcd, which are wider than OpenSSL's:
 * a wildcard may stand before a single label, as in *.etcd, and a name may contain underscores.
 */
#ifndef METASTORE_COMMON_TLS_NAMES_H
#define METASTORE_COMMON_TLS_NAMES_H

#include <openssl/x509.h>

/*
 * Returns true if a subject alternative name matches `host`, a host name or an IP address. The
 * common name does not count. `certificate` may be NULL.
 */
bool ms_tls_is_valid_for(X509 *certificate, const char *host);

/* Returns true if the certificate has a host name or an IP address as an alternative name. */
bool ms_tls_names_a_host(const X509 *certificate);

/*
 * Returns true if the certificate, which may be NULL, matches an entry of a comma-separated list:
 *
 *   CN=NAME    The common name is NAME.
 *   SAN=NAME   The certificate is valid for the host NAME.
 *   NAME       Either of the above. *.DOMAIN also matches every alternative name in that domain.
 */
bool ms_tls_has_listed_name(X509 *certificate, const char *names);

/*
 * Returns true if the name constraints of `ca` permit the names in `certificate`. Its common name
 * is not taken for a host, so a caller that accepts it as one passes that `host`, and otherwise
 * NULL.
 */
bool ms_tls_permits_names(const X509 *ca, X509 *certificate, const char *host);

/*
 * Returns the user that a client certificate names, or NULL. The name points into the certificate,
 * and *len_bytes receives its length.
 */
const char *ms_tls_user_name(const X509 *certificate, size_t *len_bytes);

#endif
