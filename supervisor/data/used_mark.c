/*
 * used_mark: one request to libuv's threads at a time.
 */
#include "supervisor/data/used_mark.h"

#include <string.h>

#include "common/log.h"

void used_mark_init(struct used_mark *marker, uv_loop_t *loop, struct datadir *datadir,
                    const struct ms_config *config)
{
    memset(marker, 0, sizeof(*marker));
    marker->loop = loop;
    marker->datadir = datadir;
    marker->config = *config;
}

static void write_marker(uv_work_t *work)
{
    struct used_mark *marker = (struct used_mark *)work;

    ms_handover_take(&marker->handover);
    marker->status = datadir_write_used(marker->datadir, &marker->config, &marker->err);
    ms_handover_give(&marker->handover);
}

static void handle_result(struct used_mark *marker)
{
    if (marker->status == MS_OK) {
        marker->datadir->was_used = true;
    } else if (!marker->failure_logged) {
        ms_log_err(MS_LOG_ERROR, "data dir not marked as used", &marker->err);
    }
    marker->failure_logged = marker->status != MS_OK;
}

static void on_written(uv_work_t *work, int status)
{
    struct used_mark *marker = (struct used_mark *)work;

    (void)status; /* it is never cancelled */
    ms_handover_take(&marker->handover);
    marker->running = false;
    handle_result(marker);
}

void used_mark_write(struct used_mark *marker)
{
    if (marker->datadir->was_used || marker->running || marker->ending) {
        return;
    }
    ms_handover_give(&marker->handover);
    marker->running = uv_queue_work(marker->loop, &marker->work, write_marker, on_written) == 0;
}

void used_mark_finish(struct used_mark *marker, bool due)
{
    marker->ending = true;
    while (marker->running) {
        (void)uv_run(marker->loop, UV_RUN_ONCE);
    }
    if (due && !marker->datadir->was_used) {
        write_marker(&marker->work);
        handle_result(marker);
    }
}
