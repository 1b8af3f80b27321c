#include "tests/simulator/scenario/failover.h"

#include <signal.h>
#include <sys/param.h>

#include "tests/crash/connection.h"
#include "tests/simulator/scenario/machine.h"
#include "tests/simulator/scenario/monitor.h"
#include "tests/simulator/scenario/rest.h"
#include "tests/simulator/scenario/task.h"
#include "tests/support/files.h"

#define KEY     "/failover"
#define MEMBERS (HOST_BIT(NODES + 1) - HOST_BIT(1))

enum {
    NODES = 3,
    ELECTION_MS = 1000,
    SPLIT_VOTES_MS = 4 * ELECTION_MS, /* What an unlucky failover may take beyond the usual. */
    LIVENESS_DEADLINE_MS = 5000,
    PAUSE_MS = 150
};

enum promise {
    NO_REQUEST_FAILS = 1, /* On any node that still runs. */
    KEEPS_LEADING = 2,
    ACKNOWLEDGES_NOTHING = 4,
    SERVES_ONLY_LOCALLY = 8,
};

struct failure {
    const char *name;
    void (*set)(int host, int how, bool is_on);
    int how;
    unsigned duration_ms;
    unsigned pause_max_ms; /* The usual limit for the time without a write on the other nodes. */
    unsigned symptoms;
    unsigned promises;
};

/* Keeps writing or reading KEY on one node. The tally has the requests that follow `since_ms`. */
static struct client {
    int host;
    bool is_writer;
    struct tally {
        unsigned successes;
        unsigned failures;
        uint64_t last_ms;
        uint64_t pause_ms;
    } tally;
} writers[NODES + 1], readers[NODES + 1];

static uint64_t since_ms;
static uint64_t newest_revision;

/* ---- the failures ---- */

static void kill_worker(int host, int worker, bool is_on)
{
    check_that(!is_on || kill(monitor_worker(host, worker), SIGKILL) == 0, "there is no worker");
}

static void pause_worker(int host, int worker, bool is_on)
{
    check_that(kill(monitor_worker(host, worker), is_on ? SIGSTOP : SIGCONT) == 0,
               "there is no worker");
}

static void hold(int host, int how, bool is_on)
{
    (is_on ? machine_hold : machine_release)(host, how);
}

enum direction {
    INCOMING = 1,
    OUTGOING = 2
};

static void cut(int host, int directions, bool is_on)
{
    FOR_EACH_HOST(peer, MEMBERS & ~HOST_BIT(host)) {
        sim_control(SIM_LINK_LOSS, peer, host, is_on && (directions & INCOMING) != 0 ? 100 : 0);
        sim_control(SIM_LINK_LOSS, host, peer, is_on && (directions & OUTGOING) != 0 ? 100 : 0);
    }
}

enum {
    ISOLATED = ACKNOWLEDGES_NOTHING | SERVES_ONLY_LOCALLY,
    HUNG_MS = LIVENESS_DEADLINE_MS + 1500
};

static const struct failure failures[] = {
    /* name, function, argument, duration, pause, symptoms, promises */
    {"storaged is killed", kill_worker, MONITOR_STORAGED, 1500, ELECTION_MS, SYMPTOM_DEATH,
     NO_REQUEST_FAILS | KEEPS_LEADING},
    {"raftd is killed", kill_worker, MONITOR_RAFTD, 500, ELECTION_MS, SYMPTOM_DEATH,
     NO_REQUEST_FAILS},
    {"storaged is replaced", pause_worker, MONITOR_STORAGED, HUNG_MS, 2 * ELECTION_MS,
     SYMPTOM_DEATH, 0},
    {"storaged stalls", pause_worker, MONITOR_STORAGED, 3000, 2 * ELECTION_MS, SYMPTOM_DEATH,
     ACKNOWLEDGES_NOTHING},
    {"raftd stalls", pause_worker, MONITOR_RAFTD, 3000, 2 * ELECTION_MS, SYMPTOM_DEATH,
     ACKNOWLEDGES_NOTHING},
    {"it stops", hold, HOLD_STOPPED, 500, ELECTION_MS, 0, NO_REQUEST_FAILS},
    {"it is killed", hold, HOLD_KILLED, 500, 2 * ELECTION_MS, 0, 0},
    {"it is cut off", cut, INCOMING | OUTGOING, 4000, 2 * ELECTION_MS, 0, ISOLATED},
    {"it cannot send", cut, OUTGOING, 4000, 2 * ELECTION_MS, 0, ISOLATED},
    /* Its heartbeats prevent an election until two checks of its quorum have passed. */
    {"it cannot receive", cut, INCOMING, 4000, 4 * ELECTION_MS, 0, ISOLATED},
    {"it is paused", hold, HOLD_PAUSED, HUNG_MS, 2 * ELECTION_MS, 0, 0},
};

/* ---- the clients ---- */

static void *run_client(void *ctx)
{
    struct client *client = ctx;
    const struct sockaddr_in address = rest_address(client->host);
    struct tally *tally = &client->tally;
    struct connection connection;

    connection_init_at(&connection, &address, CONFIG_RECOVERY_MS);
    for (;; task_sleep_ms(PAUSE_MS)) {
        const uint64_t known_revision = newest_revision;
        const uint64_t sent_ms = task_now_ms();
        struct reply reply;

        connection_send(&connection, client->is_writer ? "PUT" : "GET", KEY, "", "", &reply);
        if (reply.status / 100 != 2 && reply.status != 404) {
            tally->failures++;
            continue;
        }
        check_that(reply.revision >= known_revision + client->is_writer,
                   "stale revision: %" PRIu64 " after %" PRIu64, reply.revision, known_revision);
        newest_revision = MAX(newest_revision, reply.revision);
        if (sent_ms > since_ms) {
            const uint64_t now_ms = task_now_ms();

            tally->successes++;
            tally->pause_ms = MAX(tally->pause_ms, now_ms - tally->last_ms);
            tally->last_ms = now_ms;
        }
    }
    return NULL;
}

static void reset_tallies(void)
{
    since_ms = task_now_ms();
    FOR_EACH_HOST(host, MEMBERS) {
        writers[host].tally = readers[host].tally = (struct tally){.last_ms = since_ms};
    }
}

static void await_requests(unsigned hosts)
{
    const uint64_t now_ms = task_now_ms();

    FOR_EACH_HOST(host, hosts) {
        TASK_AWAIT(MIN(writers[host].tally.last_ms, readers[host].tally.last_ms) > now_ms,
                   CONFIG_RECOVERY_MS, "a member does not serve: host %d", host);
    }
}

/* ---- the checks ---- */

static void check_old_leader(const struct failure *failure, int host, bool uses_leader_lease)
{
    check_that((failure->promises & ACKNOWLEDGES_NOTHING) == 0 ||
                   writers[host].tally.successes == 0,
               "a failed leader acknowledged a write: %s", failure->name);
    if ((failure->promises & SERVES_ONLY_LOCALLY) != 0) {
        check_that(readers[host].tally.last_ms <= since_ms + uses_leader_lease * ELECTION_MS,
                   "a linearizable read succeeded without a quorum: %s", failure->name);
        check_that(rest_get(host, KEY "?consistency=serializable") == 200 &&
                       rest_get(host, "/health") == 503 && rest_get(host, "/livez") == 200,
                   "an isolated node gives a wrong status: %s", failure->name);
    }
}

/* Returns the longest time without a write on a node that must serve. */
static uint64_t cause(const struct failure *failure, bool uses_leader_lease)
{
    const int leader = monitor_leader();
    const unsigned elections = monitor_elections();
    const unsigned serving = failure->set == kill_worker ? MEMBERS : MEMBERS & ~HOST_BIT(leader);
    uint64_t pause_ms = 0;

    task_note("the leader on host %d fails: %s", leader, failure->name);
    monitor_allow(HOST_BIT(leader), failure->symptoms);
    reset_tallies();
    failure->set(leader, failure->how, true);
    task_sleep_ms(failure->duration_ms);
    check_old_leader(failure, leader, uses_leader_lease);
    await_requests(serving);
    FOR_EACH_HOST(host, serving) {
        pause_ms = MAX(pause_ms, writers[host].tally.pause_ms);
        check_that((failure->promises & NO_REQUEST_FAILS) == 0 ||
                       writers[host].tally.failures + readers[host].tally.failures == 0,
                   "a request failed: on host %d: %s", host, failure->name);
    }
    failure->set(leader, failure->how, false);
    await_requests(MEMBERS);
    task_sleep_ms(ELECTION_MS); /* The members reconnect, and the leader gets its lease. */
    monitor_forbid(HOST_BIT(leader), failure->symptoms);
    check_that(((failure->promises & KEEPS_LEADING) != 0) == (monitor_elections() == elections),
               "wrong number of elections: %u: %s", monitor_elections() - elections, failure->name);
    return pause_ms;
}

static void start_cluster(bool uses_leader_lease)
{
    config = (struct config){.nodes = NODES};
    files_path(
        config.options, sizeof(config.options),
        "--peer-allow-plaintext --api-workers 1 --request-timeout 10s --liveness-deadline %d --read-mode %s",
        LIVENESS_DEADLINE_MS, uses_leader_lease ? "lease" : "safe");
    monitor_allow(HOST_BIT(MONITOR_CLUSTER), SYMPTOM_ELECTION);
    machine_start_cluster();
    connection_print_requests();
    FOR_EACH_HOST(host, MEMBERS) {
        writers[host] = (struct client){.host = host, .is_writer = true};
        readers[host] = (struct client){.host = host};
        (void)task_start(run_client, &writers[host]);
        (void)task_start(run_client, &readers[host]);
    }
    await_requests(MEMBERS);
    task_sleep_ms(ELECTION_MS);
}

void failover_run(unsigned rounds, bool uses_leader_lease)
{
    start_cluster(uses_leader_lease);
    for (const struct failure *failure = failures; failure < failures + COUNT_OF(failures);
         failure++) {
        unsigned slow_rounds = 0;

        for (unsigned round = 0; round < rounds; round++) {
            const uint64_t pause_ms = cause(failure, uses_leader_lease);

            task_note("writes paused for %" PRIu64 " ms: %s", pause_ms, failure->name);
            slow_rounds += pause_ms > failure->pause_max_ms;
            check_that(pause_ms <= failure->pause_max_ms + SPLIT_VOTES_MS &&
                           slow_rounds <= MAX(rounds / 2, 1),
                       "a failover is too slow: %s", failure->name);
        }
    }
}
