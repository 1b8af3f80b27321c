/*
 * Tests the values that raftd writes to the status page.
 */
#include "raftd/reports/status_writer.h"

#include <criterion/criterion.h>
#include <string.h>
#include <unistd.h>

/* Returns raftd's slot in a new metrics page, which stays mapped until the test exits. */
static struct ms_metrics *map_metrics(void)
{
    struct ms_metrics_page *metrics_page = NULL;

    cr_assert_eq(ms_metrics_page_create(NULL, &metrics_page, NULL), MS_OK);
    return ms_metrics_slot(metrics_page, MS_ROLE_RAFTD, 0);
}

struct fixture {
    struct ms_status_page *page;
    struct status_writer status_writer;
    struct raft_basic_status basic;
    struct status_writer_inputs inputs;
};

static void init(struct fixture *f)
{

    memset(f, 0, sizeof(*f));
    cr_assert_eq(ms_status_page_create(MS_EVERY_ROLE, NULL, &f->page, NULL), MS_OK);
    status_writer_init(&f->status_writer, f->page, map_metrics());
    f->basic.id = 1;
    f->basic.is_voter = true;
    f->inputs.leaderless_since.ns = 5;
}

static struct ms_raft_status published(struct fixture *f)
{
    struct ms_raft_status status;

    status_writer_update(&f->status_writer, &f->basic, &f->inputs);
    cr_assert_eq(ms_status_page_read(f->page, true, &status), MS_OK);
    return status;
}

Test(status_writer, leader_publishes_full_commit_index)
{
    struct fixture f;

    init(&f);
    f.basic.state = RAFT_STATE_LEADER;
    f.basic.lead = 1;
    f.basic.commit = 10;
    f.inputs.durable_index = 7;
    cr_assert_eq(published(&f).commit, 10);
    cr_assert_eq(published(&f).role, MS_RAFT_LEADER);
    cr_assert_eq(published(&f).leaderless_since_ns, 0);
    ms_status_page_unmap(f.page);
}

/*
 * A follower's log on disk might still end in old entries that the leader has overwritten. The
 * commit index on the status page must not cover those entries, so it advances only when their
 * replacements are durable.
 */
Test(status_writer, follower_publishes_only_locally_durable_commit)
{
    struct fixture f;

    init(&f);
    f.basic.state = RAFT_STATE_FOLLOWER;
    f.basic.lead = 2;
    f.basic.commit = 10;
    f.inputs.durable_index = 7;
    cr_assert_eq(published(&f).commit, 7);
    f.inputs.durable_index = 12;
    cr_assert_eq(published(&f).commit, 10);
    ms_status_page_unmap(f.page);
}

/*
 * The status page reports a node as the sole voter only after the node has applied the removal of
 * the other voters. Before that, the node might not have applied all writes that a removed member
 * acknowledged.
 */
Test(status_writer, sole_voter_requires_applied_membership)
{
    struct fixture f;

    init(&f);
    f.basic.sole_voter = true;
    f.basic.state = RAFT_STATE_LEADER;
    f.basic.lead = 1;
    f.basic.term_committed = true;
    cr_assert_eq(published(&f).sole_voter, 0);
    f.inputs.conf_applied = true;
    cr_assert_eq(published(&f).sole_voter, 1);
    ms_status_page_unmap(f.page);
}

Test(status_writer, sole_voter_needs_role_and_first_commit)
{
    struct fixture f;

    init(&f);
    f.basic.sole_voter = true;
    cr_assert_eq(published(&f).sole_voter, 0);
    cr_assert_eq(published(&f).leaderless_since_ns, 5);
    f.basic.state = RAFT_STATE_LEADER;
    f.basic.lead = 1;
    cr_assert_eq(published(&f).sole_voter, 0);
    f.inputs.conf_applied = true;
    cr_assert_eq(published(&f).sole_voter, 0);
    f.basic.term_committed = true;
    cr_assert_eq(published(&f).sole_voter, 1);
    ms_status_page_unmap(f.page);
}

Test(status_writer, sole_voter_without_disk_space_needs_its_whole_log)
{
    struct fixture f;

    init(&f);
    f.basic.sole_voter = true;
    f.basic.state = RAFT_STATE_CANDIDATE;
    f.basic.applied = f.basic.last_index = 7;
    f.inputs.conf_applied = true;
    cr_assert_eq(published(&f).sole_voter, 0);
    f.inputs.log_full = true;
    cr_assert_eq(published(&f).sole_voter, 1);
    f.basic.last_index = 8;
    cr_assert_eq(published(&f).sole_voter, 0);
    f.basic.applied = 8;
    f.inputs.log_corrupt = true;
    cr_assert_eq(published(&f).sole_voter, 0);
    f.inputs.log_corrupt = false;
    f.basic.sole_voter = false;
    cr_assert_eq(published(&f).sole_voter, 0);
    ms_status_page_unmap(f.page);
}

Test(status_writer, members_are_written_when_they_change)
{
    struct fixture f;
    struct membership membership = {
        .conf = {.member_count = 1,
                 .members = {{.id = 3, .flags = MS_CONF_LEARNER, .peer_url = "http://c:3"}}}};

    init(&f);
    cr_assert_eq(published(&f).member_count, 0);
    status_writer_set_members(&f.status_writer, &membership);
    cr_assert_eq(published(&f).member_count, 1);
    cr_assert_eq(published(&f).members[0].role, MS_MEMBER_LEARNER);
    cr_assert_eq(strcmp(published(&f).members[0].peer_url, "http://c:3"), 0);
    ms_status_page_unmap(f.page);
}
