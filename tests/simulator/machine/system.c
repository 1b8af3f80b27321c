/*
 * Every host has two cores and 8 GiB of memory, whatever the real machine has.
 */
#include "tests/simulator/machine/system.h"

#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/sysinfo.h>
#include <sys/utsname.h>

#include "tests/simulator/machine/process.h"

#define RANDOM_DIR "/proc/sys/kernel/random/"
#define TICK_NS    (10 * MS)

long system_fill_random(const struct thread *thread, long address, size_t bytes)
{
    uint8_t data[16 * PAGE_BYTES];

    bytes = MIN(bytes, sizeof(data));
    random_fill(data, bytes);
    thread_write(thread, address, data, bytes);
    return bytes;
}

long system_random(struct thread *thread)
{
    return system_fill_random(thread, thread->call.args[0], thread->call.args[1]);
}

static void format_uuid(uint64_t seed, char dst[PATH_BYTES])
{
    const uint64_t high = test_random(&seed);
    const uint64_t low = test_random(&seed);

    format_path(dst, "%08lx-%04lx-4%03lx-8%03lx-%012lx\n", high >> 32, high >> 16 & 0xffff,
                high & 0xfff, low & 0xfff, low >> 16);
}

bool system_file_text(const struct thread *thread, const char *path, char dst[PATH_BYTES])
{
    const pid_t pid = (pid_t)field_of(path, "/proc/", 10);

    if (strcmp(path, RANDOM_DIR "boot_id") == 0) {
        format_uuid(hosts[thread->process->host].boot_id, dst);
        return true;
    }
    if (strcmp(path, RANDOM_DIR "uuid") == 0) {
        format_uuid(random_between(0, INT64_MAX), dst);
        return true;
    }
    FOR_EACH_THREAD(other) {
        const struct process *process = other->process;

        /* In the real file, every traced process looks stopped. */
        if (other->tid == pid && strcmp(path, PATH("/proc/%d/stat", pid)) == 0) {
            format_path(dst, "%d (%s) %c %d %d %d 0 -1 0 0 0 0 0 %ld 0\n", pid, thread_name(other),
                        process->is_stopped ? 'T' : 'S', process->parent, getpgid(pid), getsid(pid),
                        process->cpu_ns / TICK_NS);
            return true;
        }
    }
    return false;
}

long system_describe(struct thread *thread)
{
    static const struct sysinfo memory = {.totalram = 8, .freeram = 4, .mem_unit = 1 << 30};
    static const struct rusage usage;
    static const uint64_t cores = 0x3;
    static const unsigned core = 0;
    struct utsname names = {.sysname = "Linux", .release = "6.1.0", .machine = "x86_64"};
    const long *args = thread->call.args;

    switch (thread->call.number) {
    case SYS_uname:
        (void)snprintf(names.nodename, sizeof(names.nodename), "host%d", thread->process->host);
        thread_write(thread, args[0], &names, sizeof(names));
        return 0;
    case SYS_sysinfo:
        thread_write(thread, args[0], &memory, sizeof(memory));
        return 0;
    case SYS_getcpu:
        thread_write(thread, args[0], &core, sizeof(core));
        thread_write(thread, args[1], &core, sizeof(core));
        return 0;
    case SYS_sched_getaffinity:
        thread_write(thread, args[2], &cores, sizeof(cores));
        return sizeof(cores);
    default:
        thread_write(thread, args[1], &usage, sizeof(usage));
        return 0;
    }
}

long system_prctl(struct thread *thread)
{
    switch ((int)thread->call.args[0]) {
    case PR_SET_PDEATHSIG:
        /* The kernel would kill the children concurrently. */
        thread->process->parent_death_signal = (int)thread->call.args[1];
        return 0;
    case PR_GET_PDEATHSIG:
        thread_write(thread, thread->call.args[1], &thread->process->parent_death_signal,
                     sizeof(int));
        return 0;
    case PR_CAPBSET_READ:
        return -EINVAL;
    case PR_SET_VMA:
    case PR_SET_DUMPABLE:
    case PR_SET_TIMERSLACK:
    case PR_SET_THP_DISABLE:
        return 0;
    case PR_SET_CHILD_SUBREAPER:
    case PR_SET_NAME:
    case PR_GET_NAME:
    case PR_SET_NO_NEW_PRIVS:
        return CALL_PASS;
    default:
        thread_reject(thread, "prctl", thread->call.args[0]);
    }
}

long system_execute(struct thread *thread)
{
    if (thread->process->thread_count > 1) {
        thread_reject(thread, "exec with a thread count of", thread->process->thread_count);
    }
    return CALL_PASS;
}

long system_exit_thread(struct thread *thread)
{
    if (thread->is_first && thread->process->thread_count > 1) {
        thread_reject(thread, "the early exit of main thread", thread->tid);
    }
    return CALL_PASS;
}
