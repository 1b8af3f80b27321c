#include "raftd/node/departures.h"

#include <sys/param.h>

#include "common/base/log.h"

/* Election timeouts for which an announcement is valid. */
#define ANNOUNCEMENT_TIMEOUTS 2u
/* Election timeouts for which a member waits for its release: */
#define ELECTION_TIMEOUTS 5u   /* if waiting is of no use, unless a leader is about to be elected */
#define RESTART_TIMEOUTS  30u  /* for another voter to return */
#define LIST_TIMEOUTS     120u /* for a shorter list; a kubelet takes up to 90 s to update a file */
#define STOP_TIMEOUTS_MAX 600u /* in all, even if another member is catching up */

/* The only byte of a PEERS_CONTROL_DEPARTURE message. Never renumber or reuse the values. */
enum message {
    ANNOUNCE_WAITING = 1,
    ANNOUNCE_LEAVING = 2,
    RESPOND_RELEASED = 3,
    RESPOND_NEEDED = 4, /* Wait, because another member is catching up. */
    RESPOND_LINGER = 5, /* Wait. */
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

bool departures_is_released(const struct departures *departures, node_id id)
{
    return departures_is_stopping(departures, id) &&
           departures->members[position_of(departures, id)].is_released;
}

/* Follows the leader's order to wait. Its reason arrives in its health report. */
static void keep_waiting(struct departures *departures, node_id leader)
{
    const struct ms_member_report *report =
        member_reports_of(departures->reports, leader, departures->env->now);
    const struct ms_member_wait wait = report != NULL ? report->wait : (struct ms_member_wait){0};
    const node_id self = departures->env->config.id;
    /* The leader names one of the waiting members. Its other reasons hold for all of them. */
    const uint64_t reason =
        wait.reason == MS_WAIT_STOP_NOW && wait.member != self ? MS_WAIT_STOP_LIST : wait.reason;
    char text[MS_WAIT_TEXT_BYTES];

    departures->wait_timeouts = reason == MS_WAIT_STOP_NOW      ? ELECTION_TIMEOUTS
                                : reason == MS_WAIT_STOP_QUORUM ? RESTART_TIMEOUTS
                                                                : LIST_TIMEOUTS;
    if (reason >= MS_WAIT_STOP_LIST && reason != departures->logged_reason &&
        ms_wait_describe((struct ms_member_wait){reason, self}, text, sizeof(text))) {
        departures->logged_reason = reason;
        ms_log(MS_LOG_WARN, "the quorum needs this member", MS_F_STR("reason", text),
               MS_F_U64("timeout_ms",
                        departures->env->config.election_timeout_ms *
                            (reason == MS_WAIT_STOP_CATCH_UP ? STOP_TIMEOUTS_MAX
                                                             : departures->wait_timeouts)));
    }
}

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
            env->basic.state == RAFT_STATE_LEADER && departures_is_released(departures, from);

        departures->members[position_of(departures, from)] = (struct departure){
            .id = from,
            .expiry_tick = departures->tick + ANNOUNCEMENT_TIMEOUTS * env->election_ticks,
            .is_released = was_released || data[0] == ANNOUNCE_LEAVING};
    } else if (from == env->basic.lead && departures_is_stopping(departures, env->config.id)) {
        if (data[0] == RESPOND_RELEASED) {
            ms_status_set(&env->options.page->raftd.may_stop, 1);
        } else {
            departures->idle_ticks = data[0] == RESPOND_NEEDED ? 0 : departures->idle_ticks;
            keep_waiting(departures, from);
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
    const uint64_t wait_timeouts = MAX(departures->wait_timeouts, ELECTION_TIMEOUTS);

    departures->tick++;
    if (ms_status_get(&env->options.page->supervisor.wants_to_stop) == 0) {
        return;
    }
    /* A released leader decides nothing while it finishes its requests. The next one will. */
    departures->idle_ticks += departures_is_released(departures, env->basic.lead) ? 0 : 1;
    if (ms_status_get(may_stop) == 0 &&
        (departures->idle_ticks > wait_timeouts * env->election_ticks ||
         ++departures->stopping_ticks > STOP_TIMEOUTS_MAX * env->election_ticks)) {
        ms_log_plain(MS_LOG_WARN,
                     "this member was not released within the time limit; stopping anyway");
        ms_status_set(may_stop, 1);
    }
    for (uint32_t i = 0; i < conf->member_count; i++) {
        send_to(departures, conf->members[i].id,
                ms_status_get(may_stop) != 0 ? ANNOUNCE_LEAVING : ANNOUNCE_WAITING);
    }
}

void departures_respond(struct departures *departures, enum ms_wait reason, node_id released)
{
    for (struct departure *member = departures->members;
         member < departures->members + MS_STATUS_MEMBERS_MAX; member++) {
        if (member->expiry_tick <= departures->tick) {
            continue;
        }
        member->is_released = member->is_released || member->id == released;
        if (member->is_released) {
            send_to(departures, member->id, RESPOND_RELEASED);
        } else if (reason != MS_WAIT_NO_QUORUM) {
            send_to(departures, member->id,
                    reason == MS_WAIT_STOP_CATCH_UP ? RESPOND_NEEDED : RESPOND_LINGER);
        }
    }
}
