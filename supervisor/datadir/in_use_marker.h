/*
 * used_mark: marks the data dir as used, with a line in its identity file.
 *
 * Once entries were applied there is something to lose: an empty log is then a lost one. Before, it
 * may be empty for long, since a node that joins gets its first entry from a leader. Syncing the
 * mark may take long on a slow disk, so a thread of libuv's writes it while the event loop goes on
 * reaping workers and answering commands.
 */
#ifndef METASTORE_SUPERVISOR_DATADIR_IN_USE_MARKER_H
#define METASTORE_SUPERVISOR_DATADIR_IN_USE_MARKER_H

#include <stdbool.h>
#include <uv.h>

#include "common/config/config.h"
#include "common/err.h"
#include "common/tsan_annotations.h"
#include "supervisor/datadir/datadir.h"

/* The loop's thread owns all of it, but for status and err while a thread is at work. */
struct in_use_marker {
    uv_work_t work;              /* first: a callback gets its address, and so finds the mark */
    uv_loop_t *loop;             /* borrowed */
    struct datadir *datadir;     /* borrowed */
    struct ms_config config;     /* a copy: a reload changes the supervisor's under a thread */
    struct ms_tsan_sync handoff; /* to the thread, and back */
    bool running;
    bool closing;     /* no write begins any more */
    bool failure_logged; /* the last failure is logged */
    int status;
    struct ms_err err;
};

/* loop and datadir must outlive the last call; config is copied. */
void in_use_marker_init(struct in_use_marker *marker, uv_loop_t *loop, struct datadir *datadir,
                    const struct ms_config *config);

/*
 * Begins to write the mark, unless it is there or being written; to be called once entries were
 * applied. Never waits. datadir->was_used becomes true when the mark is durable. A failure is
 * logged once, and the next call tries again.
 */
void in_use_marker_write(struct in_use_marker *marker);

/*
 * For the end, when the loop is not run any more: waits for a thread that is at work. With due, the
 * mark is there when this returns, or a line in the log says why not.
 */
void in_use_marker_finish(struct in_use_marker *marker, bool due);

#endif
