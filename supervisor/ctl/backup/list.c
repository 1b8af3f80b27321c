/*
 * The command `metastorectl backup list`. It verifies the files, and derives the restorable ranges
 * from those that a restore could use.
 */
#include <errno.h>
#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#include "common/base/array.h"
#include "common/base/decimal.h"
#include "common/base/exit_codes.h"
#include "common/os/file.h"
#include "supervisor/backup/cipher.h"
#include "supervisor/backup/series.h"
#include "supervisor/ctl/backup/commands.h"
#include "supervisor/ctl/cli/result.h"
#include "supervisor/ctl/cli/signals.h"
#include "supervisor/ctl/offline/restore_history.h"

/* A range of one series in which every second and every revision can be restored. */
struct window {
    const struct backup_name *first; /* A backup. */
    const struct backup_name *last;
    struct time_range times;
    uint64_t first_revision; /* Above last->revision if there is none. */
    uint64_t end_hash;       /* Of the timeline at last->index. */
    bool is_verified;        /* If not, its further files are not read. */
};

struct listing {
    struct restore_source_env env;
    struct backup_dir dir;
    bool *is_unusable; /* For each file in `dir`. */
    struct window *windows;
    size_t window_count;
    size_t window_capacity;
    struct time_range *ambiguous; /* The times that a restore of the current series rejects. */
    size_t ambiguous_count;
    size_t ambiguous_capacity;
    struct progress progress;
    uint64_t read_files;
    struct ms_err obstacle; /* Why this machine could not verify a file, which may be intact. */
};

static void warn(struct listing *listing, const struct ms_err *err)
{
    progress_end(&listing->progress);
    (void)fprintf(stderr, "warning: %s\n", err->text);
}

static int add_ambiguous(void *ctx, struct time_range range, struct ms_err *err)
{
    struct listing *listing = ctx;

    if (MS_ARRAY_RESERVE(&listing->ambiguous, &listing->ambiguous_capacity,
                         listing->ambiguous_count + 1) != MS_OK) {
        return ms_err_set(err, MS_ENOMEM, 0, "out of memory");
    }
    listing->ambiguous[listing->ambiguous_count++] = range;
    return MS_OK;
}

/* Notes the times at which the timestamps in a segment contradict the names of the series. */
static int compare_clocks(struct listing *listing, const struct backup_name *before,
                          const struct backup_name *segment, const struct ms_offline_response *info,
                          struct ms_err *err)
{
    const uint64_t latest_s = info->latest_ms / 1000;

    if (latest_s > segment->time_s + RESTORE_HISTORY_SLACK_S &&
        !restore_history_is_backdated(segment, listing->dir.files, listing->dir.count)) {
        return add_ambiguous(listing, (struct time_range){before->time_s, latest_s}, err);
    }
    return latest_s != 0 && info->earliest_ms / 1000 + RESTORE_HISTORY_SLACK_S < before->time_s
               ? add_ambiguous(listing, (struct time_range){before->time_s, segment->time_s}, err)
               : MS_OK;
}

/* Returns an error if the file is unusable. If it cannot tell, the window is no longer verified. */
static int verify_file(struct listing *listing, struct window *window,
                       const struct backup_name *file, const char *path, struct ms_err *err)
{
    struct restore_source_env *env = &listing->env;
    const bool is_adjacent = file->is_segment && file->sequence == window->last->index + 1;
    struct ms_offline_response info = {0};
    int fd = -1;
    bool lacks_scratch;
    int rc;

    MS_TRY_GOTO(out, restore_source_fetch(env, path, &fd, err));
    if (env->keys.count == 0 && backup_is_encrypted(fd)) {
        rc = ms_err_set(err, MS_EUSAGE, 0, "they are encrypted; pass --backup-key-file");
        goto out;
    }
    MS_TRY_GOTO(out, restore_source_check(env, path, fd, &info, err));
    MS_TRY_GOTO(
        out, backup_name_check_content(file, path, &info, is_adjacent ? window->end_hash : 0, err));
    window->end_hash = info.end_hash;
    if (file == window->first) {
        window->first_revision += info.has_leases_or_users; /* They may be later than its write. */
    } else if (file->is_segment) {
        rc = compare_clocks(listing, window->last, file, &info, err);
    }
out:
    lacks_scratch = listing->dir.s3 != NULL && fd < 0;
    ms_file_close(fd);
    progress_show_count(&listing->progress, "verifying (Ctrl+C skips this)", ++listing->read_files,
                        listing->dir.count, "files");
    if (rc != MS_OK && (lacks_scratch || !restore_history_may_skip(rc, err))) {
        listing->obstacle = *err;
        window->is_verified = false;
        return MS_OK;
    }
    return rc;
}

/* Returns true if a file of the window is usable, and warns otherwise. */
static bool check_file(struct listing *listing, struct window *window, size_t position)
{
    const struct backup_name *file = &listing->dir.files[position];
    struct ms_err err;
    char path[PATH_MAX];
    int rc = MS_OK;

    (void)backup_dir_path(&listing->dir, file, path);
    if (file->is_archived || file->size_bytes == 0) {
        rc = ms_err_set(&err, MS_EIO, 0, "%s is %s", path,
                        file->is_archived ? "in cold storage" : "empty");
    } else if (window->is_verified) {
        rc = verify_file(listing, window, file, path, &err);
    }
    if (rc != MS_OK) {
        listing->is_unusable[position] = true;
        warn(listing, &err);
    }
    return rc == MS_OK;
}

/* Follows the usable backup at *position through its series, and advances to its last backup. */
static void extend_window(struct listing *listing, struct window *window, size_t *position,
                          size_t end)
{
    const struct backup_name *files = listing->dir.files;

    for (size_t i = *position; i < end; i++) {
        if (backup_name_continues(&files[i], window->last) && check_file(listing, window, i)) {
            window->last = &files[i];
        }
    }
    for (size_t i = *position + 1; i < end && !files[i].is_segment && files[i].index != 0 &&
                                   files[i].index <= window->last->index;
         i++) {
        if (check_file(listing, window, i) && files[i].index == window->last->index &&
            files[i].time_s > window->last->time_s) {
            window->last = &files[i]; /* Nothing was written in between. */
        }
        *position = i;
    }
}

static int add_window(struct listing *listing, struct window window, struct ms_err *err)
{
    if (MS_ARRAY_RESERVE(&listing->windows, &listing->window_capacity, listing->window_count + 1) !=
        MS_OK) {
        return ms_err_set(err, MS_ENOMEM, 0, "out of memory");
    }
    listing->windows[listing->window_count++] = window;
    return MS_OK;
}

/* Adds a window once for each range of its times that is not ambiguous, and at least once. */
static int add_unambiguous(struct listing *listing, struct window window, struct ms_err *err)
{
    const size_t count = listing->window_count;
    /* A backup can have writes of the second in which it began, so a window may contain no time. */
    struct time_range rest = {window.first->time_s, window.last->time_s};

    if (listing->ambiguous_count > 0) {
        static_assert(offsetof(struct time_range, after_s) == 0);
        qsort(listing->ambiguous, listing->ambiguous_count, sizeof(rest), ms_array_compare_u64);
    }
    for (size_t i = 0; i < listing->ambiguous_count; i++) {
        window.times =
            (struct time_range){rest.after_s, MIN(rest.until_s, listing->ambiguous[i].after_s)};
        if (window.times.after_s < window.times.until_s) {
            MS_TRY(add_window(listing, window, err));
        }
        rest.after_s = MAX(rest.after_s, MIN(rest.until_s, listing->ambiguous[i].until_s));
    }
    window.times = rest;
    return rest.after_s < rest.until_s || listing->window_count == count
               ? add_window(listing, window, err)
               : MS_OK;
}

/* Replaces listing->ambiguous with the times that the names of a series leave ambiguous. */
static int read_clock(struct listing *listing, const struct backup_name *files, size_t count,
                      struct ms_err *err)
{
    struct time_order order = {0};
    int rc;

    listing->ambiguous_count = 0;
    MS_TRY_GOTO(out, restore_history_read_clock(files, count, &order, err));
    rc = time_order_ends_after(&order, ms_clock_wall_ms() / 1000)
             ? add_ambiguous(listing, (struct time_range){0, UINT64_MAX}, err)
             : time_order_find_ambiguous(&order, add_ambiguous, listing, err);
out:
    free(order.readings);
    return rc;
}

/* Adds the windows of the series whose files are at the positions from `first` to before `end`. */
static int find_windows(struct listing *listing, size_t first, size_t end, struct ms_err *err)
{
    const struct backup_name *files = listing->dir.files;

    if (restore_history_check_order(files + first, end - first, err) != MS_OK) {
        warn(listing, err);
        return MS_OK;
    }
    MS_TRY(read_clock(listing, files + first, end - first, err));
    for (size_t i = first; i < end && !files[i].is_segment; i++) {
        struct window window = {&files[i], &files[i], .first_revision = files[i].revision,
                                .is_verified = listing->obstacle.status != MS_EAGAIN};

        if (!check_file(listing, &window, i)) {
            continue;
        }
        extend_window(listing, &window, &i, end);
        MS_TRY(add_unambiguous(listing, window, err));
    }
    if (listing->ambiguous_count > 0) {
        (void)ms_err_set(err, MS_ERANGE, 0,
                         "the clock of %s jumped or disagrees with another, so some states can "
                         "be restored only by their revision",
                         files[first].source);
        warn(listing, err);
    }
    return MS_OK;
}

static int survey(struct listing *listing, const char *path, struct ms_err *err)
{
    struct backup_dir *dir = &listing->dir;
    int signal_number;
    int rc;

    MS_TRY_GOTO(out, backup_dir_open(dir, path, &listing->env.monitor, err));
    MS_TRY_GOTO(out, backup_dir_list(dir, "", true, err));
    progress_end(&listing->env.progress);
    listing->is_unusable = calloc(dir->count + 1, sizeof(bool));
    if (listing->is_unusable == NULL) {
        return ms_err_set(err, MS_ENOMEM, 0, "out of memory");
    }
    progress_begin(&listing->progress);
    for (size_t first = 0, end = 0; first < dir->count; first = end) {
        while (end < dir->count && backup_name_same_series(&dir->files[end], &dir->files[first])) {
            end++;
        }
        MS_TRY_GOTO(out, find_windows(listing, first, end, err));
    }
out:
    progress_end(&listing->progress);
    signal_number = ctl_signals_read(listing->env.monitor.cancel_fd);
    return signal_number == 0 || signal_number == SIGINT
               ? rc
               : ms_err_set(err, MS_EAGAIN, 0, "interrupted");
}

static int print_json(const struct listing *listing)
{
    const struct backup_dir *dir = &listing->dir;
    json_t *result = json_pack("{s:[], s:[]}", "backups", "restorable");
    char series[BACKUP_NAME_BYTES];
    char path[PATH_MAX];
    int done = 0;

    for (size_t i = 0; i < dir->count; i++) {
        const struct backup_name *file = &dir->files[i];

        if (!file->is_segment) {
            done |= json_array_append_new(
                json_object_get(result, "backups"),
                json_pack("{s:o, s:s, s:I, s:I, s:I, s:b}", "file",
                          ctl_json_name(backup_dir_path(dir, file, path)), "series",
                          backup_name_series(file, series), "time_seconds",
                          (json_int_t)file->time_s, "revision", (json_int_t)file->revision, "bytes",
                          (json_int_t)file->size_bytes, "unusable", listing->is_unusable[i]));
        }
    }
    for (size_t i = 0; i < listing->window_count; i++) {
        const struct window window = listing->windows[i];

        done |= json_array_append_new(
            json_object_get(result, "restorable"),
            json_pack("{s:s, s:I, s:I, s:I, s:I, s:b}", "series",
                      backup_name_series(window.first, series), "from_seconds",
                      (json_int_t)window.times.after_s + 1, "to_seconds",
                      (json_int_t)window.times.until_s, "from_revision",
                      (json_int_t)window.first_revision, "to_revision",
                      (json_int_t)window.last->revision, "verified", window.is_verified));
    }
    done = done == 0 ? ctl_json_print(result) : done;
    json_decref(result);
    return done;
}

static int print_text(const struct listing *listing)
{
    const struct backup_dir *dir = &listing->dir;
    char times[2][MS_CLOCK_TIME_BYTES];
    char size[MS_DECIMAL_SIZE_BYTES];
    char name[BACKUP_NAME_BYTES];

    if (dir->count == 0) {
        return printf("%s has no backups\n", dir->path);
    }
    (void)printf("%-20s  %9s  %s\n", "TIME", "SIZE", "BACKUP");
    for (size_t i = 0; i < dir->count; i++) {
        const struct backup_name *file = &dir->files[i];

        if (!file->is_segment) {
            backup_name_format(file, name);
            (void)printf("%s  %9s  %s%s\n", ms_clock_format_time(file->time_s, times[0]),
                         ms_decimal_format_size(file->size_bytes, size), name,
                         listing->is_unusable[i] ? " (unusable)" : "");
        }
    }
    if (listing->window_count == 0) {
        return puts("\nNo time or revision can be restored.");
    }
    (void)printf("\n%-20s  %-20s  %-28s  %s\n", "RESTORABLE FROM", "TO", "SERIES", "REVISIONS");
    for (size_t i = 0; i < listing->window_count; i++) {
        const struct window window = listing->windows[i];
        const bool has_times = window.times.after_s < window.times.until_s;
        char revisions[sizeof("18446744073709551615 to 18446744073709551615")] = "-";

        if (window.first_revision <= window.last->revision) {
            (void)snprintf(revisions, sizeof(revisions), "%" PRIu64 " to %" PRIu64,
                           window.first_revision, window.last->revision);
        }
        (void)printf("%-20s  %-20s  %-28s  %s%s\n",
                     has_times ? ms_clock_format_time(window.times.after_s + 1, times[0]) : "-",
                     has_times ? ms_clock_format_time(window.times.until_s, times[1]) : "-",
                     backup_name_series(window.first, name), revisions,
                     window.is_verified ? "" : " (not verified)");
    }
    return ferror(stdout) ? -1 : 0;
}

static int read_listing(struct listing *listing, const struct arguments *arguments,
                        struct ms_err *err)
{
    int rc;

    MS_TRY_GOTO(out, restore_source_init(&listing->env, arguments, ms_file_temporary_dir(), err));
    rc = survey(listing, arguments->operands[0], err);
out:
    restore_source_fini(&listing->env);
    ctl_signals_unblock();
    return rc;
}

int ctl_backup_list(const struct arguments *arguments)
{
    struct listing listing = {0};
    struct ms_err err = {0};
    int rc;

    MS_TRY_GOTO(out, read_listing(&listing, arguments, &err));
    if (listing.obstacle.status != MS_OK) {
        (void)fprintf(stderr, "warning: files were not verified: %s\n", listing.obstacle.text);
    }
    if ((arguments_has(arguments, OPTION_JSON) ? print_json(&listing) : print_text(&listing)) < 0 ||
        fflush(stdout) != 0) {
        rc = ms_err_set(&err, MS_EIO, errno, "cannot write the output");
    }
out:
    free(listing.windows);
    free(listing.ambiguous);
    free(listing.is_unusable);
    backup_dir_close(&listing.dir);
    return rc == MS_OK ? MS_EXIT_OK : ctl_failure(&err);
}
