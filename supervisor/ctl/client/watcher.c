#include "supervisor/ctl/client/watcher.h"

#include <inttypes.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/clock.h"
#include "supervisor/ctl/client/message.h"

#define IDLE_MS_MAX 5000

/*
 * Limit on consecutive failed attempts to open a watch. Without the limit, the client would retry
 * forever on nodes that serve reads but reject every watch.
 */
#define FAILURES_MAX     20
#define FAILURE_PAUSE_MS UINT64_C(20)

/* watchBatchMaxRevs in etcd. */
#define BATCH_REVISIONS UINT64_C(1000)

/* How much is requested at once, if the next batches are as large as the last one. */
#define READ_AHEAD_BYTES (4u << 20)

/* Reading ahead starts after this much silence, which shows that the server is the slow side. */
#define READ_AHEAD_DELAY_MS 20

/* Ends all watches except the first `kept`. */
static void close_watches(struct client_watcher *watcher, size_t kept)
{
    while (watcher->watch_count > kept) {
        grpc_end(watcher->watches[--watcher->watch_count].call);
    }
    watcher->wanted_count = 0;
}

void client_watcher_init(struct client_watcher *watcher, struct client *client, struct query keys,
                         uint64_t revision)
{
    *watcher = (struct client_watcher){.client = client, .keys = keys, .next_revision = revision};
}

void client_watcher_fini(struct client_watcher *watcher)
{
    close_watches(watcher, 0);
    grpc_channel_destroy(watcher->channel);
    records_fini(&watcher->changes);
}

static void schedule_check(struct client_watcher *watcher)
{
    watcher->check_at =
        ms_clock_add_ms(ms_clock_now(), MIN(watcher->client->options.timeout_ms / 2, IDLE_MS_MAX));
}

/* Opens one more watch. The first one gets a new connection, unless it shares the client's. */
static int add_watch(struct client_watcher *watcher, uint64_t revision, struct ms_err *err)
{
    struct query keys = watcher->keys;
    int32_t no_puts = V3_FILTER_NOPUT;
    struct v3_watch_create_request watch = {.start_revision = (int64_t)revision,
                                            .filters = {&no_puts, watcher->omits_puts ? 1 : 0},
                                            .progress_notify = true};
    const struct v3_watch_request create = {.which = V3_WATCH_CREATE, .create_request = &watch};
    const bool is_shared = watcher->shares_connection;
    struct v3_arena arena;
    int rc;

    v3_arena_init(&arena, SIZE_MAX);
    MS_TRY_GOTO(out, query_resolve(&keys, &arena, err));
    watch.key = keys.request.key;
    watch.range_end = keys.request.range_end;
    MS_TRY_GOTO(out,
                (watcher->watch_count == 0 && !is_shared ? client_begin_stream : client_add_stream)(
                    watcher->client, is_shared ? watcher->client->channel : watcher->channel,
                    CLIENT_IDEMPOTENT, V3_CALL_WATCH, &create,
                    &watcher->watches[watcher->watch_count].call, err));
    watcher->watches[watcher->watch_count++].start_revision = revision;
out:
    v3_arena_fini(&arena);
    return rc;
}

static int ask_for_progress(struct client_watcher *watcher, struct ms_err *err)
{
    struct v3_watch_progress_request progress = {};
    const struct v3_watch_request ask = {.which = V3_WATCH_PROGRESS, .progress_request = &progress};

    return watcher->request_progress ? grpc_send(watcher->watches[0].call, &ask, err) : MS_OK;
}

static int open_watch(struct client_watcher *watcher, struct ms_err *err)
{
    close_watches(watcher, 0);
    watcher->failovers = watcher->client->failovers;
    if (watcher->channel == NULL && !watcher->shares_connection) {
        MS_TRY(grpc_channel_create(&watcher->client->options.tls, &watcher->channel, err));
        grpc_connection(watcher->channel)->keepalive_s = IDLE_MS_MAX / 1000;
    }
    MS_TRY(add_watch(watcher, watcher->next_revision, err));
    return ask_for_progress(watcher, err);
}

/* Decides how far to read ahead after a message of len_bytes, which began at first_revision. */
static void plan_read_ahead(struct client_watcher *watcher, const struct v3_watch_response *message,
                            size_t len_bytes, uint64_t first_revision)
{
    const uint64_t latest = message_header_revision(message->header);

    /* The response to a progress request would be lost with the first watch. */
    if (watcher->watch_count == 1 && !watcher->request_progress &&
        watcher->next_revision == first_revision + BATCH_REVISIONS &&
        latest > watcher->next_revision) {
        const uint64_t batches = 1 + (latest - watcher->next_revision) / BATCH_REVISIONS;
        const size_t limit = MIN(READ_AHEAD_BYTES / len_bytes, CLIENT_WATCHER_CALLS_MAX);

        watcher->wanted_count = MIN(batches, limit);
    }
}

/* Changes over to the second watch once the first has reached it. */
static void change_over(struct client_watcher *watcher)
{
    if (watcher->watch_count < 2 || watcher->next_revision < watcher->watches[1].start_revision) {
        return;
    }
    if (watcher->next_revision > watcher->watches[1].start_revision) {
        /* The batch was longer than expected, so the second watch would repeat changes. */
        close_watches(watcher, 1);
    } else {
        grpc_end(watcher->watches[0].call);
        watcher->watch_count--;
        memmove(watcher->watches, watcher->watches + 1,
                watcher->watch_count * sizeof(watcher->watches[0]));
    }
}

/* Waits for the next message, and opens the planned watches if it is not already on its way. */
static int read_message(struct client_watcher *watcher, struct ms_instant until,
                        struct ms_bytes *out, struct ms_err *err)
{
    const struct connection_wait wait = client_wait(watcher->client, until);
    const size_t wanted_count = watcher->wanted_count;

    watcher->wanted_count = 0;
    if (wanted_count > 1) {
        const struct connection_wait delay =
            client_wait(watcher->client, ms_clock_add_ms(ms_clock_now(), READ_AHEAD_DELAY_MS));
        const int status = grpc_receive(watcher->watches[0].call, &delay, out, err);

        if (status != MS_EAGAIN) {
            return status;
        }
    }
    for (size_t i = 1; i < wanted_count; i++) {
        MS_TRY(add_watch(watcher, watcher->next_revision + i * BATCH_REVISIONS, err));
    }
    change_over(watcher);
    return grpc_receive(watcher->watches[0].call, &wait, out, err);
}

/*
 * After a failover, even the same endpoint counts as another node. Its machine may have restarted
 * without closing the watch's connection.
 */
static bool is_at_current_node(const struct client_watcher *watcher)
{
    return watcher->watch_count > 0 && watcher->failovers == watcher->client->failovers;
}

/*
 * Handles a broken watch by switching endpoints and backing off. Returns MS_EAGAIN if the caller
 * should retry.
 */
static int on_broken(struct client_watcher *watcher, struct ms_err *err)
{
    const struct ms_instant again =
        ms_clock_add_ms(ms_clock_now(), ++watcher->failures * FAILURE_PAUSE_MS);

    close_watches(watcher, 0);
    client_next_endpoint(watcher->client);
    if (watcher->failures == FAILURES_MAX) {
        watcher->failures = 0;
        return MS_EUNAVAILABLE;
    }
    MS_TRY(client_pause(watcher->client, client_earlier(again, watcher->client->not_after), err));
    return MS_EAGAIN;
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
    MS_TRY(rc);
    /* etcd drops a progress request that arrives while the watch is catching up. */
    rc = is_at_current_node(watcher) ? ask_for_progress(watcher, err) : open_watch(watcher, err);
    return rc == MS_EUNAVAILABLE ? on_broken(watcher, err) : rc;
}

/*
 * Handles one message from the watch stream. Returns MS_EAGAIN if the message contains nothing to
 * deliver to the caller.
 */
static int handle_message(struct client_watcher *watcher, const struct v3_watch_response *message,
                          struct ms_err *err)
{
    const struct records *changes = &watcher->changes;
    uint64_t delivered = message_header_revision(message->header);

    watcher->compact_revision = (uint64_t)message->compact_revision;
    if (watcher->compact_revision != 0) {
        return ms_err_set(err, MS_ECOMPACTED, 0,
                          "revision %" PRIu64 " has been compacted; history begins at %" PRIu64,
                          watcher->next_revision, watcher->compact_revision);
    }
    if (message->canceled) {
        return message_parse_cancel(message->cancel_reason, err);
    }
    MS_TRY(client_check_cluster(watcher->client, message->header, err));
    if (message->created) {
        watcher->failures = 0;
        watcher->next_revision =
            watcher->next_revision != 0 ? watcher->next_revision : delivered + 1;
        return MS_EAGAIN;
    }
    for (size_t i = 0; i < message->events.count; i++) {
        const struct v3_event *event = &message->events.items[i];

        MS_TRY(records_add(&watcher->changes, event->kv, event->type == V3_EVENT_DELETE, err));
    }
    /*
     * Track progress by the revision of the last event, not by the revision in the response
     * header. While a watch is catching up, the header is ahead of the delivered events.
     */
    delivered = changes->count > 0 ? changes->at[changes->count - 1].mod_revision : delivered;
    watcher->next_revision = MAX(watcher->next_revision, delivered + 1);
    return MS_OK;
}

static int receive(struct client_watcher *watcher, struct ms_instant until, struct ms_err *err)
{
    const uint64_t first_revision = watcher->next_revision;
    struct message message = {0};
    struct ms_bytes encoded;
    int rc;

    MS_TRY(ensure_watch(watcher, err));
    MS_TRY_GOTO(out,
                read_message(watcher, client_earlier(until, watcher->check_at), &encoded, err));
    schedule_check(watcher);
    MS_TRY_GOTO(out, message_decode(&message, &v3_watch_response_type, encoded, err));
    MS_TRY_GOTO(out, handle_message(watcher, message.fields, err));
    plan_read_ahead(watcher, message.fields, encoded.len_bytes, first_revision);
out:
    message_fini(&message);
    if (rc == MS_EPERM) {
        /* Resume on the same node after a new login. */
        close_watches(watcher, 0);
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
        rc = receive(watcher, until, err);
    } while (rc == MS_EAGAIN && !client_has_passed(until));
    return rc;
}
