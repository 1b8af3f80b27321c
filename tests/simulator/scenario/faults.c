/*
 * Faults of processes, networks, disks and clocks. Each function begins its fault, waits, and ends
 * it.
 */
#include "tests/simulator/scenario/faults.h"

#include <signal.h>
#include <string.h>
#include <sys/queue.h>

#include "tests/simulator/scenario/copies.h"
#include "tests/simulator/scenario/disk_files.h"
#include "tests/simulator/scenario/incidents.h"
#include "tests/simulator/scenario/load.h"
#include "tests/simulator/scenario/machine.h"
#include "tests/simulator/scenario/membership.h"
#include "tests/simulator/scenario/monitor.h"
#include "tests/simulator/scenario/procedures.h"
#include "tests/simulator/scenario/rest.h"
#include "tests/simulator/scenario/retention.h"
#include "tests/simulator/scenario/rpc.h"
#include "tests/simulator/scenario/task.h"
#include "tests/simulator/scenario/tenants.h"
#include "tests/simulator/scenario/volumes.h"

/* All hosts except that of the clients. */
#define SERVERS (HOST_BIT(HOSTS) - HOST_BIT(1))

/* ---- settings that overlap ---- */

/* A setting of the simulator that one fault wants. Where faults overlap, the strongest applies. */
struct setting {
    LIST_ENTRY(setting) link;
    enum sim_command command;
    unsigned hosts;
    unsigned to;   /* For links, the peers to which the hosts' packets are affected, */
    unsigned from; /* and the peers whose packets to the hosts are. */
    int64_t value;
    int64_t name_part; /* For disk errors. */
};

static LIST_HEAD(, setting) settings;
static pthread_mutex_t settings_lock = PTHREAD_MUTEX_INITIALIZER;

/* A setting that is not about links covers the pairs in which `host` and `peer` are the same. */
static bool covers(const struct setting *setting, int host, int peer)
{
    const bool has_host = (setting->hosts & HOST_BIT(host)) != 0;
    const bool has_peer = (setting->hosts & HOST_BIT(peer)) != 0;

    if ((setting->to | setting->from) == 0) {
        return has_host && host == peer;
    }
    return has_host != has_peer &&
           (has_host ? setting->to & HOST_BIT(peer) : setting->from & HOST_BIT(host)) != 0;
}

static void apply_strongest(enum sim_command command, int host, int peer)
{
    int64_t value = 0;
    int64_t name_part = 0;

    for (const struct setting *at = LIST_FIRST(&settings); at != NULL; at = LIST_NEXT(at, link)) {
        if (at->command == command && covers(at, host, peer) && llabs(at->value) > llabs(value)) {
            value = at->value;
            name_part = at->name_part;
        }
    }
    if (command == SIM_DISK_FULL) {
        sim_control(command, host, value != 0, value);
    } else if (host == peer) {
        sim_control(command, host, value, name_part);
    } else {
        sim_control(command, host, peer, value);
    }
}

static void refresh(const struct setting *setting)
{
    (void)pthread_mutex_lock(&settings_lock);
    for (int host = 0; host < HOSTS; host++) {
        for (int peer = 0; peer < HOSTS; peer++) {
            if (covers(setting, host, peer)) {
                apply_strongest(setting->command, host, peer);
            }
        }
    }
    (void)pthread_mutex_unlock(&settings_lock);
}

static void begin_setting(const struct step *step, struct setting *setting)
{
    task_note("step %u has the strength %" PRId64, step->number, setting->value);
    setting->hosts = step->hosts;
    LIST_INSERT_HEAD(&settings, setting, link);
    refresh(setting);
}

static void end_setting(struct setting *setting)
{
    LIST_REMOVE(setting, link);
    refresh(setting);
}

static bool set_links(const struct step *step, enum sim_command command, unsigned to, unsigned from,
                      int64_t value)
{
    struct setting setting = {.command = command, .to = to, .from = from, .value = value};

    begin_setting(step, &setting);
    step_wait(step);
    end_setting(&setting);
    return true;
}

static bool set(const struct step *step, enum sim_command command, int64_t value)
{
    return set_links(step, command, 0, 0, value);
}

/* ---- processes ---- */

static bool hold_down(struct step *step, enum hold hold)
{
    const unsigned others = step->hosts & ~HOST_BIT(step->host);

    FOR_EACH_HOST(host, step->hosts) {
        machine_hold(host, hold);
    }
    /* After a common outage, one machine often does not come back. */
    if (others != 0 && task_one_in(&step->random, 2)) {
        task_sleep_ms(test_random_below(&step->random, 1000));
        FOR_EACH_HOST(host, others) {
            machine_release(host, hold);
        }
        step->hosts &= ~others;
        step->duration_ms = STEP_FOR_GOOD_MS;
    }
    step_wait(step);
    FOR_EACH_HOST(host, step->hosts) {
        machine_release(host, hold);
    }
    return true;
}

static bool stop_node(struct step *step)
{
    return hold_down(step, HOLD_STOPPED);
}

static bool kill_node(struct step *step)
{
    return hold_down(step, HOLD_KILLED);
}

static bool pause_node(struct step *step)
{
    return hold_down(step, HOLD_PAUSED);
}

static bool cut_power(struct step *step)
{
    /* A fast disk is idle most of the time, and then has no write to tear. */
    if (!task_one_in(&step->random, 3)) {
        struct setting slowdown = {.command = SIM_DISK_DELAY, .value = 200000};

        begin_setting(step, &slowdown);
        rest_send_write(monitor_leader());
        task_sleep_ms(5);
        end_setting(&slowdown);
    }
    return hold_down(step, HOLD_OFF);
}

static bool signal_worker(struct step *step, enum monitor_worker worker, int signal_number)
{
    const pid_t pid = monitor_worker(step->host, worker);

    if (pid == 0 || kill(pid, signal_number) != 0) {
        return false;
    }
    task_note("step %u sent SIG%s to pid %d", step->number, sigabbrev_np(signal_number), pid);
    if (signal_number == SIGSTOP) {
        step_wait(step);
        (void)kill(pid, SIGCONT);
    } else {
        monitor_expect_death(step->host, worker, pid);
    }
    return true;
}

/* After SIGABRT, unlike SIGKILL, the node does not reuse the memory engine. */
static bool kill_worker(struct step *step)
{
    const enum monitor_worker worker =
        (enum monitor_worker)test_random_below(&step->random, MONITOR_WORKERS);

    return signal_worker(step, worker, task_one_in(&step->random, 3) ? SIGABRT : SIGKILL);
}

static bool pause_worker(struct step *step)
{
    return signal_worker(step, ONE_OF_NUMBERS(&step->random, MONITOR_APID, MONITOR_RAFTD), SIGSTOP);
}

/* Computing takes no time here, so this also stands for a backlog of slow transactions. */
static bool pause_storaged(struct step *step)
{
    return signal_worker(step, MONITOR_STORAGED, SIGSTOP);
}

/* ---- the network ---- */

static bool partition(struct step *step)
{
    return set_links(step, SIM_LINK_LOSS, SERVERS, SERVERS, 100);
}

static bool cut_outgoing(struct step *step)
{
    return set_links(step, SIM_LINK_LOSS, SERVERS, 0, 100);
}

static bool cut_incoming(struct step *step)
{
    return set_links(step, SIM_LINK_LOSS, 0, SERVERS, 100);
}

/* The other end is a member, or the host of the clients. */
static bool cut_link(struct step *step)
{
    const int peer =
        machine_any((machine_hosts(ROLES_MEMBER) | HOST_BIT(0)) & ~step->hosts, &step->random);

    task_note("step %u cuts the link to host %d", step->number, peer);
    step->peers = HOST_BIT(peer) & SERVERS;
    step->cuts_clients = peer == 0;
    monitor_allow(step->peers, step->kind->symptoms);
    (void)set_links(step, SIM_LINK_LOSS, HOST_BIT(peer), HOST_BIT(peer), 100);
    monitor_forbid(step->peers, step->kind->symptoms);
    return true;
}

static bool lose_packets(struct step *step)
{
    return set_links(step, SIM_LINK_LOSS, ~0u, ~0u, ONE_OF_NUMBERS(&step->random, 2, 10, 40));
}

/* A wrong MTU lets heartbeats pass, but no large entry, in one direction or in both. */
static bool lose_large_packets(struct step *step)
{
    static unsigned hit;
    const unsigned to = ONE_OF_NUMBERS(&step->random, SERVERS, SERVERS, 0);
    const unsigned from = to == 0 || task_one_in(&step->random, 2) ? SERVERS : 0;
    struct setting mtu = {.command = SIM_LINK_MTU, .to = to, .from = from, .value = 1400};

    /* A leader of release 0.5.0 keeps leading, although it cannot commit. */
    if (machine_old(machine_hosts(ROLES_MEMBER)) != 0) {
        return false;
    }
    /* If all other voters have just failed in this way, a leader takes it for a common fault. */
    if ((machine_hosts(ROLE_VOTER) & ~hit & ~step->hosts) == 0) {
        return false;
    }
    hit |= step->hosts;
    task_note("step %u hits packets: outgoing=%d incoming=%d", step->number, to != 0, from != 0);
    begin_setting(step, &mtu);
    FOR_EACH_HOST(host, machine_hosts(ROLE_VOTER)) {
        rest_send_write(host);
    }
    step_wait(step);
    end_setting(&mtu);
    return true;
}

static bool delay_packets(struct step *step)
{
    return set_links(step, SIM_LINK_DELAY, ~0u, ~0u,
                     ONE_OF_NUMBERS(&step->random, 20000, 200000, 1500000));
}

static bool reset_connections(struct step *step)
{
    FOR_EACH_HOST(peer, ~step->hosts) {
        sim_control(SIM_LINK_RESET, step->host, peer, 0);
    }
    return true;
}

/* ---- disks and clocks ---- */

static bool slow_disk(struct step *step)
{
    return set(step, SIM_DISK_DELAY, ONE_OF_NUMBERS(&step->random, 20000, 100000));
}

static bool stall_disk(struct step *step)
{
    return set(step, SIM_DISK_DELAY, 5000000);
}

static bool fill_disk(struct step *step)
{
    monitor_note_full_disk(step->host);
    return set(step, SIM_DISK_FULL, ONE_OF_NUMBERS(&step->random, 1, 100000, 10000000));
}

/* Writes or clears more data than the smallest --memory-limit holds. */
static void set_ballast(bool is_present)
{
    static const uint8_t value[550000];
    static const char *const keys[] = {"/ballast/1", "/ballast/2"};
    struct client client;

    rpc_init(&client, machine_hosts(ROLE_VOTER), "tester");
    for (size_t i = 0; i < COUNT_OF(keys); i++) {
        (void)rpc_call(&client, V3_CALL_PUT,
                       &(struct v3_put_request){.key = ms_bytes_of_text(keys[i]),
                                                .value = {value, is_present ? sizeof(value) : 0}});
    }
    client_fini(&client);
}

/* A new machine that is too small for the data can store the log, but cannot apply it. */
static bool use_small_machine(struct step *step)
{
    struct machine *machine = &machines[step->host];

    machine->backends = "--storage memory --raft-log wal --memory-limit 1M";
    set_ballast(true);
    step_wait(step);
    machine->backends = "--storage memory --raft-log wal";
    machine_restart(step->hosts, HOLD_KILLED);
    set_ballast(false);
    return true;
}

/* Selects all files, or those of the state, those of the log, or one of the small ones. */
static int64_t choose_name_part(struct step *step)
{
    static const char *const small[] = {"identit", "log-", "summary", "MANIFES", ".tmp"};
    const char *backends = machines[step->host].backends;
    const char *state = strstr(backends, "--storage rocksdb") != NULL ? ".sst" : ".snap";
    const char *log = strstr(backends, "--raft-log rocksdb") != NULL ? ".log" : ".wal";
    const char *parts[] = {"", state, state, log,
                           small[test_random_below(&step->random, COUNT_OF(small))]};
    const char *part = parts[test_random_below(&step->random, COUNT_OF(parts))];
    int64_t packed = 0;

    task_note("step %u hits the files *%s*", step->number, part);
    memcpy(&packed, part, strlen(part));
    return packed;
}

static bool fail_disk(struct step *step, enum sim_command command, unsigned percent)
{
    struct setting errors = {
        .command = command, .value = percent, .name_part = choose_name_part(step)};
    /* A node uses most of its files only when it starts. */
    const unsigned restarted = ONE_OF_NUMBERS(&step->random, 0, step->hosts);

    begin_setting(step, &errors);
    machine_restart(restarted, task_one_in(&step->random, 3) ? HOLD_KILLED : HOLD_OFF);
    step_wait(step);
    end_setting(&errors);
    return true;
}

static bool fail_reads(struct step *step)
{
    return fail_disk(step, SIM_DISK_READ_ERRORS, ONE_OF_NUMBERS(&step->random, 5, 30, 100, 100));
}

static bool fail_writes(struct step *step)
{
    return fail_disk(step, SIM_DISK_WRITE_ERRORS, ONE_OF_NUMBERS(&step->random, 2, 20, 100));
}

static bool drift_clock(struct step *step)
{
    return set(step, SIM_CLOCK_DRIFT,
               task_one_in(&step->random, 2) ? CONFIG_DRIFT_MAX_PPM : -CONFIG_DRIFT_MAX_PPM);
}

static bool step_clock(struct step *step)
{
    const int64_t sign = task_one_in(&step->random, 2) ? 1 : -1;
    const int64_t jump_s = sign * ONE_OF_NUMBERS(&step->random, 1, 60, 86400);

    task_note("step %u moves the clock by %" PRId64 " s", step->number, jump_s);
    sim_control(SIM_CLOCK_STEP, step->host, jump_s * 1000000, 0);
    step_wait(step);
    sim_control(SIM_CLOCK_STEP, step->host, -jump_s * 1000000, 0);
    return true;
}

/* ---- the table ---- */

enum {
    OUTAGE = STEP_LASTS | STEP_SPREADS | STEP_AIMS,
    MAINTENANCE = STEP_PROCEDURE | STEP_EXCLUSIVE,
    STEADY_OUTAGE = OUTAGE | STEP_STEADY,
    RECONFIGURES = MAINTENANCE | STEP_CHANGES_MEMBERS,
    INCIDENT = MAINTENANCE | STEP_ROAMS,
    DISRUPTS = SYMPTOM_ELECTION | SYMPTOM_LOST_LEASE,
    HALTS = DISRUPTS | SYMPTOM_UNHEALTHY,
    RESTARTS = HALTS | SYMPTOM_DEATH,
    EXITS = RESTARTS | SYMPTOM_EXIT
};

const struct step_kind fault_kinds[] = {
    /* name, function, weight, traits, symptoms */
    {"kill-worker", kill_worker, 4, STEP_AIMS, RESTARTS},
    {"pause-worker", pause_worker, 2, STEP_AIMS, RESTARTS},
    {"pause-storaged", pause_storaged, 3, STEP_AIMS, RESTARTS & ~SYMPTOM_LOST_LEASE},
    {"stop", stop_node, 2, STEADY_OUTAGE, HALTS},
    {"kill", kill_node, 2, STEADY_OUTAGE, HALTS},
    {"pause", pause_node, 2, STEADY_OUTAGE, HALTS},
    {"power", cut_power, 4, STEADY_OUTAGE, HALTS},
    {"partition", partition, 3, STEADY_OUTAGE, DISRUPTS},
    {"cut-outgoing", cut_outgoing, 2, STEP_LASTS | STEP_STEADY, DISRUPTS},
    {"cut-incoming", cut_incoming, 2, STEP_LASTS | STEP_STEADY, DISRUPTS},
    {"cut-link", cut_link, 2, STEP_LASTS | STEP_STEADY, DISRUPTS},
    {"loss", lose_packets, 2, 0, DISRUPTS},
    {"mtu", lose_large_packets, 3, STEP_LASTS, DISRUPTS},
    {"delay", delay_packets, 2, 0, DISRUPTS},
    {"reset", reset_connections, 2, STEP_AIMS, 0},
    {"slow-disk", slow_disk, 2, OUTAGE, 0},
    {"stalled-disk", stall_disk, 2, OUTAGE, RESTARTS},
    {"full-disk", fill_disk, 2, STEADY_OUTAGE, EXITS},
    {"small-machine", use_small_machine, 0, STEP_STEADY | STEP_ONLY_SPARE, EXITS},
    {"read-errors", fail_reads, 4, OUTAGE, EXITS | SYMPTOM_CORRUPTION},
    {"write-errors", fail_writes, 2, OUTAGE, EXITS},
    {"clock-drift", drift_clock, 1, STEP_LASTS, 0},
    {"clock-step", step_clock, 1, STEP_LASTS, 0},
    {"corrupt", disk_files_corrupt, 3, MAINTENANCE, HALTS},
    {"diverge", disk_files_diverge, 2, MAINTENANCE, HALTS},
    {"clone", disk_files_clone, 2, MAINTENANCE, HALTS},
    {"add", membership_add, 2, RECONFIGURES, 0},
    {"remove", membership_remove, 1, RECONFIGURES, 0},
    {"replace", membership_remove_and_add, 2, RECONFIGURES, 0},
    {"add-and-remove", membership_add_and_remove, 2, RECONFIGURES, 0},
    {"member-replace", membership_replace, 2, RECONFIGURES, HALTS},
    {"lose-volume", membership_lose_volume, 2, RECONFIGURES, HALTS},
    {"readdress", membership_readdress, 2, RECONFIGURES | STEP_ONLY_MANUAL | STEP_SPREADS, HALTS},
    {"resize", membership_resize, 4, RECONFIGURES | STEP_ONLY_AUTOMATIC, 0},
    {"drain", membership_drain, 2, RECONFIGURES | STEP_ONLY_LIST_FILE, HALTS},
    {"drain-and-replace", membership_drain_and_replace, 4, RECONFIGURES | STEP_ONLY_LIST_FILE,
     HALTS},
    {"replace-cluster", incident_replace_cluster, 1, INCIDENT, HALTS},
    {"repair-by-restore", incident_repair_by_restore, 1, INCIDENT, HALTS},
    {"remove-hastily", incident_remove_hastily, 1, INCIDENT | STEP_ONLY_MANUAL, HALTS},
    {"remove-unnoticed", incident_remove_unnoticed, 1, INCIDENT | STEP_ONLY_MANUAL, HALTS},
    {"move", incident_move, 2, INCIDENT | STEP_ONLY_MANUAL, HALTS},
    {"transfer", procedure_transfer, 2, STEP_PROCEDURE | STEP_ROAMS, SYMPTOM_ELECTION},
    {"transfers", procedure_keep_transferring, 1, MAINTENANCE | STEP_ROAMS, SYMPTOM_ELECTION},
    {"priority", procedure_set_priority, 1, STEP_PROCEDURE, 0},
    {"inspect", procedure_inspect, 1, STEP_PROCEDURE, 0},
    {"revoke", procedure_revoke, 1, STEP_PROCEDURE, 0},
    {"large-values", load_large_values, 1, STEP_PROCEDURE, 0},
    {"many-keys", load_many_keys, 1, STEP_PROCEDURE, 0},
    {"restore", copies_restore_backup, 1, STEP_PROCEDURE, 0},
    {"restore-etcd", copies_restore_etcd_snapshot, 1, STEP_PROCEDURE, 0},
    {"restore-member", copies_restore_member, 1, MAINTENANCE, HALTS},
    {"roll-back", volumes_roll_back_majority, 2, STEP_PROCEDURE, 0},
    {"small-quota", retention_exceed_quota, 1, STEP_PROCEDURE, 0},
    {"remove-tenant", tenants_remove, 2, STEP_PROCEDURE, 0},
    {"move-tenant", tenants_move, 2, STEP_PROCEDURE, 0},
    {"churn-tenant", tenants_churn, 1, STEP_PROCEDURE, 0},
    {"standby", copies_promote_standby, 1, STEP_PROCEDURE, 0},
    {"upgrade", procedure_upgrade, 1, MAINTENANCE | STEP_ROAMS, HALTS},
    {NULL, NULL, 0, 0, 0},
};
