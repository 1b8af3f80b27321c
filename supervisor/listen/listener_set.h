/*
 * A set of listening sockets, such as those for clients. This module binds TCP ports and
 * Unix-domain sockets. listeners.h decides which addresses a node needs.
 */
#ifndef METASTORE_SUPERVISOR_LISTEN_LISTENER_SET_H
#define METASTORE_SUPERVISOR_LISTEN_LISTENER_SET_H

#include <stddef.h>
#include <stdint.h>

#include "common/base/err.h"
#include "common/config/config.h"
#include "common/ipc/control.h"

struct listen_address {
    char host[MS_CONFIG_ADDR_BYTES]; /* Host name or IP address, without brackets. */
    uint16_t port;
    uint32_t security;  /* An enum ms_listener_security value. */
    bool includes_ipv6; /* If true, the host 0.0.0.0 also stands for all IPv6 addresses. */
    bool is_optional;   /* If true, the node can run without this address. */
};

/* A zeroed struct is an empty set. */
struct listener_set {
    size_t count;
    int fds[MS_LISTENERS_MAX]; /* The listening sockets, which this struct owns. */
    /* For each socket, an enum ms_listener_security value, or 0 if it is not decided yet. */
    uint32_t security[MS_LISTENERS_MAX];
    bool owns_file[MS_LISTENERS_MAX]; /* True if this set has created the socket's file. */
    bool is_http[MS_LISTENERS_MAX];   /* True if the socket serves no gRPC. */
    char urls[MS_CONFIG_LIST_BYTES];  /* Set by listener_set_finish(). */
};

/*
 * Adds one listening TCP socket (non-blocking, O_CLOEXEC) for every local IP address that the host
 * name resolves to, because a client may pick any of those addresses. A socket bound to "::" also
 * accepts IPv4 connections. If the set already has a socket for an address, that socket gains
 * address->security instead. After an error, the caller must still close the set.
 *
 *   MS_EBUSY   The port is in use on one of the addresses.
 *   MS_ENOENT  The name does not resolve, or none of its addresses is local.
 *   MS_EFULL   The set would have more than MS_LISTENERS_MAX sockets.
 *   MS_EIO     Any other failure.
 */
int listener_set_bind(struct listener_set *set, const struct listen_address *address,
                      struct ms_err *err);

/*
 * Like listener_set_bind(), for a Unix-domain socket. Replaces a socket file on which no process
 * listens. Returns MS_EBUSY if a process is listening, or if `path` is another kind of file.
 */
int listener_set_bind_path(struct listener_set *set, const char *path, uint32_t security,
                           struct ms_err *err);

/*
 * Uses `security` as the default for every socket that has no security setting yet. Writes the
 * sockets' URLs to set->urls, omitting those that do not fit.
 */
void listener_set_finish(struct listener_set *set, uint32_t security);

/* Returns true if socket `index` of the set is reachable from other machines. */
bool listener_set_is_exposed_at(const struct listener_set *set, size_t index);

/*
 * Returns true if a socket in the set is reachable from other machines. Considers only sockets that
 * have at least one of the flags in `security`.
 */
bool listener_set_is_exposed(const struct listener_set *set, uint32_t security);

/* Closes all sockets in the set, removes their files, and leaves the set empty. */
void listener_set_close(struct listener_set *set);

#endif
