/*
 * Opens a past state in a --backup-dir as the source of a restore.
 *
 * The module loads the newest backup that precedes the target, and has the offline helper replay
 * archive segments (storaged/offline/replay.h). All members archive the same log, so one member's
 * files take the place of another's that are missing or unreadable.
 */
#ifndef METASTORE_SUPERVISOR_CTL_OFFLINE_RESTORE_POINT_H
#define METASTORE_SUPERVISOR_CTL_OFFLINE_RESTORE_POINT_H

#include "supervisor/ctl/offline/restore_group.h"

/* How a source was computed. `base` is "" if the source is not a --backup-dir. */
struct restore_point {
    char base[PATH_MAX];
    uint64_t segments;
    uint64_t newest_time_s;    /* Unix time of the newest file of any cluster. */
    uint64_t highest_revision; /* Of the files of any cluster but the one that is being restored. */
    uint64_t last_write_s;     /* Unix time, or 0 if it is unknown. */
};

/*
 * Opens and lists `path` if it is a --backup-dir. Otherwise succeeds with an empty list. Returns
 * MS_EINVAL if S3 cannot be listed. Always call backup_dir_close().
 */
int restore_point_list(struct restore_source_env *env, const char *path, struct backup_dir *dir,
                       struct ms_err *err);

/*
 * Like restore_source_open_best(), but a single name can also be a --backup-dir. The result is then
 * the state that --to-time or --to-revision selects, or the newest. Returns MS_ERANGE if exactly
 * that state cannot be computed, MS_EINVAL if several clusters have one, and MS_EUSAGE for an
 * invalid target. `group` is NULL for a single member. A --backup-dir sets its cluster ID.
 */
int restore_point_open(struct restore_source_env *env, char *const names[], int count,
                       const struct restore_group *group, struct source *source,
                       struct restore_point *point, struct ms_err *err);

/*
 * Like restore_point_open() for one name, but leaves the state in the helper, for a caller that
 * needs only its keys. Sets *revision and *cluster_id, which is 0 if it is unknown. A source that
 * is no --backup-dir is loaded whole, so it is up to the caller to apply --to-revision to it.
 */
int restore_point_load(struct restore_source_env *env, const char *name, uint64_t *revision,
                       uint64_t *cluster_id, struct ms_err *err);

#endif
