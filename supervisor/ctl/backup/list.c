/*
 * The command `metastorectl backup list`. It reads only the listing, and no file.
 */
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>

#include "common/base/decimal.h"
#include "common/base/exit_codes.h"
#include "supervisor/backup/series.h"
#include "supervisor/ctl/admin/private.h"
#include "supervisor/ctl/backup/commands.h"

/* A range of one series in which every second and every revision can be restored. */
struct window {
    const struct backup_name *first; /* A backup. */
    const struct backup_name *last;
};

/* Removes the files that the listing shows to be unreadable. */
static void drop_unreadable(struct backup_dir *dir)
{
    size_t kept = 0;

    for (size_t i = 0; i < dir->count; i++) {
        if (!dir->files[i].is_archived && dir->files[i].size_bytes > 0) {
            dir->files[kept++] = dir->files[i];
        }
    }
    if (kept < dir->count) {
        (void)fprintf(
            stderr,
            "warning: files that are empty or in cold storage do not count as restorable (%zu)\n",
            dir->count - kept);
    }
    dir->count = kept;
}

/* Finds the window that starts with the next backup at or after *position, and advances past it. */
static bool next_window(const struct backup_dir *dir, size_t *position, struct window *out)
{
    *out = (struct window){0};
    for (; *position < dir->count; ++*position) {
        const struct backup_name *file = &dir->files[*position];

        if (file->is_segment) {
            continue;
        }
        if (out->first == NULL) {
            *out = (struct window){.first = file, .last = backup_series_follow(dir, file)};
        } else if (!backup_name_same_series(file, out->first) || file->index == 0 ||
                   file->index > out->last->index) {
            break;
        } else if (file->index == out->last->index && file->time_s > out->last->time_s) {
            out->last = file; /* Nothing was written in between. */
        }
    }
    return out->first != NULL;
}

/* A backup can have writes of the second in which it began, so a window may contain no time. */
static uint64_t first_time_s(const struct window *window)
{
    return window->first->time_s + 1;
}

static int print_json(struct backup_dir *dir)
{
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
    drop_unreadable(dir);
    for (size_t position = 0; next_window(dir, &position, &window);) {
        done |= json_array_append_new(json_object_get(result, "restorable"),
                                      json_pack("{s:s, s:I, s:I, s:I, s:I}", "series",
                                                backup_name_series(window.first, series),
                                                "from_seconds", (json_int_t)first_time_s(&window),
                                                "to_seconds", (json_int_t)window.last->time_s,
                                                "from_revision", (json_int_t)window.first->revision,
                                                "to_revision", (json_int_t)window.last->revision));
    }
    done = done == 0 ? ctl_json_print(result) : done;
    json_decref(result);
    return done;
}

static int print_text(struct backup_dir *dir)
{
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
    drop_unreadable(dir);
    (void)printf("\n%-20s  %-20s  %-28s  %s\n", "RESTORABLE FROM", "TO", "SERIES", "REVISIONS");
    for (size_t position = 0; next_window(dir, &position, &window);) {
        const bool has_times = first_time_s(&window) <= window.last->time_s;

        (void)printf("%-20s  %-20s  %-28s  %" PRIu64 " to %" PRIu64 "\n",
                     has_times ? ms_clock_format_time(first_time_s(&window), times[0]) : "-",
                     has_times ? ms_clock_format_time(window.last->time_s, times[1]) : "-",
                     backup_name_series(window.first, name), window.first->revision,
                     window.last->revision);
    }
    (void)puts(
        "\nThe ranges assume intact files and their keys. \"metastorectl check\" verifies that.");
    return ferror(stdout) ? -1 : 0;
}

int ctl_backup_list(const struct arguments *arguments)
{
    struct progress progress;
    const struct backup_monitor monitor = {progress_callback, &progress, .cancel_fd = -1};
    struct ms_err err = {0};
    struct backup_dir dir;
    int rc = backup_dir_open(&dir, arguments->operands[0], &monitor, &err);

    progress_begin(&progress);
    rc = rc == MS_OK ? backup_dir_list(&dir, "", true, &err) : rc;
    progress_end(&progress);
    if (rc == MS_OK &&
        ((arguments_has(arguments, OPTION_JSON) ? print_json(&dir) : print_text(&dir)) < 0 ||
         fflush(stdout) != 0)) {
        rc = ms_err_set(&err, MS_EIO, errno, "cannot write the output");
    }
    backup_dir_close(&dir);
    return rc == MS_OK ? MS_EXIT_OK : ctl_failure(&err);
}
