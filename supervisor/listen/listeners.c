#include "supervisor/listen/listeners.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <systemd/sd-daemon.h>
#include <unistd.h>

#include "common/base/log.h"
#include "common/config/listen_urls.h"
#include "common/status/member_names.h"

/*
 * How long to wait for an address that is in use. The processes of a node that was just killed may
 * release the lock of the data directory before they close their sockets.
 */
#define BUSY_ATTEMPTS 100
#define BUSY_PAUSE_US 10000

/*
 * Copies the host from text, removing the brackets around an IPv6 address. Returns MS_EINVAL if the
 * host is empty or too long, or if the brackets are unbalanced.
 */
static int parse_host(const char *text, char *host, size_t host_bytes, struct ms_err *err)
{
    size_t len = strlen(text);

    if (len >= 2 && text[0] == '[' && text[len - 1] == ']') {
        text++;
        len -= 2;
    }
    if (len == 0 || len >= host_bytes || memchr(text, '[', len) != NULL ||
        memchr(text, ']', len) != NULL) {
        return ms_err_set(err, MS_EINVAL, 0, "\"%s\" is not a valid host name or address", text);
    }
    memmove(host, text, len);
    host[len] = '\0';
    return MS_OK;
}

/* Validates a socket passed by systemd, and adds it to the set that the socket's name selects. */
static int adopt(int fd, const char *name, struct listeners *out, struct ms_err *err)
{
    const bool for_peers = name != NULL && strcmp(name, "peer") == 0;
    const bool for_metrics = name != NULL && strcmp(name, "metrics") == 0;
    struct listener_set *set = for_peers ? &out->peer : for_metrics ? &out->metrics : &out->api;
    int flags;

    if (sd_is_socket(fd, AF_UNSPEC, SOCK_STREAM, 1) <= 0) {
        return ms_err_set(err, MS_EINVAL, 0,
                          "descriptor %d (\"%s\") from socket activation is not a listening "
                          "stream socket",
                          fd, name != NULL ? name : "");
    }
    if (set->count == MS_LISTENERS_MAX) {
        return ms_err_set(err, MS_EINVAL, 0, "socket activation passed more than %d %s sockets",
                          MS_LISTENERS_MAX, set == &out->api ? "API" : name);
    }
    flags = fcntl(fd, F_GETFL);
    if (flags < 0 || fcntl(fd, F_SETFL, flags | O_NONBLOCK) != 0 ||
        fcntl(fd, F_SETFD, FD_CLOEXEC) != 0) {
        return ms_err_set(err, MS_EIO, errno,
                          "cannot set flags on descriptor %d from socket activation", fd);
    }
    set->fds[set->count] = fd;
    set->count++;
    return MS_OK;
}

static int adopt_all(struct listeners *out, struct ms_err *err)
{
    char **names = NULL;
    int rc = MS_OK;
    int count;

    count = sd_listen_fds_with_names(1, &names);
    if (count < 0) {
        return ms_err_set(err, MS_EINVAL, -count, "cannot get sockets from socket activation");
    }
    for (int i = 0; i < count; i++) {
        MS_TRY_GOTO(out, adopt(SD_LISTEN_FDS_START + i, names != NULL ? names[i] : NULL, out, err));
    }
out:
    for (int i = 0; names != NULL && i < count; i++) {
        free(names[i]);
    }
    free(names);
    out->is_activated = count > 0;
    return rc;
}

static uint32_t security_of(bool uses_tls)
{
    return uses_tls ? MS_LISTENER_TLS : MS_LISTENER_PLAIN;
}

/* Binds the Unix-domain socket `path`, or the TCP address if `path` is empty. */
static int bind_address(struct listener_set *set, const char *path,
                        const struct listen_address *address, struct ms_err *err)
{
    for (int attempt = 1;; attempt++) {
        const int rc = path[0] != '\0' ? listener_set_bind_path(set, path, address->security, err)
                                       : listener_set_bind(set, address, err);

        if (rc != MS_EBUSY || address->is_optional || attempt == BUSY_ATTEMPTS) {
            return rc;
        }
        (void)usleep(BUSY_PAUSE_US);
    }
}

/*
 * Binds a socket for a URL. The URL supplies the host and the port, and `address` supplies the
 * other settings.
 */
static int bind_url(struct listener_set *set, const struct ms_peer_url *url,
                    struct listen_address address, struct ms_err *err)
{
    static_assert(sizeof(address.host) >= sizeof(url->host),
                  "listen_address.host must hold any peer URL host");
    memcpy(address.host, url->host, sizeof(url->host));
    address.port = url->port;
    return bind_address(set, url->path, &address, err);
}

/*
 * Binds each URL of a list. A socket uses TLS if its scheme says so, or if always_tls is true. As
 * in etcd, 0.0.0.0 includes the IPv6 addresses.
 */
static int bind_urls(struct listener_set *set, const char *list, bool always_tls,
                     struct ms_err *err)
{
    struct listen_address address = {.includes_ipv6 = true};
    struct ms_peer_url url;

    while (ms_listen_urls_next(&list, &url)) {
        address.security = security_of(always_tls || ms_url_is_https(url.text));
        MS_TRY(bind_url(set, &url, address, err));
    }
    return MS_OK;
}

static void warn_about_plain_urls(const char *list)
{
    struct ms_peer_url url;

    while (ms_listen_urls_next(&list, &url)) {
        if (!ms_url_is_https(url.text)) {
            ms_log(MS_LOG_WARN,
                   "a client URL does not use TLS, so its clients need no certificate despite "
                   "--tls-client-ca",
                   MS_F_STR("url", url.text));
        }
    }
}

static int bind_client_urls(const struct ms_config *config, struct listener_set *set,
                            struct ms_err *err)
{
    const uint32_t grpc_bytes = config->restrictions.grpc_urls_bytes;
    char urls[MS_CONFIG_LIST_BYTES] = "";
    size_t grpc_count;

    memcpy(urls, config->listen_client_urls, grpc_bytes != 0 ? grpc_bytes : sizeof(urls));
    MS_TRY(bind_urls(set, urls, false, err));
    grpc_count = set->count;
    if (grpc_bytes != 0) {
        MS_TRY(bind_urls(set, config->listen_client_urls + grpc_bytes + 1, false, err));
    }
    for (size_t i = grpc_count; i < set->count; i++) {
        set->is_http[i] = true;
    }
    return MS_OK;
}

static int open_api(const struct ms_config *config, struct listener_set *set, struct ms_err *err)
{
    struct listen_address address = {.port = (uint16_t)config->port};
    int rc = bind_client_urls(config, set, err);

    if (config->tls_client_ca[0] != '\0') {
        warn_about_plain_urls(config->listen_client_urls);
        warn_about_plain_urls(config->takeover_client_urls);
    }
    MS_TRY(rc);
    if (set->count > 0) {
        return MS_OK;
    }
    MS_TRY(parse_host(config->listen, address.host, sizeof(address.host), err));
    if (config->port > UINT16_MAX) {
        return ms_err_set(err, MS_EINVAL, 0, "invalid port %ju", (uintmax_t)config->port);
    }
    return bind_address(set, "", &address, err);
}

/*
 * Warns if the host name in the peer URL resolved only to loopback addresses, which members on
 * other machines cannot reach. Many machines map their own name to 127.0.1.1 in /etc/hosts.
 */
static void warn_if_loopback(const struct ms_peer_url *url, const struct listener_set *set)
{
    if (!listener_set_is_exposed(set, MS_LISTENER_PLAIN_OR_TLS) && !ms_peer_url_is_loopback(url)) {
        ms_log(MS_LOG_WARN,
               "peer URL resolves to a loopback address; other machines cannot "
               "reach this member",
               MS_F_STR("url", url->text));
    }
}

static int bind_own_urls(const struct ms_config *config, struct listener_set *set,
                         struct ms_err *err)
{
    const struct listen_address address = {.security = security_of(ms_config_peers_use_tls(config)),
                                           .is_optional = ms_config_cluster_size(config) == 1 &&
                                                          !config->join && !config->finds_id};
    struct ms_peer_url url;
    char urls[MS_PEER_URL_BYTES];
    struct ms_err why;
    int rc;

    rc = ms_config_own_urls(config, urls);
    if (rc != MS_OK) {
        return ms_err_set(err, rc, 0, "member %s has no URL in --cluster", MS_MEMBER(config->id));
    }
    for (const char *rest = urls; ms_peer_urls_next(&rest, &url);) {
        MS_TRY_GOTO(fail, bind_url(set, &url, address, &why));
        warn_if_loopback(&url, set);
    }
    return MS_OK;
fail:
    if (rc == MS_EBUSY && address.is_optional) {
        ms_log_err(MS_LOG_WARN,
                   "peer port is in use; running without a peer port, so members cannot be added",
                   &why);
        listener_set_close(set);
        return MS_OK;
    }
    return ms_err_set(err, rc, 0, "%s%s", why.text,
                      rc == MS_ENOENT ? "; if the peer URL is not an address of this machine, set "
                                        "--listen-peer-urls"
                                      : "");
}

static int open_peer(const struct ms_config *config, struct listener_set *set, struct ms_err *err)
{
    MS_TRY(bind_urls(set, config->listen_peer_urls, ms_config_peers_use_tls(config), err));
    if (!config->peer_allow_plaintext && listener_set_is_exposed(set, MS_LISTENER_PLAIN)) {
        ms_log_plain(MS_LOG_WARN, "this node rejects peers on other machines, because it has no "
                                  "cluster key and no peer certificate");
    }
    return set->count > 0 ? MS_OK : bind_own_urls(config, set, err);
}

int listeners_open(const struct ms_config *config, struct listeners *out, struct ms_err *err)
{
    struct listeners opened = {0};
    int rc;

    MS_TRY_GOTO(fail, adopt_all(&opened, err));
    MS_TRY_GOTO(fail, open_api(config, &opened.api, err));
    MS_TRY_GOTO(fail, open_peer(config, &opened.peer, err));
    MS_TRY_GOTO(fail, bind_urls(&opened.metrics, config->listen_metrics, false, err));
    listener_set_finish(&opened.api, security_of(ms_config_clients_use_tls(config)));
    listener_set_finish(&opened.peer, security_of(ms_config_peers_use_tls(config)));
    listener_set_finish(&opened.metrics, MS_LISTENER_PLAIN);
    *out = opened;
    return MS_OK;
fail:
    listeners_close(&opened);
    return rc;
}

/* Returns the combined security of the URLs in `list` that have the address of `url`. */
static uint32_t security_in(const char *list, const struct ms_peer_url *url)
{
    struct ms_peer_url other;
    uint32_t security = 0;

    while (ms_listen_urls_next(&list, &other)) {
        if (other.port == url->port && strcmp(other.host, url->host) == 0) {
            security |= security_of(ms_url_is_https(other.text));
        }
    }
    return security;
}

bool listeners_take_over(struct listeners *listeners, const struct ms_config *config)
{
    const bool is_first = listeners->awaited_urls[0] == '\0';
    const char *rest = is_first ? config->takeover_client_urls : listeners->awaited_urls;
    struct listen_address address = {.includes_ipv6 = true, .is_optional = true};
    char awaited[MS_CONFIG_LIST_BYTES] = "";
    struct ms_peer_url url;
    struct ms_err err;

    while (ms_listen_urls_next(&rest, &url)) {
        /* A socket cannot gain a second scheme after the workers have received it. */
        address.security = security_in(config->takeover_client_urls, &url);
        if (bind_url(&listeners->api, &url, address, &err) == MS_OK) {
            ms_log(MS_LOG_INFO, "listening on a takeover address", MS_F_STR("url", url.text));
            listener_set_finish(&listeners->api, address.security);
            continue;
        }
        ms_listen_urls_append(awaited, sizeof(awaited), url.text);
        if (is_first) {
            ms_log_err(MS_LOG_WARN, "waiting for a takeover address", &err);
        }
    }
    memcpy(listeners->awaited_urls, awaited, sizeof(awaited));
    return awaited[0] == '\0';
}

struct ms_control_listener listeners_describe(const struct listener_set *set, size_t index,
                                              enum ms_listener_kind kind)
{
    return (struct ms_control_listener){.kind = set->is_http[index] ? MS_LISTENER_HTTP : kind,
                                        .security = set->security[index]};
}

static int send_set(const struct listeners *listeners, const struct listener_set *set,
                    enum ms_listener_kind kind, int control_fd, struct ms_err *err)
{
    for (size_t i = 0; i < set->count; i++) {
        const struct ms_control_listener listener = listeners_describe(set, i, kind);

        if (kind == MS_LISTENER_API && listeners->awaits_auth &&
            listener_set_is_exposed_at(set, i)) {
            continue;
        }
        MS_TRY(ms_control_send(control_fd, MS_CONTROL_LISTENER, &listener, &set->fds[i], err));
    }
    return MS_OK;
}

int listeners_send(const struct listeners *listeners, enum ms_role role, int control_fd,
                   struct ms_err *err)
{
    if (role == MS_ROLE_RAFTD) {
        MS_TRY(send_set(listeners, &listeners->peer, MS_LISTENER_PEER, control_fd, err));
    } else if (role == MS_ROLE_APID) {
        MS_TRY(send_set(listeners, &listeners->api, MS_LISTENER_API, control_fd, err));
        MS_TRY(send_set(listeners, &listeners->metrics, MS_LISTENER_METRICS, control_fd, err));
    }
    return MS_OK;
}

void listeners_close(struct listeners *listeners)
{
    listener_set_close(&listeners->api);
    listener_set_close(&listeners->peer);
    listener_set_close(&listeners->metrics);
}
