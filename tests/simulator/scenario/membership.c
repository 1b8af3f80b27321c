#include "tests/simulator/scenario/membership.h"

#include <signal.h>

#include "tests/simulator/scenario/actions.h"
#include "tests/simulator/scenario/disk_files.h"
#include "tests/simulator/scenario/lists.h"
#include "tests/simulator/scenario/monitor.h"
#include "tests/simulator/scenario/plan.h"
#include "tests/simulator/scenario/quorum.h"
#include "tests/simulator/scenario/rest.h"
#include "tests/simulator/scenario/roster.h"
#include "tests/simulator/scenario/rpc.h"
#include "tests/simulator/scenario/task.h"
#include "tests/support/files.h"

#define UNEQUAL "the voters do not become the declared ones"

enum {
    FIRST_ADDED_ID = 100,
    GRACE_MS = 3000, /* Between SIGTERM and SIGKILL, if the operator cannot wait for the quorum. */
    GO_BACK_MS = 2000,    /* The time without a quorum after which the operator undoes a resize. */
    SILENCE_MS = 9000,    /* Longer than an empty node might wait for others before a bootstrap. */
    LATE_NODE_MS = 35000, /* Longer than a leader might wait for a learner. */
    DRAIN_MS = 35000,     /* The longest drain of a node that is not the last one in the list. */
};

static int count(unsigned hosts)
{
    return __builtin_popcount(hosts);
}

/* ---- outcomes ---- */

static void await_voters(struct step *step, unsigned hosts)
{
    const unsigned joining = hosts & (machine_hosts(ROLE_CHANGING) | disk_files_unrepaired());

    STEP_AWAIT(step, lists_have_arrived(), UNEQUAL);
    /* The member that a new node replaces may have the same URL. */
    step->awaited = "a new node does not join";
    FOR_EACH_HOST(host, joining) {
        rpc_await_serving(host);
    }
    STEP_AWAIT(step, roster_equals(roster_get(), hosts), UNEQUAL);
    monitor_forbid(hosts & machine_hosts(ROLE_CHANGING), actions_joiner_symptoms());
    FOR_EACH_HOST(host, hosts) {
        machines[host].role = ROLE_VOTER;
    }
    disk_files_set_lost(hosts, false);
}

/* Checks that the node of a removed member gives up, and does so again after a restart. */
static void await_retirement(struct step *step, int host)
{
    static const char failure[] = "a removed member keeps running";
    const unsigned exits = machines[host].exits;

    if (!config.is_automatic) {
        STEP_AWAIT(step, machines[host].exits >= exits + 2, failure);
        return;
    }
    STEP_AWAIT(step, rest_get(host, "/livez") == 0, failure);
    step_sleep_ms(0);
    machine_restart(HOST_BIT(host), HOLD_KILLED);
    task_sleep_ms(RPC_RETRY_MS);
    STEP_AWAIT(step, rest_get(host, "/livez") == 0, failure);
}

void membership_await_exit(struct step *step, int host)
{
    const bool is_needed = machines[host].drained_ms != 0 && count(machine_hosts(ROLE_VOTER)) == 2;
    const uint64_t kill_ms = is_needed ? task_now_ms() + GRACE_MS : UINT64_MAX;

    STEP_AWAIT(step, machines[host].pid == 0 || task_now_ms() > kill_ms, "a drain does not end");
}

/* ---- growing ---- */

static void add_by_command(struct step *step, int host, unsigned voters)
{
    const uint64_t id = FIRST_ADDED_ID + step->number;
    char operands[sizeof(struct urls) + sizeof(" --learner")];

    files_path(operands, sizeof(operands), "%s %s", machine_peer_url(host).text,
               task_one_in(&step->random, 3) ? "" : "--learner");
    /* The node starts first, because a command that fails may still have added a voter. */
    actions_start_new_node(step, host, id, voters);
    task_sleep_ms(ONE_OF_NUMBERS(&step->random, 0, 500));
    for (struct roster now = {0}; (now.voters & HOST_BIT(host)) == 0; now = roster_get()) {
        actions_change(step, now.ids[host] == 0 ? "add" : "promote", id,
                       now.ids[host] == 0 ? operands : "");
    }
}

static void grow(struct step *step, unsigned added)
{
    const unsigned voters = machine_hosts(ROLE_VOTER) | added;

    lists_declare(voters, &step->random);
    FOR_EACH_HOST(host, added) {
        if (config.is_automatic) {
            actions_start_new_node(step, host, 0, voters);
        } else {
            add_by_command(step, host, voters);
        }
    }
    await_voters(step, voters);
}

bool membership_add(struct step *step)
{
    if (!actions_choose_spare(step)) {
        return false;
    }
    (void)plan_begin_trial(step);
    grow(step, HOST_BIT(step->spare));
    return true;
}

/* ---- shrinking ---- */

static void remove_by_command(struct step *step, int host)
{
    step->awaited = UNEQUAL;
    for (struct roster now = roster_get(); now.ids[host] != 0; now = roster_get()) {
        actions_change(step, "remove", now.ids[host], "");
    }
}

static unsigned running(unsigned hosts)
{
    FOR_EACH_HOST(host, hosts) {
        hosts &= machines[host].pid != 0 ? ~0u : ~HOST_BIT(host);
    }
    return hosts;
}

/*
 * Waits until the surplus nodes have ended, and are no voters. Returns false if the operator must
 * go back to the previous size, because some of them are down, and the others have no quorum.
 */
static bool await_surplus(struct step *step, unsigned kept, unsigned surplus)
{
    const unsigned holders = kept & ~disk_files_unrepaired();
    const bool needs_surplus = 2 * count(holders) <= count(kept | surplus);
    uint64_t served_ms = task_now_ms();
    struct roster roster;
    struct client client;
    bool is_done = false;

    rpc_init(&client, kept | surplus, "root");
    while (!is_done) {
        task_sleep_ms(TASK_POLL_MS);
        if (roster_read(&client, &roster)) {
            served_ms = task_now_ms();
            step->awaited = (roster.voters & surplus) != 0 ? UNEQUAL : "a drain does not end";
            is_done = ((roster.voters | running(surplus)) & surplus) == 0;
        } else if (needs_surplus && running(surplus) != surplus &&
                   task_now_ms() > served_ms + (holders != 0 ? GO_BACK_MS : SILENCE_MS)) {
            break;
        }
    }
    client_fini(&client);
    return is_done;
}

/* Stops the surplus nodes as a StatefulSet does. */
static void shrink_by_file(struct step *step, unsigned kept, unsigned surplus, enum hold hold)
{
    bool is_done;

    if (task_one_in(&step->random, 4)) {
        (void)actions_resize_by_command(kept);
    }
    FOR_EACH_HOST(host, surplus) {
        machine_hold(host, hold);
    }
    is_done = await_surplus(step, kept, surplus);
    if (is_done) {
        await_voters(step, kept);
        actions_erase(surplus);
    } else {
        step_sleep_ms(0);
        task_note("count: 1 resizes that the operator undoes");
        lists_declare(kept | surplus, &step->random);
    }
    FOR_EACH_HOST(host, surplus) {
        lists_deliver(host);
        machine_release(host, hold);
    }
    await_voters(step, is_done ? kept : kept | surplus);
}

static void shrink_by_command(struct step *step, unsigned kept, unsigned surplus)
{
    if (config.is_automatic) {
        STEP_AWAIT(step, actions_resize_by_command(kept), UNEQUAL);
    } else {
        remove_by_command(step, __builtin_ctz(surplus));
    }
    await_voters(step, kept);
    FOR_EACH_HOST(host, surplus) {
        await_retirement(step, host);
    }
    actions_erase(surplus);
}

/* `emptied` is a host in `kept` that has lost its volume, or 0. */
static void shrink(struct step *step, unsigned kept, int emptied, enum hold hold)
{
    const unsigned surplus = machine_hosts(ROLE_VOTER) & ~kept;

    actions_begin_leaving(surplus);
    lists_declare(kept, &step->random);
    if (emptied != 0) {
        actions_start_new_node(step, emptied, 0, kept);
    }
    if (config.membership == CONFIG_BY_FILE) {
        shrink_by_file(step, kept, surplus, hold);
    } else {
        shrink_by_command(step, kept, surplus);
    }
    actions_end_leaving(surplus);
}

bool membership_remove(struct step *step)
{
    const unsigned voters = machine_hosts(ROLE_VOTER);

    if (count(voters) == 1 || count(voters) < config.nodes ||
        !disk_files_may_keep_only(voters & ~step->hosts)) {
        return false;
    }
    (void)plan_begin_trial(step);
    shrink(step, voters & ~step->hosts, 0, HOLD_STOPPED);
    return true;
}

bool membership_remove_and_add(struct step *step)
{
    if (!membership_remove(step)) {
        return false;
    }
    (void)membership_add(step);
    return true;
}

bool membership_add_and_remove(struct step *step)
{
    if (!membership_add(step)) {
        return false;
    }
    step->hosts = HOST_BIT(step->spare);
    (void)membership_remove(step);
    return true;
}

/* Returns `size` random elements of a set of hosts. */
static unsigned some_of(unsigned hosts, int size, uint64_t *random)
{
    while (count(hosts) > size) {
        hosts &= ~HOST_BIT(machine_any(hosts, random));
    }
    return hosts;
}

bool membership_resize(struct step *step)
{
    const unsigned voters = machine_hosts(ROLE_VOTER);
    const int size = (int)ONE_OF_NUMBERS(&step->random, 1, 1, 2, 3, 3, HOST_LAST_MEMBER);
    const unsigned kept = some_of(voters, size, &step->random);
    const int host = machine_any(kept, &step->random);
    const bool has_file = config.membership == CONFIG_BY_FILE;
    bool is_emptied;

    if (kept == voters) {
        const int growth = size > count(voters) ? size - count(voters) : 1;
        const unsigned added =
            some_of(machine_hosts(ROLE_UNUSED) & RPC_ANY_MEMBER, growth, &step->random);

        if (added == 0) {
            return false;
        }
        step->spare = machine_any(added, &step->random);
        (void)plan_begin_trial(step);
        grow(step, added);
        return true;
    }
    if (!disk_files_may_keep_only(kept)) {
        return false;
    }
    is_emptied = has_file && task_one_in(&step->random, 2) && disk_files_may_lose(host);
    monitor_allow(is_emptied ? HOST_BIT(host) : 0, ACTIONS_LEAVING);
    if (is_emptied) {
        actions_lose_volume(host);
        step->spare = host;
    }
    /* A leader that still counts on the lost member may remove another, and be stalled for good. */
    if (!plan_begin_trial(step) && is_emptied) {
        task_sleep_ms(STEP_NOTICE_MS);
    }
    step_await_thaw();
    shrink(step, kept, step->spare, task_one_in(&step->random, 2) ? HOLD_KILLED : HOLD_STOPPED);
    monitor_forbid(is_emptied ? HOST_BIT(host) : 0, ACTIONS_LEAVING);
    return true;
}

/* ---- replacing ---- */

struct replacement {
    int old_host;
    int new_host;
    uint64_t old_id;
    char operands[sizeof(struct urls) + sizeof("18446744073709551615")];
};

/* Runs the command, and interrupts it while it waits for the node. Returns the successor's id. */
static uint64_t request_successor(struct step *step, const struct replacement *replacement)
{
    struct roster now = {0};

    step->awaited = "a replacement does not begin";
    while (now.ids[replacement->new_host] == 0 ||
           now.ids[replacement->new_host] == replacement->old_id) {
        const pid_t pid =
            process_start(0, SIM_BIN_DIR "/metastorectl -e %s %s --timeout 4 member replace %s",
                          machine_urls(machine_hosts(ROLE_VOTER), CONFIG_CLIENT_PORT).text,
                          RPC_CTL_LOGIN, replacement->operands);

        step_announce_change();
        task_sleep_ms(ONE_OF_NUMBERS(&step->random, 15, 300, 300, 2000));
        (void)kill(pid, SIGKILL);
        (void)process_wait(pid);
        now = roster_get();
    }
    return now.ids[replacement->new_host];
}

static void replace_in_place(struct step *step, const struct replacement *replacement)
{
    const int host = replacement->old_host;
    const unsigned voters = machine_hosts(ROLE_VOTER) | HOST_BIT(host);
    uint64_t id;

    (void)plan_begin_trial(step);
    actions_begin_leaving(HOST_BIT(host));
    id = request_successor(step, replacement);
    /* With --auto-membership, a running node deletes its data, and joins again by itself. */
    if (machines[host].role == ROLE_VOTER && !config.is_automatic) {
        STEP_AWAIT(step, (roster_get().voters & HOST_BIT(host)) == 0, UNEQUAL);
        actions_erase(HOST_BIT(host));
    }
    if (machines[host].role == ROLE_UNUSED) {
        actions_start_new_node(step, host, id, voters);
    }
    STEP_AWAIT(step, RPC_CLUSTER_CTL("member replace %s", replacement->operands), UNEQUAL);
    await_voters(step, voters);
    actions_end_leaving(HOST_BIT(host));
}

static void replace_by_move(struct step *step, const struct replacement *replacement)
{
    const unsigned old = HOST_BIT(replacement->old_host);
    const unsigned voters = (machine_hosts(ROLE_VOTER) & ~old) | HOST_BIT(replacement->new_host);
    const int name = machines[replacement->old_host].name;
    const bool is_running = machines[replacement->old_host].role == ROLE_VOTER;
    uint64_t id;

    machines[replacement->old_host].name = machines[replacement->new_host].name;
    machines[replacement->new_host].name = name;
    lists_declare(voters, &step->random);
    id = request_successor(step, replacement);
    if (task_one_in(&step->random, config.membership == CONFIG_BY_FILE ? 4 : 16)) {
        task_sleep_ms(LATE_NODE_MS);
        check_that(roster_get().ids[replacement->new_host] == id,
                   "the cluster has undone a replacement: on host %d", replacement->new_host);
    }
    step_await_thaw();
    (void)plan_begin_trial(step);
    actions_begin_leaving(old);
    /* The node must be able to find a member, and the old one may be the only one. */
    actions_start_new_node(
        step, replacement->new_host, id,
        config.is_automatic && count(voters) > 1 ? voters : voters | machine_hosts(ROLE_VOTER));
    STEP_AWAIT(step, RPC_CLUSTER_CTL("member replace %s", replacement->operands), UNEQUAL);
    await_voters(step, voters);
    if (is_running) {
        await_retirement(step, replacement->old_host);
        await_voters(step, voters);
        actions_erase(old);
    }
    actions_end_leaving(old);
}

static struct replacement prepare_replacement(int old_host, int new_host)
{
    struct replacement replacement = {
        .old_host = old_host, .new_host = new_host, .old_id = roster_get().ids[old_host]};

    files_path(replacement.operands, sizeof(replacement.operands), "%" PRIu64 " %s",
               replacement.old_id, new_host != old_host ? machine_peer_url(new_host).text : "");
    return replacement;
}

bool membership_replace(struct step *step)
{
    const bool may_lose = disk_files_may_lose(step->host);
    const bool moves = !(may_lose && task_one_in(&step->random, 3)) && actions_choose_spare(step);
    struct replacement replacement;

    if (!moves && !may_lose) {
        return false;
    }
    step->spare = moves ? step->spare : 0;
    replacement = prepare_replacement(step->host, moves ? step->spare : step->host);
    step_await_thaw();
    if (may_lose && task_one_in(&step->random, 3)) {
        actions_lose_volume(step->host);
    }
    (moves ? replace_by_move : replace_in_place)(step, &replacement);
    return true;
}

void membership_replace_volume(struct step *step)
{
    actions_lose_volume(step->host);
    step->spare = step->host;
    (void)plan_begin_trial(step);
    if (!config.is_automatic) {
        remove_by_command(step, step->host);
    }
    grow(step, step->hosts);
}

bool membership_lose_volume(struct step *step)
{
    if (!disk_files_may_lose(step->host)) {
        return false;
    }
    membership_replace_volume(step);
    return true;
}

/* ---- addresses and drains ---- */

bool membership_readdress(struct step *step)
{
    const unsigned voters = machine_hosts(ROLE_VOTER);
    const bool keeps_quorum = 2 * count(step->hosts) < count(voters);
    /* If the others have a quorum, they need no restart to learn the new URLs. */
    const unsigned restarted = keeps_quorum ? step->hosts : voters;

    monitor_allow(restarted, step->kind->symptoms);
    disk_files_set_lost(keeps_quorum ? step->hosts : 0, true);
    FOR_EACH_HOST(host, step->hosts) {
        machines[host].peer_port++;
    }
    FOR_EACH_HOST(host, voters) {
        machine_configure(host, ROLE_VOTER, voters);
    }
    machine_restart(restarted, task_one_in(&step->random, 2) ? HOLD_OFF : HOLD_KILLED);
    (void)plan_begin_trial(step);
    step->awaited = "the members do not find each other at new addresses";
    for (struct roster now = roster_get(); now.moved != 0; now = roster_get()) {
        const int host = machine_any(now.moved, &step->random);

        actions_change(step, "update", now.ids[host], machine_peer_url(host).text);
    }
    await_voters(step, voters);
    monitor_forbid(restarted, step->kind->symptoms);
    return true;
}

bool membership_drain(struct step *step)
{
    (void)plan_begin_trial(step);
    disk_files_set_lost(step->hosts, true);
    step_announce_change();
    machine_hold(step->host, HOLD_STOPPED);
    membership_await_exit(step, step->host);
    step_sleep_ms(test_random_below(&step->random, GRACE_MS));
    machine_release(step->host, HOLD_STOPPED);
    await_voters(step, machine_hosts(ROLE_VOTER));
    return true;
}

static bool is_calm_since(uint64_t since_ms)
{
    const struct plan_state state = plan_state();
    unsigned affected = state.broken | state.hidden;

    FOR_EACH_HOST(host, RPC_ANY_MEMBER) {
        affected |= state.cut[host];
    }
    return affected == 0 && state.is_steady && step_faults.changed_ms <= since_ms;
}

bool membership_drain_and_replace(struct step *step)
{
    const unsigned voters = machine_hosts(ROLE_VOTER);
    const unsigned others = voters & ~HOST_BIT(step->host);
    uint64_t lost_ms;
    int drained;

    step_await_thaw();
    if (count(others) != 2 || !disk_files_may_lose(step->host)) {
        return false;
    }
    /* The first listed node has rules of its own. */
    drained =
        task_one_in(&step->random, 2) ? __builtin_ctz(others) : machine_any(others, &step->random);
    actions_lose_volume(step->host);
    step->spare = step->host;
    lost_ms = task_now_ms();
    task_sleep_ms(STEP_NOTICE_MS);
    step_await_thaw();
    actions_begin_leaving(HOST_BIT(drained));
    machine_hold(drained, HOLD_STOPPED);
    actions_start_new_node(step, step->host, 0, voters);
    STEP_AWAIT(step, machines[drained].pid == 0 || !is_calm_since(lost_ms), "a drain does not end");
    if (is_calm_since(lost_ms)) {
        task_note("count: 1 drains that outlast a replacement");
        STEP_AWAIT(step, rest_get(step->host, "/readyz") == 200 || !is_calm_since(lost_ms),
                   "a drain has cost the quorum of a replacement");
    }
    STEP_AWAIT(step,
               machines[drained].pid == 0 || task_now_ms() > lost_ms + STEP_NOTICE_MS + GRACE_MS,
               "a drain does not end");
    step_note_fault(true);
    machine_release(drained, HOLD_STOPPED);
    await_voters(step, voters);
    actions_end_leaving(HOST_BIT(drained));
    return true;
}

void membership_stop_all(void)
{
    const unsigned voters = machine_hosts(ROLE_VOTER);

    if (config.membership != CONFIG_BY_FILE) {
        return;
    }
    monitor_allow(voters, SYMPTOM_ELECTION);
    FOR_EACH_HOST(host, voters) {
        machine_hold(host, HOLD_STOPPED);
        TASK_AWAIT(machines[host].pid == 0, DRAIN_MS, "a drain does not end: host %d", host);
    }
    task_note("count: 1 clusters stopped node by node");
}
