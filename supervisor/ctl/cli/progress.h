/*
 * progress: shows on the terminal how far long work is.
 *
 * It rewrites one line on standard error, and wipes it at the end. Where standard error is no
 * terminal it writes nothing.
 */
#ifndef METASTORE_SUPERVISOR_CTL_CLI_PROGRESS_H
#define METASTORE_SUPERVISOR_CTL_CLI_PROGRESS_H

#include <stdbool.h>
#include <stdint.h>

#include "common/clock.h"

/* The content is the module's own. */
struct progress {
    bool on;
    bool written;
    struct ms_instant began;
    struct ms_instant shown;
};

void progress_begin(struct progress *progress);

/*
 * Shows what is being done, with the bytes of it that are done; total_bytes 0: that is not known,
 * and only the time is shown. Cheap: it writes a few times a second.
 */
void progress_show(struct progress *progress, const char *what, uint64_t done_bytes,
                   uint64_t total_bytes);

/* The same for work that is counted in keys. */
void progress_show_keys(struct progress *progress, const char *what, uint64_t done, uint64_t total);

/* Wipes the line. */
void progress_end(struct progress *progress);

#endif
