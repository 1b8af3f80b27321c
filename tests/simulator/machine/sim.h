/*
 * A deterministic scheduler for unmodified metastore processes (x86-64 Linux).
 *
 * Every thread is traced, and exactly one runs at a time. A thread that would block stays in its
 * ptrace stop. When no thread can run, the virtual clock jumps to the next deadline.
 */
#ifndef SIM_H
#define SIM_H

#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <sys/user.h>
#include <unistd.h>

#include "shared.h"
#include "tests/simulator/control.h"

#define US    1000UL
#define MS    (1000 * US)
#define SEC   (1000 * MS)
#define NEVER UINT64_MAX

enum { NODES = 15, CLIENT = 0, THREADS_MAX = 512, WAIT_FDS_MAX = 64 };
enum { CLIENT_PORT = 8000 }; /* Node n listens on 8000 + n, and on 7000 + n for its peers. */

enum wait { RUNNABLE, WAIT_FDS, WAIT_FUTEX, WAIT_TIME };
enum wake { WAKE_NONE, WAKE_READY, WAKE_TIMEOUT, WAKE_SIGNAL };

struct thread {
    pid_t tid, pid, parent;
    int node;  /* 1 to NODES, or CLIENT. */
    int pidfd; /* For borrowing the thread's descriptors. */
    bool is_dead;
    bool was_aborted; /* By its supervisor, which does that to a worker that is paused. */
    bool is_in_call; /* Stopped at the entry of the system call in `regs`. */
    struct user_regs_struct regs;
    enum wait wait;
    enum wake wake; /* Why the current call's wait ended; WAKE_NONE if it has not waited. */
    uint64_t deadline;
    uint64_t paused_until;
    uint64_t alarm_at; /* ITIMER_REAL, kept in the process's first thread. */
    uint64_t cpu_ns;
    struct pollfd fds[WAIT_FDS_MAX]; /* Our copies of the descriptors that it waits for. */
    int fd_count;
    uint64_t futex_turn;
};

struct node {
    unsigned boots;
    bool is_cut[SIM_HOSTS];      /* The node has no link to its peers before this time. */
    uint64_t slow_disk_until; /* Syncs take up to seconds before this time. */
};

extern struct world {
    struct shared *shared;
    uint64_t traps, switches;
    struct thread *threads[THREADS_MAX];
    int thread_count;
    struct node nodes[NODES + 1];
    int leader, elections, crashes;
    pid_t client;
    int client_status; /* -1 while the client runs. */
    bool is_verbose, disk_lies;
    FILE *trace;
} world;

#define NOW (world.shared->now)
#define FOR_THREADS(t)                                                                            \
    for (struct thread **at_ = world.threads, *t; at_ < world.threads + world.thread_count; at_++) \
        if (!(t = *at_)->is_dead)

/* main.c */
_Noreturn void die(const char *format, ...) __attribute__((format(printf, 1, 2)));
void note(int node, const char *format, ...) __attribute__((format(printf, 2, 3)));
uint64_t random_between(uint64_t low, uint64_t high);
void random_fill(void *dst, size_t bytes);
void serve_control(struct thread *t);
void log_line(const struct thread *t, const char *line);

/* sched.c */
pid_t spawn(int node, char *const argv[], char *const envp[]);
void run_world(uint64_t limit);
void kill_process(pid_t pid);
void interrupt_process(pid_t pid);
void wake(struct thread *t, enum wake why);
void wake_changed_futexes(void);
size_t peek(const struct thread *t, uint64_t address, void *dst, size_t bytes);
void poke(const struct thread *t, uint64_t address, const void *src, size_t bytes);
int borrow(const struct thread *t, int fd);
void finish_call(struct thread *t, long result);
long run_call(struct thread *t, const struct user_regs_struct *changed);
void repeat_call(struct thread *t, uint64_t after);

/* calls.c */
void install_filter(void);
void serve_call(struct thread *t);

/* net.c */
void net_init(void);
int net_fd(void);
void net_collect(void);
uint64_t net_deliver(void); /* Delivers what is due; returns the time of the next delivery. */
bool net_has_bytes_from(int node);
void net_reset(int node);
void net_serve_call(struct thread *t);

/* disk.c */
void disk_before_write(int node, int fd, int64_t offset, size_t bytes);
void disk_synced(int node, int fd);
size_t disk_power_cut(int node);

#endif
