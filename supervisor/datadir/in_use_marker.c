#include "supervisor/datadir/in_use_marker.h"

#include <string.h>

#include "common/base/log.h"

void in_use_marker_init(struct in_use_marker *marker, uv_loop_t *loop, struct datadir *datadir,
                        const struct ms_config *config)
{
    memset(marker, 0, sizeof(*marker));
    marker->loop = loop;
    marker->datadir = datadir;
    marker->config = *config;
}

static void write_marker(uv_work_t *work)
{
    struct in_use_marker *marker = (struct in_use_marker *)work;

    ms_tsan_acquire(&marker->handoff);
    marker->status = datadir_write_used(marker->datadir, &marker->config, &marker->err);
    ms_tsan_release(&marker->handoff);
}

static void handle_result(struct in_use_marker *marker)
{
    if (marker->status == MS_OK) {
        marker->datadir->was_used = true;
    } else if (!marker->failure_logged) {
        ms_log_err(MS_LOG_ERROR, "failed to mark the data dir as used", &marker->err);
    }
    marker->failure_logged = marker->status != MS_OK;
}

static void on_written(uv_work_t *work, int status)
{
    struct in_use_marker *marker = (struct in_use_marker *)work;

    (void)status; /* `status` is unused, because this libuv work request is never canceled. */
    ms_tsan_acquire(&marker->handoff);
    marker->running = false;
    handle_result(marker);
}

void in_use_marker_write(struct in_use_marker *marker)
{
    if (marker->datadir->was_used || marker->running || marker->closing) {
        return;
    }
    ms_tsan_release(&marker->handoff);
    marker->running = uv_queue_work(marker->loop, &marker->work, write_marker, on_written) == 0;
}

void in_use_marker_finish(struct in_use_marker *marker, bool due)
{
    marker->closing = true;
    while (marker->running) {
        (void)uv_run(marker->loop, UV_RUN_ONCE);
    }
    if (due && !marker->datadir->was_used) {
        write_marker(&marker->work);
        handle_result(marker);
    }
}
