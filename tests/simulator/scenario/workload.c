#include "tests/simulator/scenario/workload.h"

#include "tests/crash/cluster_leases.h"
#include "tests/crash/cluster_liveness.h"
#include "tests/crash/watchers.h"
#include "tests/simulator/scenario/balancer.h"
#include "tests/simulator/scenario/bank.h"
#include "tests/simulator/scenario/bursts.h"
#include "tests/simulator/scenario/deadlines.h"
#include "tests/simulator/scenario/gate.h"
#include "tests/simulator/scenario/locks.h"
#include "tests/simulator/scenario/machine.h"
#include "tests/simulator/scenario/monitor.h"
#include "tests/simulator/scenario/procedures.h"
#include "tests/simulator/scenario/rest.h"
#include "tests/simulator/scenario/task.h"
#include "tests/simulator/scenario/tenants.h"
#include "tests/support/users.h"

enum {
    CLIENTS = 3,
    WATCHES = 5,
    GENERATION_MS = 20000 /* The time for which the clients use one set of keys. */
};

static struct cluster cluster; /* Only its addresses are set. Host N is at position N - 1. */
static struct cluster_clients shared = {.cluster = &cluster,
                                        .clock_gain_ppm = CONFIG_DRIFT_MAX_PPM};
static struct cluster_client clients[CLIENTS];
static struct lease_holder holders[LEASE_HOLDERS];
static struct watchers watchers;

static void update_endpoints(void)
{
    for (int host = 1; host <= HOST_CLONE; host++) {
        shared.is_serving[host - 1] = machines[host].role != ROLE_UNUSED;
    }
}

static void *direct_clients(void *ctx)
{
    const uint64_t began_ms = task_now_ms();

    while (!shared.stopping) {
        update_endpoints();
        shared.generation = (task_now_ms() - began_ms) / GENERATION_MS;
        task_sleep_ms(TASK_POLL_MS);
    }
    return ctx;
}

void workload_check_liveness(unsigned hosts)
{
    const uint64_t began_ms = task_now_ms();

    check_that(hosts != 0, "there is no member to check");
    FOR_EACH_HOST(host, hosts) {
        char failure[LIVENESS_FAILURE_BYTES] = "it was too slow";

        for (;;) {
            const bool is_served = liveness_probe(&cluster.nodes[host - 1], failure);

            check_that(task_now_ms() - began_ms <= CONFIG_RECOVERY_MS,
                       "a member does not serve: host %d: %s", host, failure);
            if (is_served) {
                break;
            }
            task_sleep_ms(TASK_POLL_MS);
        }
    }
    task_note("the members served after %" PRIu64 " ms", task_now_ms() - began_ms);
}

void workload_start(uint64_t random)
{
    cluster.node_count = HOST_CLONE;
    for (int host = 1; host <= HOST_CLONE; host++) {
        cluster.nodes[host - 1].api = rest_address(host);
    }
    connection_print_requests();
    FOR_EACH_HOST(host, machine_hosts(ROLE_VOTER)) {
        TASK_AWAIT(rest_get(host, "/readyz") == 200, CONFIG_RECOVERY_MS,
                   "the bootstrap failed: host %d", host);
        /* A node that has joined is ready a moment before it counts toward the quorum. */
        if (config.is_automatic) {
            procedure_await_promotion(host);
        }
    }
    if (config.has_auth) {
        procedure_enable_auth();
        connection_set_user(users_basic("tester", CONFIG_PASSWORD).line);
        workload_check_liveness(machine_hosts(ROLE_VOTER));
    }
    gate_start();
    shared.pause_max_us = config.pause_max_ms * 1000;
    update_endpoints();
    (void)task_start(direct_clients, NULL);
    watchers_start(&watchers, &shared, WATCHES, test_random(&random));
    for (unsigned i = 0; i < CLIENTS; i++) {
        cluster_client_start(&clients[i], &shared, i, test_random(&random));
    }
    lease_holders_start(holders, &shared, test_random(&random));
    bank_start(test_random(&random));
    deadlines_start(test_random(&random));
    locks_start(test_random(&random));
    balancer_start(test_random(&random));
    bursts_start(test_random(&random));
    tenants_start(test_random(&random));
}

/* Reads every key once more, so that the history shows a write that was lost late. */
static void check_history(struct connection *connection)
{
    struct history history;

    history_init(&history);
    for (size_t i = 0; i < CLIENTS; i++) {
        cluster_client_join(&clients[i]);
        history_append(&history, &clients[i].history);
        history_fini(&clients[i].history);
    }
    for (uint64_t key = 0; key < (shared.generation + 1) * CLUSTER_CLIENT_KEYS; key++) {
        const struct history_request request = {.kind = LIN_GET, .key = key, .client = CLIENTS};
        struct reply reply;
        char path[64];

        cluster_client_path(key, path, sizeof(path));
        (void)history_send(&history, connection, path, &request, &reply);
        check_that(reply.status == 200 || reply.status == 404, "a final read failed: %s", path);
    }
    check_that(history_verify(&history), "the history is not linearizable");
    task_note("count: %zu linearizable operations", history.count);
    history_fini(&history);
}

static bool has_renewed(void)
{
    for (size_t i = 0; i < LEASE_HOLDERS; i++) {
        if (holders[i].renewals > 0) {
            return true;
        }
    }
    return false;
}

void workload_finish(void)
{
    const size_t position = (size_t)monitor_leader() - 1;
    struct ledger_totals totals = {0};
    struct connection connection;

    TASK_AWAIT(shared.completed_writes > 0 && has_renewed(), CONFIG_RECOVERY_MS,
               "the clients make no progress");
    shared.stopping = task_clients_stop = true;
    locks_finish();
    gate_finish();
    deadlines_finish();
    balancer_finish();
    bursts_finish();
    tenants_finish();
    connection_init_at(&connection, &cluster.nodes[position].api, CLUSTER_CLIENT_DEADLINE_MS);
    ledger_check(bank_finish(), BANK_TELLERS, &connection, &totals);
    check_that(totals.errors == 0, "transactions were lost or repeated");
    check_history(&connection);
    connection_fini(&connection);
    lease_holders_join(holders);
    watchers.event_history.count_unwatched = tenants_count_announcements;
    check_that(watchers_verify(&watchers, position), "a watch delivered the wrong events");
}
