/*
 * The kernel queues a signal for a stopped thread, and delivers it when the thread next runs. Only
 * SIGKILL and SIGSTOP would act outside the schedule, so the simulator carries them out itself.
 */
#include "tests/simulator/machine/signals.h"

#include "tests/simulator/machine/process.h"

/* A process that sends one of these to itself has crashed, as in abort(). */
#define CRASH_SIGNALS                                                                      \
    (SIGNAL_BIT(SIGABRT) | SIGNAL_BIT(SIGSEGV) | SIGNAL_BIT(SIGBUS) | SIGNAL_BIT(SIGILL) | \
     SIGNAL_BIT(SIGFPE) | SIGNAL_BIT(SIGSYS) | SIGNAL_BIT(SIGTRAP))

/* Sends a signal to the process `target`, or to the group -target. */
static long send_signal(struct thread *sender, pid_t target, int signo)
{
    long result = CALL_PASS;

    if (signo <= 0 || signo >= NSIG) {
        return CALL_PASS;
    }
    if (signo == SIGTSTP || signo == SIGTTIN || signo == SIGTTOU) {
        thread_reject(sender, "signal", signo);
    }
    if (target == 1 || target == -1) {
        thread_reject(sender, "a signal to pid", target);
    }
    FOR_EACH_THREAD(thread) {
        struct process *process = thread->process;

        if (!thread->is_first || target != (target > 0 ? process->pid : -getpgid(process->pid))) {
            continue;
        }
        if (signo == SIGKILL || signo == SIGSTOP) {
            process_signal(process, signo);
            result = 0;
            continue;
        }
        process->is_stopped &= signo != SIGCONT;
        process->sent_signals |=
            SIGNAL_BIT(signo) & ~(process == sender->process ? CRASH_SIGNALS : 0);
        process_notify(process);
    }
    return result;
}

long signals_kill(struct thread *thread)
{
    const pid_t target = (pid_t)thread->call.args[0];

    return send_signal(thread, target == 0 ? -getpgid(thread->tid) : target,
                       (int)thread->call.args[1]);
}

long signals_kill_thread(struct thread *thread)
{
    return send_signal(thread, (pid_t)thread->call.args[0], (int)thread->call.args[2]);
}

long signals_kill_pidfd(struct thread *thread)
{
    char text[256];
    pid_t pid;

    if (!read_text(PATH("/proc/self/fdinfo/%d", thread_call_fd(thread)), text, sizeof(text))) {
        return -EBADF;
    }
    pid = (pid_t)field_of(text, "Pid:", 10);
    return pid > 0 ? send_signal(thread, pid, (int)thread->call.args[1]) : CALL_PASS;
}

long signals_suspend(struct thread *thread)
{
    const long mask_address = thread->call.number == SYS_pause ? 0 : thread->call.args[0];

    return thread_is_interrupted(thread, mask_address) ? CALL_PASS : CALL_WAIT;
}

long signals_wait(struct thread *thread)
{
    const long *args = thread->call.args;
    struct timespec timeout;
    uint64_t wanted;

    thread_read(thread, args[0], &wanted, sizeof(wanted));
    if ((thread_pending_signals(thread) & wanted) != 0) {
        return CALL_PASS;
    }
    if (thread_is_interrupted(thread, 0)) {
        return -EINTR;
    }
    if (args[2] != 0) {
        thread_read(thread, args[2], &timeout, sizeof(timeout));
        thread_set_timeout(thread, timespec_ns(timeout));
    }
    return thread_has_timed_out(thread) ? -EAGAIN : CALL_WAIT;
}
