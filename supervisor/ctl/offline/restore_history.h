/*
 * Chooses the files in a backup directory that a point-in-time restore may combine.
 *
 * The members of a cluster write series with the same history. The directory can also hold the
 * series of other clusters, even with the same ID, and of an older copy that was started again. A
 * restore never guesses between histories.
 */
#ifndef METASTORE_SUPERVISOR_CTL_OFFLINE_RESTORE_HISTORY_H
#define METASTORE_SUPERVISOR_CTL_OFFLINE_RESTORE_HISTORY_H

#include "supervisor/backup/series.h"
#include "supervisor/ctl/cli/time_order.h"
#include "supervisor/ctl/offline/restore_source.h"

#define RESTORE_HISTORY_HINT "\"metastorectl backup list\" shows what can be restored"

/* How far a file's name and a timestamp in the log may contradict each other. */
#define RESTORE_HISTORY_SLACK_S 60

/* Returns true if the name of a backup allows that the target is at or after its state. */
bool restore_history_may_be_base(const struct ms_offline_target *target,
                                 const struct backup_name *file);

/* Returns true if a file matches `wanted`, the value of --series, or if that is NULL. */
bool restore_history_is_wanted(const struct backup_name *file, const char *wanted);

/* Returns true if an error in reading a file leaves a chance that other files can be read. */
bool restore_history_may_skip(int status, const struct ms_err *err);

/*
 * Moves the *count files of the history that contains the target to the start of `dir`. Considers
 * only --series, and ignores the cluster ignored_id. May read two files of each series. Returns
 * MS_ERANGE if there is no such history. If there are several, prints them and returns MS_EINVAL.
 * Leaves out each series whose clock makes the target time ambiguous.
 */
int restore_history_choose(struct restore_source_env *env, struct backup_dir *dir,
                           const struct ms_offline_target *target, const char *target_text,
                           uint64_t ignored_id, size_t *count, struct ms_err *err);

/*
 * Returns true if `file`, one of `files`, may have writes from long after the time in its name. A
 * stopping member has no leader to confirm a time, so its last segment repeats an earlier file's.
 */
bool restore_history_is_backdated(const struct backup_name *file, const struct backup_name *files,
                                  size_t count);

/*
 * Returns MS_EINVAL if the revisions of the backups in one series fall. Without an archive, a
 * writer does not notice that it backs up an older copy of the cluster.
 */
int restore_history_check_order(const struct backup_name *files, size_t count, struct ms_err *err);

/* Adds the times in the names of one series to *order, in the order of the log. Returns MS_ENOMEM.
 */
int restore_history_read_clock(const struct backup_name *files, size_t count,
                               struct time_order *order, struct ms_err *err);

#endif
