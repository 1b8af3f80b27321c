#include "common/status/cluster_health.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "common/base/ascii.h"
#include "common/base/clock.h"
#include "common/kv/alarm.h"
#include "common/node/quorum.h"
#include "common/status/member_names.h"

/*
 * Maximum number of reasons that the health summary spells out. Further reasons are only counted.
 */
#define SUMMARY_REASONS_MAX 3

static void read_text(char *dst, const _Atomic char *text, size_t len_bytes)
{
    for (size_t i = 0; i < len_bytes; i++) {
        const char byte = text[i];

        dst[i] = (char)(byte == '\0' || ms_ascii_is_printable(byte) ? byte : '?');
    }
}

void ms_node_status_read(struct ms_node_status *node, const struct ms_status_page *page)
{
    const struct ms_storaged_status *storaged = &page->storaged;
    const uint64_t alarms = ms_status_get(&storaged->alarms);

    node->outage = ms_status_page_outage(page);
    node->is_auth_enabled = ms_status_get(&storaged->is_auth_enabled) != 0;
    node->has_space_alarm = (alarms & MS_ALARM_BIT(MS_ALARM_NO_SPACE)) != 0;
    node->has_corrupt_alarm = (alarms & MS_ALARM_BIT(MS_ALARM_CORRUPT)) != 0;
    node->first_index = ms_status_get(&storaged->log_first_index);
    node->last_index = ms_status_get(&storaged->log_last_index);
    node->applied = ms_status_get(&storaged->applied);
    node->snapshot_index = ms_status_get(&storaged->snapshot_index);
    node->revision = ms_status_get(&storaged->revision);
    node->is_standby = ms_status_get(&storaged->is_standby) != 0;
    node->is_standby_inconsistent = ms_status_get(&storaged->is_standby_inconsistent) != 0;
    node->has_standby_diverged = ms_status_get(&storaged->has_standby_diverged) != 0;
    node->standby_source_id = ms_status_get(&storaged->standby_source_id);
    node->standby_revision = ms_status_get(&storaged->standby_revision);
    node->standby_lag_revisions = ms_status_get(&storaged->standby_lag_revisions);
    node->standby_lag_s = ms_status_get(&storaged->standby_lag_s);
    node->standby_verified_revision = ms_status_get(&storaged->standby_verified_revision);
    node->standby_source_bytes = ms_status_get(&storaged->standby_source_bytes);
    node->size_bytes = ms_status_get(&storaged->size_bytes);
    node->resident_bytes = ms_status_get(&page->supervisor.resident_bytes);
    node->is_standby_taking_over = ms_status_get(&storaged->is_standby_taking_over) != 0;
    read_text(node->standby_difference, storaged->standby_difference, MS_STATUS_DIFFERENCE_BYTES);
    node->compact_revision = ms_status_get(&storaged->compact_revision);
    node->history_bytes = ms_status_get(&storaged->history.bytes);
    node->history_limit_bytes = ms_status_get(&storaged->history.limit_bytes);
    node->history_start_s = ms_status_get(&storaged->history.start_time_s);
    node->early_compaction_s = ms_status_get(&storaged->history.early_time_s);
    read_text(node->early_compaction_prefix, storaged->history.early_prefix, MS_SLOW_NAME_BYTES);
    read_text(node->delayed_tenant, storaged->history.delayed_tenant, MS_SLOW_NAME_BYTES);
    node->backup_interval_s = ms_status_get(&page->supervisor.backup_interval_s);
    node->backup_time_s = ms_status_get(&page->supervisor.backup_time_s);
    node->backup_size_bytes = ms_status_get(&page->supervisor.backup_size_bytes);
    node->backup_failures = ms_status_get(&page->supervisor.backup_failures);
    node->archive_interval_s = ms_status_get(&page->supervisor.archive_interval_s);
    node->archive_lag_s = ms_status_page_archive_lag_s(page);
    node->restorable_time_s = ms_status_get(&page->supervisor.restorable_time_s);
}

const char *ms_cluster_state_name(enum ms_cluster_state state)
{
    switch (state) {
    case MS_CLUSTER_HEALTHY:
        return "healthy";
    case MS_CLUSTER_DEGRADED:
        return "degraded";
    case MS_CLUSTER_UNAVAILABLE:
        return "unavailable";
    case MS_CLUSTER_UNKNOWN:
        break;
    }
    return "unknown";
}

/* Adds a reason, and makes the cluster's state at least as bad as `state`. */
__attribute__((format(printf, 3, 4))) static void
add_reason(struct ms_cluster_health *health, enum ms_cluster_state state, const char *format, ...)
{
    va_list args;

    health->state = state > health->state ? state : health->state;
    if (health->reason_count < MS_HEALTH_REASONS_MAX) {
        va_start(args, format);
        (void)vsnprintf(health->reasons[health->reason_count++], MS_HEALTH_REASON_BYTES, format,
                        args);
        va_end(args);
    }
}

static bool is_voter(const struct ms_status_member *member)
{
    return member->role != MS_MEMBER_LEARNER;
}

static bool is_unreachable(const struct ms_member_health *member)
{
    return member->reachability == MS_UNREACHABLE || member->reachability == MS_REACHABLE_ONE_WAY;
}

/* Returns true if any member is in contact with a leader, even if the local member is not. */
static bool has_leader(const struct ms_raft_status *raft)
{
    for (uint32_t i = 0; i < raft->member_count; i++) {
        const struct ms_member_health *member = &raft->members[i].health;

        if (member->has_report != 0 && (member->report.problems & MS_PROBLEM_NO_LEADER) == 0) {
            return true;
        }
    }
    return false;
}

/* Intermediate results of a health assessment. The counts include only voters. */
struct tally {
    bool has_leader;
    bool can_promise; /* the cluster commits writes, and the leader has confirmed the voters */
    uint32_t quorum;
    uint32_t unknown;
    uint32_t unreachable;
    uint32_t cannot_store; /* reachable voters with a problem in MS_PROBLEMS_CANNOT_STORE */
    uint32_t blocked;      /* other voters with MS_PROBLEM_BLOCKED */
};

/*
 * Returns the problems that a member has reported. If the whole cluster has no leader,
 * MS_PROBLEM_NO_LEADER is left out, because it is not this member's problem.
 */
static uint32_t problems_of(const struct ms_member_health *member, const struct tally *tally)
{
    const uint32_t ignored = tally->has_leader ? 0 : MS_PROBLEM_NO_LEADER;

    return member->has_report != 0 ? member->report.problems & ~ignored : 0;
}

static bool is_healthy(const struct ms_member_health *member, const struct tally *tally)
{
    return member->reachability == MS_REACHABLE && problems_of(member, tally) == 0;
}

/* Returns the zone with this name, and adds it if it is new. */
static struct ms_zone_health *zone_named(struct ms_cluster_health *health, const char *name)
{
    for (size_t i = 0; i < health->zone_count; i++) {
        if (strcmp(health->zones[i].name, name) == 0) {
            return &health->zones[i];
        }
    }
    health->zones[health->zone_count].name = name;
    return &health->zones[health->zone_count++];
}

/*
 * Determines whether the cluster would survive the loss of each zone. A voter that has no zone is
 * assumed to survive the loss of any zone.
 */
static void assess_zones(const struct ms_raft_status *raft, const struct tally *tally,
                         struct ms_cluster_health *out)
{
    for (uint32_t i = 0; i < raft->member_count; i++) {
        const struct ms_status_member *member = &raft->members[i];

        if (member->placement.zone[0] != '\0') {
            struct ms_zone_health *zone = zone_named(out, member->placement.zone);

            zone->members++;
            zone->voters += is_voter(member);
            zone->voters_healthy += is_voter(member) && is_healthy(&member->health, tally);
        }
    }
    for (size_t i = 0; i < out->zone_count; i++) {
        struct ms_zone_health *zone = &out->zones[i];

        zone->survives_loss =
            tally->can_promise && out->voters_healthy - zone->voters_healthy >= tally->quorum;
        out->zones_with_voters += zone->voters > 0;
        out->zones_critical += zone->voters > 0 && !zone->survives_loss;
    }
}

static void count_members(const struct ms_raft_status *raft, struct tally *tally,
                          struct ms_cluster_health *out)
{
    for (uint32_t i = 0; i < raft->member_count; i++) {
        const struct ms_member_health *member = &raft->members[i].health;
        const uint32_t problems = problems_of(member, tally);

        out->members_unreachable += is_unreachable(member);
        if (!is_voter(&raft->members[i])) {
            continue;
        }
        tally->blocked +=
            (problems & MS_PROBLEM_BLOCKED) != 0 && (problems & MS_PROBLEMS_CANNOT_STORE) == 0;
        if (member->reachability == MS_REACHABLE ||
            member->reachability == MS_REACHABLE_UNCONFIRMED) {
            out->voters_healthy += is_healthy(member, tally);
            tally->cannot_store += (problems & MS_PROBLEMS_CANNOT_STORE) != 0;
        } else if (is_unreachable(member)) {
            tally->unreachable++;
        } else {
            tally->unknown++;
        }
    }
}

/* If the cluster cannot commit writes, adds the reason to *out and returns true. */
static bool explain_quorum(const struct ms_raft_status *raft, const struct tally *tally,
                           struct ms_cluster_health *out)
{
    const uint32_t reachable = out->voters - tally->unreachable;
    /*
     * A follower cannot conclude from its own connections that the quorum is lost, because the
     * leader might reach more voters.
     */
    const bool follows_leader = tally->has_leader && raft->leader != raft->self;

    if (reachable < tally->quorum && !follows_leader) {
        add_reason(out, MS_CLUSTER_UNAVAILABLE,
                   "no quorum: this member reaches %u of %u voters, and a quorum is %u", reachable,
                   out->voters, tally->quorum);
    } else if (!tally->has_leader) {
        add_reason(out, tally->unknown > 0 ? MS_CLUSTER_UNKNOWN : MS_CLUSTER_UNAVAILABLE,
                   "no leader is known");
    } else if (raft->quorum_stalled != 0 && tally->blocked > 0) {
        add_reason(out, MS_CLUSTER_UNAVAILABLE,
                   "a link of the leader, member %s, loses its entries", MS_MEMBER(raft->leader));
    } else if (raft->quorum_stalled != 0 ||
               (tally->cannot_store > 0 && reachable - tally->cannot_store < tally->quorum)) {
        add_reason(out, MS_CLUSTER_UNAVAILABLE, "too few voters can store writes to form a quorum");
    } else {
        return false;
    }
    return true;
}

/* Returns the description of the most important problem in a set that is not empty. */
static const char *describe_problem(uint32_t problems)
{
#define ROW(enumerator, bit, name, description)      \
    if ((problems & MS_PROBLEM_##enumerator) != 0) { \
        return description;                          \
    }
    MS_PROBLEM_LIST(ROW)
#undef ROW
    return "reports a problem";
}

static void explain_member(const struct ms_status_member *member, const struct tally *tally,
                           struct ms_instant now, struct ms_cluster_health *out)
{
    const struct ms_member_health *health = &member->health;
    const struct ms_instant heard = {.ns = health->heard_ns};
    const uint32_t problems = problems_of(health, tally);
    char age[MS_CLOCK_DURATION_BYTES];

    if (health->reachability == MS_UNREACHABLE && heard.ns != 0) {
        ms_clock_format_duration(ms_clock_elapsed_ms(heard, now), age);
        add_reason(out, MS_CLUSTER_DEGRADED, "member %s is unreachable (last heard from %s ago)",
                   MS_MEMBER(member->id), age);
    } else if (health->reachability == MS_UNREACHABLE) {
        add_reason(out, MS_CLUSTER_DEGRADED, "member %s is unreachable", MS_MEMBER(member->id));
    } else if (health->reachability == MS_REACHABLE_ONE_WAY) {
        add_reason(out, MS_CLUSTER_DEGRADED, "member %s is reachable in only one direction",
                   MS_MEMBER(member->id));
    } else if (health->reachability == MS_REACHABLE_UNCONFIRMED) {
        add_reason(out, MS_CLUSTER_DEGRADED, "member %s %s", MS_MEMBER(member->id),
                   health->has_report != 0 ? "is not confirmed by the leader"
                                           : "sends no health reports");
    } else if (health->reachability != MS_REACHABLE) {
        add_reason(out, MS_CLUSTER_UNKNOWN, "member %s has not responded yet",
                   MS_MEMBER(member->id));
    } else if (problems != 0) {
        add_reason(out, MS_CLUSTER_DEGRADED, "member %s %s", MS_MEMBER(member->id),
                   describe_problem(problems));
    } else if (member->is_moving != 0) {
        add_reason(out, MS_CLUSTER_DEGRADED, "member %s has not responded at its new peer URL",
                   MS_MEMBER(member->id));
    }
}

static bool is_listed(const struct ms_raft_status *raft)
{
    for (uint32_t i = 0; i < raft->member_count; i++) {
        if (raft->members[i].id == raft->self) {
            return true;
        }
    }
    return false;
}

static void assess_current(const struct ms_node_status *node, struct ms_cluster_health *out)
{
    const struct ms_raft_status *raft = &node->raft;
    struct tally tally = {.has_leader = has_leader(raft),
                          .quorum = (uint32_t)ms_quorum(out->voters)};

    count_members(raft, &tally, out);
    tally.can_promise =
        is_listed(raft) && !explain_quorum(raft, &tally, out) && raft->lacks_confirmation == 0;
    assess_zones(raft, &tally, out);
    if (!is_listed(raft)) {
        /*
         * This node is not a member, so it cannot assess the cluster. Its membership list may be
         * out of date, and the members send it no health reports.
         */
        add_reason(out, MS_CLUSTER_UNKNOWN, "this node %s the cluster",
                   raft->removed != 0 ? "was removed from" : "has not finished joining");
        return;
    }
    if (tally.can_promise && out->voters_healthy > tally.quorum) {
        out->failure_tolerance = out->voters_healthy - tally.quorum;
    }
    if (node->outage == MS_OUTAGE_SUPERSEDED || node->outage == MS_OUTAGE_OTHER_CLUSTER) {
        add_reason(out, MS_CLUSTER_UNAVAILABLE, "%s", ms_outage_text(node->outage));
    }
    if (raft->old_cluster_id != 0) {
        add_reason(out, MS_CLUSTER_DEGRADED,
                   "nodes of cluster %016" PRIx64
                   " contact this restored one; if it has replaced them, they must be stopped",
                   raft->old_cluster_id);
    }
    if (node->has_corrupt_alarm) {
        add_reason(out, MS_CLUSTER_UNAVAILABLE, "the CORRUPT alarm is active and blocks writes");
    }
    if (node->has_space_alarm) {
        add_reason(
            out, MS_CLUSTER_UNAVAILABLE,
            "the NOSPACE alarm is active and blocks puts; metastorectl du shows what fills the store");
    }
    for (uint32_t i = 0; i < raft->member_count; i++) {
        const struct ms_slowness slow = ms_slowness_diagnose(raft, raft->members[i].id);

        explain_member(&raft->members[i], &tally, node->now, out);
        if (slow.cause != MS_SLOW_NONE) {
            out->slow[out->slow_count++] = slow;
        }
    }
    if (raft->lacks_confirmation != 0 && out->reason_count == 0) {
        add_reason(out, MS_CLUSTER_UNKNOWN, "the leader has not confirmed the voters yet");
    }
}

__attribute__((format(printf, 2, 3))) static void extend_summary(struct ms_cluster_health *health,
                                                                 const char *format, ...)
{
    const size_t used = strlen(health->summary);
    va_list args;

    va_start(args, format);
    (void)vsnprintf(health->summary + used, sizeof(health->summary) - used, format, args);
    va_end(args);
}

static void summarize(struct ms_cluster_health *health)
{
    const uint32_t tolerance = health->failure_tolerance;

    extend_summary(health, "%s%s: ", ms_cluster_state_name(health->state),
                   health->state == MS_CLUSTER_HEALTHY && health->slow_count > 0 ? " but slow"
                                                                                 : "");
    for (size_t i = 0; i < health->reason_count && i < SUMMARY_REASONS_MAX; i++) {
        extend_summary(health, "%s%s", i > 0 ? "; " : "", health->reasons[i]);
    }
    if (health->reason_count > SUMMARY_REASONS_MAX) {
        extend_summary(health, "; and %zu more", health->reason_count - SUMMARY_REASONS_MAX);
    }
    if (health->state != MS_CLUSTER_HEALTHY && health->state != MS_CLUSTER_DEGRADED) {
        return;
    }
    extend_summary(health, "%sthe cluster ", health->reason_count > 0 ? "; " : "");
    if (tolerance == 0) {
        extend_summary(health, "cannot tolerate a voter failure");
    } else {
        extend_summary(health, "can tolerate %u voter failure%s", tolerance,
                       tolerance > 1 ? "s" : "");
    }
}

void ms_cluster_health_assess(const struct ms_node_status *node, struct ms_cluster_health *out)
{
    const struct ms_raft_status *raft = &node->raft;

    memset(out, 0, sizeof(*out));
    for (uint32_t i = 0; i < raft->member_count; i++) {
        out->voters += is_voter(&raft->members[i]);
    }
    out->is_current = !node->is_raftd_down && node->now.ns < raft->health_expires_ns;
    if (out->is_current) {
        assess_current(node, out);
    } else if (raft->role == MS_RAFT_NONE) {
        add_reason(out, MS_CLUSTER_UNKNOWN, "this node is starting");
    } else {
        add_reason(out, MS_CLUSTER_UNKNOWN, "raftd on this node is restarting or not responding");
    }
    summarize(out);
}
