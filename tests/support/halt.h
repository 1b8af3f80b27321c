/*
 * halt: holds a process at an exact point of its work, so that a test can kill it there.
 *
 * A tracer stops each thread of the process, and of those that it starts, before and after every
 * system call, and asks the test whether the point is reached. From then on none of them goes on.
 */
#ifndef METASTORE_TESTS_SUPPORT_HALT_H
#define METASTORE_TESTS_SUPPORT_HALT_H

#include <stdbool.h>
#include <sys/types.h>

struct halt {
    pid_t tracer;
    int fd; /* a byte comes when it traces, and another at the point */
};

/* Runs in a fork of the test, so it can only look at files and must not fail the test. */
typedef bool halt_is_reached(const void *ctx);

/* Begins to watch the process. False, with nothing to finish, where ptrace is forbidden. */
bool halt_init(struct halt *halt, pid_t pid, halt_is_reached *is_reached, const void *ctx);

/* Waits for the point; fails the test if the process ends first, or takes too long. */
void halt_wait(const struct halt *halt);

/* Lets go on whatever is still alive. */
void halt_fini(const struct halt *halt);

#endif
