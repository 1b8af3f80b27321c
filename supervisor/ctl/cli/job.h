/*
 * Runs the program given after "--", so that none of its processes outlives metastorectl.
 *
 * The program's parent is the *keeper*, a subreaper in a session of its own. Every process that the
 * program starts thus remains a descendant of the keeper, whatever its process group. The keeper
 * kills them all if metastorectl dies, and metastorectl kills them all if the keeper dies. If the
 * job ends by itself, a daemon that it has started keeps running.
 */
#ifndef METASTORE_SUPERVISOR_CTL_CLI_JOB_H
#define METASTORE_SUPERVISOR_CTL_CLI_JOB_H

#include "supervisor/ctl/cli/child.h"

/* A zeroed struct is a job that has not been started. */
struct job {
    pid_t keeper; /* 0 unless the keeper is running. */
    int order_fd; /* Valid while the keeper is running. */
    pid_t pid;    /* Of the program. 0 unless the job is running. */
    int status; /* Once the job has ended, the program's exit status as a shell would report it. */
};

/*
 * Starts the job. Returns MS_EIO if no process can be created. If the program cannot be executed,
 * the job prints the error and ends with status 126 or 127.
 */
int job_start(struct job *job, const struct child_options *options, struct ms_err *err);

/* Sends a signal to the program and to its descendants in its process group. */
void job_signal(const struct job *job, int number);

/*
 * Sends SIGTERM or SIGKILL to all processes that the program has started, including daemons. The
 * job then ends only when all of them have exited.
 */
void job_stop(const struct job *job, int number);

/* Returns true if the job is not running. Never blocks, unless the keeper has been killed. */
bool job_is_gone(struct job *job);

/* Waits until the job has ended. */
void job_wait(struct job *job);

#endif
