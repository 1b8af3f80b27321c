/*
 * Tells whether two backups are of one cluster, and prunes the backups of metastorectl accordingly.
 *
 * The cluster ID does not tell, because it is a hash of the peer URLs. The data IDs of the members
 * do: they are random, and two backups that have one in common are of the same cluster. Members are
 * replaced one at a time, so such pairs link a cluster's oldest backup to its newest.
 */
#ifndef METASTORE_SUPERVISOR_BACKUP_LINEAGE_H
#define METASTORE_SUPERVISOR_BACKUP_LINEAGE_H

#include "supervisor/backup/series.h"

/* Further data IDs are ignored, so that their files count as those of another cluster. */
#define BACKUP_LINEAGE_MAX 256

/* Data IDs that have belonged to one cluster. Like file names, it has only their low 32 bits. */
struct backup_lineage {
    uint32_t data_ids[BACKUP_LINEAGE_MAX];
    size_t count;
};

/* Adds the members in a file, and `writer` unless it is 0. */
void backup_lineage_add(struct backup_lineage *lineage, const struct ms_offline_response *file,
                        uint32_t writer);

/* Returns true if one of the members in a file is in the lineage. */
bool backup_lineage_meets(const struct backup_lineage *lineage,
                          const struct ms_offline_response *file);

/* Verifies a file in a backup directory, and describes it in *info. Returns false if it cannot. */
typedef bool backup_read_fn(void *ctx, const struct backup_name *file,
                            struct ms_offline_response *info);

/*
 * Like backup_series_prune(), for all backups that metastorectl has taken of one cluster. `info`
 * describes `newest`. Calls `read` if a name does not show a current member, and keeps a file that
 * cannot be read.
 */
int backup_lineage_prune(struct backup_dir *dir, const struct backup_name *newest,
                         const struct ms_offline_response *info, uint64_t keep,
                         backup_read_fn *read, void *ctx, uint64_t *deleted, struct ms_err *err);

#endif
