#include "supervisor/backup/series.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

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

void backup_name_format(const struct backup_name *name, char dst[static BACKUP_NAME_BYTES])
{
    const time_t time_s = (time_t)name->time_s;
    char when[TIME_BYTES] = "";
    struct tm fields;

    if (gmtime_r(&time_s, &fields) != NULL) {
        (void)strftime(when, sizeof(when), TIME_FORMAT, &fields);
    }
    (void)snprintf(dst, BACKUP_NAME_BYTES,
                   BACKUP_NAME_PREFIX "%016" PRIx64 "-%s-%08" PRIu64 "-%s-r%" PRIu64 ".backup",
                   name->cluster_id, name->source, name->sequence, when, name->revision);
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
               BACKUP_NAME_PREFIX "%16" SCNx64 "-%39[a-z0-9.]-%18" SCNu64 "-%16[0-9TZ]-r%19" SCNu64,
               &name.cluster_id, name.source, &name.sequence, when, &name.revision) != 5 ||
        strptime(when, TIME_FORMAT, &fields) == NULL) {
        return false;
    }
    time_s = timegm(&fields);
    name.time_s = (uint64_t)time_s;
    backup_name_format(&name, canonical);
    if (time_s < 0 || name.sequence == 0 || strcmp(canonical, text) != 0) {
        return false;
    }
    *out = name;
    return true;
}

/* Advances to the next backup of `source`. A file that cannot be examined sets dir->error. */
static bool next_backup(struct ms_dir *dir, const char *source, struct backup_name *name,
                        struct stat *st)
{
    while (ms_dir_next(dir)) {
        if (!backup_name_parse(dir->name, name) || strcmp(name->source, source) != 0) {
            continue;
        }
        if (fstatat(dir->fd, dir->name, st, AT_SYMLINK_NOFOLLOW) == 0) {
            if (S_ISREG(st->st_mode)) {
                return true;
            }
        } else if (errno != ENOENT) {
            dir->error = errno;
            return false;
        }
    }
    return false;
}

static int close_dir(struct ms_dir *dir, int rc, const char *path, struct ms_err *err)
{
    const int error = dir->error;

    if (rc == MS_OK && error != 0) {
        rc = ms_err_set(err, MS_EIO, error, "cannot read backup directory %s", path);
    }
    return ms_dir_close(dir, rc, path, err);
}

int backup_series_find_newest(const char *dir, const char *source, struct backup_name *out,
                              uint64_t *size_bytes, struct ms_err *err)
{
    struct ms_dir entries = ms_dir_open(AT_FDCWD, dir);
    struct backup_name name;
    struct stat st;

    *out = (struct backup_name){0};
    *size_bytes = 0;
    if (entries.error == ENOENT) {
        return ms_err_set(err, MS_EIO, 0, "backup directory %s does not exist; create or mount it",
                          dir);
    }
    while (next_backup(&entries, source, &name, &st)) {
        if (name.sequence > out->sequence) {
            *out = name;
            *size_bytes = (uint64_t)st.st_size;
        }
    }
    return close_dir(&entries, MS_OK, dir, err);
}

/*
 * Finds the next backup in `dir` that precedes `newest` in the same series, and sets *sequence to
 * its sequence number. Skips backups with a higher revision than `newest`.
 */
static bool next_older(struct ms_dir *dir, const struct backup_name *newest, uint64_t *sequence)
{
    struct backup_name name;
    struct stat st;

    while (next_backup(dir, newest->source, &name, &st)) {
        if (name.cluster_id == newest->cluster_id && name.sequence < newest->sequence &&
            name.revision <= newest->revision) {
            *sequence = name.sequence;
            return true;
        }
    }
    return false;
}

/* Finds the lowest sequence number to keep, or 0 if the series has fewer than `keep` backups. */
static int find_oldest_kept(const char *dir, const struct backup_name *newest, uint64_t keep,
                            uint64_t *out, struct ms_err *err)
{
    uint64_t *kept = calloc(keep, sizeof(*kept)); /* The highest numbers, in descending order. */
    struct ms_dir entries;
    uint64_t sequence;

    if (kept == NULL) {
        return ms_err_set(err, MS_ENOMEM, 0, "out of memory while listing %s", dir);
    }
    kept[0] = newest->sequence;
    entries = ms_dir_open(AT_FDCWD, dir);
    while (next_older(&entries, newest, &sequence)) {
        for (uint64_t i = keep - 1; i > 0 && kept[i] < sequence; i--) {
            kept[i] = kept[i - 1] < sequence ? kept[i - 1] : sequence;
        }
    }
    *out = kept[keep - 1];
    free(kept);
    return close_dir(&entries, MS_OK, dir, err);
}

int backup_series_prune(const char *dir, const struct backup_name *newest, uint64_t keep,
                        uint64_t *deleted, struct ms_err *err)
{
    struct ms_dir entries;
    uint64_t oldest_kept = 0;
    uint64_t sequence;
    int rc = find_oldest_kept(dir, newest, keep, &oldest_kept, err);

    *deleted = 0;
    if (rc != MS_OK) {
        return rc;
    }
    entries = ms_dir_open(AT_FDCWD, dir);
    while (next_older(&entries, newest, &sequence)) {
        if (sequence >= oldest_kept) {
            continue;
        }
        if (unlinkat(entries.fd, entries.name, 0) == 0) {
            ++*deleted;
        } else if (errno != ENOENT) {
            rc =
                ms_err_set(err, MS_EIO, errno, "cannot delete old backup %s/%s", dir, entries.name);
        }
    }
    return close_dir(&entries, rc, dir, err);
}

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
