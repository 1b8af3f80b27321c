/*
 * feed: see feed.h.
 */
#include "supervisor/ctl/client/feed.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#include "common/clock.h"
#include "supervisor/ctl/client/message.h"

#define SILENCE_MS_MAX 5000

/* Of watches that break at once, at nodes which do answer reads. */
#define FAILURES_MAX     20
#define FAILURE_PAUSE_MS UINT64_C(20)

void feed_init(struct feed *feed, struct client *client, json_t *keys, uint64_t revision)
{
    *feed = (struct feed){.client = client, .keys = keys, .next_revision = revision};
}

void feed_fini(struct feed *feed)
{
    http_client_destroy(feed->http);
    json_decref(feed->keys);
    records_fini(&feed->changes);
}

static void schedule_check(struct feed *feed)
{
    feed->check_at =
        ms_clock_add_ms(ms_clock_now(), MIN(feed->client->options.timeout_ms / 2, SILENCE_MS_MAX));
}

static int open_watch(struct feed *feed, struct ms_err *err)
{
    const char *more = feed->request_progress ? "{\"progress_request\":{}}" : "";
    char *create;
    char *body;
    int rc;

    feed->keys = message_with(feed->keys, "start_revision", message_number(feed->next_revision));
    feed->keys = message_with(feed->keys, "progress_notify", json_true());
    create = json_dumps(feed->keys, JSON_COMPACT);
    if (create == NULL || asprintf(&body, "{\"create_request\":%s}%s", create, more) < 0) {
        free(create);
        return ms_err_set(err, MS_ENOMEM, 0, "out of memory");
    }
    rc = feed->http != NULL ? MS_OK : http_client_create(&feed->client->options.tls, &feed->http, err);
    if (rc == MS_OK) {
        rc = client_begin_stream(feed->client, "watch", feed->http, body, err);
    }
    feed->is_open = rc == MS_OK;
    feed->endpoint = feed->client->current;
    free(body);
    free(create);
    return rc;
}

static bool is_at_current_node(const struct feed *feed)
{
    return feed->is_open && feed->endpoint == feed->client->current;
}

/* Sees to it that there is a watch, at a node that has shown life not long ago. */
static int ensure_watch(struct feed *feed, struct ms_err *err)
{
    int rc;

    if (is_at_current_node(feed) && !client_has_passed(feed->check_at)) {
        return MS_OK;
    }
    rc = client_find_node(feed->client, err);
    schedule_check(feed);
    return rc == MS_OK && !is_at_current_node(feed) ? open_watch(feed, err) : rc;
}

/* MS_EAGAIN: there is nothing in it for the owner. */
static int digest(struct feed *feed, const json_t *message, struct ms_err *err)
{
    const struct records *changes = &feed->changes;
    uint64_t delivered = message_revision(message);
    int rc;

    feed->compact_revision = message_get(message, "compact_revision");
    if (feed->compact_revision != 0) {
        return ms_err_set(err, MS_ECOMPACTED, 0,
                          "revision %" PRIu64 " has been compacted; history begins at %" PRIu64,
                          feed->next_revision, feed->compact_revision);
    }
    if (message_is(message, "canceled")) {
        const char *why = json_string_value(json_object_get(message, "cancel_reason"));

        return message_quote(bytes_of(why != NULL ? why : "the watch was canceled"), MS_EINVAL,
                             err);
    }
    if (message_is(message, "created")) {
        feed->failures = 0;
        feed->next_revision = feed->next_revision != 0 ? feed->next_revision : delivered + 1;
        return MS_EAGAIN;
    }
    rc = records_decode(&feed->changes, message, err);
    if (rc == MS_OK) {
        /* While a watch catches up, the header is ahead of its events. */
        delivered = changes->count > 0 ? changes->at[changes->count - 1].mod_revision : delivered;
        feed->next_revision = MAX(feed->next_revision, delivered + 1);
    }
    return rc;
}

/* MS_EAGAIN: it is worth another try. */
static int on_broken(struct feed *feed, struct ms_err *err)
{
    const struct ms_instant again =
        ms_clock_add_ms(ms_clock_now(), ++feed->failures * FAILURE_PAUSE_MS);
    int rc;

    feed->is_open = false;
    client_move_on(feed->client);
    if (feed->failures == FAILURES_MAX) {
        feed->failures = 0;
        return MS_EUNAVAILABLE;
    }
    rc = client_pause(feed->client, client_earlier(again, feed->client->not_after), err);
    return rc == MS_OK ? MS_EAGAIN : rc;
}

static int receive(struct feed *feed, struct ms_instant until, struct ms_err *err)
{
    json_t *message = NULL;
    struct bytes line;
    int rc = http_client_receive(feed->http, until, feed->client->interrupt_fd, &line, err);

    if (rc == MS_OK) {
        schedule_check(feed);
        rc = line.len_bytes > 0 ? message_parse(line, &message, err) : MS_EAGAIN;
    }
    if (rc == MS_OK) {
        rc = digest(feed, message, err);
    }
    json_decref(message);
    return rc == MS_EUNAVAILABLE || rc == MS_EDROPPED ? on_broken(feed, err) : rc;
}

int feed_next(struct feed *feed, struct ms_instant until, struct ms_err *err)
{
    int rc;

    records_fini(&feed->changes);
    do {
        rc = ensure_watch(feed, err);
        if (rc == MS_OK) {
            rc = receive(feed, client_earlier(until, feed->check_at), err);
        }
    } while (rc == MS_EAGAIN && !client_has_passed(until));
    return rc;
}
