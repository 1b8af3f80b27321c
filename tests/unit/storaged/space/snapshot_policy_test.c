/*
 * Tests the disk policy of the memory engine.
 */
#include "storaged/space/snapshot_policy.h"

#include "tests/unit/storaged/space/policy_fixture.h"

/* A snapshot at index 10 that takes 50 MiB on disk, and holds 100 MiB. */
#define NEWEST {.index = 10, .size_bytes = MIB(50), .content_bytes = MIB(100)}

Test(snapshot_policy, decides_when_to_write_a_snapshot)
{
    static const struct {
        const char *name;
        enum snapshot_policy_action expected;
        struct space_input input;
    } cases[] = {
        {"idle", SNAPSHOT_POLICY_WAIT, {.applied = 11}},
        {"almost long log", SNAPSHOT_POLICY_WAIT, {.applied = 11, .log.bytes = MIB(32) - 1}},
        {"long log", SNAPSHOT_POLICY_WRITE, {.applied = 11, .log.bytes = MIB(32)}},
        {"nothing new", SNAPSHOT_POLICY_WAIT, {.applied = 10, .log.bytes = MIB(32)}},
        {"still removing history",
         SNAPSHOT_POLICY_WAIT,
         {.applied = 11, .log.bytes = MIB(32), .compact_revision = 1}},
        {"many large entries", SNAPSHOT_POLICY_WRITE, {.applied = 110, .applied_bytes = MIB(100)}},
        {"many small entries",
         SNAPSHOT_POLICY_WAIT,
         {.applied = 110, .applied_bytes = MIB(100), .progress.bytes_at_newest = 1}},
        {"few large entries", SNAPSHOT_POLICY_WAIT, {.applied = 109, .applied_bytes = MIB(100)}},
        {"gap before the log",
         SNAPSHOT_POLICY_WRITE,
         {.applied = 11, .progress.snapshot_missing = true}},
        {"shrunk",
         SNAPSHOT_POLICY_WRITE,
         {.applied = 11, .log.bytes = MIB(17) + 1, .engine.used_bytes = MIB(1)}},
        {"almost shrunk",
         SNAPSHOT_POLICY_WAIT,
         {.applied = 11, .log.bytes = MIB(17), .engine.used_bytes = MIB(1)}},
        {"full log with kept entries",
         SNAPSHOT_POLICY_COMPACT_LOG,
         {.applied = 11, .progress = {.log_full = true, .requested_compact_index = 9}}},
        {"full log",
         SNAPSHOT_POLICY_WRITE,
         {.applied = 11, .progress = {.log_full = true, .requested_compact_index = 10}}},
    };
    const struct snapshot_policy policy = {.newest = NEWEST};

    for (size_t i = 0; i < COUNT(cases); i++) {
        struct space_input input = cases[i].input;

        input.progress.newest = policy.newest;
        input.engine.used_bytes = input.engine.used_bytes != 0 ? input.engine.used_bytes : MIB(100);
        cr_expect_eq(snapshot_policy_decide(&policy, with_defaults(input)), cases[i].expected, "%s",
                     cases[i].name);
    }
}

Test(snapshot_policy, stalls_writes_when_a_snapshot_is_overdue)
{
    static const struct {
        const char *name;
        bool expected;
        struct space_input input;
        struct snapshot_policy_pending pending;
    } cases[] = {
        {"full of live data", false, .input = {.engine.memory_full = true}},
        {"full of compacted history", true,
         .input = {.engine.memory_full = true, .compact_revision = 1}},
        {"almost overdue", false, .input = {.applied = 1, .log.bytes = MIB(64) - 1}},
        {"overdue", true, .input = {.applied = 1, .log.bytes = MIB(64)}},
        {"nothing to compact", false,
         .input = {.applied = 1, .log = {.since = 1, .bytes = MIB(64)}}},
        {"grown state", false,
         .input = {.applied = 1, .log.bytes = MIB(68) - 1, .stored_bytes = MIB(1)}},
        {"grown state, overdue", true,
         .input = {.applied = 1, .log.bytes = MIB(68), .stored_bytes = MIB(1)}},
        {"shrunk state", false,
         .input = {.applied = 1, .log.bytes = MIB(64) - 1, .dropped_bytes = MIB(1)}},
        {"slow snapshot",
         true,
         {.applied = 1, .log = {.since = 1, .bytes = MIB(24)}},
         {.file.index = 1, .log_bytes = MIB(40)}},
        {"failed snapshot", false, {.applied = 1, .log.bytes = MIB(24)}, {.log_bytes = MIB(40)}},
    };

    for (size_t i = 0; i < COUNT(cases); i++) {
        const struct snapshot_policy policy = {.pending = cases[i].pending};

        cr_expect_eq(snapshot_policy_needs_write_stall(&policy, with_defaults(cases[i].input)),
                     cases[i].expected, "%s", cases[i].name);
    }
}

Test(snapshot_policy, the_log_may_grow_with_the_state_as_far_as_it_fits)
{
    static const struct {
        uint64_t content, excess, free, expected;
    } cases[] = {
        {MIB(100), 0, MIB(1000), MIB(200)},
        {MIB(100), MIB(40), MIB(1000), MIB(120)},
        {MIB(100), MIB(99), MIB(1000), SPACE_LOG_BYTES},
        {MIB(100), 0, MIB(150), MIB(50)},
        {MIB(100), 0, MIB(10), SPACE_LOG_BYTES_MIN},
    };

    for (size_t i = 0; i < COUNT(cases); i++) {
        const struct snapshot_policy policy = {
            .newest = {.size_bytes = MIB(50), .content_bytes = cases[i].content},
            .newest_start.excess_bytes = cases[i].excess};

        cr_expect_eq(snapshot_policy_log_growth_max(&policy, cases[i].free), cases[i].expected,
                     "case %zu", i);
    }
}

Test(snapshot_policy, limits)
{
    static const struct {
        const char *name;
        struct space_limits expected;
        struct snapshot_policy policy;
        struct space_input input;
    } cases[] = {
        {"large disk",
         {MIB(49450) / 4, MIB(25), false, 0},
         {.newest = NEWEST, .disk_bytes = MIB(99000)},
         {.log.bytes_max = MIB(200)}},
        {"small disk",
         {MIB(40), MIB(8), false, 0},
         {.newest = NEWEST, .newest_start.history_bytes = MIB(10), .disk_bytes = MIB(400)},
         {.log.bytes_max = MIB(16)}},
        {"full log", {0, MIB(16), true, 0}, .input = {.progress.log_full = true}},
        {"full memory", {0, MIB(16), false, 0}, .input = {.engine.memory_full = true}},
        {"stale snapshot", {0, MIB(16), true, 0}, .policy = {.newest_is_much_smaller = true}},
        {"compacted history", {0, MIB(16), false, 3}, {.removed_bytes = 2}, {.dropped_bytes = 5}},
    };

    for (size_t i = 0; i < COUNT(cases); i++) {
        expect_limits(cases[i].name,
                      snapshot_policy_limits(&cases[i].policy, with_defaults(cases[i].input)),
                      cases[i].expected);
    }
}

Test(snapshot_policy, reserves_space_throughout_a_snapshot)
{
    struct space_input input = *with_defaults((struct space_input){
        .progress.newest = NEWEST, .applied = 10, .engine.used_bytes = MIB(100)});
    struct snapshot_policy policy;

    snapshot_policy_init(&policy, &input);
    input.applied = 20;
    input.applied_bytes = MIB(25);
    input.log.bytes = MIB(30);
    cr_expect_eq(snapshot_policy_log_growth_min(&policy, &input), MIB(25));
    cr_expect_eq(snapshot_policy_reserve_bytes(&policy, &input, 0), MIB(50 + 30 + 16));

    /* The new snapshot takes at most 80 MiB, and replaces 50 MiB and 35 MiB of log. */
    snapshot_policy_started(&policy, &input, 1, MIB(35));
    input.applied_bytes += MIB(1);
    input.log.bytes = MIB(2);
    cr_expect_eq(snapshot_policy_log_growth_min(&policy, &input), MIB(1));
    cr_expect_eq(snapshot_policy_reserve_bytes(&policy, &input, MIB(7)), MIB(80 - 7 + 2 + 16 - 5));

    /* The content of the new snapshot is known, so later entries bound the size of the next one. */
    snapshot_policy_written(
        &policy,
        &(struct snapshot_file){.index = 20, .size_bytes = MIB(9), .content_bytes = MIB(9)});
    snapshot_policy_finished(&policy);
    cr_expect_eq(snapshot_policy_reserve_bytes(&policy, &input, 0), MIB(9 + 1 + 16));
    cr_expect(snapshot_policy_limits(&policy, &input).compacts_fully);
}
