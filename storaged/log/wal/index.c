/*
 * Implements the rules by which WAL records change the log state, and the in-memory index of each
 * segment.
 */
#include "storaged/log/wal/index.h"

#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/array.h"

void wal_state_init(struct log_state *state)
{
    *state = (struct log_state){.first_index = 1};
}

static int apply_entry(struct log_state *state, const struct log_entry *entry, struct ms_err *err)
{
    if (entry->index < state->first_index || entry->index > state->last_index + 1) {
        return ms_err_set(err, MS_ECORRUPT, 0,
                          "entry %" PRIu64 " is not contiguous with the log, which holds "
                          "entries %" PRIu64 " to %" PRIu64,
                          entry->index, state->first_index, state->last_index);
    }
    state->truncations += entry->index <= state->last_index;
    state->last_index = entry->index;
    state->last_term = entry->term;
    return MS_OK;
}

static int verify_summary(const struct log_state *state, const struct log_state *recorded,
                          struct ms_err *err)
{
    /* Compare field by field. memcmp() would break if the struct ever gained padding. */
    if (state->hard_state.term != recorded->hard_state.term ||
        state->hard_state.vote != recorded->hard_state.vote ||
        state->hard_state.commit != recorded->hard_state.commit ||
        state->first_index != recorded->first_index || state->last_index != recorded->last_index ||
        state->last_term != recorded->last_term ||
        state->compacted_term != recorded->compacted_term ||
        state->snapshot_index != recorded->snapshot_index ||
        state->snapshot_term != recorded->snapshot_term) {
        return ms_err_set(err, MS_ECORRUPT, 0,
                          "checkpoint record (last index %" PRIu64 ") does not match the "
                          "previous segment (last index %" PRIu64 ")",
                          recorded->last_index, state->last_index);
    }
    return MS_OK;
}

int wal_state_apply(struct log_state *state, const struct wal_record *record, struct ms_err *err)
{
    switch (record->type) {
    case WAL_RECORD_SUMMARY:
        return verify_summary(state, &record->summary.state, err);
    case WAL_RECORD_ENTRY:
        return apply_entry(state, &record->entry, err);
    case WAL_RECORD_HARD_STATE:
        state->hard_state = record->hard_state;
        return MS_OK;
    case WAL_RECORD_CONF:
        return MS_OK;
    case WAL_RECORD_SNAPSHOT:
        if (record->position.index < state->snapshot_index ||
            record->position.index > state->last_index) {
            break;
        }
        state->snapshot_index = record->position.index;
        state->snapshot_term = record->position.term;
        return MS_OK;
    case WAL_RECORD_COMPACT:
        if (record->position.index < state->first_index ||
            record->position.index > state->last_index) {
            break;
        }
        state->first_index = record->position.index + 1;
        state->compacted_term = record->position.term;
        return MS_OK;
    case WAL_RECORD_RESET:
        /* Reject the index UINT64_MAX, because the new first_index (index + 1) would overflow. */
        if (record->position.index < state->snapshot_index ||
            record->position.index == UINT64_MAX) {
            break;
        }
        state->truncations++;
        state->first_index = record->position.index + 1;
        state->last_index = record->position.index;
        state->last_term = record->position.term;
        state->compacted_term = record->position.term;
        state->snapshot_index = record->position.index;
        state->snapshot_term = record->position.term;
        return MS_OK;
    }
    return ms_err_set(err, MS_ECORRUPT, 0,
                      "record of type %d at index %" PRIu64 " is inconsistent with the log, "
                      "which holds entries %" PRIu64 " to %" PRIu64,
                      (int)record->type, record->position.index, state->first_index,
                      state->last_index);
}

void wal_contents_add_entries(struct wal_batch_contents *contents, raft_index first, uint64_t count)
{
    size_t kept = 0;

    contents->entries += count;
    if (contents->lowest == 0 || first < contents->lowest) {
        contents->lowest = first;
    }
    for (size_t i = 0; i < contents->conf_count; i++) {
        if (contents->confs[i] < first) {
            contents->confs[kept++] = contents->confs[i];
        }
    }
    contents->conf_count = kept;
}

int wal_batch_apply(const struct wal_batch *batch, struct log_state *state,
                    struct wal_batch_contents *contents, struct ms_err *err)
{
    struct wal_record record;
    size_t offset = 0;
    int rc;

    memset(contents, 0, sizeof(*contents));
    while ((rc = wal_record_next(batch->payload, batch->payload_bytes, &offset, &record)) ==
           MS_OK) {
        if (state != NULL) {
            MS_TRY(wal_state_apply(state, &record, err));
        }
        if (record.type == WAL_RECORD_ENTRY) {
            wal_contents_add_entries(contents, record.entry.index, 1);
        } else if (record.type == WAL_RECORD_CONF) {
            if (contents->conf_count == WAL_BATCH_CONFS_MAX) {
                return ms_err_set(err, MS_ECORRUPT, 0,
                                  "a WAL batch has too many cluster configuration records");
            }
            contents->confs[contents->conf_count++] = record.conf.index;
        }
    }
    if (rc != MS_ENOENT) {
        return ms_err_set(err, MS_ECORRUPT, 0, "unknown record in a batch with a valid checksum");
    }
    return MS_OK;
}

int wal_index_reserve(struct wal_index *segment_index, struct ms_err *err)
{
    if (MS_ARRAY_RESERVE(&segment_index->locations, &segment_index->location_capacity,
                         segment_index->location_count + 1) != MS_OK ||
        MS_ARRAY_RESERVE(&segment_index->confs, &segment_index->conf_capacity,
                         segment_index->conf_count + WAL_BATCH_CONFS_MAX) != MS_OK) {
        return ms_err_set(err, MS_ENOMEM, 0, "cannot allocate memory for a WAL segment index");
    }
    return MS_OK;
}

void wal_index_add(struct wal_index *segment_index, const struct wal_batch_contents *contents,
                   uint64_t offset)
{
    uint32_t block = (uint32_t)(offset / WAL_BLOCK_BYTES);

    if (contents->lowest != 0) {
        while (segment_index->location_count > 0 &&
               segment_index->locations[segment_index->location_count - 1].lowest >=
                   contents->lowest) {
            segment_index->location_count--;
        }
        assert(segment_index->location_count < segment_index->location_capacity);
        segment_index->locations[segment_index->location_count++] =
            (struct wal_batch_location){.lowest = contents->lowest, .block = block};
    }
    assert(segment_index->conf_count + contents->conf_count <= segment_index->conf_capacity);
    for (size_t i = 0; i < contents->conf_count; i++) {
        segment_index->confs[segment_index->conf_count++] =
            (struct wal_conf_location){.index = contents->confs[i], .block = block};
    }
}

void wal_index_fini(struct wal_index *segment_index)
{
    free(segment_index->locations);
    free(segment_index->confs);
    memset(segment_index, 0, sizeof(*segment_index));
}

bool wal_index_find(const struct wal_index *segment_index, raft_index index, uint64_t *offset)
{
    size_t low = 0;
    size_t high = segment_index->location_count;

    while (low < high) {
        size_t middle = low + (high - low) / 2;

        if (segment_index->locations[middle].lowest <= index) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    if (low == 0) {
        return false;
    }
    *offset = (uint64_t)segment_index->locations[low - 1].block * WAL_BLOCK_BYTES;
    return true;
}

/*
 * Returns the lowest entry index in the batches that start after block number `block` of the
 * segment. Returns UINT64_MAX if those batches have no entries.
 */
static raft_index lowest_after(const struct wal_index *directory, uint32_t block)
{
    size_t low = 0;
    size_t high = directory->location_count;

    while (low < high) {
        size_t middle = low + (high - low) / 2;

        if (directory->locations[middle].block <= block) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    /*
     * `locations` omits batches whose entries were all overwritten. Such a batch cannot lower the
     * result, because the later batch that overwrote it starts at the same or a lower log index.
     */
    return low < directory->location_count ? directory->locations[low].lowest : UINT64_MAX;
}

bool wal_index_find_conf(const struct wal_index *segment_index, raft_index low, raft_index high,
                         raft_index *index, uint64_t *offset)
{
    bool any = false;

    for (size_t i = 0; i < segment_index->conf_count; i++) {
        const struct wal_conf_location *location = &segment_index->confs[i];

        if (location->index >= low && location->index <= high &&
            (!any || location->index >= *index) &&
            lowest_after(segment_index, location->block) > location->index) {
            *index = location->index;
            *offset = (uint64_t)location->block * WAL_BLOCK_BYTES;
            any = true;
        }
    }
    return any;
}
