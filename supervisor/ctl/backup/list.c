/*
 * The command `metastorectl backup list`. The names of the files suggest the restorable ranges, and
 * the command verifies the files on which each range depends: its first backup, and the segments.
 */
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>

#include "common/base/decimal.h"
#include "common/base/exit_codes.h"
#include "common/os/file.h"
#include "supervisor/backup/cipher.h"
#include "supervisor/backup/series.h"
#include "supervisor/ctl/admin/private.h"
#include "supervisor/ctl/admin/restore_history.h"
#include "supervisor/ctl/backup/commands.h"

struct listing {
    struct restore_source_env env;
    struct backup_dir dir;
    struct progress progress;
    uint64_t read_files;
    /* Why this machine cannot verify any more files. This says nothing about the files. */
    struct ms_err obstacle;
};

/* A range of one series in which every second and every revision can be restored. */
struct window {
    const struct backup_name *first; /* A backup. */
    const struct backup_name *last;
    uint64_t end_hash; /* Of the log entry at last->index. */
};

static bool is_verifying(const struct listing *listing)
{
    return listing->obstacle.status == MS_OK;
}

/* Returns an error if the file is unusable. An error that is not the file's becomes the obstacle.
 */
static int read_file(struct listing *listing, const char *path, struct ms_offline_response *info,
                     struct ms_err *err)
{
    struct restore_source_env *env = &listing->env;
    int fd = -1;
    int rc = restore_source_fetch(env, path, &fd, err);
    const bool lacks_scratch = listing->dir.s3 != NULL && fd < 0;

    if (rc == MS_OK && env->keys.count == 0 && backup_is_encrypted(fd)) {
        rc = ms_err_set(err, MS_EUSAGE, 0, "they are encrypted; pass --backup-key-file");
    } else if (rc == MS_OK) {
        rc = restore_source_check(env, path, fd, info, err);
    }
    ms_file_close(fd);
    progress_show_count(&listing->progress, "verifying (Ctrl+C skips this)", ++listing->read_files,
                        0, "files");
    if (rc != MS_OK && (lacks_scratch || !restore_history_may_skip(rc, err))) {
        listing->obstacle = *err;
        return MS_OK;
    }
    return rc;
}

/* Adds a file to the end of a window, which may be empty. Warns instead if the file is unusable. */
static void extend_window(struct listing *listing, struct window *window,
                          const struct backup_name *file)
{
    struct ms_offline_response info = {0};
    struct ms_err err;
    char path[PATH_MAX];
    int rc = MS_OK;

    (void)backup_dir_path(&listing->dir, file, path);
    if (file->is_archived || file->size_bytes == 0) {
        rc = ms_err_set(&err, MS_EIO, 0, "%s is %s", path,
                        file->is_archived ? "in cold storage" : "empty");
    } else if (is_verifying(listing)) {
        rc = read_file(listing, path, &info, &err);
    }
    if (rc == MS_OK && is_verifying(listing)) {
        const bool is_adjacent = window->last != NULL && file->sequence == window->last->index + 1;

        rc = backup_name_check_content(file, path, &info, is_adjacent ? window->end_hash : 0, &err);
    }
    if (rc == MS_OK) {
        *window = (struct window){file->is_segment ? window->first : file, file, info.end_hash};
    } else {
        progress_end(&listing->progress);
        (void)fprintf(stderr, "warning: %s\n", err.text);
    }
}

/* Starts a window at the backup at `position`, if it is usable, and follows its segments. */
static void begin_window(struct listing *listing, size_t position, struct window *window)
{
    const struct backup_dir *dir = &listing->dir;

    extend_window(listing, window, &dir->files[position]);
    for (size_t i = position; window->last != NULL && i < dir->count; i++) {
        if (backup_name_continues(&dir->files[i], window->last)) {
            extend_window(listing, window, &dir->files[i]);
        }
    }
    progress_end(&listing->progress);
}

/* Finds the window that starts with the next backup at or after *position, and advances past it. */
static bool next_window(struct listing *listing, size_t *position, struct window *out)
{
    *out = (struct window){0};
    for (; *position < listing->dir.count; ++*position) {
        const struct backup_name *file = &listing->dir.files[*position];

        if (file->is_segment) {
            continue;
        }
        if (out->first == NULL) {
            begin_window(listing, *position, out);
        } else if (!backup_name_same_series(file, out->first) || file->index == 0 ||
                   file->index > out->last->index) {
            break;
        } else if (file->index == out->last->index && file->time_s > out->last->time_s) {
            out->last = file; /* Nothing was written in between, so a restore can do without it. */
        }
    }
    return out->first != NULL;
}

/* A backup can have writes of the second in which it began, so a window may contain no time. */
static uint64_t first_time_s(const struct window *window)
{
    return window->first->time_s + 1;
}

static int print_json(struct listing *listing)
{
    const struct backup_dir *dir = &listing->dir;
    json_t *result = json_pack("{s:[], s:[]}", "backups", "restorable");
    char series[BACKUP_NAME_BYTES];
    char path[PATH_MAX];
    struct window window;
    int done = 0;

    for (size_t i = 0; i < dir->count; i++) {
        const struct backup_name *file = &dir->files[i];

        if (!file->is_segment) {
            done |= json_array_append_new(json_object_get(result, "backups"),
                                          json_pack("{s:o, s:s, s:I, s:I, s:I}", "file",
                                                    ctl_json_name(backup_dir_path(dir, file, path)),
                                                    "series", backup_name_series(file, series),
                                                    "time_seconds", (json_int_t)file->time_s,
                                                    "revision", (json_int_t)file->revision, "bytes",
                                                    (json_int_t)file->size_bytes));
        }
    }
    for (size_t position = 0; next_window(listing, &position, &window);) {
        done |= json_array_append_new(json_object_get(result, "restorable"),
                                      json_pack("{s:s, s:I, s:I, s:I, s:I, s:b}", "series",
                                                backup_name_series(window.first, series),
                                                "from_seconds", (json_int_t)first_time_s(&window),
                                                "to_seconds", (json_int_t)window.last->time_s,
                                                "from_revision", (json_int_t)window.first->revision,
                                                "to_revision", (json_int_t)window.last->revision,
                                                "verified", is_verifying(listing)));
    }
    done = done == 0 ? ctl_json_print(result) : done;
    json_decref(result);
    return done;
}

static int print_text(struct listing *listing)
{
    const struct backup_dir *dir = &listing->dir;
    char times[2][MS_CLOCK_TIME_BYTES];
    char size[MS_DECIMAL_SIZE_BYTES];
    char name[BACKUP_NAME_BYTES];
    struct window window;

    if (dir->count == 0) {
        return printf("%s has no backups\n", dir->path);
    }
    (void)printf("%-20s  %9s  %s\n", "TIME", "SIZE", "BACKUP");
    for (size_t i = 0; i < dir->count; i++) {
        const struct backup_name *file = &dir->files[i];

        if (!file->is_segment) {
            backup_name_format(file, name);
            (void)printf("%s  %9s  %s\n", ms_clock_format_time(file->time_s, times[0]),
                         ms_decimal_format_size(file->size_bytes, size), name);
        }
    }
    (void)printf("\n%-20s  %-20s  %-28s  %s\n", "RESTORABLE FROM", "TO", "SERIES", "REVISIONS");
    for (size_t position = 0; next_window(listing, &position, &window);) {
        const bool has_times = first_time_s(&window) <= window.last->time_s;

        (void)printf("%-20s  %-20s  %-28s  %" PRIu64 " to %" PRIu64 "%s\n",
                     has_times ? ms_clock_format_time(first_time_s(&window), times[0]) : "-",
                     has_times ? ms_clock_format_time(window.last->time_s, times[1]) : "-",
                     backup_name_series(window.first, name), window.first->revision,
                     window.last->revision, is_verifying(listing) ? "" : " (not verified)");
    }
    return ferror(stdout) ? -1 : 0;
}

static int list(struct listing *listing, const struct arguments *arguments, struct ms_err *err)
{
    int rc = backup_dir_open(&listing->dir, arguments->operands[0], &listing->env.monitor, err);

    if (rc == MS_OK) {
        rc = backup_dir_list(&listing->dir, "", true, err);
    }
    progress_end(&listing->env.progress);
    if (rc != MS_OK) {
        return rc;
    }
    progress_begin(&listing->progress);
    if ((arguments_has(arguments, OPTION_JSON) ? print_json(listing) : print_text(listing)) < 0 ||
        fflush(stdout) != 0) {
        return ms_err_set(err, MS_EIO, errno, "cannot write the output");
    }
    if (!is_verifying(listing)) {
        (void)fprintf(stderr, "warning: files were not verified: %s\n", listing->obstacle.text);
    }
    return MS_OK;
}

int ctl_backup_list(const struct arguments *arguments)
{
    struct listing listing = {0};
    struct ms_err err = {0};
    int rc = restore_source_init(&listing.env, arguments, ms_file_temporary_dir(), &err);

    if (rc == MS_OK) {
        rc = list(&listing, arguments, &err);
    }
    backup_dir_close(&listing.dir);
    restore_source_fini(&listing.env);
    return rc == MS_OK ? MS_EXIT_OK : ctl_failure(&err);
}
