#include "supervisor/ctl/client/client.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/base64.h"
#include "common/base/clock.h"
#include "common/base/utf8.h"
#include "common/node/outage.h"
#include "supervisor/ctl/client/introduction.h"

/*
 * Initial time for which one endpoint may be silent before the next is tried. A distant one thus
 * gets it for each round trip. It doubles each time all endpoints have been tried, and is not used
 * if there is only one endpoint.
 */
#define FIRST_ATTEMPT_MS 1000

#define ROUND_PAUSE_MS 50

/* Maximum number of times that a call is sent to one node while the node rejects the token. */
#define TOKEN_ATTEMPTS_MAX 3

struct call {
    enum client_call kind;
    enum v3_call_id method;
    const void *request;
};

static const struct v3_range_request health_key = {.key = {(const uint8_t *)"health", 6},
                                                   .count_only = true};
static const struct call health_read = {CLIENT_IDEMPOTENT, V3_CALL_RANGE, &health_key};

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

struct connection_wait client_wait(const struct client *client, struct ms_instant until)
{
    return (struct connection_wait){
        .until = until, .interrupt_fd = client->interrupt_fd, .ticker = client->ticker};
}

int client_pause(const struct client *client, struct ms_instant until, struct ms_err *err)
{
    struct pollfd interrupt = {.fd = client->interrupt_fd, .events = POLLIN};

    while (!client_has_passed(until)) {
        const uint64_t left_ms = ms_clock_elapsed_ms(ms_clock_now(), until) + 1;
        const int ready = poll(&interrupt, 1, (int)MIN(left_ms, CONNECTION_TICK_MS));

        if (client->ticker.tick != NULL) {
            client->ticker.tick(client->ticker.ctx);
        }
        if (ready > 0) {
            return ms_err_set(err, MS_EINTR, 0, "interrupted");
        }
        if (ready < 0 && errno != EINTR) {
            return ms_err_set(err, MS_EIO, errno, "poll failed");
        }
    }
    return MS_OK;
}

/* ---- requests to one node -------------------------------------------------------------------- */

static struct grpc_request request_of(const struct client *client, const struct call *call)
{
    /*
     * Override the server's request timeout, so that a long read can finish. The value is slightly
     * longer than the client's own timeout, so the client times out first.
     */
    const uint64_t timeout_s = client->options.timeout_ms / 1000 + 2;

    return (struct grpc_request){.method = call->method,
                                 .message = call->request,
                                 .token = client->token,
                                 .timeout_s = call->method == V3_CALL_RANGE ? timeout_s : 0,
                                 .needs_leader = call->kind != CLIENT_LOCAL,
                                 .accepts_partial = client->accepts_partial || call == &health_read,
                                 .stays_open = call->method == V3_CALL_WATCH};
}

/* Waits for a call's response, decodes it into *response, and checks who sent it. */
static int receive(const struct client *client, struct grpc_call *call, enum v3_call_id method,
                   const struct connection_wait *wait, struct message *response, struct ms_err *err)
{
    struct ms_bytes encoded;

    MS_TRY(grpc_receive(call, wait, &encoded, err));
    MS_TRY(message_decode(response, v3_calls[method].response, encoded, err));
    return client_check_cluster(client, message_header(response), err);
}

/* Asks the server at the other end of a new connection who it is. See introduction_check(). */
static int introduce(const struct client *client, struct grpc_channel *channel,
                     enum v3_call_id method, const struct connection_wait *wait,
                     struct identity *found, struct ms_err *err)
{
    const struct introduction expected = {
        .url = client->endpoints[client->current],
        .known = &client->known,
        .cluster_id = client->cluster_id,
        .prover = client->options.user != NULL ? client->advertiser : 0,
        /*
         * An anonymous Status is checked by its own response. A gRPC proxy sends each request to
         * the next member, and a download needs a given one.
         */
        .may_ask_status =
            (method != V3_CALL_STATUS || client->token != NULL) && method != V3_CALL_SNAPSHOT};

    return introduction_check(channel, &expected, wait, found, err);
}

/*
 * If the caller demands a cluster or a member, checks that after the login and before `method` is
 * sent. Its own response would come too late for a write, and errors and some responses of etcd
 * have no header.
 */
static int identify(const struct client *client, struct grpc_channel *channel,
                    enum v3_call_id method, const struct connection_wait *wait, struct ms_err *err)
{
    static const struct v3_status_request no_fields;
    static const struct call status = {CLIENT_LOCAL, V3_CALL_STATUS, &no_fields};
    /* A member sends a snapshot of what it has applied, so make it catch up too. */
    const struct grpc_request request =
        request_of(client, method == V3_CALL_SNAPSHOT ? &health_read : &status);
    struct message response = {0};
    struct grpc_call *call = NULL;
    int rc;

    if (client->cluster_id == 0 || grpc_connection(channel)->is_identified ||
        method == V3_CALL_AUTHENTICATE || method == V3_CALL_STATUS || method == V3_CALL_WATCH) {
        return MS_OK;
    }
    MS_TRY_GOTO(out, grpc_begin(channel, &request, &call, err));
    MS_TRY_GOTO(out, receive(client, call, request.method, wait, &response, err));
    if (message_header(&response) == NULL) {
        rc = ms_err_set(err, MS_EPROTO, 0, "%s does not name its cluster",
                        client->endpoints[client->current]);
    }
out:
    grpc_connection(channel)->is_identified = rc == MS_OK;
    message_fini(&response);
    grpc_end(call);
    return rc;
}

/*
 * Sends one request and decodes its response. Returns MS_EUNAVAILABLE if the request may be
 * retried. Returns MS_ETIMEDOUT if the outcome is unknown and the request must not be retried.
 */
static int exchange(struct client *client, const struct call *call,
                    const struct connection_wait *wait, struct ms_err *err)
{
    const struct grpc_request request = request_of(client, call);
    struct grpc_call *started = NULL;
    struct identity found;
    bool was_sent = false;
    int rc;

    MS_TRY_GOTO(out, grpc_connect(client->channel, client->endpoints[client->current], wait, err));
    rc = introduce(client, client->channel, call->method, wait, &found, err);
    if (rc != MS_OK) {
        /* Nothing has been sent, and another endpoint may still lead to the right cluster. */
        rc = rc == MS_EPROTO && client->endpoint_count > 1 && client->cluster_id == 0
                 ? MS_EUNAVAILABLE
                 : rc;
        goto out;
    }
    if (found.cluster_id != 0 && client->advertiser == 0) {
        found.follows_restore_ms = client->known.follows_restore_ms;
        client->known = found;
    }
    MS_TRY_GOTO(out, identify(client, client->channel, call->method, wait, err));
    MS_TRY_GOTO(out, grpc_begin(client->channel, &request, &started, err));
    rc = receive(client, started, call->method, wait, &client->response, err);
    was_sent = grpc_was_sent(started);
    if (rc == MS_OK && client->known.cluster_id == 0 && message_header(&client->response) != NULL) {
        client->known.cluster_id = message_header(&client->response)->cluster_id;
    }
out:
    grpc_end(client->last_call);
    client->last_call = rc == MS_OK ? started : NULL;
    if (rc != MS_OK) {
        grpc_end(started);
    }
    client->has_reached_node |= rc != MS_EUNAVAILABLE || err->reason == V3_ERROR_LEADER_CHANGED;
    if (rc == MS_EAGAIN || rc == MS_EUNAVAILABLE) {
        /* The node may be unreachable, so the next call must not reuse the connection. */
        grpc_disconnect(client->channel);
        return call->kind == CLIENT_ONCE && was_sent ? MS_ETIMEDOUT : MS_EUNAVAILABLE;
    }
    if (rc == MS_EPROTO) {
        grpc_disconnect(client->channel); /* A new connection may lead to the right server. */
    }
    return rc == MS_EDROPPED ? MS_EUNAVAILABLE : rc;
}

static int keep_token(struct client *client, struct ms_err *err)
{
    const struct v3_authenticate_response *response = client->response.fields;
    const struct ms_bytes token = response->token;

    client->token = strndup(ms_bytes_chars(token), token.len_bytes);
    if (client->token == NULL) {
        return ms_err_set(err, MS_ENOMEM, 0, "out of memory");
    }
    return token.len_bytes > 0 && strpbrk(client->token, "\r\n") == NULL
               ? MS_OK
               : ms_err_set(err, MS_EPROTO, 0, "the login response contains no valid token");
}

/* Stores HTTP Basic credentials in place of a token. */
static int keep_password(struct client *client, struct ms_err *err)
{
    static const char scheme[] = "Basic ";
    char *pair;
    const int pair_bytes = asprintf(&pair, "%s:%s", client->options.user, client->options.password);

    if (pair_bytes < 0) {
        return ms_err_set(err, MS_ENOMEM, 0, "out of memory");
    }
    client->token = calloc(1, sizeof(scheme) + MS_BASE64_ENCODED_BYTES((size_t)pair_bytes));
    if (client->token != NULL) {
        (void)ms_base64_encode((const uint8_t *)pair, (size_t)pair_bytes,
                               stpcpy(client->token, scheme));
        client->needs_login = false;
    }
    explicit_bzero(pair, (size_t)pair_bytes);
    free(pair);
    return client->token != NULL ? MS_OK : ms_err_set(err, MS_ENOMEM, 0, "out of memory");
}

static int request_token(struct client *client, enum client_call kind,
                         const struct connection_wait *wait, struct ms_err *err)
{
    const struct v3_authenticate_request request = {.name = ms_bytes_of_text(client->options.user),
                                                    .password =
                                                        ms_bytes_of_text(client->options.password)};
    const struct call call = {.kind = kind, .method = V3_CALL_AUTHENTICATE, .request = &request};

    if (!ms_utf8_is_valid(request.name.data, request.name.len_bytes) ||
        !ms_utf8_is_valid(request.password.data, request.password.len_bytes)) {
        return ms_err_set(err, MS_EUSAGE, 0, "the user name and password must be valid UTF-8");
    }
    MS_TRY(exchange(client, &call, wait, err));
    return keep_token(client, err);
}

/* Gets a new token. If authentication is disabled, the client continues without a token. */
static int log_in(struct client *client, enum client_call kind, const struct connection_wait *wait,
                  struct ms_err *err)
{
    int rc;

    free(client->token);
    client->token = NULL;
    /* HTTP Basic credentials cannot hold a user name with a colon. */
    if (client->sends_password && client->options.other_password == NULL &&
        strchr(client->options.user, ':') == NULL) {
        return keep_password(client, err);
    }
    rc = request_token(client, kind, wait, err);
    if (rc == MS_EINVAL && err->reason == V3_ERROR_WRONG_PASSWORD &&
        client->options.other_password != NULL) {
        const struct client_options first = client->options;

        client->options.password = first.other_password;
        client->options.other_password = first.password;
        rc = request_token(client, kind, wait, err);
        if (rc != MS_OK) {
            client->options = first;
        }
    }
    if (rc == MS_EINVAL && err->reason == V3_ERROR_NO_AUTH) {
        rc = MS_OK;
    }
    /* A command can log in to two clusters, so the error must say which of them it came from. */
    if (rc == MS_EINVAL && err->reason == V3_ERROR_WRONG_PASSWORD) {
        (void)ms_err_reword(err, rc, "%s rejected the login of %s: %s",
                            client->endpoints[client->current], client->options.user_option,
                            err->text);
    }
    client->needs_login = rc != MS_OK;
    return rc;
}

bool client_handle_denial(struct client *client, struct ms_err *err)
{
    if (client->options.user == NULL) {
        if (client->advertiser != 0 && err->reason == V3_ERROR_NO_CREDENTIALS) {
            (void)introduction_reject(client->endpoints[client->current], err);
        } else if (err->reason == V3_ERROR_NO_CREDENTIALS) {
            (void)ms_err_reword(err, MS_EPERM, "%s requires authentication; specify a user with %s",
                                client->endpoints[client->current], client->options.user_option);
        }
        return false;
    }
    client->needs_login |= client->token == NULL || err->reason != V3_ERROR_PERMISSION_DENIED;
    return client->needs_login;
}

/*
 * Returns the linearizable read that checks whether a node is working. A client without credentials
 * reads the key "health", as etcdctl does. A client with credentials lists the members instead,
 * because its user may not be allowed to read that key.
 */
static const struct call *probe_of(const struct client *client)
{
    static const struct v3_member_list_request members = {.linearizable = true};
    static const struct call list = {CLIENT_IDEMPOTENT, V3_CALL_MEMBER_LIST, &members};

    return client->options.user != NULL || client->options.tls.cert != NULL ? &list : &health_read;
}

static int log_in_and_exchange(struct client *client, const struct call *call,
                               const struct connection_wait *wait, struct ms_err *err)
{
    if (client->needs_login) {
        MS_TRY(
            log_in(client, call->kind == CLIENT_ONCE ? CLIENT_IDEMPOTENT : call->kind, wait, err));
    }
    return exchange(client, call, wait, err);
}

/*
 * Sends a call to the current endpoint. If the server requires authentication or the token has
 * expired, logs in and sends the call again.
 */
static int call_node(struct client *client, const struct call *call,
                     const struct connection_wait *wait, struct ms_err *err)
{
    unsigned attempts = 0;
    int rc;

    do {
        rc = log_in_and_exchange(client, call, wait, err);
    } while (rc == MS_EPERM && client_handle_denial(client, err) &&
             ++attempts < TOKEN_ATTEMPTS_MAX);
    /* A superseded cluster rejects reads of keys, but its nodes are working. */
    if (rc == MS_EUNAVAILABLE && call == probe_of(client) && err->reason == V3_ERROR_SUPERSEDED) {
        rc = MS_OK;
    }
    client->endpoint_verified |= rc == MS_OK && call->kind != CLIENT_LOCAL;
    return rc;
}

static int verify_endpoint(struct client *client, const struct call *call,
                           const struct connection_wait *wait, struct ms_err *err)
{
    const int rc =
        client->endpoint_verified ? MS_OK : call_node(client, probe_of(client), wait, err);

    /*
     * Accept a learner as the endpoint for a membership change. Although it rejects the health
     * check, it forwards the change to the leader.
     */
    if (rc == MS_EUNAVAILABLE && call->method == V3_CALL_CHANGE_MEMBER &&
        err->reason == V3_ERROR_LEARNER) {
        return MS_OK;
    }
    /*
     * The node may deny the health check to this client. That still counts as success, because the
     * node responded.
     */
    return rc == MS_EPERM ? MS_OK : rc;
}

/* ---- failover -------------------------------------------------------------------------------- */

int client_check_cluster(const struct client *client, const struct v3_response_header *header,
                         struct ms_err *err)
{
    if (header == NULL) {
        return MS_OK;
    }
    if (client->cluster_id == 0) {
        const struct identity found = {.cluster_id = header->cluster_id, .term = header->raft_term};

        return identity_check(&client->known, &found, client->endpoints[client->current], err);
    }
    if (header->cluster_id == client->cluster_id) {
        return client->member_id == 0 || header->member_id == client->member_id
                   ? MS_OK
                   : ms_err_set(err, MS_EPROTO, 0,
                                "%s leads to several members; is it a load balancer?",
                                client->endpoints[client->current]);
    }
    return ms_err_set(err, MS_EPROTO, 0, "%s belongs to cluster %" PRIx64 " instead of %" PRIx64,
                      client->endpoints[client->current], header->cluster_id, client->cluster_id);
}

void client_next_endpoint(struct client *client)
{
    client->current = (client->current + 1) % client->endpoint_count;
    client->failovers++;
    client->endpoint_verified = false;
}

/* A call that cannot be repeated goes only to a verified endpoint, and gets all remaining time. */
static int try_endpoint(struct client *client, const struct call *call, uint64_t attempt_ms,
                        struct ms_instant deadline, struct ms_err *err)
{
    struct connection_wait wait = client_wait(client, deadline);

    wait.silence_ms = attempt_ms;
    if (call->kind == CLIENT_ONCE) {
        MS_TRY(verify_endpoint(client, call, &wait, err));
        wait.silence_ms = 0;
    }
    return call_node(client, call, &wait, err);
}

/* Tries each endpoint once. On MS_EUNAVAILABLE, err lists the error of each endpoint. */
static int try_endpoints(struct client *client, const struct call *call, uint64_t attempt_ms,
                         struct ms_instant deadline, struct ms_err *err)
{
    struct ms_err all = {0};

    for (size_t i = 0; i < client->endpoint_count && !client_has_passed(deadline); i++) {
        const char *endpoint = client->endpoints[client->current];
        struct ms_err why;
        const int rc = try_endpoint(client, call, attempt_ms, deadline, &why);

        if (rc == MS_OK) {
            return MS_OK;
        }
        *err = why;
        if (rc != MS_EUNAVAILABLE && rc != MS_ETIMEDOUT) {
            return err->status = rc;
        }
        client_next_endpoint(client);
        if (rc == MS_ETIMEDOUT) {
            return ms_err_reword(err, rc, "the write may or may not have been applied: %s: %s",
                                 endpoint, why.text);
        }
        (void)ms_err_reword(err, rc, "%s%s%s: %s", all.text, i > 0 ? "; " : "", endpoint, why.text);
        all = *err;
    }
    return MS_EUNAVAILABLE;
}

static int call_cluster(struct client *client, const struct call *call, struct ms_err *err)
{
    const struct ms_instant deadline = within(client->options.timeout_ms, client->not_after);
    const uint64_t all_ms = ms_clock_elapsed_ms(ms_clock_now(), deadline) + 1;
    const uint64_t share_ms = all_ms / client->endpoint_count + 1;
    uint64_t attempt_ms = client->endpoint_count > 1 ? MIN(share_ms, FIRST_ATTEMPT_MS) : all_ms;

    (void)ms_err_set(err, MS_EUNAVAILABLE, 0, "timed out waiting for a response");
    for (;; attempt_ms = MIN(2 * attempt_ms, share_ms)) {
        const int rc = try_endpoints(client, call, attempt_ms, deadline, err);

        /*
         * Give up if the deadline is close. Another attempt would only time out, and its timeout
         * error would hide the more useful earlier errors.
         */
        if (rc != MS_EUNAVAILABLE || !client->has_reached_node ||
            ms_clock_elapsed_ms(ms_clock_now(), deadline) / 2 < ROUND_PAUSE_MS) {
            return rc;
        }
        MS_TRY(client_pause(client, within(ROUND_PAUSE_MS, deadline), err));
    }
}

int client_invoke(struct client *client, enum client_call kind, enum v3_call_id method,
                  const void *request, struct ms_err *err)
{
    return call_cluster(client, &(struct call){kind, method, request}, err);
}

int client_read(struct client *client, enum v3_call_id method, const void *request,
                struct message *response, struct ms_err *err)
{
    MS_TRY(client_invoke(client, CLIENT_IDEMPOTENT, method, request, err));
    return message_copy(response, &client->response, err);
}

/*
 * Sends the requests [first, end) at once on the current connection. Passes each response to
 * on_response, and stops at the first failure. Returns the number of responses that were passed.
 */
static size_t pipeline(struct client *client, struct call call, size_t first, size_t end,
                       client_response_fn *on_response, void *ctx)
{
    const size_t request_bytes = v3_calls[call.method].request->struct_bytes;
    struct grpc_request request = request_of(client, &call);
    struct grpc_call *calls[CLIENT_REQUESTS_MAX] = {NULL};
    size_t started = first;
    size_t done = first;

    for (; started < end; started++) {
        request.message = (const char *)call.request + started * request_bytes;
        if (grpc_begin(client->channel, &request, &calls[started], NULL) != MS_OK) {
            break;
        }
    }
    for (; done < started; done++) {
        const struct connection_wait wait =
            client_wait(client, within(client->options.timeout_ms, client->not_after));

        if (receive(client, calls[done], call.method, &wait, &client->response, NULL) != MS_OK) {
            break;
        }
        on_response(ctx, done, client->response.fields);
    }
    for (size_t i = first; i < started; i++) {
        grpc_end(calls[i]);
    }
    return done - first;
}

int client_invoke_all(struct client *client, enum v3_call_id method, const void *requests,
                      size_t count, client_response_fn *on_response, void *ctx, struct ms_err *err)
{
    const struct call all = {CLIENT_IDEMPOTENT, method, requests};

    assert(count <= CLIENT_REQUESTS_MAX);
    /*
     * Send the first request with client_invoke(), which finds a working node and logs in. Then
     * pipeline the remaining requests. If one of them fails, start over from that request.
     */
    for (size_t done = 0; done < count;) {
        MS_TRY(client_invoke(client, CLIENT_IDEMPOTENT, method,
                             (const char *)requests + done * v3_calls[method].request->struct_bytes,
                             err));
        on_response(ctx, done++, client->response.fields);
        done += pipeline(client, all, done, count, on_response, ctx);
    }
    return MS_OK;
}

int client_find_node(struct client *client, struct ms_err *err)
{
    const int rc = call_cluster(client, probe_of(client), err);

    return rc == MS_EPERM ? MS_OK : rc;
}

int client_begin_stream(const struct client *client, struct grpc_channel *channel,
                        enum client_call kind, enum v3_call_id method, const void *request,
                        struct grpc_call **out, struct ms_err *err)
{
    struct connection_wait wait =
        client_wait(client, within(client->options.timeout_ms, client->not_after));
    int rc;

    wait.silence_ms = client->options.timeout_ms / client->endpoint_count;
    grpc_disconnect(channel);
    MS_TRY_GOTO(out, grpc_connect(channel, client->endpoints[client->current], &wait, err));
    MS_TRY_GOTO(out, introduce(client, channel, method, &wait, &(struct identity){0}, err));
    MS_TRY_GOTO(out, identify(client, channel, method, &wait, err));
    rc = client_add_stream(client, channel, kind, method, request, out, err);
out:
    return rc == MS_EAGAIN ? MS_EUNAVAILABLE : rc;
}

int client_add_stream(const struct client *client, struct grpc_channel *channel,
                      enum client_call kind, enum v3_call_id method, const void *request,
                      struct grpc_call **out, struct ms_err *err)
{
    const struct grpc_request start = request_of(client, &(struct call){kind, method, request});

    return grpc_begin(channel, &start, out, err);
}
