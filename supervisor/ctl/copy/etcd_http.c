#include "supervisor/ctl/copy/etcd_http.h"

#include <inttypes.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* Up to here, a double holds every integer. */
#define METRIC_MAX 0x1p53

#define TIMEOUT_S 5

static bool on_progress(void *ctx, uint64_t transferred_bytes)
{
    const struct etcd_http *http = ctx;
    struct pollfd interrupt = {.fd = http->interrupt_fd, .events = POLLIN};

    (void)transferred_bytes;
    if (http->ticker.tick != NULL) {
        http->ticker.tick(http->ticker.ctx);
    }
    return poll(&interrupt, 1, 0) <= 0;
}

int etcd_http_init(struct etcd_http *http, const struct client *source, struct ms_err *err)
{
    const struct connection_tls *tls = &source->options.tls;

    *http = (struct etcd_http){
        .connection = {.ca_file = tls->cacert, .cert_file = tls->cert, .key_file = tls->key},
        .interrupt_fd = source->interrupt_fd,
        .ticker = source->ticker,
    };
    return fetch_init(&http->connection, err);
}

void etcd_http_fini(struct etcd_http *http)
{
    fetch_fini(&http->connection);
}

int etcd_http_get(struct etcd_http *http, const char *endpoint, const char *path,
                  struct ms_err *err)
{
    char url[MS_CLIENT_URLS_BYTES + 32];
    const struct fetch_request request = {.method = "GET",
                                          .url = url,
                                          .is_direct = true,
                                          .timeout_s = TIMEOUT_S,
                                          .on_progress = on_progress,
                                          .ctx = http};

    (void)snprintf(url, sizeof(url), "%s%s", endpoint, path);
    if (fetch_send(&http->connection, &request, err) != MS_OK) {
        return err->status = MS_EIO;
    }
    if (http->connection.status / 100 != 2) {
        return ms_err_set(err, MS_EIO, 0, "HTTP status %ld", http->connection.status);
    }
    return MS_OK;
}

static uint64_t read_value(const char *metrics, const char *name)
{
    const char *line;
    char start[128];
    double value;

    (void)snprintf(start, sizeof(start), "\n%s ", name);
    line = strstr(metrics, start);
    value = line != NULL ? strtod(line + strlen(start), NULL) : 0;
    return value > 0 && value <= METRIC_MAX ? (uint64_t)value : 0;
}

uint64_t etcd_http_find_metric(const char *metrics, uint64_t member_id, const char *name)
{
    char member[64];

    (void)snprintf(member, sizeof(member), "\netcd_server_id{server_id=\"%" PRIx64 "\"}",
                   member_id);
    return strstr(metrics, member) != NULL ? read_value(metrics, name) : 0;
}

uint64_t etcd_http_metric(const struct client *source, uint64_t member_id, const char *name)
{
    uint64_t value = 0;
    bool is_listed = true;

    for (size_t i = 0; is_listed && value == 0 && i < ETCD_BALANCED_ATTEMPTS_MAX; i++) {
        struct etcd_http http;
        struct ms_err ignored;

        is_listed = etcd_http_init(&http, source, &ignored) == MS_OK &&
                    etcd_http_get(&http, source->endpoints[source->current], "/metrics",
                                  &ignored) == MS_OK &&
                    read_value(http.connection.body, name) != 0;
        value = is_listed ? etcd_http_find_metric(http.connection.body, member_id, name) : 0;
        etcd_http_fini(&http);
    }
    return value;
}

bool etcd_http_is_running(const struct client *source, uint64_t member_id)
{
    struct etcd_http http;
    struct ms_err ignored;
    bool is_running = false;

    if (etcd_http_init(&http, source, &ignored) == MS_OK &&
        etcd_http_get(&http, source->endpoints[source->current], "/metrics", &ignored) == MS_OK) {
        static const char prefix[] = "\netcd_network_active_peers{";
        const char *metrics = http.connection.body;
        char active[64];

        (void)snprintf(active, sizeof(active), ",Remote=\"%" PRIx64 "\"} 1\n", member_id);
        is_running = etcd_http_find_metric(metrics, member_id, "etcd_server_has_leader") != 0;
        for (const char *at = metrics; !is_running && (at = strstr(at, prefix)) != NULL; at++) {
            is_running = strncmp(at + strcspn(at, ","), active, strlen(active)) == 0;
        }
    }
    etcd_http_fini(&http);
    return is_running;
}

bool etcd_http_is_metastore(const struct etcd_http *http)
{
    return strcmp(fetch_header(&http->connection, "Server"), "metastore") == 0;
}

bool etcd_http_is_foreign_peer(const struct client *member, const char *peer_url)
{
    struct etcd_http http;
    struct ms_err ignored;
    bool is_foreign = false;

    if (etcd_http_init(&http, member, &ignored) == MS_OK &&
        etcd_http_get(&http, member->endpoints[0], "/version", &ignored) == MS_OK &&
        !etcd_http_is_metastore(&http)) {
        (void)etcd_http_get(&http, peer_url, "/members", &ignored);
        is_foreign = http.connection.status != 0
                         ? strtoull(fetch_header(&http.connection, "X-Etcd-Cluster-ID"), NULL,
                                    16) != member->cluster_id
                         : strncmp(peer_url, "http:", strlen("http:")) == 0;
    }
    etcd_http_fini(&http);
    return is_foreign;
}
