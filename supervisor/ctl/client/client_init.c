/*
 * Parses a client's endpoints, and initializes and frees the client.
 */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/config/options.h"
#include "common/config/peer_url.h"
#include "supervisor/ctl/client/client.h"

/*
 * Returns true if host includes a port. Colons inside the brackets of an IPv6 address do not count.
 */
static bool has_port(const char *host, size_t host_bytes)
{
    return memchr(host, ':', host_bytes) != NULL && host[host_bytes - 1] != ']';
}

/* Adds the unix:// or unixs:// endpoint at text, which ends at a comma or with the string. */
static int add_socket_endpoint(struct client *client, const char *text, struct ms_err *err)
{
    struct ms_peer_url url;

    if (ms_peer_url_parse(text, strcspn(text, ","), &url) != MS_OK) {
        return ms_err_set(err, MS_EUSAGE, 0, "invalid endpoint \"%.*s\": expected unix://PATH",
                          (int)strcspn(text, ","), text);
    }
    (void)snprintf(client->endpoints[client->endpoint_count++], MS_CLIENT_URLS_BYTES, "%s",
                   url.text);
    return MS_OK;
}

/* Parses and adds the endpoint at text, which ends at a comma or at the end of the string. */
static int add_endpoint(struct client *client, const char *text, struct ms_err *err)
{
    const struct connection_tls *tls = &client->options.tls;
    const bool is_http = strncmp(text, "http://", strlen("http://")) == 0;
    const bool is_https = strncmp(text, "https://", strlen("https://")) == 0;
    const bool has_tls = is_https || (!is_http && (tls->cacert != NULL || tls->cert != NULL));
    const char *host = is_http || is_https ? strchr(text, '/') + 2 : text;
    const size_t host_bytes = strcspn(host, ",/?#@ ");
    const char *end = host + host_bytes + (host[host_bytes] == '/');
    /* A URL with a scheme but no port uses the scheme's standard port. */
    const char *port = is_http || is_https || has_port(host, host_bytes) ? "" : ":" MS_DEFAULT_PORT;

    if (client->endpoint_count == MS_STATUS_MEMBERS_MAX) {
        return ms_err_set(err, MS_EUSAGE, 0, "too many endpoints (maximum %d)",
                          MS_STATUS_MEMBERS_MAX);
    }
    if (ms_url_is_unix(text)) {
        return add_socket_endpoint(client, text, err);
    }
    if (host_bytes == 0 || (*end != ',' && *end != '\0') ||
        snprintf(client->endpoints[client->endpoint_count], MS_CLIENT_URLS_BYTES, "%s://%.*s%s",
                 has_tls ? "https" : "http", (int)host_bytes, host, port) >= MS_CLIENT_URLS_BYTES) {
        return ms_err_set(err, MS_EUSAGE, 0, "invalid endpoint \"%.*s\": expected http://HOST:PORT",
                          (int)strcspn(text, ","), text);
    }
    client->endpoint_count++;
    return MS_OK;
}

int client_init(struct client *client, const struct client_options *options, struct ms_err *err)
{
    const char *const files[] = {options->tls.cacert, options->tls.cert, options->tls.key};

    *client = (struct client){.interrupt_fd = -1, .not_after = CLIENT_NEVER, .options = *options};
    for (size_t i = 0; i < sizeof(files) / sizeof(files[0]); i++) {
        if (files[i] != NULL && access(files[i], R_OK) != 0) {
            return ms_err_set(err, MS_EUSAGE, errno, "cannot read %s", files[i]);
        }
    }
    client->needs_login = options->user != NULL;
    MS_TRY(add_endpoint(client, options->endpoints, err));
    for (const char *at = options->endpoints; (at = strchr(at, ',')) != NULL;) {
        MS_TRY(add_endpoint(client, ++at, err));
    }
    return grpc_channel_create(&options->tls, &client->channel, err);
}

int client_init_like(struct client *client, const struct client *model, const char *endpoints,
                     struct ms_err *err)
{
    struct client_options options = model->options;
    int rc;

    options.endpoints = endpoints;
    rc = client_init(client, &options, err);
    client->interrupt_fd = model->interrupt_fd;
    client->ticker = model->ticker;
    client->cluster_id = model->cluster_id;
    client->known = model->known;
    /* A login needs a quorum, so it is put off until the server asks for it. */
    client->token = model->token != NULL ? strdup(model->token) : NULL;
    client->needs_login = model->needs_login || (model->token != NULL && client->token == NULL);
    return rc;
}

int client_init_advertised(struct client *client, const struct client *model, const char *url,
                           node_id advertiser, struct ms_err *err)
{
    MS_TRY(client_init_like(client, model, url, err));
    for (size_t i = 0; i < model->endpoint_count; i++) {
        if (client->endpoint_count == 1 && strcmp(model->endpoints[i], client->endpoints[0]) == 0) {
            return MS_OK;
        }
    }
    client->endpoint_count = 1;
    client->advertiser = advertiser;
    if (ms_url_is_https(client->endpoints[0])) {
        return MS_OK;
    }
    if (ms_url_is_https(model->endpoints[model->current])) {
        return ms_err_set(err, MS_EPERM, 0, "%s has no TLS; add it to --endpoints", url);
    }
    if (advertiser != 0 && !model->known.has_proof) {
        free(client->token);
        client->token = NULL;
        client->options.user = NULL;
        client->needs_login = false;
    }
    return MS_OK;
}

void client_fini(struct client *client)
{
    message_fini(&client->response);
    grpc_end(client->last_call);
    grpc_channel_destroy(client->channel);
    free(client->token);
}
