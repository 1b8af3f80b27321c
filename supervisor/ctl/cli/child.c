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
#include <unistd.h>

#include "common/base/base64.h"
#include "common/os/file.h"
#include "supervisor/ctl/cli/exits.h"

/*
 * Sets up the child's standard input. Uses a memfd instead of a pipe, so that writing the input
 * never has to wait for the child.
 */
static bool set_input(const struct child_options *options)
{
    const int fd = memfd_create("value", MFD_CLOEXEC);

    return fd >= 0 && ms_file_write_at(fd, options->input->data, options->input->len_bytes, 0) &&
           dup2(fd, STDIN_FILENO) >= 0;
}

/*
 * A variable ends at a zero byte. Such a byte is escaped, because a key that is cut short or
 * missing could make a script act on another key.
 */
static bool set_key(struct ms_bytes key)
{
    char *text = calloc(strlen("\\x00") * key.len_bytes + 1, 1);
    char *base64 = calloc(MS_BASE64_ENCODED_BYTES(key.len_bytes) + 1, 1);
    bool is_set = false;

    if (text != NULL && base64 != NULL) {
        char *end = text;

        for (size_t i = 0; i < key.len_bytes; i++) {
            end = key.data[i] == 0 ? stpcpy(end, "\\x00") : mempcpy(end, &key.data[i], 1);
        }
        (void)ms_base64_encode(key.data, key.len_bytes, base64);
        is_set = setenv("METASTORECTL_KEY", text, 1) == 0 &&
                 setenv("METASTORECTL_KEY_BASE64", base64, 1) == 0;
    }
    free(text);
    free(base64);
    return is_set;
}

static bool set_variables(const struct child_options *options)
{
    char revision[sizeof("18446744073709551615")];

    (void)snprintf(revision, sizeof(revision), "%" PRIu64, options->revision);
    return setenv("METASTORECTL_EVENT", options->event, 1) == 0 && set_key(options->key) &&
           setenv("METASTORECTL_REVISION", revision, 1) == 0;
}

static bool wait_for_start(int start_fd)
{
    eventfd_t count;

    return TEMP_FAILURE_RETRY(eventfd_read(start_fd, &count)) == 0;
}

[[noreturn]] static void become_program(const struct child_options *options, int start_fd,
                                        pid_t parent)
{
    sigset_t none;
    int saved_errno;

    /*
     * Undo the signal settings of ctl_signals_open() and the keeper. These calls cannot fail with
     * valid arguments.
     */
    (void)sigemptyset(&none);
    (void)sigprocmask(SIG_SETMASK, &none, NULL);
    (void)signal(SIGPIPE, SIG_DFL);
    (void)signal(SIGXFSZ, SIG_DFL);
    if (prctl(PR_SET_PDEATHSIG, SIGKILL) == 0 && getppid() == parent &&
        (!options->new_process_group || setpgid(0, 0) == 0) &&
        (options->input == NULL || set_input(options)) && set_variables(options) &&
        wait_for_start(start_fd)) {
        (void)execvp(options->argv[0], options->argv);
    }
    saved_errno = errno;
    (void)dprintf(STDERR_FILENO, "error: cannot run %s: %s\n", options->argv[0],
                  strerror(saved_errno));
    _exit(saved_errno == ENOENT ? EXIT_NO_PROGRAM : EXIT_CANNOT_EXECUTE);
}

pid_t child_start(const struct child_options *options, int start_fd)
{
    const pid_t parent = getpid();
    const pid_t pid = fork();

    if (pid == 0) {
        become_program(options, start_fd, parent);
    }
    if (pid > 0 && options->new_process_group) {
        /* The child does the same, so that the group exists whichever process runs first. */
        (void)setpgid(pid, pid);
    }
    return pid;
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
