/*
 * Tests of the rules that decide which events the history keeps.
 */
#include <criterion/criterion.h>
#include <stdio.h>

#include "supervisor/events/history.h"

static struct ms_event_page page;
static struct event_history history;
static struct ms_event_list list;

static void begin(void)
{
    event_history_init(&history, &page, 7);
}

TestSuite(history, .init = begin);

static enum event_history_outcome add(struct ms_node_event event, uint64_t now_ms)
{
    size_t slot;

    return event_history_add(&history, &event, now_ms, &slot);
}

static struct v3_events_response query(struct ms_event_filter filter)
{
    struct v3_events_response out = {0};

    ms_event_page_query(&page, &filter, &list, &out);
    return out;
}

Test(history, a_flood_of_other_kinds_keeps_the_elections)
{
    const struct ms_event_filter elections = {.kinds = 1u << MS_EVENT_ELECTION};
    uint64_t now_ms = 1;

    for (raft_term term = 1; term <= 400; term++) {
        add((struct ms_node_event){.kind = MS_EVENT_ELECTION, .term = term},
            now_ms += EVENT_HISTORY_BURST_MS);
    }
    for (uint32_t i = 0; i < 2 * MS_EVENT_SLOTS; i++) {
        add((struct ms_node_event){.kind = 1 + i % (MS_EVENT_KIND_COUNT - 1)},
            now_ms += EVENT_HISTORY_BURST_MS);
    }
    cr_assert_eq(query(elections).events.count, 400);
    cr_assert_eq(query((struct ms_event_filter){0}).events.count, MS_EVENT_SLOTS);
}

Test(history, a_full_history_discards_the_oldest_events)
{
    struct v3_events_response all;

    for (uint64_t i = 1; i <= MS_EVENT_SLOTS + 10; i++) {
        add((struct ms_node_event){.kind = MS_EVENT_NODE}, i);
    }
    begin(); /* as after a restart */
    add((struct ms_node_event){.kind = MS_EVENT_ALARM}, 1);
    all = query((struct ms_event_filter){0});
    cr_assert_eq(all.events.items[0].sequence, 12);
    cr_assert_eq(all.events.items[MS_EVENT_SLOTS - 1].sequence, MS_EVENT_SLOTS + 11);
    cr_assert_eq(all.events.items[MS_EVENT_SLOTS - 1].node, 7);
}

Test(history, a_burst_is_merged_and_describes_its_longest_event)
{
    struct ms_node_event event = {.kind = MS_EVENT_SLOW_FSYNC};
    struct v3_events_response all;

    for (uint64_t i = 0; i < 100; i++) {
        event.duration_ms = i == 50 ? 900 : 100;
        (void)snprintf(event.message, sizeof(event.message), "%d", (int)event.duration_ms);
        cr_assert_eq(add(event, 1000 + i), i < 3 ? EVENT_HISTORY_ADDED : EVENT_HISTORY_MERGED);
    }
    all = query((struct ms_event_filter){.since_ms = 1060, .until_ms = 1070});
    cr_assert_eq(all.events.count, 1);
    cr_assert_eq(all.events.items[0].count, 98);
    cr_assert_eq(all.events.items[0].last_time_ms, 1099);
    cr_assert_str_eq((const char *)all.events.items[0].message.data, "900");
    cr_assert_eq(add(event, 1000 + EVENT_HISTORY_BURST_MS), EVENT_HISTORY_ADDED);
    cr_assert_eq(add(event, 5), EVENT_HISTORY_ADDED, "the clock was set back");
}

Test(history, an_entry_that_is_applied_again_is_stored_once)
{
    struct ms_node_event event = {.kind = MS_EVENT_ALARM, .index = 9};

    cr_assert_eq(add(event, 1), EVENT_HISTORY_ADDED);
    begin();
    cr_assert_eq(add(event, 1000000), EVENT_HISTORY_DUPLICATE);
    event.index++;
    cr_assert_eq(add(event, 1000000), EVENT_HISTORY_ADDED);
}

Test(history, workers_may_record_only_valid_events_of_their_own_kinds)
{
    struct ms_node_event event = {.kind = MS_EVENT_ELECTION, .message = "elected"};

    cr_assert(event_history_permits(MS_ROLE_RAFTD, &event));
    cr_assert_not(event_history_permits(MS_ROLE_APID, &event));
    cr_assert_not(event_history_permits(MS_ROLE_STORAGED, &event));
    event.message[0] = '\033';
    cr_assert_not(event_history_permits(MS_ROLE_RAFTD, &event));
    memset(event.message, 'x', sizeof(event.message));
    cr_assert_not(event_history_permits(MS_ROLE_RAFTD, &event));
    cr_assert_not(
        event_history_permits(MS_ROLE_RAFTD, &(struct ms_node_event){.kind = MS_EVENT_NODE}));
    cr_assert_not(
        event_history_permits(MS_ROLE_RAFTD, &(struct ms_node_event){.kind = MS_EVENT_KIND_COUNT}));
}
