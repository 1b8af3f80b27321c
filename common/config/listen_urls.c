#include "common/config/listen_urls.h"

#include <arpa/inet.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/config/options.h"

bool ms_listen_urls_next(const char **list, struct ms_peer_url *out)
{
    while (**list != '\0') {
        const char *url = *list;
        const size_t url_bytes = strcspn(url, ",");

        *list += url_bytes + (url[url_bytes] == ',');
        if (ms_peer_url_parse_listen(url, url_bytes, out) == MS_OK) {
            return true;
        }
    }
    return false;
}

void ms_listen_urls_append(char *dst, size_t dst_bytes, const char *url)
{
    const size_t used_bytes = strlen(dst);
    struct ms_peer_url listed;

    for (const char *rest = dst; ms_listen_urls_next(&rest, &listed);) {
        if (strcmp(listed.text, url) == 0) {
            return;
        }
    }
    if (used_bytes + (used_bytes > 0) + strlen(url) < dst_bytes) {
        (void)snprintf(dst + used_bytes, dst_bytes - used_bytes, "%s%s", used_bytes > 0 ? "," : "",
                       url);
    }
}

bool ms_listen_url_is_wildcard(const struct ms_peer_url *url)
{
    return url->path[0] == '\0' &&
           (strcmp(url->host, "0.0.0.0") == 0 || strcmp(url->host, "::") == 0);
}

/* Formats a TCP URL. Writes an empty string rather than a truncated URL. */
static void format_url(bool uses_tls, const char *host, uint64_t port, char *dst, size_t dst_bytes)
{
    const bool needs_brackets = host[0] != '[' && strchr(host, ':') != NULL;
    const int written =
        snprintf(dst, dst_bytes, needs_brackets ? "%s://[%s]:%" PRIu64 : "%s://%s:%" PRIu64,
                 uses_tls ? "https" : "http", host, port);

    if (written < 0 || (size_t)written >= dst_bytes) {
        dst[0] = '\0';
    }
}

void ms_listen_url_with_host(const struct ms_peer_url *url, const char *host,
                             char dst[static MS_PEER_URL_BYTES])
{
    format_url(ms_url_is_https(url->text), host, url->port, dst, MS_PEER_URL_BYTES);
}

void ms_listen_urls_for_clients(const struct ms_config *config,
                                char dst[static MS_CONFIG_LIST_BYTES])
{
    if (config->listen_client_urls[0] != '\0') {
        memcpy(dst, config->listen_client_urls, sizeof(config->listen_client_urls));
    } else {
        format_url(ms_config_clients_use_tls(config), config->listen, config->port, dst,
                   MS_CONFIG_LIST_BYTES);
    }
}

static bool has_unix_url(const char *list)
{
    struct ms_peer_url url;

    while (ms_listen_urls_next(&list, &url)) {
        if (url.path[0] != '\0') {
            return true;
        }
    }
    return false;
}

bool ms_listen_urls_have_unix_peer(const struct ms_config *config)
{
    char own_urls[MS_PEER_URL_BYTES];

    return has_unix_url(config->listen_peer_urls) ||
           (ms_config_own_urls(config, own_urls) == MS_OK && has_unix_url(own_urls)) ||
           has_unix_url(config->cluster) || strstr(config->initial_cluster, "=unix:") != NULL ||
           strstr(config->initial_cluster, "=unixs:") != NULL;
}

/* An option that holds a list of listen URLs, as check_list() needs it for validation. */
struct url_option {
    const char *name;
    const char *list;
    bool has_credentials;
    const char *credentials; /* names the options that provide TLS credentials */
};

static int check_list(const struct url_option *option, struct ms_err *err)
{
    for (const char *text = option->list; option->list[0] != '\0'; text++) {
        const size_t text_bytes = strcspn(text, ",");
        struct ms_peer_url url;

        if (ms_peer_url_parse_listen(text, text_bytes, &url) != MS_OK) {
            return ms_err_set(err, MS_EUSAGE, 0,
                              "option --%s: \"%.*s\" must have the form http://HOST:PORT, "
                              "https://HOST:PORT, unix://PATH or unixs://PATH, where PATH has at "
                              "most %d bytes",
                              option->name, (int)(text_bytes < 128 ? text_bytes : 128), text,
                              MS_SOCKET_PATH_BYTES - 1);
        }
        if (ms_url_is_https(url.text) && !option->has_credentials) {
            return ms_err_set(err, MS_EUSAGE, 0, "option --%s: %s means TLS, so %s is required",
                              option->name, url.text, option->credentials);
        }
        text += text_bytes;
        if (*text == '\0') {
            break;
        }
    }
    return MS_OK;
}

/* The supervisor binds these URLs in its event loop, where it must not wait for DNS. */
static int check_takeover_hosts(const char *list, struct ms_err *err)
{
    struct ms_peer_url url;
    struct in6_addr address;

    while (ms_listen_urls_next(&list, &url)) {
        if (url.path[0] != '\0' ||
            (strcmp(url.host, "localhost") != 0 && inet_pton(AF_INET, url.host, &address) != 1 &&
             inet_pton(AF_INET6, url.host, &address) != 1)) {
            return ms_err_set(err, MS_EUSAGE, 0,
                              "option --takeover-client-urls: %s must be an http or https URL "
                              "with an IP address or localhost",
                              url.text);
        }
    }
    return MS_OK;
}

int ms_listen_urls_check(const struct ms_config *config, struct ms_err *err)
{
    static const char for_clients[] = "--tls-cert or --auto-tls";
    const struct url_option options[] = {
        {"listen-client-urls", config->listen_client_urls, ms_config_clients_use_tls(config),
         for_clients},
        {"takeover-client-urls", config->takeover_client_urls, ms_config_clients_use_tls(config),
         for_clients},
        {"listen-metrics", config->listen_metrics, ms_config_clients_use_tls(config), for_clients},
        {"listen-peer-urls", config->listen_peer_urls, ms_config_peers_use_tls(config),
         "--cluster-key-file, --peer-tls-cert or --peer-auto-tls"},
    };

    if (config->listen_client_urls[0] != '\0' &&
        (strcmp(config->listen, MS_DEFAULT_LISTEN) != 0 ||
         config->port != strtoull(MS_DEFAULT_PORT, NULL, 10))) {
        return ms_err_set(err, MS_EUSAGE, 0,
                          "option --listen-client-urls cannot be used with --listen or --port");
    }
    for (size_t i = 0; i < sizeof(options) / sizeof(options[0]); i++) {
        MS_TRY(check_list(&options[i], err));
    }
    return check_takeover_hosts(config->takeover_client_urls, err);
}
