#include "tests/simulator/scenario/procedures.h"

#include <signal.h>
#include <string.h>

#include "tests/simulator/scenario/bank.h"
#include "tests/simulator/scenario/machine.h"
#include "tests/simulator/scenario/monitor.h"
#include "tests/simulator/scenario/process.h"
#include "tests/simulator/scenario/rpc.h"
#include "tests/simulator/scenario/task.h"
#include "tests/support/files.h"

#define ROOT_LOGIN "root:" CONFIG_PASSWORD

/* Runs a metastorectl command against the members. */
#define CLUSTER_CTL(format, ...)                                    \
    process_ctl("-e %s %s --timeout 4 " format, member_urls().text, \
                config.has_auth ? "--user " ROOT_LOGIN : "", __VA_ARGS__)

enum {
    RETRY_MS = 1000,
    FIRST_ADDED_ID = 100
};

enum membership {
    UNKNOWN,
    ABSENT,
    LEARNER,
    VOTER
};

static struct urls member_urls(void)
{
    return machine_urls(machine_hosts(ROLES_MEMBER), CONFIG_CLIENT_PORT);
}

void procedure_enable_auth(void)
{
    static const char *const commands[] = {
        ("user add " ROOT_LOGIN),
        ("user add tester:" CONFIG_PASSWORD),
        ("user add guest:" CONFIG_PASSWORD),
        "role add tester",
        "role grant-permission tester readwrite ! ~",
        "user grant-role tester tester",
        "user grant-role root root",
        "auth enable",
    };

    for (size_t i = 0; i < COUNT_OF(commands); i++) {
        check_that(CLUSTER_CTL("%s", commands[i]), "a command failed: %s", commands[i]);
    }
}

/* ---- membership and leadership ---- */

static enum membership membership_of(unsigned id)
{
    const struct v3_member_list_request request = {.linearizable = true};
    const struct v3_member_list_response *list;
    enum membership membership;
    struct client client;

    rpc_init(&client, machine_hosts(ROLE_VOTER), "root");
    list = rpc_call(&client, V3_CALL_MEMBER_LIST, &request);
    membership = list != NULL ? ABSENT : UNKNOWN;
    for (size_t i = 0; list != NULL && i < list->members.count; i++) {
        if (list->members.items[i].id == id) {
            membership = list->members.items[i].is_learner ? LEARNER : VOTER;
        }
    }
    client_fini(&client);
    return membership;
}

static void add_member(struct step *step, int host)
{
    const struct urls url = machine_urls(HOST_BIT(host), CONFIG_PEER_PORT);
    const char *option = task_one_in(&step->random, 3) ? "" : "--learner";
    const unsigned id = FIRST_ADDED_ID + step->number;

    /* The node starts first, because a command that fails may still have added a voter. */
    machine_install(host, ROLE_CHANGING, id, "--join --cluster %s,%s",
                    machine_urls(machine_hosts(ROLE_VOTER), CONFIG_PEER_PORT).text, url.text);
    for (enum membership now = ABSENT; now != VOTER; now = membership_of(id)) {
        if (now == ABSENT) {
            (void)CLUSTER_CTL("member add %u %s %s", id, url.text, option);
        } else if (now == LEARNER) {
            (void)CLUSTER_CTL("member promote %u", id);
        }
        task_sleep_ms(RETRY_MS);
    }
    rpc_await_serving(host);
    machines[host].role = ROLE_VOTER;
}

bool procedure_add(struct step *step)
{
    const unsigned unused = machine_hosts(ROLE_UNUSED) & RPC_ANY_MEMBER;

    if (unused != 0) {
        add_member(step, machine_any(unused, &step->random));
    }
    return unused != 0;
}

bool procedure_remove(struct step *step)
{
    const int voters = __builtin_popcount(machine_hosts(ROLE_VOTER));
    struct machine *machine = &machines[step->host];

    if (voters == 1 || voters < config.nodes) {
        return false;
    }
    machine->role = ROLE_CHANGING;
    monitor_allow(step->hosts, SYMPTOM_EXIT | SYMPTOM_DEATH);
    do {
        (void)CLUSTER_CTL("member remove %u", machine->id);
        task_sleep_ms(RETRY_MS);
    } while (membership_of(machine->id) != ABSENT);
    machine_erase(step->host);
    monitor_forbid(step->hosts, SYMPTOM_EXIT | SYMPTOM_DEATH);
    return true;
}

bool procedure_replace(struct step *step)
{
    return procedure_remove(step) && procedure_add(step);
}

bool procedure_transfer(struct step *step)
{
    (void)CLUSTER_CTL("leader transfer %u", machines[step->host].id);
    return true;
}

bool procedure_set_priority(struct step *step)
{
    const struct machine *machine = &machines[step->host];
    char line[32];

    /* A preferred member that has failed takes over after a backoff, which can outlast the run. */
    monitor_allow(step->hosts, SYMPTOM_ELECTION);
    files_path(line, sizeof(line), "leader-priority = %u\n",
               ONE_OF_NUMBERS(&step->random, 0, 50, 100));
    files_write(machine->config_file, line, strlen(line));
    /* A node that is down reads the file when it starts. */
    (void)process_ctl("-S %s reload", machine->dir);
    return true;
}

bool procedure_upgrade(struct step *step)
{
    bool has_upgraded = false;

    FOR_EACH_HOST(host, machine_hosts(ROLE_VOTER)) {
        if (machines[host].is_old) {
            step_await_thaw();
            machine_hold(host, HOLD_STOPPED);
            while (machines[host].pid != 0) {
                task_sleep_ms(TASK_POLL_MS);
            }
            machines[host].is_old = false;
            machine_release(host, HOLD_STOPPED);
            rpc_await_serving(host);
            task_sleep_ms(test_random_below(&step->random, 5000));
            has_upgraded = true;
        }
    }
    return has_upgraded;
}

/* ---- copies of the cluster ---- */

static void start_single_node(int host)
{
    monitor_allow(HOST_BIT(host), SYMPTOM_ELECTION);
    machine_install(host, ROLE_OUTSIDER, 1, "--cluster %s",
                    machine_urls(HOST_BIT(host), CONFIG_PEER_PORT).text);
    rpc_await_serving(host);
    monitor_forbid(HOST_BIT(host), SYMPTOM_ELECTION);
}

bool procedure_restore(struct step *step)
{
    static bool is_running;
    const struct machine *machine = &machines[HOST_RESTORED];
    const uint64_t revision = bank_revision();

    if (is_running) {
        return false;
    }
    is_running = true;
    /* The restore must find the newest state among this backup and any scheduled ones. */
    while (!CLUSTER_CTL("backup --backup-dir %s", CONFIG_BACKUP_DIR)) {
        task_sleep_ms(RETRY_MS);
    }
    step_wait(step);
    check_that(
        process_wait(process_start(
            HOST_RESTORED,
            SIM_BIN_DIR "/metastorectl restore " CONFIG_BACKUP_DIR " --node-dir %s --cluster %s %s",
            machine->dir, machine_urls(HOST_BIT(HOST_RESTORED), CONFIG_PEER_PORT).text,
            machine->backends)) == 0,
        "the restore failed");
    /* What the command has reported as restored must be durable. */
    machine_hold(HOST_RESTORED, HOLD_OFF);
    machine_release(HOST_RESTORED, HOLD_OFF);
    start_single_node(HOST_RESTORED);
    bank_check_copy(HOST_RESTORED, revision);
    machine_erase(HOST_RESTORED);
    is_running = false;
    return true;
}

bool procedure_standby(struct step *step)
{
    static bool is_running;
    const struct urls standby = machine_urls(HOST_BIT(HOST_STANDBY), CONFIG_CLIENT_PORT);
    char mirror[PROCESS_COMMAND_BYTES];
    uint64_t revision;
    pid_t pid;

    if (is_running) {
        return false;
    }
    is_running = true;
    start_single_node(HOST_STANDBY);
    files_path(mirror, sizeof(mirror), "mirror -e %s --from %s %s", standby.text,
               machine_urls(RPC_ANY_MEMBER, CONFIG_CLIENT_PORT).text,
               config.has_auth ? "--user " ROOT_LOGIN " --from-user " ROOT_LOGIN : "");
    pid = process_start(0, SIM_BIN_DIR "/metastorectl %s", mirror);
    step_wait(step);
    (void)kill(pid, SIGKILL);
    check_that(process_wait(pid) == 128 + SIGKILL, "the mirror gave up");
    revision = bank_revision();
    while (!process_ctl("%s --once", mirror)) {
        task_sleep_ms(RETRY_MS);
    }
    check_that(process_ctl("mirror promote -e %s --user " ROOT_LOGIN, standby.text),
               "the promotion failed");
    bank_check_copy(HOST_STANDBY, revision);
    machine_erase(HOST_STANDBY);
    is_running = false;
    return true;
}
