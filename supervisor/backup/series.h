/*
 * Names, lists and deletes the files in a --backup-dir, which is a directory or an S3 prefix:
 *
 *   metastore-CLUSTER-SOURCE-SEQUENCE-TIME-iINDEX-rREVISION.backup
 *   archive/metastore-CLUSTER-SOURCE-FIRST-TIME-iINDEX-rREVISION.log
 *
 * The second is an archive segment, with the log entries from FIRST to INDEX. Every write that was
 * acknowledged before TIME is at or before the entry INDEX.
 *
 * A series is the set of files with one cluster id and one source. Each writer deletes only from
 * its own series and those of its former peers, so members and clusters can share a directory. The
 * sequence number orders a series. The time does not, because the clock may jump. Only regular
 * files with exactly such a name count as backups.
 *
 * A member's SOURCE is "mID.DATA_ID". If the member finds that its log does not continue its
 * series, the cluster was started from an older copy. It then begins the series
 * "mID.DATA_ID.BRANCH".
 *
 * The SOURCE of metastorectl is "cli.DATA_ID", with the data ID of the first member in the backup.
 * Up to release 0.4.0 it was "cli", which clusters with the same ID had in common.
 *
 * All functions block, and may hang if the directory is on a network file system.
 */
#ifndef METASTORE_SUPERVISOR_BACKUP_SERIES_H
#define METASTORE_SUPERVISOR_BACKUP_SERIES_H

#include <limits.h>
#include <stdint.h>

#include "common/base/err.h"
#include "common/ipc/offline.h"
#include "supervisor/backup/s3.h"

#define BACKUP_SOURCE_BYTES 40
#define BACKUP_NAME_BYTES   192

/* Start of the name of every backup. */
#define BACKUP_NAME_PREFIX "metastore-"

#define BACKUP_SOURCE_CLI  "cli"
#define BACKUP_ARCHIVE_DIR "archive"

/* Maximum number of files in a list: a year of archiving by three members. */
#define BACKUP_LIST_MAX 10000000

struct backup_name {
    uint64_t cluster_id;
    char source[BACKUP_SOURCE_BYTES]; /* Lowercase letters, digits and dots. */
    uint64_t sequence;                /* Starts at 1. For a segment, this is FIRST. */
    uint64_t time_s;                  /* Unix time at which the backup was started. */
    uint64_t index;                   /* 0 for a backup of 0.2.0, whose name has none. */
    uint64_t revision;
    bool is_segment;
    bool is_archived;    /* In a cold storage class of S3. Not part of the name; set in a list. */
    uint64_t size_bytes; /* Not part of the name; set in a list. */
};

/* Writes the file name to dst. */
void backup_name_format(const struct backup_name *name, char dst[static BACKUP_NAME_BYTES]);

/* Parses a file name. Returns false unless backup_name_format() would write exactly this text. */
bool backup_name_parse(const char *text, struct backup_name *out);

/* Returns true if both files belong to one series. */
bool backup_name_same_series(const struct backup_name *a, const struct backup_name *b);

/* Returns true if `file` is a segment that extends the series of `last` without a gap. */
bool backup_name_continues(const struct backup_name *file, const struct backup_name *last);

/*
 * Returns MS_ECORRUPT unless `info`, which describes the verified file at `path`, matches its name.
 * previous_hash is the hash of the entry that must precede a segment, or 0 if it is not known.
 */
int backup_name_check_content(const struct backup_name *name, const char *path,
                              const struct ms_offline_response *info, uint64_t previous_hash,
                              struct ms_err *err);

/* Returns the DATA_ID in the source of a file, or 0 if there is none. */
uint32_t backup_name_data_id(const struct backup_name *name);

/* Returns the BRANCH in the source of a file, or 0 if there is none. */
uint32_t backup_name_branch(const struct backup_name *name);

/* Writes "CLUSTER-SOURCE" to dst, and returns dst. */
const char *backup_name_series(const struct backup_name *name, char dst[static BACKUP_NAME_BYTES]);

/* An open --backup-dir. */
struct backup_dir {
    char path[PATH_MAX - 2 * BACKUP_NAME_BYTES]; /* Without a trailing slash. */
    struct s3 *s3;                               /* NULL for a local directory. */
    const struct backup_monitor *monitor;
    /* The last list, sorted by series, with a series' backups first, and then by sequence. */
    struct backup_name *files;
    size_t count;
    size_t capacity;
};

/* Does no I/O yet. Returns MS_EINVAL or an error of s3_create(). Always call backup_dir_close(). */
int backup_dir_open(struct backup_dir *dir, const char *path, const struct backup_monitor *monitor,
                    struct ms_err *err);

/* Frees the list and the client. Accepts a zeroed struct. */
void backup_dir_close(struct backup_dir *dir);

/* Writes the path or URL of a file to dst, and returns dst. */
const char *backup_dir_path(const struct backup_dir *dir, const struct backup_name *name,
                            char dst[static PATH_MAX]);

/*
 * Lists the files of the series whose "CLUSTER-SOURCE" starts with `series`. Returns MS_EIO,
 * MS_ENOMEM, or an error of s3_list().
 */
int backup_dir_list(struct backup_dir *dir, const char *series, bool with_segments,
                    struct ms_err *err);

/* Deletes a file, if it exists. Returns MS_EIO or an error of s3_delete(). */
int backup_dir_delete(const struct backup_dir *dir, const struct backup_name *name,
                      struct ms_err *err);

/* The outcome of several deletions. Zero it first. */
struct backup_deletions {
    int status; /* MS_EIO once a deletion has failed. */
    uint64_t backups;
    uint64_t failed_ms;
};

/* Deletes a file, and records the outcome. A failure sets *err. */
void backup_deletions_add(struct backup_deletions *deletions, const struct backup_dir *dir,
                          const struct backup_name *name, struct ms_err *err);

/* Returns false once failed deletions have taken so long that the server seems not to respond. */
bool backup_deletions_may_continue(const struct backup_deletions *deletions);

/*
 * Finds the backup with the highest sequence number among those written by `source`, regardless of
 * their cluster id. BACKUP_SOURCE_CLI stands for all sources of metastorectl. *out is zeroed if
 * there is none. Fails like backup_dir_list().
 */
int backup_series_find_newest(struct backup_dir *dir, const char *source, struct backup_name *out,
                              struct ms_err *err);

/*
 * Returns the last segment in the list that its series' archive reaches from `backup` without a
 * gap, or `backup` if there is none.
 */
const struct backup_name *backup_series_follow(const struct backup_dir *dir,
                                               const struct backup_name *backup);

/*
 * Returns the oldest backup after the one numbered `sequence` from which segments lead to the entry
 * `index` without a gap, or NULL. The list must hold one series. Reads no file.
 */
const struct backup_name *backup_series_find_origin(const struct backup_dir *dir, uint64_t sequence,
                                                    uint64_t index);

/*
 * If the archive of its series ends before `backup`, returns the file in the list at which it ends:
 * the last segment, or the oldest backup if no segment follows that. Otherwise returns NULL.
 */
const struct backup_name *backup_series_find_overtaken(const struct backup_dir *dir,
                                                       const struct backup_name *backup);

/*
 * Deletes the oldest backups in the series of `newest`, so that `keep` remain, and then the
 * segments that precede all remaining backups. `keep` must be positive. *deleted receives the
 * number of deleted backups. If a deletion fails, the function returns MS_EIO.
 *
 * Only backups that are older than `newest` are deleted. An older backup is still kept if its
 * revision is higher than that of `newest`. The cluster's revision has then gone backward, so that
 * backup may hold data that the cluster has lost.
 */
int backup_series_prune(struct backup_dir *dir, const struct backup_name *newest, uint64_t keep,
                        uint64_t *deleted, struct ms_err *err);

/*
 * Removes the temporary files (supervisor/backup/file.h) of backups whose writer was killed.
 * A running writer keeps its file locked. A file whose name does not have `source` as its source
 * may come from another machine, whose locks may not be visible here. Such a file is therefore
 * removed only after a day. Errors are ignored, because the next backup tries again.
 */
void backup_series_remove_partial(const char *dir, const char *source);

#endif
