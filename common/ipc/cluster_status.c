#include "common/ipc/cluster_status.h"

#include "common/clock.h"

/* The functions below accept any number, because a faulty raftd can write anything. */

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
                      struct v3_span *out)
{
    size_t len_bytes = 0;
    uint8_t *copy;

    while (len_bytes < max_bytes && text[len_bytes] >= ' ' && text[len_bytes] <= '~') {
        len_bytes++;
    }
    copy = v3_arena_alloc(arena, len_bytes + 1);
    if (copy != NULL) {
        *out = (struct v3_span){.data = memcpy(copy, text, len_bytes), .len_bytes = len_bytes};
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
    struct v3_span *names = v3_arena_alloc(arena, count * sizeof(*names));

    if (out == NULL || names == NULL ||
        !copy_text(arena, health->report.version, sizeof(health->report.version), &out->version)) {
        return NULL;
    }
    out->applied = health->report.applied;
    out->lag = health->lag;
    out->size_bytes = health->report.size_bytes;
    out->problems.items = names;
    for (size_t i = 0; i < count; i++) {
        if ((health->report.problems & problems[i].mask) != 0) {
            names[out->problems.count++] = v3_text(problems[i].name);
        }
    }
    return out;
}

static bool build_member(const struct ms_node_status *node, const struct ms_status_member *member,
                         bool is_current, struct v3_arena *arena, struct v3_member_status *out)
{
    const struct ms_member_health *health = &member->health;
    const struct ms_instant heard = {.ns = health->heard_ns};
    char name[MS_MEMBER_NAME_BYTES];

    out->id = member->id;
    out->is_learner = member->role == MS_MEMBER_LEARNER;
    out->reachability =
        v3_text(reachability_name(is_current ? health->reachability : MS_REACHABILITY_UNKNOWN));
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
    ms_status_member_name(member, name);
    return copy_text(arena, name, sizeof(name), &out->name) &&
           copy_text(arena, member->peer_url, sizeof(member->peer_url), &out->peer_url);
}

static bool build_health(const struct ms_cluster_health *health, struct v3_arena *arena,
                         struct v3_cluster_health *out)
{
    *out = (struct v3_cluster_health){.state = v3_text(ms_cluster_state_name(health->state)),
                                      .voters = health->voters,
                                      .voters_healthy = health->voters_healthy,
                                      .members_unreachable = health->members_unreachable,
                                      .failure_tolerance = health->failure_tolerance};
    out->reasons.count = health->reason_count;
    out->reasons.items = v3_arena_alloc(arena, (health->reason_count + 1) * sizeof(struct v3_span));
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

static void build_node(const struct ms_node_status *node, struct v3_node_status *out)
{
    const struct ms_raft_status *raft = &node->raft;

    *out = (struct v3_node_status){
        .id = node->id,
        .state = v3_text(raft_state_name(raft->role)),
        .leader = raft->leader,
        .term = raft->term,
        .first_index = node->first_index,
        .last_index = node->last_index,
        .commit = raft->commit,
        .applied = node->applied,
        .snapshot_index = node->snapshot_index,
        .revision = node->revision,
        .storage = v3_text(node->storage == MS_STORAGE_ROCKSDB ? "rocksdb" : "memory"),
        .disk = v3_text(disk_problem(raft)),
        .quorum = v3_text(raft->quorum_stalled != 0 ? "stalled" : ""),
        .outage = v3_text(node->outage != MS_OUTAGE_NONE ? ms_outage_name(node->outage) : ""),
        .cluster_version = raft->cluster_version,
        .max_cluster_version = raft->max_cluster_version,
        .auth_enabled = node->is_auth_enabled,
    };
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
                                             .failures = node->backup_failures};
    return true;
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
        !build_health(&health, arena, out->health)) {
        return MS_ENOMEM;
    }
    build_node(node, out->node);
    if (!build_backup(node, arena, out->node)) {
        return MS_ENOMEM;
    }
    if (!health.is_current && node->raft.role != MS_RAFT_NONE) {
        /* The cluster may have elected another leader since raftd last wrote the status page. */
        out->node->state = V3_TEXT("unknown");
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
