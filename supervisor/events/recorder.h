/*
 * The event recorder: owns the event page, and copies its changes to the file `events`.
 *
 * A background thread writes the file, so a stalled disk never blocks the supervisor. If the file
 * cannot be read or written, the recorder logs a warning and the history stays available in memory.
 */
#ifndef METASTORE_SUPERVISOR_EVENTS_RECORDER_H
#define METASTORE_SUPERVISOR_EVENTS_RECORDER_H

#include <uv.h>

#include "supervisor/events/history.h"

struct event_recorder;

/*
 * Loads the history from the data directory dir_fd, which is named `dir` in messages, and becomes
 * this process's event sink. Fails only if memory, descriptors or threads are exhausted.
 */
int event_recorder_create(uv_loop_t *loop, int dir_fd, const char *dir, node_id node,
                          struct event_recorder **out, struct ms_err *err);

/*
 * Waits up to a second for the last events to be written. The recorder is freed when the event loop
 * runs again. `recorder` may be NULL.
 */
void event_recorder_destroy(struct event_recorder *recorder);

/* Stores a valid event, and schedules the write to the file. */
void event_recorder_add(struct event_recorder *recorder, const struct ms_node_event *event);

/* Returns the history, which the recorder owns. */
const struct event_history *event_recorder_history(const struct event_recorder *recorder);

/* Returns the descriptor of the event page, which the recorder owns. */
int event_recorder_page_fd(const struct event_recorder *recorder);

#endif
