/*
 * Lets members that are restored separately from a --backup-dir form one cluster.
 *
 * The upper half of the new cluster ID is a hash of the old ID, the members and the token. It
 * identifies the files of the members that have already started. The lower half is a hash of the
 * restored position in the log, so it does not depend on the files that were replayed.
 */
#ifndef METASTORE_SUPERVISOR_CTL_OFFLINE_RESTORE_GROUP_H
#define METASTORE_SUPERVISOR_CTL_OFFLINE_RESTORE_GROUP_H

#include "supervisor/backup/series.h"
#include "supervisor/ctl/offline/restore_source.h"

/* The new cluster, which has several members. The pointers are borrowed. */
struct restore_group {
    struct ms_conf_state *conf; /* Its cluster ID is 0 until it is assigned. */
    node_id self;
    const char *token;
};

/*
 * Returns the ID of the cluster in `dir` that the other members have started with this command, or
 * 0. A cluster that has stopped, or has files of this member, is a history like any other.
 */
uint64_t restore_group_find_started(const struct restore_group *group,
                                    const struct restore_source_env *env,
                                    const struct backup_dir *dir);

/*
 * Sets the cluster ID in group->conf. Returns MS_EINVAL if it differs from a nonzero started_id, or
 * if this member has already written to `dir` with that ID.
 */
int restore_group_assign_id(const struct restore_group *group, const struct arguments *arguments,
                            const struct backup_dir *dir, const struct ms_offline_response *state,
                            uint64_t started_id, struct ms_err *err);

#endif
