/* Threads, ptrace, and the choice of what runs next. */
#include "sim.h"

#include <elf.h>
#include <linux/futex.h>
#include <sys/personality.h>
#include <sys/ptrace.h>
#include <sys/uio.h>
#include <sys/wait.h>

#define SLICE_MAX    32 /* A thread is preempted after at most this many calls. */
#define SYSCALL_STOP (SIGTRAP | 0x80)
#define TRACE_OPTIONS                                                                          \
    (PTRACE_O_TRACESECCOMP | PTRACE_O_TRACECLONE | PTRACE_O_TRACEFORK | PTRACE_O_TRACEEXEC | \
     PTRACE_O_TRACESYSGOOD | PTRACE_O_EXITKILL)

size_t peek(const struct thread *t, uint64_t address, void *dst, size_t bytes)
{
    const struct iovec here = {dst, bytes}, there = {(void *)address, bytes};
    const ssize_t done = process_vm_readv(t->tid, &here, 1, &there, 1, 0);

    return done < 0 ? 0 : (size_t)done;
}

void poke(const struct thread *t, uint64_t address, const void *src, size_t bytes)
{
    const struct iovec here = {(void *)src, bytes}, there = {(void *)address, bytes};

    if (address != 0 && process_vm_writev(t->tid, &here, 1, &there, 1, 0) != (ssize_t)bytes) {
        die("cannot write to thread %d", t->tid);
    }
}

/* Returns our own copy of one of the thread's descriptors, or -1. */
int borrow(const struct thread *t, int fd)
{
    return (int)syscall(SYS_pidfd_getfd, t->pidfd, fd, 0);
}

static struct thread *add_thread(pid_t tid, pid_t pid, pid_t parent, int node)
{
    struct thread *t = calloc(1, sizeof(*t));

    if (t == NULL || world.thread_count == THREADS_MAX) {
        die("too many threads");
    }
    *t = (struct thread){.tid = tid, .pid = pid, .parent = parent, .node = node,
                         .pidfd = (int)syscall(SYS_pidfd_open, pid, 0), .alarm_at = NEVER};
    return world.threads[world.thread_count++] = t;
}

void wake(struct thread *t, enum wake why)
{
    while (t->fd_count > 0) {
        close(t->fds[--t->fd_count].fd);
    }
    t->wait = RUNNABLE;
    t->wake = why;
}

/* Covers wake-ups by the kernel (thread exit, robust mutexes) and those between processes. */
void wake_changed_futexes(void)
{
    FOR_THREADS (t) {
        uint32_t value;

        if (t->wait == WAIT_FUTEX && !(t->regs.rsi & FUTEX_PRIVATE_FLAG) &&
            peek(t, t->regs.rdi, &value, 4) == 4 && value != (uint32_t)t->regs.rdx) {
            wake(t, WAKE_READY);
        }
    }
}

/* A signal is pending for the process. Its first thread takes it, if it is waiting. */
void interrupt_process(pid_t pid)
{
    FOR_THREADS (t) {
        if (t->tid == pid && t->is_in_call && (t->wait == WAIT_FDS || t->wait == WAIT_FUTEX)) {
            wake(t, WAKE_SIGNAL);
        }
    }
}

static void record_death(pid_t tid, int status)
{
    FOR_THREADS (t) {
        if (t->tid != tid) {
            continue;
        }
        wake(t, WAKE_NONE);
        close(t->pidfd);
        t->is_dead = true;
        if (tid == world.client) {
            world.client_status = WIFEXITED(status) ? WEXITSTATUS(status) : 128;
        } else if (tid == t->pid && WIFSIGNALED(status) && WTERMSIG(status) != SIGKILL &&
                   !t->was_aborted) {
            note(t->node, "FAIL: process %d died of signal %d", tid, WTERMSIG(status));
            world.crashes++;
        }
    }
}

/* Waits until a dying process is completely gone, so that its death is one atomic step. */
static void reap_process(pid_t pid, pid_t parent)
{
    for (bool is_left = true; is_left;) {
        int status;

        is_left = false;
        FOR_THREADS (t) {
            is_left |= t->pid == pid;
        }
        if (is_left) {
            const pid_t tid = waitpid(-1, &status, __WALL);

            record_death(tid, status);
        }
    }
    FOR_THREADS (t) {
        if (t->parent == pid && t->node != CLIENT) {
            kill_process(t->pid); /* The kernel is doing so already (PR_SET_PDEATHSIG). */
        }
    }
    wake_changed_futexes();
    interrupt_process(parent);
}

void kill_process(pid_t pid)
{
    FOR_THREADS (t) {
        if (t->tid == pid) {
            kill(pid, SIGKILL);
            reap_process(pid, t->parent);
        }
    }
}

/* Hides the vDSO from a new program, and replaces the random bytes that the kernel gave it. */
static void prepare_program(struct thread *t)
{
    uint64_t word, entry[2], at;
    uint8_t bytes[16];

    ptrace(PTRACE_GETREGS, t->tid, 0, &t->regs);
    at = t->regs.rsp + 8;
    for (int ends = 0; ends < 2; at += 8) { /* Skip argv and envp. */
        peek(t, at, &word, 8);
        ends += word == 0;
    }
    for (; peek(t, at, entry, 16) == 16 && entry[0] != AT_NULL; at += 16) {
        if (entry[0] == AT_SYSINFO_EHDR) {
            poke(t, at, (uint64_t[2]){AT_IGNORE, 0}, 16);
        } else if (entry[0] == AT_RANDOM) {
            random_fill(bytes, sizeof(bytes));
            poke(t, entry[1], bytes, sizeof(bytes));
        }
    }
}

/* RDTSC and RDTSCP raise SIGSEGV (PR_SET_TSC). Returns false if the signal has another cause. */
static bool emulate_rdtsc(struct thread *t)
{
    uint8_t code[3] = {0};

    ptrace(PTRACE_GETREGS, t->tid, 0, &t->regs);
    peek(t, t->regs.rip, code, sizeof(code));
    if (memcmp(code, "\x0f\x01\xf9", 3) == 0) {
        t->regs.rcx = 0;
        t->regs.rip++;
    } else if (memcmp(code, "\x0f\x31", 2) != 0) {
        return false;
    }
    t->regs.rip += 2;
    NOW += CLOCK_READ_NS;
    t->regs.rax = (uint32_t)NOW;
    t->regs.rdx = NOW >> 32;
    ptrace(PTRACE_SETREGS, t->tid, 0, &t->regs);
    return true;
}

pid_t spawn(int node, char *const argv[], char *const envp[])
{
    const pid_t pid = fork();
    int status;

    if (pid == 0) {
        const int null = open("/dev/null", O_RDWR);

        for (int fd = 0; fd < 3; fd++) {
            dup2(null, fd);
        }
        close_range(3, ~0U, 0);
        for (int signo = 1; signo < NSIG; signo++) {
            signal(signo, SIG_DFL);
        }
        personality(ADDR_NO_RANDOMIZE);
        ptrace(PTRACE_TRACEME, 0, 0, 0);
        raise(SIGSTOP);
        install_filter();
        execve(argv[0], argv, envp);
        _exit(127);
    }
    waitpid(pid, &status, 0);
    ptrace(PTRACE_SETOPTIONS, pid, 0, TRACE_OPTIONS);
    while (status >> 16 != PTRACE_EVENT_EXEC) {
        ptrace(PTRACE_CONT, pid, 0, 0);
        if (waitpid(pid, &status, 0) != pid || !WIFSTOPPED(status)) {
            die("cannot execute %s", argv[0]);
        }
    }
    prepare_program(add_thread(pid, pid, 1, node));
    return pid;
}

/* Skips the current call, which returns `result`. */
void finish_call(struct thread *t, long result)
{
    t->regs.orig_rax = -1;
    t->regs.rax = result;
    ptrace(PTRACE_SETREGS, t->tid, 0, &t->regs);
}

/* Lets the kernel perform the current call, with other arguments if `changed` is set. */
long run_call(struct thread *t, const struct user_regs_struct *changed)
{
    int status;

    if (changed != NULL) {
        ptrace(PTRACE_SETREGS, t->tid, 0, changed);
    }
    ptrace(PTRACE_SYSCALL, t->tid, 0, 0);
    if (waitpid(t->tid, &status, __WALL) < 0 || status >> 8 != SYSCALL_STOP) {
        die("call %lld of thread %d ended with status %#x", t->regs.orig_rax, t->tid, status);
    }
    t->regs.rax = ptrace(PTRACE_PEEKUSER, t->tid, offsetof(struct user, regs.rax), 0);
    if (changed != NULL) {
        ptrace(PTRACE_SETREGS, t->tid, 0, &t->regs);
    }
    return (long)t->regs.rax;
}

/* After run_call(): makes the thread issue the same call again later. */
void repeat_call(struct thread *t, uint64_t after)
{
    t->regs.rip -= 2;
    t->regs.rax = t->regs.orig_rax;
    ptrace(PTRACE_SETREGS, t->tid, 0, &t->regs);
    t->is_in_call = false;
    t->wait = WAIT_TIME;
    t->deadline = NOW + after;
}

static void adopt_child(struct thread *t, bool is_thread)
{
    unsigned long tid;
    int status;

    ptrace(PTRACE_GETEVENTMSG, t->tid, 0, &tid);
    waitpid((pid_t)tid, &status, __WALL); /* Fails if an earlier wait saw its first stop. */
    add_thread((pid_t)tid, is_thread ? t->pid : (pid_t)tid, is_thread ? t->parent : t->pid,
               t->node);
}

static void enter_call(struct thread *t)
{
    const struct user_regs_struct *r = &t->regs;

    ptrace(PTRACE_GETREGS, t->tid, 0, &t->regs);
    t->is_in_call = true;
    t->wake = WAKE_NONE;
    t->cpu_ns += CALL_NS;
    world.traps++;
    count_call(world.shared);
    /* All registers count, even unused ones: a difference between two runs shows up early. */
    hash_bytes(world.shared, (uint64_t[]){NOW, t->tid}, 16);
    hash_bytes(world.shared, r, offsetof(struct user_regs_struct, cs));
    if (world.trace != NULL) {
        fprintf(world.trace, "%lu n%d %d call %lld(%llx %llx %llx %llx %llx %llx) at %llx %016lx\n",
                NOW, t->node, t->tid, r->orig_rax, r->rdi, r->rsi, r->rdx, r->r10, r->r8, r->r9,
                r->rip, world.shared->hash);
    }
}

/* Runs the thread until its next trapped system call, or until it dies. */
static void run_thread(struct thread *t)
{
    const bool ends_thread = t->is_in_call && t->regs.orig_rax == SYS_exit;
    bool may_die = t->is_in_call && t->regs.orig_rax == SYS_exit_group;

    for (int signo = 0, status;;) {
        pid_t tid;

        ptrace(PTRACE_CONT, t->tid, 0, signo);
        /* The death of a first thread is only reported after the others have been reaped. */
        while ((tid = waitpid(may_die ? -1 : t->tid, &status, __WALL)) != t->tid) {
            if (tid < 0) {
                die("lost thread %d", t->tid);
            } else if (!WIFSTOPPED(status)) {
                record_death(tid, status);
            }
        }
        signo = 0;
        if (!WIFSTOPPED(status)) {
            record_death(tid, status);
            return ends_thread ? wake_changed_futexes() : reap_process(t->pid, t->parent);
        }
        switch (status >> 16) {
        case PTRACE_EVENT_SECCOMP:
            return enter_call(t);
        case PTRACE_EVENT_CLONE:
        case PTRACE_EVENT_FORK:
            adopt_child(t, status >> 16 == PTRACE_EVENT_CLONE);
            break;
        case PTRACE_EVENT_EXEC:
            prepare_program(t);
            break;
        default:
            if (WSTOPSIG(status) != SIGSEGV || !emulate_rdtsc(t)) {
                signo = WSTOPSIG(status);
                may_die = true;
            }
        }
    }
}

static void forget_dead_threads(void)
{
    int kept = 0;

    for (int i = 0; i < world.thread_count; i++) {
        if (world.threads[i]->is_dead) {
            free(world.threads[i]);
        } else {
            world.threads[kept++] = world.threads[i];
        }
    }
    world.thread_count = kept;
}

/* Asks the kernel, in one call, which waiting threads have a ready descriptor. */
static void poll_waiters(void)
{
    static struct pollfd fds[THREADS_MAX * WAIT_FDS_MAX + 1];
    static struct thread *owners[THREADS_MAX * WAIT_FDS_MAX + 1];
    int count = 1;

    fds[0] = (struct pollfd){.fd = net_fd(), .events = POLLIN};
    FOR_THREADS (t) {
        for (int i = 0; i < t->fd_count; i++) {
            owners[count] = t;
            fds[count++] = t->fds[i];
        }
    }
    while (poll(fds, count, 0) < 0) {
    }
    for (int i = 1; i < count; i++) {
        if (fds[i].revents != 0) {
            wake(owners[i], WAKE_READY);
        }
    }
    if (fds[0].revents != 0) {
        net_collect();
    }
}

static void lower(uint64_t *time, uint64_t other)
{
    *time = other < *time ? other : *time;
}

/* Returns a thread that can run, or advances the clock and returns NULL. */
static struct thread *choose_thread(void)
{
    struct thread *ready[THREADS_MAX];
    uint64_t next = NEVER;
    int count = 0;

    forget_dead_threads();
    net_deliver();
    poll_waiters();
    FOR_THREADS (t) {
        if (t->alarm_at <= NOW) {
            t->alarm_at = NEVER;
            kill(t->pid, SIGALRM);
            interrupt_process(t->pid);
        }
        if (t->wait != RUNNABLE && t->deadline <= NOW) {
            wake(t, WAKE_TIMEOUT);
        }
        if (t->wait == RUNNABLE && t->paused_until <= NOW) {
            ready[count++] = t;
        }
        lower(&next, t->wait == RUNNABLE ? t->paused_until : t->deadline);
        lower(&next, t->alarm_at);
    }
    if (count > 0) {
        return ready[random_between(0, count - 1)];
    }
    lower(&next, net_deliver());
    NOW = next > NOW ? next : NOW;
    return NULL;
}

void run_world(uint64_t limit)
{
    while (world.client_status < 0 && NOW < limit) {
        struct thread *t = choose_thread();

        if (t == NULL) {
            continue;
        }
        world.switches++;
        world.shared->slice = random_between(1, SLICE_MAX);
        world.shared->has_bytes_in_flight = net_has_bytes_from(t->node);
        while (!t->is_dead && world.shared->slice > 0) {
            if (t->is_in_call) {
                serve_call(t);
            }
            if (t->is_dead || t->wait != RUNNABLE) {
                break;
            }
            run_thread(t);
        }
    }
}
