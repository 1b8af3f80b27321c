/*
 * Closes the IPC link to raftd or storaged when that worker has exited or has violated the IPC
 * protocol.
 */
#include "apid/store/private.h"
#include "common/base/log.h"

void worker_link_close(struct worker_link *sibling)
{
    if (!ms_link_is_open(&sibling->link)) {
        return;
    }
    sibling->store->options.loop.unwatch(sibling->doorbell);
    sibling->doorbell = NULL;
    ms_link_fini(&sibling->link);
    ms_link_init_closed(&sibling->link);
    sibling->down_since = ms_clock_now();
    if (sibling->has_received) {
        sibling->has_received = false;
        sibling->silent_since = sibling->down_since;
    }
}

void worker_link_fail(struct worker_link *sibling, const char *error)
{
    if (!ms_link_is_open(&sibling->link)) {
        return;
    }
    ms_log(MS_LOG_ERROR, "IPC protocol violation by worker",
           MS_F_STR("worker", ms_role_name(sibling->link.info.peer_role)),
           MS_F_STR("error", error));
    ms_worker_report_peer(sibling->store->options.worker, &sibling->link.info, error);
    worker_link_close(sibling);
}

void worker_link_on_send_error(struct worker_link *sibling, int rc)
{
    if (rc != MS_EAGAIN && rc != MS_EPEER) {
        worker_link_fail(sibling, ms_status_text(rc));
    }
}
