#include "raftd/node/departures.h"

#include "raftd/conf/membership.h"
#include "raftd/peer/auto_codec.h"

/* Election timeouts for which an announcement is valid. */
#define ANNOUNCEMENT_TIMEOUTS 2u
/*
 * Election timeouts for which a member waits if no leader responds, or if all members are stopping.
 * The first declared node may be about to return with a shorter list, and then needs a quorum to
 * remove the others. One of two members waits twice as long, because the other may still be waiting
 * for that list: a kubelet takes up to 90 seconds to update a file.
 */
#define LINGER_TIMEOUTS 60u

/* The only byte of a PEERS_CONTROL_DEPARTURE message. Never renumber or reuse the values. */
enum message {
    ANNOUNCE_WAITING = 1,
    ANNOUNCE_LEAVING = 2,
    RESPOND_RELEASED = 3,
    RESPOND_NEEDED = 4, /* Wait without a time limit. */
    RESPOND_LINGER = 5, /* Wait, but only for LINGER_TIMEOUTS. */
};

/* Returns the position of a member's announcement, or else that of the oldest one. */
static size_t position_of(const struct departures *departures, node_id id)
{
    size_t oldest = 0;

    for (size_t i = 0; i < MS_STATUS_MEMBERS_MAX; i++) {
        if (departures->members[i].id == id) {
            return i;
        }
        if (departures->members[i].expiry_tick < departures->members[oldest].expiry_tick) {
            oldest = i;
        }
    }
    return oldest;
}

bool departures_is_stopping(const struct departures *departures, node_id id)
{
    const struct departure *member = &departures->members[position_of(departures, id)];

    return member->id == id && member->expiry_tick > departures->tick;
}

static bool is_released(const struct departures *departures, node_id id)
{
    return departures_is_stopping(departures, id) &&
           departures->members[position_of(departures, id)].is_released;
}

bool departures_is_present(const struct departures *departures, node_id id)
{
    return !is_released(departures, id) &&
           (id == departures->env->config.id ||
            health_peer_is_active(departures->health, id, departures->env->now));
}

/* ---- every member ---- */

int departures_handle(struct departures *departures, node_id from, const uint8_t *data,
                      size_t len_bytes)
{
    const struct raftd_env *env = departures->env;

    if (len_bytes != 1 || data[0] < ANNOUNCE_WAITING || data[0] > RESPOND_LINGER) {
        return MS_EPROTO;
    }
    if (data[0] <= ANNOUNCE_LEAVING) {
        /* The announcement may have crossed this leader's release. */
        const bool was_released =
            env->basic.state == RAFT_STATE_LEADER && is_released(departures, from);

        departures->members[position_of(departures, from)] = (struct departure){
            .id = from,
            .expiry_tick = departures->tick + ANNOUNCEMENT_TIMEOUTS * env->election_ticks,
            .is_released = was_released || data[0] == ANNOUNCE_LEAVING};
    } else if (from == env->basic.lead && departures_is_stopping(departures, env->config.id)) {
        if (data[0] == RESPOND_NEEDED) {
            departures->needed_tick = departures->tick;
        } else if (data[0] == RESPOND_RELEASED) {
            ms_status_set(&env->options.page->raftd.may_stop, 1);
        }
    }
    return MS_OK;
}

/* Ignores failures, because the next tick repeats every message. */
static void send_to(struct departures *departures, node_id to, enum message message)
{
    const uint8_t byte = (uint8_t)message;

    if (to == departures->env->config.id) {
        (void)departures_handle(departures, to, &byte, 1);
    } else {
        (void)peers_network_send_control(&departures->env->options.network, to,
                                         PEERS_CONTROL_DEPARTURE, &byte, 1);
    }
}

void departures_tick(struct departures *departures)
{
    const struct raftd_env *env = departures->env;
    const struct ms_conf_state *conf = departures->conf;
    struct ms_status_value *may_stop = &env->options.page->raftd.may_stop;
    const bool is_stopping = ms_status_get(&env->options.page->supervisor.wants_to_stop) != 0;
    const uint64_t linger_timeouts =
        conf->member_count == 2 ? 2 * LINGER_TIMEOUTS : LINGER_TIMEOUTS;
    const uint64_t tick = ++departures->tick;

    if (!is_stopping) {
        departures->needed_tick = env->basic.lead != 0 ? tick : departures->needed_tick;
        return;
    }
    if (tick - departures->needed_tick > linger_timeouts * env->election_ticks) {
        ms_status_set(may_stop, 1);
    }
    for (uint32_t i = 0; i < conf->member_count; i++) {
        send_to(departures, conf->members[i].id,
                ms_status_get(may_stop) != 0 ? ANNOUNCE_LEAVING : ANNOUNCE_WAITING);
    }
}

/* ---- the leader ---- */

/* The members other than the one that wants to stop. */
struct others {
    size_t voters;
    size_t working_voters; /* Those that are present and are not waiting for a snapshot. */
    size_t storing_voters; /* The working voters whose disks accept entries. */
    size_t joining;        /* The learners that are about to become voters. */
    node_id successor;     /* The best working voter that is not stopping, or 0. */
    bool does_any_stay;
};

static struct others count_others(const struct departures *departures,
                                  const struct raft_status *status, node_id id)
{
    struct others others = {0};
    uint32_t best_rank = 0;

    for (size_t i = 0; i < status->progress_count; i++) {
        const struct raft_progress_status *other = &status->progress[i];
        const struct ms_conf_member *member = membership_find(departures->conf, other->id);
        const bool is_present = departures_is_present(departures, other->id);
        const bool stays = is_present && !departures_is_stopping(departures, other->id);

        if (other->id == id || member == NULL ||
            (member->flags & (MS_CONF_VOTER | MS_CONF_AUTO_PROMOTE)) == 0) {
            continue;
        }
        others.does_any_stay = others.does_any_stay || stays;
        others.voters += !other->is_learner;
        others.joining += other->is_learner && stays;
        if (!other->is_learner && is_present && other->state != RAFT_PROGRESS_SNAPSHOT) {
            const uint32_t rank = leader_policy_rank(departures->policy, other);

            others.working_voters++;
            others.storing_voters +=
                member_reports_can_store(departures->reports, other->id, departures->env->now);
            if (stays && rank >= best_rank) {
                others.successor = other->id;
                best_rank = rank;
            }
        }
    }
    return others;
}

static enum message decide(const struct departures *departures, const struct ms_conf_member *member,
                           const struct others *others)
{
    const size_t future_voters = 1 + others->voters + others->joining;
    const size_t quorum = (1 + others->voters) / 2 + 1;
    /* A cluster that is stalled anyway must not hold up the restarts that may repair it. */
    const bool tips_writes =
        others->storing_voters + 1 == quorum &&
        member_reports_can_store(departures->reports, member->id, departures->env->now);
    const char *declared = departures->env->config.declared;
    char first[MS_PEER_URL_BYTES];

    if ((member->flags & MS_CONF_VOTER) == 0 || future_voters == 1 ||
        (others->working_voters >= quorum && !tips_writes)) {
        return RESPOND_RELEASED;
    }
    if (others->does_any_stay && future_voters > 2) {
        return RESPOND_NEEDED;
    }
    /* Only a removal can free the member now, and a shorter list keeps its first node. */
    return auto_codec_next_member(&declared, first) && ms_peer_urls_overlap(first, member->peer_url)
               ? RESPOND_RELEASED
               : RESPOND_LINGER;
}

static void respond(struct departures *departures, const struct ms_conf_member *member)
{
    const struct raftd_env *env = departures->env;
    struct departure *departure = &departures->members[position_of(departures, member->id)];
    struct raft_status status;
    struct others others;
    enum message response;
    bool is_busy;

    raft_status(env->raft, &status);
    others = count_others(departures, &status, member->id);
    response = decide(departures, member, &others);
    is_busy =
        status.basic.pending_conf_index > status.basic.applied || status.basic.lead_transferee != 0;
    if (departure->is_released || (response == RESPOND_RELEASED && !is_busy)) {
        departure->is_released = true;
        send_to(departures, member->id, RESPOND_RELEASED);
        return;
    }
    send_to(departures, member->id, response == RESPOND_NEEDED ? RESPOND_NEEDED : RESPOND_LINGER);
    /* The leader needs the current list, but a kubelet updates no file in a terminating pod. */
    if (member->id == env->config.id && others.successor != 0 && !is_busy) {
        (void)raft_transfer_leader(env->raft, others.successor);
    }
}

void departures_lead(struct departures *departures)
{
    for (uint32_t i = 0; i < departures->conf->member_count; i++) {
        if (departures_is_stopping(departures, departures->conf->members[i].id)) {
            respond(departures, &departures->conf->members[i]);
        }
    }
}
