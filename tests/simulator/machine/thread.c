/*
 * Inspects and changes a stopped thread through ptrace and /proc.
 */
#include "tests/simulator/machine/thread.h"

#include <sys/ptrace.h>
#include <sys/uio.h>
#include <sys/wait.h>

#define SYSCALL_STOP (SIGTRAP | 0x80)
#define IGNORED_BY_DEFAULT \
    (SIGNAL_BIT(SIGCHLD) | SIGNAL_BIT(SIGCONT) | SIGNAL_BIT(SIGURG) | SIGNAL_BIT(SIGWINCH))

void thread_reject(const struct thread *thread, const char *what, long number)
{
    fail("%s %ld (%#lx) is not simulated; it was used by %s (pid %d) on host %d", what, number,
         number, thread_name(thread), thread->process->pid, thread->process->host);
}

const char *thread_name(const struct thread *thread)
{
    static char name[32];

    REQUIRE(read_text(PATH("/proc/%d/comm", thread->tid), name, sizeof(name)));
    name[strcspn(name, "\n")] = '\0';
    return name;
}

void thread_read(const struct thread *thread, long address, void *dst, size_t bytes)
{
    const struct iovec here = {dst, bytes};
    const struct iovec there = {(void *)address, bytes};

    if (process_vm_readv(thread->tid, &here, 1, &there, 1, 0) != (ssize_t)bytes) {
        thread_reject(thread, "an invalid address in system call", thread->call.number);
    }
}

bool thread_read_string(const struct thread *thread, long address, char dst[PATH_BYTES])
{
    for (size_t at = 0, bytes; at < PATH_BYTES; at += bytes) {
        bytes = MIN(PATH_BYTES - at, PAGE_BYTES - (address + at) % PAGE_BYTES);
        thread_read(thread, address + at, dst + at, bytes);
        if (memchr(dst + at, '\0', bytes) != NULL) {
            return true;
        }
    }
    dst[PATH_BYTES - 1] = '\0';
    return false;
}

void thread_write(const struct thread *thread, long address, const void *src, size_t bytes)
{
    const struct iovec here = {(void *)src, bytes};
    const struct iovec there = {(void *)address, bytes};

    if (address != 0 && process_vm_writev(thread->tid, &here, 1, &there, 1, 0) != (ssize_t)bytes) {
        thread_reject(thread, "an invalid address in system call", thread->call.number);
    }
}

int process_copy_fd(const struct process *process, long fd)
{
    const int copy = (int)syscall(SYS_pidfd_getfd, process->pidfd, fd, 0);

    REQUIRE(copy >= 0 || errno == EBADF);
    return copy;
}

/* ---- the current call ---- */

int thread_call_fd(struct thread *thread)
{
    if (thread->call.fd < 0) {
        thread->call.fd = process_copy_fd(thread->process, thread->call.args[0]);
    }
    return thread->call.fd;
}

void thread_begin_call(struct thread *thread)
{
    struct user_regs_struct *regs = &thread->regs;

    REQUIRE(ptrace(PTRACE_GETREGS, thread->tid, NULL, regs) == 0);
    thread->is_in_call = true;
    thread->call = (struct syscall){
        .number = regs->orig_rax,
        .args = {regs->rdi, regs->rsi, regs->rdx, regs->r10, regs->r8, regs->r9},
        .deadline = NO_DEADLINE,
        .fd = -1,
    };
}

long thread_perform(struct thread *thread)
{
    struct user_regs_struct regs;
    int status;

    REQUIRE(!thread->call.was_performed);
    thread->call.was_performed = true;
    shared->running_tid = thread->tid;
    REQUIRE(ptrace(PTRACE_SYSCALL, thread->tid, NULL, NULL) == 0);
    REQUIRE(waitpid(thread->tid, &status, __WALL) > 0 && status >> 8 == SYSCALL_STOP);
    shared->running_tid = 0;
    REQUIRE(ptrace(PTRACE_GETREGS, thread->tid, NULL, &regs) == 0);
    return regs.rax;
}

long thread_perform_as(struct thread *thread, const struct syscall *call)
{
    struct user_regs_struct regs = thread->regs;

    regs.orig_rax = call->number;
    regs.rdi = call->args[0];
    regs.rsi = call->args[1];
    regs.rdx = call->args[2];
    regs.r10 = call->args[3];
    regs.r8 = call->args[4];
    regs.r9 = call->args[5];
    REQUIRE(ptrace(PTRACE_SETREGS, thread->tid, NULL, &regs) == 0);
    return thread_perform(thread);
}

void thread_end_call(struct thread *thread, long result)
{
    struct syscall *call = &thread->call;

    for (size_t i = 0; i < call->fd_count; i++) {
        if (call->are_fds_watched) {
            events_control(EPOLL_CTL_DEL, call->fds[i].fd, 0, NULL);
        }
        REQUIRE(call->fds[i].fd < 0 || close(call->fds[i].fd) == 0);
    }
    REQUIRE(call->fd < 0 || close(call->fd) == 0);
    free(call->fds);
    if (result != CALL_PASS) {
        thread->regs.rax = result == CALL_REPEAT ? call->number : result;
        thread->regs.rip -= result == CALL_REPEAT ? SYSCALL_BYTES : 0;
        thread->regs.orig_rax = call->was_performed ? call->number : -1; /* -1 skips the call. */
        REQUIRE(ptrace(PTRACE_SETREGS, thread->tid, NULL, &thread->regs) == 0);
    }
    *call = (struct syscall){.number = call->number, .deadline = NO_DEADLINE, .fd = -1};
    thread->is_in_call = false;
}

void thread_set_timeout(struct thread *thread, int64_t span_ns)
{
    if (!thread->call.has_waited) {
        thread->call.deadline = deadline_after(thread->process->host, span_ns);
    }
}

bool thread_has_timed_out(const struct thread *thread)
{
    return thread->call.deadline.due_ns <= shared->now_ns;
}

/* Returns the signals that the descriptor accepts if it is a signalfd, or else 0. */
static uint64_t signalfd_mask(int fd)
{
    char text[256];

    REQUIRE(read_text(PATH("/proc/self/fdinfo/%d", fd), text, sizeof(text)));
    return field_of(text, "sigmask:", 16);
}

int thread_poll(struct thread *thread, struct pollfd *fds, size_t count)
{
    const uint64_t pending = thread_pending_signals(thread);
    struct syscall *call = &thread->call;
    int ready = 0;

    if (call->fds == NULL) {
        call->fds = reallocate(NULL, count * sizeof(*fds));
        call->fd_count = count;
        for (size_t i = 0; i < count; i++) {
            call->fds[i] =
                (struct pollfd){process_copy_fd(thread->process, fds[i].fd), fds[i].events, 0};
        }
    }
    REQUIRE(count == call->fd_count && poll(call->fds, count, 0) >= 0);
    for (size_t i = 0; i < count; i++) {
        const int copy = call->fds[i].fd;

        fds[i].revents = copy < 0 && fds[i].fd >= 0 ? POLLNVAL : call->fds[i].revents;
        /* A signalfd shows the signals of whoever polls it, so its copy is never ready. */
        if (pending != 0 && copy >= 0 && (signalfd_mask(copy) & pending) != 0) {
            fds[i].revents = fds[i].events & POLLIN;
        }
        ready += fds[i].revents != 0;
    }
    return ready;
}

static void on_epoll_ready(void *ctx, uint32_t events)
{
    struct thread *thread = ctx;

    (void)events;
    thread->loop.ready_round = events_round();
    thread->is_waiting &= !thread->call.awaits_epoll;
}

bool thread_poll_epoll(struct thread *thread)
{
    struct event_loop *loop = &thread->loop;
    const int number = (int)thread->call.args[0];

    if (loop->fd < 0 || loop->number != number) {
        thread_forget_epoll(thread);
        *loop = (struct event_loop){number, process_copy_fd(thread->process, number),
                                    .handler = {on_epoll_ready, thread, 0}};
        events_control(EPOLL_CTL_ADD, loop->fd, EPOLLIN, &loop->handler);
    }
    thread->call.awaits_epoll = true;
    /* No thread has run between the last dispatch and the end of a wait. */
    return loop->fd < 0 || (thread->call.has_waited && loop->ready_round == events_round());
}

void thread_forget_epoll(struct thread *thread)
{
    events_control(EPOLL_CTL_DEL, thread->loop.fd, 0, NULL);
    REQUIRE(thread->loop.fd < 0 || close(thread->loop.fd) == 0);
    thread->loop.fd = -1;
}

static void on_fd_ready(void *ctx, uint32_t events)
{
    struct thread *thread = ctx;

    (void)events;
    thread->is_waiting = false;
}

void thread_wait(struct thread *thread)
{
    struct syscall *call = &thread->call;

    thread->fds_handler = (struct event_handler){on_fd_ready, thread, 0};
    for (size_t i = 0; !call->are_fds_watched && i < call->fd_count; i++) {
        events_control(EPOLL_CTL_ADD, call->fds[i].fd, call->fds[i].events, &thread->fds_handler);
    }
    call->are_fds_watched = call->fd_count > 0;
    thread->is_waiting = call->has_waited = true;
}

/* ---- signals ---- */

struct signal_sets {
    uint64_t pending;
    uint64_t blocked;
    uint64_t ignored; /* The kernel queues even these for a traced thread. */
};

static struct signal_sets read_signals(struct thread *thread)
{
    struct signal_sets sets = {0};
    char text[PAGE_BYTES];

    if (thread->may_have_signal) {
        REQUIRE(read_text(PATH("/proc/%d/status", thread->tid), text, sizeof(text)));
        sets.pending = field_of(text, "SigPnd:", 16) | field_of(text, "ShdPnd:", 16);
        sets.blocked = field_of(text, "SigBlk:", 16);
        sets.ignored =
            field_of(text, "SigIgn:", 16) | (IGNORED_BY_DEFAULT & ~field_of(text, "SigCgt:", 16));
        thread->may_have_signal = sets.pending != 0;
    }
    return sets;
}

uint64_t thread_pending_signals(struct thread *thread)
{
    return read_signals(thread).pending;
}

bool thread_is_interrupted(struct thread *thread, long mask_address)
{
    struct signal_sets sets = read_signals(thread);

    if (mask_address != 0) {
        thread_read(thread, mask_address, &sets.blocked, sizeof(sets.blocked));
    }
    return (sets.pending & ~sets.blocked & ~sets.ignored) != 0;
}
