/*
 * Tests for the diagnosis of slowness. Members 1 to 3 are voters, 1 leads, and 4 is a learner.
 */
#include <criterion/criterion.h>

#include "common/status/cluster_health.h"

#define FACTS_MAX 4

struct fact {
    node_id member;
    enum ms_slow_signal signal;
    uint64_t level;
    bool is_lasting;
};

/* clang-format off */
#define OFTEN(member, signal, level)  {member, MS_SIGNAL_##signal, level, true}
#define SELDOM(member, signal, level) {member, MS_SIGNAL_##signal, level, false}
#define SLOW(member)                  OFTEN(member, REQUESTS, 1000)
/* clang-format on */

static struct ms_node_status node;

static void start(const struct fact facts[static FACTS_MAX], node_id down)
{
    node.raft =
        (struct ms_raft_status){.self = 1, .leader = 1, .health_expires_ns = 1, .member_count = 4};
    for (node_id id = 1; id <= 4; id++) {
        node.raft.members[id - 1] = (struct ms_status_member){
            .id = id,
            .role = id < 4 ? MS_MEMBER_VOTER : MS_MEMBER_LEARNER,
            .health = {.reachability = MS_REACHABLE,
                       .has_report = id != down,
                       .report.slow = {.signals.leader = 1, .source = {"app@host", "/a/"}}}};
    }
    for (size_t i = 0; i < FACTS_MAX && facts[i].member != 0; i++) {
        struct ms_slow_signals *signals =
            &node.raft.members[facts[i].member - 1].health.report.slow.signals;

        signals->levels[facts[i].signal] = facts[i].level;
        signals->lasting |= (uint64_t)facts[i].is_lasting << facts[i].signal;
    }
}

Test(slowness, each_set_of_facts_has_its_cause)
{
    /* The member of the first fact is diagnosed. */
    static const struct {
        struct fact facts[FACTS_MAX];
        const char *cause;
        node_id at;
        bool has_source;
        node_id down;
    } cases[] = {
        /* Without slow requests, only a member's own lasting delays count. */
        {{SELDOM(1, REQUESTS, 9000), SELDOM(1, DISK, 9000)}, "none", .at = 0},
        {{SELDOM(1, REQUESTS, 900), OFTEN(2, DISK, 900)}, "none", .at = 0},
        {{OFTEN(2, SATURATION, 1)}, "none", .at = 0},
        {{OFTEN(2, DISK, 300)}, "none", .down = 2},
        {{OFTEN(2, DISK, 300)}, "disk", .at = 2},
        {{OFTEN(4, LINK, 300)}, "link", .at = 4},
        {{OFTEN(2, APPLY, 300)}, "apply", .at = 2, .has_source = true},
        /* Disks and links. */
        {{SLOW(1), SELDOM(1, DISK, 300)}, "disk", .at = 1},
        {{SLOW(2), OFTEN(1, DISK, 300)}, "disk", .at = 1},
        {{SLOW(2), OFTEN(2, DISK, 300), OFTEN(2, APPLY_WAIT, 1000)}, "disk", .at = 2},
        {{SLOW(2), OFTEN(2, DISK, 200), OFTEN(2, LINK, 700)}, "link", .at = 2},
        {{SLOW(1), OFTEN(2, DISK, 300), OFTEN(3, LINK, 700)}, "link", .at = 3},
        {{SLOW(1), OFTEN(2, DISK, 300)}, "disk", .at = 2, .down = 3},
        {{SLOW(1), OFTEN(2, SATURATION, 1)}, "bandwidth", .at = 2, .has_source = true},
        /* A delay is not the cause if it is too small, or if the quorum does not wait for it. */
        {{SLOW(1), SELDOM(1, DISK, 200)}, "unknown", .at = 1, .has_source = true},
        {{SLOW(1), OFTEN(2, DISK, 900), OFTEN(4, DISK, 900)}, "unknown", 1, .has_source = true},
        /* Load. */
        {{SLOW(1), OFTEN(1, EXECUTION, 900), SELDOM(1, DISK, 300)}, "reads", 1, .has_source = true},
        {{SLOW(1), SELDOM(1, EXECUTION, 900), OFTEN(1, DISK, 300)}, "disk", .at = 1},
        {{SLOW(1), OFTEN(1, WRITES, 500), OFTEN(1, APPLY, 300)}, "writes", 1, .has_source = true},
        {{SLOW(1), OFTEN(1, WRITES, 70), OFTEN(3, WRITES, 500)}, "writes", 3, .has_source = true},
        {{SLOW(1), OFTEN(1, WRITES, 500), OFTEN(1, DISK, 300)}, "disk", 1, .has_source = true},
        {{SLOW(1), SELDOM(1, APPLY, 900)}, "apply", .at = 1, .has_source = true},
        {{SLOW(1), OFTEN(1, APPLY_WAIT, 900)}, "apply", .at = 1, .has_source = true},
    };

    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        struct ms_slowness slow;

        start(cases[i].facts, cases[i].down);
        slow = ms_slowness_diagnose(&node.raft, cases[i].facts[0].member);
        cr_expect_str_eq(ms_slowness_cause_name(slow.cause), cases[i].cause, "case %zu", i);
        cr_expect_eq(slow.at, cases[i].at, "case %zu", i);
        cr_expect_eq(slow.source != NULL, cases[i].has_source, "case %zu", i);
    }
}

Test(slowness, a_slow_cluster_stays_healthy)
{
    static const struct fact facts[FACTS_MAX] = {SLOW(2), OFTEN(3, WRITES, 500)};
    struct ms_cluster_health health;
    char text[MS_SLOWNESS_TEXT_BYTES];

    start(facts, 0);
    ms_cluster_health_assess(&node, &health);
    cr_assert_eq(health.state, MS_CLUSTER_HEALTHY);
    cr_assert_str_eq(health.summary, "healthy but slow: the cluster can tolerate 1 voter failure");
    cr_assert_eq(health.slow_count, 1);
    cr_assert_str_eq(ms_slowness_describe(&health.slow[0], text),
                     "slow requests on member 2 take 1.0s: member 3 gets a flood of writes, 500 at "
                     "a time; the requests are mainly for prefix \"/a/\" from client app@host");
}
