#include "raftd/conf/membership_events.h"

#include <stdio.h>
#include <string.h>

#include "common/node/event.h"
#include "common/status/member_names.h"

static bool is_learner(const struct ms_conf_member *member)
{
    return (member->flags & MS_CONF_LEARNER) != 0;
}

static void record(const struct ms_conf_member *member, raft_index index, const char *cause,
                   const char *what)
{
    struct ms_node_event event = {
        .kind = MS_EVENT_MEMBERSHIP, .member = member->id, .index = index};

    (void)snprintf(event.cause, sizeof(event.cause), "%s", cause);
    ms_event_record(&event, "member %s %s; its peer URL is %s", MS_MEMBER(member->id), what,
                    member->peer_url[0] != '\0' ? member->peer_url : "not set");
}

static void record_placement(const struct ms_conf_member *member, raft_index index)
{
    const struct ms_placement *placement = &member->placement;
    const struct ms_node_event event = {
        .kind = MS_EVENT_MEMBERSHIP, .cause = "placement", .member = member->id, .index = index};

    ms_event_record(&event, "member %s is now in %s%s and has leader priority %u",
                    MS_MEMBER(member->id), placement->zone[0] != '\0' ? "zone " : "no zone",
                    placement->zone, ms_placement_priority(placement));
}

void membership_events_record(const struct membership *before, const struct membership *after,
                              node_id self)
{
    const bool was_member = membership_find(&before->conf, self) != NULL;

    for (uint32_t i = 0; i < after->conf.member_count; i++) {
        const struct ms_conf_member *member = &after->conf.members[i];
        const struct ms_conf_member *old = membership_find(&before->conf, member->id);

        if (!was_member && member->id != self) {
            continue;
        }
        if (old == NULL) {
            record(member, after->index, "added",
                   is_learner(member) ? "was added as a learner" : "was added as a voter");
        } else if (is_learner(old) && !is_learner(member)) {
            record(member, after->index, "promoted", "was promoted to a voter");
        } else if (!is_learner(old) && is_learner(member)) {
            record(member, after->index, "demoted", "was demoted to a learner");
        } else if (strcmp(old->peer_url, member->peer_url) != 0) {
            record(member, after->index, "updated", "was updated");
        } else if ((old->flags & ~member->flags & MS_CONF_MOVING) != 0) {
            record(member, after->index, "moved", "has responded at its new address");
        } else if (!ms_placement_equal(&old->placement, &member->placement)) {
            record_placement(member, after->index);
        }
    }
    for (uint32_t i = 0; was_member && i < before->conf.member_count; i++) {
        const struct ms_conf_member *old = &before->conf.members[i];

        if (membership_find(&after->conf, old->id) == NULL) {
            record(old, after->index, "removed", "was removed from the cluster");
        }
    }
}
