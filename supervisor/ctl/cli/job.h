/*
 * Job: a child process together with its descendants in the same process group.
 *
 * A job normally has a process group of its own, which is killed if metastorectl dies. A job that
 * must read from the terminal shares metastorectl's group instead. metastorectl adopts orphaned
 * descendants, so it can tell when the last process is gone. A process that leaves the group, such
 * as a daemon, is no longer part of the job.
 */
#ifndef METASTORE_SUPERVISOR_CTL_CLI_JOB_H
#define METASTORE_SUPERVISOR_CTL_CLI_JOB_H

#include "supervisor/ctl/cli/child.h"

struct job {
    struct child child;
    pid_t group; /* The job's own process group, or 0 if it shares metastorectl's group. */
    pid_t guard; /* The process that kills `group` if metastorectl dies, or 0. */
    bool is_gone;
};

/* Starts the job. On MS_OK, the caller must call job_fini() once the job is gone. */
int job_start(struct job *job, const struct child_options *options, struct ms_err *err);

/* Sends a signal to all processes of the job. Does nothing if the job is gone. */
void job_signal(const struct job *job, int number);

/*
 * Reaps the processes that have exited, and returns true if none is left. job->child.status is then
 * valid. Never blocks.
 */
bool job_is_gone(struct job *job);

/* Stops the guard process. */
void job_fini(struct job *job);

#endif
