/*
 * Copies applied log entries into archive segments (storaged/snapshot/format.h) for the backup
 * helper.
 *
 * A segment is an unnamed file. It is written on a thread of its own, so that it never waits for a
 * snapshot. If the requested entries are not in the log or do not fit on the disk, the segment is
 * empty. The helper then knows that it does not continue the archive.
 */
#ifndef METASTORE_STORAGED_NODE_ARCHIVER_H
#define METASTORE_STORAGED_NODE_ARCHIVER_H

#include "common/os/work_thread.h"
#include "storaged/log/thread.h"
#include "storaged/raft_link/applier.h"
#include "storaged/snapshot/requests.h"
#include "storaged/state_machine/timeline.h"

/* All pointers are borrowed. */
struct archiver_options {
    const struct ms_config *config;
    struct applier *applier;
    struct log_store *store;
    struct log_thread *log;
    struct snapshot_requests_events events;
};

/* The owner sets `options`, and polls thread.done_fd. */
struct archiver {
    struct archiver_options options;
    struct ms_work_thread thread;
    bool has_request;
    struct ms_control_take_snapshot request;
    /* The remaining fields belong to the thread while it is busy. */
    struct engine_snapshot_info info;
    struct timeline timeline;
    struct ms_control_snapshot_taken taken;
    int fd;
    struct ms_err err;
};

/* Starts the thread. Returns MS_ENOMEM or MS_EIO. */
int archiver_init(struct archiver *archiver, struct ms_err *err);

/* Stops the thread. Does nothing for a zeroed struct. */
void archiver_fini(struct archiver *archiver);

/* Accepts a request for a segment, or fails it if another one is pending. */
void archiver_request(struct archiver *archiver, const struct ms_control_take_snapshot *request);

/*
 * Starts the pending request once its min_index is applied. Fails it at its deadline, or if
 * is_halted says that this member must not serve its data.
 */
void archiver_run(struct archiver *archiver, bool is_halted, struct ms_instant now);

/* Delivers a finished segment, if there is one. */
void archiver_collect(struct archiver *archiver);

#endif
