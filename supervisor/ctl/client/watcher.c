#include "supervisor/ctl/client/watcher.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#include "common/clock.h"
#include "supervisor/ctl/client/message.h"

#define IDLE_MS_MAX 5000

/*
 * Limit on consecutive failed attempts to open a watch. Without the limit, the client would retry
 * forever on nodes that serve reads but reject every watch.
 */
#define FAILURES_MAX     20
#define FAILURE_PAUSE_MS UINT64_C(20)

void client_watcher_init(struct client_watcher *watcher, struct client *client, json_t *keys,
                         uint64_t revision)
{
    *watcher = (struct client_watcher){.client = client, .keys = keys, .next_revision = revision};
}

void client_watcher_fini(struct client_watcher *watcher)
{
    http_client_destroy(watcher->http);
    json_decref(watcher->keys);
    records_fini(&watcher->changes);
}

static void schedule_check(struct client_watcher *watcher)
{
    watcher->check_at =
        ms_clock_add_ms(ms_clock_now(), MIN(watcher->client->options.timeout_ms / 2, IDLE_MS_MAX));
}

static int open_watch(struct client_watcher *watcher, struct ms_err *err)
{
    const char *more = watcher->request_progress ? "{\"progress_request\":{}}" : "";
    char *create;
    char *body;
    int rc;

    watcher->keys =
        message_with(watcher->keys, "start_revision", message_number(watcher->next_revision));
    watcher->keys = message_with(watcher->keys, "progress_notify", json_true());
    create = json_dumps(watcher->keys, JSON_COMPACT);
    if (create == NULL || asprintf(&body, "{\"create_request\":%s}%s", create, more) < 0) {
        free(create);
        return ms_err_set(err, MS_ENOMEM, 0, "out of memory");
    }
    rc = watcher->http != NULL
             ? MS_OK
             : http_client_create(&watcher->client->options.tls, &watcher->http, err);
    if (rc == MS_OK) {
        rc = client_begin_stream(watcher->client, "watch", watcher->http, body, err);
    }
    watcher->is_open = rc == MS_OK;
    watcher->endpoint = watcher->client->current;
    free(body);
    free(create);
    return rc;
}

static bool is_at_current_node(const struct client_watcher *watcher)
{
    return watcher->is_open && watcher->endpoint == watcher->client->current;
}

/*
 * Ensures that the watch is open on a responsive node. When a periodic check is due, looks for a
 * node that responds, and moves the watch there if necessary.
 */
static int ensure_watch(struct client_watcher *watcher, struct ms_err *err)
{
    int rc;

    if (is_at_current_node(watcher) && !client_has_passed(watcher->check_at)) {
        return MS_OK;
    }
    rc = client_find_node(watcher->client, err);
    schedule_check(watcher);
    return rc == MS_OK && !is_at_current_node(watcher) ? open_watch(watcher, err) : rc;
}

/*
 * Handles one message from the watch stream. Returns MS_EAGAIN if the message contains nothing to
 * deliver to the caller.
 */
static int handle_message(struct client_watcher *watcher, const json_t *message, struct ms_err *err)
{
    const struct records *changes = &watcher->changes;
    uint64_t delivered = message_revision(message);
    int rc;

    watcher->compact_revision = message_get(message, "compact_revision");
    if (watcher->compact_revision != 0) {
        return ms_err_set(err, MS_ECOMPACTED, 0,
                          "revision %" PRIu64 " has been compacted; history begins at %" PRIu64,
                          watcher->next_revision, watcher->compact_revision);
    }
    if (message_is(message, "canceled")) {
        return message_parse_cancel(message, err);
    }
    if (message_is(message, "created")) {
        watcher->failures = 0;
        watcher->next_revision =
            watcher->next_revision != 0 ? watcher->next_revision : delivered + 1;
        return MS_EAGAIN;
    }
    rc = records_decode(&watcher->changes, message, err);
    if (rc == MS_OK) {
        /*
         * Track progress by the revision of the last event, not by the revision in the response
         * header. While a watch is catching up, the header is ahead of the delivered events.
         */
        delivered = changes->count > 0 ? changes->at[changes->count - 1].mod_revision : delivered;
        watcher->next_revision = MAX(watcher->next_revision, delivered + 1);
    }
    return rc;
}

/*
 * Handles a broken watch by switching endpoints and backing off. Returns MS_EAGAIN if the caller
 * should retry.
 */
static int on_broken(struct client_watcher *watcher, struct ms_err *err)
{
    const struct ms_instant again =
        ms_clock_add_ms(ms_clock_now(), ++watcher->failures * FAILURE_PAUSE_MS);
    int rc;

    watcher->is_open = false;
    client_next_endpoint(watcher->client);
    if (watcher->failures == FAILURES_MAX) {
        watcher->failures = 0;
        return MS_EUNAVAILABLE;
    }
    rc = client_pause(watcher->client, client_earlier(again, watcher->client->not_after), err);
    return rc == MS_OK ? MS_EAGAIN : rc;
}

static int receive(struct client_watcher *watcher, struct ms_instant until, struct ms_err *err)
{
    json_t *message = NULL;
    struct bytes line;
    int rc = http_client_receive(watcher->http, until, watcher->client->interrupt_fd, &line, err);

    if (rc == MS_OK) {
        schedule_check(watcher);
        rc = line.len_bytes > 0 ? message_parse(line, &message, err) : MS_EAGAIN;
    }
    if (rc == MS_OK) {
        rc = handle_message(watcher, message, err);
    }
    json_decref(message);
    if (rc == MS_EPERM) {
        /* Resume on the same node after a new login. */
        watcher->is_open = false;
        if (client_handle_denial(watcher->client, err) && ++watcher->failures < FAILURES_MAX) {
            return MS_EAGAIN;
        }
        watcher->failures = 0;
    }
    return rc == MS_EUNAVAILABLE || rc == MS_EDROPPED ? on_broken(watcher, err) : rc;
}

int client_watcher_next(struct client_watcher *watcher, struct ms_instant until, struct ms_err *err)
{
    int rc;

    records_fini(&watcher->changes);
    do {
        rc = ensure_watch(watcher, err);
        if (rc == MS_OK) {
            rc = receive(watcher, client_earlier(until, watcher->check_at), err);
        }
    } while (rc == MS_EAGAIN && !client_has_passed(until));
    return rc;
}
