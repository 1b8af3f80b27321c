#include "supervisor/listen/listener_set.h"

#include <arpa/inet.h>
#include <errno.h>
#include <netdb.h>
#include <netinet/in.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include "common/base/log.h"
#include "common/config/listen_urls.h"

#define BACKLOG       4096
#define PORT_TEXT_MAX 5
#define LABEL_BYTES   (MS_CONFIG_ADDR_BYTES + sizeof(" port 65535"))

union socket_address {
    struct sockaddr any;
    struct sockaddr_in v4;
    struct sockaddr_in6 v6;
    struct sockaddr_un local;
    struct sockaddr_storage storage; /* Leaves space for a NUL after a full local.sun_path. */
};

/* Describes a socket that the listener set must listen on. */
struct wanted_socket {
    union socket_address address;
    socklen_t address_bytes;
    uint32_t security;
    bool is_ipv6_only;
    char label[LABEL_BYTES]; /* Names the socket in error messages. */
};

/* ---- addresses ---- */

/* Returns the address of a socket. The family is AF_UNSPEC if the address is unknown. */
static union socket_address address_of(int fd)
{
    union socket_address address = {.storage = {0}};
    socklen_t address_bytes = sizeof(address);

    if (getsockname(fd, &address.any, &address_bytes) != 0) {
        address.any.sa_family = AF_UNSPEC;
    }
    return address;
}

static bool is_wildcard(const union socket_address *address)
{
    return (address->any.sa_family == AF_INET && address->v4.sin_addr.s_addr == INADDR_ANY) ||
           (address->any.sa_family == AF_INET6 && IN6_IS_ADDR_UNSPECIFIED(&address->v6.sin6_addr));
}

/* Returns true for equal addresses. The wildcard addresses of IPv4 and IPv6 count as equal. */
static bool is_same(const union socket_address *a, const union socket_address *b)
{
    if (a->any.sa_family == AF_UNIX || b->any.sa_family == AF_UNIX) {
        return a->any.sa_family == b->any.sa_family &&
               strcmp(a->local.sun_path, b->local.sun_path) == 0;
    }
    if (a->v4.sin_port != b->v4.sin_port) { /* The port has the same offset in both families. */
        return false;
    }
    if (a->any.sa_family != b->any.sa_family) {
        return is_wildcard(a) && is_wildcard(b);
    }
    return a->any.sa_family == AF_INET ? a->v4.sin_addr.s_addr == b->v4.sin_addr.s_addr
                                       : IN6_ARE_ADDR_EQUAL(&a->v6.sin6_addr, &b->v6.sin6_addr);
}

static bool is_local_only(const union socket_address *address)
{
    const struct in6_addr *v6 = &address->v6.sin6_addr;

    if (address->any.sa_family == AF_INET) {
        return ntohl(address->v4.sin_addr.s_addr) >> IN_CLASSA_NSHIFT == IN_LOOPBACKNET;
    }
    if (address->any.sa_family == AF_INET6) {
        return IN6_IS_ADDR_LOOPBACK(v6) ||
               (IN6_IS_ADDR_V4MAPPED(v6) && v6->s6_addr[12] == IN_LOOPBACKNET);
    }
    return address->any.sa_family == AF_UNIX;
}

/* ---- binding ---- */

/*
 * Adds wanted->security to each socket in the set that already has the wanted address. Returns
 * false if there is no such socket.
 */
static bool reuse(struct listener_set *set, const struct wanted_socket *wanted)
{
    bool is_found = false;

    for (size_t i = 0; i < set->count; i++) {
        const union socket_address address = address_of(set->fds[i]);

        if (is_same(&address, &wanted->address)) {
            set->security[i] |= wanted->security;
            is_found = true;
        }
    }
    return is_found;
}

static bool set_options(int fd, const struct wanted_socket *wanted)
{
    const int yes = 1;
    const int is_ipv6_only = wanted->is_ipv6_only;

    /*
     * SO_REUSEADDR allows binding while connections of a previous run are in TIME_WAIT. Binding
     * still fails if another socket is listening.
     */
    return setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &yes, sizeof(yes)) == 0 &&
           (wanted->address.any.sa_family != AF_INET6 ||
            setsockopt(fd, IPPROTO_IPV6, IPV6_V6ONLY, &is_ipv6_only, sizeof(is_ipv6_only)) == 0);
}

static int add_socket(struct listener_set *set, const struct wanted_socket *wanted,
                      struct ms_err *err)
{
    int rc = MS_OK;
    int fd;

    if (set->count == MS_LISTENERS_MAX) {
        return ms_err_set(err, MS_EFULL, 0,
                          "cannot listen on %s: the limit is %d addresses for each option",
                          wanted->label, MS_LISTENERS_MAX);
    }
    fd = socket(wanted->address.any.sa_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    /*
     * EAFNOSUPPORT means that the address is IPv6 and this system has no IPv6 support. Return
     * MS_ENOENT, as for any other address that is not local.
     */
    if (fd < 0) {
        return ms_err_set(err, errno == EAFNOSUPPORT ? MS_ENOENT : MS_EIO, errno,
                          "cannot create a socket for %s", wanted->label);
    }
    if (!set_options(fd, wanted)) {
        rc = ms_err_set(err, MS_EIO, errno, "cannot set socket options for %s", wanted->label);
    } else if (bind(fd, &wanted->address.any, wanted->address_bytes) != 0 ||
               listen(fd, BACKLOG) != 0) {
        rc = ms_err_set(err,
                        errno == EADDRINUSE      ? MS_EBUSY
                        : errno == EADDRNOTAVAIL ? MS_ENOENT
                                                 : MS_EIO,
                        errno, "cannot listen on %s", wanted->label);
    }
    if (rc != MS_OK) {
        (void)close(fd);
        return rc;
    }
    set->fds[set->count] = fd;
    set->security[set->count] = wanted->security;
    set->owns_file[set->count] = wanted->address.any.sa_family == AF_UNIX;
    set->count++;
    return MS_OK;
}

/* Adds a socket for all IPv6 addresses, on the port of the set's newest socket. */
static int add_ipv6_wildcard(struct listener_set *set, uint32_t security, struct ms_err *err)
{
    const in_port_t port = address_of(set->fds[set->count - 1]).v4.sin_port;
    struct wanted_socket wanted = {.address.v6 = {.sin6_family = AF_INET6, .sin6_port = port},
                                   .address_bytes = sizeof(struct sockaddr_in6),
                                   .security = security,
                                   .is_ipv6_only = true};
    int rc;

    (void)snprintf(wanted.label, sizeof(wanted.label), ":: port %u", ntohs(port));
    rc = add_socket(set, &wanted, err);
    return rc == MS_ENOENT ? MS_OK : rc;
}

static int bind_one(struct listener_set *set, const struct addrinfo *found,
                    const struct listen_address *address, struct ms_err *err)
{
    struct wanted_socket wanted = {.address_bytes = found->ai_addrlen,
                                   .security = address->security};

    memcpy(&wanted.address, found->ai_addr, found->ai_addrlen);
    (void)snprintf(wanted.label, sizeof(wanted.label), "%s port %u", address->host, address->port);
    if (reuse(set, &wanted)) {
        return MS_OK;
    }
    MS_TRY(add_socket(set, &wanted, err));
    if (address->includes_ipv6 && found->ai_family == AF_INET && is_wildcard(&wanted.address)) {
        MS_TRY(add_ipv6_wildcard(set, address->security, err));
    }
    return MS_OK;
}

int listener_set_bind(struct listener_set *set, const struct listen_address *address,
                      struct ms_err *err)
{
    struct addrinfo hints = {.ai_socktype = SOCK_STREAM, .ai_flags = AI_PASSIVE};
    struct addrinfo *list = NULL;
    char port[PORT_TEXT_MAX + 1];
    bool is_bound = false;
    int rc;

    (void)snprintf(port, sizeof(port), "%u", address->port);
    rc = getaddrinfo(address->host, port, &hints, &list);
    if (rc != 0) {
        return ms_err_set(err, MS_ENOENT, 0, "cannot resolve address %s: %s", address->host,
                          gai_strerror(rc));
    }
    for (const struct addrinfo *found = list; found != NULL; found = found->ai_next) {
        rc = bind_one(set, found, address, err);
        if (rc != MS_OK && rc != MS_ENOENT) {
            break;
        }
        is_bound = is_bound || rc == MS_OK;
    }
    freeaddrinfo(list);
    return rc == MS_ENOENT && is_bound ? MS_OK : rc;
}

/*
 * Removes the file at `address` if it is a socket on which no process listens. A missing file is
 * not an error. Returns MS_EBUSY for any other file.
 */
static int remove_stale(const union socket_address *address, struct ms_err *err)
{
    const char *path = address->local.sun_path;
    struct stat info;
    int error;
    int fd;

    if (lstat(path, &info) != 0) {
        return errno == ENOENT ? MS_OK
                               : ms_err_set(err, MS_EIO, errno, "cannot examine socket %s", path);
    }
    if (!S_ISSOCK(info.st_mode)) {
        return ms_err_set(err, MS_EBUSY, 0,
                          "cannot listen on socket %s: the file exists and is not a socket", path);
    }
    fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (fd < 0) {
        return ms_err_set(err, MS_EIO, errno, "cannot examine socket %s", path);
    }
    error = connect(fd, &address->any, sizeof(address->local)) == 0 ? EADDRINUSE : errno;
    (void)close(fd);
    if (error != ECONNREFUSED) {
        return ms_err_set(err, MS_EBUSY, error, "cannot listen on socket %s", path);
    }
    return unlink(path) == 0
               ? MS_OK
               : ms_err_set(err, MS_EIO, errno, "cannot remove the unused socket %s", path);
}

int listener_set_bind_path(struct listener_set *set, const char *path, uint32_t security,
                           struct ms_err *err)
{
    struct wanted_socket wanted = {.address.local.sun_family = AF_UNIX,
                                   .address_bytes = sizeof(struct sockaddr_un),
                                   .security = security};

    static_assert(sizeof(wanted.address.local.sun_path) == MS_SOCKET_PATH_BYTES,
                  "the path of every URL must fit");
    (void)snprintf(wanted.address.local.sun_path, MS_SOCKET_PATH_BYTES, "%s", path);
    (void)snprintf(wanted.label, sizeof(wanted.label), "socket %s", path);
    if (reuse(set, &wanted)) {
        return MS_OK;
    }
    MS_TRY(remove_stale(&wanted.address, err));
    return add_socket(set, &wanted, err);
}

/* ---- the set ---- */

static void append_url(struct listener_set *set, const union socket_address *address, bool uses_tls)
{
    const char *s = uses_tls ? "s" : "";
    char host[INET6_ADDRSTRLEN] = "";
    char text[MS_PEER_URL_BYTES] = "";
    struct ms_peer_url url;

    if (address->any.sa_family == AF_UNIX) {
        (void)snprintf(text, sizeof(text), "unix%s://%.108s", s, address->local.sun_path);
    } else if (address->any.sa_family == AF_INET) {
        (void)inet_ntop(AF_INET, &address->v4.sin_addr, host, sizeof(host)); /* Cannot fail. */
        (void)snprintf(text, sizeof(text), "http%s://%s:%u", s, host, ntohs(address->v4.sin_port));
    } else if (address->any.sa_family == AF_INET6) {
        (void)inet_ntop(AF_INET6, &address->v6.sin6_addr, host, sizeof(host)); /* Cannot fail. */
        (void)snprintf(text, sizeof(text), "http%s://[%s]:%u", s, host,
                       ntohs(address->v6.sin6_port));
    }
    /* A socket from systemd may have an address that no URL can express. */
    if (ms_peer_url_parse(text, strlen(text), &url) == MS_OK) {
        ms_listen_urls_append(set->urls, sizeof(set->urls), text);
    }
}

void listener_set_finish(struct listener_set *set, uint32_t security)
{
    for (size_t i = 0; i < set->count; i++) {
        const union socket_address address = address_of(set->fds[i]);

        if (set->security[i] == 0) {
            set->security[i] = security;
        }
        if ((set->security[i] & MS_LISTENER_PLAIN) != 0) {
            append_url(set, &address, false);
        }
        if ((set->security[i] & MS_LISTENER_TLS) != 0) {
            append_url(set, &address, true);
        }
    }
}

bool listener_set_is_exposed_at(const struct listener_set *set, size_t index)
{
    const union socket_address address = address_of(set->fds[index]);

    return !is_local_only(&address);
}

bool listener_set_is_exposed(const struct listener_set *set, uint32_t security)
{
    for (size_t i = 0; i < set->count; i++) {
        if ((set->security[i] & security) != 0 && listener_set_is_exposed_at(set, i)) {
            return true;
        }
    }
    return false;
}

void listener_set_close(struct listener_set *set)
{
    for (size_t i = 0; i < set->count; i++) {
        const union socket_address address = address_of(set->fds[i]);
        struct ms_err err;

        (void)close(set->fds[i]);
        /*
         * Remove the socket file. Do not warn about MS_EBUSY, which means that another process now
         * listens on that path.
         */
        if (set->owns_file[i] && remove_stale(&address, &err) == MS_EIO) {
            ms_log_err(MS_LOG_WARN, "failed to remove a socket file", &err);
        }
    }
    *set = (struct listener_set){0};
}
