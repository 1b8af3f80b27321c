#include "raftd/reports/members.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <xxhash.h>

#include "common/base/array.h"
#include "common/base/clock.h"
#include "common/base/le.h"
#include "common/base/log.h"
#include "common/node/quorum.h"
#include "common/status/member_names.h"
#include "raftd/reports/codec.h"

/*
 * A connection counts as silent after silence_ms without activity. silence_ms is the longest of the
 * three durations below. An idle connection carries a ping at least every five heartbeat intervals,
 * so SILENCE_HEARTBEATS covers three missed pings.
 */
#define SILENCE_ELECTION_TIMEOUTS 2u
#define SILENCE_HEARTBEATS        15u
#define SILENCE_MS_MIN            1000u

/* Number of reports that a member sends within silence_ms. */
#define REPORTS_PER_SILENCE 8u

/* Clocks may differ by this much, as in etcd. The warning for more is repeated at this interval. */
#define SKEW_MS_MAX              1000u
#define SKEW_WARNING_INTERVAL_MS 600000u

static_assert(REPORT_CODEC_BYTES_MAX <= PEERS_CONTROL_BYTES_MAX, "a report is a control message");
static_assert(MS_STATUS_MEMBERS_MAX <= 64, "a set of voters is one 64-bit number");

void member_reports_init(struct member_reports *reports, const struct ms_config *config,
                         const struct peers_network *network)
{
    const uint64_t silence_ms = MAX(SILENCE_ELECTION_TIMEOUTS * config->election_timeout_ms,
                                    SILENCE_HEARTBEATS * config->heartbeat_interval_ms);

    *reports = (struct member_reports){
        .self = config->id, .network = network, .silence_ms = MAX(silence_ms, SILENCE_MS_MIN)};
}

/* Returns the position of a peer in `members`, or `count` if it is not being observed. */
static size_t position_of(const struct member_reports *reports, node_id peer)
{
    size_t at = 0;

    while (at < reports->count && reports->members[at].id != peer) {
        at++;
    }
    return at;
}

static struct observed_member *find(struct member_reports *reports, node_id peer)
{
    const size_t at = position_of(reports, peer);

    return at < reports->count ? &reports->members[at] : NULL;
}

void member_reports_set_members(struct member_reports *reports, const struct ms_conf_state *conf,
                                struct ms_instant now)
{
    struct observed_member members[MS_STATUS_MEMBERS_MAX] = {0};
    uint8_t voter_ids[MS_STATUS_MEMBERS_MAX][sizeof(node_id)] = {0};
    size_t voters = 0;
    size_t count = 0;

    reports->own_voter_bit = 0;
    for (uint32_t i = 0; i < conf->member_count; i++) {
        const struct observed_member added = {.id = conf->members[i].id, .since = now};
        const struct observed_member *known = find(reports, added.id);
        uint64_t voter_bit = 0;

        if ((conf->members[i].flags & (MS_CONF_VOTER | MS_CONF_VOTER_OUTGOING)) != 0) {
            voter_bit = UINT64_C(1) << voters;
            ms_le_put_u64(voter_ids[voters++], added.id);
        }
        if (added.id == reports->self) {
            reports->own_voter_bit = voter_bit;
        } else {
            members[count] = known != NULL ? *known : added;
            members[count++].voter_bit = voter_bit;
        }
    }
    reports->voters_hash = XXH3_64bits(voter_ids, voters * sizeof(voter_ids[0])) | 1;
    memcpy(reports->members, members, count * sizeof(members[0]));
    reports->count = count;
    reports->has_changed = true;
    if (reports->ticked_at.ns == 0) {
        reports->ticked_at = now;
    }
}

static uint64_t interval_ms(const struct member_reports *reports)
{
    return reports->silence_ms / REPORTS_PER_SILENCE;
}

/*
 * Returns the longest normal gap between two ticks. After a longer gap, this process assumes that
 * it was suspended.
 */
static uint64_t suspension_ms(const struct member_reports *reports)
{
    return reports->silence_ms / 2;
}

static bool is_recent(const struct member_reports *reports, struct ms_instant at,
                      struct ms_instant now)
{
    return at.ns != 0 && ms_clock_elapsed_ms(at, now) < reports->silence_ms;
}

/*
 * Restarts the monitoring of the peers after this process was suspended, so that the pause does not
 * make them look silent. Incoming data is ignored for one report interval. It may have waited in a
 * socket during the pause, and its sender may have died since.
 */
static void resume(struct member_reports *reports, struct ms_instant now)
{
    reports->ignore_until = ms_clock_add_ms(now, interval_ms(reports));
    for (size_t i = 0; i < reports->count; i++) {
        reports->members[i].since = now;
        reports->members[i].report_at.ns = 0;
        reports->members[i].is_down = false;
    }
}

/* Updates keeps_up, and sets the next target once the member has reached the current one. */
static void check_replication(const struct member_reports *reports, struct replication *replication,
                              struct ms_instant now)
{
    const bool is_in_time = is_recent(reports, replication->target_at, now);

    if (replication->match == 0 || replication->match < replication->target) {
        replication->keeps_up = replication->keeps_up && is_in_time;
        return;
    }
    replication->keeps_up = is_in_time || replication->match >= reports->own.commit;
    replication->target = reports->own.commit;
    replication->target_at = now;
}

void member_reports_acknowledged(struct member_reports *reports, node_id peer, raft_index index,
                                 struct ms_instant now)
{
    struct observed_member *member = find(reports, peer);

    if (member == NULL) {
        return;
    }
    member->replication.match = MAX(member->replication.match, index);
    if (!member->replication.keeps_up) {
        /* Do not wait for the next tick, so that a healthy cluster shows as such at once. */
        check_replication(reports, &member->replication, now);
        reports->has_changed |= member->replication.keeps_up;
    }
}

void member_reports_tick(struct member_reports *reports, struct ms_instant now)
{
    const struct peers_network *network = reports->network;

    if (ms_clock_elapsed_ms(reports->ticked_at, now) > suspension_ms(reports)) {
        resume(reports, now);
    }
    reports->ticked_at = now;
    reports->has_changed = true;
    for (size_t i = 0; i < reports->count; i++) {
        struct observed_member *member = &reports->members[i];
        const struct peers_activity activity = network->poll_activity(network->peers, member->id);

        if (now.ns >= reports->ignore_until.ns) {
            member->incoming_at = activity.is_incoming_active ? now : member->incoming_at;
            member->outgoing_at = activity.is_outgoing_active ? now : member->outgoing_at;
        }
        check_replication(reports, &member->replication, now);
    }
}

/* Returns the voters that this node is not cut off from. */
static uint64_t reached_voters(const struct member_reports *reports, struct ms_instant now)
{
    uint64_t set = reports->own_voter_bit;

    for (size_t i = 0; i < reports->count; i++) {
        const struct observed_member *member = &reports->members[i];

        set |= member_reports_is_cut_off(reports, member->id, now) ? 0 : member->voter_bit;
    }
    return set;
}

/* Returns the voters that this node, which is the leader, confirms. */
static uint64_t confirmed_voters(const struct member_reports *reports, struct ms_instant now)
{
    uint64_t set = 0;

    for (size_t i = 0; i < reports->count; i++) {
        const struct observed_member *member = &reports->members[i];
        const struct ms_member_report *report = member_reports_of(reports, member->id, now);

        if (report != NULL && report->problems == 0 && member->replication.keeps_up) {
            set |= member->voter_bit;
        }
    }
    /* Of two followers that are cut off from each other, only one can outlast the leader. */
    for (size_t i = 0; i < reports->count; i++) {
        const struct observed_member *member = &reports->members[i];

        if ((set & member->voter_bit) != 0 && member->report.voters_hash == reports->voters_hash) {
            set &= member->report.voter_set;
        }
    }
    return set | (reports->own.problems == 0 ? reports->own_voter_bit : 0);
}

/* Returns this node's report with the current round-trip times. */
static struct ms_member_report own_report(const struct member_reports *reports)
{
    const struct peers_network *network = reports->network;
    struct ms_member_report own = reports->own;

    own.wall_ms = ms_clock_wall_ms();
    for (size_t i = 0; i < reports->count && own.round_trip_count < MS_ROUND_TRIPS_MAX; i++) {
        const node_id peer = reports->members[i].id;
        const uint64_t time_us = network->round_trip_us(network->peers, peer);

        if (time_us != 0 && !member_reports_is_cut_off(reports, peer, reports->ticked_at)) {
            own.round_trips[own.round_trip_count++] =
                (struct ms_round_trip){.to = peer, .time_us = time_us};
        }
    }
    return own;
}

void member_reports_set_own(struct member_reports *reports, const struct ms_member_report *own,
                            struct ms_instant now)
{
    const uint64_t sent_hash = reports->own.voters_hash;
    const uint64_t sent_set = reports->own.voter_set;
    const struct ms_member_wait wait = own->is_leader ? reports->own.wait : own->wait;
    bool has_changed = own->problems != reports->own.problems ||
                       own->is_leader != reports->own.is_leader ||
                       own->is_unelectable != reports->own.is_unelectable;
    struct ms_member_report sent;
    uint8_t bytes[REPORT_CODEC_BYTES_MAX];
    size_t len_bytes;

    for (size_t i = 0; reports->own.is_leader && !own->is_leader && i < reports->count; i++) {
        reports->members[i].replication = (struct replication){0};
    }
    reports->own = *own;
    reports->own.voters_hash = reports->voters_hash;
    reports->own.voter_set = sent_set;
    reports->own.wait = wait;
    if (has_changed || reports->has_changed) {
        reports->own.voter_set =
            own->is_leader ? confirmed_voters(reports, now) : reached_voters(reports, now);
        has_changed |= reports->own.voter_set != sent_set || reports->voters_hash != sent_hash;
    }
    if (!has_changed && now.ns < reports->send_at.ns) {
        return;
    }
    reports->has_changed = true;
    reports->send_at = ms_clock_add_ms(now, interval_ms(reports));
    sent = own_report(reports);
    len_bytes = report_codec_encode(&sent, bytes);
    for (size_t i = 0; i < reports->count; i++) {
        /* Ignore a failed send, because the next report supersedes this one. */
        (void)peers_network_send_control(reports->network, reports->members[i].id,
                                         PEERS_CONTROL_HEALTH_REPORT, bytes, len_bytes);
    }
    if (reports->leader != 0 && reports->leader != reports->self &&
        find(reports, reports->leader) == NULL) {
        (void)peers_network_send_control(reports->network, reports->leader,
                                         PEERS_CONTROL_HEALTH_REPORT, bytes, len_bytes);
    }
}

/* Returns the number of committed entries that the sender of a report has not applied. */
static uint64_t lag_of(const struct ms_member_report *report, raft_index commit)
{
    const raft_index target = MAX(commit, report->commit);

    return target > report->applied ? target - report->applied : 0;
}

static bool has_report(const struct member_reports *reports, const struct observed_member *member,
                       struct ms_instant now)
{
    return is_recent(reports, member->report_at, now);
}

/* Returns the commit index according to the leader. Another member may have another log. */
static raft_index known_commit(const struct member_reports *reports)
{
    return MAX(reports->own.commit, member_reports_of_leader(reports)->commit);
}

/*
 * Warns if a member's clock differs from this node's. A delayed report looks like a clock that is
 * behind, so all reports must agree for silence_ms, and the round-trip time is allowed for.
 */
static void check_clock(const struct member_reports *reports, struct observed_member *member,
                        uint64_t theirs_ms, struct ms_instant now)
{
    const struct peers_network *network = reports->network;
    const uint64_t ours_ms = ms_clock_wall_ms();
    const uint64_t skew_ms = MAX(ours_ms, theirs_ms) - MIN(ours_ms, theirs_ms);

    if (theirs_ms == 0 ||
        skew_ms <= SKEW_MS_MAX + network->round_trip_us(network->peers, member->id) / 1000) {
        member->skew_warning_at.ns = 0;
        member->is_skewed = false;
    } else if (member->skew_warning_at.ns == 0 || !has_report(reports, member, now)) {
        member->skew_warning_at = ms_clock_add_ms(now, reports->silence_ms);
        member->is_skewed = false;
    } else if (now.ns >= member->skew_warning_at.ns) {
        member->is_skewed = true;
        member->skew_warning_at = ms_clock_add_ms(now, SKEW_WARNING_INTERVAL_MS);
        ms_log(
            MS_LOG_WARN,
            "clock skew between members can invalidate certificates and tokens; synchronize the clocks",
            MS_F_MEMBER("member", member->id), MS_F_U64("skew_ms", skew_ms),
            MS_F_STR("its_clock", theirs_ms > ours_ms ? "ahead" : "behind"));
    }
}

uint64_t member_reports_wall_ms(const struct member_reports *reports, uint64_t own_ms,
                                struct ms_instant now)
{
    uint64_t clocks_ms[MS_STATUS_MEMBERS_MAX + 1];
    size_t count = 0;

    clocks_ms[count++] = own_ms;
    for (size_t i = 0; i < reports->count; i++) {
        const struct observed_member *member = &reports->members[i];

        if (member->voter_bit != 0) {
            clocks_ms[count++] =
                member->is_skewed && has_report(reports, member, now)
                    ? member->report.wall_ms + ms_clock_elapsed_ms(member->report_at, now)
                    : own_ms;
        }
    }
    qsort(clocks_ms, count, sizeof(clocks_ms[0]), ms_array_compare_u64);
    return MIN(MAX(own_ms, clocks_ms[(count - 1) / 2]), clocks_ms[count / 2]);
}

int member_reports_handle(struct member_reports *reports, node_id from, const uint8_t *data,
                          size_t len_bytes, struct ms_instant now)
{
    struct observed_member *member = find(reports, from);
    struct ms_member_report report;

    if (report_codec_decode(data, len_bytes, &report) != MS_OK) {
        return MS_EPROTO;
    }
    if (peer_releases_report(&reports->releases, from, report.version)) {
        reports->network->revalidate(reports->network->peers);
    }
    if (member == NULL || now.ns < reports->ignore_until.ns) {
        return MS_OK;
    }
    check_clock(reports, member, report.wall_ms, now);
    /*
     * Publish at once only a first report, or a change in the peer's problems, role or voters.
     * Other changes are published on the next tick.
     */
    reports->has_changed |= !has_report(reports, member, now) ||
                            report.problems != member->report.problems ||
                            report.is_leader != member->report.is_leader ||
                            report.voters_hash != member->report.voters_hash ||
                            report.voter_set != member->report.voter_set;
    member->report = report;
    member->report_at = now;
    member->awaited_since.ns = 0;
    member->incoming_at = now;
    /* Measure the lag now. Later, the entries committed since the report would count as lag. */
    member->lag = lag_of(&report, known_commit(reports));
    return MS_OK;
}

void member_reports_connected(struct member_reports *reports, node_id peer, struct ms_instant now)
{
    struct observed_member *member = find(reports, peer);

    if (member != NULL) {
        member->outgoing_at = now;
        member->awaited_since.ns = 0;
        member->is_down = false;
        reports->send_at = now;
        reports->has_changed = true;
    }
}

void member_reports_lost(struct member_reports *reports, node_id peer)
{
    struct observed_member *member = find(reports, peer);

    if (member != NULL && !member->is_down) {
        member->is_down = true;
        member->report_at.ns = 0;
        reports->has_changed = true;
    }
}

static enum ms_reachability reachability_of(const struct member_reports *reports,
                                            const struct observed_member *member,
                                            struct ms_instant now)
{
    const struct ms_instant in = member->incoming_at;
    const struct ms_instant out = member->outgoing_at;
    const bool receives = in.ns >= member->since.ns && is_recent(reports, in, now);
    const bool sends = out.ns >= member->since.ns && is_recent(reports, out, now) &&
                       peers_network_is_connected(reports->network, member->id);
    const uint64_t apart_ms = MAX(ms_clock_elapsed_ms(in, out), ms_clock_elapsed_ms(out, in));

    if (receives && sends) {
        return MS_REACHABLE;
    }
    if (!member->is_down && is_recent(reports, member->since, now)) {
        return MS_REACHABILITY_UNKNOWN;
    }
    /*
     * Report a one-way failure only if traffic stopped much earlier in one direction than in the
     * other. A small difference does not indicate one: when a member goes down, the two directions
     * can stop up to one ping interval apart.
     */
    return (receives || sends) && apart_ms > reports->silence_ms / 2 ? MS_REACHABLE_ONE_WAY
                                                                     : MS_UNREACHABLE;
}

const struct ms_member_report *member_reports_of_leader(const struct member_reports *reports)
{
    static const struct ms_member_report none;
    const size_t at = position_of(reports, reports->leader);
    const struct ms_member_report *report =
        at < reports->count ? &reports->members[at].report : &reports->own;

    return report->is_leader ? report : &none;
}

bool member_reports_is_cut_off(const struct member_reports *reports, node_id peer,
                               struct ms_instant now)
{
    const size_t at = position_of(reports, peer);
    const enum ms_reachability reachability =
        at < reports->count ? reachability_of(reports, &reports->members[at], now)
                            : MS_REACHABILITY_UNKNOWN;

    return reachability == MS_UNREACHABLE || reachability == MS_REACHABLE_ONE_WAY;
}

const struct ms_member_report *member_reports_of(const struct member_reports *reports, node_id id,
                                                 struct ms_instant now)
{
    const size_t at = position_of(reports, id);

    if (id == reports->self) {
        return &reports->own;
    }
    if (at == reports->count || !has_report(reports, &reports->members[at], now) ||
        reachability_of(reports, &reports->members[at], now) != MS_REACHABLE) {
        return NULL;
    }
    return &reports->members[at].report;
}

void member_reports_set_wait(struct member_reports *reports, struct ms_member_wait wait)
{
    if (wait.reason != reports->own.wait.reason || wait.member != reports->own.wait.member) {
        reports->own.wait = wait;
        reports->send_at.ns = 0;
    }
}

uint32_t member_reports_reach(const struct member_reports *reports, node_id id,
                              struct ms_instant now, uint32_t *voters)
{
    const struct ms_member_report *report = member_reports_of(reports, id, now);

    *voters = 0;
    if (report == NULL) {
        return 0;
    }
    *voters = (uint32_t)MAX(__builtin_popcountll(report->voter_set) - 1, 0);
    return id == reports->self ? own_report(reports).round_trip_count : report->round_trip_count;
}

int member_reports_checkpoint_format(struct member_reports *reports, node_id peer,
                                     struct ms_instant now, uint64_t *out)
{
    struct observed_member *member = find(reports, peer);

    *out = 0;
    if (member == NULL) {
        return MS_OK;
    }
    if (has_report(reports, member, now)) {
        *out = member->report.checkpoint_format;
        return MS_OK;
    }
    if (member->awaited_since.ns == 0) {
        member->awaited_since = now;
    }
    return is_recent(reports, member->awaited_since, now) ? MS_EAGAIN : MS_OK;
}

raft_index member_reports_all_applied(const struct member_reports *reports)
{
    raft_index applied = UINT64_MAX;

    for (size_t i = 0; i < reports->count; i++) {
        applied = MIN(applied, reports->members[i].report.applied);
    }
    return applied;
}

bool member_reports_reaches_quorum(const struct member_reports *reports,
                                   const struct ms_conf_state *conf, node_id except,
                                   struct ms_instant now)
{
    uint32_t voters = 0;
    uint32_t reached = 0;

    for (uint32_t i = 0; i < conf->member_count; i++) {
        const size_t at = position_of(reports, conf->members[i].id);

        if ((conf->members[i].flags & MS_CONF_VOTER) != 0) {
            voters++;
            reached += at < reports->count ? conf->members[i].id != except &&
                                                 reachability_of(reports, &reports->members[at],
                                                                 now) == MS_REACHABLE
                                           : conf->members[i].id == reports->self;
        }
    }
    return reached >= ms_quorum(voters);
}

static struct ms_member_health health_of(const struct member_reports *reports,
                                         const struct observed_member *member,
                                         struct ms_instant now)
{
    struct ms_member_health health = {.heard_ns =
                                          MAX(member->incoming_at.ns, member->outgoing_at.ns),
                                      .reachability = reachability_of(reports, member, now)};

    if (health.reachability != MS_UNREACHABLE && has_report(reports, member, now)) {
        health.has_report = 1;
        health.lag = member->lag;
        health.report = member->report;
    }
    return health;
}

/*
 * Stores the voters that the leader confirms in *out. Returns false if no leader has reported, or
 * if it has other voters than this node. If several members claim to lead, all must agree.
 */
static bool get_confirmation(const struct member_reports *reports, struct ms_instant now,
                             uint64_t *out)
{
    bool has_leader = reports->own.is_leader != 0;

    *out = has_leader ? reports->own.voter_set : UINT64_MAX;
    for (size_t i = 0; i < reports->count; i++) {
        const struct ms_member_report *report =
            member_reports_of(reports, reports->members[i].id, now);

        if (report == NULL || !report->is_leader) {
            continue;
        }
        if (report->voters_hash != reports->voters_hash) {
            return false;
        }
        has_leader = true;
        *out &= report->voter_set;
    }
    return has_leader;
}

/* Marks a reachable member that sends no reports, or that is left out without a known problem. */
static void apply_confirmation(struct ms_member_health *health, bool is_left_out)
{
    if (health->reachability == MS_REACHABLE &&
        (health->has_report == 0 || (is_left_out && health->report.problems == 0))) {
        health->reachability = MS_REACHABLE_UNCONFIRMED;
    }
}

void member_reports_publish(struct member_reports *reports, struct ms_raft_status *status,
                            struct ms_instant now)
{
    const struct ms_member_health own = {.heard_ns = now.ns,
                                         .reachability = MS_REACHABLE,
                                         .has_report = 1,
                                         .lag = lag_of(&reports->own, known_commit(reports)),
                                         .report = own_report(reports)};
    uint64_t confirmed = 0;
    const bool has_confirmation = get_confirmation(reports, now, &confirmed);
    const uint64_t left_out = has_confirmation ? ~confirmed : 0;

    status->others_applied = 0;
    for (uint32_t i = 0; i < status->member_count; i++) {
        struct ms_status_member *member = &status->members[i];
        const struct observed_member *observed = find(reports, member->id);

        if (observed != NULL) {
            member->health = health_of(reports, observed, now);
            apply_confirmation(&member->health, (left_out & observed->voter_bit) != 0);
            if (observed->voter_bit != 0 &&
                (member->health.report.problems & MS_PROBLEM_FORKED) == 0) {
                status->others_applied = MAX(status->others_applied, member->health.report.applied);
            }
        } else if (member->id == reports->self) {
            member->health = own;
            apply_confirmation(&member->health, (left_out & reports->own_voter_bit) != 0);
        }
    }
    status->others_applied = MIN(status->others_applied, known_commit(reports));
    status->lacks_confirmation = has_confirmation ? 0 : 1;
    status->health_expires_ns = ms_clock_add_ms(reports->ticked_at, suspension_ms(reports)).ns;
    reports->has_changed = false;
}
