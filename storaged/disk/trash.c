#include "storaged/disk/trash.h"

#include <errno.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/node/disk_policy.h"
#include "common/os/file.h"
#include "storaged/disk/dir.h"

#define STEP_BYTES  (8 << 20)
#define THREADS_MAX 16

static atomic_uint threads;

void trash_shrink(int fd)
{
    struct stat st;

    if (fd >= 0 && fstat(fd, &st) == 0 && st.st_nlink == 0 && st.st_size >= TRASH_FILE_BYTES_MIN) {
        /* Without the sync, a file system with a journal would combine the steps. */
        do {
            st.st_size -= MIN(st.st_size, STEP_BYTES);
        } while (ftruncate(fd, st.st_size) == 0 && fsync(fd) == 0 && st.st_size > 0);
    }
}

static void release(int *fds)
{
    ms_file_close(fds[0]);
    ms_file_close(fds[1]);
    free(fds);
    threads--;
}

static void *free_file(void *ctx)
{
    int *fds = ctx;

    /* The sync keeps a power failure from bringing back the name of a truncated file. */
    if (fsync(fds[1]) == 0 && flock(fds[0], LOCK_EX) == 0) {
        trash_shrink(fds[0]);
    }
    release(fds);
    return NULL;
}

int trash_unlink(int dir_fd, const char *name)
{
    int *fds = NULL; /* the file and its directory */
    sigset_t mask;
    sigset_t before;
    pthread_t thread;
    struct stat st;
    int result;
    int cause;

    if (threads >= THREADS_MAX || fstatat(dir_fd, name, &st, 0) != 0 ||
        st.st_size < TRASH_FILE_BYTES_MIN ||
        (uint64_t)st.st_size > disk_dir_free_bytes(dir_fd) / MS_DISK_TEMPORARY_SHARE ||
        (fds = malloc(2 * sizeof(*fds))) == NULL) {
        return unlinkat(dir_fd, name, 0);
    }
    fds[0] = ms_file_open(dir_fd, name, O_WRONLY | O_NOFOLLOW);
    /* A sync of a duplicate could consume an error that the caller's own sync must see. */
    fds[1] = openat(dir_fd, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    result = unlinkat(dir_fd, name, 0);
    cause = errno;
    threads++;
    (void)sigfillset(&mask);
    (void)pthread_sigmask(SIG_BLOCK, &mask, &before);
    if (result == 0 && pthread_create(&thread, NULL, free_file, fds) == 0) {
        (void)pthread_detach(thread); /* A shutdown must not wait for a reader. */
    } else {
        release(fds);
    }
    (void)pthread_sigmask(SIG_SETMASK, &before, NULL);
    errno = cause;
    return result;
}

int trash_open_reader(int dir_fd, const char *name)
{
    const int fd = ms_file_open(dir_fd, name, O_RDONLY | O_NOFOLLOW);

    if (fd >= 0) {
        (void)flock(fd, LOCK_SH | LOCK_NB); /* Where locks do not work, no file is truncated. */
    }
    return fd;
}
