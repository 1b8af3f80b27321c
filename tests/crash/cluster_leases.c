#include "tests/crash/cluster_leases.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/clock.h"
#include "tests/support/check.h"
#include "tests/support/seed.h"

enum {
    TTL_S = 2,
    PAUSE_US = 50000,
    TIMEOUT_MS = 300, /* short, so that a holder gets past a suspended node within the TTL */
    /* A holder stops renewing with a probability of one in this number, and watches the expiry. */
    RENEWALS_MEAN = 60
};

/* Returns the value of a 64-bit field of a JSON response, or 0 if the field is absent. */
static int64_t field_of(const struct reply *reply, const char *prefix)
{
    const char *at = strstr(reply->body, prefix);

    return at != NULL ? strtoll(at + strlen(prefix), NULL, 10) : 0;
}

/* Sends a lease request to a random node, and handles the response. Ignores a failure. */
static void call(struct lease_holder *holder, struct connection *connections, const char *path)
{
    const struct cluster *cluster = holder->shared->cluster;
    const size_t position = test_random_below(&holder->random, cluster->node_count);
    const bool is_query = strstr(path, "timetolive") != NULL;
    struct reply reply;
    char body[64];

    if (!atomic_load(&holder->shared->is_serving[position])) {
        return;
    }
    if (holder->lease == 0) {
        (void)snprintf(body, sizeof(body), "{\"TTL\":%d}", TTL_S);
    } else {
        (void)snprintf(body, sizeof(body), "{\"ID\":\"%" PRIu64 "\"}", holder->lease);
    }
    if (connections[position].buffer == NULL) {
        connection_init_at(&connections[position], &cluster->nodes[position].api, TIMEOUT_MS);
    }
    connections[position].address = cluster->nodes[position].api;
    connection_send(&connections[position], "POST", path, "", body, &reply);
    if (reply.status == 200 && field_of(&reply, "\"ID\":\"") != 0) {
        const int64_t ttl_s = field_of(&reply, "\"TTL\":\"");

        if (is_query ? ttl_s < 0 : ttl_s == 0) {
            check_that(reply.responded_ns >= holder->promised.ns,
                       "lease %" PRIu64 " expired at least %" PRIu64 " ms early", holder->lease,
                       (holder->promised.ns - reply.responded_ns) / MS_CLOCK_NS_PER_MS);
            holder->lease = 0;
            holder->expirations++;
        } else if (!is_query) {
            holder->renewals += holder->lease != 0;
            holder->lease = (uint64_t)field_of(&reply, "\"ID\":\"");
            holder->promised = ms_clock_add_ms(
                (struct ms_instant){reply.sent_ns},
                (uint64_t)ttl_s * (1000000 - holder->shared->clock_gain_ppm) / 1000);
        }
    }
    cluster_client_pause(holder->shared, &holder->random, PAUSE_US);
}

static void *run(void *ctx)
{
    struct lease_holder *holder = ctx;
    struct connection connections[CLUSTER_NODES_MAX] = {0};
    bool is_abandoned = false;

    while (!atomic_load(&holder->shared->stopping)) {
        if (holder->lease == 0) {
            is_abandoned = false;
            call(holder, connections, "/v3/lease/grant");
        } else if (is_abandoned) {
            call(holder, connections, "/v3/lease/timetolive");
        } else {
            const uint64_t before = holder->renewals;

            call(holder, connections, "/v3/lease/keepalive");
            is_abandoned =
                holder->renewals > before && test_random_below(&holder->random, RENEWALS_MEAN) == 0;
        }
    }
    for (size_t i = 0; i < CLUSTER_NODES_MAX; i++) {
        if (connections[i].buffer != NULL) {
            connection_fini(&connections[i]);
        }
    }
    return NULL;
}

void lease_holders_start(struct lease_holder holders[static LEASE_HOLDERS],
                         struct cluster_clients *shared, uint64_t seed)
{
    for (size_t i = 0; i < LEASE_HOLDERS; i++) {
        holders[i] = (struct lease_holder){.shared = shared, .random = test_random(&seed)};
        check_that(pthread_create(&holders[i].thread, NULL, run, &holders[i]) == 0,
                   "cannot start a lease holder");
    }
}

void lease_holders_join(struct lease_holder holders[static LEASE_HOLDERS])
{
    uint64_t renewals = 0;
    uint64_t expirations = 0;

    for (size_t i = 0; i < LEASE_HOLDERS; i++) {
        (void)pthread_join(holders[i].thread, NULL);
        renewals += holders[i].renewals;
        expirations += holders[i].expirations;
    }
    check_that(renewals > 0, "no lease was renewed");
    (void)printf("leases: %" PRIu64 " renewals and %" PRIu64 " expirations, none early\n", renewals,
                 expirations);
}
