/*
 * Validates a command, and passes it to the modules that it affects.
 */
#include "tests/simulator/machine/commands.h"

#include "tests/simulator/machine/disk.h"
#include "tests/simulator/machine/network.h"
#include "tests/simulator/machine/process.h"
#include "tests/simulator/machine/tcp.h"
#include "tests/simulator/machine/timers.h"

#define DAY_US      (86400 * SEC / US)
#define STEP_MAX_US (20 * 365 * DAY_US)

/* The valid arguments. Host 0 runs the scenario, so it cannot fail, and it keeps the true time. */
static const struct limits {
    int host_min;
    int64_t a_min;
    int64_t a_max;
    int64_t b_max;
} limits[] = {
    [SIM_ENTER_HOST] = {0, 0, 0, 0},
    [SIM_KILL_HOST] = {1, 0, 0, 0},
    [SIM_PAUSE_HOST] = {1, 0, 1, 0},
    [SIM_POWER_OFF] = {1, 0, 0, 0},
    [SIM_POWER_ON] = {1, 0, 0, 0},
    [SIM_JITTER] = {1, 0, 100, DAY_US},
    [SIM_HOLD_PROCESS] = {1, 0, INT_MAX, DAY_US},
    [SIM_LINK_LOSS] = {0, 0, SIM_HOSTS - 1, 100},
    [SIM_LINK_MTU] = {0, 0, SIM_HOSTS - 1, INT_MAX},
    [SIM_LINK_DELAY] = {0, 0, SIM_HOSTS - 1, DAY_US},
    [SIM_LINK_RESET] = {0, 0, SIM_HOSTS - 1, 0},
    [SIM_DISK_DELAY] = {0, 0, DAY_US, 0},
    [SIM_DISK_FULL] = {0, 0, 1, DISK_BYTES},
    [SIM_DISK_READ_ERRORS] = {0, 0, 100, UINT64_MAX >> CHAR_BIT},
    [SIM_DISK_WRITE_ERRORS] = {0, 0, 100, UINT64_MAX >> CHAR_BIT},
    [SIM_CLOCK_DRIFT] = {1, 1 - MILLION, MILLION, 0},
    [SIM_CLOCK_STEP] = {1, -STEP_MAX_US, STEP_MAX_US, 0},
    [SIM_AWAIT_DIRECTORY_SYNC] = {0, 0, (1 << SIM_HOSTS) - 1, DAY_US},
};

void commands_report_directory_sync(int host)
{
    FOR_EACH_THREAD(thread) {
        struct syscall *call = &thread->call;

        if (thread->is_waiting && call->number == SIM_CONTROL_CALL &&
            (call->args[2] >> host & 1) != 0) {
            call->args[1] = host;
            thread->is_waiting = false;
        }
    }
}

static void hold_process(int host, pid_t pid, int64_t span_ns)
{
    FOR_EACH_THREAD(thread) {
        if (thread->process->pid == pid && thread->process->host == host) {
            thread->held_until_ns = MAX(thread->held_until_ns, shared->now_ns + span_ns);
        }
    }
}

static long perform(struct thread *thread, enum sim_command command, int host, int64_t a, int64_t b)
{
    switch (command) {
    case SIM_ENTER_HOST:
        thread->process->host = host;
        /* The power can fail between the fork and this command. */
        if (hosts[host].is_off) {
            process_signal(thread->process, SIGKILL);
        }
        break;
    case SIM_KILL_HOST:
        process_kill_host(host);
        break;
    case SIM_PAUSE_HOST:
        hosts[host].is_paused = a != 0;
        tcp_refresh();
        break;
    case SIM_POWER_OFF:
        if (!hosts[host].is_off) {
            hosts[host].is_off = true;
            process_kill_host(host);
            tcp_power_off(host);
            disk_power_off(disk_of_host(host));
        }
        break;
    case SIM_POWER_ON:
        if (hosts[host].is_off) {
            host_boot(host);
            disk_power_on(disk_of_host(host));
        }
        break;
    case SIM_JITTER:
        hosts[host].jitter_percent = a;
        hosts[host].jitter_max_ns = b * US;
        break;
    case SIM_HOLD_PROCESS:
        hold_process(host, (pid_t)a, b * US);
        break;
    case SIM_LINK_LOSS:
        network_link(host, (int)a)->loss_percent = b;
        break;
    case SIM_LINK_MTU:
        network_link(host, (int)a)->mtu_bytes = (size_t)b;
        break;
    case SIM_LINK_DELAY:
        network_link(host, (int)a)->delay_ns = b * US;
        break;
    case SIM_LINK_RESET:
        tcp_reset(host, (int)a);
        break;
    case SIM_DISK_DELAY:
        disk_faults(disk_of_host(host))->delay_ns = a * US;
        break;
    case SIM_DISK_FULL:
        disk_set_free(disk_of_host(host), a != 0 ? b : DISK_BYTES);
        break;
    case SIM_DISK_READ_ERRORS:
        disk_faults(disk_of_host(host))->reads = (struct disk_errors){a, b};
        break;
    case SIM_DISK_WRITE_ERRORS:
        disk_faults(disk_of_host(host))->writes = (struct disk_errors){a, b};
        break;
    case SIM_CLOCK_DRIFT:
        timers_adjust_clock(host, a, 0);
        break;
    case SIM_CLOCK_STEP:
        timers_adjust_clock(host, hosts[host].clock.drift_ppm, a * US);
        break;
    case SIM_AWAIT_DIRECTORY_SYNC:
        thread_set_timeout(thread, b * US);
        return host != 0 || thread_has_timed_out(thread) ? host : CALL_WAIT;
    }
    return 0;
}

long commands_serve(struct thread *thread)
{
    const size_t command = thread->call.args[0];
    const long host = thread->call.args[1];
    const int64_t a = thread->call.args[2];
    const int64_t b = thread->call.args[3];

    if (command >= COUNT(limits) || host < limits[command].host_min || host >= SIM_HOSTS ||
        a < limits[command].a_min || a > limits[command].a_max || b < 0 ||
        b > limits[command].b_max) {
        fail("invalid command: sim_control(%zu, %ld, %ld, %ld)", command, host, a, b);
    }
    return perform(thread, (enum sim_command)command, (int)host, a, b);
}
