#include "raftd/leader/election_events.h"

#include <criterion/criterion.h>
#include <string.h>

#include "common/base/clock.h"
#include "common/node/event.h"

enum {
    SELF = 1,
    OLD_LEADER,
    NEW_LEADER
};
enum {
    OLD_TERM = 4,
    NEW_TERM
};

struct recorded {
    unsigned count;
    struct ms_node_event last;
};

static void on_event(void *ctx, const struct ms_node_event *event)
{
    struct recorded *recorded = ctx;

    recorded->count++;
    recorded->last = *event;
}

/* Delivers the new leader's (e)ntries, (r)eport or (h)eartbeat. */
static void deliver(struct election_events *events, struct raft_basic_status *basic, char what)
{
    const struct leader_change report = {.is_elected = true,
                                         .term = NEW_TERM,
                                         .cause = LEADER_CAUSE_TIMEOUT,
                                         .previous = OLD_LEADER};
    const struct raft_message message = {.type = what == 'e' ? RAFT_MSG_APP : RAFT_MSG_HEARTBEAT,
                                         .from = NEW_LEADER,
                                         .term = NEW_TERM};
    uint8_t bytes[LEADER_CHANGE_BYTES];

    if (what == 'r') {
        leader_change_encode(&report, bytes);
        cr_assert_eq(
            election_events_handle_report(events, NEW_LEADER, bytes, sizeof(bytes), ms_clock_now()),
            MS_OK);
    } else {
        election_events_on_message(events, &message);
        basic->lead = NEW_LEADER;
        basic->term = NEW_TERM;
    }
    election_events_update(events, ms_clock_now());
}

/* The report precedes the heartbeat, unless the leader runs a release that sends none. */
Test(election_events, every_order_of_arrival_records_one_election_with_the_reported_cause)
{
    static const char *const orders[] = {"erh", "reh", "rhe", "er", "re", "eh", "he"};
    const struct ms_config config = {.id = SELF, .election_timeout_ms = UINT32_MAX};
    const struct ms_conf_state conf = {0};
    const struct leader_transfer transfer = {0};

    for (size_t i = 0; i < sizeof(orders) / sizeof(*orders); i++) {
        struct raft_basic_status basic = {.lead = OLD_LEADER, .term = OLD_TERM};
        struct election_events events = {.config = &config,
                                         .basic = &basic,
                                         .conf = &conf,
                                         .transfer = &transfer,
                                         .leader = OLD_LEADER,
                                         .term = OLD_TERM,
                                         .heard_at = ms_clock_now()};
        struct recorded recorded = {0};

        ms_event_set_sink(on_event, &recorded);
        for (const char *what = orders[i]; *what != '\0'; what++) {
            deliver(&events, &basic, *what);
        }
        cr_assert_eq(recorded.count, 1, "%s", orders[i]);
        cr_assert_eq(recorded.last.member, NEW_LEADER, "%s", orders[i]);
        cr_assert_str_eq(recorded.last.cause,
                         strchr(orders[i], 'r') != NULL ? "election_timeout" : "unknown", "%s",
                         orders[i]);
    }
}
