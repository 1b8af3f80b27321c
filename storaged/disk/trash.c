/*
 * A large file loses its name at once, but an open descriptor keeps its blocks. A detached thread
 * waits until the readers have released their shared locks, and then truncates the file in steps.
 * If anything fails or the process ends, closing the last descriptor frees the rest.
 */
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
#include "common/os/dir.h"
#include "common/os/file.h"
#include "storaged/disk/dir.h"

#define STEP_BYTES  (8 << 20)
#define THREADS_MAX 16

struct unlinked_file {
    int fd;
    int dir_fd;
};

struct job {
    void (*run)(void *ctx);
    void *ctx;
};

static atomic_uint threads;

static void *run_job(void *ctx)
{
    struct job *job = ctx;

    job->run(job->ctx);
    free(job);
    threads--;
    return NULL;
}

bool trash_start(void (*run)(void *ctx), void *ctx)
{
    struct job *job = threads < THREADS_MAX ? malloc(sizeof(*job)) : NULL;
    sigset_t mask;
    sigset_t before;
    pthread_t thread;
    bool is_started;

    if (job == NULL) {
        return false;
    }
    *job = (struct job){.run = run, .ctx = ctx};
    threads++;
    (void)sigfillset(&mask);
    (void)pthread_sigmask(SIG_BLOCK, &mask, &before);
    is_started = pthread_create(&thread, NULL, run_job, job) == 0;
    (void)pthread_sigmask(SIG_SETMASK, &before, NULL);
    if (is_started) {
        (void)pthread_detach(thread); /* A shutdown must not wait for a reader. */
    } else {
        free(job);
        threads--;
    }
    return is_started;
}

bool trash_is_busy(void)
{
    return threads > 0;
}

/* Returns the size of a large file that has no name, and 0 for any other. */
static off_t unlinked_bytes(int fd)
{
    struct stat st;
    const bool is_unlinked = fd >= 0 && fstat(fd, &st) == 0 && st.st_nlink == 0;

    return is_unlinked && st.st_size >= TRASH_FILE_BYTES_MIN ? st.st_size : 0;
}

void trash_shrink(int fd)
{
    for (off_t bytes = unlinked_bytes(fd); bytes > 0;) {
        bytes -= MIN(bytes, STEP_BYTES);
        /* Without the sync, a file system with a journal would combine the steps. */
        if (ftruncate(fd, bytes) != 0 || fsync(fd) != 0) {
            return;
        }
    }
}

static void release(struct unlinked_file *file)
{
    ms_file_close(file->fd);
    ms_file_close(file->dir_fd);
    free(file);
}

static void free_file(void *ctx)
{
    struct unlinked_file *file = ctx;

    /* The sync keeps a power failure from bringing back the name of a truncated file. */
    if (fsync(file->dir_fd) == 0 && flock(file->fd, LOCK_EX) == 0) {
        trash_shrink(file->fd);
    }
    release(file);
}

static bool should_free_in_steps(int dir_fd, const char *name)
{
    struct stat st;
    const bool is_large = fstatat(dir_fd, name, &st, 0) == 0 && st.st_size >= TRASH_FILE_BYTES_MIN;

    /* If space is short, it is needed at once. */
    return is_large &&
           (uint64_t)st.st_size <= disk_dir_free_bytes(dir_fd) / MS_DISK_TEMPORARY_SHARE;
}

int trash_unlink(int dir_fd, const char *name)
{
    struct unlinked_file *file = should_free_in_steps(dir_fd, name) ? malloc(sizeof(*file)) : NULL;
    int result;
    int cause;

    if (file == NULL) {
        return unlinkat(dir_fd, name, 0);
    }
    file->fd = ms_file_open(dir_fd, name, O_WRONLY | O_NOFOLLOW);
    /* A sync of a duplicate could consume an error that the caller's own sync must see. */
    file->dir_fd = openat(dir_fd, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    result = unlinkat(dir_fd, name, 0);
    cause = errno;
    if (result != 0 || !trash_start(free_file, file)) {
        release(file);
    }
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

static void close_reader(void *fd)
{
    ms_file_close((int)(intptr_t)fd);
}

void trash_close_reader(int fd)
{
    if (unlinked_bytes(fd) == 0 || !trash_start(close_reader, (void *)(intptr_t)fd)) {
        ms_file_close(fd);
    }
}

int trash_remove_dir(int at_fd, const char *path, struct ms_err *err)
{
    const int fd = openat(at_fd, path, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    struct ms_dir dir = ms_dir_open(fd, ".");
    off_t freed_bytes = 0;
    struct stat st;

    while (ms_dir_next(&dir)) {
        if (fstatat(fd, dir.name, &st, AT_SYMLINK_NOFOLLOW) == 0 && st.st_nlink == 1 &&
            unlinkat(fd, dir.name, 0) == 0) {
            freed_bytes += st.st_size;
        }
        if (freed_bytes >= STEP_BYTES) {
            (void)fsync(fd);
            freed_bytes = 0;
        }
    }
    (void)ms_dir_close(&dir, MS_OK, path, NULL);
    ms_file_close(fd);
    return ms_dir_remove(at_fd, path, err); /* Removes the rest, and reports any failure. */
}
