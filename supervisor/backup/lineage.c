#include "supervisor/backup/lineage.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "common/base/array.h"

/* Elections never raise the term this far. A restore does, because it sets it from the clock. */
#define RESTORED_TERM_MIN UINT32_MAX

static bool contains(const struct backup_lineage *lineage, uint64_t data_id)
{
    for (size_t i = 0; i < lineage->count; i++) {
        if (lineage->data_ids[i] == (uint32_t)data_id) {
            return true;
        }
    }
    return false;
}

static void add_data_id(struct backup_lineage *lineage, uint32_t data_id)
{
    if (data_id != 0 && lineage->count < BACKUP_LINEAGE_MAX && !contains(lineage, data_id)) {
        lineage->data_ids[lineage->count++] = data_id;
    }
}

void backup_lineage_add(struct backup_lineage *lineage, const struct ms_offline_response *file,
                        uint32_t writer)
{
    for (size_t i = 0; i < MS_STATUS_MEMBERS_MAX; i++) {
        add_data_id(lineage, (uint32_t)file->data_ids[i]);
    }
    add_data_id(lineage, writer);
}

bool backup_lineage_meets(const struct backup_lineage *lineage,
                          const struct ms_offline_response *file)
{
    for (size_t i = 0; i < MS_STATUS_MEMBERS_MAX; i++) {
        if (contains(lineage, file->data_ids[i])) {
            return true;
        }
    }
    return false;
}

/*
 * The first timestamp identifies a cluster whose members were all replaced between two backups. It
 * does not identify a restored one, which shares it with every other restore of the same data.
 */
static bool has_same_origin(const struct ms_offline_response *a,
                            const struct ms_offline_response *b)
{
    return a->origin_ms != 0 && a->origin_ms == b->origin_ms && a->term < RESTORED_TERM_MIN &&
           b->term < RESTORED_TERM_MIN;
}

/* Backups of 0.2.0 have no index, and those of an idle cluster have equal ones. */
static int compare_in_log(const void *left, const void *right)
{
    const struct backup_name *a = left;
    const struct backup_name *b = right;
    const int order = ms_array_compare_u64(&a->index, &b->index);

    return order != 0 ? order : ms_array_compare_u64(&a->sequence, &b->sequence);
}

int backup_lineage_prune(struct backup_dir *dir, const struct backup_name *newest,
                         const struct ms_offline_response *info, uint64_t keep,
                         backup_read_fn *read, void *ctx, uint64_t *deleted, struct ms_err *err)
{
    char prefix[BACKUP_NAME_BYTES];
    struct backup_lineage lineage = {};
    struct backup_lineage others = {}; /* Saves reading every backup of another cluster. */
    struct ms_offline_response found;
    struct backup_deletions deletions = {};
    uint64_t kept = 1;

    *deleted = 0;
    (void)snprintf(prefix, sizeof(prefix), "%016" PRIx64 "-" BACKUP_SOURCE_CLI, newest->cluster_id);
    MS_TRY(backup_dir_list(dir, prefix, false, err));
    if (dir->count <= keep) {
        return MS_OK;
    }
    qsort(dir->files, dir->count, sizeof(*dir->files), compare_in_log);
    backup_lineage_add(&lineage, info, 0);
    for (size_t i = dir->count; i-- > 0 && backup_deletions_may_continue(&deletions);) {
        const struct backup_name *file = &dir->files[i];
        const uint32_t data_id = backup_name_data_id(file);

        if (compare_in_log(file, newest) >= 0 || file->revision > newest->revision) {
            continue;
        }
        if (!contains(&lineage, data_id)) {
            if (contains(&others, data_id) || !read(ctx, file, &found)) {
                continue;
            }
            if (!backup_lineage_meets(&lineage, &found) && !has_same_origin(info, &found)) {
                add_data_id(&others, data_id);
                continue;
            }
            backup_lineage_add(&lineage, &found, 0);
        }
        if (++kept > keep) {
            backup_deletions_add(&deletions, dir, file, err);
        }
    }
    *deleted = deletions.backups;
    return deletions.status;
}
