/*
 * Runs each background client in its own thread. A lock protects the client's request records. The
 * lock is not held during a request.
 */
#include "tests/support/traffic.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "common/base/clock.h"
#include "tests/support/check.h"
#include "tests/support/http.h"

enum {
    PATH_BYTES = 64,
    PAUSE_MS = 2, /* Pause after a successful request, to leave CPU time for the nodes. */
    /*
     * Pause after a failed request. Requests can fail instantly, so without this longer pause they
     * would quickly fill the array of request records.
     */
    FAILURE_PAUSE_MS = 10
};

#define NS_PER_MS 1000000L

static void key_of(const struct traffic *writer, size_t number, char dst[PATH_BYTES])
{
    /* Zero padding makes the keys sort in the order in which they were written. */
    (void)snprintf(dst, PATH_BYTES, "/traffic/%s/%08zu", writer->name, number);
}

static bool is_success(int status)
{
    return status == 200 || status == 204;
}

/* ---- client thread ---- */

static size_t newest_acked(struct traffic *writer)
{
    size_t acked;

    (void)pthread_mutex_lock(&writer->lock);
    acked = writer->acked;
    (void)pthread_mutex_unlock(&writer->lock);
    return acked;
}

/* Records a completed request. Returns false if the client should stop. */
static bool record(struct traffic *traffic, const struct traffic_request *request)
{
    bool more;

    (void)pthread_mutex_lock(&traffic->lock);
    traffic->requests[traffic->count++] = *request;
    if (traffic->writer == NULL && is_success(request->status)) {
        traffic->acked = traffic->count;
    }
    if (traffic->writer != NULL && request->status == 404) {
        traffic->stale++;
    }
    more = !traffic->stopping && traffic->count < TRAFFIC_REQUESTS_MAX;
    (void)pthread_cond_broadcast(&traffic->changed);
    (void)pthread_mutex_unlock(&traffic->lock);
    return more;
}

static void *run(void *ctx)
{
    struct traffic *traffic = ctx;
    struct http_response response = {0};
    bool more = true;

    while (more) {
        struct traffic_request request = {.sent = ms_clock_now()};
        struct timespec pause = {0};
        char path[PATH_BYTES];

        if (traffic->writer == NULL) {
            key_of(traffic, traffic->count + 1, path);
            request.status = http_put(traffic->client, path, "v", &response);
        } else {
            key_of(traffic->writer, newest_acked(traffic->writer), path);
            request.status = http_get(traffic->client, path, &response);
        }
        request.responded = ms_clock_now();
        more = record(traffic, &request);
        pause.tv_nsec = (is_success(request.status) ? PAUSE_MS : FAILURE_PAUSE_MS) * NS_PER_MS;
        (void)nanosleep(&pause, NULL);
    }
    http_response_fini(&response);
    return NULL;
}

/* ---- start and stop -------------------------------------------------------------------------- */

static void start(struct traffic *traffic, const char *url)
{
    (void)pthread_mutex_init(&traffic->lock, NULL);
    (void)pthread_cond_init(&traffic->changed, NULL);
    traffic->client = http_client_create(url);
    traffic->requests = calloc(TRAFFIC_REQUESTS_MAX, sizeof(*traffic->requests));
    check_that(traffic->requests != NULL, "no memory for traffic");
    check_that(pthread_create(&traffic->thread, NULL, run, traffic) == 0,
               "cannot start a client thread");
}

void traffic_start_writer(struct traffic *traffic, const char *url, const char *name)
{
    memset(traffic, 0, sizeof(*traffic));
    (void)snprintf(traffic->name, sizeof(traffic->name), "%s", name);
    start(traffic, url);
}

void traffic_start_reader(struct traffic *traffic, const char *url, struct traffic *writer)
{
    memset(traffic, 0, sizeof(*traffic));
    check_that(newest_acked(writer) > 0,
               "cannot start a reader before the first acknowledged write");
    traffic->writer = writer;
    start(traffic, url);
}

void traffic_stop(struct traffic *traffic)
{
    (void)pthread_mutex_lock(&traffic->lock);
    traffic->stopping = true;
    (void)pthread_mutex_unlock(&traffic->lock);
    (void)pthread_join(traffic->thread, NULL);
}

void traffic_fini(struct traffic *traffic)
{
    http_client_destroy(traffic->client);
    free(traffic->requests);
    (void)pthread_cond_destroy(&traffic->changed);
    (void)pthread_mutex_destroy(&traffic->lock);
    memset(traffic, 0, sizeof(*traffic));
}

/* ---- statistics ---- */

/*
 * Returns the first successful request at index `from` or later that was sent at or after the time
 * `since`. Returns NULL if there is none.
 */
static const struct traffic_request *find_success(const struct traffic *traffic, size_t from,
                                                  struct ms_instant since)
{
    for (size_t i = from; i < traffic->count; i++) {
        const struct traffic_request *request = &traffic->requests[i];

        if (request->sent.ns >= since.ns && is_success(request->status)) {
            return request;
        }
    }
    return NULL;
}

int traffic_wait_success(struct traffic *traffic, struct ms_instant since, unsigned timeout_ms)
{
    const uint64_t end_us = ms_clock_monotonic_us() + (uint64_t)timeout_ms * 1000;
    const struct timespec deadline = {.tv_sec = (time_t)(end_us / 1000000),
                                      .tv_nsec = (long)(end_us % 1000000 * 1000)};
    const struct traffic_request *found;
    size_t scanned = 0;
    int after_ms = -1;
    int rc = 0;

    (void)pthread_mutex_lock(&traffic->lock);
    for (;;) {
        found = find_success(traffic, scanned, since);
        scanned = traffic->count;
        if (found != NULL || rc != 0) {
            break;
        }
        rc = pthread_cond_clockwait(&traffic->changed, &traffic->lock, CLOCK_MONOTONIC, &deadline);
    }
    if (found != NULL) {
        after_ms = (int)ms_clock_elapsed_ms(since, found->responded);
    }
    (void)pthread_mutex_unlock(&traffic->lock);
    return after_ms;
}

static size_t count(struct traffic *traffic, struct ms_instant from, struct ms_instant to,
                    bool done)
{
    size_t found = 0;

    (void)pthread_mutex_lock(&traffic->lock);
    for (size_t i = 0; i < traffic->count; i++) {
        const struct traffic_request *request = &traffic->requests[i];

        found += request->sent.ns >= from.ns && request->responded.ns < to.ns &&
                 is_success(request->status) == done;
    }
    (void)pthread_mutex_unlock(&traffic->lock);
    return found;
}

size_t traffic_count_succeeded(struct traffic *traffic, struct ms_instant from,
                               struct ms_instant to)
{
    return count(traffic, from, to, true);
}

size_t traffic_count_failed(struct traffic *traffic, struct ms_instant from, struct ms_instant to)
{
    return count(traffic, from, to, false);
}

size_t traffic_count_stale(struct traffic *traffic)
{
    size_t stale;

    (void)pthread_mutex_lock(&traffic->lock);
    stale = traffic->stale;
    (void)pthread_mutex_unlock(&traffic->lock);
    return stale;
}

size_t traffic_count_lost(const struct traffic *traffic, const char *state)
{
    size_t lost = 0;

    for (size_t i = 0; i < traffic->count; i++) {
        char wanted[PATH_BYTES];
        const char *at;

        if (!is_success(traffic->requests[i].status)) {
            continue;
        }
        key_of(traffic, i + 1, wanted);
        at = strstr(state, wanted);
        if (at == NULL) {
            lost++;
        } else {
            /*
             * The keys in `state` are listed in the order in which they were written, so search for
             * the next key from here.
             */
            state = at;
        }
    }
    return lost;
}
