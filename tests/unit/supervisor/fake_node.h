/*
 * Test fixture that runs a real supervisor with fake workers in a child process.
 *
 * The test binary doubles as the node's executable, so its main() must call fake_node_run_tests().
 */
#ifndef METASTORE_TESTS_UNIT_SUPERVISOR_FAKE_NODE_H
#define METASTORE_TESTS_UNIT_SUPERVISOR_FAKE_NODE_H

#include <jansson.h>
#include <stdint.h>
#include <sys/types.h>

#include "tests/support/timeouts.h"

#define FAKE_NODE_DEADLINE_MS TEST_TIMEOUT_MS /* Time limit for each awaited event. */

struct fake_node {
    char base[64]; /* Temporary directory. */
    char admin_path[96];
    char log_path[96];
    uint16_t port;
    int notify_fd; /* Socket that receives the node's sd_notify messages. */
    pid_t pid;     /* The supervisor's pid, or 0 after the process has been reaped. */
    int pidfd;
};

/*
 * Runs the node, a fake worker or the tests, depending on argv. Returns the exit status for main().
 */
int fake_node_run_tests(int argc, char *argv[]);

/*
 * If argv selects the node or a fake worker, runs it and returns its exit status. Otherwise returns
 * -1.
 */
int fake_node_main(int argc, char *argv[]);

/*
 * Creates the temporary directory and the notify socket. Call it from the test suite's init
 * function.
 */
void fake_node_set_up(struct fake_node *node);

/* Kills the node if it is still running, and removes the temporary directory. */
void fake_node_clean_up(struct fake_node *node);

/*
 * Starts the node. `arguments` and `environment` ("NAME=value") are NULL-terminated arrays, or
 * NULL. If new_pids is true, the node runs as PID 1 of a new PID namespace. Returns false if
 * creating the namespace is not permitted.
 */
bool fake_node_start(struct fake_node *node, const char *const *arguments,
                     const char *const *environment, bool new_pids);

/*
 * Waits for a service manager notification that contains the text `part`. Fails the test on timeout
 * or if the node exits.
 */
void fake_node_wait_notify(struct fake_node *node, const char *part);

/* Waits for READY=1, which the node sends when all workers are running. */
void fake_node_wait_ready(struct fake_node *node);

/* Sends a signal to the supervisor. */
void fake_node_signal(struct fake_node *node, int signo);

/* Waits for the node to exit. Returns its exit status, or 128 plus the signal number. */
int fake_node_wait_exit(struct fake_node *node);

/*
 * Sends one admin command and returns the response without the final empty line. The result is
 * valid until the next call.
 */
const char *fake_node_admin(struct fake_node *node, const char *line);

/* Returns a new connection to the admin socket. */
int fake_node_admin_connect(struct fake_node *node);

/* Returns a numeric field of a worker, such as "pid" or "restarts", from `workers --json`. */
int64_t fake_node_worker(struct fake_node *node, const char *worker, const char *field);

/* Waits until the worker has restarted at least `restarts` times and all workers are running. */
void fake_node_wait_restarts(struct fake_node *node, const char *worker, int64_t restarts);

/* Returns the log output of the node and its workers. The result is valid until the next call. */
const char *fake_node_log(struct fake_node *node);

/* Returns true if the node's log output contains the text `part`. */
bool fake_node_log_has(struct fake_node *node, const char *part);

#endif
