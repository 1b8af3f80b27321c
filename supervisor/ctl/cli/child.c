#include "supervisor/ctl/cli/child.h"

#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/os/file.h"
#include "supervisor/ctl/cli/exits.h"

/*
 * Sets up the child's standard input. Uses a memfd instead of a pipe, so that writing the input
 * never has to wait for the child.
 */
static bool set_input(const struct child_options *options)
{
    const int fd = memfd_create("value", MFD_CLOEXEC);

    return fd >= 0 && ms_file_write_at(fd, options->input, options->input_bytes, 0) &&
           dup2(fd, STDIN_FILENO) >= 0;
}

static bool set_variables(const struct child_options *options)
{
    char revision[sizeof("18446744073709551615")];

    (void)snprintf(revision, sizeof(revision), "%" PRIu64, options->revision);
    return setenv("METASTORECTL_EVENT", options->event, 1) == 0 &&
           setenv("METASTORECTL_KEY", options->key, 1) == 0 &&
           setenv("METASTORECTL_REVISION", revision, 1) == 0;
}

static bool wait_for_start(int start_fd)
{
    eventfd_t count;

    return TEMP_FAILURE_RETRY(eventfd_read(start_fd, &count)) == 0;
}

[[noreturn]] static void become_program(const struct child_options *options, pid_t parent)
{
    sigset_t none;
    int saved_errno;

    /*
     * Undo the signal settings made by ctl_signals_open(). These calls cannot fail with valid
     * arguments.
     */
    (void)sigemptyset(&none);
    (void)sigprocmask(SIG_SETMASK, &none, NULL);
    (void)signal(SIGPIPE, SIG_DFL);
    (void)signal(SIGXFSZ, SIG_DFL);
    if (prctl(PR_SET_PDEATHSIG, SIGKILL) == 0 && getppid() == parent &&
        (!options->new_process_group || setpgid(0, 0) == 0) &&
        (options->input == NULL || set_input(options)) && set_variables(options) &&
        (options->start_fd == NULL || wait_for_start(*options->start_fd))) {
        (void)execvp(options->argv[0], options->argv);
    }
    saved_errno = errno;
    (void)dprintf(STDERR_FILENO, "error: cannot run %s: %s\n", options->argv[0],
                  strerror(saved_errno));
    _exit(saved_errno == ENOENT ? EXIT_NO_PROGRAM : EXIT_CANNOT_EXECUTE);
}

int child_start(struct child *child, const struct child_options *options, struct ms_err *err)
{
    const pid_t parent = getpid();
    pid_t pid;

    /*
     * Restore the default SIGCHLD action. If this process inherited SIGCHLD as ignored, the kernel
     * would discard the child's exit status.
     */
    (void)signal(SIGCHLD, SIG_DFL);
    pid = fork();
    if (pid < 0) {
        return ms_err_set(err, MS_EIO, errno, "cannot start %s", options->argv[0]);
    }
    if (pid == 0) {
        become_program(options, parent);
    }
    if (options->new_process_group) {
        /*
         * Ignore the result. setpgid() fails only if the child has already set its own process
         * group, and then nothing is left to do.
         */
        (void)setpgid(pid, pid);
    }
    *child = (struct child){.pid = pid};
    return MS_OK;
}

void child_set_reaped(struct child *child, int wait_status)
{
    child->pid = 0;
    child->status =
        WIFEXITED(wait_status) ? WEXITSTATUS(wait_status) : EXIT_OF_SIGNAL(WTERMSIG(wait_status));
}

bool child_is_running(const struct child *child)
{
    siginfo_t info = {0};

    return waitid(P_PID, (id_t)child->pid, &info, WEXITED | WNOHANG | WNOWAIT) == 0 &&
           info.si_pid == 0;
}

int child_reap(struct child *child, struct ms_err *err)
{
    const pid_t pid = child->pid;
    int status;

    child->pid = 0;
    if (TEMP_FAILURE_RETRY(waitpid(pid, &status, 0)) < 0) {
        return ms_err_set(err, MS_EIO, errno, "cannot wait for process %d", pid);
    }
    child_set_reaped(child, status);
    return MS_OK;
}

static bool is_executable(const char *path)
{
    struct stat st;

    return stat(path, &st) == 0 && S_ISREG(st.st_mode) && access(path, X_OK) == 0;
}

bool child_can_run(const char *program)
{
    const char *dirs = getenv("PATH");
    char path[PATH_MAX];

    if (strchr(program, '/') != NULL) {
        return is_executable(program);
    }
    for (dirs = dirs != NULL ? dirs : "/bin:/usr/bin";; dirs++) {
        const int len_bytes = (int)strcspn(dirs, ":");

        (void)snprintf(path, sizeof(path), "%.*s%s%s", len_bytes, dirs, len_bytes > 0 ? "/" : "",
                       program);
        if (is_executable(path)) {
            return true;
        }
        dirs += len_bytes;
        if (*dirs == '\0') {
            return false;
        }
    }
}
