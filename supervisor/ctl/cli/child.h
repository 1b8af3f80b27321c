/*
 * Runs the program given after "--" as a child process. The child is killed if metastorectl dies.
 */
#ifndef METASTORE_SUPERVISOR_CTL_CLI_CHILD_H
#define METASTORE_SUPERVISOR_CTL_CLI_CHILD_H

#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

#include "common/base/err.h"

struct child_options {
    char *const *argv;
    /*
     * The event, key and revision fields are exported to the child as METASTORECTL_* environment
     * variables.
     */
    const char *event;
    const char *key;
    uint64_t revision;
    /* Contents of the child's standard input. If NULL, standard input is inherited. */
    const void *input;
    size_t input_bytes;
    /* If true, the child gets its own process group, so that signals also reach its descendants. */
    bool new_process_group;
    /* If not NULL, points to an eventfd. The program runs only once that eventfd is signaled. */
    const int *start_fd;
};

/* A child process. A zeroed struct means that no child was started. */
struct child {
    pid_t pid; /* 0 after the child has been reaped. */
    /* The child's exit status as a shell would report it. Set when the child is reaped. */
    int status;
};

/*
 * Forks and executes the program. Returns an error only if fork() fails. If exec fails, the child
 * prints the error and exits with status 126 or 127.
 */
int child_start(struct child *child, const struct child_options *options, struct ms_err *err);

/* Records that the child has been reaped with this status from waitpid(). */
void child_set_reaped(struct child *child, int wait_status);

/* Returns true if a child that was started has not exited yet. Does not reap it. */
bool child_is_running(const struct child *child);

/* Waits for the child to exit and sets child->status. */
int child_reap(struct child *child, struct ms_err *err);

/* Returns true if `program` is an executable file, or is in PATH if it has no slash. */
bool child_can_run(const char *program);

#endif
