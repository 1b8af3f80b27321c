/*
 * Creates an ext4 image, mounts it through a loop device, and freezes or thaws it.
 */
#include "tests/support/disk.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/fs.h>
#include <sched.h>
#include <signal.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <sys/wait.h>
#include <unistd.h>

#include "tests/support/check.h"
#include "tests/support/node.h"

enum {
    IMAGE_BYTES = 512 * 1024 * 1024 /* Size of the file system image, which is a sparse file. */
};

static bool run(const char *const argv[])
{
    char output[512];

    return node_command(argv, output, sizeof(output)) == 0;
}

static bool make_image(const char *path)
{
    const char *const make[] = {"mkfs.ext4", "-q", "-F", path, NULL};
    int fd = open(path, O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    bool made = fd >= 0 && ftruncate(fd, IMAGE_BYTES) == 0;

    if (fd >= 0) {
        (void)close(fd);
    }
    return made && run(make);
}

/* Waits until the test closes its end of the pipe or dies, then thaws the file system. */
static void run_reaper(int fd, int pipe_fd)
{
    char byte;

    (void)setsid();
    (void)signal(SIGINT, SIG_IGN);
    (void)signal(SIGTERM, SIG_IGN);
    (void)!read(pipe_fd, &byte, 1);
    (void)ioctl(fd, FITHAW, 0); /* This call fails harmlessly if the file system is not frozen. */
    _exit(0);
}

static void start_reaper(struct disk *disk)
{
    int fds[2];

    check_that(pipe2(fds, O_CLOEXEC) == 0, "pipe: %s", strerror(errno));
    disk->reaper = fork();
    check_that(disk->reaper >= 0, "fork: %s", strerror(errno));
    if (disk->reaper == 0) {
        (void)close(fds[1]);
        run_reaper(disk->fd, fds[0]);
    }
    (void)close(fds[0]);
    disk->reaper_fd = fds[1];
}

bool disk_create(struct disk *disk, const char *image_path, const char *directory,
                 const char **reason)
{
    const char *const mount_args[] = {"mount",    "-o",      "loop,errors=remount-ro",
                                      image_path, directory, NULL};

    if (geteuid() != 0 || unshare(CLONE_NEWNS) != 0 ||
        mount("none", "/", NULL, (unsigned long)MS_REC | MS_PRIVATE, NULL) != 0) {
        *reason = "mounting is not allowed here";
        return false;
    }
    if (!make_image(image_path)) {
        *reason = "mkfs.ext4 is missing or does not work";
        return false;
    }
    check_that(mkdir(directory, 0700) == 0, "mkdir %s: %s", directory, strerror(errno));
    if (!run(mount_args)) {
        *reason = "no loop device";
        (void)rmdir(directory);
        return false;
    }
    disk->fd = open(directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    check_that(disk->fd >= 0, "open %s: %s", directory, strerror(errno));
    start_reaper(disk);
    return true;
}

void disk_destroy(struct disk *disk)
{
    (void)close(disk->reaper_fd);
    (void)waitpid(disk->reaper, NULL, 0);
    (void)close(disk->fd);
}

void disk_make_read_only(const struct disk *disk)
{
    char link[64];
    char device[256];
    char path[320];
    struct stat st;
    ssize_t length;
    int fd;

    check_that(fstat(disk->fd, &st) == 0, "stat a disk: %s", strerror(errno));
    (void)snprintf(link, sizeof(link), "/sys/dev/block/%u:%u", major(st.st_dev), minor(st.st_dev));
    length = readlink(link, device, sizeof(device) - 1);
    check_that(length > 0, "read %s: %s", link, strerror(errno));
    device[length] = '\0';
    (void)snprintf(path, sizeof(path), "/sys/fs/ext4%s/trigger_fs_error", strrchr(device, '/'));
    fd = open(path, O_WRONLY | O_CLOEXEC);
    check_that(fd >= 0 && write(fd, "1", 1) == 1, "write %s: %s", path, strerror(errno));
    (void)close(fd);
}

void disk_freeze(const struct disk *disk)
{
    check_that(ioctl(disk->fd, FIFREEZE, 0) == 0, "freeze a disk: %s", strerror(errno));
}

void disk_thaw(const struct disk *disk)
{
    check_that(ioctl(disk->fd, FITHAW, 0) == 0, "thaw a disk: %s", strerror(errno));
}
