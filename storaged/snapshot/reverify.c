/*
 * Runs snapshot_verify() on a work_thread and remembers the last snapshot that passed.
 */
#include "storaged/snapshot/reverify.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/log.h"
#include "common/os/file.h"
#include "common/os/work_thread.h"
#include "storaged/snapshot/verify.h"

struct snapshot_reverify {
    struct ms_work_thread thread;
    /* Last snapshot that passed verification. Its index is 0 if there is none. */
    struct snapshot_file last_valid;
    /* While a verification is running, the following fields belong to the verification thread. */
    struct snapshot_file file;
    int fd;
    int status;
    struct ms_err err;
    struct snapshot_summary summary;
};

static void run(void *ctx)
{
    struct snapshot_reverify *reverify = ctx;
    struct snapshot_source source = {.fd = reverify->fd, .cancel = &reverify->thread.cancel};
    char name[SNAPSHOT_NAME_BYTES];
    const struct snapshot_input input = {
        .read = snapshot_source_read, .ctx = &source, .name = name};
    const struct snapshot_verify_options options = {.input = &input};

    snapshot_files_name(&reverify->file, name);
    reverify->status = snapshot_verify(&options, &reverify->summary, &reverify->err);
    /* One failed read proves nothing. */
    if (reverify->status != MS_OK && lseek(reverify->fd, 0, SEEK_SET) == 0) {
        reverify->status = snapshot_verify(&options, &reverify->summary, &reverify->err);
    }
}

int snapshot_reverify_create(struct snapshot_reverify **out, struct ms_err *err)
{
    struct snapshot_reverify *reverify = calloc(1, sizeof(*reverify));
    int rc;

    if (reverify == NULL) {
        return ms_err_set(err, MS_ENOMEM, 0, "cannot allocate the snapshot verifier");
    }
    reverify->fd = -1;
    rc = ms_work_thread_init(&reverify->thread, run, reverify, err);
    if (rc != MS_OK) {
        free(reverify);
        return rc;
    }
    *out = reverify;
    return MS_OK;
}

static void close_file(struct snapshot_reverify *reverify)
{
    ms_file_close(reverify->fd);
    reverify->fd = -1;
}

void snapshot_reverify_destroy(struct snapshot_reverify *reverify)
{
    if (reverify != NULL) {
        ms_work_thread_fini(&reverify->thread);
        close_file(reverify);
        free(reverify);
    }
}

int snapshot_reverify_fd(const struct snapshot_reverify *reverify)
{
    return reverify->thread.done_fd;
}

bool snapshot_reverify_is_busy(const struct snapshot_reverify *reverify)
{
    return reverify->thread.busy;
}

static bool is_valid(const struct snapshot_reverify *reverify, const struct snapshot_file *file)
{
    return file->index != 0 && reverify->last_valid.index == file->index &&
           reverify->last_valid.term == file->term;
}

bool snapshot_reverify_take_valid(struct snapshot_reverify *reverify,
                                  const struct snapshot_file *file)
{
    const bool was_valid = is_valid(reverify, file);

    if (was_valid) {
        reverify->last_valid = (struct snapshot_file){0};
    }
    return was_valid;
}

void snapshot_reverify_start(struct snapshot_reverify *reverify, const struct snapshot_file *file,
                             int fd)
{
    if (reverify->thread.busy || is_valid(reverify, file)) {
        return;
    }
    /*
     * The duplicated descriptor shares its file position with fd. That is safe because all other
     * readers of the file use explicit offsets.
     */
    reverify->fd = fcntl(fd, F_DUPFD_CLOEXEC, 0);
    if (reverify->fd < 0 || lseek(reverify->fd, 0, SEEK_SET) != 0) {
        ms_log(MS_LOG_WARN, "cannot start verifying a snapshot", MS_F_U64("index", file->index),
               MS_F_STR("reason", strerror(errno)));
        close_file(reverify);
        return; /* Give up for now. The next report of corruption starts another verification. */
    }
    reverify->file = *file;
    ms_work_thread_start(&reverify->thread);
}

bool snapshot_reverify_found_corrupt(struct snapshot_reverify *reverify, struct snapshot_file *out,
                                     struct ms_err *why)
{
    if (!ms_work_thread_collect(&reverify->thread)) {
        return false;
    }
    close_file(reverify);
    if (reverify->status == MS_OK) {
        reverify->last_valid = reverify->file;
    }
    if (reverify->status != MS_ECORRUPT && reverify->status != MS_EIO) {
        return false;
    }
    *out = reverify->file;
    *why = reverify->err;
    return true;
}
