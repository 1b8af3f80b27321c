#include "supervisor/ctl/copy/etcd_http.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "common/base/decimal.h"

#define AUTH_REVISION_METRIC "\netcd_debugging_auth_revision "

static void on_progress(void *ctx, const char *what, uint64_t done_bytes, uint64_t total_bytes)
{
    const struct connection_ticker *ticker = ctx;

    (void)what;
    (void)done_bytes;
    (void)total_bytes;
    if (ticker->tick != NULL) {
        ticker->tick(ticker->ctx);
    }
}

int etcd_http_init(struct etcd_http *http, const struct client *source, struct ms_err *err)
{
    const struct connection_tls *tls = &source->options.tls;

    *http = (struct etcd_http){
        .connection = {.monitor = &http->monitor,
                       .ca_file = tls->cacert,
                       .cert_file = tls->cert,
                       .key_file = tls->key},
        .monitor = {.progress = on_progress,
                    .ctx = &http->ticker,
                    .cancel_fd = source->interrupt_fd},
        .ticker = source->ticker,
    };
    return s3_http_init(&http->connection, err);
}

void etcd_http_fini(struct etcd_http *http)
{
    s3_http_fini(&http->connection);
}

int etcd_http_get(struct etcd_http *http, const char *endpoint, const char *path,
                  struct ms_err *err)
{
    char url[MS_CLIENT_URLS_BYTES + 32];
    const struct s3_http_request request = {.method = "GET", .url = url, .is_probe = true};

    (void)snprintf(url, sizeof(url), "%s%s", endpoint, path);
    return s3_http_send(&http->connection, &request, err);
}

uint64_t etcd_http_find_auth_revision(const char *metrics, uint64_t member_id)
{
    const char *value = strstr(metrics, AUTH_REVISION_METRIC);
    uint64_t revision;
    char member[64];

    (void)snprintf(member, sizeof(member), "\netcd_server_id{server_id=\"%" PRIx64 "\"}",
                   member_id);
    if (value == NULL || strstr(metrics, member) == NULL) {
        return 0;
    }
    value += strlen(AUTH_REVISION_METRIC);
    return ms_decimal_parse(value, strcspn(value, "\n"), &revision) ? revision : 0;
}

uint64_t etcd_http_auth_revision(const struct client *source, uint64_t member_id)
{
    struct etcd_http http;
    uint64_t revision = 0;
    struct ms_err ignored;

    if (etcd_http_init(&http, source, &ignored) == MS_OK &&
        etcd_http_get(&http, source->endpoints[source->current], "/metrics", &ignored) == MS_OK) {
        revision = etcd_http_find_auth_revision(http.connection.body, member_id);
    }
    etcd_http_fini(&http);
    return revision;
}
