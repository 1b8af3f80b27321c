/*
 * snapshot_doubt: snapshot_verify on a work_thread.
 */
#include "storaged/snapshot/doubt.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/log.h"
#include "storaged/disk/work_thread.h"
#include "storaged/snapshot/verify.h"

struct snapshot_doubt {
    struct work_thread thread;
    struct snapshot_file sound; /* the one found sound last; index 0: none */
    /* The thread's while it is busy. */
    struct snapshot_file file;
    int fd;
    int status;
    struct ms_err err;
    struct snapshot_summary summary;
};

static bool goes_on(void *ctx, uint64_t read_bytes)
{
    const struct snapshot_doubt *doubt = ctx;

    (void)read_bytes;
    return !atomic_load_explicit(&doubt->thread.cancel, memory_order_relaxed);
}

static void run(void *ctx)
{
    struct snapshot_doubt *doubt = ctx;
    struct snapshot_source source = {.fd = doubt->fd, .go_on = goes_on, .ctx = doubt};
    char name[SNAPSHOT_NAME_BYTES];
    const struct snapshot_input input = {
        .read = snapshot_source_read, .ctx = &source, .name = name};
    const struct snapshot_verify_options options = {.input = &input};

    snapshot_files_name(&doubt->file, name);
    doubt->status = snapshot_verify(&options, &doubt->summary, &doubt->err);
}

int snapshot_doubt_create(struct snapshot_doubt **out, struct ms_err *err)
{
    struct snapshot_doubt *doubt = calloc(1, sizeof(*doubt));
    int rc;

    if (doubt == NULL) {
        return ms_err_set(err, MS_ENOMEM, 0, "memory to look through snapshots");
    }
    doubt->fd = -1;
    rc = work_thread_init(&doubt->thread, run, doubt, err);
    if (rc != MS_OK) {
        free(doubt);
        return rc;
    }
    *out = doubt;
    return MS_OK;
}

static void close_file(struct snapshot_doubt *doubt)
{
    if (doubt->fd >= 0) {
        (void)close(doubt->fd);
        doubt->fd = -1;
    }
}

void snapshot_doubt_destroy(struct snapshot_doubt *doubt)
{
    if (doubt != NULL) {
        work_thread_fini(&doubt->thread);
        close_file(doubt);
        free(doubt);
    }
}

int snapshot_doubt_fd(const struct snapshot_doubt *doubt)
{
    return doubt->thread.done_fd;
}

bool snapshot_doubt_is_busy(const struct snapshot_doubt *doubt)
{
    return doubt->thread.busy;
}

static bool is_sound(const struct snapshot_doubt *doubt, const struct snapshot_file *file)
{
    return file->index != 0 && doubt->sound.index == file->index && doubt->sound.term == file->term;
}

bool snapshot_doubt_vouches(struct snapshot_doubt *doubt, const struct snapshot_file *file)
{
    const bool vouches = is_sound(doubt, file);

    if (vouches) {
        doubt->sound = (struct snapshot_file){0};
    }
    return vouches;
}

void snapshot_doubt_raise(struct snapshot_doubt *doubt, const struct snapshot_file *file, int fd)
{
    if (doubt->thread.busy || is_sound(doubt, file)) {
        return;
    }
    /* Others read at places that they name, so the position is the thread's alone. */
    doubt->fd = fcntl(fd, F_DUPFD_CLOEXEC, 0);
    if (doubt->fd < 0 || lseek(doubt->fd, 0, SEEK_SET) != 0) {
        ms_log(MS_LOG_WARN, "cannot look through a snapshot", MS_F_U64("index", file->index),
               MS_F_STR("reason", strerror(errno)));
        close_file(doubt);
        return; /* the next complaint tries again */
    }
    doubt->file = *file;
    work_thread_start(&doubt->thread);
}

bool snapshot_doubt_confirmed(struct snapshot_doubt *doubt, struct snapshot_file *out,
                              struct ms_err *why)
{
    if (!work_thread_collect(&doubt->thread)) {
        return false;
    }
    close_file(doubt);
    if (doubt->status == MS_OK) {
        doubt->sound = doubt->file;
    }
    if (doubt->status != MS_ECORRUPT && doubt->status != MS_EIO) {
        return false;
    }
    *out = doubt->file;
    *why = doubt->err;
    return true;
}
