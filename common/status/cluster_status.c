#include "common/status/cluster_status.h"

#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#include "common/base/ascii.h"
#include "common/base/clock.h"
#include "common/status/member_names.h"
#include "common/status/next_step.h"

/*
 * The functions below accept enum values that are out of range, because a faulty raftd can write
 * any value to the status page.
 */

static const char *raft_state_name(uint32_t role)
{
    switch ((enum ms_raft_role)role) {
    case MS_RAFT_NONE:
        return "starting";
    case MS_RAFT_FOLLOWER:
        return "follower";
    case MS_RAFT_PRE_CANDIDATE:
        return "pre-candidate";
    case MS_RAFT_CANDIDATE:
        return "candidate";
    case MS_RAFT_LEADER:
        return "leader";
    }
    return "unknown";
}

static const char *reachability_name(uint32_t reachability)
{
    switch ((enum ms_reachability)reachability) {
    case MS_REACHABLE:
        return "reachable";
    case MS_UNREACHABLE:
        return "unreachable";
    case MS_REACHABLE_ONE_WAY:
        return "one_way";
    case MS_REACHABLE_UNCONFIRMED:
        return "unconfirmed";
    case MS_REACHABILITY_UNKNOWN:
        break;
    }
    return "unknown";
}

/* Returns the reason why the Raft log cannot be written, or "" if it is writable. */
static const char *disk_problem(const struct ms_raft_status *raft)
{
    if (raft->log_stalled != 0) {
        return "stalled";
    }
    return raft->log_full != 0 ? "full" : "";
}

/* Copies the printable ASCII characters at the start of `text` to the arena. */
static bool copy_text(struct v3_arena *arena, const char *text, size_t max_bytes,
                      struct ms_bytes *out)
{
    size_t len_bytes = 0;
    uint8_t *copy;

    while (len_bytes < max_bytes && ms_ascii_is_printable(text[len_bytes])) {
        len_bytes++;
    }
    copy = v3_arena_alloc(arena, len_bytes + 1);
    if (copy != NULL) {
        *out = (struct ms_bytes){.data = memcpy(copy, text, len_bytes), .len_bytes = len_bytes};
    }
    return copy != NULL;
}

static struct v3_member_report *build_report(const struct ms_member_health *health,
                                             struct v3_arena *arena)
{
    static const struct {
        uint32_t mask;
        const char *name;
    } problems[] = {
#define ROW(enumerator, bit, name, description) {MS_PROBLEM_##enumerator, name},
        MS_PROBLEM_LIST(ROW)
#undef ROW
    };
    const size_t count = sizeof(problems) / sizeof(problems[0]);
    struct v3_member_report *out = v3_arena_alloc(arena, sizeof(*out));
    struct ms_bytes *names = v3_arena_alloc(arena, count * sizeof(*names));
    const uint32_t trip_count = MIN(health->report.round_trip_count, MS_ROUND_TRIPS_MAX);
    struct v3_round_trip *trips = v3_arena_alloc(arena, (trip_count + 1) * sizeof(*trips));

    if (out == NULL || names == NULL || trips == NULL ||
        !copy_text(arena, health->report.version, sizeof(health->report.version), &out->version)) {
        return NULL;
    }
    out->applied = health->report.applied;
    out->lag = health->lag;
    out->size_bytes = health->report.size_bytes;
    out->round_trips.items = trips;
    out->round_trips.count = trip_count;
    for (uint32_t i = 0; i < trip_count; i++) {
        trips[i] = (struct v3_round_trip){.to = health->report.round_trips[i].to,
                                          .time_us = health->report.round_trips[i].time_us};
    }
    out->problems.items = names;
    for (size_t i = 0; i < count; i++) {
        if ((health->report.problems & problems[i].mask) != 0) {
            names[out->problems.count++] = ms_bytes_of_text(problems[i].name);
        }
    }
    return out;
}

static bool build_placement(const struct ms_status_member *member, struct v3_arena *arena,
                            struct v3_member_status *out)
{
    const struct ms_placement *placement = &member->placement;

    out->placement = v3_arena_alloc(arena, sizeof(*out->placement));
    if (out->placement == NULL) {
        return false;
    }
    *out->placement = (struct v3_placement){.leader_priority = ms_placement_priority(placement),
                                            .leader_backoff_seconds = member->leader_backoff_s};
    return copy_text(arena, placement->zone, sizeof(placement->zone), &out->placement->zone);
}

/* Unlike copy_text(), keeps all of a UTF-8 name, because a part could be another member's name. */
static bool build_name(const struct ms_status_member *member, struct v3_arena *arena,
                       struct v3_member_status *out)
{
    char *name = v3_arena_alloc(arena, MS_MEMBER_NAME_BYTES);

    if (name == NULL) {
        return false;
    }
    ms_status_member_name(member, name);
    out->name = ms_bytes_of_text(name);
    if (name[0] == '\0') {
        (void)snprintf(name, MS_MEMBER_NAME_BYTES, "%s", ms_member_name(member->id));
        out->listed_name = ms_bytes_of_text(name);
    }
    return true;
}

static bool build_next_step(const struct ms_raft_status *raft,
                            const struct ms_status_member *member, struct v3_arena *arena,
                            struct ms_bytes *out)
{
    char *text = NULL;
    size_t text_bytes = 0;
    FILE *stream = open_memstream(&text, &text_bytes);
    uint8_t *copy;

    if (stream == NULL) {
        return false;
    }
    ms_next_step_print(raft, member, stream);
    copy = fclose(stream) == 0 ? v3_arena_alloc(arena, text_bytes) : NULL;
    for (size_t i = 0; copy != NULL && i < text_bytes; i++) {
        copy[i] = text[i] == '\n' || ms_ascii_is_printable(text[i]) ? (uint8_t)text[i] : '?';
    }
    *out = ms_bytes_of(copy, text_bytes);
    free(text);
    return copy != NULL;
}

static bool build_member(const struct ms_node_status *node, const struct ms_status_member *member,
                         bool is_current, struct v3_arena *arena, struct v3_member_status *out)
{
    const struct ms_member_health *health = &member->health;
    const struct ms_instant heard = {.ns = health->heard_ns};

    out->id = member->id;
    out->is_learner = member->role == MS_MEMBER_LEARNER;
    out->reachability = ms_bytes_of_text(
        reachability_name(is_current ? health->reachability : MS_REACHABILITY_UNKNOWN));
    out->has_been_heard = heard.ns != 0;
    if (heard.ns != 0 && (member->id != node->id || !is_current)) {
        out->last_heard_ms = ms_clock_elapsed_ms(heard, node->now);
    }
    if (is_current && health->has_report != 0) {
        out->is_leader = node->raft.leader != 0 ? member->id == node->raft.leader
                                                : health->report.is_leader != 0;
        out->report = build_report(health, arena);
        if (out->report == NULL) {
            return false;
        }
    } else {
        out->is_leader = is_current && member->id == node->raft.leader;
    }
    return build_placement(member, arena, out) && build_name(member, arena, out) &&
           (member->stage == MS_STAGE_JOINED ||
            build_next_step(&node->raft, member, arena, &out->next_step)) &&
           copy_text(arena, member->peer_url, sizeof(member->peer_url), &out->peer_url);
}

static bool build_health(const struct ms_cluster_health *health, struct v3_arena *arena,
                         struct v3_cluster_health *out)
{
    *out =
        (struct v3_cluster_health){.state = ms_bytes_of_text(ms_cluster_state_name(health->state)),
                                   .voters = health->voters,
                                   .voters_healthy = health->voters_healthy,
                                   .members_unreachable = health->members_unreachable,
                                   .failure_tolerance = health->failure_tolerance};
    out->reasons.count = health->reason_count;
    out->reasons.items =
        v3_arena_alloc(arena, (health->reason_count + 1) * sizeof(struct ms_bytes));
    if (out->reasons.items == NULL) {
        return false;
    }
    for (size_t i = 0; i < health->reason_count; i++) {
        if (!copy_text(arena, health->reasons[i], MS_HEALTH_REASON_BYTES, &out->reasons.items[i])) {
            return false;
        }
    }
    return copy_text(arena, health->summary, sizeof(health->summary), &out->summary);
}

static bool build_zones(const struct ms_cluster_health *health, struct v3_arena *arena,
                        struct v3_cluster_health *out)
{
    out->zones.count = health->zone_count;
    out->zones.items = v3_arena_alloc(arena, (health->zone_count + 1) * sizeof(*out->zones.items));
    if (out->zones.items == NULL) {
        return false;
    }
    for (size_t i = 0; i < health->zone_count; i++) {
        const struct ms_zone_health *zone = &health->zones[i];

        out->zones.items[i] = (struct v3_zone_health){.members = zone->members,
                                                      .voters = zone->voters,
                                                      .voters_healthy = zone->voters_healthy,
                                                      .survives_loss = zone->survives_loss};
        if (!copy_text(arena, zone->name, MS_ZONE_BYTES, &out->zones.items[i].name)) {
            return false;
        }
    }
    return true;
}

static bool build_slow(const struct ms_cluster_health *health, struct v3_arena *arena,
                       struct v3_cluster_health *out)
{
    static const struct ms_slow_source no_source;
    char text[MS_SLOWNESS_TEXT_BYTES];

    out->slow.count = health->slow_count;
    out->slow.items = v3_arena_alloc(arena, (health->slow_count + 1) * sizeof(*out->slow.items));
    for (size_t i = 0; out->slow.items != NULL && i < health->slow_count; i++) {
        const struct ms_slowness *slow = &health->slow[i];
        const struct ms_slow_source *source = slow->source != NULL ? slow->source : &no_source;
        struct v3_slowness *item = &out->slow.items[i];

        *item = (struct v3_slowness){.member = slow->member,
                                     .request_ms = slow->request_ms,
                                     .cause = ms_bytes_of_text(ms_slowness_cause_name(slow->cause)),
                                     .cause_member = slow->at,
                                     .cause_peer = slow->peer};
        if (!copy_text(arena, ms_slowness_describe(slow, text), sizeof(text), &item->message) ||
            !copy_text(arena, source->client, sizeof(source->client), &item->client) ||
            !copy_text(arena, source->prefix, sizeof(source->prefix), &item->prefix)) {
            return false;
        }
    }
    return out->slow.items != NULL;
}

/*
 * Writes a note for the operator if leadership transfers to the member are delayed because it
 * failed repeatedly as the leader, or if it is a voter without a zone in a cluster that uses zones.
 * Returns false if neither applies.
 */
static bool describe_placement(const struct ms_status_member *member, bool has_zones,
                               char dst[static MS_HEALTH_REASON_BYTES])
{
    if (member->leader_backoff_s > 0) {
        (void)snprintf(dst, MS_HEALTH_REASON_BYTES,
                       "member %s failed repeatedly as the leader, and must stay "
                       "healthy for %u s more to lead again",
                       MS_MEMBER(member->id), member->leader_backoff_s);
        return true;
    }
    (void)snprintf(dst, MS_HEALTH_REASON_BYTES,
                   "member %s has no zone, and is assumed to survive the loss of any zone",
                   MS_MEMBER(member->id));
    return has_zones && member->role != MS_MEMBER_LEARNER && member->placement.zone[0] == '\0';
}

static bool build_notes(const struct ms_raft_status *raft, struct v3_arena *arena,
                        struct v3_cluster_health *out)
{
    struct ms_bytes *notes = v3_arena_alloc(arena, 2 * sizeof(*notes) * raft->member_count);
    char note[MS_WAIT_TEXT_BYTES];

    if (notes == NULL) {
        return false;
    }
    out->notes.items = notes;
    for (uint32_t i = 0; i < raft->member_count; i++) {
        const struct ms_status_member *member = &raft->members[i];

        if (member->id == raft->leader && member->health.has_report != 0 &&
            member->health.report.wait.reason > MS_WAIT_NO_QUORUM &&
            ms_wait_describe(member->health.report.wait, note, sizeof(note)) &&
            !copy_text(arena, note, sizeof(note), &notes[out->notes.count++])) {
            return false;
        }
        if (describe_placement(member, out->zones.count > 0, note) &&
            !copy_text(arena, note, sizeof(note), &notes[out->notes.count++])) {
            return false;
        }
    }
    return true;
}

static void build_node(const struct ms_node_status *node, struct v3_node_status *out)
{
    const struct ms_raft_status *raft = &node->raft;

    *out = (struct v3_node_status){
        .id = node->id,
        .state = ms_bytes_of_text(raft_state_name(raft->role)),
        .leader = raft->leader,
        .term = raft->term,
        .first_index = node->first_index,
        .last_index = node->last_index,
        .commit = raft->commit,
        .applied = node->applied,
        .snapshot_index = node->snapshot_index,
        .revision = node->revision,
        .storage = ms_bytes_of_text(node->storage == MS_STORAGE_ROCKSDB ? "rocksdb" : "memory"),
        .disk = ms_bytes_of_text(disk_problem(raft)),
        .quorum = ms_bytes_of_text(raft->quorum_stalled != 0 ? "stalled" : ""),
        .outage =
            ms_bytes_of_text(node->outage != MS_OUTAGE_NONE ? ms_outage_name(node->outage) : ""),
        .cluster_version = raft->cluster_version,
        .max_cluster_version = raft->max_cluster_version,
        .auth_enabled = node->is_auth_enabled,
    };
}

/* Returns false if out of memory. */
static bool build_history(const struct ms_node_status *node, struct v3_arena *arena,
                          struct v3_node_status *out)
{
    out->history = v3_arena_alloc(arena, sizeof(*out->history));
    if (out->history == NULL) {
        return false;
    }
    *out->history = (struct v3_history_status){
        .first_revision = MAX(node->compact_revision, 1),
        .start_seconds = node->history_start_s,
        .size_bytes = node->history_bytes,
        .limit_bytes = node->history_limit_bytes <= INT64_MAX ? node->history_limit_bytes : 0,
        .early_compaction_seconds = node->early_compaction_s};
    return copy_text(arena, node->early_compaction_prefix, sizeof(node->early_compaction_prefix),
                     &out->history->early_compaction_prefix) &&
           copy_text(arena, node->delayed_tenant, sizeof(node->delayed_tenant),
                     &out->history->delayed_tenant);
}

/* Returns false if out of memory. */
static bool build_backup(const struct ms_node_status *node, struct v3_arena *arena,
                         struct v3_node_status *out)
{
    if (node->backup_interval_s == 0) {
        return true;
    }
    out->backup = v3_arena_alloc(arena, sizeof(*out->backup));
    if (out->backup == NULL) {
        return false;
    }
    *out->backup = (struct v3_backup_status){.interval_seconds = node->backup_interval_s,
                                             .last_success_seconds = node->backup_time_s,
                                             .last_size_bytes = node->backup_size_bytes,
                                             .failures = node->backup_failures,
                                             .archive_interval_seconds = node->archive_interval_s,
                                             .archive_lag_seconds = node->archive_lag_s,
                                             .restorable_since_seconds = node->restorable_time_s};
    return true;
}

/* Returns false if out of memory. */
static bool build_standby(const struct ms_node_status *node, struct v3_arena *arena,
                          struct v3_node_status *out)
{
    if (!node->is_standby) {
        return true;
    }
    out->standby = v3_arena_alloc(arena, sizeof(*out->standby));
    if (out->standby == NULL) {
        return false;
    }
    *out->standby = (struct v3_standby_status){.source_cluster_id = node->standby_source_id,
                                               .source_revision = node->standby_revision,
                                               .lag_revisions = node->standby_lag_revisions,
                                               .lag_seconds = node->standby_lag_s,
                                               .inconsistent = node->is_standby_inconsistent,
                                               .diverged = node->has_standby_diverged,
                                               .verified_revision = node->standby_verified_revision,
                                               .source_size_bytes = node->standby_source_bytes,
                                               .size_bytes = node->size_bytes,
                                               .resident_bytes = node->resident_bytes,
                                               .takeover = node->is_standby_taking_over};
    return copy_text(arena, node->standby_difference, sizeof(node->standby_difference),
                     &out->standby->difference);
}

int ms_cluster_status_build(const struct ms_node_status *node, struct v3_arena *arena,
                            struct v3_cluster_status_response *out)
{
    const uint32_t count = node->raft.member_count;
    struct ms_cluster_health health;

    ms_cluster_health_assess(node, &health);
    *out = (struct v3_cluster_status_response){
        .health = v3_arena_alloc(arena, sizeof(*out->health)),
        .node = v3_arena_alloc(arena, sizeof(*out->node)),
        .members = {.items = v3_arena_alloc(arena, (count + 1) * sizeof(*out->members.items)),
                    .count = count}};
    if (out->health == NULL || out->node == NULL || out->members.items == NULL ||
        !build_health(&health, arena, out->health) || !build_zones(&health, arena, out->health) ||
        !build_slow(&health, arena, out->health) || !build_notes(&node->raft, arena, out->health)) {
        return MS_ENOMEM;
    }
    build_node(node, out->node);
    if (!build_history(node, arena, out->node) || !build_backup(node, arena, out->node) ||
        !build_standby(node, arena, out->node)) {
        return MS_ENOMEM;
    }
    if (!health.is_current && node->raft.role != MS_RAFT_NONE) {
        /* raftd's status page is out of date, so the role and leader in it may be wrong. */
        out->node->state = MS_BYTES_LITERAL("unknown");
        out->node->leader = 0;
    }
    for (uint32_t i = 0; i < count; i++) {
        if (!build_member(node, &node->raft.members[i], health.is_current, arena,
                          &out->members.items[i])) {
            return MS_ENOMEM;
        }
    }
    return MS_OK;
}
