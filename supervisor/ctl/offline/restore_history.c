#include "supervisor/ctl/offline/restore_history.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/array.h"
#include "common/os/disk.h"
#include "common/os/file.h"
#include "supervisor/backup/lineage.h"

/* An election raises the term by one. A restore sets it from the clock, in milliseconds. */
#define ELECTIONS_MAX 1000

/* How long a segment may wait for its entries while a later backup overtakes it, or the reverse. */
#define OVERLAP_S 10

struct series {
    struct backup_name *files;
    size_t count;
    uint64_t last_time_s;
    uint64_t last_revision;
    struct ms_offline_response info; /* Describes one of the files. Zeros if none was read. */
    bool is_unreadable;
    bool is_ambiguous; /* True if the writer's clock gives the target time no place in the log. */
    bool has_base;
    bool reaches_target;
    bool is_chosen;
};

struct survey {
    struct backup_dir *dir;
    const struct ms_offline_target *target;
    struct series *series;
    size_t count;
    size_t capacity;
    struct ms_err ambiguity; /* The reason for the last series that is ambiguous. */
};

bool restore_history_may_be_base(const struct ms_offline_target *target,
                                 const struct backup_name *file)
{
    return !file->is_segment && (target->time_s == 0 || file->time_s <= target->time_s) &&
           (target->revision == 0 || file->revision <= target->revision);
}

bool restore_history_may_skip(int status, const struct ms_err *err)
{
    return status == MS_ECORRUPT || status == MS_EINVAL || status == MS_EPERM ||
           (status == MS_EIO && !ms_disk_is_shortage(err->sys_errno));
}

bool restore_history_is_backdated(const struct backup_name *file, const struct backup_name *files,
                                  size_t count)
{
    for (size_t i = 0; file->is_segment && i < count; i++) {
        if (files[i].time_s == file->time_s && &files[i] != file &&
            backup_name_same_series(&files[i], file)) {
            return true;
        }
    }
    return false;
}

/*
 * A name has the time at which its job began, and a backup and a segment can be written at once.
 * Returns true if that explains why a backup is out of order with the segments around it.
 */
static bool overlaps(const struct backup_name *backup, const struct backup_name *before,
                     const struct backup_name *after)
{
    if (before != NULL && before->time_s > backup->time_s) {
        return before->time_s - backup->time_s <= OVERLAP_S ||
               (after != NULL && after->sequence <= backup->index + 1);
    }
    return after != NULL && after->time_s < backup->time_s &&
           backup->time_s - after->time_s <= OVERLAP_S;
}

int restore_history_read_clock(const struct backup_name *files, size_t count,
                               struct time_order *order, struct ms_err *err)
{
    const struct backup_name *before = NULL;
    size_t backups = 0;

    while (backups < count && !files[backups].is_segment) {
        backups++;
    }
    for (size_t backup = 0, segment = backups; backup < backups || segment < count;) {
        const struct backup_name *after = segment < count ? &files[segment] : NULL;
        const struct backup_name *file = &files[backup];

        if (backup == backups ||
            (after != NULL && (after->index != file->index ? after->index < file->index
                                                           : after->time_s <= file->time_s))) {
            file = before = &files[segment++];
        } else if (overlaps(&files[backup++], before, after)) {
            continue;
        }
        MS_TRY(time_order_add(order, file->time_s, file->revision, file->revision, err));
    }
    return MS_OK;
}

static int check_clock(struct survey *survey, struct series *series, struct ms_err *err)
{
    struct time_order order = {0};
    const int rc = restore_history_read_clock(series->files, series->count, &order, err);

    if (time_order_ends_after(&order, ms_clock_wall_ms() / 1000)) {
        series->is_ambiguous = true;
        (void)ms_err_set(&survey->ambiguity, MS_ERANGE, 0,
                         "the last file of %s is dated in the future, so its clock or this "
                         "machine's is wrong; set the clock, or use --to-revision",
                         series->files->source);
    } else {
        series->is_ambiguous = time_order_check(&order, survey->target->time_s,
                                                series->files->source, &survey->ambiguity) != MS_OK;
    }
    series->has_base &= !series->is_ambiguous;
    series->reaches_target &= !series->is_ambiguous;
    free(order.readings);
    return rc;
}

/* --series is the start of a name. Only the full name selects a member's later branch. */
bool restore_history_is_wanted(const struct backup_name *file, const char *wanted)
{
    char name[BACKUP_NAME_BYTES];

    return wanted == NULL ||
           (strncmp(backup_name_series(file, name), wanted, strlen(wanted)) == 0 &&
            (strchr(wanted, '.') == NULL || backup_name_branch(file) == 0 ||
             strcmp(name, wanted) == 0));
}

static int find_series(struct survey *survey, const char *wanted, uint64_t ignored_id,
                       struct ms_err *err)
{
    struct series *series = NULL;

    for (size_t i = 0; i < survey->dir->count; i++) {
        struct backup_name *file = &survey->dir->files[i];

        if (file->cluster_id == ignored_id || !restore_history_is_wanted(file, wanted)) {
            continue;
        }
        if (series == NULL || !backup_name_same_series(file, series->files)) {
            if (MS_ARRAY_RESERVE(&survey->series, &survey->capacity, survey->count + 1) != MS_OK) {
                return ms_err_set(err, MS_ENOMEM, 0, "out of memory");
            }
            series = &survey->series[survey->count++];
            *series = (struct series){.files = file};
        }
        series->count++;
        series->last_time_s = MAX(series->last_time_s, file->time_s);
        series->last_revision = MAX(series->last_revision, file->revision);
        series->has_base |= restore_history_may_be_base(survey->target, file);
        series->reaches_target |=
            file->time_s >= survey->target->time_s && file->revision >= survey->target->revision;
    }
    return series != NULL
               ? MS_OK
               : ms_err_set(err, MS_EINVAL, 0, "%s has no such series; " RESTORE_HISTORY_HINT,
                            survey->dir->path);
}

/* An unusable file leaves the origin unknown. The replay reports the file if it needs it. */
static int read_origin(struct restore_source_env *env, const struct backup_dir *dir,
                       struct series *series, size_t position, struct ms_err *err)
{
    char path[PATH_MAX];
    struct ms_offline_response info;
    int fd = -1;
    int rc;

    MS_TRY_GOTO(out, restore_source_fetch(env, backup_dir_path(dir, &series->files[position], path),
                                          &fd, err));
    rc = restore_source_check(env, path, fd, &info, err);
out:
    ms_file_close(fd);
    series->info = rc == MS_OK ? info : (struct ms_offline_response){0};
    if (!restore_history_may_skip(rc, err)) {
        return rc;
    }
    (void)fprintf(stderr, "warning: %s\n", err->text);
    series->is_unreadable = true;
    return MS_OK;
}

/* Returns true if another series has the cluster ID of series i. The list is sorted by that ID. */
static bool shares_id(const struct survey *survey, size_t i)
{
    const uint64_t id = survey->series[i].files->cluster_id;

    return (i > 0 && survey->series[i - 1].files->cluster_id == id) ||
           (i + 1 < survey->count && survey->series[i + 1].files->cluster_id == id);
}

/* Without both origins, returns true if the writer of `next` seems to succeed that of `old`. */
static bool continues(const struct series *next, const struct series *old)
{
    const bool has_timestamps = old->last_revision > 1 && old->files->index != 0;

    if (has_timestamps && next->info.origin_ms / 1000 > old->last_time_s) {
        return false;
    }
    return next->files->time_s >= old->last_time_s && next->files->revision >= old->last_revision &&
           (next->files->sequence == 1 || old->is_unreadable || next->is_unreadable);
}

/*
 * Two restores of one backup can have the same ID and origin, but share no data directory. The
 * terms tell them from one cluster whose members were all replaced.
 */
static bool are_separate_restores(const struct ms_offline_response *a,
                                  const struct ms_offline_response *b)
{
    for (size_t i = 0; i < MS_STATUS_MEMBERS_MAX; i++) {
        for (size_t j = 0; a->data_ids[i] != 0 && j < MS_STATUS_MEMBERS_MAX; j++) {
            if (a->data_ids[i] == b->data_ids[j]) {
                return false;
            }
        }
    }
    return a->term != 0 && b->term != 0 &&
           MAX(a->term, b->term) - MIN(a->term, b->term) > ELECTIONS_MAX;
}

static bool same_history(const struct series *a, const struct series *b)
{
    const char *source = a->files->source;
    const size_t writer_bytes = strcspn(source, ".");
    struct backup_lineage lineage = {0};

    if (a->files->cluster_id != b->files->cluster_id ||
        backup_name_branch(a->files) != backup_name_branch(b->files) ||
        are_separate_restores(&a->info, &b->info)) {
        return false;
    }
    if (a == b || (a->info.origin_ms != 0 && b->info.origin_ms != 0)) {
        return a->info.origin_ms == b->info.origin_ms;
    }
    backup_lineage_add(&lineage, &a->info, 0);
    if (backup_lineage_meets(&lineage, &b->info) || continues(a, b) || continues(b, a)) {
        return true;
    }
    /* A cluster that has lost its disks and started empty has members with two data directories. */
    return (lineage.count == 0 || b->info.data_ids[0] == 0) &&
           (strcspn(b->files->source, ".") != writer_bytes ||
            strncmp(source, b->files->source, writer_bytes) != 0);
}

/* Clusters with one ID could write to the series "cli". Compares its first and last backups. */
static int check_unmixed(struct restore_source_env *env, const struct backup_dir *dir,
                         const struct series *series, struct ms_err *err)
{
    struct series first = *series;
    struct series last = *series;

    if (series->count == 1 || strcmp(series->files->source, BACKUP_SOURCE_CLI) != 0) {
        return MS_OK;
    }
    MS_TRY(read_origin(env, dir, &first, 0, err));
    MS_TRY(read_origin(env, dir, &last, series->count - 1, err));
    if (first.is_unreadable || last.is_unreadable || first.info.data_ids[0] == 0 ||
        same_history(&first, &last)) {
        return MS_OK;
    }
    return ms_err_set(err, MS_EINVAL, 0,
                      "several clusters have written to the series %016" PRIx64
                      "-cli in %s; restore one file, or choose another --series",
                      series->files->cluster_id, dir->path);
}

/* Returns a series that reaches the target from a backup of its history, or NULL. */
static const struct series *find_complete(const struct survey *survey, bool *any_has_base)
{
    for (size_t i = 0; i < survey->count; i++) {
        *any_has_base |= survey->series[i].has_base;
        for (size_t j = 0; survey->series[i].has_base && j < survey->count; j++) {
            if (survey->series[j].reaches_target &&
                same_history(&survey->series[i], &survey->series[j])) {
                return &survey->series[j];
            }
        }
    }
    return NULL;
}

int restore_history_check_order(const struct backup_name *files, size_t count, struct ms_err *err)
{
    char name[BACKUP_NAME_BYTES];

    for (size_t i = 1; i < count && !files[i].is_segment; i++) {
        if (files[i].revision < files[i - 1].revision) {
            backup_name_format(&files[i], name);
            return ms_err_set(
                err, MS_EINVAL, 0,
                "%s has a lower revision than the backup before it; restore one file, or choose another --series",
                name);
        }
    }
    return MS_OK;
}

/*
 * An idle cluster writes no files, and retention deletes the oldest ones. A time therefore rules
 * out only a series that is known to have begun later.
 */
static bool may_be_meant(const struct series *series, const struct ms_offline_target *target)
{
    if (target->revision != 0) {
        return series->has_base && series->reaches_target;
    }
    return target->time_s == 0 || series->has_base || series->is_ambiguous ||
           series->files->is_segment || series->files->sequence > 1;
}

/* Prints the series from which the operator can choose. */
static void print_series(const struct survey *survey)
{
    char times[2][MS_CLOCK_TIME_BYTES];
    char name[BACKUP_NAME_BYTES];

    for (const struct series *at = survey->series; at < survey->series + survey->count; at++) {
        (void)fprintf(stderr, "series %s: %s to %s, revisions %" PRIu64 " to %" PRIu64 "\n",
                      backup_name_series(at->files, name),
                      ms_clock_format_time(at->files->time_s, times[0]),
                      ms_clock_format_time(at->last_time_s, times[1]), at->files->revision,
                      at->last_revision);
    }
}

/* Chooses every series that may be meant, and fails unless they have one history. */
static int choose_series(struct restore_source_env *env, struct survey *survey,
                         const struct series *complete, struct ms_err *err)
{
    for (size_t i = 0; i < survey->count; i++) {
        struct series *series = &survey->series[i];

        series->is_chosen = same_history(series, complete) || may_be_meant(series, survey->target);
        for (size_t j = 0; series->is_chosen && j < i; j++) {
            if (survey->series[j].is_chosen && !same_history(series, &survey->series[j])) {
                print_series(survey);
                return ms_err_set(
                    err, MS_EINVAL, 0,
                    "several clusters have written to %s; choose one with --series and %s, on every machine",
                    survey->dir->path,
                    series->files->cluster_id == survey->series[j].files->cluster_id
                        ? "a full name"
                        : "its ID, the first 16 digits");
            }
        }
        if (series->is_chosen) {
            MS_TRY(restore_history_check_order(series->files, series->count, err));
            MS_TRY(check_unmixed(env, survey->dir, series, err));
        }
    }
    return MS_OK;
}

int restore_history_choose(struct restore_source_env *env, struct backup_dir *dir,
                           const struct ms_offline_target *target, const char *target_text,
                           uint64_t ignored_id, size_t *count, struct ms_err *err)
{
    struct survey survey = {.dir = dir, .target = target};
    const struct series *complete;
    bool any_has_base = false;
    int rc;

    MS_TRY_GOTO(out, find_series(&survey, env->arguments->text[OPTION_SERIES], ignored_id, err));
    for (size_t i = 0; i < survey.count; i++) {
        struct series *series = &survey.series[i];

        series->reaches_target |=
            target->time_s != 0 && restore_history_is_backdated(&series->files[series->count - 1],
                                                                series->files, series->count);
        if (target->time_s != 0) {
            MS_TRY_GOTO(out, check_clock(&survey, series, err));
        }
        if (shares_id(&survey, i)) {
            MS_TRY_GOTO(out, read_origin(env, dir, series, series->count - 1, err));
        }
        if (series->is_unreadable && series->count > 1) {
            MS_TRY_GOTO(out, read_origin(env, dir, series, 0, err));
        }
    }
    complete = find_complete(&survey, &any_has_base);
    if (complete != NULL) {
        rc = choose_series(env, &survey, complete, err);
    } else if (survey.ambiguity.status != MS_OK) {
        rc = ms_err_set(err, MS_ERANGE, 0, "cannot restore %s: %s", target_text,
                        survey.ambiguity.text);
    } else {
        rc = ms_err_set(err, MS_ERANGE, 0, "cannot restore %s: %s %s; " RESTORE_HISTORY_HINT,
                        target_text,
                        any_has_base ? "that is after the end of the archive in"
                                     : "there is no earlier backup in",
                        dir->path);
    }
out:
    *count = 0;
    for (size_t i = 0; i < survey.count; i++) {
        const struct series *series = &survey.series[i];

        for (size_t j = 0; series->is_chosen && !series->is_ambiguous && j < series->count; j++) {
            const struct backup_name chosen = series->files[j];

            series->files[j] = dir->files[*count];
            dir->files[(*count)++] = chosen;
        }
    }
    free(survey.series);
    return rc;
}
