#include "supervisor/backup/job.h"

#include <errno.h>
#include <inttypes.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "common/base/clock.h"
#include "common/os/file.h"
#include "supervisor/backup/cipher.h"
#include "supervisor/backup/file.h"
#include "supervisor/backup/snapshot.h"

/*
 * A backup on the node's own disk must leave enough free space for this many snapshots and for the
 * Raft log. The log's share is NODE_LOG_BYTES or half of the disk, whichever is less.
 */
#define NODE_SNAPSHOTS 2
#define NODE_LOG_BYTES (UINT64_C(512) << 20)

/*
 * Maximum number of attempts to name a new backup file. An attempt fails if another process has
 * just created a backup with the same name.
 */
#define NAME_ATTEMPTS_MAX 16

struct backup_job {
    const struct backup_options *options;
    struct backup_result *result;
    bool is_stdout;
    uint64_t done_bytes; /* done_bytes and total_bytes are sizes before encryption. */
    uint64_t total_bytes;
    struct backup_file file;
    struct verifier verifier;
    struct backup_encoder encoder;
    char label[PATH_MAX];
    uint8_t buffer[BACKUP_CHUNK_BYTES];
};

/* ---- writing --------------------------------------------------------------------------------- */

static int write_stdout(const uint8_t *data, size_t len_bytes, struct ms_err *err)
{
    while (len_bytes > 0) {
        const ssize_t written = write(STDOUT_FILENO, data, len_bytes);
        struct pollfd wait = {.fd = STDOUT_FILENO, .events = POLLOUT};

        if (written >= 0) {
            data += written;
            len_bytes -= (size_t)written;
        } else if (errno == EAGAIN) {
            (void)poll(&wait, 1, -1); /* The next write reports any error. */
        } else if (errno != EINTR) {
            return ms_err_set(err, MS_EIO, errno, "cannot write the backup to standard output");
        }
    }
    return MS_OK;
}

static int on_output(void *ctx, const uint8_t *data, size_t len_bytes, struct ms_err *err)
{
    struct backup_job *job = ctx;

    job->result->size_bytes += len_bytes;
    job->result->has_output = job->is_stdout;
    return job->is_stdout ? write_stdout(data, len_bytes, err)
                          : backup_file_append(&job->file, data, len_bytes, err);
}

int backup_job_begin(struct backup_job *job, uint64_t size_bytes, struct ms_err *err)
{
    job->total_bytes = size_bytes;
    return job->is_stdout
               ? verifier_start(&job->verifier, err)
               : backup_file_reserve(&job->file,
                                     backup_encoder_size_bytes(&job->encoder, size_bytes), err);
}

int backup_job_write(struct backup_job *job, const uint8_t *data, size_t len_bytes,
                     struct ms_err *err)
{
    const struct backup_monitor *monitor = &job->options->monitor;
    struct pollfd cancel = {.fd = monitor->cancel_fd, .events = POLLIN};
    int rc = MS_OK;

    if (poll(&cancel, 1, 0) > 0) {
        return ms_err_set(err, MS_EAGAIN, 0, "interrupted; nothing was written");
    }
    monitor->progress(monitor->ctx, "writing", job->done_bytes, job->total_bytes);
    job->done_bytes += len_bytes;
    if (job->is_stdout) {
        rc = verifier_write(&job->verifier, data, len_bytes, err);
    }
    return rc == MS_OK ? backup_encoder_write(&job->encoder, data, len_bytes, err) : rc;
}

/* ---- a node on this machine ------------------------------------------------------------------ */

static bool shares_disk_with_node(const struct backup_job *job, int snapshot_fd)
{
    const char *wal_dir = job->options->wal_dir;
    struct stat backups;
    struct stat node;

    return fstat(job->file.dir_fd, &backups) == 0 &&
           ((fstat(snapshot_fd, &node) == 0 && node.st_dev == backups.st_dev) ||
            (wal_dir != NULL && stat(wal_dir, &node) == 0 && node.st_dev == backups.st_dev));
}

/*
 * Returns MS_ENOSPC if the backup directory is on the node's disk and this backup would leave too
 * little space for the node's snapshots and log.
 */
static int check_node_space(const struct backup_job *job, int snapshot_fd, uint64_t size_bytes,
                            struct ms_err *err)
{
    struct statvfs disk;
    uint64_t free_bytes;
    uint64_t node_bytes;

    if (job->options->dir == NULL || !shares_disk_with_node(job, snapshot_fd) ||
        fstatvfs(job->file.dir_fd, &disk) != 0 || disk.f_blocks == 0) {
        return MS_OK;
    }
    free_bytes = (uint64_t)disk.f_bavail * disk.f_frsize;
    node_bytes = NODE_SNAPSHOTS * size_bytes +
                 MIN(NODE_LOG_BYTES, (uint64_t)disk.f_blocks * disk.f_frsize / 2);
    if (free_bytes >= size_bytes + node_bytes) {
        return MS_OK;
    }
    return ms_err_set(err, MS_ENOSPC, 0,
                      "not enough space in %s, which shares its disk with the node's data: %" PRIu64
                      " bytes are free, the backup needs %" PRIu64 " and the node needs %" PRIu64
                      "; free some space or use another disk",
                      job->options->dir, free_bytes, size_bytes, node_bytes);
}

int backup_from_socket(void *ctx, struct backup_job *job, struct ms_err *err)
{
    const struct backup_socket *node = ctx;
    uint64_t size_bytes = 0;
    int fd = -1;
    int rc = backup_snapshot_open(node->path, node->is_local, &job->options->monitor, &fd,
                                  &size_bytes, err);

    if (rc == MS_OK) {
        rc = check_node_space(job, fd, size_bytes, err);
    }
    if (rc == MS_OK) {
        rc = backup_job_begin(job, size_bytes, err);
    }
    while (rc == MS_OK && job->done_bytes < size_bytes) {
        const size_t len_bytes = MIN(sizeof(job->buffer), size_bytes - job->done_bytes);
        const ssize_t got = ms_file_read_at(fd, job->buffer, len_bytes, (off_t)job->done_bytes);

        rc = got == (ssize_t)len_bytes ? backup_job_write(job, job->buffer, len_bytes, err)
                                       : ms_err_set(err, MS_EIO, got < 0 ? errno : 0,
                                                    "cannot read all of the node's snapshot");
    }
    ms_file_close(fd);
    return rc;
}

/* ---- the steps of a job ---------------------------------------------------------------------- */

static int open_in_dir(struct backup_job *job, struct ms_err *err)
{
    const struct backup_options *options = job->options;
    char stem[sizeof(BACKUP_NAME_PREFIX) + BACKUP_SOURCE_BYTES];
    struct backup_name newest;
    uint64_t size_bytes;
    /*
     * Fail early if the directory cannot be listed. It must be listed later to choose the backup's
     * name.
     */
    const int rc =
        backup_series_find_newest(options->dir, options->source, &newest, &size_bytes, err);

    if (rc != MS_OK) {
        return rc;
    }
    backup_series_remove_partial(options->dir, options->source);
    (void)snprintf(stem, sizeof(stem), BACKUP_NAME_PREFIX "%s", options->source);
    (void)snprintf(job->label, sizeof(job->label), "the new backup in %s", options->dir);
    return backup_file_open_in(&job->file, options->dir, stem, job->label, err);
}

/*
 * Opens the backup's destination. Call this before requesting the snapshot, so that no snapshot is
 * taken if the destination is unusable.
 */
static int open_destination(struct backup_job *job, struct ms_err *err)
{
    const char *path = job->options->file;
    int rc;

    if (job->options->dir != NULL) {
        return open_in_dir(job, err);
    }
    (void)snprintf(job->label, sizeof(job->label), "%s", path != NULL ? path : "from the node");
    (void)snprintf(job->result->path, sizeof(job->result->path), "%s", path != NULL ? path : "-");
    if (path == NULL) {
        return MS_OK;
    }
    rc = backup_file_check_absent(path, err);
    return rc == MS_OK ? backup_file_open(&job->file, path, err) : rc;
}

static int finish_stdout(struct backup_job *job, struct ms_err *err)
{
    int rc = verifier_finish(&job->verifier, err);

    if (rc == MS_OK) {
        rc = backup_encoder_finish(&job->encoder, err);
    }
    /* Pipes, sockets and devices cannot be synced. */
    if (rc == MS_OK && fsync(STDOUT_FILENO) != 0 && errno != EINVAL && errno != EROFS) {
        rc = ms_err_set(err, MS_EIO, errno, "cannot sync standard output");
    }
    return rc;
}

static int finish_file(struct backup_job *job, struct ms_err *err)
{
    struct ms_err cause = {0};
    int rc = backup_encoder_finish(&job->encoder, err);

    if (rc == MS_OK) {
        rc = backup_file_sync(&job->file, err);
    }
    if (rc != MS_OK) {
        return rc;
    }
    rc = verifier_check_file(&job->verifier, job->file.fd, job->options->keys, &cause);
    return rc == MS_OK ? MS_OK
                       : ms_err_set(err, rc, 0, "cannot verify the backup, so it is discarded: %s",
                                    cause.text);
}

static int publish_in_dir(struct backup_job *job, struct backup_name *name, struct ms_err *err)
{
    const struct backup_options *options = job->options;
    struct backup_result *result = job->result;
    char text[BACKUP_NAME_BYTES] = "";
    int rc = MS_EEXIST;

    for (unsigned attempt = 0; rc == MS_EEXIST && attempt < NAME_ATTEMPTS_MAX; attempt++) {
        uint64_t size_bytes;

        rc = backup_series_find_newest(options->dir, options->source, name, &size_bytes, err);
        if (rc != MS_OK) {
            return rc;
        }
        (void)snprintf(name->source, sizeof(name->source), "%s", options->source);
        name->cluster_id = job->verifier.info.cluster_id;
        name->sequence++;
        name->time_s = result->time_s;
        name->revision = job->verifier.info.revision;
        backup_name_format(name, text);
        rc = backup_file_publish(&job->file, text, err);
    }
    (void)snprintf(result->path, sizeof(result->path), "%s/%s", options->dir, text);
    return rc;
}

static int finish(struct backup_job *job, struct ms_err *err)
{
    const struct backup_options *options = job->options;
    struct backup_result *result = job->result;
    struct backup_name name = {0};
    int rc = job->is_stdout ? finish_stdout(job, err) : finish_file(job, err);

    if (rc == MS_OK && !job->is_stdout) {
        rc = options->dir != NULL ? publish_in_dir(job, &name, err)
                                  : backup_file_publish(&job->file, NULL, err);
    }
    if (rc != MS_OK) {
        return rc;
    }
    result->is_complete = true;
    result->index = job->verifier.info.index;
    result->term = job->verifier.info.term;
    result->revision = job->verifier.info.revision;
    return options->dir != NULL && options->keep > 0
               ? backup_series_prune(options->dir, &name, options->keep, &result->deleted, err)
               : MS_OK;
}

int backup_job_run(const struct backup_options *options, backup_source_fn *source, void *ctx,
                   struct backup_result *result, struct ms_err *err)
{
    struct backup_job *job = calloc(1, sizeof(*job));
    const struct backup_sink sink = {.write = on_output, .ctx = job};
    int rc;

    memset(result, 0, sizeof(*result));
    result->time_s = ms_clock_wall_ms() / 1000;
    if (job == NULL) {
        return ms_err_set(err, MS_ENOMEM, 0, "cannot allocate the buffers for a backup");
    }
    job->options = options;
    job->result = result;
    job->is_stdout = options->file == NULL && options->dir == NULL;
    job->file.dir_fd = -1;
    job->file.fd = -1;
    job->verifier.name = job->label;
    job->verifier.monitor = &options->monitor;
    job->verifier.is_sandboxed = options->is_sandboxed;
    rc = backup_encoder_init(&job->encoder, options->keys, sink, err);
    if (rc == MS_OK) {
        rc = open_destination(job, err);
    }
    if (rc == MS_OK) {
        rc = source(ctx, job, err);
    }
    if (rc == MS_OK && (job->total_bytes == 0 || job->done_bytes != job->total_bytes)) {
        rc = ms_err_set(err, MS_EPROTO, 0, "the node sent an incomplete snapshot");
    }
    if (rc == MS_OK) {
        rc = finish(job, err);
    }
    verifier_stop(&job->verifier);
    backup_file_close(&job->file);
    explicit_bzero(job, sizeof(*job));
    free(job);
    return rc;
}
