/*
 * In-use marker: the line "used = yes" in the identity file, which records that this node has
 * applied log entries.
 *
 * If a node has the marker and its Raft log is empty, the node has lost data. Without the marker,
 * an empty log is normal, because a joining node can wait a long time for its first entry.
 *
 * The marker is written in libuv's thread pool, so that a slow fsync does not block the event loop.
 */
#ifndef METASTORE_SUPERVISOR_DATADIR_IN_USE_MARKER_H
#define METASTORE_SUPERVISOR_DATADIR_IN_USE_MARKER_H

#include <uv.h>

#include "common/base/err.h"
#include "common/base/tsan_annotations.h"
#include "common/config/config.h"
#include "supervisor/datadir/datadir.h"

/*
 * The event loop thread owns all fields. While a write is running, however, the `status` and `err`
 * fields belong to the pool thread.
 */
struct in_use_marker {
    /*
     * Must be the first field, because libuv callbacks cast this field's address to the enclosing
     * struct.
     */
    uv_work_t work;
    uv_loop_t *loop;         /* Borrowed. */
    struct datadir *datadir; /* Borrowed. */
    /*
     * A private copy of the configuration, because a configuration reload could change the original
     * while the marker is being written.
     */
    struct ms_config config;
    /* ThreadSanitizer annotation for passing the struct between threads. */
    struct ms_tsan_sync handoff;
    bool running;
    /* True during shutdown. A new background write of the marker must not start then. */
    bool closing;
    /* True if the current failure to write the marker has already been logged. */
    bool failure_logged;
    int status;
    struct ms_err err;
};

/* Initializes the marker and copies config. loop and datadir must outlive the marker. */
void in_use_marker_init(struct in_use_marker *marker, uv_loop_t *loop, struct datadir *datadir,
                        const struct ms_config *config);

/*
 * Starts writing the in-use marker in the background, and never blocks. The marker is a record in
 * the identity file that says that this node has applied log entries. Call this function once the
 * node has done so.
 *
 * Does nothing if the marker is already written or being written. Sets datadir->was_used when the
 * marker is durable. A failure is logged once, and the next call retries.
 */
void in_use_marker_write(struct in_use_marker *marker);

/*
 * Finishes writing the in-use marker at shutdown. Call this after the event loop has stopped. Set
 * `due` if the node has applied log entries and therefore needs the marker.
 *
 * Waits for any background write. If `due` is set and the marker is still missing, writes it
 * synchronously and logs any failure.
 */
void in_use_marker_finish(struct in_use_marker *marker, bool due);

#endif
