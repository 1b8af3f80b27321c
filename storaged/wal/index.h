/*
 * wal_index: what the records of a log amount to, and where in a segment they stand.
 *
 * Pure bookkeeping, used the same way when records are written, when a start reads them back and
 * when a reader looks for one.
 */
#ifndef METASTORE_STORAGED_WAL_INDEX_H
#define METASTORE_STORAGED_WAL_INDEX_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/err.h"
#include "storaged/wal/format.h"
#include "storaged/wal/scan.h"

/* Configurations that one batch may hold. */
#define WAL_BATCH_CONFS_MAX 16

/* A batch with entries. */
struct wal_batch_location {
    raft_index lowest;
    uint32_t block; /* where it starts, in blocks */
};

/* A batch with a configuration. */
struct wal_conf_location {
    raft_index index;
    uint32_t block;
};

/*
 * Where the batches of one segment are. places ascend strictly both in lowest and in block: a batch
 * that later ones in the segment replace whole is left out. So the entry at index, if it is this
 * segment's to answer, is in the last place whose lowest is not above it.
 */
struct wal_index {
    struct wal_batch_location *locations;
    size_t location_count;
    size_t location_capacity;
    struct wal_conf_location *confs; /* in the order of the log */
    size_t conf_count;
    size_t conf_capacity;
};

/* What one batch adds. */
struct wal_summary {
    raft_index lowest; /* of its entries; 0: has none */
    uint64_t entries;
    size_t conf_count;
    raft_index confs[WAL_BATCH_CONFS_MAX];
};

/*
 * Counts count entries from index first on into the summary. Configurations before them in the
 * batch that are for entries from there on are of a log that these replace: they are forgotten.
 */
void wal_summary_add_entries(struct wal_summary *summary, raft_index first, uint64_t count);

/* The state of a log that never had anything in it. */
void wal_state_init(struct log_state *state);

/*
 * Takes one record into the state. MS_ECORRUPT: it cannot follow what the state says (err names the
 * numbers, not the place). An OPENING must repeat the state exactly.
 */
int wal_state_apply(struct log_state *state, const struct wal_record *record, struct ms_err *err);

/*
 * Takes all records of a batch into the state (NULL: they are not checked against one) and sums the
 * batch up. MS_ECORRUPT as above, or a record that cannot be decoded.
 */
int wal_batch_apply(const struct wal_batch *batch, struct log_state *state,
                   struct wal_summary *summary, struct ms_err *err);

/* Makes room for one more batch, so that the add that follows cannot fail. */
int wal_index_reserve(struct wal_index *segment_index, struct ms_err *err);
void wal_index_add(struct wal_index *segment_index, const struct wal_summary *summary,
                       uint64_t offset);
void wal_index_fini(struct wal_index *segment_index);

/* The offset of the batch that holds index. False: none does. */
bool wal_index_find(const struct wal_index *segment_index, raft_index index, uint64_t *offset);

/*
 * The configuration that counts among those for indices in [low, high]: of the highest index, the
 * last one, unless entries that were written later replace that index. False: none.
 */
bool wal_index_find_conf(const struct wal_index *segment_index, raft_index low, raft_index high,
                             raft_index *index, uint64_t *offset);

#endif
