/*
 * Creates the self-signed certificates of --auto-tls and --peer-auto-tls.
 *
 * As in etcd, the files are fixtures/KIND/cert.pem and fixtures/KIND/key.pem in the node's data
 * directory, where KIND is "client" or "peer". They are kept, so that a client can trust the
 * certificate across restarts.
 */
#ifndef METASTORE_SUPERVISOR_LISTEN_SELF_SIGNED_H
#define METASTORE_SUPERVISOR_LISTEN_SELF_SIGNED_H

#include "common/base/err.h"
#include "common/tls/bundle.h"

struct self_signed_request {
    const char *node_dir;
    const char *kind;
    /* Comma-separated URLs. The certificate is valid for their hosts and for loopback. */
    const char *urls;
    uint32_t days; /* The validity, or 0 for the default. */
};

/*
 * Creates the certificate and its key, unless both exist and the certificate has not expired.
 * Stores their paths in `settings`. Returns MS_EIO on failure.
 */
int self_signed_prepare(const struct self_signed_request *request, struct ms_tls_settings *settings,
                        struct ms_err *err);

#endif
