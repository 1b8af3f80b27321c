/*
 * What each system call does in the simulation. A handler either emulates the call (finish_call),
 * makes the thread wait (it is called again afterwards), or returns to let the kernel perform it.
 */
#include "sim.h"

#include <linux/filter.h>
#include <linux/futex.h>
#include <linux/seccomp.h>
#include <sys/file.h>
#include <sys/prctl.h>
#include <sys/ptrace.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/statfs.h>
#include <sys/sysinfo.h>
#include <sys/time.h>
#include <sys/uio.h>
#include <sys/wait.h>

#define COUNT(array) (sizeof(array) / sizeof((array)[0]))

/* These never block and depend on nothing outside the simulation, so they are not trapped. */
static const int untrapped[] = {
    SYS_epoll_ctl, SYS_mmap,   SYS_mprotect, SYS_munmap, SYS_brk,          SYS_madvise,
    SYS_close,     SYS_gettid, SYS_getpid,   SYS_prctl,  SYS_rt_sigaction, SYS_rt_sigprocmask,
    SYS_lseek,     SYS_pread64, SYS_rt_sigreturn,
};

void install_filter(void)
{
    enum { n = COUNT(untrapped) };
    struct sock_filter code[n + 5] = {
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, args[5])),
        BPF_JUMP(BPF_JMP | BPF_JEQ, NO_TRAP, n + 2, 0),
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
    };
    const struct sock_fprog program = {COUNT(code), code};

    for (size_t i = 0; i < n; i++) {
        code[i + 3] = (struct sock_filter)BPF_JUMP(BPF_JMP | BPF_JEQ, untrapped[i], n - i, 0);
    }
    code[n + 3] = (struct sock_filter)BPF_STMT(BPF_RET, SECCOMP_RET_TRACE);
    code[n + 4] = (struct sock_filter)BPF_STMT(BPF_RET, SECCOMP_RET_ALLOW);
    prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0);
    if (syscall(SYS_seccomp, SECCOMP_SET_MODE_FILTER, SECCOMP_FILTER_FLAG_SPEC_ALLOW, &program)) {
        _exit(126);
    }
}

static void reply(struct thread *t, uint64_t address, const void *data, size_t bytes, long result)
{
    poke(t, address, data, bytes);
    finish_call(t, result);
}

/* Converts a timespec in the thread's memory to virtual time. */
static uint64_t deadline_of(struct thread *t, uint64_t address, bool is_absolute, clockid_t id)
{
    struct timespec time;
    uint64_t ns;

    if (address == 0 || peek(t, address, &time, sizeof(time)) == 0 || time.tv_sec > 1LL << 33) {
        return NEVER;
    }
    ns = time.tv_sec * SEC + time.tv_nsec;
    return !is_absolute ? NOW + ns : ns > clock_origin(id) ? ns - clock_origin(id) : 0;
}

static uint64_t deadline_in_ms(int ms)
{
    return ms < 0 ? NEVER : NOW + ms * MS;
}

/* Returns true if the kernel can now perform the call without blocking. */
static bool await_fds(struct thread *t, const struct pollfd *fds, size_t count, uint64_t deadline)
{
    if (t->wake == WAKE_NONE) {
        t->deadline = deadline;
    }
    for (size_t i = 0; i < count; i++) {
        if (fds[i].fd >= 0) {
            t->fds[t->fd_count++] = (struct pollfd){borrow(t, fds[i].fd), fds[i].events, 0};
        }
    }
    if (poll(t->fds, t->fd_count, 0) > 0) {
        wake(t, WAKE_READY);
        return true;
    }
    if (t->wake == WAKE_SIGNAL || t->deadline <= NOW) {
        finish_call(t, t->wake == WAKE_SIGNAL ? -EINTR : 0);
        wake(t, WAKE_TIMEOUT);
    } else {
        t->wait = WAIT_FDS;
    }
    return false;
}

static void serve_poll(struct thread *t, uint64_t deadline)
{
    struct pollfd fds[WAIT_FDS_MAX];
    const size_t count = t->regs.rsi;

    if (count > WAIT_FDS_MAX) {
        die("poll() of %zu descriptors", count);
    }
    peek(t, t->regs.rdi, fds, count * sizeof(fds[0]));
    if (!await_fds(t, fds, count, deadline) && t->wait == RUNNABLE) {
        for (size_t i = 0; i < count; i++) {
            fds[i].revents = 0;
        }
        poke(t, t->regs.rdi, fds, count * sizeof(fds[0]));
    }
}

/* For a read or write that may be on a blocking descriptor. Returns true if it can go ahead. */
static bool await_transfer(struct thread *t, int flags, short event)
{
    struct timeval limit = {0};
    uint64_t ns;

    if (flags & O_NONBLOCK) {
        return true;
    }
    if (t->wake == WAKE_NONE) {
        const int fd = borrow(t, t->regs.rdi);

        getsockopt(fd, SOL_SOCKET, event == POLLIN ? SO_RCVTIMEO : SO_SNDTIMEO, &limit,
                   &(socklen_t){sizeof(limit)});
        close(fd);
    }
    ns = limit.tv_sec * SEC + limit.tv_usec * US;
    t->wake = t->wake == WAKE_SIGNAL ? WAKE_READY : t->wake; /* As with SA_RESTART. */
    if (await_fds(t, &(struct pollfd){t->regs.rdi, event, 0}, 1, ns == 0 ? NEVER : NOW + ns)) {
        return true;
    }
    if (t->wait == RUNNABLE) {
        finish_call(t, -EAGAIN);
    }
    return false;
}

static void serve_read(struct thread *t, int message_flags)
{
    const int fd = borrow(t, t->regs.rdi);
    const int flags = fcntl(fd, F_GETFL);

    close(fd);
    await_transfer(t, message_flags & MSG_DONTWAIT ? O_NONBLOCK : flags, POLLIN);
}

/* Makes the call take the time of a disk sync. Returns true once that time has passed. */
static bool await_disk(struct thread *t)
{
    const bool is_slow = NOW < world.nodes[t->node].slow_disk_until;

    if (t->wake == WAKE_NONE) {
        t->wait = WAIT_TIME;
        t->deadline = NOW + random_between(200 * US, is_slow ? 2 * SEC : 2 * MS);
    }
    return t->wait == RUNNABLE;
}

static void serve_sync(struct thread *t)
{
    if (await_disk(t)) {
        const int fd = borrow(t, t->regs.rdi);

        disk_synced(t->node, fd);
        close(fd);
    }
}

/* Adds written bytes to the hash, and follows the logs. */
static void observe_output(struct thread *t, struct iovec part)
{
    static char data[65536];
    const size_t bytes = peek(t, (uint64_t)part.iov_base, data,
                              part.iov_len < sizeof(data) ? part.iov_len : sizeof(data) - 1);

    hash_bytes(world.shared, data, bytes);
    if ((t->regs.rdi == STDOUT_FILENO || t->regs.rdi == STDERR_FILENO) && bytes > 0) {
        data[bytes - (data[bytes - 1] == '\n')] = '\0';
        for (char *line = strtok(data, "\n"); line != NULL; line = strtok(NULL, "\n")) {
            log_line(t, line);
        }
    }
}

static void serve_write(struct thread *t, const struct iovec *parts, size_t count, int64_t offset,
                        int message_flags)
{
    const int fd = borrow(t, t->regs.rdi);
    const int flags = fcntl(fd, F_GETFL) | (message_flags & MSG_DONTWAIT ? O_NONBLOCK : 0);
    size_t bytes = 0;

    if (fd >= 0 && (flags & O_DSYNC ? await_disk(t) : await_transfer(t, flags, POLLOUT))) {
        for (size_t i = 0; i < count; i++) {
            observe_output(t, parts[i]);
            bytes += parts[i].iov_len;
        }
        if (!(flags & O_DSYNC) || world.disk_lies) {
            disk_before_write(t->node, fd, offset, bytes);
        }
    }
    close(fd);
}

static void serve_vector(struct thread *t, uint64_t address, size_t count, int64_t offset,
                         int flags)
{
    static struct iovec parts[1024];

    count = count < COUNT(parts) ? count : COUNT(parts);
    peek(t, address, parts, count * sizeof(parts[0]));
    serve_write(t, parts, count, offset, flags);
}

static long wake_futex(struct thread *t, long limit)
{
    long woken = 0;

    for (; woken < limit; woken++) {
        struct thread *first = NULL;

        FOR_THREADS (u) {
            if (u->wait == WAIT_FUTEX && u->pid == t->pid && u->regs.rdi == t->regs.rdi &&
                (first == NULL || u->futex_turn < first->futex_turn)) {
                first = u;
            }
        }
        if (first == NULL) {
            break;
        }
        wake(first, WAKE_READY);
    }
    if (!(t->regs.rsi & FUTEX_PRIVATE_FLAG)) {
        wake_changed_futexes();
    }
    return woken;
}

static void serve_futex(struct thread *t)
{
    const struct user_regs_struct *r = &t->regs;
    const int op = r->rsi & FUTEX_CMD_MASK;
    uint32_t value;

    if (op == FUTEX_WAKE || op == FUTEX_WAKE_BITSET) {
        finish_call(t, wake_futex(t, (int)r->rdx));
    } else if (op != FUTEX_WAIT && op != FUTEX_WAIT_BITSET) {
        die("futex operation %d is not simulated", op);
    } else if (t->wake != WAKE_NONE) {
        finish_call(t, t->wake == WAKE_TIMEOUT ? -ETIMEDOUT : t->wake == WAKE_SIGNAL ? -EINTR : 0);
    } else if (peek(t, r->rdi, &value, 4) != 4 || value != (uint32_t)r->rdx) {
        finish_call(t, -EAGAIN);
    } else {
        t->wait = WAIT_FUTEX;
        t->futex_turn = world.traps;
        t->deadline = deadline_of(t, r->r10, op == FUTEX_WAIT_BITSET,
                                  r->rsi & FUTEX_CLOCK_REALTIME ? CLOCK_REALTIME : CLOCK_MONOTONIC);
    }
}

static void serve_sleep(struct thread *t, uint64_t deadline)
{
    if (t->wake == WAKE_NONE) {
        t->wait = WAIT_TIME;
        t->deadline = deadline;
    } else {
        finish_call(t, 0);
    }
}

static void serve_random(struct thread *t)
{
    uint8_t bytes[256];
    const size_t count = t->regs.rsi < sizeof(bytes) ? t->regs.rsi : sizeof(bytes);

    random_fill(bytes, count);
    reply(t, t->regs.rdi, bytes, count, count);
}

/* Makes the thread open a new file with the given content instead. */
static void open_substitute(struct thread *t, const void *content, size_t bytes)
{
    static const char path[] = ROOT "/substitute";
    struct user_regs_struct changed = t->regs;
    int fd;

    unlink(path);
    fd = open(path, O_WRONLY | O_CREAT, 0644);
    (void)!write(fd, content, bytes);
    close(fd);
    changed.rsi = t->regs.rsp - 512; /* Below the red zone. */
    poke(t, changed.rsi, path, sizeof(path));
    run_call(t, &changed);
}

static bool starts_with(const char *text, const char *prefix)
{
    return strncmp(text, prefix, strlen(prefix)) == 0;
}

/* Hides what /proc and /sys tell about the real machine. A traced worker would look frozen. */
static void serve_open(struct thread *t)
{
    char path[64] = "", text[4096];

    peek(t, t->regs.rsi, path, sizeof(path) - 1);
    if (strcmp(path, "/dev/urandom") == 0 || strcmp(path, "/dev/random") == 0) {
        random_fill(text, sizeof(text));
        open_substitute(t, text, sizeof(text));
    } else if (starts_with(path, "/proc/sys/kernel/random/")) {
        const uint64_t id = strstr(path, "boot_id") ? world.nodes[t->node].boots
                                                    : random_between(0, 1ULL << 47);

        open_substitute(t, text, sprintf(text, "%08x-0000-4000-8000-%012lx\n", t->node, id));
    } else if (starts_with(path, "/sys/") ||
               (starts_with(path, "/proc/") && !starts_with(path, "/proc/self/exe") &&
                strstr(path, "/fd/") == NULL)) {
        finish_call(t, -ENOENT);
    }
}

/* Removes the real times, and renumbers devices and inodes in the order of their first use. */
static void serve_stat(struct thread *t, uint64_t address)
{
    static struct { dev_t dev; ino_t ino; } seen[65536];
    static size_t seen_count;
    const struct timespec origin = {clock_origin(CLOCK_REALTIME) / SEC, 0};
    size_t file = 0, device = 0;
    struct stat st;

    if (run_call(t, NULL) != 0) {
        return;
    }
    peek(t, address, &st, sizeof(st));
    while (file < seen_count && (seen[file].dev != st.st_dev || seen[file].ino != st.st_ino)) {
        file++;
    }
    if (file == seen_count && seen_count++ == COUNT(seen)) {
        die("too many files");
    }
    seen[file].dev = st.st_dev;
    seen[file].ino = st.st_ino;
    while (seen[device].dev != st.st_dev) {
        device++;
    }
    st.st_dev = device + 1;
    st.st_ino = file + 1;
    st.st_atim = st.st_mtim = st.st_ctim = origin;
    poke(t, address, &st, sizeof(st));
}

static void serve_signal(struct thread *t, pid_t pid, int signo)
{
    if (signo == SIGKILL && pid > 0) {
        finish_call(t, 0);
        kill_process(pid);
    } else if (signo == SIGSTOP || signo == SIGCONT) {
        FOR_THREADS (u) {
            if (u->pid == pid) {
                u->paused_until = signo == SIGSTOP ? NEVER : 0;
            }
        }
        finish_call(t, 0);
    } else if (pid <= 0) {
        die("signal %d to %d is not simulated", signo, pid);
    } else if (signo != 0 && pid != t->pid) {
        FOR_THREADS (u) {
            u->was_aborted |= u->tid == pid;
        }
        run_call(t, NULL);
        interrupt_process(pid);
    }
}

static pid_t pid_of_pidfd(struct thread *t)
{
    char line[128];
    pid_t pid = -1;
    FILE *info;

    sprintf(line, "/proc/%d/fdinfo/%d", t->pid, (int)t->regs.rdi);
    if ((info = fopen(line, "r")) != NULL) {
        while (fgets(line, sizeof(line), info) != NULL && sscanf(line, "Pid: %d", &pid) != 1) {
        }
        fclose(info);
    }
    return pid;
}

static void set_alarm(struct thread *t, uint64_t ns)
{
    FOR_THREADS (u) {
        if (u->tid == t->pid) {
            u->alarm_at = ns == 0 ? NEVER : NOW + ns;
        }
    }
    finish_call(t, 0);
}

/* Runs the non-blocking form of a call, and tries again later if the result is `busy`. */
static void serve_by_polling(struct thread *t, const struct user_regs_struct *changed, long busy)
{
    if (run_call(t, changed) == busy) {
        repeat_call(t, MS);
    }
}

void serve_call(struct thread *t)
{
    struct user_regs_struct r = t->regs;
    const struct iovec buffer = {(void *)r.rsi, r.rdx};
    const uint64_t wall = clock_origin(CLOCK_REALTIME) + NOW;
    struct itimerval timer;
    struct msghdr message;
    uint64_t ns;
    pid_t pid;

    switch (r.orig_rax) {
    case SIM_CONTROL_CALL:
        return serve_control(t);
    /* Waiting */
    case SYS_epoll_wait:
    case SYS_epoll_pwait:
        if ((int)r.r10 != 0) {
            await_fds(t, &(struct pollfd){r.rdi, POLLIN, 0}, 1, deadline_in_ms(r.r10));
        }
        return;
    case SYS_poll:
        return serve_poll(t, deadline_in_ms(r.rdx));
    case SYS_ppoll:
        return serve_poll(t, deadline_of(t, r.rdx, false, 0));
    case SYS_futex:
        return serve_futex(t);
    case SYS_nanosleep:
        return serve_sleep(t, deadline_of(t, r.rdi, false, 0));
    case SYS_clock_nanosleep:
        return serve_sleep(t, deadline_of(t, r.rdx, r.rsi & TIMER_ABSTIME, r.rdi));
    case SYS_sched_yield:
        return serve_sleep(t, NOW + 10 * US);
    case SYS_wait4:
        r.rdx |= WNOHANG;
        return serve_by_polling(t, &r, t->regs.rdx & WNOHANG ? INT64_MIN : 0);
    case SYS_flock:
        r.rsi |= LOCK_NB;
        return serve_by_polling(t, &r, t->regs.rsi & LOCK_NB ? INT64_MIN : -EAGAIN);
    case SYS_fcntl:
        if (r.rsi == F_SETLKW || r.rsi == F_OFD_SETLKW) {
            r.rsi = r.rsi == F_SETLKW ? F_SETLK : F_OFD_SETLK;
            serve_by_polling(t, &r, -EAGAIN);
        }
        return;

    /* Input and output */
    case SYS_read:
    case SYS_readv:
    case SYS_accept:
    case SYS_accept4:
        return serve_read(t, 0);
    case SYS_recvfrom:
        return serve_read(t, r.r10);
    case SYS_recvmsg:
        return serve_read(t, r.rdx);
    case SYS_write:
        return serve_write(t, &buffer, 1, -1, 0);
    case SYS_pwrite64:
        return serve_write(t, &buffer, 1, r.r10, 0);
    case SYS_sendto:
        return serve_write(t, &buffer, 1, -1, r.r10);
    case SYS_writev:
        return serve_vector(t, r.rsi, r.rdx, -1, 0);
    case SYS_pwritev:
        return serve_vector(t, r.rsi, r.rdx, r.r10, 0);
    case SYS_sendmsg:
        peek(t, r.rsi, &message, sizeof(message));
        return serve_vector(t, (uint64_t)message.msg_iov, message.msg_iovlen, -1, r.rdx);
    case SYS_fsync:
    case SYS_fdatasync:
        return serve_sync(t);
    case SYS_socket:
    case SYS_bind:
    case SYS_connect:
    case SYS_getsockname:
    case SYS_getpeername:
    case SYS_getsockopt:
    case SYS_setsockopt:
    case SYS_ioctl:
        return net_serve_call(t);

    /* Time */
    case SYS_clock_gettime:
        ns = r.rdi == CLOCK_THREAD_CPUTIME_ID || r.rdi == CLOCK_PROCESS_CPUTIME_ID
                 ? t->cpu_ns
                 : clock_origin(r.rdi) + NOW;
        return reply(t, r.rsi, &(struct timespec){ns / SEC, ns % SEC}, 16, 0);
    case SYS_gettimeofday:
        return reply(t, r.rdi, &(struct timeval){wall / SEC, wall % SEC / US}, 16, 0);
    case SYS_time:
        return reply(t, r.rdi, &(time_t){wall / SEC}, 8, wall / SEC);
    case SYS_clock_getres:
        return reply(t, r.rsi, &(struct timespec){0, 1}, 16, 0);
    case SYS_alarm:
        return set_alarm(t, r.rdi * SEC);
    case SYS_setitimer:
        peek(t, r.rsi, &timer, sizeof(timer));
        return set_alarm(t, timer.it_value.tv_sec * SEC + timer.it_value.tv_usec * US);

    /* The machine */
    case SYS_getrandom:
        return serve_random(t);
    case SYS_openat:
        return serve_open(t);
    case SYS_fstat:
    case SYS_stat:
    case SYS_lstat:
        return serve_stat(t, r.rsi);
    case SYS_newfstatat:
        return serve_stat(t, r.rdx);
    case SYS_statfs:
    case SYS_fstatfs:
        if (run_call(t, NULL) == 0) {
            poke(t, r.rsi + offsetof(struct statfs, f_fsid), &(uint64_t){0}, 8);
        }
        return;
    case SYS_getrusage:
        return reply(t, r.rsi, &(struct rusage){0}, sizeof(struct rusage), 0);
    case SYS_sysinfo:
        return reply(t, r.rdi, &(struct sysinfo){.totalram = 8, .freeram = 4, .mem_unit = 1 << 30},
                     sizeof(struct sysinfo), 0);
    case SYS_sched_getaffinity:
        return reply(t, r.rdx, &(uint64_t){3}, 8, 8);
    case SYS_getcpu:
        poke(t, r.rsi, &(unsigned){0}, 4);
        return reply(t, r.rdi, &(unsigned){0}, 4, 0);
    case SYS_getpriority:
        return finish_call(t, 20);
    case SYS_setpriority:
        return finish_call(t, 0);
    case SYS_rseq: /* It would reveal the core. The callers of all four have a fallback. */
    case SYS_statx:
    case SYS_io_uring_setup:
    case SYS_clone3:
        return finish_call(t, -ENOSYS);

    /* Processes */
    case SYS_vfork:
        r.orig_rax = SYS_fork;
        t->regs = r;
        return (void)ptrace(PTRACE_SETREGS, t->tid, 0, &r);
    case SYS_kill:
        return serve_signal(t, r.rdi, r.rsi);
    case SYS_tgkill:
        return serve_signal(t, r.rdi, r.rdx);
    case SYS_pidfd_send_signal:
        return (pid = pid_of_pidfd(t)) > 0 ? serve_signal(t, pid, r.rsi) : (void)0;

    case SYS_timerfd_settime:
    case SYS_timer_settime:
    case SYS_select:
    case SYS_pselect6:
    case SYS_epoll_pwait2:
    case SYS_pause:
    case SYS_waitid:
    case SYS_rt_sigsuspend:
    case SYS_rt_sigtimedwait:
        die("system call %lld is not simulated", r.orig_rax);
    }
}
