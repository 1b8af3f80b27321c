/*
 * Tests lease renewals in a cluster: they need no log entry, but a confirmed leader.
 */
#include <signal.h>
#include <string.h>

#include "tests/support/admin.h"
#include "tests/support/http.h"
#include "tests/support/users.h"
#include "tests/system/cluster_fixture.h"
#include "tests/system/wait.h"

#define LEASE "{\"ID\":7,\"TTL\":600}"
#define TTL_S 600

CLUSTER_SUITE(renewals);

static struct user_header user;

/* Calls a method of the lease service on a member. Returns the response's TTL, or 0 for none. */
static long call(size_t at, const char *method, const char *body)
{
    struct http_client *client = http_client_create(cluster.nodes[at].node.url);
    struct http_response response = {0};
    const char *ttl;
    char path[64];
    long ttl_s;

    (void)snprintf(path, sizeof(path), "/v3/%s", method);
    cr_assert_gt(http_send(client,
                           &(struct http_request){.method = "POST",
                                                  .path = path,
                                                  .body = body,
                                                  .body_bytes = strlen(body),
                                                  .headers = {user.line[0] ? user.line : NULL}},
                           &response),
                 0);
    ttl = strstr(response.body, "\"TTL\":\"");
    ttl_s = ttl != NULL ? strtol(ttl + strlen("\"TTL\":\""), NULL, 10) : 0;
    http_response_fini(&response);
    http_client_destroy(client);
    return ttl_s;
}

static long renew(size_t at)
{
    return call(at, "lease/keepalive", "{\"ID\":7}");
}

/* Starts a cluster without other clients, whose leader stays unless a test removes it. */
static size_t start(void)
{
    static const char *const arguments[] = {"--election-timeout=3000", "--request-timeout=8s",
                                            NULL};

    cluster_init(&cluster, NODES, NODES, arguments);
    for (size_t i = 0; i < NODES; i++) {
        cluster_spawn(&cluster, i);
    }
    for (size_t i = 0; i < NODES; i++) {
        cluster_wait_ready(&cluster, i);
    }
    for (size_t i = 0; i < NODES; i++) {
        while (admin_status_number(&cluster.nodes[i].node, "cluster_version") < 3) {
            wait_until(ms_clock_add_ms(ms_clock_now(), 1));
        }
    }
    return cluster_state_wait_leader(&cluster);
}

/* Renews the lease many times through every member. Returns the number of new log entries. */
static uint64_t renew_everywhere(size_t leader)
{
    const uint64_t before = admin_status_number(&cluster.nodes[leader].node, "last_index");

    for (size_t i = 0; i < 20 * NODES; i++) {
        cr_assert_eq(renew(i % NODES), TTL_S);
    }
    return admin_status_number(&cluster.nodes[leader].node, "last_index") - before;
}

/* The first renewal is an entry, and members that have just started add state checks. */
static void renew_without_the_log(size_t leader)
{
    WAIT_FOR(renew_everywhere(leader) == 0);
}

Test(renewals, need_no_log_entry_and_survive_restarts)
{
    size_t leader = start();

    cr_assert_eq(call(leader, "lease/grant", LEASE), TTL_S);
    wait_until(ms_clock_add_ms(ms_clock_now(), 6000)); /* ages the grant beyond any extension */
    for (size_t round = 0; round < 2; round++) {
        const struct ms_instant renewed = ms_clock_now();

        renew_without_the_log(leader);
        (void)admin_kill_worker(&cluster.nodes[leader].node, round == 0 ? "storaged" : "raftd",
                                SIGKILL);
        for (size_t i = 0; i < NODES; i++) {
            const long left_s = call(i, "lease/timetolive", "{\"ID\":7}");

            cr_assert_geq(left_s + 1 + (long)ms_clock_elapsed_ms(renewed, ms_clock_now()) / 1000 +
                              1,
                          TTL_S, "node %zu reports %ld s", i + 1, left_s);
        }
        leader = cluster_state_wait_leader(&cluster);
    }
    renew_without_the_log(leader);
    (void)call(leader, "lease/revoke", "{\"ID\":7}");
    for (size_t i = 0; i < NODES; i++) {
        cr_assert_eq(renew(i), 0);
    }
    cluster_fini(&cluster, true);
}

Test(renewals, need_permission_for_the_keys_of_the_lease)
{
    const size_t leader = start();
    struct http_client *client = http_client_create(cluster.nodes[leader].node.url);
    const struct user_header root = users_basic("root", USERS_PASSWORD);
    struct user_header tester;

    users_enable(&cluster.nodes[leader].node, client);
    users_add(client, "tester", "READWRITE", "/own/");
    user = tester = users_login(client, "tester");
    cr_assert_eq(call(leader, "lease/grant", LEASE), TTL_S);
    (void)call(leader, "kv/put", "{\"key\":\"L293bi9h\",\"lease\":7}"); /* /own/a */
    renew_without_the_log(leader);
    user = root;
    (void)call(leader, "kv/put", "{\"key\":\"L290aGVy\",\"lease\":7}"); /* /other */
    renew_without_the_log(leader);
    user = tester;
    for (size_t i = 0; i < NODES; i++) {
        cr_assert_eq(renew(i), 0);
    }
    http_client_destroy(client);
    cluster_fini(&cluster, true);
}

Test(renewals, are_not_acknowledged_by_a_leader_without_a_quorum)
{
    const size_t leader = start();

    cr_assert_eq(call(leader, "lease/grant", LEASE), TTL_S);
    renew_without_the_log(leader);
    for (size_t i = next_of(leader); i != leader; i = next_of(i)) {
        cluster_kill(&cluster, i, false);
    }
    cr_assert_eq(renew(leader), 0);
    cluster_fini(&cluster, true);
}

Test(renewals, take_effect_through_a_member_that_applies_nothing)
{
    const size_t leader = start();
    const size_t follower = next_of(leader);
    long aged_s;
    pid_t paused;

    cr_assert_eq(call(follower, "lease/grant", LEASE), TTL_S);
    WAIT_FOR((aged_s = call(leader, "lease/timetolive", "{\"ID\":7}")) < TTL_S - 3);
    paused = admin_kill_worker(&cluster.nodes[follower].node, "storaged", SIGSTOP);
    user = (struct user_header){"Grpc-Timeout: 50m"};
    cr_assert_eq(renew(follower), 0);
    user = (struct user_header){""};
    WAIT_FOR(call(leader, "lease/timetolive", "{\"ID\":7}") > aged_s);
    cr_assert_eq(kill(paused, SIGCONT), 0);
    cluster_fini(&cluster, true);
}
