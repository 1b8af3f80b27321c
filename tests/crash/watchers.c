/*
 * One thread handles all watch connections. The connections use HTTP/1.0, so a response is not
 * chunked and ends when its connection closes.
 */
#include "tests/crash/watchers.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <jansson.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include <xxhash.h>

#include "common/base/base64.h"
#include "common/base/clock.h"
#include "tests/crash/connection.h"
#include "tests/support/check.h"
#include "tests/support/seed.h"

enum {
    TEXT_BYTES = 1 << 20,
    POLL_MS = 20,
    RETRY_MS = 50,
    /* On average, one watch is replaced by a new one in this number of loop iterations. */
    LEAVE_ONE_IN = 20,
    VERIFY_MS = 60000,
    WRITER_PAUSE_US = 3000
};

static const char last_key[] = "/watched/last";

/* ---- recording events ---- */

static void append_event(struct watcher *watcher, const struct watcher_event *event)
{
    if (watcher->count == watcher->capacity) {
        watcher->capacity = watcher->capacity == 0 ? 64 : 2 * watcher->capacity;
        watcher->events = realloc(watcher->events, watcher->capacity * sizeof(*watcher->events));
        check_that(watcher->events != NULL, "no memory for events");
    }
    watcher->events[watcher->count++] = *event;
}

/*
 * Records one change that a watcher has received. `key` is plain text. `value` is base64-encoded,
 * or NULL for a delete.
 */
static void record_change(struct watcher *watcher, const char *key, const char *value,
                          uint64_t revision, uint64_t version)
{
    struct watcher_event event = {.revision = revision};

    (void)snprintf(event.key, sizeof(event.key), "%s", key);
    event.hash = value != NULL ? XXH3_64bits_withSeed(value, strlen(value), version) : 0;
    append_event(watcher, &event);
}

/*
 * Drops the events of a partially delivered revision, because a resumed watch receives those events
 * again.
 */
static void drop_unfinished(struct watcher *watcher)
{
    while (watcher->count > 0 && watcher->events[watcher->count - 1].revision > watcher->through) {
        watcher->count--;
    }
}

/* ---- parsing responses ---- */

static void restart_from(struct watcher *watcher, uint64_t from)
{
    watcher->from = from;
    watcher->through = from > 0 ? from - 1 : 0;
    watcher->count = 0;
}

static void disconnect(struct watcher *watcher)
{
    if (watcher->fd >= 0) {
        (void)close(watcher->fd);
        watcher->fd = -1;
    }
    watcher->retry_at = ms_clock_add_ms(ms_clock_now(), RETRY_MS);
    drop_unfinished(watcher);
}

static uint64_t number_after(const char *text, const char *name)
{
    const char *at = strstr(text, name);

    return at != NULL ? strtoull(at + strlen(name) + strspn(at + strlen(name), " \":"), NULL, 10)
                      : 0;
}

/*
 * Restarts a watch at the store's compact revision. Called when the watch cannot continue because
 * its next revision has been compacted.
 */
static void begin_at_oldest(struct watchers *watchers, struct watcher *watcher, const char *text)
{
    check_that(number_after(text, "compact_revision") > watcher->through,
               "a watch is canceled without need: after revision %" PRIu64 ": %s", watcher->through,
               text);
    watchers->compacted++;
    disconnect(watcher);
    event_history_add(&watchers->event_history, watcher);
    restart_from(watcher, number_after(text, "compact_revision"));
}

/* Parses one server-sent event, which is the text between two empty lines. */
static void parse_sse_event(struct watcher *watcher, const char *block)
{
    const char *data = strstr(block, "data: ");
    const uint64_t id = number_after(block, "id: ");
    json_t *entry;

    /* The first block of a server-sent event stream is the comment ": watching from N". */
    if (watcher->from == 0) {
        restart_from(watcher, id + 1);
    }
    if (data != NULL) {
        entry = json_loads(data + strlen("data: "), JSON_DISABLE_EOF_CHECK, NULL);
        check_that(entry != NULL, "event: %s", block);
        record_change(watcher, json_string_value(json_object_get(entry, "key")),
                      json_string_value(json_object_get(entry, "value")),
                      (uint64_t)json_integer_value(json_object_get(entry, "mod_revision")),
                      (uint64_t)json_integer_value(json_object_get(entry, "version")));
        json_decref(entry);
    }
    if (id > watcher->through) {
        watcher->through = id;
    }
}

static uint64_t number_in(const json_t *object, const char *name)
{
    const char *text = json_string_value(json_object_get(object, name));

    return text != NULL ? strtoull(text, NULL, 10) : 0;
}

static void parse_v3_event(struct watcher *watcher, const json_t *event)
{
    const json_t *kv = json_object_get(event, "kv");
    const char *type = json_string_value(json_object_get(event, "type"));
    const char *value = json_string_value(json_object_get(kv, "value"));
    const char *encoded = json_string_value(json_object_get(kv, "key"));
    char key[2 * WATCHER_KEY_BYTES] = "";
    size_t key_bytes;

    check_that(encoded != NULL && strlen(encoded) < sizeof(key) &&
                   ms_base64_decode(encoded, strlen(encoded), (uint8_t *)key, &key_bytes),
               "an event without a key");
    key[key_bytes] = '\0';
    record_change(watcher, key,
                  type != NULL    ? NULL
                  : value != NULL ? value
                                  : "",
                  number_in(kv, "mod_revision"), number_in(kv, "version"));
}

/* Parses one JSON message of the etcd watch API. */
static void parse_v3_message(struct watcher *watcher, const char *line)
{
    json_t *message = json_loads(line, 0, NULL);
    const json_t *result = json_object_get(message, "result");
    const json_t *events = json_object_get(result, "events");

    check_that(message != NULL, "no JSON: %.200s", line);
    if (json_is_true(json_object_get(result, "created")) && watcher->from == 0) {
        restart_from(watcher, number_in(json_object_get(result, "header"), "revision") + 1);
    }
    for (size_t i = 0; i < json_array_size(events); i++) {
        parse_v3_event(watcher, json_array_get(events, i));
    }
    if (json_array_size(events) > 0 && !json_is_true(json_object_get(result, "fragment"))) {
        watcher->through = watcher->events[watcher->count - 1].revision;
    }
    json_decref(message);
}

/*
 * Consumes the HTTP response header, and returns true if the watch is established. On status 410,
 * restarts the watch at the compact revision that the response reports.
 */
static bool parse_http_header(struct watchers *watchers, struct watcher *watcher)
{
    char *end = strstr(watcher->text, "\r\n\r\n");
    const bool is_compacted = strstr(watcher->text, " 410 ") != NULL;

    if (end == NULL || (is_compacted && strstr(end, "}") == NULL)) {
        return false;
    }
    watcher->has_header = strstr(watcher->text, " 200 ") != NULL;
    if (is_compacted) {
        begin_at_oldest(watchers, watcher, end);
        return false;
    }
    if (!watcher->has_header) {
        disconnect(watcher);
        return false;
    }
    watcher->text_bytes -= (size_t)(end + 4 - watcher->text);
    memmove(watcher->text, end + 4, watcher->text_bytes + 1);
    return true;
}

static void parse_received(struct watchers *watchers, struct watcher *watcher)
{
    const char *delimiter = watcher->is_v3 ? "\n" : "\n\n";
    char *at = watcher->text;
    char *end;

    if (!watcher->has_header && !parse_http_header(watchers, watcher)) {
        return;
    }
    while ((end = strstr(at, delimiter)) != NULL) {
        *end = '\0';
        if (strstr(at, "compact_revision") != NULL) {
            begin_at_oldest(watchers, watcher, at);
            return;
        }
        if (strncmp(at, "event: error", strlen("event: error")) == 0) {
            /*
             * The member reports that it cannot serve the watch, so resume the watch on another
             * member.
             */
            disconnect(watcher);
            return;
        }
        if (watcher->is_v3) {
            parse_v3_message(watcher, at);
        } else {
            parse_sse_event(watcher, at);
        }
        at = end + strlen(delimiter);
    }
    if (watcher->through > watchers->newest) {
        watchers->newest = watcher->through;
    }
    watcher->text_bytes -= (size_t)(at - watcher->text);
    memmove(watcher->text, at, watcher->text_bytes + 1);
}

static void receive(struct watchers *watchers, struct watcher *watcher)
{
    ssize_t got = recv(watcher->fd, watcher->text + watcher->text_bytes,
                       TEXT_BYTES - 1 - watcher->text_bytes, MSG_DONTWAIT);

    if (got < 0 && (errno == EAGAIN || errno == EINTR)) {
        return;
    }
    if (got <= 0) {
        disconnect(watcher);
        return;
    }
    watcher->text_bytes += (size_t)got;
    watcher->text[watcher->text_bytes] = '\0';
    parse_received(watchers, watcher);
    /* Only an incomplete message remains in the buffer now. */
    check_that(watcher->text_bytes < TEXT_BYTES - 1, "watch message exceeds the buffer");
}

/* ---- sending requests ---- */

static size_t write_v3(const struct watcher *watcher, char *dst, size_t dst_bytes)
{
    const size_t key_bytes = strlen(watcher->key);
    char end[WATCHER_KEY_BYTES];
    char key_text[2 * WATCHER_KEY_BYTES] = "";
    char end_text[2 * WATCHER_KEY_BYTES] = "";
    char body[256];
    int len_bytes;

    memcpy(end, watcher->key, key_bytes + 1);
    end[key_bytes - 1]++;
    (void)ms_base64_encode((const uint8_t *)watcher->key, key_bytes, key_text);
    if (watcher->is_prefix) {
        (void)ms_base64_encode((const uint8_t *)end, key_bytes, end_text);
    }
    len_bytes = snprintf(body, sizeof(body),
                         "{\"create_request\":{\"key\":\"%s\",\"range_end\":\"%s\",\"prev_kv\":%s,"
                         "\"start_revision\":%" PRIu64 "}}",
                         key_text, end_text, key_bytes % 2 == 0 ? "true" : "false",
                         watcher->from != 0 ? watcher->through + 1 : 0);
    return (size_t)snprintf(dst, dst_bytes,
                            "POST /v3/watch HTTP/1.0\r\nContent-Length: %d\r\n%s\r\n%s", len_bytes,
                            connection_credentials(false), body);
}

static size_t write_rest(const struct watcher *watcher, char *dst, size_t dst_bytes)
{
    char id[64] = "";

    if (watcher->from != 0) {
        (void)snprintf(id, sizeof(id), "Last-Event-ID: %" PRIu64 "\r\n", watcher->through);
    }
    return (size_t)snprintf(dst, dst_bytes, "GET %s?watch=true&prefix=%s HTTP/1.0\r\n%s%s\r\n",
                            watcher->key, watcher->is_prefix ? "true" : "false",
                            connection_credentials(false), id);
}

/* A machine that has lost power neither rejects new connections nor closes its old ones. */
static void detect_silence(int fd)
{
    const struct timeval connect_timeout = {.tv_sec = 1};
    const int keepalive_s = 2;
    const int on = 1;

    (void)setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &connect_timeout, sizeof(connect_timeout));
    (void)setsockopt(fd, SOL_SOCKET, SO_KEEPALIVE, &on, sizeof(on));
    (void)setsockopt(fd, IPPROTO_TCP, TCP_KEEPIDLE, &keepalive_s, sizeof(keepalive_s));
    (void)setsockopt(fd, IPPROTO_TCP, TCP_KEEPINTVL, &keepalive_s, sizeof(keepalive_s));
}

static void connect_to(struct watcher *watcher, const struct sockaddr_in *address)
{
    char request[1024];
    const size_t len_bytes = watcher->is_v3 ? write_v3(watcher, request, sizeof(request))
                                            : write_rest(watcher, request, sizeof(request));

    watcher->has_header = false;
    watcher->text_bytes = 0;
    watcher->fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    check_that(watcher->fd >= 0, "socket: %s", strerror(errno));
    detect_silence(watcher->fd);
    if (connect(watcher->fd, (const struct sockaddr *)address, sizeof(*address)) != 0 ||
        send(watcher->fd, request, len_bytes, MSG_NOSIGNAL) != (ssize_t)len_bytes) {
        disconnect(watcher);
    }
}

/* Ends the watcher's current watch and starts one with a random API, key and start revision. */
static void replace_watch(struct watchers *watchers, struct watcher *watcher)
{
    uint64_t *random = &watchers->random;
    const uint64_t generation = atomic_load(&watchers->clients->generation);
    static const char *const prefixes[] = {"/", "/lin/", "/watched/"};

    if (watcher->fd >= 0) {
        disconnect(watcher);
    }
    event_history_add(&watchers->event_history, watcher);
    watcher->is_v3 = test_random_below(random, 3) == 0;
    watcher->is_prefix = test_random_below(random, 4) == 0;
    if (watcher == &watchers->watchers[0]) {
        /* The others can be verified only in the revisions that a watch of all keys has seen. */
        watcher->is_prefix = true;
        (void)snprintf(watcher->key, sizeof(watcher->key), "/");
    } else if (watcher->is_prefix) {
        (void)snprintf(watcher->key, sizeof(watcher->key), "%s",
                       prefixes[test_random_below(random, 3)]);
    } else if (test_random_below(random, 3) == 0) {
        (void)snprintf(watcher->key, sizeof(watcher->key), "/watched/%" PRIu64,
                       test_random_below(random, 10));
    } else {
        cluster_client_path(generation * CLUSTER_CLIENT_KEYS +
                                test_random_below(random, CLUSTER_CLIENT_KEYS),
                            watcher->key, sizeof(watcher->key));
    }
    restart_from(watcher, watchers->newest > 1 && test_random_below(random, 2) == 0
                              ? 1 + test_random_below(random, watchers->newest)
                              : 0);
    watchers->begun++;
}

static void connect_any(struct watchers *watchers, struct watcher *watcher)
{
    const struct cluster_clients *clients = watchers->clients;
    const size_t nodes = clients->cluster->node_count;
    const size_t first = (size_t)test_random_below(&watchers->random, nodes);

    for (size_t i = 0; i < nodes && watcher->fd < 0; i++) {
        const size_t position = (first + i) % nodes;

        if (atomic_load(&clients->is_serving[position])) {
            connect_to(watcher, &clients->cluster->nodes[position].api);
            watchers->resumed += watcher->fd >= 0;
            return;
        }
    }
}

/* ---- the threads ----------------------------------------------------------------------------- */

/* Reconnects disconnected watchers and processes incoming data. */
static void serve(struct watchers *watchers, struct watcher *all, size_t count)
{
    struct pollfd polled[WATCHERS_MAX];
    const struct ms_instant now = ms_clock_now();

    for (size_t i = 0; i < count; i++) {
        if (all[i].fd < 0 && all[i].retry_at.ns <= now.ns) {
            connect_any(watchers, &all[i]);
        }
        polled[i] = (struct pollfd){.fd = all[i].fd, .events = POLLIN};
    }
    (void)poll(polled, count, POLL_MS + (int)(watchers->clients->pause_max_us / 4000));
    for (size_t i = 0; i < count; i++) {
        if (polled[i].fd >= 0 && polled[i].revents != 0) {
            receive(watchers, &all[i]);
        }
    }
}

static void *run(void *ctx)
{
    struct watchers *watchers = ctx;

    while (!atomic_load(&watchers->stopping)) {
        for (size_t i = 1; i < watchers->count; i++) {
            if (test_random_below(&watchers->random, LEAVE_ONE_IN * watchers->count) == 0) {
                replace_watch(watchers, &watchers->watchers[i]);
            }
        }
        serve(watchers, watchers->watchers, watchers->count);
    }
    return NULL;
}

static void write_something(struct connection *connection, uint64_t *random)
{
    const uint64_t a = test_random_below(random, 10);
    const uint64_t b = (a + 1 + test_random_below(random, 9)) % 10;
    char path[64];
    char body[128];
    struct reply reply;

    switch (test_random_below(random, 8)) {
    case 0:
        connection_send(connection, "DELETE", "/watched/?prefix=true", "", "", &reply);
        return;
    case 1:
    case 2:
        (void)snprintf(path, sizeof(path), "/watched/%" PRIu64 "?ttl=2", a);
        connection_send(connection, "PUT", path, "", "soon gone", &reply);
        return;
    default:
        (void)snprintf(body, sizeof(body), "{\"%" PRIu64 "\":\"%" PRIu64 "\",\"%" PRIu64 "\":%s}",
                       a, test_random_below(random, 1000), b,
                       test_random_below(random, 3) == 0 ? "null" : "\"both\"");
        connection_send(connection, "PATCH", "/watched/", "", body, &reply);
        return;
    }
}

static void *run_writer(void *ctx)
{
    const struct watchers *watchers = ctx;
    const struct cluster_clients *clients = watchers->clients;
    uint64_t random = watchers->random ^ 1;

    while (!atomic_load(&clients->stopping)) {
        const size_t position = (size_t)test_random_below(&random, clients->cluster->node_count);
        struct connection connection;

        if (!atomic_load(&clients->is_serving[position])) {
            continue;
        }
        connection_init_at(&connection, &clients->cluster->nodes[position].api,
                           CLUSTER_CLIENT_DEADLINE_MS);
        for (int i = 0; i < 50 && !atomic_load(&clients->stopping); i++) {
            write_something(&connection, &random);
            cluster_client_pause(clients, &random, WRITER_PAUSE_US);
        }
        connection_fini(&connection);
    }
    return NULL;
}

static void init_watcher(struct watcher *watcher)
{
    *watcher = (struct watcher){.fd = -1, .text = malloc(TEXT_BYTES)};
    check_that(watcher->text != NULL, "no memory for a watcher");
}

static void fini_watcher(struct watchers *watchers, struct watcher *watcher)
{
    disconnect(watcher);
    event_history_add(&watchers->event_history, watcher);
    free(watcher->events);
    free(watcher->text);
}

void watchers_start(struct watchers *watchers, struct cluster_clients *clients, size_t count,
                    uint64_t seed)
{
    watchers->count = count;
    watchers->clients = clients;
    watchers->random = seed;
    for (size_t i = 0; i < watchers->count; i++) {
        init_watcher(&watchers->watchers[i]);
        replace_watch(watchers, &watchers->watchers[i]);
    }
    check_that(pthread_create(&watchers->thread, NULL, run, watchers) == 0 &&
                   pthread_create(&watchers->writer, NULL, run_writer, watchers) == 0,
               "cannot start the watcher threads");
}

/* ---- verification ---- */

bool watcher_matches(const struct watcher *watcher, const struct watcher_event *event)
{
    return event->revision >= watcher->from &&
           (watcher->is_prefix ? strncmp(event->key, watcher->key, strlen(watcher->key)) == 0
                               : strcmp(event->key, watcher->key) == 0);
}

/*
 * Compares the events of `watcher` with those of the reference watcher `all`. Returns the first
 * event that `watcher` should have received but did not, or NULL if there is none. Sets *seen to
 * the index in watcher->events at which the comparison stopped.
 */
static const struct watcher_event *first_difference(const struct watcher *watcher,
                                                    const struct watcher *all, size_t *seen)
{
    *seen = 0;
    /*
     * Skip events that are older than the start of the reference watcher `all`. That watcher never
     * saw them, because they had already been compacted.
     */
    while (*seen < watcher->count && watcher->events[*seen].revision < all->from) {
        ++*seen;
    }
    for (size_t i = 0; i < all->count; i++) {
        const struct watcher_event *event = &all->events[i];

        if (!watcher_matches(watcher, event)) {
            continue;
        }
        if (*seen == watcher->count ||
            memcmp(&watcher->events[*seen], event, sizeof(*event)) != 0) {
            return event;
        }
        ++*seen;
    }
    return NULL;
}

static bool verify_one(const struct watcher *watcher, const struct watcher *all, bool verbose)
{
    size_t seen;
    const struct watcher_event *event = first_difference(watcher, all, &seen);
    const struct watcher_event *got = seen < watcher->count ? &watcher->events[seen] : NULL;

    if (event == NULL && got == NULL) {
        return true;
    }
    if (verbose) {
        (void)printf("watch of %s%s from revision %" PRIu64 " (%s) saw %s at revision %" PRIu64 ", "
                     "but expected %s at revision %" PRIu64 "\n",
                     watcher->key, watcher->is_prefix ? "*" : "", watcher->from,
                     watcher->is_v3 ? "etcd's API" : "events", got != NULL ? got->key : "nothing",
                     got != NULL ? got->revision : 0, event != NULL ? event->key : "nothing",
                     event != NULL ? event->revision : 0);
    }
    return false;
}

static size_t count_wrong(const struct watchers *watchers, const struct watcher *all, bool verbose)
{
    size_t wrong = 0;

    for (size_t i = 0; i < watchers->count; i++) {
        wrong += !verify_one(&watchers->watchers[i], all, verbose && wrong < 5);
    }
    return wrong;
}

/* Writes a final key that marks the end of the clients' writes. */
static void write_last(const struct watchers *watchers, size_t position)
{
    const struct ms_instant end = ms_clock_add_ms(ms_clock_now(), VERIFY_MS);
    struct connection connection;
    struct reply reply = {.status = 0};

    connection_init_at(&connection, &watchers->clients->cluster->nodes[position].api,
                       CLUSTER_CLIENT_DEADLINE_MS);
    while (reply.status != 204) {
        check_that(ms_clock_now().ns < end.ns, "the final write failed: status %d", reply.status);
        connection_send(&connection, "PUT", last_key, "", "", &reply);
    }
    connection_fini(&connection);
}

/* The final write is not always the last event, because a key with a TTL can expire after it. */
static bool has_last(const struct watcher *all)
{
    for (size_t i = all->count; i > 0; i--) {
        if (strcmp(all->events[i - 1].key, last_key) == 0) {
            return true;
        }
    }
    return false;
}

bool watchers_verify(struct watchers *watchers, size_t position)
{
    const struct ms_instant end = ms_clock_add_ms(ms_clock_now(), VERIFY_MS);
    struct watcher all;
    size_t wrong = watchers->count;

    atomic_store(&watchers->stopping, true);
    (void)pthread_join(watchers->writer, NULL);
    (void)pthread_join(watchers->thread, NULL);
    write_last(watchers, position);
    init_watcher(&all);
    (void)snprintf(all.key, sizeof(all.key), "/");
    all.is_prefix = true;
    restart_from(&all, 1);
    while ((!has_last(&all) || wrong > 0) && ms_clock_now().ns < end.ns) {
        serve(watchers, &all, 1);
        serve(watchers, watchers->watchers, watchers->count);
        wrong = has_last(&all) ? count_wrong(watchers, &all, false) : wrong;
    }
    wrong = count_wrong(watchers, &all, true);
    (void)printf("%zu watches, %zu connections, %zu restarts after compaction: %zu of the last "
                 "%zu watches differ from the history of %zu changes\n",
                 watchers->begun, watchers->resumed, watchers->compacted, wrong, watchers->count,
                 all.count);
    for (size_t i = 0; i < watchers->count; i++) {
        fini_watcher(watchers, &watchers->watchers[i]);
    }
    if (!has_last(&all)) {
        (void)printf("the watch of all keys never saw the final write\n");
        wrong++;
    }
    fini_watcher(watchers, &all);
    return event_history_verify(&watchers->event_history) && wrong == 0;
}
