/*
 * Tests the disk policy of an on-disk engine.
 */
#include "storaged/space/flush_policy.h"

#include "tests/unit/storaged/space/policy_fixture.h"

static struct ms_instant at_ms(uint64_t ms)
{
    return ms_clock_add_ms((struct ms_instant){0}, ms);
}

Test(flush_policy, decides_when_to_flush_and_to_compact_the_log)
{
    static const struct {
        const char *name;
        struct flush_decision expected;
        uint64_t elapsed_ms;
        struct space_input input;
    } cases[] = {
        {"few entries", {false, false}, 2000, {.applied = 198, .engine.durable_applied = 99}},
        {"many applied", {false, true}, 2000, {.applied = 100}},
        {"many applied, too soon", {false, false}, 1999, {.applied = 100}},
        {"many flushed", {true, false}, 2000, {.applied = 100, .engine.durable_applied = 100}},
        {"long log",
         {true, true},
         100,
         {.applied = 2, .engine.durable_applied = 1, .log.bytes = MIB(32)}},
        {"long log, too soon", {false, false}, 99, {.applied = 1, .log.bytes = MIB(32)}},
        {"full engine", {false, true}, 100, {.applied = 1, .engine.memory_full = true}},
        {"stale snapshot",
         {false, true},
         100,
         {.applied = 1, .progress.newest.size_bytes = MIB(17)}},
        {"kept entries",
         {false, false},
         100,
         {.applied = 5,
          .engine.durable_applied = 5,
          .log.bytes = MIB(32),
          .progress.recorded_flush_index = 5}},
        {"full log with kept entries",
         {true, false},
         100,
         {.applied = 5,
          .engine.durable_applied = 5,
          .progress = {.recorded_flush_index = 5, .log_full = true}}},
        {"full log without entries",
         {false, false},
         100,
         {.applied = 5,
          .engine.durable_applied = 5,
          .progress = {.recorded_flush_index = 5, .requested_compact_index = 5, .log_full = true}}},
    };

    for (size_t i = 0; i < COUNT(cases); i++) {
        const struct flush_decision decision =
            flush_policy_decide(with_defaults(cases[i].input), at_ms(cases[i].elapsed_ms));

        cr_expect_eq(decision.compacts_log, cases[i].expected.compacts_log, "%s", cases[i].name);
        cr_expect_eq(decision.flushes, cases[i].expected.flushes, "%s", cases[i].name);
    }
}

Test(flush_policy, decides_when_to_compact_manually_and_to_stall_writes)
{
    static const struct {
        const char *name;
        bool is_due, stalls;
        struct flush_policy policy;
        struct space_input input;
    } cases[] = {
        {"little waste", false, false, .input = {.engine.used_bytes = MIB(48) - 1}},
        {"waste", true, false, .input = {.engine.used_bytes = MIB(48)}},
        {"less than half is waste",
         false,
         false,
         {.needed_bytes = MIB(100)},
         {.engine.used_bytes = MIB(199)}},
        {"still removing history", false, false,
         .input = {.engine.used_bytes = MIB(95), .compact_revision = 1}},
        {"overdue, not started", true, false, .input = {.engine.used_bytes = MIB(96)}},
        {"overdue, running", true, true, {.compacting = true}, {.engine.used_bytes = MIB(96)}},
        {"overdue, still removing history", false, true,
         .input = {.engine.used_bytes = MIB(96), .compact_revision = 1}},
        {"shrunk",
         true,
         false,
         {.needed_bytes = MIB(100), .net_growth_peak = MIB(89)},
         {.engine.used_bytes = MIB(100)}},
        {"almost shrunk",
         false,
         false,
         {.needed_bytes = MIB(100), .net_growth_peak = MIB(88)},
         {.engine.used_bytes = MIB(100)}},
        {"low space", true, false,
         .input = {.engine = {.used_bytes = MIB(32), .limit_bytes = MIB(33)},
                   .dropped_bytes = MIB(2) + 1}},
        {"low space, little gain", false, false,
         .input = {.engine = {.used_bytes = MIB(32), .limit_bytes = MIB(33)},
                   .dropped_bytes = MIB(2)}},
        {"full, unknown gain", true, false, .input = {.engine.memory_full = true}},
        {"full, no gain", false, false, {.has_compacted = true}, {.engine.memory_full = true}},
        {"full, any gain",
         true,
         false,
         {.has_compacted = true},
         {.progress.log_full = true, .dropped_bytes = 1}},
        {"overdue log", false, true, .input = {.applied = 1, .log.bytes = MIB(64)}},
        {"nothing to compact", false, false, .input = {.log.bytes = MIB(64)}},
        {"large state",
         false,
         false,
         {.needed_bytes = MIB(33)},
         {.applied = 1, .log.bytes = MIB(65)}},
    };

    for (size_t i = 0; i < COUNT(cases); i++) {
        const struct space_input *input = with_defaults(cases[i].input);

        cr_expect_eq(flush_policy_compaction_is_due(&cases[i].policy, input), cases[i].is_due, "%s",
                     cases[i].name);
        cr_expect_eq(flush_policy_needs_write_stall(&cases[i].policy, input), cases[i].stalls, "%s",
                     cases[i].name);
    }
}

Test(flush_policy, limits)
{
    static const struct {
        const char *name;
        struct space_limits expected;
        struct flush_policy policy;
        struct space_input input;
    } cases[] = {
        {"large state",
         {MIB(2000), MIB(25), false, 0},
         {.needed_bytes = MIB(100)},
         {.engine.used_bytes = MIB(400), .log.bytes_max = MIB(200)}},
        {"compacted history",
         {MIB(2000), MIB(16), false, MIB(40)},
         {.dropped_at_finished_compaction = MIB(10)},
         {.engine.used_bytes = MIB(7100), .history_bytes = MIB(90), .dropped_bytes = MIB(50)}},
        {"full engine", {MIB(2000), MIB(16), true, 0}, .input = {.engine.memory_full = true}},
    };

    for (size_t i = 0; i < COUNT(cases); i++) {
        expect_limits(cases[i].name,
                      flush_policy_limits(&cases[i].policy, with_defaults(cases[i].input)),
                      cases[i].expected);
    }
}

Test(flush_policy, only_the_wal_leaves_the_engines_reserve_free)
{
    struct ms_config config = {.raft_log = MS_RAFT_LOG_WAL};
    const struct space_input input = {.config = &config,
                                      .engine = {.scratch_bytes = 1, .reserve_bytes = 2}};

    cr_expect_eq(flush_policy_reserve_bytes(&input), 3);
    config.raft_log = MS_RAFT_LOG_ROCKSDB;
    cr_expect_eq(flush_policy_reserve_bytes(&input), 1);
}

Test(flush_policy, the_live_size_falls_only_after_a_manual_compaction)
{
    struct space_input input = {.engine.used_bytes = MIB(100)};
    struct flush_policy policy;

    flush_policy_init(&policy, &input);
    input.dropped_bytes = MIB(60);
    input.engine.used_bytes = MIB(80);
    flush_policy_update(&policy, &input);
    cr_expect_eq(policy.needed_bytes, MIB(100));
    cr_expect_eq(flush_policy_dead_bytes(&policy, &input), MIB(60));

    flush_policy_compaction_started(&policy, &input, at_ms(0));
    input.engine.manual_compaction_running = true;
    input.dropped_bytes = MIB(65);
    flush_policy_update(&policy, &input);
    cr_expect_eq(policy.needed_bytes, MIB(100));

    input.engine = (struct engine_stats){.used_bytes = MIB(40)};
    flush_policy_update(&policy, &input);
    cr_expect_eq(policy.needed_bytes, MIB(35));
    cr_expect_eq(flush_policy_dead_bytes(&policy, &input), MIB(5));
}

Test(flush_policy, retries_a_compaction_that_left_the_disk_full)
{
    static const struct {
        const char *name;
        uint64_t used_after;
        bool is_full;
        unsigned retries;
    } cases[] = {
        {"freed less than half", MIB(81), true, FLUSH_POLICY_RETRIES},
        {"freed half", MIB(80), true, 0},
        {"no longer full", MIB(100), false, 0},
    };

    for (size_t i = 0; i < COUNT(cases); i++) {
        struct space_input input = {.engine.used_bytes = MIB(100), .dropped_bytes = MIB(40)};
        struct flush_policy policy = {0};

        flush_policy_compaction_started(&policy, &input, at_ms(0));
        input.engine = (struct engine_stats){.used_bytes = cases[i].used_after,
                                             .memory_full = cases[i].is_full};
        for (uint64_t round = 1; round <= FLUSH_POLICY_RETRIES + 1; round++) {
            const uint64_t due_ms = round * FLUSH_POLICY_RETRY_MS;

            cr_expect_eq(flush_policy_take_retry(&policy, &input, at_ms(due_ms - 1)), 0, "%s",
                         cases[i].name);
            cr_expect_eq(flush_policy_take_retry(&policy, &input, at_ms(due_ms)),
                         round <= cases[i].retries ? MIB(40) : 0, "%s", cases[i].name);
        }
    }
}
