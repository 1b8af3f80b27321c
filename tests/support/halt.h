/*
 * Stops a process at an exact point in its work, so that a test can kill it there.
 *
 * A ptrace tracer stops every thread of the process and of its children before and after each
 * system call. At each stop it calls a predicate supplied by the test. Once the predicate returns
 * true, no thread is resumed.
 */
#ifndef METASTORE_TESTS_SUPPORT_HALT_H
#define METASTORE_TESTS_SUPPORT_HALT_H

#include <sys/types.h>

struct halt {
    pid_t tracer;
    /*
     * Pipe on which the tracer process reports progress. The tracer writes one byte after attaching
     * to the traced process, and another byte when the test's predicate returns true.
     */
    int fd;
};

/*
 * Predicate that returns true if the traced process has reached the point at which it should stop.
 * The predicate runs in a forked child of the test, so it can only inspect files and must not fail
 * the test.
 */
typedef bool halt_is_reached(const void *ctx);

/*
 * Starts tracing the process. Returns false if ptrace is not permitted, in which case halt_fini()
 * must not be called.
 */
bool halt_init(struct halt *halt, pid_t pid, halt_is_reached *is_reached, const void *ctx);

/*
 * Waits until the test's predicate returns true and the traced process is stopped. Fails the test
 * on timeout or if the process exits first.
 */
void halt_wait(const struct halt *halt);

/* Ends the tracer process. Any traced process that is still alive then resumes. */
void halt_fini(const struct halt *halt);

#endif
