/*
 * Tests how raftd collects history holds from its peers. A hold is the oldest revision that a
 * member's readers still need. tests/system/history_test.c covers the exchange of holds between
 * real members.
 */
#include "raftd/reports/history_holds.h"

#include <criterion/criterion.h>
#include <unistd.h>

#include "common/base/le.h"

static const struct ms_conf_state no_members;
static struct ms_status_page *page;
static struct history_holds holds;
static struct ms_instant now;

static void start_raftd(void)
{
    history_holds_init(&holds, 1, NULL, page, now);
}

static void begin(void)
{
    cr_assert_eq(ms_status_page_create(MS_EVERY_ROLE, NULL, &page, NULL), MS_OK);
    start_raftd();
}

static void end(void)
{
    ms_status_page_unmap(page);
}

TestSuite(history_holds, .init = begin, .fini = end);

static void report(node_id from, uint64_t revision)
{
    uint8_t bytes[8];

    ms_le_put_u64(bytes, revision);
    cr_assert_eq(history_holds_handle_report(&holds, from, bytes, sizeof(bytes), now), MS_OK);
}

static uint64_t hold_after(uint64_t elapsed_ms)
{
    now = ms_clock_add_ms(now, elapsed_ms);
    history_holds_tick(&holds, &no_members, false, now);
    return ms_status_get_hold(&page->raftd.peer_hold);
}

Test(history_holds, the_lowest_hold_counts_until_it_is_released_or_expires)
{
    cr_assert_eq(hold_after(1), UINT64_MAX);
    report(2, 20);
    report(3, 30);
    cr_assert_eq(hold_after(0), 20);
    report(2, UINT64_MAX);
    cr_assert_eq(hold_after(HISTORY_HOLDS_EXPIRY_MS - 1), 30);
    cr_assert_eq(hold_after(1), UINT64_MAX);
}

Test(history_holds, holds_survive_a_restart_of_raftd)
{
    report(2, 20);
    start_raftd();
    cr_assert_eq(hold_after(1), 20);
    cr_assert_eq(hold_after(HISTORY_HOLDS_EXPIRY_MS), UINT64_MAX);
}

Test(history_holds, only_local_readers_of_a_working_node_are_reported)
{
    report(2, 20);
    ms_status_set_hold(&page->apids[1].hold, 40);
    (void)hold_after(HISTORY_HOLDS_REPORT_MS);
    cr_assert_eq(holds.sent_revision, 40);
    history_holds_tick(&holds, &no_members, true, ms_clock_add_ms(now, HISTORY_HOLDS_REPORT_MS));
    cr_assert_eq(holds.sent_revision, UINT64_MAX);
}

Test(history_holds, the_report_is_repeated_at_once_for_a_new_connection)
{
    ms_status_set_hold(&page->apids[1].hold, 40);
    (void)hold_after(HISTORY_HOLDS_REPEAT_MS);
    (void)hold_after(1);
    cr_assert_lt(holds.sent_at.ns, now.ns);
    history_holds_repeat(&holds);
    (void)hold_after(1);
    cr_assert_eq(holds.sent_at.ns, now.ns);
}
