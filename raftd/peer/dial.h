/*
 * Parses peer URLs, and connects to an address over TCP or a Unix-domain socket.
 */
#ifndef METASTORE_RAFTD_PEER_DIAL_H
#define METASTORE_RAFTD_PEER_DIAL_H

#include <stddef.h>
#include <stdint.h>
#include <sys/socket.h>
#include <uv.h>

#include "common/base/err.h"
#include "common/config/peer_url.h"

#define PEER_ADDRESS_TEXT_BYTES 64u

/* A parsed peer URL. */
struct peer_target {
    struct ms_peer_url url;
    bool is_literal; /* True for an IP address or a socket file, which need no DNS lookup. */
    struct sockaddr_storage address;
};

/* Parses a peer URL. Returns MS_EINVAL if it is malformed. */
int peer_target_parse(const char *url, struct peer_target *out);

/* Returns true for IPv4, IPv6 and IPv4-mapped loopback addresses, and Unix-domain sockets. */
bool peer_address_is_loopback(const struct sockaddr *address);
/* Formats an address as "ADDRESS:PORT" or "unix", or as "?" if it has another family. */
void peer_address_text(const struct sockaddr *address, char text[PEER_ADDRESS_TEXT_BYTES]);

/* State of one connection attempt. */
struct peer_dial {
    struct sockaddr_storage to;
    uv_connect_t connect;
    uv_write_t ready; /* Empty write that signals a connected Unix-domain socket. */
    uv_tcp_t *tcp;    /* The socket to connect. Borrowed; must be initialized and unconnected. */
    bool loopback_only;
    /* The address that was dialed, or empty until an address is chosen. */
    char address[PEER_ADDRESS_TEXT_BYTES];
    /*
     * Called when the attempt ends, but never from within peer_dial_start(). The status is one of:
     *
     *   MS_OK            tcp is connected.
     *   MS_EUNAVAILABLE  Connection refused.
     *   MS_EPEER         The host is unreachable or does not respond.
     *   MS_EPERM         loopback_only is set and the address is not a loopback address.
     *   MS_EUSAGE        The sandbox does not allow Unix-domain sockets.
     */
    void (*done)(struct peer_dial *dial, int status);
};

/*
 * Starts a connection attempt. The caller must first set the fields `to`, `tcp`, `loopback_only`
 * and `done`. If the result is MS_OK, the `done` callback is called later, unless the socket is
 * closed first. On failure, returns one of the errors listed for that callback.
 */
int peer_dial_start(struct peer_dial *dial);

#endif
