/*
 * Records the times at which log indexes were applied. Only samples are kept, and the gaps between
 * samples grow exponentially with their age.
 */
#include "storaged/state_machine/apply_times.h"

#include <stddef.h>
#include <sys/param.h>

#include "common/base/clock.h"

#define SAMPLES ((size_t)APPLY_TIMES_LEVELS * APPLY_TIMES_LEVEL_SAMPLES)

void apply_times_set_term(struct apply_times *apply_times, raft_term term)
{
    if (apply_times->term != term) {
        for (size_t i = 0; i < SAMPLES; i++) {
            apply_times->samples[i].applied = 0;
        }
        apply_times->term = term;
    }
}

/*
 * Returns the sample slot to overwrite next. The slots are divided into levels. Level 0 receives
 * half of all new samples, level 1 a quarter, and so on. Higher levels are overwritten more slowly,
 * so they reach further back in time.
 */
static struct apply_times_sample *next_sample(struct apply_times *apply_times)
{
    uint64_t number = apply_times->record_count++;
    size_t level = 0;

    while (number % 2 == 0 && level + 1 < APPLY_TIMES_LEVELS) {
        number /= 2;
        level++;
    }
    return &apply_times->samples[level * APPLY_TIMES_LEVEL_SAMPLES +
                                 number / 2 % APPLY_TIMES_LEVEL_SAMPLES];
}

void apply_times_record(struct apply_times *apply_times, raft_index applied, struct ms_instant now)
{
    const uint64_t now_ms = now.ns / MS_CLOCK_NS_PER_MS;
    const uint64_t gap_ms = now_ms - atomic_exchange(&apply_times->last_recorded_ms, now_ms);
    struct apply_times_sample *sample = next_sample(apply_times);

    apply_times->clock_ms += gap_ms < APPLY_TIMES_GAP_MAX_MS ? gap_ms : APPLY_TIMES_GAP_MAX_MS;
    /*
     * Write the sample's time before its log index. If storaged is killed between the two writes,
     * the sample pairs the old index with the new time. That is harmless, because the old index had
     * indeed been applied by that time.
     */
    sample->clock_ms = apply_times->clock_ms;
    sample->applied = applied;
}

/* Fibonacci hashing, because clients often choose consecutive IDs. */
static size_t slot_of(uint64_t lease)
{
    return (lease * UINT64_C(0x9e3779b97f4a7c15)) >> (64 - APPLY_TIMES_RENEWAL_BITS);
}

void apply_times_record_renewal(struct apply_times *apply_times, uint64_t lease)
{
    apply_times->renewed_ms[slot_of(lease)] = apply_times->clock_ms + APPLY_TIMES_GAP_MAX_MS;
}

uint64_t apply_times_age_ms(const struct apply_times *apply_times, uint64_t lease, raft_index index)
{
    const uint64_t renewed_ms = apply_times->renewed_ms[slot_of(lease)];
    uint64_t since_ms = apply_times->clock_ms;

    for (size_t i = 0; i < SAMPLES; i++) {
        const struct apply_times_sample *sample = &apply_times->samples[i];

        if (sample->applied >= index && sample->clock_ms < since_ms) {
            since_ms = sample->clock_ms;
        }
    }
    return apply_times->clock_ms - MIN(MAX(since_ms, renewed_ms), apply_times->clock_ms);
}
