/*
 * A traced thread that is stopped in a system call: its memory, its descriptors and its signals.
 */
#ifndef METASTORE_TESTS_SIMULATOR_MACHINE_THREAD_H
#define METASTORE_TESTS_SIMULATOR_MACHINE_THREAD_H

#include <poll.h>
#include <signal.h>
#include <sys/syscall.h>
#include <sys/user.h>

#include "tests/simulator/machine/events.h"
#include "tests/simulator/machine/world.h"

#define SIGNAL_BIT(signo) (UINT64_C(1) << ((signo) - 1))

/* What the handler of a system call can return, besides a result or a negative errno value. */
#define CALL_PASS   LONG_MIN       /* The kernel performs the call, which must not block. */
#define CALL_WAIT   (LONG_MIN + 1) /* The thread waits. When it wakes, the handler runs again. */
#define CALL_REPEAT (LONG_MIN + 2) /* The thread makes the same call again. */

enum {
    CALL_ARGUMENTS = 6,
    LINE_BYTES = 16384
};

struct process {
    pid_t pid;
    pid_t parent;
    int pidfd;
    int host;
    int thread_count; /* The threads that are alive. */
    int status;       /* As from wait(), once no thread is alive. */
    bool is_stopped;  /* By SIGSTOP. */
    int parent_death_signal;
    pid_t vfork_tid;       /* The thread that waits until this process executes a program, or 0. */
    uint64_t sent_signals; /* Dying of one of these is not a crash. */
    int64_t cpu_ns;
    size_t line_bytes;
    char line[LINE_BYTES]; /* The unfinished line of output. A longer line is split. */
};

struct syscall {
    /* A waiting thread wakes at the deadline, when a descriptor is ready, or for no reason. */
    struct deadline deadline;
    long number;
    long args[CALL_ARGUMENTS];
    bool has_waited;
    bool was_performed; /* By thread_perform(). */
    bool is_futex_woken;
    size_t done_bytes;  /* Of a write that waits. */
    uint64_t write_id;  /* Of a synchronous write in progress. */
    struct pollfd *fds; /* The simulator's copies. */
    size_t fd_count;
    bool are_fds_watched;
    bool awaits_epoll;
    int fd; /* The result of thread_call_fd(), or -1. */
};

/* The epoll instance on which a thread has waited last. Most waits are on the same one. */
struct event_loop {
    int number; /* The process's descriptor. */
    int fd;     /* The simulator's copy, or -1. */
    uint64_t ready_round;
    struct event_handler handler;
};

struct thread {
    struct thread *next;
    struct process *process;
    pid_t tid;
    bool is_first; /* Of its process. */
    bool is_dead;
    bool is_waiting;
    bool is_in_call;
    bool may_have_signal;
    int64_t held_until_ns; /* It is 0 once the thread has run again. */
    struct syscall call;
    struct event_handler fds_handler;
    struct event_loop loop;
    int64_t cpu_ns;
    struct user_regs_struct regs;
};

/* Fails the run, because the thread has used something that is not simulated. */
[[noreturn]] void thread_reject(const struct thread *thread, const char *what, long number);

/* Returns the thread's name, in a buffer that the next call overwrites. */
const char *thread_name(const struct thread *thread);

/* Copies from the thread's memory. An invalid address fails the run. */
void thread_read(const struct thread *thread, long address, void *dst, size_t bytes);

/* Copies a string from the thread's memory. Returns false if it was truncated. */
bool thread_read_string(const struct thread *thread, long address, char dst[PATH_BYTES]);

/* Copies to the thread's memory, unless the address is 0. An invalid address fails the run. */
void thread_write(const struct thread *thread, long address, const void *src, size_t bytes);

/* Returns a copy of a descriptor of the process, which the caller closes, or -1 if it is not open.
 */
int process_copy_fd(const struct process *process, long fd);

/* Returns a copy of the descriptor in the first argument, or -1. It lasts until the call ends. */
int thread_call_fd(struct thread *thread);

/* Loads the call at which the thread has just stopped. */
void thread_begin_call(struct thread *thread);

/* Makes the kernel perform the call now, and returns the result. This is possible once per call. */
long thread_perform(struct thread *thread);

/* Like thread_perform(), but performs another call in its place. */
long thread_perform_as(struct thread *thread, const struct syscall *call);

/* Ends the call with a handler's return value other than CALL_WAIT. The thread stays stopped. */
void thread_end_call(struct thread *thread, long result);

/* Sets the deadline of the call in the host's time, unless the call has waited before. */
void thread_set_timeout(struct thread *thread, int64_t span_ns);

/* Returns true if the deadline of the call has passed. */
bool thread_has_timed_out(const struct thread *thread);

/* Like poll() without waiting, on the thread's descriptors. A later wait ends if one is ready. */
int thread_poll(struct thread *thread, struct pollfd *fds, size_t count);

/*
 * Returns true if the epoll instance in the first argument is invalid, or has ended the wait of
 * this call. A later wait ends if it is ready.
 */
bool thread_poll_epoll(struct thread *thread);

/* Drops the copy of the epoll instance, whose number may be reused. */
void thread_forget_epoll(struct thread *thread);

/* Leaves the thread waiting in its call. */
void thread_wait(struct thread *thread);

/* Returns the pending signals of the thread and its process. */
uint64_t thread_pending_signals(struct thread *thread);

/*
 * Returns true if a signal interrupts the call, in which case the kernel would not block either.
 * mask_address locates the signal mask of a call such as ppoll(), or is 0.
 */
bool thread_is_interrupted(struct thread *thread, long mask_address);

#endif
