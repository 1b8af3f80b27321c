/*
 * Validation of appended entries, shared by all log store implementations.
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
