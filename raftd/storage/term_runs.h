/*
 * Run-length encoding of the terms of entries that are no longer in raftd's memory.
 *
 * The Raft core needs an entry's term immediately, so terms cannot be fetched from storaged on
 * demand. Terms change rarely, so this module stores only the index at which each run starts. A run
 * is a range of entries with the same term.
 *
 * Invariant: the runs increase in both index and term. The first run starts at the oldest known
 * index. Each run ends just before the next one, and the last run ends at last_index.
 */
#ifndef METASTORE_RAFTD_STORAGE_TERM_RUNS_H
#define METASTORE_RAFTD_STORAGE_TERM_RUNS_H

#include <stddef.h>
#include <stdint.h>

#include "common/base/types.h"
#include "common/ipc/catalog.h"

/*
 * Maximum number of terms whose first index is stored. Beyond this limit, the oldest terms are
 * dropped.
 */
#define TERM_RUNS_MAX 2048u

struct term_runs {
    struct ms_log_term_run runs[TERM_RUNS_MAX];
    size_t count; /* Number of terms stored. Always at least 1. */
    raft_index last_index;
};

/*
 * Discards all known terms, leaving a single entry with the given index and term. Every log starts
 * at index 0 with term 0.
 */
void term_runs_reset(struct term_runs *terms, raft_index index, raft_term term);

/*
 * Appends the term of the entry after last_index. The term must not be lower than the previous
 * term.
 */
void term_runs_add(struct term_runs *terms, raft_term term);

/* Returns the oldest index whose term is known. */
raft_index term_runs_first_index(const struct term_runs *terms);

/* Returns the term of the entry at index, which must be within the known range. */
raft_term term_runs_at(const struct term_runs *terms, raft_index index);

/* Discards the terms of entries before index. index must not exceed last_index. */
void term_runs_compact(struct term_runs *terms, raft_index index);

/*
 * Prepends `count` older runs, given in LOG_TERMS format. A run is a range of entries with the same
 * term. The new runs are ignored if they would leave a gap before the first known index. If they do
 * not all fit, the newest are kept. Returns MS_EPROTO if the runs are not increasing or conflict
 * with known terms.
 */
int term_runs_learn(struct term_runs *terms, const struct ms_log_term_run *older, size_t count,
                    raft_index older_last_index);

#endif
