#include "tests/simulator/scenario/machine.h"

#include <signal.h>
#include <stdarg.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>

#include "tests/simulator/scenario/lists.h"
#include "tests/simulator/scenario/monitor.h"
#include "tests/simulator/scenario/process.h"
#include "tests/simulator/scenario/quorum.h"
#include "tests/simulator/scenario/step.h"
#include "tests/simulator/scenario/task.h"
#include "tests/support/files.h"

enum {
    RESTART_DELAY_MS = 1000,
    RESTART_INTENSITY = 10, /* The default of --restart-intensity. */
    EXIT_CRASH_LOOP = 3
};

struct machine machines[HOSTS];
uint64_t machine_newest_revision;

static struct service {
    int holds[HOLDS];
    bool was_stopped; /* The scenario has asked the present process to end. */
    pthread_cond_t started;
    pthread_cond_t changed;
} services[HOSTS];

/* Keeps a machine from going down while a process is on its way there. */
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;

unsigned machine_hosts(unsigned roles)
{
    unsigned hosts = 0;

    for (int host = 1; host < HOSTS; host++) {
        hosts |= (machines[host].role & roles) != 0 ? HOST_BIT(host) : 0;
    }
    return hosts;
}

int machine_any(unsigned hosts, uint64_t *random)
{
    int host;

    check_that(hosts != 0, "there is no host to choose");
    do {
        host = (int)test_random_below(random, HOSTS);
    } while ((hosts & HOST_BIT(host)) == 0);
    return host;
}

struct urls machine_urls(unsigned hosts, int port)
{
    struct urls urls = {""};

    FOR_EACH_HOST(host, hosts) {
        const size_t used = strlen(urls.text);

        files_path(urls.text + used, sizeof(urls.text) - used, "%shttp://10.0.0.%d:%d",
                   used > 0 ? "," : "", 100 + host, port);
    }
    return urls;
}

struct urls machine_peer_url(int host)
{
    return machine_urls(HOST_BIT(host), machines[host].peer_port);
}

struct urls machine_named_urls(unsigned hosts)
{
    struct urls urls = {""};

    FOR_EACH_HOST(host, hosts) {
        const size_t used = strlen(urls.text);

        files_path(urls.text + used, sizeof(urls.text) - used, "%sdb%d=%s", used > 0 ? "," : "",
                   machines[host].name, machine_peer_url(host).text);
    }
    return urls;
}

/* Returns the value of --cluster, with the node's own URL at the position of its id, or last. */
static struct urls numbered_urls(int own_host, unsigned hosts)
{
    const uint64_t position = MIN(machines[own_host].id, (uint64_t)__builtin_popcount(hosts));
    unsigned others = hosts & ~HOST_BIT(own_host);
    struct urls urls = {""};

    for (uint64_t i = 1; i <= position || others != 0; i++) {
        const int host = i == position ? own_host : __builtin_ctz(others);
        const size_t used = strlen(urls.text);

        files_path(urls.text + used, sizeof(urls.text) - used, "%s%s", used > 0 ? "," : "",
                   machine_peer_url(host).text);
        others &= ~HOST_BIT(host);
    }
    return urls;
}

unsigned machine_old(unsigned hosts)
{
    FOR_EACH_HOST(host, hosts) {
        hosts &= machines[host].is_old ? ~0u : ~HOST_BIT(host);
    }
    return hosts;
}

bool machine_is_up(int host)
{
    const int *holds = services[host].holds;

    return machines[host].pid != 0 &&
           holds[HOLD_KILLED] + holds[HOLD_PAUSED] + holds[HOLD_OFF] == 0 &&
           (holds[HOLD_STOPPED] == 0 || machines[host].drained_ms != 0);
}

static bool may_start(int host)
{
    for (int hold = 0; hold < HOLDS; hold++) {
        if (services[host].holds[hold] > 0) {
            return false;
        }
    }
    return machines[host].role != ROLE_UNUSED;
}

static void start_node(int host)
{
    struct machine *machine = &machines[host];
    const bool has_backups = config.has_scheduled_backups && host <= HOST_LAST_MEMBER;

    services[host].was_stopped = false;
    machine->starts++;
    machine->start_revision = machine_newest_revision;
    (void)pthread_cond_broadcast(&services[host].started);
    machine->pid = process_start(host,
                                 "%s %s %s %s %s %s --config %s --node-dir %s --memory-dir %s "
                                 "--listen-client-urls %s --listen-peer-urls %s --sandbox off "
                                 "--password-hash bcrypt --bcrypt-cost 4 --max-request-bytes 1M",
                                 machine->is_old ? CONFIG_OLD_PROGRAM : CONFIG_PROGRAM,
                                 !config.has_zones ? ""
                                 : host % 2 == 0   ? "--zone east"
                                                   : "--zone west",
                                 config.options, machine->backends, machine->cluster_options,
                                 has_backups ? "--backup-dir " CONFIG_BACKUP_DIR
                                               " --backup-interval 20s --backup-archive-interval 5s"
                                             : "",
                                 machine->config_file, machine->dir, machine->memory_dir,
                                 machine_urls(HOST_BIT(host), CONFIG_CLIENT_PORT).text,
                                 machine_peer_url(host).text);
}

static void *manage(void *ctx)
{
    struct machine *machine = ctx;
    const int host = (int)(machine - machines);

    for (;;) {
        int status;

        (void)pthread_mutex_lock(&lock);
        while (!may_start(host)) {
            (void)pthread_cond_wait(&services[host].changed, &lock);
        }
        start_node(host);
        (void)pthread_mutex_unlock(&lock);
        status = process_wait(machine->pid);
        if (machine->drained_ms != 0) {
            quorum_note_drained();
        }
        machine->pid = 0;
        machine->drained_ms = 0;
        task_note("the node on host %d ended with status %d", host, status);
        if (!services[host].was_stopped) {
            machine->exits++;
            task_sleep_ms(RESTART_DELAY_MS);
            if (status != EXIT_CRASH_LOOP || monitor_deaths(host) <= RESTART_INTENSITY) {
                monitor_report(host, SYMPTOM_EXIT, "the node ended by itself");
            }
        } else if (status != 0 && status != 128 + SIGKILL && status != 128 + SIGTERM) {
            monitor_report(host, SYMPTOM_DEATH, "a graceful stop failed");
        }
    }
    return NULL;
}

void machine_install(int host, enum role role, const char *format, ...)
{
    struct machine *machine = &machines[host];
    va_list arguments;

    va_start(arguments, format);
    (void)vsnprintf(machine->cluster_options, sizeof(machine->cluster_options), format, arguments);
    va_end(arguments);
    machine->role = role;
    (void)pthread_cond_broadcast(&services[host].changed);
}

void machine_configure(int host, enum role role, unsigned listed)
{
    const struct machine *machine = &machines[host];
    /* Without --join, an id must be a position in --cluster. */
    const bool is_beyond_list =
        config.membership == CONFIG_BY_IDS && machine->id > (uint64_t)__builtin_popcount(listed);
    const char *join = machine->joins || is_beyond_list ? "--join" : "";

    switch (config.membership) {
    case CONFIG_BY_IDS:
        machine_install(host, role, "--id %" PRIu64 " %s --cluster %s", machine->id, join,
                        numbered_urls(host, listed).text);
        break;
    case CONFIG_BY_NAMES:
    case CONFIG_BY_FLAG:
        machine_install(host, role, "%s --name db%d %s --initial-cluster %s",
                        config.is_automatic ? "--auto-membership" : "", machine->name, join,
                        machine_named_urls(listed).text);
        break;
    case CONFIG_BY_FILE:
        lists_deliver(host);
        machine_install(host, role,
                        "--auto-membership --name db%d %s --initial-cluster %s "
                        "--advertise-peer-urls %s",
                        machine->name, join, machine->list_file, machine_peer_url(host).text);
        break;
    }
}

void machine_await_start(int host, unsigned starts, uint64_t limit_ms)
{
    const uint64_t end_ms = task_now_ms() + limit_ms;

    (void)pthread_mutex_lock(&lock);
    while (machines[host].starts == starts &&
           task_wait_until(&services[host].started, &lock, end_ms)) {
    }
    (void)pthread_mutex_unlock(&lock);
}

void machine_erase(int host)
{
    machines[host].role = ROLE_UNUSED;
    machine_hold(host, HOLD_OFF);
    task_note(MONITOR_ERASED "%d", host);
    machines[host].is_old = false;
    check_that(files_remove_tree(machines[host].dir), "cannot remove %s", machines[host].dir);
    machine_release(host, HOLD_OFF);
}

void machine_hold(int host, enum hold hold)
{
    struct service *service = &services[host];
    const bool is_drain = hold == HOLD_STOPPED && config.membership == CONFIG_BY_FILE;
    bool was_stopped;

    (void)pthread_mutex_lock(&lock);
    if (!is_drain && host <= HOST_LAST_MEMBER) {
        step_note_fault(true);
    }
    was_stopped = service->was_stopped;
    service->was_stopped |= hold != HOLD_PAUSED;
    if (service->holds[hold]++ == 0) {
        if (hold == HOLD_PAUSED) {
            sim_control(SIM_PAUSE_HOST, host, 1, 0);
        } else if (hold != HOLD_STOPPED) {
            sim_control(hold == HOLD_OFF ? SIM_POWER_OFF : SIM_KILL_HOST, host, 0, 0);
        } else if (machines[host].pid != 0 && !was_stopped) {
            machines[host].drained_ms = is_drain ? task_now_ms() : 0;
            (void)kill(machines[host].pid, SIGTERM); /* A second one would kill the workers. */
        }
    }
    (void)pthread_mutex_unlock(&lock);
}

void machine_release(int host, enum hold hold)
{
    (void)pthread_mutex_lock(&lock);
    /* The time limit of a graceful stop can end during a pause. */
    if (hold == HOLD_PAUSED && services[host].was_stopped && machines[host].pid != 0) {
        monitor_allow(HOST_BIT(host), SYMPTOM_DEATH);
        monitor_forbid(HOST_BIT(host), SYMPTOM_DEATH);
    }
    if (--services[host].holds[hold] == 0 && (hold == HOLD_PAUSED || hold == HOLD_OFF)) {
        sim_control(hold == HOLD_OFF ? SIM_POWER_ON : SIM_PAUSE_HOST, host, 0, 0);
    } else if (services[host].holds[HOLD_STOPPED] == 0 && machines[host].drained_ms != 0) {
        step_note_fault(true);
        sim_control(SIM_KILL_HOST, host, 0, 0);
    }
    if (host <= HOST_LAST_MEMBER) {
        step_note_fault(false);
    }
    (void)pthread_mutex_unlock(&lock);
    (void)pthread_cond_broadcast(&services[host].changed);
}

void machine_restart(unsigned hosts, enum hold hold)
{
    FOR_EACH_HOST(host, hosts) {
        machine_hold(host, hold);
    }
    FOR_EACH_HOST(host, hosts) {
        machine_release(host, hold);
    }
}

void machine_start_cluster(void)
{
    static const char key[] = "8f3b1c7d52e9a6403d7e1fb2c58a94e60b7d3f21a9c4e8570f6d2b3a1c9e7458\n";
    const unsigned initial = HOST_BIT(config.nodes + 1) - HOST_BIT(1);

    (void)umask(077);
    files_write(CONFIG_KEY_FILE, key, strlen(key));
    check_that(mkdir(CONFIG_BACKUP_DIR, 0700) == 0, "cannot create " CONFIG_BACKUP_DIR);
    for (int host = 1; host < HOSTS; host++) {
        struct machine *machine = &machines[host];

        machine->role = ROLE_UNUSED;
        machine->backends = config.backends[host];
        machine->id = (uint64_t)host;
        machine->name = host;
        machine->peer_port = CONFIG_PEER_PORT;
        files_path(machine->list_file, sizeof(machine->list_file), SIM_ROOT "/%d.list", host);
        files_path(machine->dir, sizeof(machine->dir), SIM_ROOT "/disk%d/node", host);
        files_path(machine->memory_dir, sizeof(machine->memory_dir), SIM_ROOT "/memory%d", host);
        files_path(machine->config_file, sizeof(machine->config_file), SIM_ROOT "/%d.ini", host);
        files_write(machine->config_file, "\n", 1);
        (void)task_start(manage, machine);
    }
    lists_declare(initial, NULL);
    FOR_EACH_HOST(host, initial) {
        machines[host].is_old = config.starts_old && (config.new_hosts & HOST_BIT(host)) == 0;
        machine_configure(host, ROLE_VOTER, initial);
    }
}
