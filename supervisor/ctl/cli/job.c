#include "supervisor/ctl/cli/job.h"

#include <dirent.h>
#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/prctl.h>
#include <sys/signalfd.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/os/file.h"
#include "supervisor/ctl/cli/exits.h"

/* Not "metastorectl", so that killing all processes of that name spares the keeper. */
#define KEEPER_NAME "job-keeper"

/* A process that is not a child can leave the job, or start another, without any notice. */
#define POLL_MS 100

#define ANY_GROUP 0

/* A message from metastorectl to the keeper. */
struct order {
    int number;
    int is_stop;
};

struct keeper {
    pid_t program; /* 0 once it has been reaped. */
    pid_t group;
    int status;
    bool awaits_group;
    bool is_stopping;
};

/* ---- descendants ----------------------------------------------------------------------------- */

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

/* Returns true if the process has received the signal. */
static bool signal_process(pid_t pid, int number)
{
    const bool is_sent = kill(pid, number) == 0;

    if (!is_sent && errno != ESRCH) {
        (void)dprintf(STDERR_FILENO, "warning: cannot signal process %d: %s\n", pid,
                      strerror(errno));
    }
    return is_sent;
}

/*
 * Sends a signal to each descendant in `group`, and to `also`. The group cannot be signaled as a
 * whole, because on a terminal it also contains unrelated processes. Returns false if no process
 * has received the signal.
 */
static bool signal_descendants(pid_t group, pid_t also, int number)
{
    DIR *processes = opendir("/proc");
    bool is_sent = also != 0 && signal_process(also, number);
    const struct dirent *entry;

    if (processes == NULL) {
        (void)dprintf(STDERR_FILENO, "warning: cannot list the processes in /proc: %s\n",
                      strerror(errno));
        return is_sent;
    }
    while ((entry = readdir(processes)) != NULL) {
        const pid_t pid = (pid_t)strtol(entry->d_name, NULL, 10);

        if (pid > 0 && pid != also && (group == ANY_GROUP || getpgid(pid) == group) &&
            is_descendant(pid)) {
            is_sent |= signal_process(pid, number);
        }
    }
    (void)closedir(processes);
    return is_sent;
}

static int exit_status_of(int wait_status)
{
    return WIFEXITED(wait_status) ? WEXITSTATUS(wait_status)
                                  : EXIT_OF_SIGNAL(WTERMSIG(wait_status));
}

/* Reaps the children that have exited. Returns false if no child is left. */
static bool reap(struct keeper *keeper)
{
    pid_t pid;
    int status;

    while ((pid = waitpid(-1, &status, WNOHANG)) > 0) {
        if (pid == keeper->program) {
            keeper->program = 0;
            keeper->status = exit_status_of(status);
        }
    }
    return pid == 0;
}

/* Kills the descendants repeatedly, because one may fork before the signal reaches it. */
static void kill_descendants(struct keeper *keeper)
{
    while (reap(keeper) && signal_descendants(ANY_GROUP, keeper->program, SIGKILL)) {
        (void)poll(NULL, 0, 1);
    }
}

/* ---- the keeper ------------------------------------------------------------------------------ */

static bool has_ended(struct keeper *keeper)
{
    const bool has_children = reap(keeper);
    siginfo_t info;

    if (keeper->is_stopping || keeper->program != 0) {
        return !has_children;
    }
    return !keeper->awaits_group ||
           waitid(P_PGID, (id_t)keeper->group, &info, WEXITED | WNOHANG | WNOWAIT) != 0;
}

/* Follows the orders of metastorectl until the job has ended. Returns its exit status. */
static int keep(struct keeper *keeper, int order_fd, int signal_fd)
{
    struct pollfd wait[] = {{.fd = order_fd, .events = POLLIN},
                            {.fd = signal_fd, .events = POLLIN}};

    while (!has_ended(keeper)) {
        struct signalfd_siginfo ignored;
        struct order order;

        if (poll(wait, 2, keeper->program != 0 ? -1 : POLL_MS) <= 0 ||
            read(signal_fd, &ignored, sizeof(ignored)) > 0) {
            continue;
        }
        if (recv(order_fd, &order, sizeof(order), 0) != sizeof(order)) {
            kill_descendants(keeper);
            break;
        }
        keeper->is_stopping |= order.is_stop != 0;
        if (order.number == SIGKILL) {
            kill_descendants(keeper);
        } else {
            (void)signal_descendants(order.is_stop != 0 ? ANY_GROUP : keeper->group,
                                     keeper->program, order.number);
        }
    }
    return keeper->status;
}

[[noreturn]] static void become_keeper(const struct child_options *options, int order_fd)
{
    struct keeper keeper = {.group = getpgrp(), .awaits_group = options->awaits_group};
    const int start_fd = eventfd(0, EFD_CLOEXEC);
    sigset_t all;
    int signal_fd;

    (void)sigfillset(&all);
    (void)sigprocmask(SIG_SETMASK, &all, NULL);
    (void)prctl(PR_SET_NAME, KEEPER_NAME);
    signal_fd = signalfd(-1, &all, SFD_CLOEXEC | SFD_NONBLOCK);
    /*
     * The program inherits the terminal, but runs only once a signal to the process group of
     * metastorectl can no longer kill the keeper.
     */
    if (start_fd < 0 || signal_fd < 0 || prctl(PR_SET_CHILD_SUBREAPER, 1) != 0 ||
        (keeper.program = child_start(options, start_fd)) < 0 || setsid() < 0 ||
        eventfd_write(start_fd, 1) != 0) {
        (void)dprintf(STDERR_FILENO, "error: cannot start %s: %s\n", options->argv[0],
                      strerror(errno));
        _exit(EXIT_CANNOT_EXECUTE);
    }
    if (options->new_process_group) {
        keeper.group = keeper.program;
    }
    (void)send(order_fd, &keeper.program, sizeof(keeper.program), MSG_NOSIGNAL);
    _exit(keep(&keeper, order_fd, signal_fd));
}

/* ---- metastorectl ---------------------------------------------------------------------------- */

int job_start(struct job *job, const struct child_options *options, struct ms_err *err)
{
    int ends[2] = {-1, -1};
    pid_t pid = -1;

    /* If SIGCHLD were inherited as ignored, the kernel would discard the exit status. */
    (void)signal(SIGCHLD, SIG_DFL);
    if (prctl(PR_SET_CHILD_SUBREAPER, 1) != 0 ||
        socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, ends) != 0 || (pid = fork()) < 0) {
        const int rc = ms_err_set(err, MS_EIO, errno, "cannot start %s", options->argv[0]);

        ms_file_close(ends[0]);
        ms_file_close(ends[1]);
        return rc;
    }
    if (pid == 0) {
        (void)close(ends[0]);
        become_keeper(options, ends[1]);
    }
    if (options->new_process_group) {
        /*
         * Ctrl-Z does not reach the job's process group. It would suspend only metastorectl, and
         * the job would keep running after its lock had expired.
         */
        (void)signal(SIGTSTP, SIG_IGN);
    }
    (void)close(ends[1]);
    *job = (struct job){.keeper = pid, .order_fd = ends[0], .pid = pid};
    /* A keeper that fails has printed why, and its exit status becomes that of the job. */
    (void)TEMP_FAILURE_RETRY(recv(job->order_fd, &job->pid, sizeof(job->pid), 0));
    return MS_OK;
}

static void send_order(const struct job *job, struct order order)
{
    if (job->keeper != 0) {
        (void)send(job->order_fd, &order, sizeof(order), MSG_NOSIGNAL);
    }
}

void job_signal(const struct job *job, int number)
{
    send_order(job, (struct order){.number = number});
}

void job_stop(const struct job *job, int number)
{
    send_order(job, (struct order){.number = number, .is_stop = 1});
}

static void reap_keeper(struct job *job, int flags)
{
    struct keeper successor = {};
    int status = 0;

    if (job->keeper == 0 || TEMP_FAILURE_RETRY(waitpid(job->keeper, &status, flags)) == 0) {
        return;
    }
    if (WIFSIGNALED(status)) {
        kill_descendants(&successor);
    }
    (void)reap(&successor); /* The daemons of earlier jobs have become children of this process. */
    (void)close(job->order_fd);
    *job = (struct job){.status = exit_status_of(status)};
}

bool job_is_gone(struct job *job)
{
    reap_keeper(job, WNOHANG);
    return job->keeper == 0;
}

void job_wait(struct job *job)
{
    reap_keeper(job, 0);
}
