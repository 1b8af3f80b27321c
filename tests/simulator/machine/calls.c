/*
 * Decides what each system call does in the simulation.
 */
#include "tests/simulator/machine/calls.h"

#include <linux/audit.h>
#include <linux/seccomp.h>
#include <stddef.h>
#include <sys/mman.h>

#include "tests/simulator/machine/commands.h"
#include "tests/simulator/machine/files.h"
#include "tests/simulator/machine/io.h"
#include "tests/simulator/machine/signals.h"
#include "tests/simulator/machine/sockets.h"
#include "tests/simulator/machine/system.h"
#include "tests/simulator/machine/timers.h"
#include "tests/simulator/machine/waits.h"

struct rule {
    const char *name;
    bool is_untrapped;
    long (*handler)(struct thread *thread);
    long result; /* If there is no handler. */
};

/* clang-format off */
/* The call never blocks, and depends on nothing outside the simulation. */
#define KERNEL(call)          [SYS_##call] = {#call, .is_untrapped = true}
#define FIXED(call, value)    [SYS_##call] = {#call, .result = (value)}
#define SERVE(call, function) [SYS_##call] = {#call, .handler = (function)}

static const struct rule rules[] = {
    [SIM_CONTROL_CALL] = {"sim_control", .handler = commands_serve},

    /* Memory */
    KERNEL(brk), KERNEL(munmap), KERNEL(mremap), KERNEL(mprotect), KERNEL(madvise),
    KERNEL(memfd_create), KERNEL(membarrier),
    FIXED(mlock, 0), FIXED(mlock2, 0), FIXED(munlock, 0),
    SERVE(mmap, files_map),
    SERVE(msync, files_sync_mapping),

    /* Processes */
    KERNEL(getpid), KERNEL(gettid), KERNEL(getppid), KERNEL(getpgrp), KERNEL(getpgid),
    KERNEL(setpgid), KERNEL(getsid), KERNEL(setsid), KERNEL(pidfd_open), KERNEL(prlimit64),
    KERNEL(getuid), KERNEL(geteuid), KERNEL(getgid), KERNEL(getegid), KERNEL(capget),
    KERNEL(capset), KERNEL(arch_prctl), KERNEL(set_tid_address), KERNEL(set_robust_list),
    KERNEL(setfsuid), KERNEL(setfsgid), KERNEL(getresuid), KERNEL(getresgid),
    FIXED(clone, CALL_PASS), FIXED(fork, CALL_PASS), FIXED(vfork, CALL_PASS),
    FIXED(exit_group, CALL_PASS), FIXED(getgroups, 0),
    SERVE(execve, system_execute), SERVE(execveat, system_execute),
    SERVE(exit, system_exit_thread),
    SERVE(prctl, system_prctl),
    SERVE(wait4, waits_child), SERVE(waitid, waits_child),

    /* Scheduling */
    FIXED(getpriority, 20), FIXED(setpriority, 0), FIXED(ioprio_set, 0),
    FIXED(sched_getscheduler, 0), FIXED(sched_setscheduler, 0), FIXED(sched_setaffinity, 0),
    KERNEL(sched_getparam), KERNEL(sched_get_priority_min), KERNEL(sched_get_priority_max),
    SERVE(sched_yield, waits_yield),
    SERVE(futex, waits_futex),

    /* Signals */
    KERNEL(rt_sigaction), KERNEL(rt_sigprocmask), KERNEL(rt_sigreturn), KERNEL(rt_sigpending),
    KERNEL(sigaltstack), KERNEL(signalfd4),
    SERVE(kill, signals_kill),
    SERVE(tgkill, signals_kill_thread),
    SERVE(pidfd_send_signal, signals_kill_pidfd),
    SERVE(pause, signals_suspend), SERVE(rt_sigsuspend, signals_suspend),
    SERVE(rt_sigtimedwait, signals_wait),

    /* Time */
    SERVE(clock_gettime, timers_read_clock), SERVE(clock_getres, timers_read_clock),
    SERVE(gettimeofday, timers_read_date), SERVE(time, timers_read_date),
    SERVE(nanosleep, waits_sleep), SERVE(clock_nanosleep, waits_sleep),
    SERVE(alarm, timers_set_alarm), SERVE(setitimer, timers_set_alarm),
    SERVE(timerfd_create, timers_create_fd),
    SERVE(timerfd_settime, timers_set_fd),

    /* Descriptors */
    KERNEL(close), KERNEL(close_range), KERNEL(dup), KERNEL(dup2), KERNEL(dup3), KERNEL(lseek),
    KERNEL(pipe), KERNEL(pipe2), KERNEL(eventfd2), KERNEL(epoll_ctl),
    SERVE(epoll_create, waits_create_epoll), SERVE(epoll_create1, waits_create_epoll),
    SERVE(epoll_wait, waits_epoll), SERVE(epoll_pwait, waits_epoll),
    SERVE(poll, waits_poll), SERVE(ppoll, waits_poll),
    SERVE(select, waits_select), SERVE(pselect6, waits_select),
    SERVE(fcntl, waits_fcntl),
    SERVE(flock, waits_flock),
    SERVE(ioctl, io_control),
    SERVE(read, io_read), SERVE(readv, io_read), SERVE(pread64, io_read), SERVE(preadv, io_read),
    SERVE(recvfrom, io_read), SERVE(recvmsg, io_read),
    SERVE(write, io_write), SERVE(writev, io_write), SERVE(pwrite64, io_write),
    SERVE(pwritev, io_write), SERVE(sendto, io_write), SERVE(sendmsg, io_write),
    SERVE(sendfile, io_copy), SERVE(copy_file_range, io_copy),

    /* Sockets */
    KERNEL(socketpair), KERNEL(listen), KERNEL(shutdown),
    SERVE(socket, sockets_create),
    SERVE(bind, sockets_bind),
    SERVE(connect, sockets_connect),
    SERVE(accept, sockets_accept), SERVE(accept4, sockets_accept),
    SERVE(getsockname, sockets_get_name), SERVE(getpeername, sockets_get_name),
    SERVE(getsockopt, sockets_get_option),
    SERVE(setsockopt, sockets_set_option),

    /* Files */
    KERNEL(getcwd), KERNEL(chdir), KERNEL(fchdir), KERNEL(umask), KERNEL(getdents64),
    KERNEL(access), KERNEL(faccessat), KERNEL(faccessat2), KERNEL(readlink), KERNEL(readlinkat),
    KERNEL(chmod), KERNEL(fchmod), KERNEL(fchmodat),
    KERNEL(chown), KERNEL(lchown), KERNEL(fchown), KERNEL(fchownat), KERNEL(utimensat),
    FIXED(readahead, 0), FIXED(sync_file_range, 0), /* This makes nothing durable. */
    SERVE(openat, files_open),
    SERVE(stat, files_stat), SERVE(lstat, files_stat), SERVE(fstat, files_stat),
    SERVE(newfstatat, files_stat),
    SERVE(statfs, files_statfs), SERVE(fstatfs, files_statfs),
    SERVE(mkdir, files_add_name), SERVE(mkdirat, files_add_name),
    SERVE(link, files_add_name), SERVE(linkat, files_add_name),
    SERVE(symlink, files_add_name), SERVE(symlinkat, files_add_name),
    SERVE(unlink, files_remove), SERVE(unlinkat, files_remove), SERVE(rmdir, files_remove),
    SERVE(rename, files_rename), SERVE(renameat, files_rename), SERVE(renameat2, files_rename),
    SERVE(truncate, files_resize), SERVE(ftruncate, files_resize), SERVE(fallocate, files_resize),
    SERVE(fsync, files_sync), SERVE(fdatasync, files_sync), SERVE(syncfs, files_sync),
    SERVE(fadvise64, files_advise),

    /* The machine */
    SERVE(getrandom, system_random),
    SERVE(uname, system_describe), SERVE(sysinfo, system_describe), SERVE(getcpu, system_describe),
    SERVE(sched_getaffinity, system_describe), SERVE(getrusage, system_describe),

    /* The simulated kernel lacks these, and their callers do without them. */
    FIXED(rseq, -ENOSYS), FIXED(clone3, -ENOSYS), FIXED(statx, -ENOSYS),
    FIXED(timer_create, -ENOSYS), FIXED(io_uring_setup, -ENOSYS),
    FIXED(seccomp, -ENOSYS), FIXED(landlock_create_ruleset, -ENOSYS),
    FIXED(getxattr, -ENOTSUP), FIXED(lgetxattr, -ENOTSUP), FIXED(fgetxattr, -ENOTSUP),
    FIXED(listxattr, -ENOTSUP), FIXED(llistxattr, -ENOTSUP), FIXED(flistxattr, -ENOTSUP),
    FIXED(setxattr, -ENOTSUP), FIXED(fsetxattr, -ENOTSUP), FIXED(removexattr, -ENOTSUP),
};
/* clang-format on */

#define LOAD(field, offset) \
    BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, field) + (offset))
#define SKIP_UNLESS(value, count) BPF_JUMP(BPF_JMP | BPF_JEQ, (value), 0, (count))
#define RETURN(action)            BPF_STMT(BPF_RET, SECCOMP_RET_##action)

static bool is_known(long number)
{
    return (size_t)number < COUNT(rules) && rules[number].name != NULL;
}

const struct sock_fprog *calls_filter(void)
{
    static const struct sock_filter start[] = {
        LOAD(arch, 0),
        BPF_JUMP(BPF_JMP | BPF_JEQ, AUDIT_ARCH_X86_64, 1, 0),
        RETURN(TRAP),
        /* Allow the calls from the shim's gate. */
        LOAD(instruction_pointer, sizeof(uint32_t)),
        SKIP_UNLESS(0, 4),
        LOAD(instruction_pointer, 0),
        BPF_STMT(BPF_ALU | BPF_AND, ~(PAGE_BYTES - 1)),
        SKIP_UNLESS(SHARED_ADDRESS, 1),
        RETURN(ALLOW),
        /* Private mappings are frequent, and cannot change a file. */
        LOAD(nr, 0),
        SKIP_UNLESS(SYS_mmap, 4),
        LOAD(args[3], 0),
        BPF_JUMP(BPF_JMP | BPF_JSET, MAP_SHARED, 0, 1),
        RETURN(TRACE),
        RETURN(ALLOW),
        /* So are the commands of fcntl() before F_SETLKW, which cannot block. */
        SKIP_UNLESS(SYS_fcntl, 4),
        LOAD(args[1], 0),
        BPF_JUMP(BPF_JMP | BPF_JGE, F_SETLKW, 0, 1),
        RETURN(TRACE),
        RETURN(ALLOW),
    };
    static struct sock_filter code[BPF_MAXINSNS];
    static struct sock_fprog filter = {.filter = code};

    memcpy(code, start, sizeof(start));
    filter.len = COUNT(start);
    for (unsigned number = 0; number < COUNT(rules); number++) {
        if (rules[number].is_untrapped) {
            code[filter.len++] = (struct sock_filter)SKIP_UNLESS(number, 1);
            code[filter.len++] = (struct sock_filter)RETURN(ALLOW);
        } else if (is_known(number) && rules[number].handler == NULL && rules[number].result <= 0 &&
                   rules[number].result != CALL_PASS) {
            code[filter.len++] = (struct sock_filter)SKIP_UNLESS(number, 1);
            code[filter.len++] =
                (struct sock_filter)RETURN(ERRNO | (unsigned)-rules[number].result);
        }
    }
    code[filter.len++] = (struct sock_filter)RETURN(TRACE);
    return &filter;
}

const char *calls_name(long number)
{
    return is_known(number) ? rules[number].name : "unknown";
}

long calls_serve(struct thread *thread)
{
    const long number = thread->call.number;

    if (!is_known(number)) {
        thread_reject(thread, "system call", number);
    }
    return rules[number].handler != NULL ? rules[number].handler(thread) : rules[number].result;
}
