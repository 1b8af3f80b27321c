/*
 * Probes members with every kind of request, and measures the time until all of them serve.
 */
#include "tests/crash/cluster_liveness.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/clock.h"
#include "tests/crash/cluster_client.h"
#include "tests/crash/connection.h"
#include "tests/support/check.h"
#include "tests/support/timeouts.h"

enum {
    ELECTION_TIMEOUT_MS = 1000, /* The default of --election-timeout. */
    PAUSE_US = 20000
};

#define KEY      "/liveness"
#define ID_FIELD "\"ID\":\""

/* One attempt to get every kind of request served by one member. */
struct probe {
    struct connection requests;
    struct connection watch;
    struct reply reply;
    char *failure;
};

static uint64_t limit_ms(void)
{
    return node_is_timed() ? 10 * ELECTION_TIMEOUT_MS : TEST_TIMEOUT_MS;
}

/* Sends a request, and returns true if it succeeds with `expected` in its response. */
static bool call(struct probe *probe, struct connection *connection, const char *method,
                 const char *path, const char *body, const char *expected)
{
    struct reply *reply = &probe->reply;

    connection_send(connection, method, path, "", body, reply);
    if (reply->status / 100 == 2 && strstr(reply->body, expected) != NULL) {
        return true;
    }
    (void)snprintf(probe->failure, LIVENESS_FAILURE_BYTES, "%s %s: status %d: %.200s", method, path,
                   reply->status, reply->status != 0 ? reply->body : strerror(reply->error));
    return false;
}

/* Writes a key, and expects the write from a read and from a watch. */
static bool serves_keys(struct probe *probe)
{
    char event[32];

    if (!call(probe, &probe->watch, "GET", KEY "?watch=true", "", "") ||
        !call(probe, &probe->requests, "PUT", KEY, "alive", "")) {
        return false;
    }
    (void)snprintf(event, sizeof(event), "id: %" PRIu64 "\n", probe->reply.revision);
    if (!connection_await(&probe->watch, event)) {
        (void)snprintf(probe->failure, LIVENESS_FAILURE_BYTES, "a watch did not deliver a write");
        return false;
    }
    return call(probe, &probe->requests, "GET", KEY, "", "alive");
}

static bool serves_leases(struct probe *probe)
{
    char body[64];

    if (!call(probe, &probe->requests, "POST", "/v3/lease/grant", "{\"TTL\":60}", ID_FIELD)) {
        return false;
    }
    (void)snprintf(body, sizeof(body), "{" ID_FIELD "%lld\"}",
                   strtoll(strstr(probe->reply.body, ID_FIELD) + strlen(ID_FIELD), NULL, 10));
    return call(probe, &probe->requests, "POST", "/v3/lease/keepalive", body, "\"TTL\":\"60\"");
}

bool liveness_probe(const struct cluster_node *node, char failure[static LIVENESS_FAILURE_BYTES])
{
    struct probe probe = {.failure = failure};
    bool is_served;

    connection_init_at(&probe.requests, &node->api, CLUSTER_CLIENT_DEADLINE_MS);
    connection_init_at(&probe.watch, &node->api, CLUSTER_CLIENT_DEADLINE_MS);
    is_served = serves_keys(&probe) && serves_leases(&probe);
    connection_fini(&probe.watch);
    connection_fini(&probe.requests);
    return is_served;
}

void liveness_check(struct liveness *liveness, struct cluster *cluster,
                    const bool must_serve[static CLUSTER_NODES_MAX], const char *situation)
{
    const struct ms_instant began = ms_clock_now();
    uint64_t elapsed_ms = 0;

    for (size_t i = 0; i < cluster->node_count; i++) {
        char failure[LIVENESS_FAILURE_BYTES] = "none";

        while (must_serve[i]) {
            const bool is_served = liveness_probe(&cluster->nodes[i], failure);

            elapsed_ms = (ms_clock_now().ns - began.ns) / MS_CLOCK_NS_PER_MS;
            if (elapsed_ms > limit_ms()) {
                cluster_fini(cluster, false); /* Prints the logs. */
                check_fail("node %zu did not serve within %" PRIu64 " ms (%s); last failure: %s",
                           i + 1, limit_ms(), situation, failure);
            }
            if (is_served) {
                break;
            }
            cluster_drain_notifications(cluster);
            (void)usleep(PAUSE_US);
        }
    }
    liveness->checks++;
    if (elapsed_ms >= liveness->worst_ms) {
        liveness->worst_ms = elapsed_ms;
        (void)snprintf(liveness->worst_situation, sizeof(liveness->worst_situation), "%s",
                       situation);
    }
}

void liveness_print(const struct liveness *liveness)
{
    (void)printf("liveness: %" PRIu64 " checks; the worst took %" PRIu64 " ms of the %" PRIu64
                 " ms allowed (%s)\n",
                 liveness->checks, liveness->worst_ms, limit_ms(), liveness->worst_situation);
}
