/*
 * The test alternates between a period without faults and one outage. The seed determines the order
 * and the minimum lengths of the outages, and every kind occurs once before any kind is repeated.
 */
#include "tests/zones/outages.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/clock.h"
#include "tests/crash/cluster_client.h"
#include "tests/support/check.h"
#include "tests/support/cluster_state.h"
#include "tests/zones/large_values.h"
#include "tests/zones/latency.h"

enum {
    CLIENTS_PER_NODE = 3,
    FINAL_READERS = 32,
    FINAL_READER_CLIENT = 1000,
    GENERATION_MS = 2000, /* The clients switch to a new set of keys at this interval. */
    PERIOD_MIN_MS = 4000,
    PERIOD_MAX_MS = 12000,
    FLAPS = 3,
    FLAP_MS = 1500,
    /*
     * On a slow link, one large value can overlap about 50 small writes, which is all that a short
     * outage has time for. A median needs more than twice as many to describe the ordinary write.
     */
    SAMPLES_MIN = 128,
    /*
     * The leader waits twice as long before each further return to a zone that keeps failing. After
     * this many failovers, the test would spend most of its time waiting.
     */
    FAILOVERS_MAX = 5,
    LEADER_DEADLINE_MS = 200000,
    /* Split votes can make one failover take several terms. */
    FAILOVER_TERMS_MAX = 4
};

static const struct outage {
    const char *name;
    const char *others; /* The zones that `zone` cannot reach. */
    char zone;
    bool deposes_leader;
    bool flaps;
} outages[] = {
    {"zone a cut off", "bc", 'a', true, false},  {"zone a flapping", "bc", 'a', true, true},
    {"zone b cut off", "ac", 'b', false, false}, {"zone c cut off", "ab", 'c', false, false},
    {"link a-b cut", "b", 'a', false, false},
};

enum {
    OUTAGES = sizeof(outages) / sizeof(outages[0]),
    NO_OUTAGE = OUTAGES
};

/* The writes at the leader during one kind of outage, or without any. */
struct writes {
    struct latency latency;
    unsigned quorum_rtt_ms;
    char zone;
};

static struct run {
    struct deployment deployment;
    struct cluster_clients clients;
    struct cluster_client client_threads[CLIENTS_PER_NODE * CLUSTER_NODES_MAX];
    struct large_values large_values;
    struct writes writes[OUTAGES + 1];
    uint64_t random;
    struct ms_instant started;
    struct ms_instant generation_at;
    size_t leader;
    uint64_t term;
    unsigned outage_count;
    unsigned failovers;
    uint64_t failover_terms;
} run;

/* ---- outages ---- */

static double seconds_since(struct ms_instant since)
{
    return (double)ms_clock_elapsed_ms(since, ms_clock_now()) / 1000;
}

static void pause_briefly(void)
{
    deployment_pause(&run.deployment);
    if (ms_clock_now().ns >= run.generation_at.ns) {
        atomic_fetch_add(&run.clients.generation, 1);
        run.generation_at = ms_clock_add_ms(ms_clock_now(), GENERATION_MS);
    }
}

static void expect_no_election(const char *situation)
{
    const uint64_t term = deployment_term(&run.deployment);

    check_that(term == run.term,
               "unexpected election at %.1f s (%s): the term went from %" PRIu64 " to %" PRIu64,
               seconds_since(run.started), situation, run.term, term);
}

/* Measures writes at the leader. They must all succeed, and the leader must not change. */
static void measure(size_t kind, uint64_t duration_ms)
{
    const struct ms_instant end = ms_clock_add_ms(ms_clock_now(), duration_ms);
    struct writes *writes = &run.writes[kind];

    writes->zone = run.deployment.zones[run.leader][0];
    writes->quorum_rtt_ms = deployment_quorum_rtt_ms(&run.deployment, run.leader);
    while (ms_clock_now().ns < end.ns || atomic_load(&writes->latency.count) < SAMPLES_MIN) {
        latency_measure(&writes->latency, &run.deployment.cluster.nodes[run.leader], LATENCY_WRITE,
                        FLAP_MS / 2);
        pause_briefly();
        expect_no_election(kind == NO_OUTAGE ? "no fault" : outages[kind].name);
    }
}

/* Waits for a leader in `zone`, and returns the number of terms that this took. */
static uint64_t wait_for_leader(char zone)
{
    const struct ms_instant since = ms_clock_now();
    const uint64_t before = run.term;

    while ((run.leader = deployment_leader_in(&run.deployment, zone)) == CLUSTER_NODES_MAX) {
        check_that(ms_clock_elapsed_ms(since, ms_clock_now()) < LEADER_DEADLINE_MS,
                   "zone %c did not get the leadership", zone);
        pause_briefly();
    }
    run.term = deployment_term(&run.deployment);
    (void)printf("%6.1f s    node %zu in zone %c leads after %.1f s, in term %" PRIu64 "\n",
                 seconds_since(run.started), run.leader + 1, zone, seconds_since(since), run.term);
    return run.term - before;
}

/* The next outage must not begin before the returning zone can be part of a quorum. */
static void wait_until_caught_up(void)
{
    const struct ms_instant since = ms_clock_now();

    for (size_t i = 0; i < run.deployment.cluster.node_count; i++) {
        while (deployment_get(&run.deployment, i, LATENCY_PATH) != 200) {
            check_that(ms_clock_elapsed_ms(since, ms_clock_now()) < NODE_DEADLINE_MS,
                       "node %zu does not serve linearizable reads after the outage", i + 1);
            pause_briefly();
        }
    }
    (void)printf("%6.1f s    all nodes are current\n", seconds_since(run.started));
}

static uint64_t draw_period_ms(void)
{
    return check_random_between(&run.random, PERIOD_MIN_MS, PERIOD_MAX_MS);
}

static void run_outage(size_t kind)
{
    const struct outage *outage = &outages[kind];

    (void)printf("%6.1f s  %s\n", seconds_since(run.started), outage->name);
    run.outage_count++;
    deployment_cut(&run.deployment, outage->zone, outage->others, true);
    if (outage->deposes_leader) {
        const uint64_t terms = wait_for_leader('b');

        check_that(terms <= FAILOVER_TERMS_MAX, "the failover took %" PRIu64 " terms", terms);
        run.failovers++;
        run.failover_terms += terms;
    }
    for (unsigned i = 0; outage->flaps && i < 2 * FLAPS; i++) {
        const struct ms_instant end = ms_clock_add_ms(ms_clock_now(), FLAP_MS);

        deployment_cut(&run.deployment, outage->zone, outage->others, i % 2 == 1);
        while (ms_clock_now().ns < end.ns) {
            pause_briefly();
        }
    }
    measure(kind, draw_period_ms());
    deployment_cut(&run.deployment, outage->zone, outage->others, false);
    (void)printf("%6.1f s    restored\n", seconds_since(run.started));
    if (outage->deposes_leader) {
        const uint64_t terms = wait_for_leader('a');

        check_that(terms == 1, "the return of the leadership took %" PRIu64 " terms", terms);
    }
    wait_until_caught_up();
}

static void run_outages(unsigned seconds)
{
    size_t order[OUTAGES] = {0};
    size_t next = 0;

    run.started = ms_clock_now();
    run.leader = cluster_state_wait_leader(&run.deployment.cluster);
    run.term = deployment_term(&run.deployment);
    measure(NO_OUTAGE, draw_period_ms());
    do {
        if (next == 0) {
            for (size_t i = 0; i < OUTAGES; i++) {
                const size_t other = check_random_between(&run.random, 0, i);

                order[i] = order[other];
                order[other] = i;
            }
        }
        if (!outages[order[next]].deposes_leader || run.failovers < FAILOVERS_MAX) {
            run_outage(order[next]);
            measure(NO_OUTAGE, draw_period_ms());
        }
        next = (next + 1) % OUTAGES;
    } while (seconds_since(run.started) < seconds);
}

/* ---- verification ---- */

struct final_reader {
    pthread_t thread;
    size_t number;
    struct history history;
};

/* Reads a share of all keys, so that the history reveals a lost write. */
static void *read_keys(void *ctx)
{
    struct final_reader *reader = ctx;
    const struct cluster *cluster = &run.deployment.cluster;
    const size_t position = reader->number % cluster->node_count;
    const uint64_t keys = (atomic_load(&run.clients.generation) + 1) * CLUSTER_CLIENT_KEYS;
    struct connection connection;

    connection_init_at(&connection, &cluster->nodes[position].api, NODE_DEADLINE_MS);
    for (uint64_t key = reader->number; key < keys; key += FINAL_READERS) {
        const struct history_request request = {.kind = LIN_GET,
                                                .key = key,
                                                .client = FINAL_READER_CLIENT + reader->number,
                                                .node = position + 1};
        struct reply reply;
        char path[64];

        cluster_client_path(key, path, sizeof(path));
        (void)history_send(&reader->history, &connection, path, &request, &reply);
        check_that(reply.status == 200 || reply.status == 404,
                   "the final read of %s on node %zu failed with status %d", path, position + 1,
                   reply.status);
    }
    connection_fini(&connection);
    return NULL;
}

static bool verify_history(size_t client_count)
{
    struct final_reader readers[FINAL_READERS];
    struct history history;
    bool good;

    history_init(&history);
    atomic_store(&run.clients.stopping, true);
    for (size_t i = 0; i < client_count; i++) {
        cluster_client_join(&run.client_threads[i]);
        history_append(&history, &run.client_threads[i].history);
        history_fini(&run.client_threads[i].history);
    }
    large_values_finish(&run.large_values);
    for (size_t i = 0; i < FINAL_READERS; i++) {
        readers[i] = (struct final_reader){.number = i};
        check_that(pthread_create(&readers[i].thread, NULL, read_keys, &readers[i]) == 0,
                   "cannot start a thread");
    }
    for (size_t i = 0; i < FINAL_READERS; i++) {
        (void)pthread_join(readers[i].thread, NULL);
        history_append(&history, &readers[i].history);
        history_fini(&readers[i].history);
    }
    good = history_verify(&history);
    history_fini(&history);
    return good;
}

static bool verify_latency(void)
{
    bool good = true;

    for (size_t kind = 0; kind <= OUTAGES; kind++) {
        struct writes *writes = &run.writes[kind];
        char label[64];

        if (writes->zone != '\0') {
            (void)snprintf(label, sizeof(label), "leader in zone %c, %s", writes->zone,
                           kind == NO_OUTAGE ? "no fault" : outages[kind].name);
            good = latency_check_writes(&writes->latency, label, writes->quorum_rtt_ms) && good;
        }
    }
    return good;
}

bool outages_run(const struct outages_options *options)
{
    const struct cluster *cluster = &run.deployment.cluster;
    size_t client_count;
    bool is_correct;

    memset(&run, 0, sizeof(run));
    run.random = options->seed;
    deployment_start(&run.deployment, options->layout);
    run.clients.cluster = cluster;
    for (size_t i = 0; i < cluster->node_count; i++) {
        atomic_store(&run.clients.is_serving[i], true);
    }
    client_count = CLIENTS_PER_NODE * cluster->node_count;
    for (unsigned i = 0; i < client_count; i++) {
        cluster_client_start(&run.client_threads[i], &run.clients, i, options->seed + 1 + i);
    }
    run.large_values.cluster = cluster;
    run.large_values.seed = options->seed;
    run.large_values.max_bytes = options->value_bytes_max;
    run.large_values.pause_factor = options->pause_factor;
    large_values_start(&run.large_values);

    run_outages(options->seconds);

    is_correct = verify_history(client_count);
    free(cluster_state_wait_equal(cluster, "/lin/"));
    expect_no_election("final reads");
    (void)printf("%u outages: %u failovers in %" PRIu64 " terms, %u planned returns to zone a, "
                 "no other election\n",
                 run.outage_count, run.failovers, run.failover_terms, run.failovers);
    deployment_stop(&run.deployment, is_correct);
    return verify_latency() && is_correct;
}
