/*
 * An early campaign is one that starts before the election timeout expires. It begins with a
 * pre-vote, so an unnecessary campaign does not disrupt the cluster (Raft thesis 9.6).
 */
#include "raftd/leader/election.h"

#include <sys/param.h>

#include "common/base/clock.h"
#include "raftd/conf/membership.h"

/*
 * Number of election timeouts during which a node keeps retrying an early campaign. An early
 * campaign starts without waiting for the election timeout (see election.h).
 */
#define EARLY_TIMEOUTS 2u

/* Extra ticks that a voter waits, so that voters with a higher priority can retry first. */
#define PREFERRED_RETRY_TICKS 2u

/* Ticks that a voter gives the candidate it voted for, once the vote is on disk. */
#define AFTER_VOTE_TICKS 2u

static void schedule_early_campaign(struct election *election, uint64_t delay_ms,
                                    struct ms_instant now)
{
    election->early_from = ms_clock_add_ms(now, delay_ms);
    election->early_until =
        ms_clock_add_ms(now, EARLY_TIMEOUTS * election->config->election_timeout_ms);
    election->early_due = true;
}

void election_ask_peers_first(struct election *election, struct ms_instant now)
{
    election->asks_until = ms_clock_add_ms(now, election->config->election_timeout_ms);
}

static bool is_asking_peers(const struct election *election, struct ms_instant now)
{
    return now.ns < election->asks_until.ns && election->basic->lead == 0 &&
           !admission_has_tried_all(election->admission);
}

void election_start(struct election *election, enum election_history history, struct ms_instant now)
{
    const struct ms_config *config = election->config;

    election->leaderless_since = now;
    election->can_vote_at = now;
    /*
     * Before the restart, this node might have promised a leader not to vote for another node for
     * one election timeout (Raft thesis 6.4.1). Such promises are not stored on disk, so assume
     * that the node made one.
     */
    if (config->read_mode == MS_READ_LEASE && history == ELECTION_MAY_HAVE_FOLLOWED) {
        election->can_vote_at = ms_clock_add_ms(now, config->election_timeout_ms);
    }
    /*
     * Start an election immediately if the cluster is known to have no leader, instead of waiting
     * for an election timeout. That is the case if this node was the leader when raftd last
     * stopped, or if it is the first member of a new cluster.
     */
    if (history == ELECTION_WAS_LEADER || (election->admission->bootstrapping && config->id == 1)) {
        schedule_early_campaign(election, 0, now);
    }
}

bool election_track_leader(struct election *election, struct ms_instant now)
{
    const struct raft_basic_status *basic = election->basic;

    if (basic->lead == election->known_lead && basic->term == election->known_term) {
        return false;
    }
    if (basic->lead != 0) {
        election->known_term = basic->term;
        election->lead_since = now;
        election->early_until.ns = 0;
    } else if (election->known_lead != 0) {
        election->leaderless_since = now;
    }
    election->known_lead = basic->lead;
    return true;
}

void election_allow_retry(struct election *election)
{
    election->early_due = true;
}

/*
 * Returns the delay of this node's campaign when the leader, `peer`, is down. The remaining voters
 * campaign one after another, in order of priority and then of id.
 */
static uint64_t campaign_delay_ms(const struct election *election, const struct ms_conf_state *conf,
                                  node_id peer)
{
    const struct ms_config *config = election->config;
    const struct ms_conf_member *self = membership_find(conf, config->id);
    const uint32_t own = self != NULL ? ms_placement_priority(&self->placement) : 0;
    uint64_t ticks = 0;
    bool has_higher = false;

    for (uint32_t i = 0; i < conf->member_count; i++) {
        const struct ms_conf_member *member = &conf->members[i];
        const uint32_t priority = ms_placement_priority(&member->placement);

        if (member->id != peer && (member->flags & MS_CONF_VOTER) != 0) {
            ticks += priority > own || (priority == own && member->id < config->id);
            has_higher |= priority > own;
        }
    }
    if (has_higher && own == 0) {
        return config->election_timeout_ms + (ticks - 1) * config->heartbeat_interval_ms;
    }
    /*
     * If another voter has a higher priority, wait longer, so that it can campaign twice before
     * this node does. Its first campaign fails if the other voters have not yet noticed that the
     * leader is down.
     */
    return (ticks + (has_higher ? PREFERRED_RETRY_TICKS : 0)) * config->heartbeat_interval_ms;
}

/*
 * Schedules an early campaign when nothing is listening at the leader's address, so that the
 * cluster does not wait for the election timeout. The voters campaign one after another to avoid a
 * split vote.
 *
 * A firewall can make a live leader look down. The campaign is then harmless, because the other
 * voters reject the pre-vote.
 *
 * Does nothing if lease reads are enabled, because the leader lease relies on followers waiting for
 * the full election timeout.
 */
bool election_peer_down(struct election *election, const struct ms_conf_state *conf, node_id peer,
                        struct ms_instant now)
{
    const struct raft_basic_status *basic = election->basic;

    election->early_due = true;
    if (basic->lead != peer || basic->state != RAFT_STATE_FOLLOWER || !basic->is_voter ||
        election->config->read_mode == MS_READ_LEASE ||
        admission_elections_disabled(election->admission, now)) {
        return false;
    }
    schedule_early_campaign(election, campaign_delay_ms(election, conf, peer), now);
    return true;
}

/*
 * A vote is sent only once it is on disk, but a pre-vote is sent at once. This node's campaign
 * could therefore overtake its vote, and depose the candidate that the vote elects. The delay is
 * short, so that a split vote is still resolved before the election timeout.
 */
void election_defer_to_candidate(struct election *election, bool is_writing, struct ms_instant now)
{
    const struct raft_basic_status *basic = election->basic;

    if (basic->lead == 0 && basic->term > election->known_term && basic->vote != 0 &&
        basic->vote != basic->id && (is_writing || basic->term != election->deferred_term)) {
        const struct ms_instant from =
            ms_clock_add_ms(now, AFTER_VOTE_TICKS * election->config->heartbeat_interval_ms);

        election->deferred_term = basic->term;
        election->early_from.ns = MAX(election->early_from.ns, from.ns);
    }
}

/*
 * Returns true if this node should campaign now, without waiting for the election timeout. A node
 * does so if it is the only voter, or if it has scheduled an early campaign that is now due.
 *
 * Two conditions must hold first. Any leader lease must have expired. This applies even to the only
 * voter, because a recently removed leader might hold the lease. Also, all committed configuration
 * changes must be applied, as the Raft core requires.
 */
bool election_should_campaign(struct election *election, const struct entry_store *store,
                              struct ms_instant now)
{
    const struct raft_basic_status *basic = election->basic;
    const bool alone = basic->sole_voter && basic->state == RAFT_STATE_FOLLOWER;
    const bool early = election->early_due && now.ns >= election->early_from.ns &&
                       now.ns < election->early_until.ns && basic->state != RAFT_STATE_CANDIDATE;

    if (!(alone || early) || !basic->is_voter || basic->lead != 0 ||
        now.ns < election->can_vote_at.ns || is_asking_peers(election, now) ||
        admission_elections_disabled(election->admission, now) ||
        entry_store_has_conf_change(store, basic->applied, basic->commit)) {
        return false;
    }
    election->early_due = false;
    return true;
}

void election_give_guarantee(struct election *election, struct ms_instant until)
{
    election->can_vote_at = until;
}

bool election_may_vote(const struct election *election, const struct raft_message *message,
                       bool is_writing, struct ms_instant now)
{
    if (admission_elections_disabled(election->admission, now) || is_asking_peers(election, now)) {
        return false;
    }
    /*
     * A candidate may need only its own vote to win, and that vote counts once it is on disk.
     * Granting a pre-vote in the meantime would end its leadership as soon as it began.
     */
    if (message->type == RAFT_MSG_PRE_VOTE && is_writing &&
        election->basic->state == RAFT_STATE_CANDIDATE) {
        return false;
    }
    /*
     * Votes normally wait until can_vote_at, when the leader's lease has expired. If that leader is
     * itself the candidate, there is no need to wait, because it gave up its lease before
     * campaigning.
     */
    return message->by_transfer || message->from == election->basic->lead ||
           now.ns >= election->can_vote_at.ns;
}
