/*
 * Opens a connection to a member's peer URL, over TCP or a Unix-domain socket.
 *
 * Host names are resolved for every connection attempt, so a member stays reachable when its IP
 * address changes.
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
    uv_getaddrinfo_t lookup;
    uv_connect_t connect;
    uv_write_t ready; /* Empty write that signals a connected Unix-domain socket. */
    uv_tcp_t *tcp;    /* The socket to connect. Borrowed; must be initialized and unconnected. */
    bool loopback_only;
    unsigned attempt; /* Attempt number, used to rotate through the addresses of a host name. */
    /* True during the DNS lookup. The struct must stay allocated until the lookup completes. */
    bool looking_up;
    bool canceled;
    /* The address that was dialed, or empty until an address is chosen. */
    char address[PEER_ADDRESS_TEXT_BYTES];
    /*
     * Called when the attempt ends, but never from within peer_dial_start(). The status is one of:
     *
     *   MS_OK            tcp is connected.
     *   MS_EUNAVAILABLE  Connection refused.
     *   MS_EPEER         The host is unreachable or does not respond.
     *   MS_ENOENT        The host name does not resolve.
     *   MS_EPERM         loopback_only is set and the address is not a loopback address.
     *   MS_EUSAGE        The sandbox does not allow Unix-domain sockets.
     *   MS_EAGAIN        The lookup was canceled. The struct may now be freed.
     */
    void (*done)(struct peer_dial *dial, int status);
};

/*
 * Starts a connection attempt. The caller must first set the fields `tcp`, `loopback_only`,
 * `attempt` and `done`. If the result is MS_OK, the `done` callback is called later. Closing the
 * socket cancels that callback, except while a DNS lookup is pending. On failure, returns MS_ENOMEM
 * or one of the errors listed for the `done` callback.
 */
int peer_dial_start(struct peer_dial *dial, uv_loop_t *loop, const struct peer_target *target);

/* Cancels a pending DNS lookup, if any. The done callback then receives MS_EAGAIN. */
void peer_dial_cancel(struct peer_dial *dial);

#endif
