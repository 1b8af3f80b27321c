#include "tests/simulator/scenario/copies.h"

#include <signal.h>

#include "supervisor/ctl/client/download.h"
#include "tests/simulator/scenario/bank.h"
#include "tests/simulator/scenario/disk_files.h"
#include "tests/simulator/scenario/monitor.h"
#include "tests/simulator/scenario/rpc.h"
#include "tests/simulator/scenario/task.h"
#include "tests/simulator/scenario/tenants.h"
#include "tests/support/files.h"

/* The steps take turns on HOST_RESTORED. */
static pthread_mutex_t lock = PTHREAD_RECURSIVE_MUTEX_INITIALIZER_NP;

void copies_await_election(int host)
{
    monitor_allow(HOST_BIT(host), SYMPTOM_ELECTION);
    rpc_await_serving(host);
    monitor_forbid(HOST_BIT(host), SYMPTOM_ELECTION);
}

static void start_single_node(int host, const char *options)
{
    machine_install(host, ROLE_OUTSIDER, "%s --id 1 --cluster %s", options,
                    machine_urls(HOST_BIT(host), CONFIG_PEER_PORT).text);
    copies_await_election(host);
}

void copies_start_spare(const char *options)
{
    (void)pthread_mutex_lock(&lock);
    start_single_node(HOST_RESTORED, options);
}

void copies_erase_spare(void)
{
    machine_erase(HOST_RESTORED);
    (void)pthread_mutex_unlock(&lock);
}

/* Restores a source that must have all writes up to `revision`. */
static void restore(const char *source, const char *option, uint64_t revision, bool may_renumber)
{
    const struct machine *machine = &machines[HOST_RESTORED];

    (void)pthread_mutex_lock(&lock);
    check_that(
        process_wait(process_start(
            HOST_RESTORED, SIM_BIN_DIR "/metastorectl restore %s %s --node-dir %s --cluster %s %s",
            source, option, machine->dir,
            machine_urls(HOST_BIT(HOST_RESTORED), CONFIG_PEER_PORT).text, machine->backends)) == 0,
        "a restore failed: %s %s", source, option);
    /* What the command has reported as restored must be durable. */
    machine_restart(HOST_BIT(HOST_RESTORED), HOLD_OFF);
    start_single_node(HOST_RESTORED, "");
    bank_check_copy(HOST_RESTORED, revision, may_renumber);
    tenants_recount(HOST_RESTORED);
    machine_erase(HOST_RESTORED);
    (void)pthread_mutex_unlock(&lock);
}

/* Restores a backup that was written just before a power cut. */
static void restore_local_backup(uint64_t revision)
{
    char dir[FILES_PATH_BYTES];

    files_path(dir, sizeof(dir), SIM_ROOT "/disk%d", HOST_RESTORED);
    (void)pthread_mutex_lock(&lock);
    while (
        process_wait(process_start(
            HOST_RESTORED, SIM_BIN_DIR "/metastorectl -e %s %s --timeout 4 backup --backup-dir %s",
            machine_urls(machine_hosts(ROLES_MEMBER), CONFIG_CLIENT_PORT).text, RPC_CTL_LOGIN,
            dir)) != 0) {
        task_sleep_ms(RPC_RETRY_MS);
    }
    machine_restart(HOST_BIT(HOST_RESTORED), HOLD_OFF);
    restore(dir, "", revision, false);
    (void)pthread_mutex_unlock(&lock);
}

bool copies_restore_backup(struct step *step)
{
    const uint64_t revision = machine_newest_revision;
    char target[48];
    bool is_archived;

    if (!config.has_scheduled_backups) {
        restore_local_backup(revision);
        return true;
    }
    /* The restore must find the newest state among this backup and the scheduled ones. */
    while (!RPC_CLUSTER_CTL("backup --backup-dir %s", CONFIG_BACKUP_DIR)) {
        task_sleep_ms(RPC_RETRY_MS);
    }
    step_wait(step);
    files_path(target, sizeof(target), "--to-revision %" PRIu64, revision);
    is_archived = process_ctl("restore " CONFIG_BACKUP_DIR " %s --dry-run", target);
    restore(CONFIG_BACKUP_DIR, is_archived ? target : "", revision, false);
    return true;
}

static int save_part(void *ctx, struct ms_bytes part, uint64_t total_bytes, struct ms_err *err)
{
    (void)total_bytes;
    (void)err;
    check_that(fwrite(part.data, 1, part.len_bytes, ctx) == part.len_bytes,
               "cannot save a snapshot");
    return MS_OK;
}

bool copies_restore_etcd_snapshot(struct step *step)
{
    const uint64_t revision = machine_newest_revision;
    char path[FILES_PATH_BYTES];
    struct client client;
    struct ms_err err;
    bool is_saved;
    FILE *file;

    files_path(path, sizeof(path), SIM_ROOT "/snapshot%u.db", step->number);
    file = fopen(path, "we");
    check_that(file != NULL, "cannot create %s", path);
    rpc_init(&client, step->hosts, "root");
    /* The call returns the member's own state, which a linearizable read brings up to date. */
    is_saved = rpc_call(&client, V3_CALL_RANGE,
                        &(struct v3_range_request){.key = ms_bytes_of_text("/")}) != NULL &&
               rpc_note(&client, path,
                        client_download(&client, CLIENT_LOCAL, V3_CALL_SNAPSHOT,
                                        &(struct v3_snapshot_request){}, save_part, file, &err),
                        &err);
    client_fini(&client);
    check_that(fclose(file) == 0, "cannot write %s", path);
    if (is_saved) {
        restore(path, "", revision, false);
    }
    return is_saved;
}

bool copies_restore_member(struct step *step)
{
    const uint64_t revision = machine_newest_revision;
    const enum hold hold = task_one_in(&step->random, 2) ? HOLD_OFF : HOLD_KILLED;
    const char *dir = machines[step->host].dir;
    const unsigned torn_findings = monitor_torn_findings();
    char path[FILES_PATH_BYTES];

    files_path(path, sizeof(path), SIM_ROOT "/member%u", step->number);
    rpc_await_serving(step->host);
    step_await_thaw();
    if (task_one_in(&step->random, 3) || monitor_is_allowed(step->host, SYMPTOM_CORRUPTION)) {
        if (!process_ctl("-S %s backup --local %s", dir, path)) {
            return false;
        }
        restore(path, "", revision, true);
        return true;
    }
    machine_hold(step->host, hold);
    files_copy_tree(dir, path);
    machine_release(step->host, hold);
    /* The check reports a torn write, because corruption can look the same. */
    if (!process_ctl("check %s", path)) {
        TASK_AWAIT(hold == HOLD_OFF && monitor_torn_findings() > torn_findings, RPC_RETRY_MS,
                   "an intact directory is called corrupt: host %d", step->host);
    }
    restore(path, task_one_in(&step->random, 2) ? "--salvage" : "", revision, true);
    check_that(files_remove_tree(path), "cannot remove %s", path);
    return true;
}

/*
 * Runs a mirror, kills it, and lets another one catch up to *revision. Returns false if the mirror
 * fails after it may have read from a diverged member. It may then reject the standby for good.
 */
static bool fill_standby(struct step *step, const struct urls *standby, uint64_t *revision)
{
    const uint64_t began_ms = task_now_ms();
    char mirror[PROCESS_COMMAND_BYTES];
    pid_t pid;

    files_path(mirror, sizeof(mirror), "mirror -e %s --from %s %s", standby->text,
               machine_urls(RPC_ANY_MEMBER, CONFIG_CLIENT_PORT).text,
               config.has_auth ? "--user " RPC_ROOT_LOGIN " --from-user " RPC_ROOT_LOGIN : "");
    pid = process_start(0, SIM_BIN_DIR "/metastorectl %s", mirror);
    step_wait(step);
    (void)kill(pid, SIGKILL);
    check_that(process_wait(pid) == 128 + SIGKILL || disk_files_was_diverged(began_ms),
               "the mirror gave up");
    *revision = machine_newest_revision;
    while (!process_ctl("%s --once", mirror)) {
        if (disk_files_was_diverged(began_ms)) {
            return false;
        }
        task_sleep_ms(RPC_RETRY_MS);
    }
    return true;
}

bool copies_promote_standby(struct step *step)
{
    static bool is_running;
    const struct urls standby = machine_urls(HOST_BIT(HOST_STANDBY), CONFIG_CLIENT_PORT);
    uint64_t revision;
    bool is_filled;

    if (is_running) {
        return false;
    }
    is_running = true;
    start_single_node(HOST_STANDBY, "");
    is_filled = fill_standby(step, &standby, &revision);
    if (is_filled) {
        check_that(process_ctl("mirror promote -e %s --user " RPC_ROOT_LOGIN, standby.text),
                   "the promotion failed");
        machine_restart(HOST_BIT(HOST_STANDBY), HOLD_OFF);
        copies_await_election(HOST_STANDBY);
        bank_check_copy(HOST_STANDBY, revision, false);
        tenants_recount(HOST_STANDBY);
    }
    machine_erase(HOST_STANDBY);
    is_running = false;
    return is_filled;
}
