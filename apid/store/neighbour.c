/*
 * neighbour: gives up our end of the link to a raftd or storaged that is gone or at fault.
 */
#include "apid/store/private.h"
#include "common/log.h"

void neighbour_drop(struct neighbour *neighbour)
{
    if (!ms_link_is_open(&neighbour->link)) {
        return;
    }
    neighbour->store->options.loop.unwatch(neighbour->doorbell);
    neighbour->doorbell = NULL;
    ms_link_fini(&neighbour->link);
    ms_link_init_closed(&neighbour->link);
    neighbour->away_since = ms_clock_now();
    if (neighbour->has_spoken) {
        neighbour->has_spoken = false;
        neighbour->silent_since = neighbour->away_since;
    }
}

void neighbour_break(struct neighbour *neighbour, const char *what)
{
    if (!ms_link_is_open(&neighbour->link)) {
        return;
    }
    ms_log(MS_LOG_ERROR, "neighbour broke the protocol",
           MS_F_STR("worker", ms_role_name(neighbour->link.info.peer_role)),
           MS_F_STR("error", what));
    ms_worker_report_peer(neighbour->store->options.worker, &neighbour->link.info, what);
    neighbour_drop(neighbour);
}

void neighbour_cannot_take(struct neighbour *neighbour, int rc)
{
    if (rc != MS_EAGAIN && rc != MS_EPEER) {
        neighbour_break(neighbour, ms_status_text(rc));
    }
}
