/*
 * The gRPC client of the scale benchmark (scale.py). Each command prints one line of JSON.
 *
 *   scale_client PORT put VALUE_BYTES FIRST COUNT BATCH
 *       Writes the keys FIRST to FIRST + COUNT - 1. A BATCH above 1 is the size of a transaction.
 *   scale_client PORT update VALUE_BYTES KEYS PER_SECOND
 *       Overwrites random keys below KEYS at a fixed rate, until the standard input is closed.
 *   scale_client PORT list|keys PAGE_KEYS PAGES
 *       Lists the keys at one revision, as kube-apiserver does, with or without their values.
 *       PAGES is the maximum number of pages, or 0 for all. Verifies the count of every page.
 *   scale_client PORT count
 *
 * A failed write is counted. Any other failure exits with status 1.
 */
#include <err.h>
#include <nghttp2/nghttp2.h>
#include <poll.h>
#include <stdlib.h>
#include <sys/param.h>

#include "common/base/array.h"
#include "common/base/be.h"
#include "common/base/clock.h"
#include "common/base/err.h"
#include "tests/bench/client.h"
#include "tests/bench/scale_data.h"

enum {
    CALLS_MAX = 64,
    BATCH_CALLS_MAX = 8,
    BATCH_MAX = 128,
    FRAME_BYTES = 5,
    WINDOW_BYTES = 16 << 20, /* the size to which the window of gRPC for Go can grow */
    SILENCE_MS_MAX = 120000,
    FAILURES_MAX = 1000,
};

struct buffer {
    char *data;
    size_t len_bytes;
    size_t capacity;
};

struct call {
    bool is_busy;
    bool is_ok;
    struct ms_instant began;
    struct buffer request;
    size_t sent_bytes;
    struct buffer response;
};

static struct call calls[CALLS_MAX];
static size_t busy_count;
static nghttp2_session *session;
static int server_fd;
static uint64_t failures;
static char last_error[200];
static struct {
    double *ms;
    size_t count;
    size_t capacity;
} times;

static void require(bool holds, const char *what)
{
    if (!holds) {
        errx(1, "%s failed %s", what, last_error);
    }
}

static double ms_since(struct ms_instant began)
{
    return (double)ms_clock_elapsed_ns(began, ms_clock_now()) / 1e6;
}

/* Returns space for more_bytes at the end of a buffer, without changing its length. */
static char *reserve(struct buffer *buffer, size_t more_bytes)
{
    require(MS_ARRAY_RESERVE(&buffer->data, &buffer->capacity, buffer->len_bytes + more_bytes) ==
                MS_OK,
            "an allocation");
    return buffer->data + buffer->len_bytes;
}

static void append(struct buffer *buffer, const void *data, size_t len_bytes)
{
    memcpy(reserve(buffer, len_bytes), data, len_bytes);
    buffer->len_bytes += len_bytes;
}

/* ---- gRPC ---- */

static ssize_t on_request_wanted(nghttp2_session *from, int32_t id, uint8_t *buf,
                                 size_t capacity_bytes, uint32_t *flags,
                                 nghttp2_data_source *source, void *ctx)
{
    struct call *call = source->ptr;
    const size_t len_bytes = MIN(capacity_bytes, call->request.len_bytes - call->sent_bytes);

    (void)from, (void)id, (void)ctx;
    memcpy(buf, call->request.data + call->sent_bytes, len_bytes);
    call->sent_bytes += len_bytes;
    *flags |= call->sent_bytes == call->request.len_bytes ? NGHTTP2_DATA_FLAG_EOF : 0;
    return (ssize_t)len_bytes;
}

static int on_data(nghttp2_session *from, uint8_t flags, int32_t id, const uint8_t *data,
                   size_t len_bytes, void *ctx)
{
    struct call *call = nghttp2_session_get_stream_user_data(from, id);

    (void)flags, (void)ctx;
    append(&call->response, data, len_bytes);
    return 0;
}

static int on_header(nghttp2_session *from, const nghttp2_frame *frame, const uint8_t *name,
                     size_t name_bytes, const uint8_t *value, size_t value_bytes, uint8_t flags,
                     void *ctx)
{
    struct call *call = nghttp2_session_get_stream_user_data(from, frame->hd.stream_id);

    (void)name_bytes, (void)flags, (void)ctx;
    if (strcmp((const char *)name, "grpc-status") == 0) {
        call->is_ok = strcmp((const char *)value, "0") == 0;
    } else if (strcmp((const char *)name, "grpc-message") == 0 && value_bytes > 0) {
        (void)snprintf(last_error, sizeof(last_error), "(%s)", value);
    }
    return 0;
}

static int on_close(nghttp2_session *from, int32_t id, uint32_t code, void *ctx)
{
    struct call *call = nghttp2_session_get_stream_user_data(from, id);

    (void)code, (void)ctx;
    require(MS_ARRAY_RESERVE(&times.ms, &times.capacity, times.count + 1) == MS_OK,
            "an allocation");
    times.ms[times.count++] = ms_since(call->began);
    if (!call->is_ok && failures++ == 0) {
        warnx("a request failed %s", last_error);
    }
    call->is_busy = false;
    busy_count--;
    return 0;
}

static void open_session(uint16_t port)
{
    const nghttp2_settings_entry window = {NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE, WINDOW_BYTES};
    nghttp2_session_callbacks *callbacks;

    require(nghttp2_session_callbacks_new(&callbacks) == 0, "an allocation");
    nghttp2_session_callbacks_set_on_data_chunk_recv_callback(callbacks, on_data);
    nghttp2_session_callbacks_set_on_header_callback(callbacks, on_header);
    nghttp2_session_callbacks_set_on_stream_close_callback(callbacks, on_close);
    server_fd = client_connect(port);
    require(server_fd >= 0 && nghttp2_session_client_new(&session, callbacks, NULL) == 0 &&
                nghttp2_submit_settings(session, 0, &window, 1) == 0 &&
                nghttp2_session_set_local_window_size(session, 0, 0, WINDOW_BYTES) == 0,
            "connecting");
    nghttp2_session_callbacks_del(callbacks);
}

/* Returns an idle call with an empty request. There must be such a call. */
static struct call *new_call(void)
{
    struct call *call = calls;

    while (call->is_busy) {
        call++;
    }
    call->request.len_bytes = call->response.len_bytes = call->sent_bytes = 0;
    append(&call->request, "\0\0\0\0", FRAME_BYTES);
    return call;
}

static nghttp2_nv header_of(const char *name, const char *value)
{
    return (nghttp2_nv){(uint8_t *)name, (uint8_t *)value, strlen(name), strlen(value), 0};
}

static void submit(struct call *call, const char *path)
{
    const nghttp2_data_provider body = {.source.ptr = call, .read_callback = on_request_wanted};
    const nghttp2_nv headers[] = {
        header_of(":method", "POST"), header_of(":scheme", "http"),
        header_of(":path", path),     header_of(":authority", "127.0.0.1"),
        header_of("te", "trailers"),  header_of("content-type", "application/grpc")};

    ms_be_put_u32((uint8_t *)call->request.data + 1,
                  (uint32_t)call->request.len_bytes - FRAME_BYTES);
    call->is_busy = true;
    call->is_ok = false;
    call->began = ms_clock_now();
    busy_count++;
    require(nghttp2_submit_request(session, NULL, headers, sizeof(headers) / sizeof(headers[0]),
                                   &body, call) > 0,
            "beginning a call");
}

/* Sends all queued data, and handles what arrives within wait_ms. Returns false on a timeout. */
static bool exchange(int wait_ms)
{
    static uint8_t in[1 << 18];
    static struct buffer out;
    struct pollfd readable = {.fd = server_fd, .events = POLLIN};
    const uint8_t *frame;
    ssize_t len_bytes;

    out.len_bytes = 0;
    while ((len_bytes = nghttp2_session_mem_send(session, &frame)) > 0) {
        append(&out, frame, (size_t)len_bytes);
    }
    require(out.len_bytes == 0 ||
                send(server_fd, out.data, out.len_bytes, MSG_NOSIGNAL) == (ssize_t)out.len_bytes,
            "sending");
    if (poll(&readable, 1, wait_ms) <= 0) {
        return false;
    }
    len_bytes = recv(server_fd, in, sizeof(in), 0);
    require(len_bytes > 0 && nghttp2_session_mem_recv(session, in, (size_t)len_bytes) == len_bytes,
            "receiving");
    return true;
}

static void wait_until_at_most(size_t count)
{
    while (busy_count > count) {
        require(exchange(SILENCE_MS_MAX), "waiting for a response");
    }
}

static int compare_times(const void *a, const void *b)
{
    const double *left = a;
    const double *right = b;

    return (*left > *right) - (*left < *right);
}

/* Completes the line of JSON with the latencies of all calls except the first `skipped`. */
static void print_times(struct ms_instant began, size_t skipped)
{
    const size_t count = times.count - skipped;

    (void)printf("\"seconds\":%.6f,\"calls\":%zu,\"failed\":%" PRIu64, ms_since(began) / 1000,
                 times.count, failures);
    if (count > 0) {
        double *ms = times.ms + skipped;

        qsort(ms, count, sizeof(*ms), compare_times);
        (void)printf(",\"p50_ms\":%.3f,\"p99_ms\":%.3f,\"max_ms\":%.3f", ms[count / 2],
                     ms[count * 99 / 100], ms[count - 1]);
    }
    (void)puts("}");
}

/* ---- writes ---- */

/* Appends a PutRequest, or a field of a TxnRequest that contains a PutRequest. */
static void add_put(struct buffer *request, uint64_t number, uint64_t seed, size_t value_bytes,
                    bool is_nested)
{
    char key[SCALE_KEY_BYTES_MAX];
    const size_t key_bytes = scale_key(number, key);
    const size_t put_bytes = 4 + key_bytes + 4 + value_bytes;
    char *at = reserve(request, put_bytes + SCALE_SLACK_BYTES);

    if (is_nested) {
        at = scale_field(scale_field(at, 2, 4 + put_bytes), 2, put_bytes);
    }
    at = scale_field(scale_text_field(at, 1, key, key_bytes), 2, value_bytes);
    scale_value(seed, key, at, value_bytes);
    request->len_bytes = (size_t)(at - request->data) + value_bytes;
}

static void put_keys(size_t value_bytes, uint64_t first, uint64_t count, uint64_t batch)
{
    const struct ms_instant began = ms_clock_now();

    for (uint64_t next = first; next < first + count;) {
        struct call *call = new_call();

        for (const uint64_t end = MIN(next + batch, first + count); next < end; next++) {
            add_put(&call->request, next, next, value_bytes, batch > 1);
        }
        submit(call, batch > 1 ? "/etcdserverpb.KV/Txn" : "/etcdserverpb.KV/Put");
        wait_until_at_most((batch > 1 ? BATCH_CALLS_MAX : CALLS_MAX) - 1);
        require(failures < FAILURES_MAX, "writing");
    }
    wait_until_at_most(0);
    (void)printf("{");
    print_times(began, 0);
}

static void update_keys(size_t value_bytes, uint64_t keys, uint64_t per_second)
{
    const struct ms_instant began = ms_clock_now();
    struct pollfd input = {.fd = STDIN_FILENO, .events = POLLIN};
    uint64_t state = began.ns;
    uint64_t started = 0;

    while (poll(&input, 1, 0) == 0) {
        for (; busy_count < CALLS_MAX &&
               (double)started <= ms_since(began) * (double)per_second / 1000;
             started++) {
            struct call *call = new_call();
            const uint64_t number = scale_random(&state);

            add_put(&call->request, number % keys, number, value_bytes, false);
            submit(call, "/etcdserverpb.KV/Put");
        }
        (void)exchange(5);
    }
    wait_until_at_most(0);
    (void)printf("{");
    print_times(began, 0);
}

/* ---- reads ---- */

/* A protobuf field. For a field with content, `number` is the length of that content. */
struct field {
    uint64_t id;
    uint64_t number;
    const char *content;
};

struct page {
    uint64_t revision;
    uint64_t count;
    uint64_t keys;
    bool more;
    struct field last_key;
};

static uint64_t read_varint(const char **at, const char *end)
{
    uint64_t number = 0;

    for (unsigned shift = 0;; shift += 7) {
        uint8_t byte;

        require(*at < end && shift < 64, "decoding a number");
        byte = (uint8_t)*(*at)++;
        number |= (uint64_t)(byte & 0x7f) << shift;
        if (byte < 0x80) {
            return number;
        }
    }
}

static struct field read_field(const char **at, const char *end)
{
    const uint64_t tag = read_varint(at, end);
    struct field field = {.id = tag >> 3, .number = read_varint(at, end)};

    field.content = *at;
    if ((tag & 7) == 2) {
        require(field.number <= (uint64_t)(end - *at), "decoding a field");
        *at += field.number;
    }
    return field;
}

/* Returns the field `id` of a nested message. */
static struct field find_field(const struct field *message, uint64_t id)
{
    const char *at = message->content;

    for (;;) {
        const struct field field = read_field(&at, message->content + message->number);

        if (field.id == id) {
            return field;
        }
    }
}

static void add_number(struct buffer *request, unsigned id, uint64_t number)
{
    uint8_t text[11] = {(uint8_t)(id << 3)};
    size_t used = 1;

    for (; number >= 0x80; number >>= 7) {
        text[used++] = (uint8_t)(number | 0x80);
    }
    text[used++] = (uint8_t)number;
    append(request, text, used);
}

static void add_text(struct buffer *request, unsigned id, const char *text, size_t len_bytes)
{
    (void)scale_text_field(reserve(request, 4 + len_bytes), id, text, len_bytes);
    request->len_bytes += 4 + len_bytes;
}

/* Reads the page that follows `previous`. flag_id is a Boolean field to set, or 0. */
static struct page read_page(const struct page *previous, uint64_t limit, unsigned flag_id)
{
    struct call *call = new_call();
    char key[SCALE_KEY_BYTES_MAX] = SCALE_PREFIX;
    size_t key_bytes = strlen(key);
    struct page page = {.revision = previous->revision};
    struct field last = {0};
    const char *end;

    if (previous->keys > 0) {
        require(previous->last_key.number < sizeof(key), "copying a key");
        memcpy(key, previous->last_key.content, previous->last_key.number);
        key[previous->last_key.number] = '\0';
        key_bytes = previous->last_key.number + 1;
    }
    add_text(&call->request, 1, key, key_bytes);
    add_text(&call->request, 2, SCALE_PREFIX_END, strlen(SCALE_PREFIX_END));
    add_number(&call->request, 3, limit);
    add_number(&call->request, 4, previous->revision);
    if (flag_id != 0) {
        add_number(&call->request, flag_id, 1);
    }
    submit(call, "/etcdserverpb.KV/Range");
    wait_until_at_most(0);
    require(call->is_ok && call->response.len_bytes > FRAME_BYTES, "a range request");
    end = call->response.data + call->response.len_bytes;
    for (const char *at = call->response.data + FRAME_BYTES; at < end;) {
        const struct field field = read_field(&at, end);

        if (field.id == 1 && page.revision == 0) {
            page.revision = find_field(&field, 3).number;
        } else if (field.id == 2) {
            last = field;
            page.keys++;
        } else if (field.id == 3) {
            page.more = field.number != 0;
        } else if (field.id == 4) {
            page.count = field.number;
        }
    }
    if (page.keys > 0) {
        page.last_key = find_field(&last, 1);
    }
    return page;
}

enum {
    FIELD_KEYS_ONLY = 8,
    FIELD_COUNT_ONLY = 9
};

static void list_keys(uint64_t page_keys, uint64_t pages_max, unsigned flag_id)
{
    const struct ms_instant began = ms_clock_now();
    const struct page before = {0};
    struct page page = read_page(&before, page_keys, flag_id);
    const uint64_t count = page.count;
    uint64_t keys = page.keys;

    while (page.more && times.count != pages_max) {
        page = read_page(&page, page_keys, flag_id);
        require(page.count == count - keys, "verifying the count of a page");
        keys += page.keys;
    }
    require(page.more || keys == count || flag_id == FIELD_COUNT_ONLY, "verifying the total count");
    (void)printf("{\"count\":%" PRIu64 ",\"keys\":%" PRIu64 ",\"first_ms\":%.3f,", count, keys,
                 times.ms[0]);
    print_times(began, 1);
}

int main(int argc, char **argv)
{
    const char *command = argc > 2 ? argv[2] : "";
    uint64_t number[4] = {0};

    for (int i = 3; i < argc && i < 7; i++) {
        number[i - 3] = strtoull(argv[i], NULL, 10);
    }
    if (argc > 2) {
        open_session((uint16_t)strtoul(argv[1], NULL, 10));
    }
    if (strcmp(command, "put") == 0 && number[0] <= SCALE_VALUE_BYTES_MAX && number[3] > 0 &&
        number[3] <= BATCH_MAX) {
        put_keys(number[0], number[1], number[2], number[3]);
    } else if (strcmp(command, "update") == 0 && number[0] <= SCALE_VALUE_BYTES_MAX &&
               number[1] > 0) {
        update_keys(number[0], number[1], number[2]);
    } else if (strcmp(command, "list") == 0 || strcmp(command, "keys") == 0) {
        list_keys(number[0], number[1], command[0] == 'k' ? FIELD_KEYS_ONLY : 0);
    } else if (strcmp(command, "count") == 0) {
        list_keys(0, 1, FIELD_COUNT_ONLY);
    } else {
        errx(2, "usage: scale_client PORT put|update|list|keys|count NUMBER...");
    }
    return 0;
}
