#include "tests/simulator/scenario/async.h"

#include <poll.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/param.h>

#include "common/base/clock.h"
#include "common/base/queue.h"
#include "tests/simulator/scenario/rpc.h"
#include "tests/simulator/scenario/task.h"
#include "tests/support/users.h"

enum {
    LINES_PER_HOST = 2, /* They can lead to different API workers. */
    LINES = (HOST_LAST_MEMBER + 1) * LINES_PER_HOST,
    CONNECT_MS = 30,
    RESPONSE_MS = 3000,
    TIMERS_MAX = 8
};

/* A connection to a member. */
struct line {
    struct grpc_channel *channel;
    struct ms_queue calls;
    bool needs_service; /* It has something to send, or has received something. */
};

struct async_call {
    struct ms_queue_node node;
    struct line *line;
    struct grpc_call *grpc;
    enum v3_call_id method;
    uint64_t end_ms;
    struct async_handler handler;
    alignas(max_align_t) char ctx[];
};

static struct timer {
    void (*function)(void);
    uint64_t due_ns; /* UINT64_MAX if the timer is not set. */
} timers[TIMERS_MAX];

static struct line lines[LINES];
static uint64_t random_state;
static void (*wake_function)(void);
static int wake_fd;
static unsigned busy_count;
static unsigned unserved_count;
/*
 * Its interrupt is always pending, so grpc_receive() sends but does not read. Otherwise, it could
 * read the response to a call that the loop has just passed.
 */
static struct connection_wait no_reading;

/* ---- connections ---- */

static int host_of(const struct line *line)
{
    return (int)(line - lines) / LINES_PER_HOST;
}

static int fd_of(const struct line *line)
{
    return grpc_connection(line->channel)->fd;
}

static void disconnect(struct line *line)
{
    grpc_disconnect(line->channel);
    line->needs_service = true;
}

/* Returns NULL if the host is not connected. */
static struct line *any_line(int host)
{
    const size_t first = test_random_below(&random_state, LINES_PER_HOST);

    for (size_t i = 0; i < LINES_PER_HOST; i++) {
        struct line *line = &lines[(size_t)host * LINES_PER_HOST + (first + i) % LINES_PER_HOST];

        if (fd_of(line) >= 0) {
            return line;
        }
    }
    return NULL;
}

int async_any_host(int avoided)
{
    unsigned hosts = 0;

    for (const struct line *line = lines; line < lines + LINES; line++) {
        hosts |= fd_of(line) >= 0 ? HOST_BIT(host_of(line)) : 0;
    }
    if (hosts != HOST_BIT(avoided)) {
        hosts &= ~HOST_BIT(avoided);
    }
    return hosts != 0 ? machine_any(hosts, &random_state) : 0;
}

void async_connect(void)
{
    unsigned hosts = machine_hosts(ROLES_MEMBER);

    for (struct line *line = lines; line < lines + LINES; line++) {
        const int host = host_of(line);
        const struct connection_wait wait = {.until = ms_clock_add_ms(ms_clock_now(), CONNECT_MS),
                                             .interrupt_fd = -1};
        struct ms_err err;

        if (fd_of(line) < 0 && (hosts & HOST_BIT(host)) != 0 && machines[host].pid != 0 &&
            grpc_connect(line->channel, machine_urls(HOST_BIT(host), CONFIG_CLIENT_PORT).text,
                         &wait, &err) != MS_OK) {
            hosts &= ~HOST_BIT(host);
        }
    }
}

/* ---- calls ---- */

static struct async_call *begin(int host, enum v3_call_id method, const void *message,
                                const struct async_handler *handler)
{
    const struct user_header user = users_basic("tester", CONFIG_PASSWORD);
    const struct grpc_request request = {
        .method = method,
        .message = message,
        .token = config.has_auth ? user.line + strlen(USERS_HEADER_START) : NULL,
        .stays_open = method == V3_CALL_WATCH};
    struct line *line = any_line(host);
    struct async_call *call;
    struct ms_err err;

    if (line == NULL) {
        return NULL;
    }
    call = malloc(sizeof(*call) + handler->ctx_bytes);
    check_that(call != NULL, "no memory for a call");
    *call =
        (struct async_call){.line = line,
                            .method = method,
                            .end_ms = request.stays_open ? UINT64_MAX : task_now_ms() + RESPONSE_MS,
                            .handler = *handler};
    check_that(grpc_begin(line->channel, &request, &call->grpc, &err) == MS_OK,
               "cannot start a call: %s", err.text);
    ms_queue_append(&line->calls, &call->node);
    line->needs_service = true;
    return call;
}

void async_call(int host, enum v3_call_id method, const void *request,
                const struct async_handler *handler, const void *ctx)
{
    struct async_call *call = begin(host, method, request, handler);

    if (call != NULL) {
        memcpy(call->ctx, ctx, handler->ctx_bytes);
        busy_count++;
    }
}

struct async_call *async_watch(int host, const struct v3_watch_request *request,
                               async_response_fn *on_response)
{
    return begin(host, V3_CALL_WATCH, request, &(struct async_handler){.on_response = on_response});
}

void async_send(struct async_call *call, const struct v3_watch_request *request)
{
    struct ms_err err;

    check_that(grpc_send(call->grpc, request, &err) == MS_OK, "cannot send: %s", err.text);
    call->line->needs_service = true;
}

/* Passes on the responses that have arrived. Returns false if the call has ended. */
static bool deliver(struct async_call *call)
{
    const int host = host_of(call->line);
    const struct v3_call *method = &v3_calls[call->method];
    struct ms_bytes encoded;
    struct ms_err err;
    int rc;

    while ((rc = grpc_receive(call->grpc, &no_reading, &encoded, &err)) == MS_OK) {
        struct message response = {0};

        check_that(message_decode(&response, method->response, encoded, &err) == MS_OK &&
                       message_header(&response) != NULL,
                   "no valid response: %s", method->grpc_path);
        call->handler.on_response(host, response.fields, call->ctx);
        message_fini(&response);
        if (call->method != V3_CALL_WATCH) {
            return false;
        }
    }
    if (rc == MS_EINTR) {
        return true;
    }
    unserved_count += rc == MS_EUNAVAILABLE || rc == MS_EDROPPED;
    task_note("request: host %d %s -> %s", host, method->grpc_path, err.text);
    if (call->method == V3_CALL_WATCH) {
        call->handler.on_response(host, NULL, call->ctx);
    } else if (rc != MS_EUNAVAILABLE && call->handler.on_rejection != NULL) {
        call->handler.on_rejection(host, &err, call->ctx);
    }
    return false;
}

static void serve(struct line *line)
{
    struct ms_queue_node *node = ms_queue_first(&line->calls);

    line->needs_service = false;
    while (node != NULL) {
        struct async_call *call = MS_CONTAINER_OF(node, struct async_call, node);
        const bool is_active = deliver(call);

        node = ms_queue_next(&line->calls, node);
        if (!is_active) {
            busy_count -= call->method != V3_CALL_WATCH;
            ms_queue_remove(&call->node);
            grpc_end(call->grpc);
            free(call);
        }
    }
}

static bool is_overdue(struct line *line, uint64_t now_ms)
{
    MS_QUEUE_FOR_EACH(call, &line->calls, struct async_call, node) {
        if (now_ms > call->end_ms) {
            return true;
        }
    }
    return false;
}

static void serve_all(void)
{
    for (size_t i = 0; i < LINES;) {
        if (lines[i].needs_service) {
            serve(&lines[i]);
            i = 0; /* A response can start calls on any line. */
        } else {
            i++;
        }
    }
}

void async_disconnect(void)
{
    for (struct line *line = lines; line < lines + LINES; line++) {
        disconnect(line);
    }
    serve_all();
}

bool async_is_busy(void)
{
    return busy_count > 0;
}

unsigned async_unserved_count(void)
{
    return unserved_count;
}

/* ---- the loop ---- */

void async_after(uint64_t delay_us, void (*function)(void))
{
    struct timer *timer = timers;

    while (timer->function != NULL && timer->function != function) {
        check_that(++timer < timers + TIMERS_MAX, "there are too many timers");
    }
    *timer = (struct timer){function, ms_clock_now().ns + delay_us * 1000};
}

/* Returns the time at which the next timer is due. */
static uint64_t run_timers(void)
{
    for (;;) {
        struct timer *first = NULL;

        for (struct timer *timer = timers; timer < timers + TIMERS_MAX; timer++) {
            if (timer->function != NULL && (first == NULL || timer->due_ns < first->due_ns)) {
                first = timer;
            }
        }
        if (first == NULL || first->due_ns > ms_clock_now().ns) {
            return first != NULL ? first->due_ns : UINT64_MAX;
        }
        first->due_ns = UINT64_MAX;
        first->function();
    }
}

static void wait_until(uint64_t end_ns)
{
    const uint64_t now_ns = ms_clock_now().ns;
    const lldiv_t left = lldiv((long long)(MAX(end_ns, now_ns) - now_ns), 1000000000);
    struct pollfd fds[LINES + 1] = {[LINES] = {.fd = wake_fd, .events = POLLIN}};
    eventfd_t wakes;

    for (size_t i = 0; i < LINES; i++) {
        fds[i] =
            (struct pollfd){.fd = fd_of(&lines[i]),
                            .events = POLLIN | (grpc_has_output(lines[i].channel) ? POLLOUT : 0)};
    }
    (void)ppoll(fds, COUNT_OF(fds), &(struct timespec){left.quot, left.rem}, NULL);
    for (size_t i = 0; i < LINES; i++) {
        lines[i].needs_service |= fds[i].revents != 0;
        if ((fds[i].revents != 0 && !grpc_is_usable(lines[i].channel)) ||
            is_overdue(&lines[i], now_ns / MS_CLOCK_NS_PER_MS)) {
            disconnect(&lines[i]);
        }
    }
    serve_all();
    if (fds[LINES].revents != 0 && eventfd_read(wake_fd, &wakes) == 0) {
        wake_function();
    }
}

void async_run(uint64_t duration_ms)
{
    const uint64_t end_ns = ms_clock_add_ms(ms_clock_now(), duration_ms).ns;

    while (ms_clock_now().ns < end_ns) {
        const uint64_t due_ns = run_timers();

        serve_all();
        wait_until(MIN(due_ns, end_ns));
    }
}

void async_wake(void)
{
    check_that(eventfd_write(wake_fd, 1) == 0, "cannot wake the event loop");
}

void async_init(void (*on_wake)(void), uint64_t random)
{
    struct ms_err err;

    wake_function = on_wake;
    random_state = random;
    wake_fd = eventfd(0, EFD_CLOEXEC);
    no_reading.interrupt_fd = eventfd(1, EFD_CLOEXEC);
    check_that(wake_fd >= 0 && no_reading.interrupt_fd >= 0, "cannot create an eventfd");
    for (struct line *line = lines; line < lines + LINES; line++) {
        ms_queue_init(&line->calls);
        check_that(grpc_channel_create(&(struct connection_tls){0}, &line->channel, &err) == MS_OK,
                   "no channel: %s", err.text);
    }
}
