/*
 * Routes snapshot requests from the supervisor and the apids to the checkpointer, and routes the
 * snapshots back.
 */
#include <inttypes.h>

#include "storaged/node_private.h"

/*
 * Returns MS_ENOSPC if a snapshot for a client could fill the disk and so make writes fail. Only an
 * on-disk engine needs this check. With the memory engine, the disk budget always reserves space
 * for the next snapshot.
 */
static int check_disk_space(const struct store_node *node, struct ms_err *err)
{
    struct snapshot_file newest;
    struct engine_stats stats;
    uint64_t needed_bytes;
    uint64_t free_bytes;

    if (!engine_is_on_disk(node->parts.engine) ||
        (snapshot_files_get(node->parts.files, 0, &newest) == MS_OK &&
         newest.index >= applier_meta(node->applier)->applied)) {
        return MS_OK;
    }
    engine_stats(node->parts.engine, &stats);
    free_bytes = snapshot_files_free_bytes(node->parts.files);
    /*
     * The snapshot needs about as much space as the engine's files. Normally, also require that the
     * engine's reserve and scratch space stay free, so that the snapshot does not block writes. If
     * less than that is free, writes are blocked already, so require twice the snapshot's size
     * instead.
     */
    needed_bytes = stats.used_bytes + (free_bytes < stats.reserve_bytes + stats.scratch_bytes
                                           ? stats.used_bytes
                                           : stats.reserve_bytes + stats.scratch_bytes);
    if (free_bytes < needed_bytes) {
        return ms_err_set(err, MS_ENOSPC, 0,
                          "the snapshot needs %" PRIu64 " bytes of free disk space, but only "
                          "%" PRIu64 " are free; free some space or use another member",
                          needed_bytes, free_bytes);
    }
    return MS_OK;
}

static void request_backup(void *ctx, uint64_t request_id)
{
    const struct ms_control_take_snapshot take = {.request = request_id, .checks_space = 1};
    struct store_node *node = ctx;

    store_node_take_snapshot(node, &take);
    node->has_backup_request = true;
}

static int watch_backup(void *ctx, int fd, struct ms_err *err)
{
    return node_watch(ctx, fd, NODE_EVENT_BACKUP, err);
}

/*
 * Delivers a finished snapshot to the process that requested it, which is the supervisor or an apid
 * worker. One snapshot can satisfy the pending requests of all these processes.
 */
static void on_snapshot_taken(void *ctx, const struct ms_control_snapshot_taken *taken, int fd)
{
    struct store_node *node = ctx;

    if ((taken->request & API_BACKUPS_ID_FLAG) != 0) {
        api_backups_taken(&node->api.backups, taken, fd);
    } else {
        node->options.snapshot_events.taken(node->options.snapshot_events.ctx, taken, fd);
    }
}

static void on_snapshot_failed(void *ctx, uint64_t request, const struct ms_err *err)
{
    struct store_node *node = ctx;

    if ((request & API_BACKUPS_ID_FLAG) != 0) {
        api_backups_failed(&node->api.backups, request, err);
    } else {
        node->options.snapshot_events.failed(node->options.snapshot_events.ctx, request, err);
    }
}

void store_node_take_snapshot(struct store_node *node,
                              const struct ms_control_take_snapshot *request)
{
    struct ms_err err = {.status = MS_OK};

    if (request->checks_space && check_disk_space(node, &err) != MS_OK) {
        on_snapshot_failed(node, request->request, &err);
        return;
    }
    snapshot_requests_add(&node->snapshot_requests, request, applier_meta(node->applier)->applied);
}

void node_backup_tick(struct store_node *node)
{
    const bool is_short = node->write_stall.log_full ||
                          (node->write_stall.engine_full && engine_is_on_disk(node->parts.engine));
    raft_index oldest_index = UINT64_MAX;
    struct snapshot_file file;

    for (size_t age = 0; snapshot_files_get(node->parts.files, age, &file) == MS_OK; age++) {
        oldest_index = file.index;
    }
    api_backups_check_space(&node->api.backups, is_short, oldest_index);
}

void node_backup_init(struct store_node *node)
{
    const struct snapshot_requests_events events = {on_snapshot_taken, on_snapshot_failed, node};

    snapshot_requests_init(&node->snapshot_requests, &events);
    node->api.backups.request_snapshot = request_backup;
    node->api.backups.watch = watch_backup;
    node->api.backups.ctx = node;
}
