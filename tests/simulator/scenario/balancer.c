#include "tests/simulator/scenario/balancer.h"

#include <errno.h>
#include <poll.h>
#include <string.h>
#include <sys/param.h>

#include <nghttp2/nghttp2.h>

#include "tests/simulator/scenario/machine.h"
#include "tests/simulator/scenario/rest.h"
#include "tests/simulator/scenario/task.h"
#include "tests/support/files.h"
#include "tests/support/users.h"

/* A PutRequest with prev_kv, in a gRPC frame. The value follows. */
#define PUT_START "\0\0\0\0\x17\x0a\x09/balanced\x20\x01\x12\x08"
#define PUT_PATH  "/etcdserverpb.KV/Put"

enum {
    VALUE_BYTES = 8,
    RESPONSE_MS = 3000,
    BACKOFF_MS = 1000,
    HANDSHAKE_MS = 20000, /* gRPC's time limit for an attempt to connect. */
    /* The first writes after a new connection come quickly, because a member soon catches up. */
    QUICK_WRITES = 4,
    QUICK_PAUSE_MS = 10
};

static struct subchannel {
    int fd;
    nghttp2_session *session; /* NULL while there is no connection. */
    bool is_ready;            /* SETTINGS has arrived, and GOAWAY has not. */
    uint64_t retry_at_ms;
    uint64_t dialed_ms;
    unsigned starts;
} subchannels[HOST_LAST_MEMBER + 1];

/* The one request in progress. */
static struct exchange {
    const struct subchannel *on;
    bool has_ended;
    bool is_unprocessed;
    char status[8]; /* The value of grpc-status, or "" if the member has sent none. */
    char text[512]; /* The value of grpc-message, or the start of the body. */
    size_t text_bytes;
} exchange;

static char put[sizeof(PUT_START) + VALUE_BYTES];
static char *const value = put + sizeof(PUT_START) - 1;
static unsigned quick_writes;
static uint64_t random_state;
static pthread_t thread;

/* ---- callbacks of libnghttp2 ---- */

static int on_frame(nghttp2_session *, const nghttp2_frame *frame, void *ctx)
{
    struct subchannel *subchannel = ctx;

    if (frame->hd.type == NGHTTP2_SETTINGS && (frame->hd.flags & NGHTTP2_FLAG_ACK) == 0) {
        subchannel->is_ready = true;
        quick_writes = QUICK_WRITES;
    } else if (frame->hd.type == NGHTTP2_GOAWAY) {
        subchannel->is_ready = false;
        subchannel->retry_at_ms = 0;
    }
    return 0;
}

static int on_data(nghttp2_session *, uint8_t, int32_t, const uint8_t *data, size_t len_bytes,
                   void *)
{
    len_bytes = MIN(len_bytes, sizeof(exchange.text) - 1 - exchange.text_bytes);
    memcpy(exchange.text + exchange.text_bytes, data, len_bytes);
    exchange.text_bytes += len_bytes;
    return 0;
}

static int on_header(nghttp2_session *session, const nghttp2_frame *, const uint8_t *name, size_t,
                     const uint8_t *text, size_t text_bytes, uint8_t, void *ctx)
{
    if (strcmp((const char *)name, "grpc-status") == 0) {
        files_path(exchange.status, sizeof(exchange.status), "%s", (const char *)text);
    }
    return strcmp((const char *)name, "grpc-message") == 0
               ? on_data(session, 0, 0, text, text_bytes, ctx)
               : 0;
}

static int on_close(nghttp2_session *, int32_t, uint32_t code, void *)
{
    exchange.has_ended = true;
    exchange.is_unprocessed = code == NGHTTP2_REFUSED_STREAM;
    return 0;
}

static ssize_t read_put(nghttp2_session *, int32_t, uint8_t *dst, size_t capacity_bytes,
                        uint32_t *flags, nghttp2_data_source *, void *)
{
    check_that(capacity_bytes >= sizeof(put), "a member's window is too small for a write");
    memcpy(dst, put, sizeof(put) - 1);
    *flags |= NGHTTP2_DATA_FLAG_EOF;
    return sizeof(put) - 1;
}

static ssize_t send_frames(nghttp2_session *, const uint8_t *data, size_t len_bytes, int, void *ctx)
{
    const ssize_t sent = send(((struct subchannel *)ctx)->fd, data, len_bytes, MSG_NOSIGNAL);

    return sent >= 0         ? sent
           : errno == EAGAIN ? NGHTTP2_ERR_WOULDBLOCK
                             : NGHTTP2_ERR_CALLBACK_FAILURE;
}

/* ---- connections ---- */

static void disconnect(struct subchannel *subchannel)
{
    nghttp2_session_del(subchannel->session);
    (void)close(subchannel->fd);
    subchannel->session = NULL;
    subchannel->is_ready = false;
    exchange.has_ended |= exchange.on == subchannel;
}

static void dial(int host)
{
    const struct sockaddr_in address = rest_address(host);
    struct subchannel *subchannel = &subchannels[host];
    nghttp2_session_callbacks *callbacks;

    *subchannel =
        (struct subchannel){.fd = socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0),
                            .retry_at_ms = task_now_ms() + BACKOFF_MS,
                            .dialed_ms = task_now_ms(),
                            .starts = machines[host].starts};
    check_that(subchannel->fd >= 0 && nghttp2_session_callbacks_new(&callbacks) == 0, "no socket");
    nghttp2_session_callbacks_set_send_callback(callbacks, send_frames);
    nghttp2_session_callbacks_set_on_frame_recv_callback(callbacks, on_frame);
    nghttp2_session_callbacks_set_on_header_callback(callbacks, on_header);
    nghttp2_session_callbacks_set_on_data_chunk_recv_callback(callbacks, on_data);
    nghttp2_session_callbacks_set_on_stream_close_callback(callbacks, on_close);
    check_that(nghttp2_session_client_new(&subchannel->session, callbacks, subchannel) == 0 &&
                   nghttp2_submit_settings(subchannel->session, 0, NULL, 0) == 0,
               "no memory for a session");
    nghttp2_session_callbacks_del(callbacks);
    if (connect(subchannel->fd, (const struct sockaddr *)&address, sizeof(address)) != 0 &&
        errno != EINPROGRESS) {
        disconnect(subchannel);
    }
}

static void serve(struct subchannel *subchannel, short events)
{
    uint8_t input[4096];
    ssize_t len_bytes;

    if ((events & ~POLLOUT) == 0) {
        if (nghttp2_session_send(subchannel->session) != 0) {
            disconnect(subchannel);
        }
        return;
    }
    len_bytes = recv(subchannel->fd, input, sizeof(input), 0);
    if (len_bytes <= 0 ||
        nghttp2_session_mem_recv(subchannel->session, input, (size_t)len_bytes) < 0 ||
        /* After GOAWAY, gRPC lets its calls finish, and connects again. */
        (subchannel->retry_at_ms == 0 && (exchange.on != subchannel || exchange.has_ended))) {
        disconnect(subchannel);
    }
}

/* Connects to the members, and handles what happens within at most limit_ms. */
static void pump(uint64_t limit_ms)
{
    struct pollfd fds[COUNT_OF(subchannels)];

    for (int host = 0; host <= HOST_LAST_MEMBER; host++) {
        struct subchannel *subchannel = &subchannels[host];

        if (subchannel->session != NULL && !subchannel->is_ready && subchannel->retry_at_ms != 0 &&
            task_now_ms() >= subchannel->dialed_ms + HANDSHAKE_MS) {
            disconnect(subchannel);
        }
        if (subchannel->session == NULL && (machine_hosts(ROLES_MEMBER) & HOST_BIT(host)) != 0 &&
            (task_now_ms() >= subchannel->retry_at_ms ||
             subchannel->starts != machines[host].starts)) {
            dial(host);
        }
        fds[host] =
            subchannel->session == NULL
                ? (struct pollfd){.fd = -1}
                : (struct pollfd){.fd = subchannel->fd,
                                  .events = nghttp2_session_want_write(subchannel->session) != 0
                                                ? POLLIN | POLLOUT
                                                : POLLIN};
    }
    (void)poll(fds, COUNT_OF(fds), (int)MIN(limit_ms, TASK_POLL_MS));
    for (size_t i = 0; i < COUNT_OF(fds); i++) {
        if (fds[i].revents != 0) {
            serve(&subchannels[i], fds[i].revents);
        }
    }
}

/* ---- requests ---- */

static nghttp2_nv field(const char *name, const char *text)
{
    return (nghttp2_nv){(uint8_t *)name, (uint8_t *)text, strlen(name), strlen(text), 0};
}

/* Sends the write if `path` is PUT_PATH, and otherwise a GET. Leaves the outcome in `exchange`. */
static void request(struct subchannel *subchannel, const char *path)
{
    const bool is_put = strcmp(path, PUT_PATH) == 0;
    const struct user_header user = users_basic("tester", CONFIG_PASSWORD);
    const nghttp2_nv fields[] = {field(":method", is_put ? "POST" : "GET"),
                                 field(":scheme", "http"),
                                 field(":authority", "localhost"),
                                 field(":path", path),
                                 field("content-type", is_put ? "application/grpc" : "text/plain"),
                                 field("grpc-timeout", "300m"),
                                 field("authorization", user.line + strlen(USERS_HEADER_START))};
    const uint64_t end_ms = task_now_ms() + RESPONSE_MS;

    exchange = (struct exchange){.on = subchannel, .has_ended = true, .is_unprocessed = true};
    if (subchannel->is_ready) {
        exchange = (struct exchange){.on = subchannel};
        check_that(nghttp2_submit_request(
                       subchannel->session, NULL, fields, COUNT_OF(fields) - !config.has_auth,
                       is_put ? &(nghttp2_data_provider){.read_callback = read_put} : NULL,
                       NULL) > 0,
                   "no memory for a request");
    }
    while (!exchange.has_ended && task_now_ms() < end_ms) {
        pump(TASK_POLL_MS);
    }
    if (!exchange.has_ended) {
        disconnect(subchannel);
    }
    exchange.on = NULL;
}

/* Returns the reason if the member starts, joins, repairs or is in quarantine, or else NULL. */
static const char *inability_of(struct subchannel *subchannel)
{
    static const char *const reasons[] = {"catching up", "is corrupt"};

    request(subchannel, "/readyz/serializable_read");
    for (size_t i = 0; i < COUNT_OF(reasons); i++) {
        if (strstr(exchange.text, reasons[i]) != NULL) {
            return reasons[i];
        }
    }
    return NULL;
}

/* Returns true if the client would resend the write. */
static bool write_to(int host)
{
    struct subchannel *subchannel = &subchannels[host];
    /* Release 0.5.0 completes the handshake, and relies on the client to resend. */
    const char *inability = machines[host].is_old ? NULL : inability_of(subchannel);
    struct exchange failure;

    request(subchannel, PUT_PATH);
    if (exchange.is_unprocessed || strstr(exchange.text, "no connection available") != NULL ||
        strstr(exchange.text, "not supported for learner") != NULL) {
        task_note("count: 1 resent writes");
        return true;
    }
    if (strcmp(exchange.status, "0") == 0) {
        check_that(memmem(exchange.text, exchange.text_bytes, value, VALUE_BYTES) == NULL,
                   "a resent write was applied twice: %s", value);
    } else if (exchange.status[0] != '\0' && inability != NULL) {
        /*
         * The member has sent the error itself, so no fault of the network explains it. If it has
         * only just become unable, its GOAWAY prevents the second probe.
         */
        failure = exchange;
        check_that(inability_of(subchannel) != inability,
                   "a member that cannot serve attracts a client: host %d: %s: %s", host, inability,
                   failure.text);
    }
    return false;
}

static void *run(void *ctx)
{
    uint64_t written_ms = 0;
    uint64_t pause_ms = 0;
    unsigned number = 0;
    int host = 0;

    for (bool must_resend = false; !task_clients_stop;) {
        const uint64_t due_ms =
            written_ms + (must_resend || quick_writes > 0 ? QUICK_PAUSE_MS : pause_ms);
        const uint64_t now_ms = task_now_ms();

        for (size_t i = 0; now_ms >= due_ms && i < COUNT_OF(subchannels); i++) {
            host = (host + 1) % (int)COUNT_OF(subchannels);
            if (subchannels[host].is_ready) {
                files_path(value, VALUE_BYTES + 1, "%08u", number += !must_resend);
                quick_writes -= quick_writes > 0;
                must_resend = write_to(host);
                written_ms = task_now_ms();
                pause_ms = test_random_below(&random_state, 2 * config.pause_max_ms);
                break;
            }
        }
        pump(now_ms < due_ms ? due_ms - now_ms : written_ms >= now_ms ? 0 : TASK_POLL_MS);
    }
    for (size_t i = 0; i < COUNT_OF(subchannels); i++) {
        if (subchannels[i].session != NULL) {
            disconnect(&subchannels[i]);
        }
    }
    return ctx;
}

void balancer_start(uint64_t random)
{
    memcpy(put, PUT_START, sizeof(PUT_START));
    random_state = random;
    thread = task_start(run, NULL);
}

void balancer_finish(void)
{
    (void)pthread_join(thread, NULL);
}
