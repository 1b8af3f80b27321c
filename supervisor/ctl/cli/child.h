/*
 * child: the program behind "--". It does not outlive metastorectl.
 */
#ifndef METASTORE_SUPERVISOR_CTL_CLI_CHILD_H
#define METASTORE_SUPERVISOR_CTL_CLI_CHILD_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

#include "common/err.h"

struct child_options {
    char *const *argv;
    const char *event; /* these three become METASTORECTL_* variables */
    const char *key;
    uint64_t revision;
    const void *input; /* its standard input; NULL: ours */
    size_t input_bytes;
    bool new_process_group; /* of its own, so that signals reach what it starts */
};

/* All zero: none was started. */
struct child {
    pid_t pid;       /* 0 once it is reaped */
    pid_t kill_target; /* for kill() */
    int status;      /* once it is reaped, as a shell has it */
};

/* A program that cannot be executed is no error here: the child says so, and ends. */
int child_start(struct child *child, const struct child_options *options, struct ms_err *err);

/* Sends a signal to a child that is not reaped yet, and to its group. */
void child_signal(const struct child *child, int number);

/* Whether it has ended. It is not reaped, so that its group can still be signalled. */
bool child_has_exited(const struct child *child);

/* Waits for its end, and sets status. */
int child_reap(struct child *child, struct ms_err *err);

#endif
