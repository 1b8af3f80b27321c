#include "raftd/leader/read_lease.h"

#include <string.h>

#include "common/base/err.h"

/*
 * Each voter promises not to vote for another node for a certain time, called its lease guarantee.
 * The leader relies on only this fraction of that time. The rest is a margin for clock drift.
 */
#define DRIFT_NUMERATOR   9u
#define DRIFT_DENOMINATOR 10u

#define NS_PER_MS 1000000u

void read_lease_init(struct read_lease *lease, uint64_t requester_id, uint64_t tick_ms,
                     uint64_t election_ticks)
{
    memset(lease, 0, sizeof(*lease));
    lease->requester_id = requester_id;
    /*
     * Compute how long this node promises not to vote for another node after a heartbeat. The
     * promise must end before the election timeout expires. The timeout is counted in ticks, and
     * the first tick can come right after the heartbeat, so the timeout can expire almost one tick
     * early. Therefore subtract one tick, and another 1 ms for timer resolution.
     */
    lease->guarantee_ms = (election_ticks - 1) * tick_ms - 1;
}

int read_lease_renew(struct read_lease *lease, struct raft *raft,
                     const struct raft_basic_status *basic, struct ms_instant now)
{
    const struct raft_read_id id = {.client_id = lease->requester_id, .seq = lease->last_seq + 1};
    int rc;

    if (basic->state != RAFT_STATE_LEADER || basic->sole_voter || !basic->term_committed ||
        lease->transfer_started) {
        return MS_OK;
    }
    rc = raft_read_index(raft, id);
    if (rc == MS_EDROPPED || rc == MS_EFULL) {
        /* The Raft core cannot accept the lease renewal now. The next tick tries again. */
        return MS_OK;
    }
    MS_TRY(rc);
    lease->last_seq = id.seq;
    lease->requests[id.seq % READ_LEASE_REQUESTS_MAX] =
        (struct read_lease_request){.sent_at = now, .guarantee_ms = lease->guarantee_ms};
    return MS_OK;
}

void read_lease_limit_guarantee(struct read_lease *lease, uint64_t guarantee_ms)
{
    for (size_t i = 0; i < READ_LEASE_REQUESTS_MAX; i++) {
        if (guarantee_ms < lease->requests[i].guarantee_ms) {
            lease->requests[i].guarantee_ms = guarantee_ms;
        }
    }
}

bool read_lease_handle_read_state(struct read_lease *lease, const struct raft_read_state *state)
{
    const struct read_lease_request *request =
        &lease->requests[state->id.seq % READ_LEASE_REQUESTS_MAX];
    uint64_t end_ns;

    if (state->id.client_id != lease->requester_id) {
        return false;
    }
    if (state->id.seq <= lease->revoked_seq || state->id.seq > lease->last_seq ||
        lease->last_seq - state->id.seq >= READ_LEASE_REQUESTS_MAX) {
        return true;
    }
    end_ns = request->sent_at.ns +
             request->guarantee_ms * NS_PER_MS / DRIFT_DENOMINATOR * DRIFT_NUMERATOR;
    if (end_ns > lease->end.ns) {
        lease->end.ns = end_ns;
    }
    return true;
}

void read_lease_update(struct read_lease *lease, const struct raft_basic_status *basic)
{
    if (basic->term != lease->term) {
        lease->term = basic->term;
        lease->transfer_started = false;
        read_lease_revoke(lease);
    }
    if (basic->lead_transferee != 0) {
        lease->transfer_started = true;
    }
    if (lease->transfer_started || basic->state != RAFT_STATE_LEADER) {
        read_lease_revoke(lease);
    }
}

void read_lease_revoke(struct read_lease *lease)
{
    lease->end.ns = 0;
    lease->revoked_seq = lease->last_seq;
}
