#include "tests/simulator/scenario/incidents.h"

#include <signal.h>
#include <sys/wait.h>

#include "tests/simulator/scenario/actions.h"
#include "tests/simulator/scenario/disk_files.h"
#include "tests/simulator/scenario/membership.h"
#include "tests/simulator/scenario/plan.h"
#include "tests/simulator/scenario/quorum.h"
#include "tests/simulator/scenario/roster.h"
#include "tests/simulator/scenario/rpc.h"
#include "tests/simulator/scenario/task.h"
#include "tests/support/files.h"

enum {
    SECOND_CLIENT_PORT = CONFIG_CLIENT_PORT + 1, /* No client knows it. */
    TYPO_PORTS = 100,
    SETTLE_MS = 5000,   /* As in raftd/node/changes.c, at most. */
    ELECTION_MS = 4000, /* For members that start to elect a leader and accept a write. */
    LEAVING_MS = 2000,  /* For a removed member to begin its stop. */
};

/* A second node on the machine of a member that is held down. */
struct double_node {
    int host;
    char dir[FILES_PATH_BYTES];
    pid_t pid;
};

static void await_all_serving(unsigned hosts)
{
    FOR_EACH_HOST(host, hosts) {
        rpc_await_serving(host);
    }
}

/* Runs `incident` once all voters serve, unless they are too few, corrupt or of an old release. */
static bool in_calm(struct step *step, int voters_min, void (*incident)(struct step *step))
{
    const unsigned voters = machine_hosts(ROLE_VOTER);
    bool applies = __builtin_popcount(voters) >= voters_min && machine_old(voters) == 0 &&
                   voters == machine_hosts(ROLES_MEMBER) && disk_files_unrepaired() == 0;

    FOR_EACH_HOST(host, voters) {
        applies = applies && disk_files_may_keep_only(HOST_BIT(host));
    }
    if (!applies) {
        return false;
    }
    plan_begin_calm();
    step->awaited = "a member does not serve without faults";
    await_all_serving(voters);
    incident(step);
    step->awaited = "a member does not serve after an incident";
    await_all_serving(machine_hosts(ROLE_VOTER));
    plan_end_calm();
    return true;
}

/* ---- second nodes ---- */

static struct double_node name_double(const struct step *step, const char *name)
{
    struct double_node node = {.host = step->host};

    files_path(node.dir, sizeof(node.dir), SIM_ROOT "/disk%d/%s", step->host, name);
    return node;
}

/* Takes the step's member down with HOLD_KILLED, and copies its data. */
static struct double_node copy_member(const struct step *step)
{
    const struct double_node copy = name_double(step, "copy");

    machine_hold(step->host, HOLD_KILLED);
    machine_hold(step->host, HOLD_OFF);
    files_copy_tree(machines[step->host].dir, copy.dir);
    machine_release(step->host, HOLD_OFF);
    return copy;
}

/* It logs only warnings, because the monitor would take its elections for the cluster's. */
static void start_double(struct double_node *node, const char *cluster, const char *peer_url)
{
    const struct machine *machine = &machines[node->host];

    node->pid = process_start(
        node->host,
        CONFIG_PROGRAM " %s %s %s --node-dir %s --memory-dir %s --listen-client-urls %s "
                       "--listen-peer-urls %s --sandbox off --log-level warn",
        config.options, machine->backends, cluster, node->dir, machine->memory_dir,
        machine_urls(HOST_BIT(node->host), SECOND_CLIENT_PORT).text, peer_url);
}

static bool accepts_write(const struct double_node *node)
{
    return process_ctl("-e %s %s --timeout 3 put /double written",
                       machine_urls(HOST_BIT(node->host), SECOND_CLIENT_PORT).text, RPC_CTL_LOGIN);
}

static void erase_double(const struct double_node *node)
{
    machine_hold(node->host, HOLD_OFF);
    if (node->pid != 0) {
        (void)process_wait(node->pid);
    }
    check_that(files_remove_tree(node->dir), "cannot remove %s", node->dir);
    machine_release(node->host, HOLD_OFF);
}

/* ---- restores ---- */

/* Holds the step's member down, and starts a restore of its data at its peer URL. */
static struct double_node start_restored(const struct step *step)
{
    const struct double_node copy = copy_member(step);
    const struct urls url = machine_peer_url(step->host);
    struct double_node restored = name_double(step, "restored");
    char cluster[sizeof(url) + sizeof("--id 1 --cluster ")];

    files_path(cluster, sizeof(cluster), "--id 1 --cluster %s", url.text);
    check_that(process_wait(process_start(
                   step->host, SIM_BIN_DIR "/metastorectl restore %s --node-dir %s %s %s", copy.dir,
                   restored.dir, cluster, machines[step->host].backends)) == 0,
               "a restore failed: on host %d", step->host);
    erase_double(&copy);
    start_double(&restored, cluster, url.text);
    return restored;
}

static void check_no_writes(unsigned hosts, const char *failure)
{
    for (const uint64_t end_ms = task_now_ms() + ELECTION_MS; task_now_ms() < end_ms;) {
        FOR_EACH_HOST(host, hosts) {
            check_that(!quorum_accepts_write(host), "%s: host %d", failure, host);
        }
        task_sleep_ms(TASK_POLL_MS);
    }
}

static void replace_cluster(struct step *step)
{
    const unsigned others = machine_hosts(ROLE_VOTER) & ~HOST_BIT(step->host);
    const enum hold hold = task_one_in(&step->random, 2) ? HOLD_OFF : HOLD_KILLED;
    struct double_node restored;
    char mark[FILES_PATH_BYTES];

    FOR_EACH_HOST(host, others) {
        machine_hold(host, hold);
    }
    restored = start_restored(step);
    TASK_AWAIT(accepts_write(&restored), CONFIG_RECOVERY_MS,
               "a restored cluster does not serve: host %d", step->host);
    FOR_EACH_HOST(host, others) {
        task_sleep_ms(ONE_OF_NUMBERS(&step->random, 0, 0, 300));
        machine_release(host, hold);
    }
    check_no_writes(others, "a replaced cluster accepts a write");
    check_that(accepts_write(&restored), "the old cluster has stopped its successor");
    erase_double(&restored);
    machine_restart(others, HOLD_OFF);
    check_no_writes(others, "a replaced cluster comes back");
    FOR_EACH_HOST(host, others) {
        machine_hold(host, HOLD_OFF);
        files_path(mark, sizeof(mark), "%s/superseded", machines[host].dir);
        check_that(unlink(mark) == 0, "a member does not know of its successor: host %d", host);
    }
    FOR_EACH_HOST(host, others) {
        machine_release(host, HOLD_OFF);
    }
    machine_release(step->host, HOLD_KILLED);
}

bool incident_replace_cluster(struct step *step)
{
    return in_calm(step, 3, replace_cluster);
}

static void repair_by_restore(struct step *step)
{
    struct double_node restored = start_restored(step);
    int status = 0;

    TASK_AWAIT(waitpid(restored.pid, &status, WNOHANG) == restored.pid, CONFIG_RECOVERY_MS,
               "a restored node runs in place of a member: host %d", step->host);
    check_that(WIFEXITED(status) && WEXITSTATUS(status) == 1, "a restored node has crashed");
    restored.pid = 0;
    erase_double(&restored);
    machine_release(step->host, HOLD_KILLED);
}

bool incident_repair_by_restore(struct step *step)
{
    return in_calm(step, 3, repair_by_restore);
}

/* ---- removals ---- */

static void remove_hastily(struct step *step)
{
    const unsigned voters = machine_hosts(ROLE_VOTER);
    const int leader = monitor_leader();
    const int unsteady = machine_any(voters & ~HOST_BIT(leader), &step->random);
    const int victim = machine_any(voters & ~HOST_BIT(unsteady), &step->random);
    const uint64_t id = roster_get().ids[victim];
    const enum hold hold = task_one_in(&step->random, 2) ? HOLD_PAUSED : HOLD_KILLED;

    task_sleep_ms(SETTLE_MS);
    machine_hold(unsteady, hold);
    if (hold == HOLD_KILLED) {
        machine_release(unsteady, hold);
        task_sleep_ms(RPC_RETRY_MS);
    }
    /* The request ends with the leader's --request-timeout, before the voter can settle. */
    (void)RPC_CTL(HOST_BIT(leader), "member remove %" PRIu64, id);
    if (hold == HOLD_PAUSED) {
        machine_release(unsteady, hold);
    }
    task_sleep_ms(RPC_RETRY_MS);
    check_that(roster_get().voters == voters, "a removal relies on an unsteady voter: host %d",
               unsteady);
}

bool incident_remove_hastily(struct step *step)
{
    return __builtin_popcount(machine_hosts(ROLE_VOTER)) == 3 && in_calm(step, 3, remove_hastily);
}

static void remove_unnoticed(struct step *step)
{
    const unsigned others = machine_hosts(ROLE_VOTER) & ~HOST_BIT(step->host);
    const uint64_t id = roster_get().ids[step->host];
    const unsigned exits = machines[step->host].exits;

    task_sleep_ms(SETTLE_MS);
    actions_begin_leaving(HOST_BIT(step->host));
    machine_hold(step->host, HOLD_PAUSED);
    step->awaited = "a member cannot be removed";
    while (!RPC_CTL(others, "member remove %" PRIu64, id) && roster_get().ids[step->host] != 0) {
        task_sleep_ms(TASK_POLL_MS);
    }
    machine_release(step->host, HOLD_PAUSED);
    TASK_AWAIT(monitor_is_stopping(step->host) || machines[step->host].exits > exits, LEAVING_MS,
               "a removed member does not learn of it: host %d", step->host);
    machine_erase(step->host);
    actions_end_leaving(HOST_BIT(step->host));
}

bool incident_remove_unnoticed(struct step *step)
{
    if (__builtin_popcount(machine_hosts(ROLE_VOTER)) < config.nodes ||
        !in_calm(step, 3, remove_unnoticed)) {
        return false;
    }
    (void)membership_add(step);
    return true;
}

/* ---- moves ---- */

static void update_url(struct step *step, uint64_t id, int port)
{
    STEP_AWAIT(step,
               RPC_CLUSTER_CTL("member update %" PRIu64 " %s", id,
                               machine_urls(HOST_BIT(step->host), port).text),
               "a peer URL cannot be updated");
}

static void move(struct step *step)
{
    const unsigned voters = machine_hosts(ROLE_VOTER);
    const unsigned others = voters & ~HOST_BIT(step->host);
    const uint64_t id = roster_get().ids[step->host];
    const struct urls old_url = machine_peer_url(step->host);
    struct machine *machine = &machines[step->host];
    const struct machine old = *machine;
    struct double_node copy;

    update_url(step, id, machine->peer_port + 1);
    copy = copy_member(step);
    machine->peer_port++;
    machine_configure(step->host, ROLE_VOTER, voters);
    machine_release(step->host, HOLD_KILLED);
    step->awaited = "a member does not serve at its new address";
    rpc_await_serving(step->host);
    task_sleep_ms(RPC_RETRY_MS);
    await_all_serving(voters);

    machine_hold(step->host, HOLD_KILLED);
    machine_restart(task_one_in(&step->random, 2) ? others : 0, HOLD_KILLED);
    start_double(&copy, old.cluster_options, old_url.text);
    task_sleep_ms(ELECTION_MS);
    check_that(!accepts_write(&copy), "data at a former address acts as a member: host %d",
               step->host);
    erase_double(&copy);
    machine_release(step->host, HOLD_KILLED);

    update_url(step, id, machine->peer_port + TYPO_PORTS);
    machine_restart(others, task_one_in(&step->random, 2) ? HOLD_OFF : HOLD_KILLED);
    TASK_AWAIT(quorum_accepts_write(step->host), CONFIG_RECOVERY_MS,
               "a wrong peer URL cuts a member off: host %d", step->host);
    update_url(step, id, machine->peer_port);
}

bool incident_move(struct step *step)
{
    /* The membership keeps former URLs only once the cluster version has been raised. */
    return !config.starts_old && in_calm(step, 2, move);
}
