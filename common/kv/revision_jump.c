#include "common/kv/revision_jump.h"

/* A plausible reading is small enough to be multiplied. */
#define CLOCK_MS_END (UINT64_C(1) << 48)

uint64_t ms_revision_clock_ms(uint64_t wall_ms)
{
    return wall_ms > MS_REVISION_CLOCK_EPOCH_MS ? wall_ms - MS_REVISION_CLOCK_EPOCH_MS : 0;
}

uint64_t ms_revision_by_clock(uint64_t clock_ms, uint64_t highest)
{
    if (clock_ms < MS_REVISION_CLOCK_MS_MIN || clock_ms >= CLOCK_MS_END) {
        return 0;
    }
    return clock_ms *
           (highest < MS_REVISION_LONG ? MS_REVISION_CLOCK_PER_MS : MS_REVISION_CLOCK_LONG_PER_MS);
}

uint64_t ms_revision_jump(uint64_t clock_ms, uint64_t highest)
{
    const uint64_t by_clock = ms_revision_by_clock(clock_ms, highest);
    /* The offset makes two jumps from the same revision end at different revisions. */
    const uint64_t offset = highest < MS_REVISION_LONG ? by_clock % MS_REVISION_JUMP_MARGIN : 0;

    return by_clock > highest ? by_clock : highest + MS_REVISION_JUMP_MARGIN + offset;
}
