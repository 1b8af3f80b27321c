/*
 * Each value has a key of its own, and its content follows from its number and the seed.
 */
#include "tests/zones/large_values.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "common/base/clock.h"
#include "tests/support/check.h"

enum {
    PATH_BYTES = 48,
    PAUSE_NS = 50 * 1000 * 1000,
    READ_DEADLINE_MS = 120000
};

/* Fills the buffer with a value, and returns its size. Every other value is incompressible. */
static size_t generate(struct large_values *values, uint64_t number, char path[PATH_BYTES])
{
    uint64_t random = values->seed + number;
    const size_t len_bytes =
        check_random_between(&random, values->max_bytes / 10, values->max_bytes);

    for (size_t i = 0; i < len_bytes; i++) {
        values->buffer[i] = (uint8_t)check_random_between(&random, 0, number % 2 == 0 ? 255 : 7);
    }
    (void)snprintf(path, PATH_BYTES, "/large/%" PRIu64, number);
    return len_bytes;
}

static struct http_client *any_voter(struct large_values *values)
{
    return values
        ->clients[check_random_between(&values->random, 0, values->cluster->initial_members - 1)];
}

static void pause_briefly(void)
{
    const struct timespec pause = {.tv_nsec = PAUSE_NS};

    (void)nanosleep(&pause, NULL);
}

static void verify_and_delete(struct large_values *values, uint64_t number)
{
    const struct ms_instant since = ms_clock_now();
    struct http_response response = {0};
    struct http_client *client = any_voter(values);
    char path[PATH_BYTES];
    const size_t len_bytes = generate(values, number, path);

    /* A node that is cut off rejects the read. */
    while (http_get(client, path, &response) != 200) {
        check_that(response.status != 404, "the acknowledged value %s is lost", path);
        check_that(ms_clock_elapsed_ms(since, ms_clock_now()) < READ_DEADLINE_MS,
                   "reads of %s keep failing: status %d", path, response.status);
        pause_briefly();
        client = any_voter(values);
    }
    check_that(response.body_bytes == len_bytes &&
                   memcmp(response.body, values->buffer, len_bytes) == 0,
               "the value of %s has changed", path);
    /* The deletion only saves memory, so it may fail. */
    (void)http_delete(client, path, &response);
    http_response_fini(&response);
}

static void write_value(struct large_values *values, uint64_t number)
{
    char path[PATH_BYTES];
    const size_t len_bytes = generate(values, number, path);
    const struct http_request request = {
        .method = "PUT", .path = path, .body = values->buffer, .body_bytes = len_bytes};
    const struct ms_instant since = ms_clock_now();
    struct http_response response = {0};
    struct ms_instant resume;

    (void)http_send(any_voter(values), &request, &response);
    resume = ms_clock_add_ms(ms_clock_now(),
                             ms_clock_elapsed_ms(since, ms_clock_now()) * values->pause_factor);
    if (response.status == 204) {
        uint64_t *slot = &values->kept[values->acknowledged++ % LARGE_VALUES_KEPT];

        values->acknowledged_bytes += len_bytes;
        if (*slot != 0) {
            verify_and_delete(values, *slot);
        }
        *slot = number;
    } else {
        values->failed++;
        resume = ms_clock_add_ms(ms_clock_now(), 500);
    }
    http_response_fini(&response);
    while (ms_clock_now().ns < resume.ns && !atomic_load(&values->stopping)) {
        pause_briefly();
    }
}

static void *run(void *ctx)
{
    struct large_values *values = ctx;

    for (uint64_t number = 1; !atomic_load(&values->stopping); number++) {
        write_value(values, number);
    }
    return NULL;
}

void large_values_start(struct large_values *values)
{
    values->random = values->seed;
    values->buffer = malloc(values->max_bytes);
    check_that(values->buffer != NULL, "no memory for a large value");
    for (size_t i = 0; i < values->cluster->initial_members; i++) {
        values->clients[i] = http_client_create(values->cluster->nodes[i].node.url);
    }
    check_that(pthread_create(&values->thread, NULL, run, values) == 0, "cannot start a thread");
}

void large_values_finish(struct large_values *values)
{
    atomic_store(&values->stopping, true);
    (void)pthread_join(values->thread, NULL);
    check_that(values->acknowledged > 0, "no large value was acknowledged");
    for (size_t i = 0; i < LARGE_VALUES_KEPT && values->kept[i] != 0; i++) {
        verify_and_delete(values, values->kept[i]);
    }
    for (size_t i = 0; i < values->cluster->initial_members; i++) {
        http_client_destroy(values->clients[i]);
    }
    free(values->buffer);
    (void)printf("large values: %" PRIu64 " acknowledged and read back (%.1f MB), %" PRIu64
                 " not acknowledged\n",
                 values->acknowledged, (double)values->acknowledged_bytes / 1e6, values->failed);
}
