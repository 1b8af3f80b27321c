#include "supervisor/admin/address.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <limits.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include "common/os/disk.h"
#include "common/os/file.h"
#include "common/os/pidfd.h"

#define NOTE "This volume cannot hold a socket, so the admin socket has an abstract address.\n"

static int use_address(int fd, const char *path, bool is_bind)
{
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    const char *slash = strrchr(path, '/');
    int len = snprintf(address.sun_path, sizeof(address.sun_path), "%s", path);
    int dir_fd = -1;
    int result = -1;
    int error = ENAMETOOLONG;

    if ((size_t)len >= sizeof(address.sun_path) && len < PATH_MAX && slash != NULL) {
        char dir[PATH_MAX];

        (void)snprintf(dir, sizeof(dir), "%.*s/", (int)(slash - path), path);
        dir_fd = open(dir, O_PATH | O_DIRECTORY | O_CLOEXEC);
        if (dir_fd < 0) {
            return -1;
        }
        len = snprintf(address.sun_path, sizeof(address.sun_path), "/proc/self/fd/%d%s", dir_fd,
                       slash);
    }
    if ((size_t)len < sizeof(address.sun_path)) {
        result = is_bind ? bind(fd, (const struct sockaddr *)&address, sizeof(address))
                         : connect(fd, (const struct sockaddr *)&address, sizeof(address));
        error = errno;
    }
    ms_file_close(dir_fd);
    errno = error;
    return result;
}

/* Fills in the abstract address for `path` and the status of its directory. Returns 0 on error. */
static socklen_t make_abstract(const char *path, struct sockaddr_un *address, struct stat *dir)
{
    const char *slash = strrchr(path, '/');
    char copy[PATH_MAX];

    *address = (struct sockaddr_un){.sun_family = AF_UNIX};
    (void)snprintf(copy, sizeof(copy), "%s", path);
    if (stat(dirname(copy), dir) != 0) {
        return 0;
    }
    (void)snprintf(address->sun_path + 1, sizeof(address->sun_path) - 1, "metastore/%jx/%jx/%s",
                   (uintmax_t)dir->st_dev, (uintmax_t)dir->st_ino,
                   slash != NULL ? slash + 1 : path);
    return (socklen_t)(offsetof(struct sockaddr_un, sun_path) + 1 + strlen(address->sun_path + 1));
}

/* Returns true for the errors with which file systems decline to create a socket. */
static bool is_declined(int sys_errno)
{
    return sys_errno == EPERM || sys_errno == EOPNOTSUPP || sys_errno == ENOSYS ||
           sys_errno == EINVAL || sys_errno == EIO || ms_disk_is_shortage(sys_errno);
}

int admin_address_bind(int fd, const char *path)
{
    struct sockaddr_un address;
    socklen_t address_bytes;
    struct stat dir;
    int note_fd;

    if (use_address(fd, path, true) == 0) {
        return 0;
    }
    if (!is_declined(errno) || (address_bytes = make_abstract(path, &address, &dir)) == 0 ||
        bind(fd, (const struct sockaddr *)&address, address_bytes) != 0) {
        return -1;
    }
    /* The note only helps metastorectl to find the node, and may not fit either. */
    note_fd = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_NOFOLLOW | O_CLOEXEC, 0600);
    if (note_fd >= 0 && !ms_file_write_at(note_fd, NOTE, strlen(NOTE), 0)) {
        (void)unlink(path);
    }
    ms_file_close(note_fd);
    return 0;
}

/* Returns the number of PID namespaces in which /proc sees the process, or -1 if it is unknown. */
static int count_pid_namespaces(pid_t pid)
{
    /* Unlike /proc/PID/status, this is readable even if /proc hides other users' processes. */
    const int pid_fd = ms_pidfd_open(pid);
    char text[1024] = "";
    char path[64];
    const char *ids;
    int count = 0;
    int fd;

    (void)snprintf(path, sizeof(path), "/proc/self/fdinfo/%d", pid_fd);
    fd = ms_file_open(AT_FDCWD, path, O_RDONLY);
    if (fd < 0 || ms_file_read(fd, text, sizeof(text) - 1) <= 0 ||
        strstr(text, "Pid:\t-1") != NULL) {
        count = -1;
    }
    /* Before Linux 5.5, the line is missing for every process. */
    ids = strstr(text, "NSpid:");
    for (size_t i = 0; count >= 0 && ids != NULL && i < strcspn(ids, "\n"); i++) {
        count += ids[i] == '\t';
    }
    ms_file_close(fd);
    ms_file_close(pid_fd);
    return count;
}

/* The kernel reports a peer as pid 0 unless it is in our PID namespace or in a descendant of it. */
static bool shares_pid_namespace(pid_t peer)
{
    const int count = count_pid_namespaces(peer);

    return count >= 0 && count == count_pid_namespaces(getpid());
}

bool admin_address_admits(int fd, pid_t peer)
{
    struct sockaddr_un address = {0};
    socklen_t address_bytes = sizeof(address);

    return getsockname(fd, (struct sockaddr *)&address, &address_bytes) == 0 &&
           (address.sun_path[0] != '\0' || shares_pid_namespace(peer));
}

int admin_address_connect(int fd, const char *path)
{
    struct ucred peer;
    socklen_t peer_bytes = sizeof(peer);
    struct sockaddr_un address;
    socklen_t address_bytes;
    struct stat dir;
    int error;

    if (use_address(fd, path, false) == 0) {
        return 0;
    }
    error = errno;
    if ((error != ENOENT && !admin_address_is_note(path)) ||
        (address_bytes = make_abstract(path, &address, &dir)) == 0 ||
        connect(fd, (const struct sockaddr *)&address, address_bytes) != 0) {
        errno = error;
        return -1;
    }
    /* Every user can bind an abstract address, and some commands send a password. */
    if (getsockopt(fd, SOL_SOCKET, SO_PEERCRED, &peer, &peer_bytes) != 0 ||
        (peer.uid != 0 && peer.uid != geteuid() && peer.uid != dir.st_uid) ||
        !shares_pid_namespace(peer.pid)) {
        errno = EACCES;
        return -1;
    }
    return 0;
}

bool admin_address_is_note(const char *path)
{
    const int fd = ms_file_open(AT_FDCWD, path, O_RDONLY | O_NOFOLLOW);
    char text[sizeof(NOTE)];
    const ssize_t len_bytes = fd >= 0 ? ms_file_read(fd, text, sizeof(text)) : -1;
    /* A crash or a full volume can cut the note short. */
    const bool is_note = len_bytes >= 0 && memcmp(text, NOTE, (size_t)len_bytes) == 0;

    ms_file_close(fd);
    return is_note;
}
