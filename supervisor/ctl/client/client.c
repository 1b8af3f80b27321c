#include "supervisor/ctl/client/client.h"

#include <errno.h>
#include <limits.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/config/listen_urls.h"
#include "common/config/options.h"
#include "supervisor/ctl/client/message.h"

/*
 * Initial timeout for one attempt on one endpoint. The timeout doubles each time all endpoints have
 * been tried. It is not used if there is only one endpoint.
 */
#define FIRST_ATTEMPT_MS 1000

#define ROUND_PAUSE_MS 50
#define PATH_BYTES_MAX 64

/* Maximum number of times that a call is sent to one node while the node rejects the token. */
#define TOKEN_ATTEMPTS_MAX 3

/* A cheap linearizable read of the key "health", which etcdctl also uses for its health check. */
#define PROBE "{\"key\":\"aGVhbHRo\",\"count_only\":true}"

struct call {
    enum client_call kind;
    const char *path;
    const char *body;
    bool is_stream;
};

/* ---- time ------------------------------------------------------------------------------------ */

struct ms_instant client_earlier(struct ms_instant one, struct ms_instant other)
{
    return one.ns < other.ns ? one : other;
}

bool client_has_passed(struct ms_instant instant)
{
    return ms_clock_now().ns >= instant.ns;
}

static struct ms_instant within(uint64_t delay_ms, struct ms_instant limit)
{
    return client_earlier(ms_clock_add_ms(ms_clock_now(), delay_ms), limit);
}

int client_pause(const struct client *client, struct ms_instant until, struct ms_err *err)
{
    struct pollfd interrupt = {.fd = client->interrupt_fd, .events = POLLIN};

    while (!client_has_passed(until)) {
        const uint64_t left_ms = ms_clock_elapsed_ms(ms_clock_now(), until) + 1;
        const int ready = poll(&interrupt, 1, (int)MIN(left_ms, INT_MAX));

        if (ready > 0) {
            return ms_err_set(err, MS_EINTR, 0, "interrupted");
        }
        if (ready < 0 && errno != EINTR) {
            return ms_err_set(err, MS_EIO, errno, "poll failed");
        }
    }
    return MS_OK;
}

/* ---- options --------------------------------------------------------------------------------- */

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
    const struct http_client_tls *tls = &client->options.tls;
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
    int rc;

    *client = (struct client){.interrupt_fd = -1, .not_after = CLIENT_NEVER, .options = *options};
    for (size_t i = 0; i < sizeof(files) / sizeof(files[0]); i++) {
        if (files[i] != NULL && access(files[i], R_OK) != 0) {
            return ms_err_set(err, MS_EUSAGE, errno, "cannot read %s", files[i]);
        }
    }
    client->needs_login = options->user != NULL;
    rc = add_endpoint(client, options->endpoints, err);
    for (const char *at = options->endpoints; rc == MS_OK && (at = strchr(at, ',')) != NULL;) {
        rc = add_endpoint(client, ++at, err);
    }
    return rc == MS_OK ? http_client_create(&options->tls, &client->http, err) : rc;
}

void client_fini(struct client *client)
{
    http_client_destroy(client->http);
    free(client->authorization);
}

/* ---- requests to one node -------------------------------------------------------------------- */

static int begin(const struct client *client, struct http_client *http, const struct call *call,
                 struct ms_err *err)
{
    char url[MS_CLIENT_URLS_BYTES + PATH_BYTES_MAX];
    const char *endpoint = client->endpoints[client->current];
    struct ms_peer_url socket;
    const bool is_socket =
        ms_url_is_unix(endpoint) && ms_peer_url_parse(endpoint, strlen(endpoint), &socket) == MS_OK;
    char base[MS_PEER_URL_BYTES];
    char timeout[48] = "Grpc-Timeout:";
    const char *const headers[] = {
        "Content-Type: application/json",
        /* Suppress the Expect header. libcurl omits any header that is given without a value. */
        "Expect:",
        call->kind == CLIENT_LOCAL ? "hasleader:" : "hasleader: true",
        timeout,
        client->authorization,
        NULL,
    };
    const struct http_client_request request = {.url = url,
                                                .socket_path = is_socket ? socket.path : NULL,
                                                .headers = headers,
                                                .body = call->body,
                                                .is_stream = call->is_stream};

    if (strcmp(call->path, "kv/range") == 0) {
        /*
         * Override the server's request timeout, so that a long read can finish. The value is
         * slightly longer than the client's own timeout, so the client times out first.
         */
        (void)snprintf(timeout, sizeof(timeout), "Grpc-Timeout: %lluS",
                       (unsigned long long)client->options.timeout_ms / 1000 + 2);
    }
    if (is_socket) {
        socket.port = 1; /* libcurl ignores the port, but rejects port 0. */
        ms_listen_url_with_host(&socket, socket.host, base);
    }
    (void)snprintf(url, sizeof(url), "%s/v3/%s", is_socket ? base : endpoint, call->path);
    return http_client_begin(http, &request, err);
}

/*
 * Sends one request and parses its response. Returns MS_EUNAVAILABLE if the request may be retried.
 * Returns MS_ETIMEDOUT if the outcome is unknown and the request must not be retried.
 */
static int exchange(struct client *client, const struct call *call, struct ms_instant until,
                    json_t **response, struct ms_err *err)
{
    struct bytes text;
    int rc = begin(client, client->http, call, err);

    if (rc == MS_OK) {
        rc = http_client_receive(client->http, until, client->interrupt_fd, &text, err);
    }
    if (rc == MS_OK) {
        rc = message_parse(text, response, err);
    }
    client->has_reached_node |= rc != MS_EUNAVAILABLE;
    if (rc == MS_EAGAIN || rc == MS_EUNAVAILABLE) {
        return call->kind == CLIENT_ONCE && http_client_was_sent(client->http) ? MS_ETIMEDOUT
                                                                               : MS_EUNAVAILABLE;
    }
    return rc == MS_EDROPPED ? MS_EUNAVAILABLE : rc;
}

/* Gets a new token. If authentication is disabled, the client continues without a token. */
static int log_in(struct client *client, enum client_call kind, struct ms_instant until,
                  struct ms_err *err)
{
    json_t *request =
        json_pack("{ss ss}", "name", client->options.user, "password", client->options.password);
    char *body = json_dumps(request, JSON_COMPACT);
    const struct call call = {.kind = kind, .path = "auth/authenticate", .body = body};
    json_t *response = NULL;
    const char *token;
    int rc;

    free(client->authorization);
    client->authorization = NULL;
    rc = body != NULL
             ? exchange(client, &call, until, &response, err)
             : ms_err_set(err, MS_EUSAGE, 0, "the user name and password must be valid UTF-8");
    token = json_string_value(json_object_get(response, "token"));
    if (rc == MS_OK && (token == NULL || strpbrk(token, "\r\n") != NULL)) {
        rc = ms_err_set(err, MS_EPROTO, 0, "the login response contains no valid token");
    }
    if (rc == MS_OK && asprintf(&client->authorization, "Authorization: %s", token) < 0) {
        client->authorization = NULL;
        rc = ms_err_set(err, MS_ENOMEM, 0, "out of memory");
    }
    if (rc == MS_EINVAL && message_error_has(err, "authentication is not enabled")) {
        rc = MS_OK;
    }
    client->needs_login = rc != MS_OK;
    json_decref(response);
    free(body);
    json_decref(request);
    return rc;
}

bool client_handle_denial(struct client *client, struct ms_err *err)
{
    if (client->options.user == NULL) {
        if (message_error_has(err, "user name is empty")) {
            (void)ms_err_set(err, MS_EPERM, 0, "%s requires authentication; specify a user with %s",
                             client->endpoints[client->current], client->options.user_option);
        }
        return false;
    }
    client->needs_login |=
        client->authorization == NULL || !message_error_has(err, "permission denied");
    return client->needs_login;
}

/*
 * Sends a call to the current endpoint. If the server requires authentication or the token has
 * expired, logs in and sends the call again.
 */
static int call_node(struct client *client, const struct call *call, struct ms_instant until,
                     json_t **response, struct ms_err *err)
{
    const enum client_call login_kind = call->kind == CLIENT_ONCE ? CLIENT_IDEMPOTENT : call->kind;
    unsigned attempts = 0;
    int rc;

    do {
        rc = client->needs_login ? log_in(client, login_kind, until, err) : MS_OK;
        if (rc == MS_OK) {
            rc = exchange(client, call, until, response, err);
        }
    } while (rc == MS_EPERM && client_handle_denial(client, err) &&
             ++attempts < TOKEN_ATTEMPTS_MAX);
    client->endpoint_verified |= rc == MS_OK && call->kind != CLIENT_LOCAL;
    return rc;
}

/*
 * Returns the linearizable read that checks a node. A user may not be allowed to read the key that
 * PROBE names, but every user may list the members.
 */
static const struct call *probe_of(const struct client *client)
{
    static const struct call read = {.kind = CLIENT_IDEMPOTENT, .path = "kv/range", .body = PROBE};
    static const struct call list = {.kind = CLIENT_IDEMPOTENT,
                                     .path = "cluster/member/list",
                                     .body = "{\"linearizable\":true}"};

    return client->options.user != NULL || client->options.tls.cert != NULL ? &list : &read;
}

static int verify_endpoint(struct client *client, struct ms_instant until, struct ms_err *err)
{
    json_t *response = NULL;
    int rc = client->endpoint_verified ? MS_OK
                                       : call_node(client, probe_of(client), until, &response, err);

    json_decref(response);
    /*
     * The node may deny the health check to this client. That still counts as success, because the
     * node responded.
     */
    return rc == MS_EPERM ? MS_OK : rc;
}

/* ---- failover -------------------------------------------------------------------------------- */

void client_next_endpoint(struct client *client)
{
    client->current = (client->current + 1) % client->endpoint_count;
    client->endpoint_verified = false;
}

/* Tries each endpoint once. On MS_EUNAVAILABLE, err lists the error of each endpoint. */
static int try_endpoints(struct client *client, const struct call *call, uint64_t attempt_ms,
                         struct ms_instant deadline, json_t **response, struct ms_err *err)
{
    struct ms_err all = {0};

    for (size_t i = 0; i < client->endpoint_count && !client_has_passed(deadline); i++) {
        const char *endpoint = client->endpoints[client->current];
        const struct ms_instant attempt_deadline = within(attempt_ms, deadline);
        const bool is_once = call->kind == CLIENT_ONCE;
        struct ms_err why;
        int rc = is_once ? verify_endpoint(client, attempt_deadline, &why) : MS_OK;

        if (rc == MS_OK) {
            rc = call_node(client, call, is_once ? deadline : attempt_deadline, response, &why);
        }
        if (rc != MS_EUNAVAILABLE && rc != MS_ETIMEDOUT) {
            return rc == MS_OK ? MS_OK : ms_err_set(err, rc, 0, "%s", why.text);
        }
        client_next_endpoint(client);
        if (rc == MS_ETIMEDOUT) {
            return ms_err_set(err, rc, 0, "the write may or may not have been applied: %s: %s",
                              endpoint, why.text);
        }
        (void)ms_err_set(err, rc, 0, "%s%s%s: %s", all.text, i > 0 ? "; " : "", endpoint, why.text);
        all = *err;
    }
    return MS_EUNAVAILABLE;
}

static int call_cluster(struct client *client, const struct call *call, json_t **response,
                        struct ms_err *err)
{
    const struct ms_instant deadline = within(client->options.timeout_ms, client->not_after);
    const uint64_t all_ms = ms_clock_elapsed_ms(ms_clock_now(), deadline) + 1;
    const uint64_t share_ms = all_ms / client->endpoint_count + 1;
    uint64_t attempt_ms = client->endpoint_count > 1 ? MIN(share_ms, FIRST_ATTEMPT_MS) : all_ms;

    (void)ms_err_set(err, MS_EUNAVAILABLE, 0, "timed out waiting for a response");
    for (;; attempt_ms = MIN(2 * attempt_ms, share_ms)) {
        int rc = try_endpoints(client, call, attempt_ms, deadline, response, err);

        /*
         * Give up if the deadline is close. Another attempt would only time out, and its timeout
         * error would hide the more useful earlier errors.
         */
        if (rc != MS_EUNAVAILABLE || !client->has_reached_node ||
            ms_clock_elapsed_ms(ms_clock_now(), deadline) / 2 < ROUND_PAUSE_MS) {
            return rc;
        }
        rc = client_pause(client, within(ROUND_PAUSE_MS, deadline), err);
        if (rc != MS_OK) {
            return rc;
        }
    }
}

int client_call(struct client *client, enum client_call kind, const char *path, json_t *request,
                json_t **response, struct ms_err *err)
{
    char *body = json_dumps(request, JSON_COMPACT);
    const struct call call = {.kind = kind, .path = path, .body = body};
    json_t *unwanted = NULL;
    int rc;

    json_decref(request);
    if (body == NULL) {
        return ms_err_set(err, MS_ENOMEM, 0, "out of memory");
    }
    rc = call_cluster(client, &call, response != NULL ? response : &unwanted, err);
    json_decref(unwanted);
    free(body);
    return rc;
}

int client_find_node(struct client *client, struct ms_err *err)
{
    json_t *response = NULL;
    int rc = call_cluster(client, probe_of(client), &response, err);

    json_decref(response);
    return rc == MS_EPERM ? MS_OK : rc;
}

int client_begin_stream(const struct client *client, const char *path, struct http_client *http,
                        const char *body, struct ms_err *err)
{
    const struct call call = {
        .kind = CLIENT_IDEMPOTENT, .path = path, .body = body, .is_stream = true};

    return begin(client, http, &call, err);
}
