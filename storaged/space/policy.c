#include "storaged/space/policy.h"

#include <sys/param.h>

bool space_snapshot_is_stale(uint64_t snapshot_bytes, uint64_t state_bytes)
{
    return snapshot_bytes > state_bytes * SPACE_SHRUNK_FACTOR + SPACE_CATCH_UP_BYTES;
}

uint64_t space_log_growth_max(uint64_t wanted_bytes, uint64_t available_bytes)
{
    return MIN(MAX(wanted_bytes, SPACE_LOG_BYTES), MAX(available_bytes / 2, SPACE_LOG_BYTES_MIN));
}

uint64_t space_catch_up_bytes(const struct space_input *input, uint64_t state_bytes)
{
    return MIN(MAX(state_bytes / SPACE_CATCH_UP_SHARE, SPACE_CATCH_UP_BYTES),
               input->log.bytes_max / 2);
}

uint64_t space_history_bytes_max(const struct space_input *input)
{
    uint64_t bytes = input->config->history_max_bytes;

    if (input->config->history == 0) {
        return UINT64_MAX;
    }
    if (bytes == 0) {
        bytes = MIN(MAX(input->engine.limit_bytes / SPACE_HISTORY_SHARE, SPACE_HISTORY_BYTES_MIN),
                    SPACE_HISTORY_BYTES);
    }
    return input->is_standby ? bytes + bytes / 2 : bytes;
}

uint64_t space_history_bytes_available(const struct space_input *input, uint64_t disk_bytes,
                                       uint64_t dead_bytes)
{
    const uint64_t excess = space_sub(space_sub(input->engine.used_bytes, dead_bytes),
                                      engine_nearly_full_bytes(input->engine.limit_bytes));
    uint64_t available = disk_bytes;

    /*
     * The engine is `excess` bytes over its nearly-full threshold, so shrink the history by that
     * amount. Skip this while an earlier compaction is still removing history, because `excess`
     * includes the bytes that it is about to free.
     */
    if (excess > 0 && space_physical_compaction_done(input)) {
        available = MIN(available, space_sub(input->history_bytes, excess));
    }
    return MIN(space_history_bytes_max(input), MAX(available, SPACE_HISTORY_BYTES_MIN));
}
