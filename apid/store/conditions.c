/*
 * Collects the conditions of this member for the gate, and turns its decisions into errors.
 */
#include "apid/store/private.h"
#include "common/node/quorum.h"

enum ms_outage store_outage(const struct store *store)
{
    if (store->halt != MS_OUTAGE_NONE) {
        return store->halt;
    }
    if ((store->gate_state & GATE_BIT(GATE_SUPERSEDED)) != 0) {
        return MS_OUTAGE_SUPERSEDED;
    }
    /* This outage closes no gate, because an operator must be able to compare the clusters. */
    return ms_status_get(&store->options.status_page->raftd.sees_other_cluster) != 0
               ? MS_OUTAGE_OTHER_CLUSTER
               : store->detected;
}

bool store_has_fault(const struct store *store)
{
    return store->halt != MS_OUTAGE_NONE || store->detected != MS_OUTAGE_NONE;
}

static uint32_t bit_if(bool holds, enum gate_condition condition)
{
    return holds ? GATE_BIT(condition) : 0;
}

/* Returns the conditions of a member that has not caught up since its node started. */
static uint32_t startup_state(struct store *store, const struct ms_raft_status *raft,
                              bool is_stalled)
{
    const struct ms_status_page *page = store->options.status_page;
    /* The only voter may lack the space to be elected, and then never gets a read index. */
    const raft_index target = raft->sole_voter != 0 && raft->log_full != 0
                                  ? raft->commit
                                  : ms_status_get(&page->raftd.first_read_index);
    const raft_index applied = ms_status_get(&page->storaged.applied);
    /* A member that cannot make progress serves what it has, like one without a leader. */
    const bool can_catch_up =
        raft->leader != 0 && raft->is_cut_off == 0 && !is_stalled &&
        (applied < raft->cluster_commit || (raft->log_full == 0 && raft->quorum_stalled == 0));

    /* The status page can be ahead of the AUTH_STATE message. */
    if (!store->has_auth || store->auth.is_enabled ||
        ms_status_get(&page->storaged.is_auth_enabled) == 0) {
        store->has_joined = store->has_joined || raft->has_joined != 0;
        store->has_caught_up = store->has_caught_up || (target != 0 && applied >= target);
    }
    if (store->has_caught_up) {
        return 0;
    }
    return GATE_BIT(GATE_STARTED) | bit_if(can_catch_up, GATE_CATCHING_UP) |
           bit_if(store->auth.is_enabled, GATE_OLD_USERS) |
           bit_if(!store->has_joined, GATE_JOINING) |
           bit_if(raft->is_learner != 0, GATE_NEW_LEARNER);
}

/* Returns true if a majority of the voters, not counting this member, reports no problem. */
static bool do_others_serve(const struct ms_status_page *page)
{
    struct ms_raft_status raft;
    uint32_t voters = 0;
    uint32_t serving = 0;

    if (ms_status_page_read(page, true, &raft) != MS_OK ||
        ms_clock_now().ns >= raft.health_expires_ns) {
        return false;
    }
    for (uint32_t i = 0; i < raft.member_count; i++) {
        const struct ms_status_member *member = &raft.members[i];

        if (member->role == MS_MEMBER_VOTER) {
            voters++;
            serving += member->id != raft.self && member->health.has_report &&
                       member->health.report.problems == 0;
        }
    }
    return serving >= ms_quorum(voters);
}

uint32_t store_update_gate(struct store *store)
{
    const struct ms_status_page *page = store->options.status_page;
    const struct ms_raft_status *raft = &store->status_cache.status;
    const enum ms_outage detected = store->detected;
    const bool is_stalled = detected == MS_OUTAGE_HUNG || detected == MS_OUTAGE_NO_SPACE;
    const bool is_halted = store->halt != MS_OUTAGE_NONE;
    const bool is_replaced = ms_status_page_superseded_at(page) != 0;

    /* If the status page cannot be read, the cache keeps the previous copy. */
    (void)ms_status_page_current(page, &store->status_cache);
    store->gate_state =
        startup_state(store, raft, is_stalled) |
        bit_if(is_halted && !store->has_auth, GATE_USERS_LOST) |
        bit_if(is_halted, store->halt == MS_OUTAGE_CORRUPT ? GATE_QUARANTINED : GATE_REPAIRING) |
        bit_if(raft->removed != 0, GATE_REMOVED) |
        bit_if(is_replaced || ms_status_get(&page->storaged.superseded_index) != 0,
               GATE_SUPERSEDED) |
        bit_if(is_replaced, GATE_REPLACED) |
        bit_if(ms_status_get(&page->storaged.seeding_index) != 0, GATE_SEEDING) |
        bit_if(is_stalled, GATE_STALLED) | bit_if(ms_outage_is_local(detected), GATE_LAGGING) |
        bit_if(detected == MS_OUTAGE_NO_SPACE && do_others_serve(page), GATE_LEFT_BEHIND) |
        bit_if(detected == MS_OUTAGE_NO_LEADER, GATE_NO_LEADER);
    return store->gate_state;
}

uint32_t store_gate_state(struct store *store)
{
    const struct ms_storaged_status *storaged = &store->options.status_page->storaged;

    /* Only these two conditions must take effect before the next store_check_outage(). */
    return (store->gate_state | ms_status_get(&storaged->superseded_index) |
            ms_status_get(&storaged->seeding_index)) != 0
               ? store_update_gate(store)
               : 0;
}

enum store_status store_status_of_gate(struct gate_decision decision)
{
    static const enum store_status specific[GATE_CONDITION_COUNT] = {
        [GATE_REMOVED] = STORE_REMOVED,
        [GATE_SUPERSEDED] = STORE_SUPERSEDED,
        [GATE_REPLACED] = STORE_SUPERSEDED,
        [GATE_SEEDING] = STORE_SEEDING,
        [GATE_NO_LEADER] = STORE_NO_LEADER};
    const enum gate_condition reason = decision.rejects;

    return reason == GATE_OPEN || specific[reason] != STORE_OK ? specific[reason] : STORE_HALTED;
}

const char *store_gate_reason(struct store *store, uint32_t call)
{
    const enum gate_condition reason = store_gate(store, call).rejects;

    return reason == GATE_OPEN      ? NULL
           : reason == GATE_REMOVED ? "this member was removed from the cluster"
           : reason == GATE_SEEDING ? MS_OUTAGE_SEEDING_TEXT
                                    : ms_outage_text(store_outage(store));
}

void store_set_caught_up(struct store *store)
{
    store->has_caught_up = true;
}
