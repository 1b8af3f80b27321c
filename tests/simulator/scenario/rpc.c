#include "tests/simulator/scenario/rpc.h"

#include <sys/param.h>
#include <sys/socket.h>

#include "tests/simulator/scenario/task.h"

enum {
    TIMEOUT_MS = 3000,
    CONNECT_BURST = 12,
    CONNECT_INTERVAL_MS = 150
};

typeof(connect) __real_connect, __wrap_connect;

/*
 * The linker sends each connect() here. Like a gRPC channel, a thread backs off if it keeps
 * reconnecting. Otherwise, retries during an outage would waste processor time.
 */
int __wrap_connect(int fd, __CONST_SOCKADDR_ARG address, socklen_t address_bytes)
{
    static thread_local uint64_t busy_until_ms;
    const uint64_t now_ms = task_now_ms();

    busy_until_ms = MAX(busy_until_ms, now_ms) + CONNECT_INTERVAL_MS;
    /* The main thread runs the checks, which measure the time. */
    if (busy_until_ms > now_ms + CONNECT_BURST * CONNECT_INTERVAL_MS && gettid() != getpid()) {
        task_sleep_ms(CONNECT_INTERVAL_MS);
    }
    return __real_connect(fd, address, address_bytes);
}

void rpc_init(struct client *client, unsigned hosts, const char *user)
{
    const struct urls urls = machine_urls(hosts, CONFIG_CLIENT_PORT);
    const struct client_options options = {.endpoints = urls.text,
                                           .user = config.has_auth ? user : NULL,
                                           .password = CONFIG_PASSWORD,
                                           .user_option = "a user",
                                           .timeout_ms = TIMEOUT_MS};
    struct ms_err err;

    check_that(client_init(client, &options, &err) == MS_OK, "no client: %s", err.text);
}

bool rpc_note(const struct client *client, const char *what, int rc, const struct ms_err *err)
{
    task_note("request: %s %s -> %s", client->endpoints[client->current], what,
              rc == MS_OK ? "ok" : err->text);
    return rc == MS_OK;
}

const void *rpc_call(struct client *client, enum v3_call_id method, const void *request)
{
    struct ms_err err;
    const int rc = client_invoke(client, CLIENT_IDEMPOTENT, method, request, &err);

    return rpc_note(client, v3_calls[method].grpc_path, rc, &err) ? client->response.fields : NULL;
}

void rpc_await_serving(int host)
{
    const struct v3_range_request request = {.key = ms_bytes_of_text("/")};
    struct client client;

    rpc_init(&client, HOST_BIT(host), "root");
    while (rpc_call(&client, V3_CALL_RANGE, &request) == NULL) {
        task_sleep_ms(TASK_POLL_MS);
    }
    client_fini(&client);
}

bool rpc_send_once(struct client *client, enum v3_call_id method, const void *request)
{
    struct ms_err err;

    return rpc_note(client, v3_calls[method].grpc_path,
                    client_invoke(client, CLIENT_ONCE, method, request, &err), &err);
}
