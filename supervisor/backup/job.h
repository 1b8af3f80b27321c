/*
 * Writes one backup or archive segment, for `metastorectl backup` and for the schedule.
 *
 * A backup file is written without a name, synced, read back from the disk and verified. Only then
 * does it get its name, and only then are old backups deleted.
 *
 * A backup to standard output or to S3 is not read back, but is verified while it is written. Its
 * last bytes are written only after the verification has succeeded.
 *
 * Memory use does not depend on the size of the backup.
 */
#ifndef METASTORE_SUPERVISOR_BACKUP_JOB_H
#define METASTORE_SUPERVISOR_BACKUP_JOB_H

#include <limits.h>
#include <stdint.h>

#include "supervisor/backup/series.h"
#include "supervisor/backup/snapshot.h"
#include "supervisor/backup/verifier.h"

/* The state at which a backup or a segment ends. */
struct backup_position {
    uint64_t cluster_id;
    raft_index index;
    uint64_t hash; /* Of the timeline (storaged/state_machine/timeline.h). */
};

/* All pointers are borrowed. With neither `file` nor `dir`, the backup goes to standard output. */
struct backup_options {
    const char *file; /* `file` and `dir` can be S3 URLs. */
    const char *dir;
    bool is_segment;              /* With `dir`, true if the source supplies an archive segment. */
    struct backup_position after; /* For a segment, the end of the archive. */
    /* For a segment, a backup that the log must continue too, if it is ahead of the archive. */
    struct backup_position ahead;
    /* For a segment, the size of the last backup. The disk must keep space for the next one. */
    uint64_t backup_bytes;
    uint64_t time_s;    /* The TIME part of the file name, or 0 for the current time. */
    const char *source; /* With `dir`, the SOURCE part of the file name; see backup/series.h. */
    uint64_t keep;      /* With `dir`, the number of backups to keep, or 0 for all. */
    /* The node's --wal-dir, or NULL. A backup on the same disk leaves free space for the log. */
    const char *wal_dir;
    const struct ms_cluster_keys *keys;
    bool is_sandboxed; /* True to verify the backup in a sandbox. */
    struct backup_monitor monitor;
};

struct backup_result {
    /* True if the backup exists. The job can still have failed to delete old backups. */
    bool is_complete;
    bool has_output;   /* True if anything was written to standard output. */
    bool has_diverged; /* True if the job failed because the log contradicts the archive. */
    bool has_leftover; /* True if an upload could be neither verified nor deleted. */
    char path[PATH_MAX];
    struct backup_name file; /* Without `dir`, the source and the sequence are not set. */
    uint64_t term;
    struct ms_offline_response info; /* Set if is_complete. */
    uint64_t deleted;                /* Number of old backups that were deleted. */
};

struct backup_job;

/* Supplies a snapshot, by calling backup_job_begin() and then backup_job_write(). */
typedef int backup_source_fn(void *ctx, struct backup_job *job, struct ms_err *err);

/*
 * Writes the snapshot that `source` supplies. *result is set even after an error. Blocks, and hangs
 * if the file system hangs. Returns MS_EAGAIN if the monitor cancels the job.
 */
int backup_job_run(const struct backup_options *options, backup_source_fn *source, void *ctx,
                   struct backup_result *result, struct ms_err *err);

/* Announces the size of the snapshot. Returns MS_ENOSPC if the backup does not fit. */
int backup_job_begin(struct backup_job *job, uint64_t size_bytes, struct ms_err *err);

/* Adds the next bytes of the snapshot. */
int backup_job_write(struct backup_job *job, const uint8_t *data, size_t len_bytes,
                     struct ms_err *err);

/*
 * A backup_source_fn that gets the snapshot from a node on this machine. ctx is a struct
 * backup_socket. Without options->keys, the backup is encrypted with the node's key file, if any.
 */
int backup_from_socket(void *ctx, struct backup_job *job, struct ms_err *err);

#endif
