#include "supervisor/node/log_file.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/log.h"
#include "common/os/file.h"

#define FILE_MODE 0640

/*
 * Creates a missing log file for the owner of its directory, who may start the node next. Errors
 * are left to the caller, which opens the file.
 */
static void create_for_owner(const char *name)
{
    const char *slash = strrchr(name, '/');
    char path[MS_CONFIG_PATH_BYTES];
    struct stat dir;
    int dir_fd;
    int fd = -1;

    (void)snprintf(path, sizeof(path), "%s", name);
    dir_fd = open(dirname(path), O_PATH | O_DIRECTORY | O_CLOEXEC);
    if (dir_fd >= 0 && fstat(dir_fd, &dir) == 0 && dir.st_uid != 0) {
        fd = openat(dir_fd, slash != NULL ? slash + 1 : name,
                    O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, FILE_MODE);
    }
    if (fd >= 0 && fchown(fd, dir.st_uid, dir.st_gid) != 0) {
        ms_log(MS_LOG_WARN, "the log file belongs to root", MS_F_STR("error", strerror(errno)));
    }
    ms_file_close(fd);
    ms_file_close(dir_fd);
}

static int open_destination(const struct ms_config *config, const char *name, int *out_fd,
                            struct ms_err *err)
{
    /*
     * With --user, do not follow a symbolic link. The log file is opened as root, so that user
     * could otherwise use a link to make root write to any file.
     */
    const int no_follow = config->user[0] != '\0' ? O_NOFOLLOW : 0;

    /*
     * Duplicate standard error or standard output instead of opening its path, which fails if the
     * stream is a socket.
     */
    if (strcmp(name, "stderr") == 0 || strcmp(name, "/dev/stderr") == 0) {
        *out_fd = fcntl(STDERR_FILENO, F_DUPFD_CLOEXEC, 0);
    } else if (strcmp(name, "stdout") == 0 || strcmp(name, "/dev/stdout") == 0) {
        *out_fd = fcntl(STDOUT_FILENO, F_DUPFD_CLOEXEC, 0);
    } else {
        if (geteuid() == 0) {
            create_for_owner(name);
        }
        /* O_NONBLOCK keeps a FIFO without a reader from blocking the start. */
        *out_fd = open(
            name, O_WRONLY | O_CREAT | O_APPEND | O_NOCTTY | O_NONBLOCK | O_CLOEXEC | no_follow,
            FILE_MODE);
    }
    return *out_fd >= 0 ? MS_OK
                        : ms_err_set(err, MS_EIO, errno, "option --log-file: cannot open %s", name);
}

int log_file_open(const struct ms_config *config, struct ms_err *err)
{
    char list[sizeof(config->log_file)];
    char *second = list;
    const char *first;
    int first_fd = -1;
    int second_fd = -1;
    int rc;

    if (config->log_file[0] == '\0') {
        return MS_OK;
    }
    (void)snprintf(list, sizeof(list), "%s", config->log_file);
    first = strsep(&second, ",");
    if (second != NULL && strchr(second, ',') != NULL) {
        return ms_err_set(err, MS_EUSAGE, 0, "option --log-file may list at most two destinations");
    }
    MS_TRY_GOTO(out, open_destination(config, first, &first_fd, err));
    if (second != NULL) {
        MS_TRY_GOTO(out, open_destination(config, second, &second_fd, err));
    }
    if ((second != NULL && dup2(second_fd, STDOUT_FILENO) < 0) ||
        dup2(first_fd, STDERR_FILENO) < 0) {
        rc = ms_err_set(err, MS_EIO, errno, "option --log-file: cannot redirect the log");
        goto out;
    }
    if (second != NULL) {
        ms_log_copy_to_stdout();
    }
out:
    ms_file_close(first_fd);
    ms_file_close(second_fd);
    return rc;
}
