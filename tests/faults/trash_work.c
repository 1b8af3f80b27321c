/*
 * The only step creates a large file and deletes it. A power cut may bring back its name, but then
 * with the whole file, because a truncated snapshot would look corrupt.
 */
#include "tests/faults/trash_work.h"

#include <fcntl.h>
#include <sched.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/os/file.h"
#include "storaged/disk/io.h"
#include "storaged/disk/trash.h"
#include "tests/faults/layer.h"

#define NAME "large"

static int run(const struct place *place, struct ms_err *err)
{
    const int dir_fd = open(place->data, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    const int fd = dir_fd < 0 ? -1 : openat(dir_fd, "new", O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
    int rc = MS_OK;

    if (fd < 0 || ftruncate(fd, TRASH_FILE_BYTES_MIN) != 0 || fsync(fd) != 0 ||
        renameat(dir_fd, "new", dir_fd, NAME) != 0 || fsync(dir_fd) != 0 ||
        trash_unlink(dir_fd, NAME) != 0) {
        rc = DISK_IO_ERROR(err, "cannot create and delete " NAME);
    } else {
        layer_try(1);
        layer_ack(1);
    }
    while (trash_is_busy()) {
        (void)sched_yield();
    }
    ms_file_close(fd);
    ms_file_close(dir_fd);
    return rc;
}

static bool check(const struct place *place, uint64_t acked, uint64_t *step, char *why)
{
    char path[sizeof(place->data) + sizeof(NAME) + 1];
    struct stat st;

    (void)snprintf(path, sizeof(path), "%s/" NAME, place->data);
    *step = acked; /* A deletion need not be durable. */
    return stat(path, &st) != 0 || st.st_size == TRASH_FILE_BYTES_MIN ||
           check_failed(why, "the file came back with %lld bytes", (long long)st.st_size);
}

const struct workload trash_work = {
    .name = "trash", .cost = 2, .last_step = 1, .run = run, .check = check};
