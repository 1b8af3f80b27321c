/*
 * Listening sockets for the API and for peers. The supervisor owns these sockets, so new
 * connections wait in the backlog while a worker restarts.
 */
#ifndef METASTORE_SUPERVISOR_LISTEN_LISTENERS_H
#define METASTORE_SUPERVISOR_LISTEN_LISTENERS_H

#include "common/base/err.h"
#include "common/config/config.h"
#include "common/ipc/control.h"
#include "supervisor/listen/listener_set.h"

struct listeners {
    struct listener_set api;
    /* Sockets for connections from other members. Empty if the node runs without a peer port. */
    struct listener_set peer;
    struct listener_set metrics; /* Sockets for --listen-metrics. Empty if the option is not set. */
    bool is_activated;           /* True if systemd passed any of the sockets. */
    /* While true, no worker gets a client socket that other machines can reach. */
    bool awaits_auth;
    /* The URLs in --takeover-client-urls that the last attempt could not bind. */
    char awaited_urls[MS_CONFIG_LIST_BYTES];
};

/*
 * Opens the API, peer and metrics sockets for a configuration.
 *
 * Sockets passed by systemd (LISTEN_FDS) are used first. Those named "peer" serve peers, those
 * named "metrics" serve metrics, and the others serve the API. A listen URL is bound unless systemd
 * has passed a socket for its address. The URL's scheme then applies to that socket.
 *
 * Without listen URLs and sockets from systemd, the API address comes from --listen and --port, and
 * the peer address from the node's own peer URL. A node that is the only entry in --cluster might
 * never need that peer port. If the port is in use, such a node logs a warning and runs without a
 * peer socket. For any other address that is in use, this function waits up to a second.
 */
int listeners_open(const struct ms_config *config, struct listeners *out, struct ms_err *err);

/*
 * Tries once to bind each URL in --takeover-client-urls that is not bound yet, and appends the new
 * sockets to listeners->api. Logs each URL's first failure and its success. Call this function
 * until it returns true, which means that all URLs are bound.
 */
bool listeners_take_over(struct listeners *listeners, const struct ms_config *config);

/* Returns the message with which a worker receives socket `index` of a set of the given kind. */
struct ms_control_listener listeners_describe(const struct listener_set *set, size_t index,
                                              enum ms_listener_kind kind);

/*
 * Sends a worker the listening sockets for its role. They are sent over the worker's control
 * socket. Returns the errors of ms_control_send().
 */
int listeners_send(const struct listeners *listeners, enum ms_role role, int control_fd,
                   struct ms_err *err);

/* Closes all sockets. */
void listeners_close(struct listeners *listeners);

#endif
