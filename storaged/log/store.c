/*
 * Argument checks that are shared by all log store implementations.
 */
#include "storaged/log/store.h"

#include <inttypes.h>

int log_store_select_entries(const struct log_state *state, const struct log_entry **entries,
                             size_t *count, struct ms_err *err)
{
    const struct log_entry *first = *entries;
    size_t n = *count;

    for (size_t i = 1; i < n; i++) {
        if (first[i].index != first[0].index + i) {
            return ms_err_set(err, MS_EINVAL, 0,
                              "log entries are not consecutive: entry %" PRIu64
                              " follows entry %" PRIu64,
                              first[i].index, first[i - 1].index);
        }
    }
    while (n > 0 && first->index <= state->snapshot_index) {
        first++;
        n--;
    }
    if (n > 0 && (first->index < state->first_index || first->index > state->last_index + 1)) {
        return ms_err_set(err, MS_EINVAL, 0,
                          "entry %" PRIu64 " is not contiguous with the log, which holds "
                          "entries %" PRIu64 " to %" PRIu64,
                          first->index, state->first_index, state->last_index);
    }
    *entries = first;
    *count = n;
    return MS_OK;
}

int log_store_check_snapshot(const struct log_state *state, raft_index index, struct ms_err *err)
{
    if (index < state->snapshot_index) {
        return ms_err_set(err, MS_EINVAL, 0,
                          "snapshot at index %" PRIu64
                          " is older than the recorded snapshot at index %" PRIu64,
                          index, state->snapshot_index);
    }
    return MS_OK;
}

int log_store_check_install(const struct log_store_install *install, size_t staged_bytes,
                            size_t capacity_bytes, struct ms_err *err)
{
    if (staged_bytes > 0) {
        return ms_err_set(err, MS_EBUSY, 0,
                          "cannot install a snapshot while log entries are buffered for the "
                          "next sync");
    }
    if (install->conf_bytes > LOG_STORE_CONF_BYTES_MAX ||
        install->conf_bytes > capacity_bytes / 2) {
        return ms_err_set(err, MS_ERANGE, 0, "cluster configuration is too large (%zu bytes)",
                          install->conf_bytes);
    }
    return MS_OK;
}

int log_store_check_commit(const struct log_store_install *install, const struct log_state *after,
                           struct ms_err *err)
{
    if (install->hard_state.commit > after->last_index) {
        return ms_err_set(err, MS_EINVAL, 0,
                          "cannot install snapshot: commit index %" PRIu64
                          " is beyond the end of the log (snapshot index %" PRIu64 ")",
                          install->hard_state.commit, install->index);
    }
    return MS_OK;
}

int log_store_check_compact(const struct log_state *state, raft_index index,
                            raft_index staged_lowest, struct ms_err *err)
{
    if (index > state->snapshot_index || index > state->last_index ||
        (staged_lowest != 0 && staged_lowest <= index)) {
        return ms_err_set(err, MS_EINVAL, 0,
                          "cannot compact the log to index %" PRIu64 " (snapshot index %" PRIu64
                          ", last index %" PRIu64 ")",
                          index, state->snapshot_index, state->last_index);
    }
    return MS_OK;
}
