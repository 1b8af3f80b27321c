#include "tests/simulator/scenario/quorum.h"

#include "tests/crash/connection.h"
#include "tests/simulator/scenario/disk_files.h"
#include "tests/simulator/scenario/lists.h"
#include "tests/simulator/scenario/machine.h"
#include "tests/simulator/scenario/monitor.h"
#include "tests/simulator/scenario/plan.h"
#include "tests/simulator/scenario/rest.h"
#include "tests/simulator/scenario/roster.h"
#include "tests/simulator/scenario/task.h"

/* It exists from the start, so a node that lacks it belongs to another cluster. */
#define KEY "/quorum"

enum {
    PROBE_INTERVAL_MS = 500,
    PROBE_TIMEOUT_MS = 1000,
    DRAIN_LIMIT_MS = 28000 /* A little less than the time after which a drain may end anyway. */
};

bool quorum_accepts_write(int host)
{
    const struct sockaddr_in address = rest_address(host);
    struct connection connection;
    struct reply reply;

    connection_init_at(&connection, &address, PROBE_TIMEOUT_MS);
    connection_send(&connection, "PUT", KEY, "", "works", &reply);
    connection_fini(&connection);
    return reply.status / 100 == 2;
}

/* Returns a member that accepts a write, or 0. */
static int find_server(void)
{
    const int leader = monitor_leader();
    const unsigned broken = plan_state().broken;

    if (machine_is_up(leader) && (broken & HOST_BIT(leader)) == 0 && quorum_accepts_write(leader)) {
        return leader;
    }
    FOR_EACH_HOST(host, machine_hosts(ROLES_MEMBER)) {
        if (machine_is_up(host) && quorum_accepts_write(host)) {
            return host;
        }
    }
    return 0;
}

static unsigned intact_voters(void)
{
    unsigned hosts = machine_hosts(ROLE_VOTER) & ~plan_state().broken;

    FOR_EACH_HOST(host, hosts) {
        if (!machine_is_up(host) || monitor_is_stopping(host) ||
            !disk_files_may_keep_only(HOST_BIT(host))) {
            hosts &= ~HOST_BIT(host);
        }
    }
    return hosts;
}

/* Returns true if the guide allows a release that the quorum cannot afford. */
static bool may_stop_serving(void)
{
    const unsigned members = machine_hosts(ROLES_MEMBER);
    unsigned draining = 0;

    FOR_EACH_HOST(host, members) {
        if (machines[host].drained_ms != 0) {
            draining |= HOST_BIT(host);
            if (task_now_ms() > machines[host].drained_ms + DRAIN_LIMIT_MS) {
                return true;
            }
        }
    }
    FOR_EACH_HOST(host, members) {
        if (__builtin_popcount(lists_on(host)) <= 2 && (lists_on(host) & draining) != 0) {
            return true;
        }
    }
    return draining != 0 && (intact_voters() & ~draining) == 0;
}

/* No leader can know that the clients do not reach it, and it may be the only member left. */
static bool is_excused(void)
{
    return may_stop_serving() || (plan_state().hidden & HOST_BIT(monitor_leader())) != 0;
}

void quorum_note_drained(void)
{
    if (may_stop_serving()) {
        step_note_fault(true);
    }
}

static bool quorum_works(void)
{
    const struct plan_state state = plan_state();
    struct roster roster;
    unsigned intact;
    int server;

    if (!state.is_steady || task_now_ms() < step_faults.changed_ms + STEP_NOTICE_MS ||
        (server = find_server()) == 0) {
        return false;
    }
    roster = roster_ask(server);
    intact = roster.voters & intact_voters();
    FOR_EACH_HOST(host, intact) {
        if (2 * __builtin_popcount(intact & ~state.cut[host]) > roster.voter_count) {
            return true;
        }
    }
    return false;
}

/* Keeps the faults as they are until the cluster serves. Returns false if it no longer has to. */
static bool keeps_working(uint64_t since_ms)
{
    const uint64_t end_ms = task_now_ms() + CONFIG_RECOVERY_MS;
    bool must_serve;

    step_stop_clock(true);
    while ((must_serve = step_faults.began_ms < since_ms && !is_excused()) && find_server() == 0) {
        check_that(task_now_ms() < end_ms,
                   "the cluster has given up a working quorum: it worked at %" PRIu64 " ms",
                   since_ms);
        task_sleep_ms(TASK_POLL_MS);
    }
    step_stop_clock(false);
    return must_serve;
}

static void *watch(void *ctx)
{
    uint64_t since_ms = 0;

    while (!task_clients_stop) {
        const uint64_t now_ms = task_now_ms();

        if (since_ms != 0) {
            since_ms = keeps_working(since_ms) && plan_state().changes_members ? since_ms : 0;
        } else if (plan_state().changes_members && !is_excused() && quorum_works()) {
            task_note("count: 1 working quorums during changes");
            since_ms = now_ms;
        }
        task_sleep_ms(since_ms != 0 ? PROBE_INTERVAL_MS : TASK_POLL_MS);
    }
    return ctx;
}

void quorum_start(void)
{
    TASK_AWAIT(find_server() != 0, CONFIG_RECOVERY_MS, "the new cluster does not serve");
    (void)pthread_detach(task_start(watch, NULL));
}

static void *watch_new_node(void *ctx)
{
    const struct machine *machine = ctx;
    const int host = (int)(machine - machines);

    for (int status = 0; status != 200 && machine->role != ROLE_UNUSED;) {
        task_sleep_ms(TASK_POLL_MS);
        status = rest_get(host, KEY);
        check_that(status != 404, "a second cluster serves: host %d", host);
    }
    return NULL;
}

void quorum_watch_new_node(int host)
{
    (void)pthread_detach(task_start(watch_new_node, &machines[host]));
}
