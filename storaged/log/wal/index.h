/*
 * WAL index: derives the log state from a sequence of records, and locates entries and
 * configurations within a segment.
 *
 * This module does no I/O. The writer, startup recovery and readers all use the same functions.
 */
#ifndef METASTORE_STORAGED_LOG_WAL_INDEX_H
#define METASTORE_STORAGED_LOG_WAL_INDEX_H

#include <stddef.h>
#include <stdint.h>

#include "common/base/err.h"
#include "storaged/log/wal/format.h"
#include "storaged/log/wal/scan.h"

/* Maximum number of cluster configuration records in one WAL batch. */
#define WAL_BATCH_CONFS_MAX 16

/* Location of a batch that contains entries. */
struct wal_batch_location {
    raft_index lowest;
    uint32_t block; /* Offset of the batch in the segment, in blocks. */
};

/* Location of a WAL batch that contains a cluster configuration. */
struct wal_conf_location {
    raft_index index;
    uint32_t block;
};

/*
 * In-memory index of the batches in one segment.
 *
 * Each element of `locations` holds a batch's block number and the lowest log index in that batch
 * (`lowest`). A batch is dropped from `locations` once all its entries are overwritten, so both
 * values are strictly ascending.
 *
 * The entry at log index i is in the newest batch with `lowest` <= i.
 */
struct wal_index {
    struct wal_batch_location *locations;
    size_t location_count;
    size_t location_capacity;
    /*
     * Locations of the segment's cluster configuration records, in the order in which they were
     * written.
     */
    struct wal_conf_location *confs;
    size_t conf_count;
    size_t conf_capacity;
};

/* The log entries and cluster configurations in one WAL batch. */
struct wal_batch_contents {
    raft_index lowest; /* Lowest entry index, or 0 if the batch has no entries. */
    uint64_t entries;
    size_t conf_count;
    raft_index confs[WAL_BATCH_CONFS_MAX];
};

/*
 * Adds `count` entries, starting at log index `first`, to *contents. The new entries overwrite
 * any existing entries from `first` onward. Cluster configurations that belong to overwritten
 * entries are dropped from *contents.
 */
void wal_contents_add_entries(struct wal_batch_contents *contents, raft_index first,
                              uint64_t count);

/* Initializes `state` to that of a new, empty log. */
void wal_state_init(struct log_state *state);

/*
 * Applies one record to `state`. Returns MS_ECORRUPT if the record is inconsistent with the state.
 * A SUMMARY record must match the state exactly. The message in `err` does not include the file
 * name or offset.
 */
int wal_state_apply(struct log_state *state, const struct wal_record *record, struct ms_err *err);

/*
 * Applies all records of a batch to `state` and fills in *contents. If `state` is NULL, the records
 * are only listed. Returns MS_ECORRUPT if a record cannot be decoded or is inconsistent with
 * the state.
 */
int wal_batch_apply(const struct wal_batch *batch, struct log_state *state,
                    struct wal_batch_contents *contents, struct ms_err *err);

/*
 * Allocates space in the segment index for one more batch, so that the next wal_index_add() cannot
 * fail. Returns MS_OK or MS_ENOMEM.
 */
int wal_index_reserve(struct wal_index *segment_index, struct ms_err *err);

/*
 * Adds the batch at byte `offset` of the segment to the segment index. Call wal_index_reserve()
 * first.
 */
void wal_index_add(struct wal_index *segment_index, const struct wal_batch_contents *contents,
                   uint64_t offset);

/* Frees the index's memory and leaves the index empty. */
void wal_index_fini(struct wal_index *segment_index);

/*
 * Finds the byte offset of the batch that holds the entry at `index`. Returns false if there is no
 * such batch.
 */
bool wal_index_find(const struct wal_index *segment_index, raft_index index, uint64_t *offset);

/*
 * Finds the configuration with the highest index in [low, high], and stores its index and the
 * offset of its batch. Returns false if there is none. Configurations of overwritten entries are
 * ignored. If several have the same index, the one written last is used.
 */
bool wal_index_find_conf(const struct wal_index *segment_index, raft_index low, raft_index high,
                         raft_index *index, uint64_t *offset);

#endif
