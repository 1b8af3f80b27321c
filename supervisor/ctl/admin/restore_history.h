/*
 * Chooses the files in a backup directory that a point-in-time restore may combine.
 *
 * The members of a cluster write series with the same history. The directory can also hold the
 * series of other clusters, even with the same ID, and of an older copy that was started again. A
 * restore never guesses between histories.
 */
#ifndef METASTORE_SUPERVISOR_CTL_ADMIN_RESTORE_HISTORY_H
#define METASTORE_SUPERVISOR_CTL_ADMIN_RESTORE_HISTORY_H

#include "supervisor/backup/series.h"
#include "supervisor/ctl/admin/restore_source.h"

/* Returns true if the name of a backup allows that the target is at or after its state. */
bool restore_history_may_be_base(const struct ms_offline_target *target,
                                 const struct backup_name *file);

/*
 * Reduces the list in `dir` to the history that contains the target, within --series. May read the
 * last file of each series. Returns MS_ERANGE if there is no such history, and MS_EINVAL if there
 * are several. target_text is for the error message.
 */
int restore_history_choose(struct restore_source_env *env, struct backup_dir *dir,
                           const struct ms_offline_target *target, const char *target_text,
                           struct ms_err *err);

#endif
