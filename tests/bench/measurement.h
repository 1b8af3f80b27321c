/*
 * The options, the clock and the result of one run of a load generator.
 *
 * A load generator prepares its workload, prints "ready", and waits for a line on stdin. It then
 * runs the workload, prints one line of JSON, and exits when stdin ends. The caller can therefore
 * read the processor time of the server and of the load generator at the start and at the end.
 */
#ifndef METASTORE_TESTS_BENCH_MEASUREMENT_H
#define METASTORE_TESTS_BENCH_MEASUREMENT_H

#include <inttypes.h>
#include <stdio.h>

#include "tests/bench/grpc_client.h"

static struct {
    uint64_t port;
    uint64_t connections;
    uint64_t calls; /* Requests in flight, on all connections together. */
    uint64_t seconds;
    uint64_t rate; /* Requests per second, or 0 for no limit. */
    uint64_t keys;
    uint64_t value_bytes;
    uint64_t serializable;
    uint64_t page;
    uint64_t skip; /* Keys that a list skips between two pages. */
    uint64_t watches;
    uint64_t leases;
    uint64_t first;
    uint64_t ttl;
} options = {.connections = 1, .calls = 1, .seconds = 1, .keys = 10000, .value_bytes = 128};

static struct ms_instant began;
static struct grpc_bytes latencies_ns; /* An array of uint64_t. */

/* Sets the option that an argument of the form NAME=NUMBER names. Exits if there is none. */
static inline void set_option(const char *argument)
{
    static const struct {
        const char *prefix;
        uint64_t *value;
    } names[] = {{"port=", &options.port},
                 {"connections=", &options.connections},
                 {"calls=", &options.calls},
                 {"seconds=", &options.seconds},
                 {"rate=", &options.rate},
                 {"keys=", &options.keys},
                 {"value_bytes=", &options.value_bytes},
                 {"serializable=", &options.serializable},
                 {"page=", &options.page},
                 {"skip=", &options.skip},
                 {"watches=", &options.watches},
                 {"leases=", &options.leases},
                 {"first=", &options.first},
                 {"ttl=", &options.ttl}};

    for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++) {
        if (strncmp(argument, names[i].prefix, strlen(names[i].prefix)) == 0) {
            *names[i].value = strtoull(argument + strlen(names[i].prefix), NULL, 10);
            return;
        }
    }
    errx(2, "unknown option %s", argument);
}

/* Waits for the caller's signal, discards the latencies of the preparation, and starts the clock.
 */
static inline void start_measurement(void)
{
    char line[8];

    grpc_require(puts("ready") >= 0 && fflush(stdout) == 0 &&
                     fgets(line, sizeof(line), stdin) != NULL,
                 "waiting for the start");
    latencies_ns.len_bytes = 0;
    began = ms_clock_now();
}

/* Returns the time since the start of the measurement. */
static inline uint64_t elapsed_ns(void)
{
    return ms_clock_elapsed_ns(began, ms_clock_now());
}

/* Returns true until the measurement has lasted options.seconds. */
static inline bool has_time_left(void)
{
    return elapsed_ns() < options.seconds * 1000000000;
}

/* Returns the time after the start at which request `number` is due, according to options.rate. */
static inline uint64_t due_ns(uint64_t number)
{
    return options.rate == 0 ? 0 : number * 1000000000 / options.rate;
}

/* Adds a sample to the latencies that report() summarizes. */
static inline void record_latency(uint64_t latency_ns)
{
    memcpy(grpc_grow(&latencies_ns, sizeof(latency_ns)), &latency_ns, sizeof(latency_ns));
}

/* Compares two values of type uint64_t for qsort(). */
static inline int by_size(const void *left, const void *right)
{
    return (*(const uint64_t *)left > *(const uint64_t *)right) -
           (*(const uint64_t *)left < *(const uint64_t *)right);
}

/* Prints the result of the measurement, and returns when stdin ends. */
static inline void report(uint64_t operations)
{
    const size_t count = latencies_ns.len_bytes / sizeof(uint64_t);
    uint64_t *samples = (void *)latencies_ns.data;

    printf("{\"operations\":%" PRIu64 ",\"seconds\":%.6f", operations, (double)elapsed_ns() / 1e9);
    if (count > 0) {
        printf(",\"first_us\":%.1f", (double)samples[0] / 1e3);
        qsort(samples, count, sizeof(*samples), by_size);
        printf(",\"p50_us\":%.1f,\"p99_us\":%.1f,\"p999_us\":%.1f",
               (double)samples[count / 2] / 1e3, (double)samples[count * 99 / 100] / 1e3,
               (double)samples[count * 999 / 1000] / 1e3);
    }
    grpc_require(puts("}") >= 0 && fflush(stdout) == 0, "printing the result");
    while (getchar() != EOF) {
    }
}

#endif
