#include "storaged/node/backup_router.h"

#include <inttypes.h>

#include "common/node/disk_policy.h"
#include "storaged/node/events.h"

/*
 * Returns MS_ENOSPC if a snapshot for a client could fill the disk and so make writes fail. Only an
 * on-disk engine needs this check. With the memory engine, the disk budget always reserves space
 * for the next snapshot.
 */
static int check_disk_space(const struct backup_router *router, struct ms_err *err)
{
    const struct engine *engine = applier_engine(router->options.applier);
    struct snapshot_file newest;
    struct engine_stats stats;
    struct ms_disk_facts facts;

    if (!engine_is_on_disk(engine) ||
        (snapshot_files_get(router->options.files, 0, &newest) == MS_OK &&
         newest.index >= applier_meta(router->options.applier)->applied)) {
        return MS_OK;
    }
    engine_stats(engine, &stats);
    facts = (struct ms_disk_facts){.free_bytes = snapshot_files_free_bytes(router->options.files),
                                   .used_bytes = stats.used_bytes,
                                   .reserve_bytes = stats.reserve_bytes,
                                   .claimed_bytes = stats.scratch_bytes};
    if (!ms_disk_allows(MS_DISK_CLIENT_SNAPSHOT, 0, facts)) {
        return ms_err_set(err, MS_ENOSPC, 0,
                          "the snapshot needs %" PRIu64 " bytes of free disk space, but only "
                          "%" PRIu64 " are free; free some space or use another member",
                          ms_disk_needed_bytes(MS_DISK_CLIENT_SNAPSHOT, 0, facts),
                          facts.free_bytes);
    }
    return MS_OK;
}

static void request_backup(void *ctx, uint64_t request_id)
{
    const struct ms_control_take_snapshot take = {.request = request_id, .checks_space = 1};
    struct backup_router *router = ctx;

    backup_router_request(router, &take);
    router->has_new_request = true;
}

static int watch_backup(void *ctx, int fd, struct ms_err *err)
{
    const struct backup_router *router = ctx;

    return node_events_watch(router->options.epoll_fd, fd, NODE_EVENT_BACKUP, err);
}

/*
 * Delivers a finished snapshot to the process that requested it, which is the supervisor or an apid
 * worker. One snapshot can satisfy the pending requests of all these processes.
 */
static void on_snapshot_taken(void *ctx, const struct ms_control_snapshot_taken *taken, int fd)
{
    struct backup_router *router = ctx;

    if ((taken->request & API_BACKUPS_ID_FLAG) != 0) {
        api_backups_taken(router->options.backups, taken, fd);
    } else {
        router->options.supervisor.taken(router->options.supervisor.ctx, taken, fd);
    }
}

static void on_snapshot_failed(void *ctx, uint64_t request, const struct ms_err *err)
{
    struct backup_router *router = ctx;

    if ((request & API_BACKUPS_ID_FLAG) != 0) {
        api_backups_failed(router->options.backups, request, err);
    } else {
        router->options.supervisor.failed(router->options.supervisor.ctx, request, err);
    }
}

void backup_router_request(struct backup_router *router,
                           const struct ms_control_take_snapshot *request)
{
    struct ms_err err = {.status = MS_OK};

    if (request->checks_space && check_disk_space(router, &err) != MS_OK) {
        on_snapshot_failed(router, request->request, &err);
        return;
    }
    snapshot_requests_add(router->options.requests, request,
                          applier_meta(router->options.applier)->applied);
}

void backup_router_tick(struct backup_router *router, bool is_short)
{
    raft_index oldest_index = UINT64_MAX;
    struct snapshot_file file;

    for (size_t age = 0; snapshot_files_get(router->options.files, age, &file) == MS_OK; age++) {
        oldest_index = file.index;
    }
    api_backups_check_space(router->options.backups, is_short, oldest_index);
}

bool backup_router_take_wakeup(struct backup_router *router)
{
    const bool has_new_request = router->has_new_request;

    router->has_new_request = false;
    return has_new_request;
}

void backup_router_init(struct backup_router *router, const struct backup_router_options *options)
{
    const struct snapshot_requests_events events = {on_snapshot_taken, on_snapshot_failed, router};

    *router = (struct backup_router){.options = *options};
    snapshot_requests_init(options->requests, &events);
    options->backups->request_snapshot = request_backup;
    options->backups->watch = watch_backup;
    options->backups->ctx = router;
}
