#include "supervisor/ctl/cli/local.h"

#include <errno.h>
#include <glob.h>
#include <netinet/in.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/config/config.h"
#include "common/config/listen_urls.h"
#include "common/os/file.h"
#include "supervisor/ctl/cli/etcd_node.h"

#define DEFAULT_SOCKET "./data/1/admin.sock"

/* These paths must match deploy/metastore.service. */
#define SERVICE_CONFIG "/etc/metastore/metastore.ini"
#define SERVICE_SOCKET "/run/metastore/admin.sock"

static bool default_is_service(void)
{
    return access(DEFAULT_SOCKET, F_OK) != 0 && access(SERVICE_CONFIG, F_OK) == 0;
}

/* Writes the path of the admin socket in a data directory to dst. Returns true if it exists. */
static bool has_socket(const char *dir, char dst[static LOCAL_SOCKET_BYTES])
{
    (void)snprintf(dst, LOCAL_SOCKET_BYTES, "%s/admin.sock", dir);
    return access(dst, F_OK) == 0;
}

/* Like has_socket(), if exactly one of the numbered nodes in `dir` has a socket. */
static bool has_one_numbered_socket(const char *dir, char dst[static LOCAL_SOCKET_BYTES])
{
    char pattern[LOCAL_SOCKET_BYTES];
    glob_t found = {0};
    bool has_one;

    (void)snprintf(pattern, sizeof(pattern), "%s/[0-9]*/admin.sock", dir);
    has_one = glob(pattern, 0, NULL, &found) == 0 && found.gl_pathc == 1;
    if (has_one) {
        (void)snprintf(dst, LOCAL_SOCKET_BYTES, "%s", found.gl_pathv[0]);
    }
    globfree(&found);
    return has_one;
}

const char *local_socket(const struct arguments *arguments, char buffer[static LOCAL_SOCKET_BYTES])
{
    const char *const dirs[] = {getenv("METASTORE_NODE_DIR"),
                                getenv("ETCD_DATA_DIR"),
                                "./data",
                                "./default.etcd",
                                "/var/lib/etcd",
                                "/var/lib/etcd/default"};
    const char *given = arguments->text[OPTION_SOCKET];
    const char *usual = default_is_service() ? SERVICE_SOCKET : DEFAULT_SOCKET;
    struct stat st;

    if (given != NULL && stat(given, &st) == 0 && S_ISDIR(st.st_mode)) {
        /* A missing socket is reported when connecting fails. */
        (void)(has_socket(given, buffer) || has_one_numbered_socket(given, buffer));
        return buffer;
    }
    if (given != NULL) {
        return given;
    }
    if (access(usual, F_OK) == 0 || errno != ENOENT) {
        return usual;
    }
    for (size_t i = 0; i < sizeof(dirs) / sizeof(dirs[0]); i++) {
        if (dirs[i] != NULL && has_socket(dirs[i], buffer)) {
            return buffer;
        }
    }
    return etcd_node_find(buffer, LOCAL_SOCKET_BYTES) ? buffer : usual;
}

int local_uses_endpoints(const struct arguments *arguments, bool *out, struct ms_err *err)
{
    if (arguments_has(arguments, OPTION_SOCKET)) {
        *out = false;
        return arguments_forbid(arguments, OPTIONS_CONNECTION, options_row(OPTION_SOCKET)->flag,
                                err);
    }
    *out = (arguments->given & OPTIONS_CONNECTION) != 0 ||
           (arguments->text[OPTION_SOCKET] == NULL && arguments->text[OPTION_ENDPOINTS] != NULL);
    return MS_OK;
}

/* Appends a list of listen URLs to dst, with loopback in place of a wildcard address. */
static void append_listen_urls(const char *list, char dst[static LOCAL_ENDPOINTS_BYTES])
{
    struct ms_peer_url url;

    for (const char *rest = list; ms_listen_urls_next(&rest, &url);) {
        char text[MS_PEER_URL_BYTES];

        memcpy(text, url.text, sizeof(text));
        if (ms_listen_url_is_wildcard(&url)) {
            ms_listen_url_with_host(&url, url.host[0] == ':' ? "::1" : "127.0.0.1", text);
        }
        ms_listen_urls_append(dst, LOCAL_ENDPOINTS_BYTES, text);
    }
}

static bool is_port_closed(uint64_t port)
{
    const struct sockaddr_in address = {.sin_family = AF_INET,
                                        .sin_port = htons((uint16_t)port),
                                        .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    const int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    const bool is_closed = fd >= 0 &&
                           connect(fd, (const struct sockaddr *)&address, sizeof(address)) != 0 &&
                           errno == ECONNREFUSED;

    ms_file_close(fd);
    return is_closed;
}

/*
 * Gets the listen URLs of a node that was started with etcd's command line. Any sign of a default
 * node rules that out, so that a write never goes to another cluster while that node restarts.
 */
static bool get_etcd_urls(const struct ms_config *usual, char list[static MS_CONFIG_LIST_BYTES])
{
    char path[LOCAL_SOCKET_BYTES];

    return access(usual->node_dir, F_OK) != 0 && is_port_closed(usual->port) &&
           etcd_node_find(path, sizeof(path)) &&
           etcd_node_client_urls(path, list, MS_CONFIG_LIST_BYTES);
}

int local_endpoints(char dst[static LOCAL_ENDPOINTS_BYTES], struct ms_err *err)
{
    char *const argv[] = {(char[]){"metastore"}, (char[]){"--config=" SERVICE_CONFIG}};
    enum ms_config_action action;
    struct ms_config config;
    struct ms_err why;
    char list[MS_CONFIG_LIST_BYTES];

    if (ms_config_load(default_is_service() ? 2 : 1, argv, NULL, &config, &action, &why) != MS_OK) {
        return ms_err_set(err, MS_EIO, 0, "%s; specify a node with --endpoints", why.text);
    }
    if (get_etcd_urls(&config, list)) {
        dst[0] = '\0';
        append_listen_urls(list, dst);
        return MS_OK;
    }
    (void)snprintf(dst, LOCAL_ENDPOINTS_BYTES, "%s", config.advertise);
    /*
     * Also try the listen URLs. Behind NAT, the advertised URLs may be unreachable from the node's
     * own machine.
     */
    if (dst[0] == '\0' || config.listen_client_urls[0] != '\0') {
        ms_listen_urls_for_clients(&config, list);
        append_listen_urls(list, dst);
    }
    return MS_OK;
}
