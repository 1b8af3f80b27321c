/*
 * Names, finds and deletes the backups in a --backup-dir. A backup is named
 *
 *   metastore-CLUSTER-SOURCE-SEQUENCE-TIME-rREVISION.backup
 *
 * A series is the set of backups with one cluster id and one source. Each writer deletes only from
 * its own series, so members and clusters can share a directory. The sequence number orders a
 * series. The time does not, because the clock may jump. Only regular files with exactly such a
 * name count as backups.
 *
 * All functions block, and may hang if the directory is on a network file system.
 */
#ifndef METASTORE_SUPERVISOR_BACKUP_SERIES_H
#define METASTORE_SUPERVISOR_BACKUP_SERIES_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/err.h"

#define BACKUP_SOURCE_BYTES 40
#define BACKUP_NAME_BYTES   160

/* Start of the name of every backup. */
#define BACKUP_NAME_PREFIX "metastore-"

struct backup_name {
    uint64_t cluster_id;
    char source[BACKUP_SOURCE_BYTES]; /* Lowercase letters, digits and dots. */
    uint64_t sequence;                /* Starts at 1. */
    uint64_t time_s;                  /* Unix time at which the backup was started. */
    uint64_t revision;
};

/* Writes the file name to dst. */
void backup_name_format(const struct backup_name *name, char dst[static BACKUP_NAME_BYTES]);

/* Parses a file name. Returns false unless backup_name_format() would write exactly this text. */
bool backup_name_parse(const char *text, struct backup_name *out);

/*
 * Finds the backup with the highest sequence number among those written by `source`, regardless of
 * their cluster id. Outputs its parsed name and its size, or zeros if there is no such backup.
 * Returns MS_EIO if the directory cannot be read.
 */
int backup_series_find_newest(const char *dir, const char *source, struct backup_name *out,
                              uint64_t *size_bytes, struct ms_err *err);

/*
 * Deletes the oldest backups in the series of `newest`, so that `keep` remain. `keep` must be
 * positive. *deleted receives the number of deleted backups. If a deletion fails, the function
 * continues, and returns MS_EIO at the end.
 *
 * Only backups that are older than `newest` are deleted. An older backup is still kept if its
 * revision is higher than that of `newest`. The cluster's revision has then gone backward, so that
 * backup may hold data that the cluster has lost.
 */
int backup_series_prune(const char *dir, const struct backup_name *newest, uint64_t keep,
                        uint64_t *deleted, struct ms_err *err);

/*
 * Removes the temporary files (supervisor/backup/file.h) of backups whose writer was killed.
 * A running writer keeps its file locked. A file whose name does not have `source` as its source
 * may come from another machine, whose locks may not be visible here. Such a file is therefore
 * removed only after a day. Errors are ignored, because the next backup tries again.
 */
void backup_series_remove_partial(const char *dir, const char *source);

#endif
