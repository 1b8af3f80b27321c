/*
 * Each client is a thread with one connection, and sends one request at a time.
 */
#include "tests/zones/latency.h"

#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>
#include <time.h>

#include "common/base/clock.h"
#include "tests/crash/connection.h"
#include "tests/support/check.h"

enum {
    CLIENTS = 4,
    /* A random pause between requests keeps the clients from running in step. */
    PAUSE_MAX_NS = 10 * 1000 * 1000
};

#define ROUND_TRIPS_MAX 1.2

struct client {
    pthread_t thread;
    struct latency *latency;
    const struct cluster_node *node;
    enum latency_request request;
    struct ms_instant end;
    uint64_t random;
};

static void *run_client(void *ctx)
{
    struct client *client = ctx;
    const bool is_write = client->request == LATENCY_WRITE;
    const char *path = client->request == LATENCY_LOCAL_READ ? LATENCY_PATH
                           "?consistency=serializable"
                                                             : LATENCY_PATH;
    struct connection connection;

    connection_init_at(&connection, &client->node->api, NODE_DEADLINE_MS);
    do {
        const struct timespec pause = {
            .tv_nsec = (long)check_random_between(&client->random, 0, PAUSE_MAX_NS)};
        struct reply reply;
        size_t slot;

        (void)nanosleep(&pause, NULL);
        connection_send(&connection, is_write ? "PUT" : "GET", path, "", is_write ? "value" : "",
                        &reply);
        check_that(reply.status == (is_write ? 204 : 200), "%s on %s failed with status %d: %s",
                   is_write ? "a write" : "a read", client->node->api_host, reply.status,
                   reply.status != 0 ? reply.body : "no response");
        slot = atomic_fetch_add(&client->latency->count, 1);
        if (slot < LATENCY_SAMPLES_MAX) {
            client->latency->samples_ns[slot] = reply.responded_ns - reply.sent_ns;
        }
    } while (ms_clock_now().ns < client->end.ns);
    connection_fini(&connection);
    return NULL;
}

void latency_measure(struct latency *latency, const struct cluster_node *node,
                     enum latency_request request, uint64_t duration_ms)
{
    struct client clients[CLIENTS];

    for (size_t i = 0; i < CLIENTS; i++) {
        clients[i] = (struct client){.latency = latency,
                                     .node = node,
                                     .request = request,
                                     .end = ms_clock_add_ms(ms_clock_now(), duration_ms),
                                     .random = i + 1};
        check_that(pthread_create(&clients[i].thread, NULL, run_client, &clients[i]) == 0,
                   "cannot start a client thread");
    }
    for (size_t i = 0; i < CLIENTS; i++) {
        (void)pthread_join(clients[i].thread, NULL);
    }
}

static int compare_samples(const void *a, const void *b)
{
    const uint64_t left = *(const uint64_t *)a;
    const uint64_t right = *(const uint64_t *)b;

    return (left > right) - (left < right);
}

double latency_percentile_ms(struct latency *latency, unsigned percent)
{
    const size_t taken = atomic_load(&latency->count);
    const size_t count = MIN(taken, (size_t)LATENCY_SAMPLES_MAX);
    const size_t rank = (count * percent + 99) / 100;

    check_that(rank > 0, "there are no latency samples");
    qsort(latency->samples_ns, count, sizeof(latency->samples_ns[0]), compare_samples);
    return (double)latency->samples_ns[rank - 1] / 1e6;
}

bool latency_check_writes(struct latency *latency, const char *label, unsigned quorum_rtt_ms)
{
    const double median_ms = latency_percentile_ms(latency, 50);
    const bool good = median_ms <= ROUND_TRIPS_MAX * quorum_rtt_ms;

    (void)printf("%s: quorum at %u ms, %zu writes, median %.1f ms (%.2f round trips), "
                 "p99 %.1f ms%s\n",
                 label, quorum_rtt_ms, atomic_load(&latency->count), median_ms,
                 median_ms / quorum_rtt_ms, latency_percentile_ms(latency, 99),
                 good ? "" : ": TOO SLOW");
    return good;
}
