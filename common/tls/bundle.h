/*
 * A TLS bundle is an immutable in-memory copy of the TLS settings and of the files that they name.
 *
 * The supervisor reads the files into a bundle and passes the bundle's descriptor to the workers.
 * Workers never open the files themselves. Otherwise a worker that restarts while an operator is
 * replacing the files could read a new certificate with an old key.
 */
#ifndef METASTORE_COMMON_TLS_BUNDLE_H
#define METASTORE_COMMON_TLS_BUNDLE_H

#include <stddef.h>
#include <stdint.h>

#include "common/base/err.h"
#include "common/config/config.h"
#include "common/tls/cluster_key.h"

enum ms_tls_file {
    MS_TLS_CERT, /* The node's certificate, followed by any intermediates, in PEM format. */
    MS_TLS_KEY,  /* The unencrypted private key, in PEM format. */
    MS_TLS_CA,   /* The CAs that may sign the other side's certificate, in PEM format. */
    MS_TLS_CRL,  /* Certificate revocation lists: any number in PEM format, or one in DER format. */
    MS_TLS_CLUSTER_KEY, /* The pre-shared keys of the peers; see common/tls/cluster_key.h. */
    MS_TLS_CLIENT_CERT, /* If set, replaces MS_TLS_CERT on the connections that this node dials. */
    MS_TLS_CLIENT_KEY,
    MS_TLS_FILE_COUNT,
};

struct ms_tls_settings {
    /* The path of each file. An empty string means that the file is not configured. */
    char paths[MS_TLS_FILE_COUNT][MS_CONFIG_PATH_BYTES];
    /* Comma-separated IANA or OpenSSL names. An empty string selects OpenSSL's defaults. */
    char cipher_suites[MS_CONFIG_LIST_BYTES];
    /* Names, one of which the other side must have (common/tls/names.h). Empty allows all. */
    char allowed_names[MS_CONFIG_LIST_BYTES];
    /* Comma-separated URLs at which the other side reaches this node. */
    char own_urls[MS_CONFIG_LIST_BYTES];
    uint32_t is_for_peers;
    uint32_t skips_host_check; /* Nonzero with --peer-tls-skip-host-check. */
    uint32_t no_tls_1_3;
    uint32_t min_version; /* enum ms_tls_version */
    /* Nonzero if the other side may omit its certificate although a CA file is configured. */
    uint32_t allows_no_certificate;
    /* Nonzero if a peer may present any certificate, as with --peer-auto-tls. */
    uint32_t allows_any_certificate;
    /*
     * If the paths of the certificate and the key start with the data directory, the length of that
     * prefix. Otherwise 0.
     */
    uint32_t data_dir_bytes;
};

/* A mapped bundle. All pointers are valid until ms_tls_bundle_unmap(). */
struct ms_tls_bundle {
    const struct ms_tls_settings *settings;
    struct ms_tls_content {
        const uint8_t *data;
        size_t len_bytes; /* 0 if the file is not configured. */
    } files[MS_TLS_FILE_COUNT];
    void *mapping;
    size_t mapping_bytes;
};

/* Returns the name of a kind of file for use in messages, such as "TLS key". */
const char *ms_tls_file_name(enum ms_tls_file file);

/*
 * Reads the configured files into a new bundle, without parsing them. The caller owns *out_fd.
 * Returns MS_EINVAL if a file is unreadable, empty, too large or not a regular file, and MS_EIO if
 * the bundle cannot be created. Returns MS_EPERM if other users can access the cluster key file.
 * May be called from any thread.
 */
int ms_tls_bundle_create(const struct ms_tls_settings *settings, int *out_fd, struct ms_err *err);

/* Maps a bundle read-only. `fd` is borrowed. Returns MS_EIO or MS_ECORRUPT on failure. */
int ms_tls_bundle_map(int fd, struct ms_tls_bundle *out, struct ms_err *err);

/*
 * Parses the bundle's cluster key file. The count in *out is 0 if that file is not configured.
 * Returns MS_EINVAL if the file is malformed.
 */
int ms_tls_bundle_cluster_keys(const struct ms_tls_bundle *bundle, struct ms_cluster_keys *out,
                               struct ms_err *err);

/* Unmaps a bundle that ms_tls_bundle_map() has mapped. */
void ms_tls_bundle_unmap(struct ms_tls_bundle *bundle);

/*
 * Returns a hash of the inode number, size and timestamps of each configured file. The hash changes
 * when a file is written, replaced or removed, or when a symbolic link in its path is replaced.
 */
uint64_t ms_tls_files_fingerprint(const struct ms_tls_settings *settings);

#endif
