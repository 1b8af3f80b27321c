/*
 * Records changes of the alarms, the cluster version and the standby role in the event history
 * (common/node/event.h). Events are not part of the replicated state, and never affect the result
 * of an entry.
 */
#include <inttypes.h>
#include <stdio.h>

#include "common/node/event.h"
#include "common/status/member_names.h"
#include "storaged/state_machine/private.h"

void apply_record_events(struct apply *apply, node_id self, raft_index after)
{
    apply->events_self = self;
    apply->events_after = after;
}

static bool is_recorded(const struct apply_step *step)
{
    return step->apply->events_self != 0 && step->index > step->apply->events_after;
}

void apply_events_on_conf(struct apply *apply, raft_index index, const struct ms_conf_state *conf)
{
    bool is_member = false;

    for (uint32_t i = 0; i < conf->member_count; i++) {
        is_member = is_member || conf->members[i].id == apply->events_self;
    }
    /*
     * Record events only for entries after the one that added this member. A new member also
     * applies older entries, which describe changes from before it joined.
     */
    if (!is_member) {
        apply->events_after = UINT64_MAX;
    } else if (apply->events_after == UINT64_MAX) {
        apply->events_after = index;
    }
}

void apply_events_on_alarm(const struct apply_step *step, const struct ms_alarm *alarm,
                           bool is_active)
{
    const bool is_space = alarm->kind == MS_ALARM_NO_SPACE;
    struct ms_node_event event = {.kind = MS_EVENT_ALARM,
                                  .severity = is_active ? MS_EVENT_ERROR : MS_EVENT_INFO,
                                  .member = alarm->member,
                                  .index = step->index};
    char whose[sizeof("member ") + MS_MEMBER_LABEL_BYTES] = "the cluster";

    if (!is_recorded(step)) {
        return;
    }
    if (alarm->member != 0) {
        (void)snprintf(whose, sizeof(whose), "member %s", MS_MEMBER(alarm->member));
    }
    (void)snprintf(event.cause, sizeof(event.cause), "%s_%s", is_space ? "nospace" : "corrupt",
                   is_active ? "raised" : "cleared");
    ms_event_record(&event, "the %s alarm of %s was %s", is_space ? "NOSPACE" : "CORRUPT", whose,
                    is_active ? "raised" : "cleared");
}

void apply_events_on_version(const struct apply_step *step)
{
    const struct ms_node_event event = {
        .kind = MS_EVENT_CLUSTER_VERSION, .cause = "raised", .index = step->index};

    if (is_recorded(step)) {
        ms_event_record(&event, "the cluster version was raised to %" PRIu32,
                        step->apply->cluster_version);
    }
}

void apply_events_on_standby(const struct apply_step *step)
{
    const struct ms_standby *standby = &step->apply->standby;
    const struct ms_node_event demoted = {
        .kind = MS_EVENT_STANDBY, .cause = "demoted", .index = step->index};
    const struct ms_node_event promoted = {
        .kind = MS_EVENT_STANDBY, .cause = "promoted", .index = step->index};

    if (is_recorded(step) && standby->role == MS_STANDBY_ACTIVE) {
        ms_event_record(&demoted, "the cluster became a standby, and rejects writes");
    } else if (is_recorded(step)) {
        ms_event_record(&promoted,
                        "the standby was promoted at revision %" PRIu64 " of its source, and "
                        "continues at revision %" PRIu64,
                        standby->position.revision, step->meta->revision);
    }
}
