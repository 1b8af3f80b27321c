#include "supervisor/admin/address.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>

#include "common/os/file.h"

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

int admin_address_bind(int fd, const char *path)
{
    return use_address(fd, path, true);
}

int admin_address_connect(int fd, const char *path)
{
    return use_address(fd, path, false);
}
