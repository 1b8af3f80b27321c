/*
 * Runs a real metastore node in a temporary directory.
 *
 * These helpers wait for events instead of sleeping: the sd_notify READY=1 datagram for readiness,
 * and a pidfd for process exit. If the test dies, a parent-death signal kills the supervisor. A
 * reaper process outlives the test and removes the directories.
 */
#ifndef METASTORE_TESTS_SUPPORT_NODE_H
#define METASTORE_TESTS_SUPPORT_NODE_H

#include <stddef.h>
#include <stdint.h>
#include <sys/resource.h>
#include <sys/types.h>

#include "tests/support/files.h"

/*
 * Timeout for each event that a test waits for. The timeout is generous because sanitizers and a
 * loaded machine slow everything down.
 */
enum {
    NODE_DEADLINE_MS = 60000
};

struct node {
    const char *binary; /* The executable to start, or NULL for node_binary(). */
    uint16_t port;
    char url[64];         /* http://127.0.0.1:PORT */
    char dir[128];        /* Temporary directory that holds the node's files on disk. */
    char data_dir[160];   /* --data-dir */
    char node_dir[192];   /* data_dir/1 */
    char memory_dir[128]; /* The node's --memory-dir, which is in /dev/shm. */
    char log_path[192];   /* File to which every run of the node appends its output. */
    char admin_path[224]; /* node_dir/admin.sock */
    char ready_path[192]; /* NOTIFY_SOCKET */
    int ready_fd;         /* Socket that receives the node's sd_notify datagrams. */
    pid_t pid;            /* The supervisor's pid, or 0 if the node is not running. */
    int pid_fd;
    /* Closing this pipe makes a cleanup process (the reaper) remove the node's directories. */
    int reaper_fd;
    pid_t reaper;
    bool passed;
    /* Unless this is set, a test fails if the node's sandbox has blocked a system call. */
    bool expects_blocked_calls;
};

struct node_launch {
    /* NULL-terminated list of arguments, which are appended to the node's default arguments. */
    const char *const *arguments;
    const char *const *environment; /* NULL-terminated NAME=value list, added to the environment. */
    /* If true, the default --port, --data-dir and --memory-dir arguments are omitted. */
    bool bare;
    /* If true, listen_fd is passed to the node as systemd would pass it (LISTEN_FDS=1). */
    bool socket_activation;
    /* The listening socket to pass to the node if socket_activation is set. */
    int listen_fd;
    rlim_t file_bytes_max; /* RLIMIT_FSIZE for the node, or 0 for no limit. */
};

/* Creates the node's directories and reserves a port. Does not start the node. */
void node_init(struct node *node);

/*
 * Starts the node and waits until it is ready. The NULL-terminated arguments are appended to the
 * default ones.
 */
void node_start(struct node *node, ...) __attribute__((sentinel));

/* Starts the node without waiting for it to become ready. */
void node_spawn(struct node *node, const struct node_launch *launch);

/* Waits for the node's READY=1 notification. Fails the test if it does not arrive. */
void node_wait_ready(struct node *node);

/*
 * Waits for an sd_notify datagram that contains line, such as "STOPPING=1", and skips all others.
 * Copies the datagram to out unless out is NULL. Returns false on timeout or if the node exits
 * first.
 */
bool node_wait_notify(struct node *node, const char *line, int timeout_ms, char *out,
                      size_t out_bytes);

/* Waits for the supervisor to exit. Returns its exit status, or 128 plus the signal number. */
int node_wait_exit(struct node *node, int timeout_ms);

/* Starts the node, waits for it to exit on its own, and returns the exit status. */
int node_run(struct node *node, const struct node_launch *launch);

/* Stops the node with SIGTERM. Fails the test unless the exit status is 0. */
void node_stop(struct node *node);

/* Kills the supervisor and all workers with SIGKILL, and waits until they have exited. */
void node_kill_all(struct node *node);

/* Simulates a power failure by calling node_kill_all() and node_clear_memory_dir(). */
void node_power_cut(struct node *node);
/* Deletes the contents of a stopped node's --memory-dir. */
void node_clear_memory_dir(const struct node *node);

/* Fails the test if the node has logged a blocked system call that the test does not expect. */
void node_check_sandbox(const struct node *node);

/* Marks the test as passed, and stops the node if it is still running. */
void node_finish(struct node *node);

/*
 * Kills any remaining processes and removes the directories. Prints the node's log unless
 * node_finish() was called. Call this function after every test.
 */
void node_fini(struct node *node);

/* Returns true if the server under test was built with a sanitizer (`make SAN=...`). */
bool node_is_sanitized(void);

/*
 * Returns true if a test may rely on the speed of the machine. That takes MS_LONG, with which tests
 * run one at a time, and a build without sanitizers.
 */
bool node_is_timed(void);

/* Returns the number of API workers of each node: $MS_TEST_API_WORKERS, or 1. */
unsigned node_api_workers(void);

/* Returns the name of an API worker. Consecutive numbers select the workers in turn. */
const char *node_api_worker(uint64_t number);

/* Returns true if the node's log output contains `text`. */
bool node_log_has(const struct node *node, const char *text);

/* Returns the node's whole log output, in a buffer that the caller frees. */
char *node_log(const struct node *node);

/*
 * Returns the path of the metastore executable under test: $MS_BINARY, or the default build output.
 */
const char *node_binary(void);

/* Returns the path of metastorectl: $MS_CTL, or the default build output. */
const char *node_ctl(void);

/*
 * Runs the program argv[0] to completion and stores its standard output and standard error in out.
 * argv is NULL-terminated. Returns the exit status, or 128 plus the signal number.
 */
int node_command(const char *const argv[], char *out, size_t out_bytes);

/*
 * Waits for a process to exit, and returns false on timeout. The process does not have to be a
 * child of the caller.
 */
bool node_wait_gone(pid_t pid, int timeout_ms);

/*
 * Sends a signal to a process, and returns false if the process does not exist. After SIGSTOP,
 * waits until every thread has stopped or exited. Unlike this function, kill() returns while the
 * threads are still running.
 */
bool node_signal(pid_t pid, int signal_number);

#endif
