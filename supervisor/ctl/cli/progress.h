/*
 * Shows the progress of a long operation on the terminal.
 *
 * A single line on standard error is rewritten in place and erased at the end. Nothing is written
 * if standard error is not a terminal, unless progress_log() is called.
 */
#ifndef METASTORE_SUPERVISOR_CTL_CLI_PROGRESS_H
#define METASTORE_SUPERVISOR_CTL_CLI_PROGRESS_H

#include <stdint.h>

#include "common/base/clock.h"

/* State of the progress line. The fields are private. */
struct progress {
    bool on;
    bool is_log;
    bool written;
    struct ms_instant began;
    struct ms_instant shown;
};

/* Initializes progress and starts its timer. */
void progress_begin(struct progress *progress);

/*
 * Enables progress output when standard error is not a terminal. A new line is then written every
 * few seconds.
 */
void progress_log(struct progress *progress);

/*
 * Shows the label `what` with the percentage done and the throughput. If total_bytes is 0, shows
 * only the elapsed time. Output is rate-limited, so frequent calls are cheap.
 */
void progress_show(struct progress *progress, const char *what, uint64_t done_bytes,
                   uint64_t total_bytes);

/* progress_show() as a callback, such as that of a backup_monitor. ctx is a struct progress. */
void progress_callback(void *ctx, const char *what, uint64_t done_bytes, uint64_t total_bytes);

/* Like progress_show(), but counts keys. total is 0 if unknown. */
void progress_show_keys(struct progress *progress, const char *what, uint64_t done, uint64_t total);

/* Like progress_show_keys(), for any unit. */
void progress_show_count(struct progress *progress, const char *what, uint64_t done, uint64_t total,
                         const char *unit);

/* Erases the progress line. */
void progress_end(struct progress *progress);

#endif
