#include "raftd/api/batcher.h"

#include <sys/param.h>

#include "common/base/clock.h"

/* A proposal waits for at most this many rounds. */
#define DELAY_ROUNDS 4u

/* A new measurement of a round has a weight of 1/ROUND_SAMPLES. */
#define ROUND_SAMPLES 8u

/* Returns the end of a wait that begins now. That is `now` if waiting is not worthwhile. */
static struct ms_instant due_from(const struct batcher *batcher, struct ms_instant now)
{
    const uint64_t delay_ns =
        MIN(DELAY_ROUNDS * batcher->round_ns, batcher->delay_ms_max * MS_CLOCK_NS_PER_MS);

    /* The event loop has no shorter timers. After a pause, the earlier writers may be gone. */
    if (delay_ns >= MS_CLOCK_NS_PER_MS &&
        now.ns < batcher->submitted_at.ns + batcher->round_ns + 2 * delay_ns) {
        now.ns += delay_ns;
    }
    return now;
}

bool batcher_holds(struct batcher *batcher, struct batcher_facts facts, struct ms_instant now)
{
    const struct ms_instant due = batcher->due.ns != 0 ? batcher->due : due_from(batcher, now);
    bool holds;

    batcher->wanted = MAX(batcher->wanted, facts.count + facts.uncommitted);
    holds = facts.count < MIN(batcher->wanted, BATCHER_COUNT_MAX) &&
            facts.bytes < BATCHER_BYTES_MAX && now.ns < due.ns;
    batcher->due.ns = holds ? due.ns : 0;
    return holds;
}

void batcher_submitted(struct batcher *batcher, size_t count, raft_index last_index,
                       struct ms_instant now)
{
    batcher->wanted = count;
    batcher->submitted_at = now;
    if (batcher->timed_index == 0) {
        batcher->timed_index = last_index;
        batcher->timed_at = now;
    }
}

void batcher_committed(struct batcher *batcher, raft_index commit, struct ms_instant now)
{
    if (batcher->timed_index != 0 && commit >= batcher->timed_index) {
        const uint64_t round_ns = ms_clock_elapsed_ns(batcher->timed_at, now);

        batcher->timed_index = 0;
        batcher->round_ns = (batcher->round_ns * (ROUND_SAMPLES - 1) + round_ns) / ROUND_SAMPLES;
    }
}

void batcher_reset(struct batcher *batcher)
{
    *batcher = (struct batcher){.delay_ms_max = batcher->delay_ms_max};
}

int batcher_wait_ms(const struct batcher *batcher, struct ms_instant now)
{
    return batcher->due.ns == 0 ? -1 : ms_clock_wait_ms(now, batcher->due);
}
