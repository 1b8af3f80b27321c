/*
 * One connection to the admin socket: reads command lines, writes responses, and keeps the timer.
 */
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/clock.h"
#include "supervisor/admin/private.h"
#include "supervisor/admin/response.h"

/*
 * The supervisor waits this long after a request's deadline before it fails the request. The delay
 * gives the worker time to send its own response. See admin_set_deadline().
 */
#define GRACE_MS 1000

/* ---- closing connections -------------------------------------------------------------------- */

void admin_release(struct admin *admin)
{
    if (--admin->open_handles == 0) {
        free(admin);
    }
}

static void on_client_closed(uv_handle_t *handle)
{
    struct client *client = handle->data;
    struct admin *admin = client->admin;

    if (--client->open_handles > 0) {
        return;
    }
    free(client->response);
    free(client);
    admin_release(admin);
}

void admin_client_close(struct client *client)
{
    if (client->closing) {
        return;
    }
    client->closing = true;
    admin_audit_command(client, &client->request, NULL);
    ms_queue_remove(&client->node);
    client->admin->client_count--;
    uv_close((uv_handle_t *)&client->pipe, on_client_closed);
    uv_close((uv_handle_t *)&client->idle, on_client_closed);
}

/* ---- writing responses ---------------------------------------------------------------------- */

static void on_written(uv_write_t *request, int status)
{
    struct client *client = request->data;

    free(client->response);
    client->response = NULL;
    if (client->closing) {
        return;
    }
    if (status != 0 || client->close_after_write) {
        admin_client_close(client);
        return;
    }
    admin_client_serve(client);
}

void admin_client_send(struct client *client, char *response)
{
    uv_buf_t buffer;

    assert(client->response == NULL);
    if (response == NULL) {
        /* Out of memory. Close the connection so that the client sees a failure. */
        admin_client_close(client);
        return;
    }
    client->response = response;
    client->write.data = client;
    buffer = uv_buf_init(response, (unsigned)strlen(response));
    if (uv_write(&client->write, (uv_stream_t *)&client->pipe, &buffer, 1, on_written) != 0) {
        admin_client_close(client);
    }
}

void admin_client_reject(struct client *client, const char *text)
{
    client->close_after_write = true;
    admin_client_send(client, admin_response_error(text, ""));
}

static void on_idle(uv_timer_t *timer)
{
    struct client *client = timer->data;

    client->handlers->on_timeout(client);
}

void admin_reply(struct client *client, char *response)
{
    admin_audit_command(client, &client->request, response);
    client->request = (struct admin_request){.kind = ADMIN_REQUEST_NONE};
    client->snapshot = (struct admin_snapshot){.stage = SNAPSHOT_NONE};
    (void)uv_timer_start(&client->idle, on_idle, ADMIN_IDLE_TIMEOUT_MS, 0);
    admin_client_send(client, response);
}

void admin_reply_error(struct client *client, const char *text)
{
    admin_reply(client, admin_response_error(text, ""));
}

void admin_set_deadline(struct client *client, uint64_t deadline_ns)
{
    const struct ms_instant deadline = {.ns = deadline_ns};

    if (deadline_ns == 0) {
        (void)uv_timer_stop(&client->idle);
        return;
    }
    (void)uv_timer_start(&client->idle, on_idle,
                         ms_clock_elapsed_ms(ms_clock_now(), deadline) + GRACE_MS, 0);
}

/* ---- reading commands ---- */

static void on_allocate(uv_handle_t *handle, size_t suggested, uv_buf_t *out)
{
    struct client *client = handle->data;
    size_t capacity;
    char *space = admin_input_space(&client->input, &capacity);

    (void)suggested;
    *out = uv_buf_init(space, (unsigned)capacity);
}

static void on_read(uv_stream_t *stream, ssize_t len, const uv_buf_t *buffer)
{
    struct client *client = stream->data;

    (void)buffer;
    if (len == 0) {
        return;
    }
    if (len < 0 && len != UV_EOF) {
        admin_client_close(client);
        return;
    }
    if (len == UV_EOF) {
        client->at_eof = true;
    } else {
        admin_input_added(&client->input, (size_t)len);
    }
    (void)uv_read_stop(stream);
    admin_client_serve(client);
}

void admin_client_serve(struct client *client)
{
    size_t len = 0;
    char *line;
    int rc;

    rc = admin_input_line(&client->input, &line, &len);
    if (rc == MS_EAGAIN && client->at_eof) {
        rc = admin_input_rest(&client->input, &line, &len);
        client->close_after_write = true;
    }
    if (rc == MS_OK) {
        /*
         * Only a complete line resets the idle timer, so a client cannot keep its connection open
         * by sending a few bytes at a time.
         */
        (void)uv_timer_start(&client->idle, on_idle, ADMIN_IDLE_TIMEOUT_MS, 0);
        client->handlers->on_command(client, line, len);
    } else if (rc == MS_ERANGE) {
        client->close_after_write = true;
        admin_client_send(client, admin_response_error("the line is too long", ""));
    } else if (client->at_eof ||
               uv_read_start((uv_stream_t *)&client->pipe, on_allocate, on_read) != 0) {
        admin_client_close(client);
    }
}

bool admin_client_accept(struct client *client, struct admin *admin,
                         const struct client_handlers *handlers)
{
    uv_stream_t *listener = (uv_stream_t *)&admin->listener;

    client->handlers = handlers;
    client->admin = admin;
    /* These two libuv init calls only initialize memory and cannot fail. */
    (void)uv_pipe_init(listener->loop, &client->pipe, 0);
    (void)uv_timer_init(listener->loop, &client->idle);
    client->pipe.data = client;
    client->idle.data = client;
    client->open_handles = 2;
    ms_queue_prepend(&admin->clients, &client->node);
    admin->client_count++;
    admin->open_handles++;
    if (uv_accept(listener, (uv_stream_t *)&client->pipe) != 0) {
        admin_client_close(client);
        return false;
    }
    (void)uv_timer_start(&client->idle, on_idle, ADMIN_IDLE_TIMEOUT_MS, 0);
    return true;
}
