/*
 * TLS 1.3 for peer connections, by OpenSSL.
 *
 * Two nodes authenticate each other either with certificates, or with a cluster key that serves as
 * an external pre-shared key (RFC 8446 2.2). If both nodes have certificates, they use them. A node
 * with both kinds of credentials can therefore connect to nodes that have only one kind.
 *
 * This module performs no I/O. A session decrypts the bytes that its owner passes in, and appends
 * its output to a queue. The module is single-threaded.
 */
#ifndef METASTORE_RAFTD_PEER_TLS_H
#define METASTORE_RAFTD_PEER_TLS_H

#include <stddef.h>
#include <stdint.h>

#include "common/base/err.h"
#include "raftd/peer/queue.h"

/*
 * Maximum plaintext size of the records that this node sends. It is slightly below the limit of
 * TLS, so that two encrypted records fit into one chunk of a peer_queue.
 */
#define PEER_TLS_RECORD_BYTES (16u * 1024u - 32u)

/*
 * A session replaces its sending key after this many records. RFC 8446 5.5 limits the use of an
 * AES-GCM key, and OpenSSL 3.0 does not enforce that limit.
 */
#define PEER_TLS_RECORDS_PER_KEY 65536u

/* A node's current credentials. */
struct peer_tls;

/* The TLS state of one connection. */
struct peer_tls_session;

/* Returns true if a TLS connection can start with this byte. */
bool peer_tls_is_first_byte(uint8_t byte);

/* ---- credentials ---- */

/* Creates a struct peer_tls that has no credentials yet. Returns MS_ENOMEM on failure. */
int peer_tls_create(struct peer_tls **out);

/* Wipes and frees the credentials, after all sessions have been destroyed. Accepts NULL. */
void peer_tls_destroy(struct peer_tls *tls);

/*
 * Replaces the credentials with those in a bundle (common/tls/bundle.h). bundle_fd is borrowed. On
 * failure, the previous credentials stay in use.
 */
int peer_tls_load(struct peer_tls *tls, int bundle_fd, struct ms_err *err);

/* ---- sessions ---- */

/*
 * Creates a session that appends all bytes for the peer to `output`. On the dialing side, `host` is
 * the host for which the peer's certificate must be valid. On the accepting side, it is NULL. `tls`
 * and `output` must outlive the session. Returns MS_ENOMEM, or MS_EPERM if no credentials are
 * loaded.
 */
int peer_tls_session_create(struct peer_tls *tls, const char *host, struct peer_queue *output,
                            struct peer_tls_session **out);

/* Frees a session. Accepts NULL. */
void peer_tls_session_destroy(struct peer_tls_session *session);

/*
 * Passes received bytes to the session. They must stay valid until peer_tls_read() has used them
 * up, or until the caller stops reading for good.
 */
void peer_tls_feed(struct peer_tls_session *session, const uint8_t *data, size_t len_bytes);

/*
 * Continues the handshake, and then decrypts up to capacity_bytes into dst. On the dialing side,
 * the first call starts the handshake. Any call may produce output.
 *
 *   MS_OK      *len_bytes were decrypted. If that is 0, the input is used up.
 *   MS_EPEER   The peer has ended the session.
 *   MS_EPERM   The handshake failed on either side. See peer_tls_error().
 *   MS_EPROTO  A later record is invalid. See peer_tls_error().
 */
int peer_tls_read(struct peer_tls_session *session, uint8_t *dst, size_t capacity_bytes,
                  size_t *len_bytes);

/* Returns true if the handshake has authenticated the peer, and the session has not failed. */
bool peer_tls_can_write(const struct peer_tls_session *session);

/*
 * Encrypts 1 to PEER_TLS_RECORD_BYTES bytes as one record. Requires peer_tls_can_write(). Returns
 * MS_ENOMEM on failure, after which the session is unusable.
 */
int peer_tls_write(struct peer_tls_session *session, const uint8_t *data, size_t len_bytes);

/* Returns why the session failed, or NULL if it has not. The session owns the string. */
const char *peer_tls_error(const struct peer_tls_session *session);

/* ---- the peer of an established session ---- */

/* Returns true if the peer authenticated with a certificate, and false if with a cluster key. */
bool peer_tls_has_certificate(const struct peer_tls_session *session);

/* Returns false if this node accepts any certificate, as it does with --peer-auto-tls. */
bool peer_tls_is_authenticated(const struct peer_tls_session *session);

/*
 * Returns true if the certificate of a peer that dialed this node may stand for `host`, a host name
 * or an IP address. A certificate without any host could be that of an ordinary client. It stands
 * for every host, but only if it has an allowed name or this node dials with such a certificate.
 */
bool peer_tls_is_valid_for(const struct peer_tls_session *session, const char *host);

/* Returns true if allowed names are configured, and the peer's certificate has one of them. */
bool peer_tls_has_allowed_name(const struct peer_tls_session *session);

/*
 * Checks the peer against the current credentials, which may have changed since the handshake.
 * Returns false if the peer is no longer trusted. peer_tls_error() then gives the reason.
 */
bool peer_tls_recheck(struct peer_tls_session *session);

#endif
