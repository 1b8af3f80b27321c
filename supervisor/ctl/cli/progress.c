#include "supervisor/ctl/cli/progress.h"

#include <inttypes.h>
#include <stdio.h>
#include <unistd.h>

/* Minimum time between two updates of the progress line. */
#define INTERVAL_MS 100

/* Minimum time between two lines of progress if standard error is not a terminal. */
#define LOG_INTERVAL_MS 2000

#define MEGABYTE 1e6

void progress_begin(struct progress *progress)
{
    struct ms_instant now = ms_clock_now();

    *progress = (struct progress){.on = isatty(STDERR_FILENO) == 1, .began = now, .shown = now};
}

void progress_log(struct progress *progress)
{
    progress->is_log = !progress->on;
}

/*
 * Returns true if the caller should update the progress line now, and sets *seconds to the time
 * since progress_begin().
 */
static bool begin_line(struct progress *progress, double *seconds)
{
    struct ms_instant now = ms_clock_now();

    if (!(progress->on || progress->is_log) || ms_clock_elapsed_ms(progress->shown, now) <
                                                   (progress->on ? INTERVAL_MS : LOG_INTERVAL_MS)) {
        return false;
    }
    progress->shown = now;
    progress->written = progress->on;
    (void)fputs(progress->on ? "\r" : "", stderr);
    *seconds = (double)ms_clock_elapsed_ms(progress->began, now) / 1000;
    return true;
}

static void end_line(const struct progress *progress)
{
    (void)fputs(progress->on ? "\033[K" : "\n", stderr);
    (void)fflush(stderr);
}

void progress_show(struct progress *progress, const char *what, uint64_t done_bytes,
                   uint64_t total_bytes)
{
    double seconds;

    if (!begin_line(progress, &seconds)) {
        return;
    }
    if (total_bytes == 0) {
        (void)fprintf(stderr, "%s, %.0f s", what, seconds);
    } else {
        (void)fprintf(stderr, "%s, %3.0f %% of %.1f MB, %.0f MB/s", what,
                      100 * (double)done_bytes / (double)total_bytes,
                      (double)total_bytes / MEGABYTE, (double)done_bytes / MEGABYTE / seconds);
    }
    end_line(progress);
}

void progress_callback(void *ctx, const char *what, uint64_t done_bytes, uint64_t total_bytes)
{
    progress_show(ctx, what, done_bytes, total_bytes);
}

void progress_show_count(struct progress *progress, const char *what, uint64_t done, uint64_t total,
                         const char *unit)
{
    double seconds;

    if (!begin_line(progress, &seconds)) {
        return;
    }
    (void)fprintf(stderr, "%s, %" PRIu64, what, done);
    if (total != 0) {
        (void)fprintf(stderr, " of %" PRIu64, total);
    }
    (void)fprintf(stderr, " %s, %.0f s", unit, seconds);
    end_line(progress);
}

void progress_show_keys(struct progress *progress, const char *what, uint64_t done, uint64_t total)
{
    progress_show_count(progress, what, done, total, "keys");
}

void progress_end(struct progress *progress)
{
    if (progress->written) {
        (void)fputs("\r\033[K", stderr);
        (void)fflush(stderr);
    }
    progress->written = false;
}
