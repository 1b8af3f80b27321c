/*
 * A minimal gRPC client that, like real client libraries, multiplexes all calls on one connection.
 * Messages are encoded and decoded using the field numbers of etcd's rpc.proto.
 */
#ifndef METASTORE_TESTS_SYSTEM_GRPC_FIXTURE_H
#define METASTORE_TESTS_SYSTEM_GRPC_FIXTURE_H

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <nghttp2/nghttp2.h>
#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

#include "common/base/be.h"
#include "tests/system/fixture.h"

enum {
    GRPC_FRAME_BYTES = 5, /* Message prefix: the compression flag and the length. */
    GRPC_MESSAGE_BYTES = 4096
};

/* ---- messages -------------------------------------------------------------------------------- */

struct grpc_message {
    uint8_t bytes[GRPC_MESSAGE_BYTES];
    size_t len_bytes;
};

/* A decoded protobuf field, which holds a number or bytes. An absent field is all zeros. */
struct grpc_field {
    uint64_t number;
    const uint8_t *data;
    size_t len_bytes;
};

/* Appends a raw varint to a message. */
static inline void grpc_add_varint(struct grpc_message *message, uint64_t value)
{
    do {
        cr_assert_lt(message->len_bytes, sizeof(message->bytes));
        message->bytes[message->len_bytes++] = (uint8_t)((value & 127) | (value > 127 ? 128 : 0));
        value >>= 7;
    } while (value > 0);
}

/* Appends an integer field to a message. */
static inline void grpc_add_number(struct grpc_message *message, unsigned field, uint64_t value)
{
    grpc_add_varint(message, field << 3);
    grpc_add_varint(message, value);
}

/* Appends a length-delimited field to a message. */
static inline void grpc_add_bytes(struct grpc_message *message, unsigned field, const void *data,
                                  size_t len_bytes)
{
    grpc_add_varint(message, field << 3 | 2);
    grpc_add_varint(message, len_bytes);
    cr_assert_leq(message->len_bytes + len_bytes, sizeof(message->bytes));
    memcpy(message->bytes + message->len_bytes, data, len_bytes);
    message->len_bytes += len_bytes;
}

/* Appends a string field to a message. */
static inline void grpc_add_text(struct grpc_message *message, unsigned field, const char *text)
{
    grpc_add_bytes(message, field, text, strlen(text));
}

/* Decodes the varint at *at and advances *at past it. */
static inline uint64_t grpc_read_varint(const uint8_t **at, const uint8_t *end)
{
    uint64_t value = 0;

    for (unsigned shift = 0; *at < end && shift < 64; shift += 7) {
        const uint8_t byte = *(*at)++;

        value |= (uint64_t)(byte & 127) << shift;
        if (byte < 128) {
            return value;
        }
    }
    cr_assert_fail("unterminated varint in a response");
    return 0;
}

/* Returns the first field of the message `outer` whose field number equals `wanted`. */
static inline struct grpc_field grpc_field(struct grpc_field outer, unsigned wanted)
{
    const uint8_t *at = outer.data;
    const uint8_t *end = at + outer.len_bytes;

    while (at < end) {
        const uint64_t key = grpc_read_varint(&at, end);
        struct grpc_field field = {.number = grpc_read_varint(&at, end)};

        if ((key & 7) == 2) {
            field.data = at;
            field.len_bytes = field.number;
            cr_assert_leq(field.len_bytes, (size_t)(end - at),
                          "a field is longer than its message");
            at += field.len_bytes;
        }
        if (key >> 3 == wanted) {
            return field;
        }
    }
    return (struct grpc_field){0};
}

/* ---- calls ----------------------------------------------------------------------------------- */

struct grpc_client {
    int fd;
    nghttp2_session *session;
    const char *authorization; /* The value of this header in all new calls, or NULL for none. */
};

/*
 * One gRPC call. Request messages are sent as they are added, until is_last marks the final
 * request.
 */
struct grpc_call {
    int32_t id;
    /* The request message, including its gRPC prefix, that has not been sent yet. */
    struct grpc_message request;
    bool is_last;
    uint8_t response[4 * GRPC_MESSAGE_BYTES];
    size_t response_bytes;
    FILE *sink; /* If not NULL, the response is written to this stream instead of `response`. */
    bool is_closed;
    char status[8]; /* Value of grpc-status, or "" if no trailers have arrived. */
    char text[128];
};

/* nghttp2 callback that writes frames to the socket. */
static inline ssize_t grpc_on_send(nghttp2_session *session, const uint8_t *data, size_t len_bytes,
                                   int flags, void *ctx)
{
    const struct grpc_client *grpc = ctx;

    (void)session;
    (void)flags;
    return http_raw_send(grpc->fd, data, len_bytes) ? (ssize_t)len_bytes
                                                    : NGHTTP2_ERR_CALLBACK_FAILURE;
}

/* nghttp2 callback that supplies a call's queued request. */
static inline ssize_t grpc_on_request_wanted(nghttp2_session *session, int32_t id, uint8_t *buf,
                                             size_t buf_bytes, uint32_t *flags,
                                             nghttp2_data_source *source, void *ctx)
{
    struct grpc_call *call = source->ptr;
    const size_t len_bytes = call->request.len_bytes;

    (void)session;
    (void)id;
    (void)ctx;
    cr_assert_leq(len_bytes, buf_bytes);
    memcpy(buf, call->request.bytes, len_bytes);
    call->request.len_bytes = 0;
    *flags |= call->is_last ? (uint32_t)NGHTTP2_DATA_FLAG_EOF : 0;
    return len_bytes == 0 && !call->is_last ? NGHTTP2_ERR_DEFERRED : (ssize_t)len_bytes;
}

/* nghttp2 callback that stores the grpc-status and grpc-message trailers. */
static inline int grpc_on_header(nghttp2_session *session, const nghttp2_frame *frame,
                                 const uint8_t *name, size_t name_bytes, const uint8_t *value,
                                 size_t value_bytes, uint8_t flags, void *ctx)
{
    struct grpc_call *call = nghttp2_session_get_stream_user_data(session, frame->hd.stream_id);

    (void)flags;
    (void)ctx;
    if (name_bytes == 11 && memcmp(name, "grpc-status", 11) == 0) {
        (void)snprintf(call->status, sizeof(call->status), "%.*s", (int)value_bytes, value);
    } else if (name_bytes == 12 && memcmp(name, "grpc-message", 12) == 0) {
        (void)snprintf(call->text, sizeof(call->text), "%.*s", (int)value_bytes, value);
    }
    return 0;
}

/* nghttp2 callback that appends received data to the call's response buffer. */
static inline int grpc_on_data(nghttp2_session *session, uint8_t flags, int32_t id,
                               const uint8_t *data, size_t len_bytes, void *ctx)
{
    struct grpc_call *call = nghttp2_session_get_stream_user_data(session, id);

    (void)flags;
    (void)ctx;
    if (call->sink != NULL) {
        return fwrite(data, 1, len_bytes, call->sink) == len_bytes ? 0
                                                                   : NGHTTP2_ERR_CALLBACK_FAILURE;
    }
    cr_assert_leq(call->response_bytes + len_bytes, sizeof(call->response));
    memcpy(call->response + call->response_bytes, data, len_bytes);
    call->response_bytes += len_bytes;
    return 0;
}

/* nghttp2 callback that marks a call as closed. */
static inline int grpc_on_close(nghttp2_session *session, int32_t id, uint32_t code, void *ctx)
{
    struct grpc_call *call = nghttp2_session_get_stream_user_data(session, id);

    (void)code;
    (void)ctx;
    call->is_closed = true;
    return 0;
}

/* Opens an HTTP/2 connection to the node. */
static inline void grpc_connect(struct grpc_client *grpc)
{
    nghttp2_session_callbacks *callbacks;

    grpc->authorization = NULL;
    grpc->fd = http_raw_connect(node.port);
    /* Send window updates at once, as real clients do. */
    cr_assert_eq(setsockopt(grpc->fd, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int)), 0);
    cr_assert_eq(nghttp2_session_callbacks_new(&callbacks), 0);
    nghttp2_session_callbacks_set_send_callback(callbacks, grpc_on_send);
    nghttp2_session_callbacks_set_on_header_callback(callbacks, grpc_on_header);
    nghttp2_session_callbacks_set_on_data_chunk_recv_callback(callbacks, grpc_on_data);
    nghttp2_session_callbacks_set_on_stream_close_callback(callbacks, grpc_on_close);
    cr_assert_eq(nghttp2_session_client_new(&grpc->session, callbacks, grpc), 0);
    nghttp2_session_callbacks_del(callbacks);
    cr_assert_eq(nghttp2_submit_settings(grpc->session, 0, NULL, 0), 0);
}

/* Closes the connection and frees its session. */
static inline void grpc_disconnect(struct grpc_client *grpc)
{
    nghttp2_session_del(grpc->session);
    (void)close(grpc->fd);
}

/* Queues a request on a call. The call must have no unsent request. */
static inline void grpc_send(struct grpc_client *grpc, struct grpc_call *call,
                             const struct grpc_message *request, bool is_last)
{
    struct grpc_message *framed = &call->request;

    cr_assert_leq(request->len_bytes + GRPC_FRAME_BYTES, sizeof(framed->bytes));
    framed->bytes[0] = 0;
    ms_be_put_u32(framed->bytes + 1, (uint32_t)request->len_bytes);
    memcpy(framed->bytes + GRPC_FRAME_BYTES, request->bytes, request->len_bytes);
    framed->len_bytes = GRPC_FRAME_BYTES + request->len_bytes;
    call->is_last = is_last;
    /* This call fails harmlessly if the stream has not started yet. */
    (void)nghttp2_session_resume_data(grpc->session, call->id);
}

/* Returns the HTTP path of a call such as "KV/Put", in a static buffer. */
static inline const char *grpc_path(const char *name)
{
    static char path[64];

    (void)snprintf(path, sizeof(path), "/etcdserverpb.%s", name);
    return path;
}

/* Starts a call, such as "KV/Put", with its first request. */
static inline void grpc_begin(struct grpc_client *grpc, struct grpc_call *call, const char *name,
                              const struct grpc_message *request, bool is_last)
{
    const nghttp2_data_provider provider = {.source.ptr = call,
                                            .read_callback = grpc_on_request_wanted};
    const char *path = grpc_path(name);
    const char *user = grpc->authorization != NULL ? grpc->authorization : "";
#define FIELD(name_, value_) \
    {(uint8_t *)(name_), (uint8_t *)(value_), strlen(name_), strlen(value_), 0}
    const nghttp2_nv fields[] = {
        FIELD(":method", "POST"),    FIELD(":scheme", "http"),
        FIELD(":path", path),        FIELD(":authority", node.url),
        FIELD("te", "trailers"),     FIELD("content-type", "application/grpc"),
        FIELD("authorization", user)};
#undef FIELD
    const size_t count = sizeof(fields) / sizeof(fields[0]) - (grpc->authorization == NULL);

    *call = (struct grpc_call){0};
    grpc_send(grpc, call, request, is_last);
    call->id = nghttp2_submit_request(grpc->session, NULL, fields, count, &provider, call);
    cr_assert_gt(call->id, 0);
}

/* Sends all queued frames, then waits for incoming data and processes it. */
static inline void grpc_exchange(struct grpc_client *grpc)
{
    struct pollfd wait = {.fd = grpc->fd, .events = POLLIN};
    uint8_t bytes[16384];
    ssize_t got;

    cr_assert_eq(nghttp2_session_send(grpc->session), 0);
    cr_assert_eq(poll(&wait, 1, NODE_DEADLINE_MS), 1, "timed out waiting for a response");
    got = recv(grpc->fd, bytes, sizeof(bytes), 0);
    cr_assert_gt(got, 0, "the connection was closed");
    cr_assert_eq(nghttp2_session_mem_recv(grpc->session, bytes, (size_t)got), got);
}

/*
 * Removes the call's next response and stores it in *out, which is valid until this function is
 * called again. Returns false if no complete response has arrived.
 */
static inline bool grpc_next_response(struct grpc_call *call, struct grpc_field *out)
{
    static uint8_t message[sizeof(call->response)];
    size_t len_bytes;

    if (call->response_bytes < GRPC_FRAME_BYTES) {
        return false;
    }
    len_bytes = ms_be_get_u32(call->response + 1);
    if (call->response_bytes < GRPC_FRAME_BYTES + len_bytes) {
        return false;
    }
    memcpy(message, call->response + GRPC_FRAME_BYTES, len_bytes);
    call->response_bytes -= GRPC_FRAME_BYTES + len_bytes;
    memmove(call->response, call->response + GRPC_FRAME_BYTES + len_bytes, call->response_bytes);
    *out = (struct grpc_field){.data = message, .len_bytes = len_bytes};
    return true;
}

#endif
