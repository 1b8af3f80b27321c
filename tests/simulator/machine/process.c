/*
 * Follows the ptrace events of all threads. The kernel creates and destroys threads concurrently
 * with the simulator, so each such change is awaited in full before anything else runs.
 */
#include "tests/simulator/machine/process.h"

#include <elf.h>
#include <linux/futex.h>
#include <linux/seccomp.h>
#include <sys/personality.h>
#include <sys/prctl.h>
#include <sys/ptrace.h>
#include <sys/wait.h>

#define TRACE_OPTIONS                                                                         \
    (PTRACE_O_TRACESECCOMP | PTRACE_O_TRACECLONE | PTRACE_O_TRACEFORK | PTRACE_O_TRACEVFORK | \
     PTRACE_O_TRACEEXEC | PTRACE_O_TRACESYSGOOD | PTRACE_O_EXITKILL)

/* Every program must inherit the first two, which keep it from using RDRAND and RDSEED. */
enum {
    REQUIRED_VARIABLES = 2
};
static const char *environment[] = {
    "LD_PRELOAD=" SHIM_FILE,
    "OPENSSL_ia32cap=~0x4000000000000000:~0x40000",
    "PATH=" SIM_BIN_DIR ":/usr/bin:/bin",
    "TMPDIR=" PRIVATE_DIR "/tmp",
    "TZ=UTC",
    NULL,
};

static struct thread *threads;
static bool has_dead_threads;

struct thread *thread_first(void)
{
    return threads;
}

static struct thread *find_thread(pid_t tid)
{
    FOR_EACH_THREAD(thread) {
        if (thread->tid == tid) {
            return thread;
        }
    }
    return NULL;
}

struct process *process_find(pid_t pid)
{
    const struct thread *thread = find_thread(pid);

    return thread == NULL ? NULL : thread->process;
}

static struct process *add_process(pid_t pid, pid_t parent, int host)
{
    struct process *process = reallocate(NULL, sizeof(*process));

    *process = (struct process){.pid = pid, .parent = parent, .host = host};
    process->pidfd = (int)syscall(SYS_pidfd_open, pid, 0);
    REQUIRE(process->pidfd >= 0);
    return process;
}

static void add_thread(struct process *process, pid_t tid)
{
    struct thread **end = &threads;

    while (*end != NULL) {
        end = &(*end)->next;
    }
    *end = reallocate(NULL, sizeof(**end));
    **end = (struct thread){.process = process,
                            .tid = tid,
                            .is_first = tid == process->pid,
                            .may_have_signal = true,
                            .loop.fd = -1,
                            .call = {.deadline = NO_DEADLINE, .fd = -1}};
    process->thread_count++;
}

/* Debian's RocksDB aborts with this assertion if it cannot write its info log. */
static void tolerate_known_abort(struct process *process)
{
    static const char assertion[] = "Assertion `sync_without_flush_called_' failed";

    if (memmem(process->line, process->line_bytes, assertion, strlen(assertion)) != NULL) {
        process->sent_signals |= SIGNAL_BIT(SIGABRT);
    }
}

void process_print(struct process *process, const char *text, size_t bytes)
{
    for (size_t i = 0; i < bytes; i++) {
        if (text[i] != '\n') {
            process->line[process->line_bytes++] = text[i];
        }
        if (text[i] == '\n' || process->line_bytes == LINE_BYTES) {
            log_line(process->host, process->pid, process->line, process->line_bytes);
            tolerate_known_abort(process);
            process->line_bytes = 0;
        }
    }
}

/* ---- signals and deaths ---- */

void process_notify(const struct process *process)
{
    FOR_EACH_THREAD(thread) {
        if (thread->process == process) {
            thread->may_have_signal = true;
            thread->is_waiting &= !thread->is_in_call; /* Nothing interrupts vfork(). */
        }
    }
}

void process_wake_shared_futexes(void)
{
    FOR_EACH_THREAD(thread) {
        if (thread->call.number == SYS_futex && (thread->call.args[1] & FUTEX_PRIVATE_FLAG) == 0) {
            thread->is_waiting = false;
        }
    }
}

static void end_vfork(struct process *child)
{
    struct thread *parent = find_thread(child->vfork_tid);

    if (parent != NULL) {
        parent->is_waiting = false;
    }
    child->vfork_tid = 0;
}

/* Waits for an event of one thread, or of any if tid is -1. Records a death. Returns the tid. */
static pid_t await_event(pid_t tid, int *status)
{
    struct thread *thread;

    tid = waitpid(tid, status, __WALL);
    REQUIRE(tid > 0);
    if (!WIFSTOPPED(*status) && (thread = find_thread(tid)) != NULL) {
        thread->is_dead = has_dead_threads = true;
        thread->process->thread_count--;
        thread->process->status = *status;
    }
    return tid;
}

/* Waits until a dying process is gone, and tells its relatives. */
static void reap(struct process *process)
{
    int status;

    while (process->thread_count > 0) {
        await_event(-1, &status);
    }
    while (waitpid(-1, NULL, __WALL | WNOHANG) > 0) {
        /* As process 1, the simulator has inherited the zombies among the children. */
    }
    for (struct thread *thread = threads; thread != NULL; thread = thread->next) {
        if (thread->process == process) {
            thread_end_call(thread, CALL_PASS);
        }
    }
    REQUIRE(close(process->pidfd) == 0);
    if (process->line_bytes > 0) {
        process_print(process, "\n", 1);
    }
    status = process->status;
    if (WIFSIGNALED(status) && (process->sent_signals & SIGNAL_BIT(WTERMSIG(status))) == 0) {
        fail("process %d on host %d died of signal %d (%s)", process->pid, process->host,
             WTERMSIG(status), strsignal(WTERMSIG(status)));
    }
    FOR_EACH_THREAD(thread) {
        struct process *child = thread->process;

        if (child->parent == process->pid) {
            char text[PAGE_BYTES];

            REQUIRE(read_text(PATH("/proc/%d/status", child->pid), text, sizeof(text)));
            child->parent = (pid_t)field_of(text, "PPid:", 10);
            if (child->parent_death_signal != 0) {
                process_signal(child, child->parent_death_signal);
            }
        }
    }
    end_vfork(process);
    process_wake_shared_futexes(); /* The kernel has released the robust mutexes. */
    process_notify(process_find(process->parent));
}

void process_signal(struct process *process, int signo)
{
    process->sent_signals |= SIGNAL_BIT(signo);
    if (signo == SIGSTOP) {
        process->is_stopped = true;
        return;
    }
    process->is_stopped &= signo != SIGCONT;
    REQUIRE(kill(process->pid, signo) == 0);
    if (signo == SIGKILL) {
        reap(process);
    } else {
        process_notify(process);
    }
}

void process_kill_host(int host)
{
    FOR_EACH_THREAD(thread) {
        if (thread->process->host == host) {
            process_signal(thread->process, SIGKILL);
        }
    }
}

void process_free_dead(void)
{
    for (struct thread **at = &threads; has_dead_threads && *at != NULL;) {
        struct thread *thread = *at;

        if (!thread->is_dead) {
            at = &thread->next;
            continue;
        }
        *at = thread->next;
        thread_forget_epoll(thread);
        if (thread->is_first) {
            free(thread->process);
        }
        free(thread);
    }
    has_dead_threads = false;
}

/* ---- running ---- */

static long next_word(const struct thread *thread, long *address)
{
    long word;

    thread_read(thread, *address, &word, sizeof(word));
    *address += sizeof(word);
    return word;
}

/* Checks the environment of a new program, hides the vDSO, and replaces the kernel's random bytes.
 */
static void prepare_program(struct thread *thread)
{
    unsigned missing = (1U << REQUIRED_VARIABLES) - 1;
    char text[PATH_BYTES];
    long word;
    long at;

    REQUIRE(ptrace(PTRACE_GETREGS, thread->tid, NULL, &thread->regs) == 0);
    at = thread->regs.rsp;
    word = next_word(thread, &at);
    at += (word + 1) * sizeof(word); /* Skips the arguments. */
    while ((word = next_word(thread, &at)) != 0) {
        const bool is_whole = thread_read_string(thread, word, text);

        for (int i = 0; is_whole && i < REQUIRED_VARIABLES; i++) {
            missing &= ~((unsigned)starts_with(text, environment[i]) << i);
        }
    }
    if (missing != 0) {
        fail("%s was started without %s, so it could use real random numbers", thread_name(thread),
             environment[ffs(missing) - 1]);
    }
    for (Elf64_auxv_t entry = {.a_type = AT_IGNORE}; entry.a_type != AT_NULL; at += sizeof(entry)) {
        uint8_t bytes[16];

        thread_read(thread, at, &entry, sizeof(entry));
        if (entry.a_type == AT_SYSINFO_EHDR) {
            thread_write(thread, at, &(Elf64_auxv_t){.a_type = AT_IGNORE}, sizeof(entry));
        } else if (entry.a_type == AT_RANDOM) {
            random_fill(bytes, sizeof(bytes));
            thread_write(thread, entry.a_un.a_val, bytes, sizeof(bytes));
        }
    }
}

/* RDTSC and RDTSCP raise SIGSEGV (PR_SET_TSC). Returns false if the signal has another cause. */
static bool emulate_rdtsc(struct thread *thread)
{
    struct user_regs_struct *regs = &thread->regs;
    int64_t ticks;
    long code;

    REQUIRE(ptrace(PTRACE_GETREGS, thread->tid, NULL, regs) == 0);
    code = ptrace(PTRACE_PEEKTEXT, thread->tid, regs->rip, NULL); /* An error matches neither. */
    if (memcmp(&code, "\x0f\x01\xf9", 3) == 0) {
        regs->rcx = 0;
        regs->rip += 3;
    } else if (memcmp(&code, "\x0f\x31", 2) == 0) {
        regs->rip += 2;
    } else {
        return false;
    }
    shared->now_ns += CLOCK_READ_NS;
    ticks = host_time_ns(thread->process->host, CLOCK_MONOTONIC);
    regs->rax = (uint32_t)ticks;
    regs->rdx = ticks >> 32;
    REQUIRE(ptrace(PTRACE_SETREGS, thread->tid, NULL, regs) == 0);
    return true;
}

static void adopt_child(struct thread *parent, int event)
{
    struct process *process = parent->process;
    unsigned long tid;
    int status;

    REQUIRE(ptrace(PTRACE_GETEVENTMSG, parent->tid, NULL, &tid) == 0);
    REQUIRE(waitpid((pid_t)tid, &status, __WALL) > 0 && WIFSTOPPED(status));
    if (event != PTRACE_EVENT_CLONE) {
        process = add_process((pid_t)tid, process->pid, process->host);
    }
    if (event == PTRACE_EVENT_VFORK) {
        process->vfork_tid = parent->tid;
        parent->is_waiting = true;
    }
    add_thread(process, (pid_t)tid);
}

/* Resumes the thread, delivering a signal unless signo is 0. Returns its next wait status. */
static int resume(struct thread *thread, long signo)
{
    /* The death of a first thread is reported only after the others have been reaped. */
    const bool may_die = signo != 0 || thread->call.number == SYS_exit_group;
    int status;

    shared->running_tid = thread->tid;
    REQUIRE(ptrace(PTRACE_CONT, thread->tid, NULL, signo) == 0);
    while (await_event(may_die ? -1 : thread->tid, &status) != thread->tid) {
    }
    shared->running_tid = 0;
    return status;
}

void process_run_thread(struct thread *thread)
{
    int signo = 0;

    while (!thread->is_in_call && !thread->is_waiting && !thread->is_dead) {
        const int status = resume(thread, signo);
        const int event = status >> 16;

        signo = 0;
        if (thread->is_dead && thread->call.number == SYS_exit && !thread->is_first) {
            process_wake_shared_futexes(); /* For pthread_join(). */
        } else if (thread->is_dead) {
            reap(thread->process);
        } else if (event == PTRACE_EVENT_SECCOMP) {
            thread_begin_call(thread);
        } else if (event == PTRACE_EVENT_EXEC) {
            prepare_program(thread);
            end_vfork(thread->process);
        } else if (event != 0) {
            adopt_child(thread, event);
        } else if (WSTOPSIG(status) != SIGSEGV || !emulate_rdtsc(thread)) {
            signo = WSTOPSIG(status);
        }
    }
}

/* Drops whatever the first process would inherit from the real machine, and executes it. */
[[noreturn]] static void become_program(char *const argv[], const struct sock_fprog *filter)
{
    const int input = open("/dev/null", O_RDONLY);
    const int output = open(CONSOLE_FILE, O_WRONLY | O_APPEND);
    const long default_action[4] = {0};
    sigset_t none;

    /* libc would not reset the signals that it reserves. */
    for (int signo = 1; signo < NSIG; signo++) {
        REQUIRE(signo == SIGKILL || signo == SIGSTOP ||
                syscall(SYS_rt_sigaction, signo, default_action, NULL, sizeof(uint64_t)) == 0);
    }
    REQUIRE(sigemptyset(&none) == 0 && sigprocmask(SIG_SETMASK, &none, NULL) == 0);
    REQUIRE(setsid() > 0 && chdir(SIM_ROOT) == 0);
    if (personality(ADDR_NO_RANDOMIZE) < 0) {
        fail_unsupported("turn off address randomization");
    }
    if (close_range(STDERR_FILENO + 1, ~0U, CLOSE_RANGE_CLOEXEC) != 0) {
        fail_unsupported("use close_range(), which needs Linux 5.11");
    }
    if (syscall(SYS_pidfd_getfd, -1, 0, 0) < 0 && errno != EBADF) {
        fail_unsupported("use pidfd_getfd()");
    }
    if (ptrace(PTRACE_TRACEME, 0, NULL, NULL) != 0) {
        fail_unsupported("use ptrace");
    }
    REQUIRE(raise(SIGSTOP) == 0 && prctl(PR_SET_NO_NEW_PRIVS, 1L, 0L, 0L, 0L) == 0);
    if (syscall(SYS_seccomp, SECCOMP_SET_MODE_FILTER, SECCOMP_FILTER_FLAG_SPEC_ALLOW, filter) !=
        0) {
        fail_unsupported("install a seccomp filter");
    }
    REQUIRE(dup2(input, STDIN_FILENO) >= 0 && dup2(output, STDOUT_FILENO) >= 0 &&
            dup2(output, STDERR_FILENO) >= 0);
    environ = (char **)environment;
    execvp(argv[0], argv);
    _exit(EXIT_FAILURE);
}

struct process *process_start(char *const argv[], const struct sock_fprog *filter)
{
    const pid_t pid = fork();
    int status;

    REQUIRE(pid >= 0);
    if (pid == 0) {
        become_program(argv, filter);
    }
    for (await_event(pid, &status); status >> 16 != PTRACE_EVENT_EXEC; await_event(pid, &status)) {
        if (WIFEXITED(status) && WEXITSTATUS(status) == SIM_EXIT_UNSUPPORTED) {
            exit(SIM_EXIT_UNSUPPORTED);
        }
        if (!WIFSTOPPED(status)) {
            fail("cannot execute %s", argv[0]);
        }
        REQUIRE(ptrace(PTRACE_SETOPTIONS, pid, NULL, (long)TRACE_OPTIONS) == 0);
        REQUIRE(ptrace(PTRACE_CONT, pid, NULL, NULL) == 0);
    }
    add_thread(add_process(pid, 1, 0), pid);
    prepare_program(threads);
    return threads->process;
}
