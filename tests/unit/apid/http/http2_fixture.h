/*
 * Runs the HTTP server with the test's own request handler, and provides an HTTP/2 client. The
 * client logs what it receives as text: [...] is a HEADERS frame, (...) is body data, and "end" or
 * "reset" marks the end of the stream.
 */
#ifndef METASTORE_TESTS_UNIT_APID_HTTP2_FIXTURE_H
#define METASTORE_TESTS_UNIT_APID_HTTP2_FIXTURE_H

#include <nghttp2/nghttp2.h>

#include "tests/unit/apid/api_fixture.h"

struct http2_client {
    int fd;
    nghttp2_session *session;
    char log[8192];
    size_t log_bytes;
    const char *body; /* The part of the request body that has not been sent yet. */
    size_t body_bytes;
    bool body_ends;
    const char *content_type; /* Content-Type of the request. */
    const char *timeout;
    const char *header; /* Name of an extra request header, whose value is header_value. */
    const char *header_value;
    const char *length;       /* Value of Content-Length, or NULL to omit the header. */
    void (*run_server)(void); /* Runs one iteration of the server's event loop. */
    unsigned ping_acks;
    unsigned goaway_count;
    uint32_t goaway; /* Error code of the last GOAWAY frame. */
    uint32_t reset;  /* Error code of the last RST_STREAM frame. */
    bool closed;
};

static struct http_server *server;

/* Creates the server and makes it listen on fixture.port. */
static inline void http2_server_start(const struct http_options *options)
{
    struct ms_err err;

    (void)signal(SIGPIPE, SIG_IGN);
    cr_assert_eq(http_create(options, &server, &err), MS_OK, "%s", err.text);
    cr_assert_eq(http_listen(server, fixture_listener(&fixture.port), MS_LISTENER_PLAIN), MS_OK);
}

/* Runs one iteration of the server's event loop, waiting at most 1 ms. */
static inline void http2_server_run_once(void)
{
    http_run(server, 1);
}

/* Appends text to the client's log. Text that does not fit is dropped. */
static inline void http2_log_append(struct http2_client *client, const void *text, size_t len_bytes)
{
    if (client->log_bytes + len_bytes < sizeof(client->log)) {
        memcpy(client->log + client->log_bytes, text, len_bytes);
        client->log_bytes += len_bytes;
    }
}

/* libnghttp2 callback that writes the client's output to its socket. */
static inline ssize_t http2_on_send(nghttp2_session *session, const uint8_t *data, size_t len_bytes,
                                    int flags, void *ctx)
{
    const struct http2_client *client = ctx;
    ssize_t sent = send(client->fd, data, len_bytes, MSG_NOSIGNAL);

    (void)session;
    (void)flags;
    return sent >= 0 ? sent : NGHTTP2_ERR_WOULDBLOCK;
}

/* libnghttp2 callback that logs the start of a HEADERS frame. */
static inline int http2_on_begin(nghttp2_session *session, const nghttp2_frame *frame, void *ctx)
{
    (void)session;
    (void)frame;
    http2_log_append(ctx, "[", 1);
    return 0;
}

/* libnghttp2 callback that logs :status and the x-* and grpc-* headers. */
static inline int http2_on_header(nghttp2_session *session, const nghttp2_frame *frame,
                                  const uint8_t *name, size_t name_bytes, const uint8_t *value,
                                  size_t value_bytes, uint8_t flags, void *ctx)
{
    (void)session;
    (void)frame;
    (void)flags;
    if (memcmp(name, ":s", 2) == 0 || memcmp(name, "x-", 2) == 0 || memcmp(name, "grpc-", 5) == 0) {
        http2_log_append(ctx, name, name_bytes);
        http2_log_append(ctx, "=", 1);
        http2_log_append(ctx, value, value_bytes);
        http2_log_append(ctx, " ", 1);
    }
    return 0;
}

/*
 * libnghttp2 callback that adds a mark to the log when a header block or a stream ends. It also
 * records GOAWAY frames.
 */
static inline int http2_on_frame(nghttp2_session *session, const nghttp2_frame *frame, void *ctx)
{
    struct http2_client *client = ctx;

    (void)session;
    if (frame->hd.type == NGHTTP2_HEADERS) {
        http2_log_append(ctx, "]", 1);
    } else if (frame->hd.type == NGHTTP2_PING) {
        client->ping_acks += (frame->hd.flags & NGHTTP2_FLAG_ACK) != 0;
    } else if (frame->hd.type == NGHTTP2_GOAWAY) {
        client->goaway_count++;
        client->goaway = frame->goaway.error_code;
    } else if (frame->hd.type == NGHTTP2_RST_STREAM) {
        client->reset = frame->rst_stream.error_code;
        http2_log_append(ctx, "reset", 5);
        return 0;
    }
    if ((frame->hd.type == NGHTTP2_HEADERS || frame->hd.type == NGHTTP2_DATA) &&
        (frame->hd.flags & NGHTTP2_FLAG_END_STREAM) != 0) {
        http2_log_append(ctx, "end", 3);
    }
    return 0;
}

/* libnghttp2 callback that logs response body data. */
static inline int http2_on_data(nghttp2_session *session, uint8_t flags, int32_t id,
                                const uint8_t *data, size_t len_bytes, void *ctx)
{
    (void)session;
    (void)flags;
    (void)id;
    http2_log_append(ctx, "(", 1);
    http2_log_append(ctx, data, len_bytes);
    http2_log_append(ctx, ")", 1);
    return 0;
}

/* libnghttp2 callback that supplies the request body from client->body. */
static inline ssize_t http2_read_request_body(nghttp2_session *session, int32_t id, uint8_t *buf,
                                              size_t buf_bytes, uint32_t *flags,
                                              nghttp2_data_source *source, void *ctx)
{
    struct http2_client *client = ctx;
    size_t part_bytes = client->body_bytes < buf_bytes ? client->body_bytes : buf_bytes;

    (void)session;
    (void)id;
    (void)source;
    memcpy(buf, client->body, part_bytes);
    client->body += part_bytes;
    client->body_bytes -= part_bytes;
    if (client->body_bytes == 0 && client->body_ends) {
        *flags |= NGHTTP2_DATA_FLAG_EOF;
    } else if (part_bytes == 0) {
        return NGHTTP2_ERR_DEFERRED;
    }
    return (ssize_t)part_bytes;
}

/* Connects the client and submits `count` settings. `settings` may be NULL. */
static inline void http2_client_start(struct http2_client *client,
                                      const nghttp2_settings_entry *settings, size_t count)
{
    nghttp2_session_callbacks *callbacks;

    *client = (struct http2_client){.fd = fixture_connect(fixture.port),
                                    .body_ends = true,
                                    .content_type = "text/plain",
                                    .timeout = "2500u",
                                    .header = "x-word",
                                    .header_value = "yes",
                                    .run_server = http2_server_run_once};
    cr_assert_eq(nghttp2_session_callbacks_new(&callbacks), 0);
    nghttp2_session_callbacks_set_send_callback(callbacks, http2_on_send);
    nghttp2_session_callbacks_set_on_begin_headers_callback(callbacks, http2_on_begin);
    nghttp2_session_callbacks_set_on_header_callback(callbacks, http2_on_header);
    nghttp2_session_callbacks_set_on_frame_recv_callback(callbacks, http2_on_frame);
    nghttp2_session_callbacks_set_on_data_chunk_recv_callback(callbacks, http2_on_data);
    cr_assert_eq(nghttp2_session_client_new(&client->session, callbacks, client), 0);
    nghttp2_session_callbacks_del(callbacks);
    cr_assert_eq(nghttp2_submit_settings(client->session, 0, settings, count), 0);
}

/* Submits a request with the client's configured headers, and returns its stream ID. */
static inline int32_t http2_request(struct http2_client *client, const char *method,
                                    const char *path, bool has_body)
{
    const nghttp2_data_provider provider = {.read_callback = http2_read_request_body};
#define FIELD(name_, value_) \
    {(uint8_t *)(name_), (uint8_t *)(value_), strlen(name_), strlen(value_), 0}
    const nghttp2_nv fields[] = {
        FIELD(":method", method),
        FIELD(":scheme", "http"),
        FIELD(":authority", "x"),
        FIELD(":path", path),
        FIELD("grpc-timeout", client->timeout),
        FIELD(client->header, client->header_value),
        FIELD("content-type", client->content_type),
        FIELD("content-length", client->length != NULL ? client->length : "")};
    const size_t count = sizeof(fields) / sizeof(fields[0]) - (client->length == NULL ? 1 : 0);
#undef FIELD

    return nghttp2_submit_request(client->session, NULL, fields, count, has_body ? &provider : NULL,
                                  NULL);
}

/* Sends the client's pending frames, runs the server once and reads its output. */
static inline void http2_run_once(struct http2_client *client)
{
    uint8_t bytes[65536];
    ssize_t got;

    (void)nghttp2_session_send(client->session);
    client->run_server();
    while ((got = recv(client->fd, bytes, sizeof(bytes), 0)) > 0) {
        cr_assert_eq(nghttp2_session_mem_recv(client->session, bytes, (size_t)got), got);
    }
    client->closed = client->closed || got == 0 || errno != EAGAIN;
}

/*
 * Runs client and server until the log contains `text`, then clears the log. Adjacent DATA frames
 * are merged in the log.
 */
static inline void http2_expect(struct http2_client *client, const char *text)
{
    const struct ms_instant start = ms_clock_now();

    while (strstr(client->log, text) == NULL) {
        char *seam;

        cr_assert_lt(ms_clock_elapsed_ms(start, ms_clock_now()), FIXTURE_TIMEOUT_MS, "no %s in: %s",
                     text, client->log);
        http2_run_once(client);
        while ((seam = strstr(client->log, ")(")) != NULL) {
            memmove(seam, seam + 2, strlen(seam + 2) + 1);
            client->log_bytes -= 2;
        }
    }
    client->log_bytes = 0;
    memset(client->log, 0, sizeof(client->log));
}

/* Closes the client's connection and frees its session. */
static inline void http2_client_end(struct http2_client *client)
{
    (void)close(client->fd);
    nghttp2_session_del(client->session);
}

#endif
