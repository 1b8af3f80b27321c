#include "supervisor/backup/series.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "common/base/array.h"
#include "common/base/clock.h"
#include "common/os/dir.h"
#include "common/os/file.h"

#define TIME_FORMAT "%Y%m%dT%H%M%SZ"
#define TIME_BYTES  32

/*
 * A temporary backup file of another writer counts as abandoned once it has not been modified for
 * this long.
 */
#define ABANDONED_S 86400

/* One protected file must not stop the pruning, but a server that does not respond must. */
#define FAILED_DELETIONS_MS_MAX 5000

void backup_name_format(const struct backup_name *name, char dst[static BACKUP_NAME_BYTES])
{
    const time_t time_s = (time_t)name->time_s;
    char when[TIME_BYTES] = "";
    char index[sizeof("-i18446744073709551615")] = "";
    struct tm fields;

    if (gmtime_r(&time_s, &fields) != NULL) {
        (void)strftime(when, sizeof(when), TIME_FORMAT, &fields);
    }
    if (name->index != 0) {
        (void)snprintf(index, sizeof(index), "-i%" PRIu64, name->index);
    }
    (void)snprintf(dst, BACKUP_NAME_BYTES,
                   BACKUP_NAME_PREFIX "%016" PRIx64 "-%s-%08" PRIu64 "-%s%s-r%" PRIu64 ".%s",
                   name->cluster_id, name->source, name->sequence, when, index, name->revision,
                   name->is_segment ? "log" : "backup");
}

bool backup_name_parse(const char *text, struct backup_name *out)
{
    struct backup_name name = {0};
    char canonical[BACKUP_NAME_BYTES];
    char when[TIME_BYTES];
    struct tm fields = {0};
    time_t time_s;

    /* sscanf() is lenient, so the parsed name is formatted again below and compared with text. */
    if (sscanf(text,
               BACKUP_NAME_PREFIX "%16" SCNx64 "-%39[a-z0-9.]-%18" SCNu64 "-%16[0-9TZ]-i%19" SCNu64,
               &name.cluster_id, name.source, &name.sequence, when, &name.index) < 4 ||
        sscanf(strrchr(text, '-'), "-r%19" SCNu64, &name.revision) != 1 ||
        strptime(when, TIME_FORMAT, &fields) == NULL) {
        return false;
    }
    time_s = timegm(&fields);
    name.time_s = (uint64_t)time_s;
    name.is_segment = strcmp(text + strlen(text) - strlen(".log"), ".log") == 0;
    backup_name_format(&name, canonical);
    if (time_s < 0 || name.sequence == 0 || strcmp(canonical, text) != 0) {
        return false;
    }
    *out = name;
    return true;
}

bool backup_name_same_series(const struct backup_name *a, const struct backup_name *b)
{
    return a->cluster_id == b->cluster_id && strcmp(a->source, b->source) == 0;
}

bool backup_name_continues(const struct backup_name *file, const struct backup_name *last)
{
    return file->is_segment && file->sequence <= last->index + 1 && file->index > last->index &&
           backup_name_same_series(file, last);
}

int backup_name_check_content(const struct backup_name *name, const char *path,
                              const struct ms_offline_response *info, uint64_t previous_hash,
                              struct ms_err *err)
{
    if (info->cluster_id != name->cluster_id || info->is_segment != name->is_segment ||
        info->revision != name->revision || (name->index != 0 && info->index != name->index) ||
        (name->is_segment && name->sequence + info->entries != name->index + 1)) {
        return ms_err_set(err, MS_ECORRUPT, 0, "%s was replaced by another file", path);
    }
    if (previous_hash != 0 && info->start_hash != previous_hash) {
        return ms_err_set(err, MS_ECORRUPT, 0, "%s does not continue the file before it", path);
    }
    return MS_OK;
}

uint32_t backup_name_data_id(const struct backup_name *name)
{
    const char *dot = strchr(name->source, '.');

    return dot != NULL ? (uint32_t)strtoul(dot + 1, NULL, 16) : 0;
}

uint32_t backup_name_branch(const struct backup_name *name)
{
    uint32_t branch;

    return sscanf(name->source, "%*[^.].%*[^.].%8" SCNu32, &branch) == 1 ? branch : 0;
}

const char *backup_name_series(const struct backup_name *name, char dst[static BACKUP_NAME_BYTES])
{
    (void)snprintf(dst, BACKUP_NAME_BYTES, "%016" PRIx64 "-%s", name->cluster_id, name->source);
    return dst;
}

/* ---- listing ---- */

int backup_dir_open(struct backup_dir *dir, const char *path, const struct backup_monitor *monitor,
                    struct ms_err *err)
{
    size_t len_bytes = strlen(path);

    memset(dir, 0, sizeof(*dir));
    if (len_bytes >= sizeof(dir->path)) {
        return ms_err_set(err, MS_EINVAL, 0, "the name of the backup directory is too long");
    }
    while (len_bytes > 1 && path[len_bytes - 1] == '/') {
        len_bytes--;
    }
    memcpy(dir->path, path, len_bytes);
    dir->monitor = monitor;
    return s3_is_url(path) ? s3_create(monitor, &dir->s3, err) : MS_OK;
}

void backup_dir_close(struct backup_dir *dir)
{
    s3_destroy(dir->s3);
    free(dir->files);
}

const char *backup_dir_path(const struct backup_dir *dir, const struct backup_name *name,
                            char dst[static PATH_MAX])
{
    char text[BACKUP_NAME_BYTES];

    backup_name_format(name, text);
    (void)snprintf(dst, PATH_MAX, "%s/%s%s", dir->path,
                   name->is_segment ? BACKUP_ARCHIVE_DIR "/" : "", text);
    return dst;
}

/* Lists either the backups or the segments. */
struct listing {
    struct backup_dir *dir;
    bool is_archive;
    char prefix[BACKUP_NAME_BYTES];
};

static int add_file(void *ctx, const char *text, uint64_t size_bytes, bool is_archived,
                    struct ms_err *err)
{
    const struct listing *listing = ctx;
    struct backup_dir *dir = listing->dir;
    struct backup_name name;

    if (!backup_name_parse(text, &name) || name.is_segment != listing->is_archive) {
        return MS_OK;
    }
    if (dir->count == BACKUP_LIST_MAX ||
        MS_ARRAY_RESERVE(&dir->files, &dir->capacity, dir->count + 1) != MS_OK) {
        return ms_err_set(err, MS_ENOMEM, 0, "%s has too many files to list", dir->path);
    }
    name.size_bytes = size_bytes;
    name.is_archived = is_archived;
    dir->files[dir->count++] = name;
    return MS_OK;
}

static int list_local(struct listing *listing, const char *path, struct ms_err *err)
{
    struct ms_dir entries = ms_dir_open(AT_FDCWD, path);
    int rc = MS_OK;

    if (entries.error == ENOENT) {
        return listing->is_archive
                   ? MS_OK
                   : ms_err_set(err, MS_EIO, 0,
                                "backup directory %s does not exist; create or mount it", path);
    }
    while (ms_dir_next(&entries)) {
        struct stat st;

        if (strncmp(entries.name, listing->prefix, strlen(listing->prefix)) != 0) {
            continue;
        }
        /* A restore would stop short if it ignored a link to the last segment. */
        if (fstatat(entries.fd, entries.name, &st, listing->is_archive ? 0 : AT_SYMLINK_NOFOLLOW) ==
            0) {
            if (S_ISREG(st.st_mode)) {
                MS_TRY_GOTO(out, add_file(listing, entries.name, (uint64_t)st.st_size, false, err));
            }
        } else if (errno != ENOENT) {
            rc = ms_err_set(err, MS_EIO, errno, "cannot read backup directory %s", path);
            goto out;
        }
    }
out:
    return ms_dir_close(&entries, rc, path, err);
}

static int list(struct backup_dir *dir, const char *series, bool is_archive, struct ms_err *err)
{
    struct listing listing = {.dir = dir, .is_archive = is_archive};
    const char *below = is_archive ? "/" BACKUP_ARCHIVE_DIR : "";
    char path[PATH_MAX];

    (void)snprintf(listing.prefix, sizeof(listing.prefix), BACKUP_NAME_PREFIX "%.100s", series);
    if (dir->s3 != NULL) {
        (void)snprintf(path, sizeof(path), "%s%s/%s", dir->path, below, listing.prefix);
        return s3_list(dir->s3, path, add_file, &listing, err);
    }
    (void)snprintf(path, sizeof(path), "%s%s", dir->path, below);
    return list_local(&listing, path, err);
}

static int compare_names(const void *left, const void *right)
{
    const struct backup_name *a = left;
    const struct backup_name *b = right;
    int order = ms_array_compare_u64(&a->cluster_id, &b->cluster_id);

    order = order != 0 ? order : strcmp(a->source, b->source);
    order = order != 0 ? order : a->is_segment - b->is_segment;
    order = order != 0 ? order : ms_array_compare_u64(&a->sequence, &b->sequence);
    return order != 0 ? order : ms_array_compare_u64(&a->index, &b->index);
}

int backup_dir_list(struct backup_dir *dir, const char *series, bool with_segments,
                    struct ms_err *err)
{
    int rc;

    dir->count = 0;
    MS_TRY_GOTO(out, list(dir, series, false, err));
    if (with_segments) {
        rc = list(dir, series, true, err);
    }
out:
    if (dir->count > 0) {
        qsort(dir->files, dir->count, sizeof(*dir->files), compare_names);
    }
    return rc;
}

/* ---- one series ---- */

int backup_series_find_newest(struct backup_dir *dir, const char *source, struct backup_name *out,
                              struct ms_err *err)
{
    const int rc = backup_dir_list(dir, "", false, err);
    const size_t len_bytes = strlen(source) + (strcmp(source, BACKUP_SOURCE_CLI) != 0);

    *out = (struct backup_name){0};
    for (size_t i = 0; i < dir->count; i++) {
        if (strncmp(dir->files[i].source, source, len_bytes) == 0 &&
            dir->files[i].sequence > out->sequence) {
            *out = dir->files[i];
        }
    }
    return rc;
}

const struct backup_name *backup_series_follow(const struct backup_dir *dir,
                                               const struct backup_name *backup)
{
    const struct backup_name *last = backup;

    for (size_t i = 0; i < dir->count; i++) {
        const struct backup_name *file = &dir->files[i];

        if (backup_name_continues(file, last)) {
            last = file;
        }
    }
    return last;
}

const struct backup_name *backup_series_find_origin(const struct backup_dir *dir, uint64_t sequence,
                                                    uint64_t index)
{
    const struct backup_name *origin = NULL;

    for (size_t i = dir->count; i-- > 0;) {
        const struct backup_name *file = &dir->files[i];

        if (file->is_archived || file->size_bytes == 0 || file->index < index) {
            continue;
        }
        if (file->is_segment) {
            index = MIN(index, file->sequence - 1);
        } else if (file->sequence > sequence) {
            origin = file;
        }
    }
    return origin;
}

const struct backup_name *backup_series_find_overtaken(const struct backup_dir *dir,
                                                       const struct backup_name *backup)
{
    const struct backup_name *last = NULL;

    for (size_t i = 0; i < dir->count; i++) {
        const struct backup_name *file = &dir->files[i];

        if (backup_name_same_series(file, backup) && file->index != 0 &&
            (last == NULL || (file->is_segment && file->index > last->index))) {
            last = file;
        }
    }
    return last != NULL && last->index < backup->index ? last : NULL;
}

int backup_dir_delete(const struct backup_dir *dir, const struct backup_name *name,
                      struct ms_err *err)
{
    char path[PATH_MAX];

    (void)backup_dir_path(dir, name, path);
    if (dir->s3 != NULL) {
        return s3_delete(dir->s3, path, err);
    }
    return unlink(path) == 0 || errno == ENOENT
               ? MS_OK
               : ms_err_set(err, MS_EIO, errno, "cannot delete old backup %s", path);
}

void backup_deletions_add(struct backup_deletions *deletions, const struct backup_dir *dir,
                          const struct backup_name *name, struct ms_err *err)
{
    const struct ms_instant started_at = ms_clock_now();

    if (backup_dir_delete(dir, name, err) == MS_OK) {
        deletions->backups += !name->is_segment;
    } else {
        deletions->status = MS_EIO;
        deletions->failed_ms += ms_clock_elapsed_ms(started_at, ms_clock_now());
    }
}

bool backup_deletions_may_continue(const struct backup_deletions *deletions)
{
    return deletions->failed_ms < FAILED_DELETIONS_MS_MAX;
}

static bool replaces(const struct backup_name *newest, const struct backup_name *file)
{
    return !file->is_segment && backup_name_same_series(file, newest) &&
           file->sequence < newest->sequence && file->revision <= newest->revision;
}

int backup_series_prune(struct backup_dir *dir, const struct backup_name *newest, uint64_t keep,
                        uint64_t *deleted, struct ms_err *err)
{
    char series[BACKUP_NAME_BYTES];
    uint64_t oldest_index = newest->index; /* Of the backups that are kept. */
    uint64_t count = 1;
    struct backup_deletions deletions = {0};

    *deleted = 0;
    MS_TRY(backup_dir_list(dir, backup_name_series(newest, series), true, err));
    for (size_t i = 0; i < dir->count; i++) {
        count += replaces(newest, &dir->files[i]);
    }
    for (size_t i = 0; i < dir->count && backup_deletions_may_continue(&deletions); i++) {
        const struct backup_name *file = &dir->files[i];

        if (!backup_name_same_series(file, newest)) {
            continue;
        }
        if (file->is_segment ? file->index > oldest_index
                             : !replaces(newest, file) || count-- <= keep) {
            oldest_index = file->index != 0 ? MIN(oldest_index, file->index) : oldest_index;
        } else {
            backup_deletions_add(&deletions, dir, file, err);
        }
    }
    *deleted = deletions.backups;
    return deletions.status;
}

/* ---- temporary files ---- */

/* Recognizes ".metastore-SOURCE-RANDOM.part", and sets *is_own if SOURCE is `source`. */
static bool is_partial(const char *name, const char *source, bool *is_own)
{
    char found[BACKUP_SOURCE_BYTES];
    int end = 0;

    if (sscanf(name, "." BACKUP_NAME_PREFIX "%39[a-z0-9.]-%*16[0-9a-f].part%n", found, &end) != 1 ||
        end == 0 || name[end] != '\0') {
        return false;
    }
    *is_own = strcmp(found, source) == 0;
    return true;
}

void backup_series_remove_partial(const char *dir, const char *source)
{
    const time_t now_s = (time_t)(ms_clock_wall_ms() / 1000);
    struct ms_dir entries = ms_dir_open(AT_FDCWD, dir);

    while (ms_dir_next(&entries)) {
        bool is_own = false;
        bool is_abandoned;
        struct stat st;
        int fd;

        if (!is_partial(entries.name, source, &is_own)) {
            continue;
        }
        fd = ms_file_open(entries.fd, entries.name, O_RDWR | O_NOFOLLOW);
        is_abandoned = fd >= 0 && fstat(fd, &st) == 0 &&
                       (is_own || st.st_mtime < now_s - ABANDONED_S) &&
                       (flock(fd, LOCK_EX | LOCK_NB) == 0 || errno != EWOULDBLOCK);
        ms_file_close(fd);
        if (is_abandoned) {
            (void)unlinkat(entries.fd, entries.name, 0);
        }
    }
    (void)ms_dir_close(&entries, MS_OK, dir, NULL);
}
