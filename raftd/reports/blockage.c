/*
 * Sets of voters use the bits of the health reports (struct ms_member_report).
 */
#include "raftd/reports/blockage.h"

#include "common/base/clock.h"
#include "common/base/log.h"
#include "common/node/quorum.h"
#include "common/status/member_names.h"
#include "raftd/conf/membership.h"

/* A finding lasts for this many times silence_ms, in which the next connection stalls too. */
#define MEMORY_SILENCES 2u

/* A voter with one of these problems is of no use to the next leader. */
#define PROBLEMS_UNFIT \
    (MS_PROBLEMS_CANNOT_STORE | MS_PROBLEM_LOG_CORRUPT | MS_PROBLEM_FORKED | MS_PROBLEM_STOPPING)

static size_t count_of(uint64_t voters)
{
    return (size_t)__builtin_popcountll(voters);
}

/* Returns the position of a peer in `peers`, or `count` if its link is not blocked. */
static size_t position_of(const struct blockage *blockage, node_id peer)
{
    size_t at = 0;

    while (at < blockage->count && blockage->peers[at].id != peer) {
        at++;
    }
    return at;
}

static raft_index match_of(const struct raft_status *status, node_id peer)
{
    const struct raft_progress_status *progress = membership_progress(status, peer);

    return progress != NULL ? progress->match : 0;
}

void blockage_tick(struct blockage *blockage, const struct raft_status *status,
                   struct ms_instant now)
{
    for (size_t i = blockage->count; i-- > 0;) {
        const struct blocked_peer *peer = &blockage->peers[i];
        const raft_index match = match_of(status, peer->id);

        if (peer->term != status->basic.term || match > peer->match ||
            match == status->basic.last_index ||
            ms_clock_elapsed_ms(peer->at, now) > MEMORY_SILENCES * blockage->reports->silence_ms) {
            blockage->peers[i] = blockage->peers[--blockage->count];
        }
    }
}

void blockage_record(struct blockage *blockage, const struct raft_status *status, node_id peer,
                     struct ms_instant now)
{
    const size_t at = position_of(blockage, peer);
    const raft_index match = match_of(status, peer);

    if (at == MS_STATUS_MEMBERS_MAX || match == status->basic.last_index) {
        return;
    }
    if (at == blockage->count) {
        blockage->count++;
        ms_log(MS_LOG_WARN,
               "heartbeats reach a member, but entries do not; check the MTU of the link",
               MS_F_MEMBER("member", peer));
    }
    blockage->peers[at] =
        (struct blocked_peer){.id = peer, .term = status->basic.term, .match = match, .at = now};
}

bool blockage_has(const struct blockage *blockage, node_id peer)
{
    return position_of(blockage, peer) < blockage->count;
}

uint64_t blockage_voters(const struct blockage *blockage)
{
    const struct member_reports *reports = blockage->reports;
    uint64_t set = 0;

    for (size_t i = 0; i < reports->count; i++) {
        set |= blockage_has(blockage, reports->members[i].id) ? reports->members[i].voter_bit : 0;
    }
    return set;
}

/* Returns a voter's current report, or NULL if it has none with the same voters as this node. */
static const struct ms_member_report *report_of(const struct member_reports *reports,
                                                const struct observed_member *member,
                                                struct ms_instant now)
{
    const struct ms_member_report *report = member_reports_of(reports, member->id, now);

    return member->voter_bit != 0 && report != NULL && report->voters_hash == reports->voters_hash
               ? report
               : NULL;
}

bool blockage_should_make_way(const struct blockage *blockage, struct ms_instant now)
{
    const struct member_reports *reports = blockage->reports;
    uint64_t voters = reports->own_voter_bit;
    uint64_t blocked = blockage_voters(blockage);
    uint64_t fit = 0;
    size_t quorum;

    for (size_t i = 0; i < reports->count; i++) {
        const struct observed_member *member = &reports->members[i];
        const struct ms_member_report *report = report_of(reports, member, now);

        voters |= member->voter_bit;
        if (report != NULL && (report->problems & PROBLEMS_UNFIT) == 0) {
            fit |= member->voter_bit;
            blocked |= (report->blocked_set & reports->own_voter_bit) != 0 ? member->voter_bit : 0;
        }
    }
    quorum = ms_quorum(count_of(voters));
    if (count_of(fit & ~blocked) + 1 >= quorum) {
        return false;
    }
    for (size_t i = 0; i < reports->count; i++) {
        const struct ms_member_report *report = &reports->members[i].report;

        if ((fit & reports->members[i].voter_bit) != 0 && !report->is_unelectable &&
            count_of(fit & report->voter_set & ~report->blocked_set) >= quorum) {
            return true;
        }
    }
    return false;
}

static uint64_t bit_of(const struct member_reports *reports, node_id id)
{
    for (size_t i = 0; i < reports->count; i++) {
        if (reports->members[i].id == id) {
            return reports->members[i].voter_bit;
        }
    }
    return id == reports->self ? reports->own_voter_bit : 0;
}

void blockage_publish(const struct blockage *blockage, struct ms_raft_status *status)
{
    const struct member_reports *reports = blockage->reports;
    const struct ms_member_report *leader = member_reports_of_leader(reports);

    if (leader->blocked_set == 0 || leader->voters_hash != reports->voters_hash) {
        return;
    }
    for (uint32_t i = 0; i < status->member_count; i++) {
        struct ms_member_health *health = &status->members[i].health;

        if ((leader->blocked_set & bit_of(reports, status->members[i].id)) != 0 &&
            health->has_report != 0) {
            health->report.problems |= MS_PROBLEM_BLOCKED;
            if (health->reachability == MS_REACHABLE_UNCONFIRMED) {
                health->reachability = MS_REACHABLE;
            }
        }
    }
}
