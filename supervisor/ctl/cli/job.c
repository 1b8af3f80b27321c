#include "supervisor/ctl/cli/job.h"

#include <dirent.h>
#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

/*
 * Runs in the guard process. Waits until metastorectl has died, and then kills the job's process
 * group.
 */
[[noreturn]] static void become_guard(const struct job *job, pid_t parent)
{
    sigset_t all;

    (void)sigfillset(&all);
    (void)sigprocmask(SIG_SETMASK, &all, NULL);
    (void)close_range(0, ~0u, 0);
    (void)prctl(PR_SET_PDEATHSIG, SIGTERM);
    while (getppid() == parent) {
        (void)sigwaitinfo(&all, NULL);
    }
    (void)kill(-job->group, SIGKILL);
    _exit(0);
}

/* Returns false and sets errno if the guard cannot be started. */
static bool start_guard(struct job *job)
{
    const pid_t parent = getpid();
    const pid_t pid = fork();

    if (pid == 0) {
        become_guard(job, parent);
    }
    if (pid < 0) {
        return false;
    }
    job->guard = pid;
    /* In its own process group, the guard survives a SIGKILL sent to metastorectl's group. */
    return setpgid(pid, pid) == 0;
}

/*
 * Starts the child and its guard. The program runs only once the guard exists. Otherwise its
 * children would survive if metastorectl were killed in between.
 */
static int start_guarded(struct job *job, struct child_options options, struct ms_err *err)
{
    const int start_fd = eventfd(0, EFD_CLOEXEC);
    int rc;

    if (start_fd < 0) {
        return ms_err_set(err, MS_EIO, errno, "cannot start %s", options.argv[0]);
    }
    options.start_fd = &start_fd;
    rc = child_start(&job->child, &options, err);
    job->group = job->child.pid;
    /*
     * Ctrl-Z does not reach the job's process group. It would suspend only metastorectl, and the
     * job would keep running after its lock had expired.
     */
    (void)signal(SIGTSTP, SIG_IGN);
    if (rc != MS_OK) {
        goto out;
    }
    if (!start_guard(job) || eventfd_write(start_fd, 1) != 0) {
        rc = ms_err_set(err, MS_EIO, errno,
                        "cannot start the process that kills %s if metastorectl dies",
                        options.argv[0]);
        job_signal(job, SIGKILL);
        (void)child_reap(&job->child, NULL);
        job_fini(job);
    }
out:
    (void)close(start_fd);
    return rc;
}

int job_start(struct job *job, const struct child_options *options, struct ms_err *err)
{
    *job = (struct job){.group = 0};
    if (prctl(PR_SET_CHILD_SUBREAPER, 1) != 0) {
        return ms_err_set(err, MS_EIO, errno,
                          "cannot become the subreaper for the descendants of %s",
                          options->argv[0]);
    }
    return options->new_process_group ? start_guarded(job, *options, err)
                                      : child_start(&job->child, options, err);
}

/* Returns the parent of a process, or 0 if the process no longer exists. */
static pid_t parent_of(pid_t pid)
{
    char text[512];
    const char *name_end = NULL;
    FILE *file;

    (void)snprintf(text, sizeof(text), "/proc/%d/stat", pid);
    file = fopen(text, "re");
    if (file != NULL) {
        text[fread(text, 1, sizeof(text) - 1, file)] = '\0';
        name_end = strrchr(text, ')');
        (void)fclose(file);
    }
    /*
     * In /proc/PID/stat, the process name in parentheses is followed by a one-letter state and then
     * by the parent's pid.
     */
    return name_end != NULL && strlen(name_end) > strlen(") S ")
               ? (pid_t)strtol(name_end + strlen(") S "), NULL, 10)
               : 0;
}

static bool is_descendant(pid_t pid)
{
    do {
        pid = parent_of(pid);
    } while (pid > 0 && pid != getpid());
    return pid > 0;
}

static void signal_process(pid_t target, int number)
{
    if (kill(target, number) != 0 && errno != ESRCH) {
        (void)fprintf(stderr, "warning: cannot signal process %d: %s\n", abs(target),
                      strerror(errno));
    }
}

/*
 * Sends a signal to each descendant that is in metastorectl's process group. The group cannot be
 * signaled as a whole, because it also contains unrelated processes.
 */
static void signal_descendants(const struct job *job, int number)
{
    DIR *processes = opendir("/proc");
    const struct dirent *entry;

    if (processes == NULL) {
        (void)fprintf(stderr, "warning: cannot list processes in /proc: %s\n", strerror(errno));
        return;
    }
    while ((entry = readdir(processes)) != NULL) {
        const pid_t pid = (pid_t)strtol(entry->d_name, NULL, 10);

        if (pid > 0 && pid != job->child.pid && getpgid(pid) == getpgrp() && is_descendant(pid)) {
            signal_process(pid, number);
        }
    }
    (void)closedir(processes);
}

void job_signal(const struct job *job, int number)
{
    if (job->is_gone) {
        return;
    }
    /*
     * If the child is outside the job's process group, a signal to that group would miss it. Signal
     * the child directly in that case.
     */
    if (job->child.pid != 0 && getpgid(job->child.pid) != job->group) {
        signal_process(job->child.pid, number);
    }
    if (job->group != 0) {
        signal_process(-job->group, number);
    } else {
        signal_descendants(job, number);
    }
}

static bool has_processes(const struct job *job)
{
    siginfo_t info;

    if (job->group != 0) {
        return kill(-job->group, 0) == 0 || errno != ESRCH;
    }
    return waitid(P_PGID, (id_t)getpgrp(), &info, WEXITED | WNOHANG | WNOWAIT) == 0;
}

bool job_is_gone(struct job *job)
{
    pid_t pid;
    int status;

    while ((pid = waitpid(-1, &status, WNOHANG)) > 0) {
        if (pid == job->child.pid) {
            child_set_reaped(&job->child, status);
        } else if (pid == job->guard) {
            job->guard = 0;
        }
    }
    job->is_gone = job->is_gone || (job->child.pid == 0 && !has_processes(job));
    return job->is_gone;
}

void job_fini(struct job *job)
{
    if (job->guard != 0) {
        signal_process(job->guard, SIGKILL);
        (void)TEMP_FAILURE_RETRY(waitpid(job->guard, NULL, 0));
    }
}
