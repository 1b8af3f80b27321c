/*
 * Starts the process of a job (job.h), with its environment and its input.
 */
#ifndef METASTORE_SUPERVISOR_CTL_CLI_CHILD_H
#define METASTORE_SUPERVISOR_CTL_CLI_CHILD_H

#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

#include "common/base/bytes.h"
#include "common/base/err.h"

struct child_options {
    char *const *argv;
    /*
     * The event, key and revision fields are exported to the child as METASTORECTL_* environment
     * variables.
     */
    const char *event;
    struct ms_bytes key;
    uint64_t revision;
    /* Contents of the child's standard input. If NULL, standard input is inherited. */
    const struct ms_bytes *input;
    bool new_process_group;
    /* If true, the job lasts until the program's descendants in its process group have exited. */
    bool awaits_group;
};

/*
 * Forks a child that is killed if this process dies, and that executes the program once the eventfd
 * start_fd is signaled. Returns its pid, or -1 with errno set. If exec fails, the child prints the
 * error and exits with status 126 or 127.
 */
pid_t child_start(const struct child_options *options, int start_fd);

/* Returns true if `program` is an executable file, or is in PATH if it has no slash. */
bool child_can_run(const char *program);

#endif
