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
