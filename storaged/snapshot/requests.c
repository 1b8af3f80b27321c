/*
 * Pending snapshot requests are kept in a small array in arrival order.
 */
#include "storaged/snapshot/requests.h"

#include <inttypes.h>
#include <stdlib.h>
#include <unistd.h>

#include "storaged/snapshot/job.h"

void snapshot_requests_init(struct snapshot_requests *requests,
                            const struct snapshot_requests_events *events)
{
    *requests = (struct snapshot_requests){.events = *events};
}

bool snapshot_requests_has_new(const struct snapshot_requests *requests, raft_index index)
{
    for (size_t i = 0; requests->has_new && i < requests->count; i++) {
        if (index > 0 && requests->list[i].min_index <= index) {
            return true;
        }
    }
    return false;
}

static void fail(const struct snapshot_requests *requests, uint64_t request,
                 const struct ms_err *err)
{
    requests->events.failed(requests->events.ctx, request, err);
}

void snapshot_requests_add(struct snapshot_requests *requests,
                           const struct ms_control_take_snapshot *req, raft_index applied)
{
    struct ms_err err;

    requests->has_new = true;
    if (requests->count == SNAPSHOT_REQUESTS_MAX) {
        (void)ms_err_set(&err, MS_EFULL, 0,
                         "too many pending snapshot requests (limit %d); try again later",
                         SNAPSHOT_REQUESTS_MAX);
        fail(requests, req->request, &err);
        return;
    }
    requests->list[requests->count++] = (struct snapshot_request){
        .id = req->request,
        .min_index = req->min_index > applied ? req->min_index : applied,
        .deadline_ns = req->deadline_ns,
        .with_log = req->with_log != 0,
    };
}

/*
 * Opens the snapshot and passes it to the requester. Fails the request if the snapshot cannot be
 * opened.
 */
static void respond(const struct snapshot_requests *requests, const struct snapshot_request *req,
                    const struct snapshot_files *files, const struct snapshot_file *file)
{
    struct engine_snapshot_info *info = malloc(sizeof(*info));
    struct ms_err err = {.status = MS_OK};
    int fd = -1;
    int rc;

    if (info == NULL) {
        rc = ms_err_set(&err, MS_ENOMEM, 0, "out of memory while opening a snapshot");
    } else {
        rc = snapshot_files_read_with_info(files, file, info, &fd, &err);
    }
    if (rc == MS_OK) {
        const struct ms_control_snapshot_taken taken = {.request = req->id,
                                                        .index = file->index,
                                                        .term = file->term,
                                                        .revision = info->meta.revision,
                                                        .size_bytes = file->size_bytes};

        requests->events.taken(requests->events.ctx, &taken, fd);
        (void)close(fd);
    } else {
        fail(requests, req->id, &err);
    }
    free(info);
}

/*
 * Tries to complete a snapshot request. Returns true if the request has succeeded or failed, and
 * false if it is still pending. Sets *needs_snapshot if a new snapshot should be created for the
 * request now.
 */
static bool try_complete(const struct snapshot_requests *requests,
                         const struct snapshot_request *req, const struct snapshot_files *files,
                         const struct snapshot_file *newest, raft_index applied,
                         struct ms_instant now, bool *needs_snapshot)
{
    struct ms_err err;

    if (req->with_log) {
        /*
         * No regular snapshot file can satisfy this request. The request asks for a backup that
         * includes the unapplied log entries, and regular snapshot files do not contain them.
         */
        return false;
    }
    if (newest->index > 0 && newest->index >= req->min_index) {
        respond(requests, req, files, newest);
        return true;
    }
    if (applied == 0) {
        (void)ms_err_set(&err, MS_EUNAVAILABLE, 0,
                         "cannot take a snapshot: no log entry has been applied yet");
        fail(requests, req->id, &err);
        return true;
    }
    if (applied >= req->min_index) {
        *needs_snapshot = true;
        return false;
    }
    if (now.ns < req->deadline_ns) {
        return false;
    }
    (void)ms_err_set(&err, MS_ETIMEDOUT, 0,
                     "this node has not caught up: applied index is %" PRIu64 ", commit index "
                     "is %" PRIu64,
                     applied, req->min_index);
    fail(requests, req->id, &err);
    return true;
}

bool snapshot_requests_run(struct snapshot_requests *requests, const struct snapshot_files *files,
                           const struct snapshot_file *newest, raft_index applied,
                           struct ms_instant now)
{
    bool needs_snapshot = false;
    size_t kept = 0;

    requests->has_new = false;
    for (size_t i = 0; i < requests->count; i++) {
        const struct snapshot_request req = requests->list[i];

        if (!try_complete(requests, &req, files, newest, applied, now, &needs_snapshot)) {
            requests->list[kept++] = req;
        }
    }
    requests->count = kept;
    return needs_snapshot;
}

bool snapshot_requests_begin_backup(struct snapshot_requests *requests)
{
    bool any = false;

    for (size_t i = 0; i < requests->count; i++) {
        struct snapshot_request *req = &requests->list[i];

        req->begun = req->with_log;
        any = any || req->with_log;
    }
    return any;
}

void snapshot_requests_complete_backup(struct snapshot_requests *requests,
                                       const struct snapshot_outcome *outcome)
{
    struct ms_control_snapshot_taken taken = {.index = outcome->file.index,
                                              .term = outcome->file.term,
                                              .revision = outcome->info.meta.revision,
                                              .size_bytes = outcome->file.size_bytes};
    size_t kept = 0;

    for (size_t i = 0; i < requests->count; i++) {
        const struct snapshot_request req = requests->list[i];

        if (req.begun) {
            taken.request = req.id;
            requests->events.taken(requests->events.ctx, &taken, outcome->backup_fd);
        } else {
            requests->list[kept++] = req;
        }
    }
    requests->count = kept;
    (void)close(outcome->backup_fd);
}

void snapshot_requests_fail(struct snapshot_requests *requests, raft_index index,
                            const struct ms_err *err)
{
    size_t kept = 0;

    for (size_t i = 0; i < requests->count; i++) {
        const struct snapshot_request req = requests->list[i];

        if (req.min_index <= index) {
            fail(requests, req.id, err);
        } else {
            requests->list[kept++] = req;
        }
    }
    requests->count = kept;
}
