/*
 * Job: a child process together with its descendants in the same process group. A descendant that
 * leaves the group, such as a daemon, is no longer part of the job.
 *
 * A job normally has its own process group, which is killed if metastorectl dies. A job that must
 * read from the terminal shares metastorectl's group instead.
 *
 * Orphaned descendants become children of metastorectl, so metastorectl can tell when the job's
 * last process has exited.
 */
#ifndef METASTORE_SUPERVISOR_CTL_CLI_JOB_H
#define METASTORE_SUPERVISOR_CTL_CLI_JOB_H

#include "supervisor/ctl/cli/child.h"

struct job {
    struct child child;
    pid_t group; /* The job's own process group, or 0 if it shares metastorectl's group. */
    /*
     * Pid of the guard process, which kills the job's process group if metastorectl dies. 0 if
     * there is no guard.
     */
    pid_t guard;
    bool is_gone;
};

/*
 * Starts the job. On MS_OK, the caller must call job_fini() after all of the job's processes have
 * exited.
 */
int job_start(struct job *job, const struct child_options *options, struct ms_err *err);

/* Sends a signal to all processes of the job. Does nothing if they have all exited. */
void job_signal(const struct job *job, int number);

/*
 * Reaps the job's processes that have exited. Returns true if no process is left, in which case
 * job->child.status is valid. Never blocks.
 */
bool job_is_gone(struct job *job);

/*
 * Stops the guard process. The guard's task is to kill the job's process group when metastorectl
 * exits.
 */
void job_fini(struct job *job);

#endif
