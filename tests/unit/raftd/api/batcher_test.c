/*
 * Runs the batcher against a model of a leader and its writers, in virtual time.
 */
#include "raftd/api/batcher.h"

#include <criterion/criterion.h>
#include <sys/param.h>

#include "tests/support/seed.h"

#define DELAY_MS    5
#define STEP_US     10
#define WRITES      2000
#define WRITERS_MAX 32

/* Either `writers` each wait for their response, or a write arrives every interval_us. */
struct load {
    size_t writers;
    uint64_t think_us; /* The time from a commit until the next write of its writer. */
    uint64_t interval_us;
    uint64_t round_us;
    size_t write_bytes;
};

struct outcome {
    size_t batches;
    uint64_t waited_us;
    uint64_t longest_wait_us;
    uint64_t elapsed_us;
};

static uint64_t arrived_us[WRITES];
static uint64_t committed_us[WRITES];

static bool is_due(struct load load, size_t number, size_t submitted, uint64_t now_us)
{
    if (load.writers == 0) {
        return now_us >= number * load.interval_us;
    }
    return number < load.writers
               ? now_us >= number * load.round_us / load.writers
               : number - load.writers < submitted &&
                     now_us >= committed_us[number - load.writers] + load.think_us;
}

static struct outcome run(struct load load)
{
    struct batcher batcher = {.delay_ms_max = DELAY_MS};
    struct outcome outcome = {0};
    size_t arrived = 0;
    size_t submitted = 0;
    size_t committed = 0;

    for (uint64_t now_us = 0; submitted < WRITES; now_us += STEP_US) {
        const struct ms_instant now = {.ns = (now_us + 1) * 1000};

        while (committed < submitted && committed_us[committed] <= now_us) {
            committed++;
        }
        while (arrived < WRITES && is_due(load, arrived, submitted, now_us)) {
            arrived_us[arrived++] = now_us;
        }
        batcher_committed(&batcher, committed, now);
        if (arrived == submitted) {
            cr_assert_eq(batcher_wait_ms(&batcher, now), -1);
        } else if (batcher_holds(&batcher,
                                 (struct batcher_facts){arrived - submitted,
                                                        (arrived - submitted) * load.write_bytes,
                                                        submitted - committed},
                                 now)) {
            cr_assert_gt(batcher_wait_ms(&batcher, now), 0);
        } else {
            batcher_submitted(&batcher, arrived - submitted, arrived, now);
            outcome.batches++;
            outcome.longest_wait_us = MAX(outcome.longest_wait_us, now_us - arrived_us[submitted]);
            for (; submitted < arrived; submitted++) {
                outcome.waited_us += now_us - arrived_us[submitted];
                committed_us[submitted] = now_us + load.round_us;
            }
        }
        outcome.elapsed_us = now_us;
    }
    return outcome;
}

Test(batcher, a_lone_writer_never_waits)
{
    for (uint64_t round_us = 100; round_us <= 8100; round_us *= 9) {
        for (uint64_t think_us = 0; think_us <= 2000; think_us += 1000) {
            const struct load load = {.writers = 1, .think_us = think_us, .round_us = round_us};

            cr_assert_eq(run(load).waited_us, 0);
        }
    }
}

Test(batcher, writers_that_wait_for_their_responses_keep_their_throughput)
{
    uint64_t random = test_seed("batcher");

    for (size_t writers = 2; writers <= WRITERS_MAX; writers += 1 + writers / 4) {
        const struct load load = {.writers = writers,
                                  .think_us = STEP_US * test_random_below(&random, 100),
                                  .round_us = 300 + STEP_US * test_random_below(&random, 300)};
        const uint64_t unbatched_us = WRITES * (load.round_us + load.think_us) / writers;
        const struct outcome outcome = run(load);

        cr_assert_leq(outcome.batches, WRITES * 6 / 10, "%zu writers", writers);
        /* Beyond one batch, some writers fill up the next batch with those of the last. */
        cr_assert_leq(outcome.elapsed_us,
                      unbatched_us * (writers <= BATCHER_COUNT_MAX ? 11 : 20) / 10, "%zu writers",
                      writers);
    }
}

Test(batcher, independent_writes_that_overlap_share_rounds_within_the_limit)
{
    for (uint64_t round_us = 1100; round_us <= 90000; round_us *= 3) {
        const struct outcome outcome =
            run((struct load){.interval_us = 1000, .round_us = round_us});

        cr_assert_lt(outcome.batches, WRITES / 3);
        cr_assert_leq(outcome.longest_wait_us, DELAY_MS * 1000);
    }
}

Test(batcher, nothing_waits_without_overlap_on_a_fast_machine_or_with_large_writes)
{
    cr_assert_eq(run((struct load){.interval_us = 3000, .round_us = 2000}).waited_us, 0);
    cr_assert_eq(run((struct load){.interval_us = 100, .round_us = 200}).waited_us, 0);
    cr_assert_eq(
        run((struct load){.interval_us = 1000, .round_us = 3000, .write_bytes = BATCHER_BYTES_MAX})
            .waited_us,
        0);
}

Test(batcher, a_write_long_after_a_burst_does_not_wait)
{
    struct batcher batcher = {.delay_ms_max = DELAY_MS, .round_ns = 2000000};
    const struct batcher_facts one = {.count = 1};

    batcher_submitted(&batcher, BATCHER_COUNT_MAX, 8, (struct ms_instant){1000000});
    cr_assert_not(batcher_holds(&batcher, one, (struct ms_instant){100000000}));
    batcher_submitted(&batcher, BATCHER_COUNT_MAX, 16, (struct ms_instant){100000000});
    cr_assert(batcher_holds(&batcher, one, (struct ms_instant){103000000}));
    batcher_reset(&batcher);
    cr_assert_eq(batcher_wait_ms(&batcher, (struct ms_instant){103000000}), -1);
}
