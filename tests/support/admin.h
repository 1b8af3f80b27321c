/*
 * Test helpers that query a node's admin socket and signal its workers.
 */
#ifndef METASTORE_TESTS_SUPPORT_ADMIN_H
#define METASTORE_TESTS_SUPPORT_ADMIN_H

#include <jansson.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

#include "tests/support/node.h"

enum {
    ADMIN_WORKERS_MAX = 32
};

struct admin_worker {
    char name[32];
    pid_t pid;
    char state[32];
    uint64_t restarts;
};

/* Connects to the node's admin socket and returns the descriptor. Fails the test on error. */
int admin_connect(const struct node *node);

/*
 * Sends one command line and reads the response into out, without its terminating empty line.
 * Returns the response length, or -1 if the node closed the connection.
 */
ssize_t admin_exchange(int fd, const char *line, char *out, size_t out_bytes);

/* Runs one admin command on a new connection and stores the response in out. */
void admin_command(const struct node *node, const char *line, char *out, size_t out_bytes);

/* Returns the parsed output of `status --json`. The caller must json_decref() it. */
json_t *admin_status(const struct node *node);

/* Returns an integer field of the "node" object in the status. */
uint64_t admin_status_number(const struct node *node, const char *name);

/* Waits until the node's summary of the cluster's health contains `text`. */
void admin_wait_summary(const struct node *node, const char *text);

/* Stores the node's workers in out and returns their number. */
size_t admin_workers(const struct node *node, struct admin_worker *out, size_t max);

/* Returns the worker with the given name. Fails the test if there is none. */
struct admin_worker admin_worker(const struct node *node, const char *name);

/*
 * Sends a signal to a worker and returns its pid. After SIGSTOP, waits until the worker has
 * stopped. After any other signal except SIGCONT, waits until the worker has exited.
 */
pid_t admin_kill_worker(const struct node *node, const char *name, int signal_number);

/* Waits until the worker is running with a pid other than old_pid, and returns the new pid. */
pid_t admin_wait_replaced(const struct node *node, const char *name, pid_t old_pid);

/* Waits until the node has an event of the given kind and cause. Fails the test at the deadline. */
void admin_wait_event(const struct node *node, const char *kind, const char *cause);

#endif
