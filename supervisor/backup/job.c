#include "supervisor/backup/job.h"

#include <errno.h>
#include <inttypes.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/clock.h"
#include "common/node/disk_policy.h"
#include "common/os/file.h"
#include "supervisor/backup/cipher.h"
#include "supervisor/backup/file.h"
#include "supervisor/backup/lineage.h"
#include "supervisor/backup/snapshot.h"

/*
 * Maximum number of attempts to name a new backup file. An attempt fails if another process has
 * just created a backup with the same name.
 */
#define NAME_ATTEMPTS_MAX 16

enum destination {
    TO_FILE,
    TO_STDOUT,
    TO_S3,
};

struct backup_job {
    const struct backup_options *options;
    struct backup_result *result;
    enum destination destination;
    uint64_t done_bytes; /* done_bytes and total_bytes are sizes before encryption. */
    uint64_t total_bytes;
    struct backup_file file;
    struct backup_dir dir; /* Also provides the S3 client for options->file. */
    struct s3_upload upload;
    struct verifier verifier;
    struct ms_cluster_keys keys;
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

static bool is_manual(const struct backup_options *options)
{
    return options->dir != NULL && strcmp(options->source, BACKUP_SOURCE_CLI) == 0;
}

/* Names the backup after its header. An upload needs the name before the backup is complete. */
static void update_name(const struct backup_job *job)
{
    const struct ms_offline_response *info = &job->verifier.info;
    struct backup_result *result = job->result;

    result->file.cluster_id = info->cluster_id;
    result->file.index = info->index;
    result->file.revision = info->revision;
    result->term = info->term;
    for (size_t i = 0; is_manual(job->options) && i < MS_STATUS_MEMBERS_MAX; i++) {
        if (info->data_ids[i] != 0) {
            (void)snprintf(result->file.source, sizeof(result->file.source),
                           BACKUP_SOURCE_CLI ".%08" PRIx32, (uint32_t)info->data_ids[i]);
            break;
        }
    }
    if (job->options->dir != NULL && info->format != 0) {
        (void)backup_dir_path(&job->dir, &result->file, result->path);
    }
}

static int on_output(void *ctx, const uint8_t *data, size_t len_bytes, struct ms_err *err)
{
    struct backup_job *job = ctx;

    job->result->file.size_bytes += len_bytes;
    switch (job->destination) {
    case TO_STDOUT:
        job->result->has_output = true;
        return write_stdout(data, len_bytes, err);
    case TO_S3:
        update_name(job);
        return s3_upload_write(&job->upload, data, len_bytes, err);
    case TO_FILE:
        break;
    }
    return backup_file_append(&job->file, data, len_bytes, err);
}

int backup_job_begin(struct backup_job *job, uint64_t size_bytes, struct ms_err *err)
{
    const struct backup_sink sink = {.write = on_output, .ctx = job};
    uint64_t output_bytes;

    MS_TRY(backup_encoder_init(&job->encoder, &job->keys, sink, err));
    output_bytes = backup_encoder_size_bytes(&job->encoder, size_bytes);
    job->total_bytes = size_bytes;
    if (job->destination == TO_FILE) {
        return backup_file_reserve(&job->file, output_bytes, err);
    }
    if (job->destination == TO_S3) {
        MS_TRY(s3_upload_init(&job->upload, job->dir.s3, job->result->path, output_bytes, err));
    }
    return verifier_start(&job->verifier, err);
}

int backup_job_write(struct backup_job *job, const uint8_t *data, size_t len_bytes,
                     struct ms_err *err)
{
    const struct backup_monitor *monitor = &job->options->monitor;

    if (backup_is_canceled(monitor, 0)) {
        return ms_err_set(err, MS_EAGAIN, 0, "interrupted; nothing was written");
    }
    monitor->progress(monitor->ctx, "writing", job->done_bytes, job->total_bytes);
    job->done_bytes += len_bytes;
    if (job->destination != TO_FILE) {
        MS_TRY(verifier_write(&job->verifier, data, len_bytes, err));
    }
    return backup_encoder_write(&job->encoder, data, len_bytes, err);
}

/* Rejects a verified segment that belongs to another history than the file that ends at `after`. */
static int check_continuity(const struct backup_job *job, const struct backup_position *after,
                            const struct ms_offline_response *info, struct ms_err *err)
{
    job->result->has_diverged =
        job->options->is_segment && info->cluster_id == after->cluster_id &&
        (info->index < after->index ||
         (info->index - info->entries == after->index && info->start_hash != after->hash));
    return job->result->has_diverged
               ? ms_err_set(err, MS_ERANGE, 0,
                            "the cluster lacks archived writes up to entry %" PRIu64
                            ", so it runs on an older copy of its data",
                            after->index)
               : MS_OK;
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
 * little space for the node's snapshots and log. A segment must also leave space for the next
 * backup.
 */
static int check_space(const struct backup_job *job, const struct backup_snapshot *snapshot,
                       struct ms_err *err)
{
    const struct backup_options *options = job->options;
    const bool is_in_dir = options->dir != NULL && job->destination == TO_FILE;
    const struct ms_disk disk =
        is_in_dir ? ms_disk_measure(job->file.dir_fd, NULL) : (struct ms_disk){0};
    const struct ms_disk_facts facts = {.total_bytes = disk.total_bytes,
                                        .used_bytes = options->backup_bytes};
    const uint64_t size_bytes =
        ms_disk_needed_bytes(MS_DISK_BACKUP_WRITE, snapshot->size_bytes, facts);
    const uint64_t node_bytes =
        ms_disk_needed_bytes(MS_DISK_BACKUP_ON_NODE, snapshot->size_bytes, facts);

    if (disk.total_bytes == 0) {
        return MS_OK;
    }
    if (options->is_segment && disk.free_bytes < size_bytes) {
        return ms_err_set(err, MS_ENOSPC, ENOSPC, "the next backup needs the rest of %s",
                          options->dir);
    }
    if (disk.free_bytes >= size_bytes + node_bytes || !shares_disk_with_node(job, snapshot->fd)) {
        return MS_OK;
    }
    return ms_err_set(err, MS_ENOSPC, 0,
                      "not enough space in %s, which shares its disk with the node's data: %" PRIu64
                      " bytes are free, the backup needs %" PRIu64 " and the node needs %" PRIu64
                      "; free some space or use another disk",
                      job->options->dir, disk.free_bytes, size_bytes, node_bytes);
}

/*
 * Opens a segment while a backup is ahead of the archive. A segment reveals the timeline only at
 * its ends, so the log is compared with the backup through a segment that starts there. That one is
 * also the result if the log no longer reaches back to the archive. The caller closes out->fd.
 */
static int open_overtaken_segment(const struct backup_job *job, const struct backup_socket *node,
                                  struct backup_snapshot *out, struct ms_err *err)
{
    static const struct ms_cluster_keys no_keys;
    const struct backup_options *options = job->options;
    struct verifier verifier = {
        .name = job->label, .monitor = &options->monitor, .is_sandboxed = options->is_sandboxed};
    struct backup_socket after_backup = *node;
    struct backup_snapshot longer;

    after_backup.after_index = options->ahead.index;
    MS_TRY(backup_snapshot_open(&after_backup, &options->monitor, out, err));
    MS_TRY(verifier_check_file(&verifier, out->fd, &no_keys, err));
    MS_TRY(check_continuity(job, &options->ahead, &verifier.info, err));
    MS_TRY(backup_snapshot_open(node, &options->monitor, &longer, err));
    if (longer.first_index < out->first_index) {
        ms_file_close(out->fd);
        *out = longer;
    } else {
        ms_file_close(longer.fd);
    }
    return MS_OK;
}

/* Makes a job without a key of its own use the key of a node that encrypts its backups. */
static int adopt_key(struct backup_job *job, const char *key_file, struct ms_err *err)
{
    struct ms_err cause;

    if (job->keys.count > 0 || key_file[0] == '\0' ||
        backup_keys_load(key_file, false, &job->keys, &cause) == MS_OK) {
        return MS_OK;
    }
    return ms_err_set(err, MS_EPERM, 0,
                      "the node encrypts its backups: %s; pass the key with --backup-key-file",
                      cause.text);
}

int backup_from_socket(void *ctx, struct backup_job *job, struct ms_err *err)
{
    const struct backup_options *options = job->options;
    struct backup_snapshot snapshot = {.fd = -1};
    int rc;

    MS_TRY_GOTO(out, options->is_segment && options->ahead.index > options->after.index
                         ? open_overtaken_segment(job, ctx, &snapshot, err)
                         : backup_snapshot_open(ctx, &options->monitor, &snapshot, err));
    if (options->is_segment) {
        job->result->file.sequence = snapshot.first_index;
    }
    MS_TRY_GOTO(out, adopt_key(job, snapshot.key_file, err));
    MS_TRY_GOTO(out, check_space(job, &snapshot, err));
    MS_TRY_GOTO(out, backup_job_begin(job, snapshot.size_bytes, err));
    while (job->done_bytes < snapshot.size_bytes) {
        const size_t len_bytes = MIN(sizeof(job->buffer), snapshot.size_bytes - job->done_bytes);
        const ssize_t got =
            ms_file_read_at(snapshot.fd, job->buffer, len_bytes, (off_t)job->done_bytes);

        if (got != (ssize_t)len_bytes) {
            rc = ms_err_set(err, MS_EIO, got < 0 ? errno : 0,
                            "cannot read all of the node's snapshot");
            goto out;
        }
        MS_TRY_GOTO(out, backup_job_write(job, job->buffer, len_bytes, err));
    }
out:
    ms_file_close(snapshot.fd);
    return rc;
}

/* ---- the steps of a job ---------------------------------------------------------------------- */

/* Gives a backup the next sequence number of its source. */
static int choose_sequence(struct backup_job *job, struct ms_err *err)
{
    struct backup_name newest;
    int rc = MS_OK;

    if (!job->options->is_segment) {
        rc = backup_series_find_newest(&job->dir, job->options->source, &newest, err);
        job->result->file.sequence = newest.sequence + 1;
    }
    return rc;
}

static int open_in_dir(struct backup_job *job, struct ms_err *err)
{
    const struct backup_options *options = job->options;
    struct backup_name *name = &job->result->file;
    char stem[sizeof(BACKUP_NAME_PREFIX) + BACKUP_SOURCE_BYTES];
    char archive[PATH_MAX];

    name->is_segment = options->is_segment;
    (void)snprintf(name->source, sizeof(name->source), "%s", options->source);
    (void)snprintf(job->label, sizeof(job->label), "the new %s in %s",
                   options->is_segment ? "archive segment" : "backup", options->dir);
    MS_TRY(choose_sequence(job, err));
    if (job->destination == TO_S3) {
        return MS_OK;
    }
    (void)snprintf(stem, sizeof(stem), BACKUP_NAME_PREFIX "%s", options->source);
    (void)snprintf(archive, sizeof(archive), "%s/" BACKUP_ARCHIVE_DIR, job->dir.path);
    if (options->is_segment) {
        MS_TRY(backup_file_make_subdir(options->dir, BACKUP_ARCHIVE_DIR, err));
    } else {
        backup_series_remove_partial(options->dir, options->source);
        backup_series_remove_partial(archive, options->source);
    }
    return backup_file_open_in(&job->file, options->is_segment ? archive : options->dir, stem,
                               job->label, err);
}

static int check_object_absent(const struct backup_job *job, const char *url, struct ms_err *err)
{
    const int rc =
        url[strlen(url) - 1] != '/'
            ? s3_find(job->dir.s3, url, err)
            : ms_err_set(err, MS_EINVAL, 0, "%s is a prefix; add a name, or use --backup-dir", url);

    if (rc == MS_OK) {
        return ms_err_set(err, MS_EEXIST, 0, "%s already exists; a backup never overwrites a file",
                          url);
    }
    return rc == MS_ENOENT ? MS_OK : rc;
}

/*
 * Opens the backup's destination. Call this before requesting the snapshot, so that no snapshot is
 * taken if the destination is unusable.
 */
static int open_destination(struct backup_job *job, struct ms_err *err)
{
    const struct backup_options *options = job->options;
    const char *path = options->dir != NULL ? options->dir : options->file;

    (void)snprintf(job->label, sizeof(job->label), "%s", path != NULL ? path : "from the node");
    if (path == NULL) {
        job->destination = TO_STDOUT;
        job->result->path[0] = '-';
        return MS_OK;
    }
    job->destination = s3_is_url(path) ? TO_S3 : TO_FILE;
    MS_TRY(backup_dir_open(&job->dir, path, &options->monitor, err));
    if (options->dir != NULL) {
        return open_in_dir(job, err);
    }
    (void)snprintf(job->result->path, sizeof(job->result->path), "%s", path);
    if (job->destination == TO_S3) {
        return check_object_absent(job, path, err);
    }
    MS_TRY(backup_file_check_absent(path, err));
    return backup_file_open(&job->file, path, err);
}

static int finish_stream(struct backup_job *job, struct ms_err *err)
{
    int rc;

    MS_TRY(verifier_finish(&job->verifier, err));
    MS_TRY(check_continuity(job, &job->options->after, &job->verifier.info, err));
    MS_TRY(backup_encoder_finish(&job->encoder, err));
    if (job->destination == TO_S3) {
        struct ms_err second_err;

        rc = s3_upload_finish(&job->upload, err);
        if (rc != MS_OK && job->upload.is_created) {
            job->result->has_leftover =
                s3_delete(job->dir.s3, job->result->path, &second_err) != MS_OK;
        }
        return rc;
    }
    /* Pipes, sockets and devices cannot be synced. */
    if (fsync(STDOUT_FILENO) != 0 && errno != EINVAL && errno != EROFS) {
        return ms_err_set(err, MS_EIO, errno, "cannot sync standard output");
    }
    return MS_OK;
}

static int finish_file(struct backup_job *job, struct ms_err *err)
{
    struct ms_err cause = {0};
    int rc;

    MS_TRY(backup_encoder_finish(&job->encoder, err));
    MS_TRY(backup_file_sync(&job->file, err));
    rc = verifier_check_file(&job->verifier, job->file.fd, &job->keys, &cause);
    return rc == MS_OK ? check_continuity(job, &job->options->after, &job->verifier.info, err)
                       : ms_err_set(err, rc, 0, "cannot verify the backup, so it is discarded: %s",
                                    cause.text);
}

static int publish_in_dir(struct backup_job *job, struct ms_err *err)
{
    char text[BACKUP_NAME_BYTES];
    int rc = MS_EEXIST;

    for (unsigned attempt = 0; rc == MS_EEXIST && attempt < NAME_ATTEMPTS_MAX; attempt++) {
        MS_TRY(choose_sequence(job, err));
        update_name(job);
        backup_name_format(&job->result->file, text);
        rc = backup_file_publish(&job->file, text, err);
    }
    return rc;
}

static bool read_old_backup(void *ctx, const struct backup_name *file,
                            struct ms_offline_response *info)
{
    const struct backup_job *job = ctx;
    const struct backup_options *options = job->options;
    struct verifier verifier = {.monitor = &options->monitor,
                                .is_sandboxed = options->is_sandboxed};
    struct ms_err unreadable; /* Another cluster's backup may well have another key. */
    const int rc = verifier_check_stored(&verifier, &job->dir, file, &job->keys,
                                         ms_file_temporary_dir(), &unreadable);

    *info = verifier.info;
    return rc == MS_OK;
}

static int finish(struct backup_job *job, struct ms_err *err)
{
    const struct backup_options *options = job->options;
    struct backup_result *result = job->result;

    if (job->destination == TO_FILE) {
        MS_TRY(finish_file(job, err));
        MS_TRY(options->dir != NULL ? publish_in_dir(job, err)
                                    : backup_file_publish(&job->file, NULL, err));
    } else {
        MS_TRY(finish_stream(job, err));
    }
    update_name(job);
    result->is_complete = true;
    result->info = job->verifier.info;
    if (options->dir == NULL || options->keep == 0) {
        return MS_OK;
    }
    return is_manual(options)
               ? backup_lineage_prune(&job->dir, &result->file, &result->info, options->keep,
                                      read_old_backup, job, &result->deleted, err)
               : backup_series_prune(&job->dir, &result->file, options->keep, &result->deleted,
                                     err);
}

int backup_job_run(const struct backup_options *options, backup_source_fn *source, void *ctx,
                   struct backup_result *result, struct ms_err *err)
{
    struct backup_job *job = calloc(1, sizeof(*job));
    int rc;

    memset(result, 0, sizeof(*result));
    result->file.time_s = options->time_s != 0 ? options->time_s : ms_clock_wall_ms() / 1000;
    if (job == NULL) {
        return ms_err_set(err, MS_ENOMEM, 0, "cannot allocate the buffers for a backup");
    }
    job->options = options;
    job->result = result;
    job->file.dir_fd = -1;
    job->file.fd = -1;
    job->verifier.name = job->label;
    job->verifier.monitor = &options->monitor;
    job->verifier.is_sandboxed = options->is_sandboxed;
    job->keys = *options->keys;
    MS_TRY_GOTO(out, open_destination(job, err));
    MS_TRY_GOTO(out, source(ctx, job, err));
    if (job->total_bytes == 0 || job->done_bytes != job->total_bytes) {
        rc = ms_err_set(err, MS_EPROTO, 0, "the node sent an incomplete snapshot");
        goto out;
    }
    rc = finish(job, err);
out:
    verifier_stop(&job->verifier);
    backup_file_close(&job->file);
    s3_upload_fini(&job->upload);
    backup_dir_close(&job->dir);
    explicit_bzero(job, sizeof(*job));
    free(job);
    return rc;
}
