/*
 * Protects the API from web pages. This file checks the Origin and Host headers of requests, and
 * adds the CORS headers to responses.
 */
#include "apid/http/cors.h"

#include <string.h>

#include "apid/http/exchange.h"
#include "common/config/allowed_hosts.h"

#define PREFLIGHT_MAX_AGE_S "600"

static void add(h2o_mem_pool_t *pool, h2o_headers_t *headers, const char *name, const char *value)
{
    h2o_add_header_by_str(pool, headers, name, strlen(name), 0, NULL, value, strlen(value));
}

static bool is_listed(const char *list, const char *origin, size_t origin_bytes)
{
    return h2o_contains_token(list, strlen(list), origin, origin_bytes, ',');
}

/*
 * Returns true for a same-origin request, such as one from the web console. Such a request normally
 * has the same host in its Origin and Host headers. A proxy can rewrite Host, so "Sec-Fetch-Site:
 * same-origin" also counts as proof. A web page cannot forge that header.
 */
static bool is_same_origin(struct http_exchange *exchange, struct ms_bytes origin)
{
    const uint8_t *slash = memrchr(origin.data, '/', origin.len_bytes);
    const struct ms_bytes host = exchange->authority;

    if (ms_bytes_equal_text(http_header(exchange, "sec-fetch-site"), "same-origin")) {
        return true;
    }
    return slash != NULL && host.len_bytes > 0 &&
           h2o_memis(slash + 1, (size_t)(origin.data + origin.len_bytes - slash - 1), host.data,
                     host.len_bytes);
}

/*
 * Returns true if a page from another origin is loading the URL as a script, image or style sheet.
 * That page could learn a key's value in this way. Browsers send no Origin header with such a
 * request, so this function checks the Sec-Fetch-* headers (W3C Fetch Metadata).
 */
static bool is_embedded_by_other_site(struct http_exchange *exchange)
{
    const struct ms_bytes site = http_header(exchange, "sec-fetch-site");

    return (ms_bytes_equal_text(site, "cross-site") || ms_bytes_equal_text(site, "same-site")) &&
           !ms_bytes_equal_text(http_header(exchange, "sec-fetch-mode"), "navigate");
}

bool http_is_foreign(struct http_exchange *exchange)
{
    const struct ms_bytes origin = http_header(exchange, "origin");

    return origin.data != NULL &&
           !is_listed(exchange->connection->server->options.origins, ms_bytes_chars(origin),
                      origin.len_bytes) &&
           !is_same_origin(exchange, origin);
}

/*
 * Returns true for a WebSocket handshake that nothing but its client certificate admits. A browser
 * presents that for every page, and lets the page read a WebSocket whatever the CORS headers say.
 */
static bool is_websocket_by_certificate(struct http_exchange *exchange)
{
    const struct http_options *options = &exchange->connection->server->options;
    const SSL *session = exchange->connection->tls_session;

    return session != NULL && http_header(exchange, "sec-websocket-key").data != NULL &&
           (SSL_get_verify_mode(session) & SSL_VERIFY_FAIL_IF_NO_PEER_CERT) != 0 &&
           (options->requires_credentials == NULL || !options->requires_credentials(options->ctx));
}

/*
 * Returns true if the request comes from an origin that is not allowed. The caller must reject such
 * a request, not just omit the CORS headers. Browsers send some writes without a preflight request,
 * and omitting the headers would not stop those writes.
 */
static bool is_disallowed(struct http_exchange *exchange)
{
    if (strcmp(exchange->connection->server->options.origins, "*") == 0) {
        return is_websocket_by_certificate(exchange) && http_is_foreign(exchange);
    }
    return http_header(exchange, "origin").data != NULL ? http_is_foreign(exchange)
                                                        : is_embedded_by_other_site(exchange);
}

/*
 * Returns true if the request could be a DNS rebinding attack (see common/config/allowed_hosts.h).
 *
 * TLS requests are exempt, because the server's certificate would not match the attacker's host
 * name. gRPC calls are exempt, because browsers cannot make them. Checking gRPC calls would also
 * break etcd's clients, which put arbitrary names in :authority. Requests over a Unix-domain
 * socket are exempt, because browsers cannot connect to one.
 */
static bool is_misdirected(const struct http_exchange *exchange, const struct request_input *input)
{
    const struct http_connection *connection = exchange->connection;
    const struct http_options *options = &connection->server->options;
    const char *allowed = options->allowed_hosts;

    if (allowed == NULL || connection->tls != NULL || connection->is_monitoring ||
        connection->is_unix || input->framing != FRAMING_VALID ||
        (http_is_multiplexed(exchange) &&
         ms_bytes_starts_with(input->content_type, "application/grpc"))) {
        return false;
    }
    return !ms_allowed_hosts_match(allowed, (const char *)exchange->authority.data,
                                   exchange->authority.len_bytes) &&
           (options->requires_credentials == NULL || !options->requires_credentials(options->ctx));
}

bool http_is_blocked(struct http_exchange *exchange, const struct request_input *input)
{
    return is_misdirected(exchange, input) || is_disallowed(exchange);
}

static void block(struct http_exchange *exchange, const struct request_input *input,
                  enum api_error error, const char *reason)
{
    const struct http_options *options = &exchange->connection->server->options;
    const struct response rejection = response_error(error);

    if (options->on_blocked != NULL) {
        options->on_blocked(options->ctx, exchange, input, reason);
    }
    http_respond(exchange, &rejection);
}

bool http_handle_cors(struct http_exchange *exchange, const struct request_input *input)
{
    if (is_misdirected(exchange, input)) {
        block(exchange, input, API_ERROR_HOST, "host not allowed");
        return true;
    }
    if (is_disallowed(exchange)) {
        block(exchange, input, API_ERROR_ORIGIN, "origin not allowed");
        return true;
    }
    /* As in etcd, this need not be a preflight request. It is also HAProxy's default check. */
    if (ms_bytes_equal_text(input->method, "OPTIONS") && input->framing == FRAMING_VALID) {
        http_respond(exchange, &(struct response){.status = 200, .type = RESPONSE_TEXT});
        return true;
    }
    return false;
}

void http_add_cors(const struct http_exchange *exchange, h2o_headers_t *headers)
{
    const ssize_t at = h2o_find_header_by_str(exchange->headers, H2O_STRLIT("origin"), -1);
    const char *allowed = exchange->connection->server->options.origins;
    h2o_mem_pool_t *pool = exchange->pool;

    if (at < 0) {
        return;
    }
    if (strcmp(allowed, "*") != 0) {
        const h2o_iovec_t origin = exchange->headers->entries[at].value;

        if (!is_listed(allowed, origin.base, origin.len)) {
            return;
        }
        allowed = h2o_strdup(pool, origin.base, origin.len).base;
        add(pool, headers, "vary", "origin");
    }
    add(pool, headers, "access-control-allow-origin", allowed);
    add(pool, headers, "access-control-allow-methods", "*");
    add(pool, headers, "access-control-allow-headers", "*, authorization");
    add(pool, headers, "access-control-expose-headers", "*");
    add(pool, headers, "access-control-max-age", PREFLIGHT_MAX_AGE_S);
}
