/*
 * Minimal gRPC client for the load generators. It multiplexes many calls over a few connections.
 * Any error, including a gRPC status other than OK, exits the program with status 1.
 */
#ifndef METASTORE_TESTS_BENCH_GRPC_CLIENT_H
#define METASTORE_TESTS_BENCH_GRPC_CLIENT_H

#include <err.h>
#include <nghttp2/nghttp2.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/be.h"
#include "common/base/clock.h"
#include "common/v3/proto.h"
#include "tests/bench/client.h"

enum {
    GRPC_CONNECTIONS_MAX = 64,
    GRPC_TIMEOUT_S = 60,
    GRPC_FRAME_BYTES = 5,
    GRPC_WINDOW_BYTES = 4 << 20
};

struct grpc_bytes {
    uint8_t *data;
    size_t len_bytes;
    size_t capacity_bytes;
};

/* One gRPC call. The struct is freed automatically when the call's HTTP/2 stream closes. */
struct grpc_call {
    const struct v3_call *kind;
    void (*on_response)(struct grpc_call *call, const void *response);
    nghttp2_session *session;
    int32_t id;
    uint64_t tag;            /* For the caller's use. */
    struct ms_instant began; /* For the caller's use. */
    bool responded;
    size_t sent_bytes; /* The part of `out` that nghttp2 has taken. */
    struct grpc_bytes out;
    struct grpc_bytes in;
};

static struct pollfd grpc_sockets[GRPC_CONNECTIONS_MAX];
static nghttp2_session *grpc_sessions[GRPC_CONNECTIONS_MAX];
static size_t grpc_connections;
static size_t grpc_open_calls;

/* Exits with an error message if the condition `holds` is false. */
static inline void grpc_require(bool holds, const char *what)
{
    if (!holds) {
        errx(1, "%s failed", what);
    }
}

/* Extends the buffer by more_bytes and returns a pointer to the new space. */
static inline uint8_t *grpc_grow(struct grpc_bytes *bytes, size_t more_bytes)
{
    if (bytes->len_bytes + more_bytes >= bytes->capacity_bytes) {
        bytes->capacity_bytes = 2 * bytes->len_bytes + more_bytes + 1;
        bytes->data = realloc(bytes->data, bytes->capacity_bytes);
        grpc_require(bytes->data != NULL, "an allocation");
    }
    bytes->len_bytes += more_bytes;
    return bytes->data + bytes->len_bytes - more_bytes;
}

/* Removes used_bytes from the front of the buffer. */
static inline void grpc_consume(struct grpc_bytes *bytes, size_t used_bytes)
{
    bytes->len_bytes -= used_bytes;
    memmove(bytes->data, bytes->data + used_bytes, bytes->len_bytes);
}

/* nghttp2 callback that supplies the next request bytes of a call. */
static inline ssize_t grpc_on_read_source(nghttp2_session *session, int32_t id, uint8_t *buf,
                                          size_t capacity_bytes, uint32_t *flags,
                                          nghttp2_data_source *source, void *ctx)
{
    struct grpc_call *call = source->ptr;
    const size_t left_bytes = call->out.len_bytes - call->sent_bytes;
    const size_t len_bytes = left_bytes < capacity_bytes ? left_bytes : capacity_bytes;

    (void)session, (void)id, (void)ctx;
    if (len_bytes == 0) {
        return NGHTTP2_ERR_DEFERRED;
    }
    memcpy(buf, call->out.data + call->sent_bytes, len_bytes);
    call->sent_bytes += len_bytes;
    if (len_bytes == left_bytes) {
        call->out.len_bytes = call->sent_bytes = 0;
        if (call->kind->streams != V3_STREAMS_BOTH) {
            *flags |= NGHTTP2_DATA_FLAG_EOF;
        }
    }
    return (ssize_t)len_bytes;
}

/* Decodes one response message and passes it to the call's callback. */
static inline void grpc_handle_response(struct grpc_call *call, struct ms_bytes text)
{
    const struct v3_type *type = call->kind->response;
    struct v3_arena arena;
    void *response;

    v3_arena_init(&arena, SIZE_MAX / 2);
    response = v3_arena_alloc(&arena, type->struct_bytes);
    grpc_require(response != NULL && v3_proto.decode(type, &text, &arena, response, NULL) == MS_OK,
                 "decoding a response");
    call->responded = true;
    call->on_response(call, response);
    v3_arena_fini(&arena);
}

/* nghttp2 callback that buffers response data and handles each complete message. */
static inline int grpc_on_data(nghttp2_session *session, uint8_t flags, int32_t id,
                               const uint8_t *data, size_t len_bytes, void *ctx)
{
    struct grpc_call *call = nghttp2_session_get_stream_user_data(session, id);
    size_t at = 0;

    (void)flags, (void)ctx;
    memcpy(grpc_grow(&call->in, len_bytes), data, len_bytes);
    while (call->in.len_bytes - at >= GRPC_FRAME_BYTES) {
        const struct ms_bytes text = {.data = call->in.data + at + GRPC_FRAME_BYTES,
                                      .len_bytes = ms_be_get_u32(call->in.data + at + 1)};

        if (call->in.len_bytes - at - GRPC_FRAME_BYTES < text.len_bytes) {
            break;
        }
        grpc_handle_response(call, text);
        at += GRPC_FRAME_BYTES + text.len_bytes;
    }
    grpc_consume(&call->in, at);
    return 0;
}

/* nghttp2 callback that fails the benchmark if a call returns an error status. */
static inline int grpc_on_header(nghttp2_session *session, const nghttp2_frame *frame,
                                 const uint8_t *name, size_t name_bytes, const uint8_t *value,
                                 size_t value_bytes, uint8_t flags, void *ctx)
{
    (void)name_bytes, (void)value_bytes, (void)flags, (void)ctx;
    if (strcmp((const char *)name, "grpc-status") == 0 && strcmp((const char *)value, "0") != 0) {
        const struct grpc_call *call =
            nghttp2_session_get_stream_user_data(session, frame->hd.stream_id);

        errx(1, "%s returned gRPC status %s", call->kind->grpc_path, (const char *)value);
    }
    return 0;
}

/*
 * nghttp2 callback that frees a finished call. The benchmark fails if a bidirectional call ends, or
 * if another call is reset or ends without a response.
 */
static inline int grpc_on_close(nghttp2_session *session, int32_t id, uint32_t code, void *ctx)
{
    struct grpc_call *call = nghttp2_session_get_stream_user_data(session, id);

    (void)ctx;
    grpc_require(call->kind->streams != V3_STREAMS_BOTH && call->responded &&
                     code == NGHTTP2_NO_ERROR,
                 call->kind->grpc_path);
    free(call->in.data);
    free(call->out.data);
    free(call);
    grpc_open_calls--;
    return 0;
}

/* Opens `count` connections to a port on 127.0.0.1. */
static inline void grpc_connect(uint16_t port, size_t count)
{
    const nghttp2_settings_entry window = {NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE, GRPC_WINDOW_BYTES};
    nghttp2_session_callbacks *callbacks;

    grpc_require(count <= GRPC_CONNECTIONS_MAX, "opening so many connections");
    grpc_connections = count;
    grpc_require(nghttp2_session_callbacks_new(&callbacks) == 0, "an allocation");
    nghttp2_session_callbacks_set_on_data_chunk_recv_callback(callbacks, grpc_on_data);
    nghttp2_session_callbacks_set_on_header_callback(callbacks, grpc_on_header);
    nghttp2_session_callbacks_set_on_stream_close_callback(callbacks, grpc_on_close);
    for (size_t i = 0; i < grpc_connections; i++) {
        nghttp2_session **session = &grpc_sessions[i];

        grpc_sockets[i] = (struct pollfd){.fd = client_connect(port), .events = POLLIN};
        grpc_require(
            grpc_sockets[i].fd >= 0 && nghttp2_session_client_new(session, callbacks, NULL) == 0 &&
                nghttp2_submit_settings(*session, 0, &window, 1) == 0 &&
                nghttp2_session_set_local_window_size(*session, 0, 0, GRPC_WINDOW_BYTES) == 0,
            "connecting");
    }
    nghttp2_session_callbacks_del(callbacks);
}

/* Returns an HTTP/2 header field that borrows name and value. */
static inline nghttp2_nv grpc_field(const char *name, const char *value)
{
    return (nghttp2_nv){(uint8_t *)name, (uint8_t *)value, strlen(name), strlen(value), 0};
}

/* Starts a call on the given connection. The callback receives each response message. */
static inline struct grpc_call *grpc_begin(size_t connection, enum v3_call_id id,
                                           void (*on_response)(struct grpc_call *, const void *))
{
    struct grpc_call *call = malloc(sizeof(*call));
    const nghttp2_data_provider provider = {.source.ptr = call,
                                            .read_callback = grpc_on_read_source};
    const nghttp2_nv fields[] = {grpc_field(":method", "POST"),
                                 grpc_field(":scheme", "http"),
                                 grpc_field(":path", v3_calls[id].grpc_path),
                                 grpc_field(":authority", "bench"),
                                 grpc_field("te", "trailers"),
                                 grpc_field("content-type", "application/grpc")};

    grpc_require(call != NULL, "an allocation");
    *call = (struct grpc_call){
        .kind = &v3_calls[id], .on_response = on_response, .session = grpc_sessions[connection]};
    call->id = nghttp2_submit_request(call->session, NULL, fields,
                                      sizeof(fields) / sizeof(fields[0]), &provider, call);
    grpc_require(call->id > 0, "beginning a call");
    grpc_open_calls++;
    return call;
}

/* Encodes a request message and queues it on the call. */
static inline void grpc_send(struct grpc_call *call, const void *request)
{
    const size_t capacity_bytes = v3_proto.max_encoded_bytes(call->kind->request, request);
    uint8_t *frame = grpc_grow(&call->out, GRPC_FRAME_BYTES + capacity_bytes);
    const size_t len_bytes =
        v3_proto.encode(call->kind->request, request, frame + GRPC_FRAME_BYTES, capacity_bytes);

    frame[0] = 0;
    ms_be_put_u32(frame + 1, (uint32_t)len_bytes);
    call->out.len_bytes -= capacity_bytes - len_bytes;
    /* This call fails harmlessly if the HTTP/2 stream has not started yet. */
    (void)nghttp2_session_resume_data(call->session, call->id);
}

/*
 * Sends all queued data, then waits up to wait_ns for incoming data and handles it. Returns false
 * if no data arrived.
 */
static inline bool grpc_poll(uint64_t wait_ns)
{
    const struct timespec wait = {.tv_sec = (time_t)(wait_ns / 1000000000),
                                  .tv_nsec = (long)(wait_ns % 1000000000)};
    static uint8_t in[1 << 18];
    static struct grpc_bytes out;
    int ready;

    for (size_t i = 0; i < grpc_connections; i++) {
        const uint8_t *frame;
        ssize_t len_bytes;

        out.len_bytes = 0;
        while ((len_bytes = nghttp2_session_mem_send(grpc_sessions[i], &frame)) > 0) {
            memcpy(grpc_grow(&out, (size_t)len_bytes), frame, (size_t)len_bytes);
        }
        grpc_require(out.len_bytes == 0 || send(grpc_sockets[i].fd, out.data, out.len_bytes, 0) ==
                                               (ssize_t)out.len_bytes,
                     "sending");
    }
    ready = ppoll(grpc_sockets, grpc_connections, &wait, NULL);
    grpc_require(ready >= 0, "waiting");
    for (size_t i = 0; i < grpc_connections; i++) {
        if (grpc_sockets[i].revents != 0) {
            const ssize_t got = recv(grpc_sockets[i].fd, in, sizeof(in), 0);

            grpc_require(got > 0 &&
                             nghttp2_session_mem_recv(grpc_sessions[i], in, (size_t)got) == got,
                         "receiving");
        }
    }
    return ready > 0;
}

/* Like grpc_poll(), but waits until data arrives. Fails after GRPC_TIMEOUT_S. */
static inline void grpc_wait(void)
{
    grpc_require(grpc_poll(GRPC_TIMEOUT_S * UINT64_C(1000000000)), "waiting for a response");
}

#endif
