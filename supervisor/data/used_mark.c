/*
 * used_mark: one request to libuv's threads at a time.
 */
#include "supervisor/data/used_mark.h"

#include <string.h>

#include "common/log.h"

void used_mark_init(struct used_mark *mark, uv_loop_t *loop, struct datadir *datadir,
                    const struct ms_config *config)
{
    memset(mark, 0, sizeof(*mark));
    mark->loop = loop;
    mark->datadir = datadir;
    mark->config = *config;
}

static void write_mark(uv_work_t *work)
{
    struct used_mark *mark = (struct used_mark *)work;

    ms_handover_take(&mark->handover);
    mark->status = datadir_write_used(mark->datadir, &mark->config, &mark->err);
    ms_handover_give(&mark->handover);
}

static void handle_result(struct used_mark *mark)
{
    if (mark->status == MS_OK) {
        mark->datadir->was_used = true;
    } else if (!mark->complained) {
        ms_log_err(MS_LOG_ERROR, "data dir not marked as used", &mark->err);
    }
    mark->complained = mark->status != MS_OK;
}

static void on_written(uv_work_t *work, int status)
{
    struct used_mark *mark = (struct used_mark *)work;

    (void)status; /* it is never cancelled */
    ms_handover_take(&mark->handover);
    mark->running = false;
    handle_result(mark);
}

void used_mark_write(struct used_mark *mark)
{
    if (mark->datadir->was_used || mark->running || mark->ending) {
        return;
    }
    ms_handover_give(&mark->handover);
    mark->running = uv_queue_work(mark->loop, &mark->work, write_mark, on_written) == 0;
}

void used_mark_finish(struct used_mark *mark, bool due)
{
    mark->ending = true;
    while (mark->running) {
        (void)uv_run(mark->loop, UV_RUN_ONCE);
    }
    if (due && !mark->datadir->was_used) {
        write_mark(&mark->work);
        handle_result(mark);
    }
}
