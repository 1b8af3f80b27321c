#include "apid/store/outage.h"

#include <sys/param.h>

static bool is_leaderless(const struct store_health *health, uint64_t limit_ms,
                          struct ms_instant now)
{
    const struct ms_instant since = {.ns = health->raft.leaderless_since_ns};

    /*
     * While raftd is down, the `leader` field keeps its last value. Therefore also report "no
     * leader" if raftd has been down for longer than limit_ms.
     */
    return health->raftd_down_ms > limit_ms || health->raft.is_cut_off != 0 ||
           (health->raft.leader == 0 && since.ns != 0 &&
            ms_clock_elapsed_ms(since, now) > limit_ms);
}

static void update_lag(struct outage_detector *detector, const struct store_health *health,
                       uint64_t limit_ms, struct ms_instant now)
{
    const bool has_storaged = health->is_open && health->storaged_silent_ms == 0;
    const bool is_reached = has_storaged && health->applied >= detector->target;
    const bool is_late = detector->target_since.ns != 0 &&
                         ms_clock_elapsed_ms(detector->target_since, now) > limit_ms;

    if (health->raft.member_count <= 1) {
        /*
         * The only member of a cluster never counts as lagging, because no other member can show
         * newer data to a client.
         */
        detector->is_lagging = false;
    } else if (is_reached) {
        /*
         * The member has applied the log up to the target index. Even a slow member does that
         * eventually, so clear is_lagging only if the member met the time limit.
         */
        detector->is_lagging = detector->is_lagging && is_late;
    } else if (health->raft.leader != 0 && detector->target_since.ns != 0) {
        detector->is_lagging = detector->is_lagging || is_late;
        return;
    } else if (detector->is_lagging) {
        return;
    }
    /*
     * Restart the lag timer with a new target: the member must now apply what another voter has
     * applied. A backlog that all voters share is not lag, because clients have nowhere better to
     * go. The timer also restarts while there is no leader. The member cannot receive entries then,
     * so that time must not count as lag.
     */
    detector->target = health->raft.others_applied;
    detector->target_since = now;
}

static void update_staleness(struct outage_detector *detector, const struct store_health *health,
                             struct ms_instant now)
{
    if (detector->current_at.ns == 0) {
        detector->current_at = now;
        detector->stale_target_at = now;
    }
    if (!health->is_open || health->applied < detector->stale_target) {
        return;
    }
    detector->current_at = detector->stale_target_at;
    if (health->raft.leader != 0 && health->raftd_down_ms == 0) {
        detector->stale_target = health->raft.cluster_commit;
        detector->stale_target_at = now;
    }
}

uint64_t outage_staleness_ms(const struct outage_detector *detector, struct ms_instant now)
{
    return detector->current_at.ns != 0 ? ms_clock_elapsed_ms(detector->current_at, now) : 0;
}

enum ms_outage outage_detect(struct outage_detector *detector, const struct store_health *health,
                             struct ms_instant now)
{
    const uint64_t limit_ms = OUTAGE_ELECTION_TIMEOUTS * detector->election_timeout_ms;

    update_lag(detector, health, MAX(limit_ms, detector->request_timeout_ms), now);
    update_staleness(detector, health, now);
    if (health->raft.log_corrupt != 0) {
        return MS_OUTAGE_LOG_CORRUPT;
    }
    if (health->raft.is_forked != 0) {
        return MS_OUTAGE_FORKED;
    }
    if (health->raft.lags_without_space != 0) {
        return MS_OUTAGE_NO_SPACE;
    }
    if (detector->is_lagging) {
        return MS_OUTAGE_LAGGING;
    }
    if (health->has_hung_worker) {
        return MS_OUTAGE_HUNG;
    }
    return is_leaderless(health, limit_ms, now) ? MS_OUTAGE_NO_LEADER : MS_OUTAGE_NONE;
}
