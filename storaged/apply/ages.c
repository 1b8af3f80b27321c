/*
 * ages: marks that lie the further apart the older they are.
 */
#include "storaged/apply/ages.h"

#include <stddef.h>

#include "common/clock.h"

#define SAMPLES ((size_t)AGES_LEVELS * AGES_LEVEL_MARKS)

void ages_lead(struct ages *ages, raft_term term)
{
    if (ages->term != term) {
        for (size_t i = 0; i < SAMPLES; i++) {
            ages->samples[i].applied = 0;
        }
        ages->term = term;
    }
}

/* Every second note goes to the first level, every second of the rest to the next, and so on. */
static struct ages_mark *next_sample(struct ages *ages)
{
    uint64_t number = ages->record_count++;
    size_t level = 0;

    while (number % 2 == 0 && level + 1 < AGES_LEVELS) {
        number /= 2;
        level++;
    }
    return &ages->samples[level * AGES_LEVEL_MARKS + number / 2 % AGES_LEVEL_MARKS];
}

void ages_note(struct ages *ages, raft_index applied, struct ms_instant now)
{
    const uint64_t now_ms = now.ns / MS_CLOCK_NS_PER_MS;
    const uint64_t gap_ms = now_ms - atomic_exchange(&ages->last_recorded_ms, now_ms);
    struct ages_mark *sample = next_sample(ages);

    ages->clock_ms += gap_ms < AGES_GAP_MS ? gap_ms : AGES_GAP_MS;
    sample->clock_ms = ages->clock_ms; /* first: the older index is true of the later time, too */
    sample->applied = applied;
}

uint64_t ages_of_ms(const struct ages *ages, raft_index index)
{
    uint64_t since_ms = ages->clock_ms;

    for (size_t i = 0; i < SAMPLES; i++) {
        const struct ages_mark *sample = &ages->samples[i];

        if (sample->applied >= index && sample->clock_ms < since_ms) {
            since_ms = sample->clock_ms;
        }
    }
    return ages->clock_ms - since_ms;
}
