#include "common/status/next_step.h"

#include <inttypes.h>
#include <string.h>
#include <sys/param.h>

#include "common/config/peer_url.h"
#include "common/status/member_names.h"

/* A new node learns of further voters from those that its options list. */
#define CONTACTS_MAX 9

bool ms_wait_describe(struct ms_member_wait wait, char *dst, size_t dst_bytes)
{
#define ROW(enumerator, number, text) [number] = (text),
    static const char *const texts[] = {MS_WAIT_LIST(ROW)};
#undef ROW
    const char *text = wait.reason < sizeof(texts) / sizeof(texts[0]) ? texts[wait.reason] : NULL;

    if (text != NULL && wait.member != 0) {
        (void)snprintf(dst, dst_bytes, "member %s %s", MS_MEMBER(wait.member), text);
    } else {
        (void)snprintf(dst, dst_bytes, "%s", text != NULL ? text : "");
    }
    return text != NULL;
}

/* Returns true if a name is safe to paste into a shell, as any that would be a valid zone is. */
static bool is_plain(const char *name)
{
    return name[0] != '\0' && ms_zone_is_valid(name, strlen(name));
}

/*
 * Prints the value of --cluster, or that of --initial-cluster if `name` is not NULL. In --cluster,
 * a node expects its own URL at the position of its id, or else last. Another member gets its
 * default name if its real one is not unique.
 */
static void print_list(const struct ms_raft_status *raft, const struct ms_status_member *member,
                       const char *name, FILE *out)
{
    const struct ms_status_member *listed[CONTACTS_MAX + 1] = {NULL};
    size_t count = 0;
    size_t own;

    for (uint32_t i = 0; i < raft->member_count && count < CONTACTS_MAX; i++) {
        if (raft->members[i].role == MS_MEMBER_VOTER && raft->members[i].id != member->id) {
            listed[count++] = &raft->members[i];
        }
    }
    own = MIN(member->id - 1, count);
    listed[count] = listed[own];
    listed[own] = member;
    for (size_t i = 0; i <= count; i++) {
        char other[MS_MEMBER_NAME_BYTES];
        const char *rest = listed[i]->peer_url;
        struct ms_peer_url url;

        (void)snprintf(other, sizeof(other), "%s", listed[i]->name);
        if (!is_plain(other) || strcmp(other, MS_MEMBER(listed[i]->id)) != 0) {
            (void)snprintf(other, sizeof(other), "node%" PRIu64, listed[i]->id);
        }
        if (name == NULL && ms_peer_urls_next(&rest, &url)) {
            (void)fprintf(out, "%s%s", i > 0 ? "," : "", url.text);
        }
        for (size_t j = 0; name != NULL && ms_peer_urls_next(&rest, &url); j++) {
            const char *unique = strcmp(other, name) != 0 ? other : "other";

            (void)fprintf(out, "%s%s=%s", i + j > 0 ? "," : "", i == own ? name : unique, url.text);
        }
    }
}

static void print_start(const struct ms_raft_status *raft, const struct ms_status_member *member,
                        FILE *out)
{
    const struct ms_placement *placement = &member->placement;
    const bool has_name = is_plain(member->name);
    const char *name = has_name ? member->name : "NAME";
    char start[2 * MS_ZONE_BYTES] = "";

    /* etcd's command line has no flags for these options. */
    if (!ms_placement_is_default(placement)) {
        (void)snprintf(start, sizeof(start), "METASTORE_ZONE=%s METASTORE_LEADER_PRIORITY=%u ",
                       placement->zone, ms_placement_priority(placement));
    }
    (void)fprintf(out,
                  "Start its node with an empty data directory, your usual options, and one of:\n"
                  "  %smetastore --id %" PRIu64 " --join%s%s --cluster ",
                  start, member->id, has_name ? " --name " : "", has_name ? name : "");
    print_list(raft, member, NULL, out);
    (void)fprintf(out, "\n  %smetastore --name %s --join --initial-cluster ", start, name);
    print_list(raft, member, name, out);
    (void)fprintf(out, "\n  %setcd --name %s --initial-cluster-state existing --initial-cluster ",
                  start, name);
    print_list(raft, member, name, out);
    (void)fputs("\nWith --auto-membership, add no options, and list its URL on all nodes.", out);
}

void ms_next_step_print(const struct ms_raft_status *raft, const struct ms_status_member *member,
                        FILE *out)
{
    (void)fprintf(out, "Member %s ", MS_MEMBER(member->id));
    if (member->stage == MS_STAGE_REPLACING) {
        (void)fputs("is waiting for the leader to remove the member that it replaces.", out);
    } else if (member->stage == MS_STAGE_UNSTARTED && member->health.has_report == 0) {
        (void)fputs("has not started yet.\n", out);
        print_start(raft, member, out);
    } else if (member->health.reachability == MS_UNREACHABLE) {
        (void)fputs("has started, and has not been reached yet.", out);
    } else if ((member->health.report.problems & MS_PROBLEMS_CANNOT_STORE) != 0) {
        (void)fputs("cannot store writes. Check its disk and its log.", out);
    } else {
        (void)fputs("is catching up.", out);
    }
}
