/*
 * Adds snapshot records to the log, installs snapshots, compacts the log, and releases compacted
 * segments.
 *
 * Each snapshot or compaction record is written and synced immediately, in its own batch. The last
 * WAL_RESERVE_BYTES of each segment are reserved for such batches, so the log can be compacted even
 * when the disk is full.
 */
#include <inttypes.h>
#include <string.h>

#include "storaged/log/wal/private.h"

/*
 * Writes a snapshot or compaction record in its own batch immediately, ahead of any records that
 * are buffered for the next sync.
 */
static int wal_write_position(struct wal *wal, enum wal_record_type type, raft_index index,
                              raft_term term, struct ms_err *err)
{
    struct wal_record record = {.type = type, .position = {.index = index, .term = term}};
    struct log_state after = wal->durable;
    size_t payload_bytes;

    if (wal_state_apply(&after, &record, NULL) != MS_OK) {
        return ms_err_set(err, MS_EINVAL, 0,
                          "cannot record a snapshot or log compaction at index %" PRIu64, index);
    }
    MS_TRY(wal_ensure_space(wal, wal_record_bytes(2 * sizeof(uint64_t)), 0, err));
    payload_bytes =
        wal_put_position(wal->scratch_block + WAL_BATCH_HEADER_BYTES, type, index, term);
    MS_TRY(wal_write_batch(wal, wal_last_segment(wal), wal->scratch_block, payload_bytes, err));
    (void)pthread_mutex_lock(&wal->lock);
    wal->durable = after;
    (void)pthread_mutex_unlock(&wal->lock);
    /*
     * Also update wal->staged, the state that the log will have after the next sync. If records are
     * buffered, wal->staged includes their effects but `after` does not. In that case, copy only
     * the snapshot and compaction fields from `after`.
     */
    if (wal->payload_bytes == 0) {
        wal->staged = after;
    } else {
        wal->staged.first_index = after.first_index;
        wal->staged.compacted_term = after.compacted_term;
        wal->staged.snapshot_index = after.snapshot_index;
        wal->staged.snapshot_term = after.snapshot_term;
    }
    return MS_OK;
}

/*
 * Looks up the term at `index`, without a disk read if possible, because a read would delay
 * appends. No read is needed if the log starts and ends with the same term, because every entry
 * then has that term.
 */
static int wal_quick_term(struct wal *wal, raft_index index, raft_term *out, struct ms_err *err)
{
    const struct log_state *log = &wal->durable;

    if (index >= log->first_index && index <= log->last_index &&
        log->compacted_term == log->last_term) {
        *out = log->last_term;
        return MS_OK;
    }
    return wal_term(&wal->base, index, out, err);
}

/*
 * Sets *out to true if the log contains the entry (index, term) or starts directly after that
 * entry.
 */
static int wal_has_entry(struct wal *wal, raft_index index, raft_term term, bool *out,
                         struct ms_err *err)
{
    raft_term found_term = 0;
    int rc = wal_quick_term(wal, index, &found_term, err);

    if (rc == MS_EUNAVAILABLE || rc == MS_ECOMPACTED) {
        *out = false;
        return MS_OK;
    }
    *out = rc == MS_OK && found_term == term;
    return rc;
}

static int wal_check_snapshot(const struct wal *wal, raft_index index, struct ms_err *err)
{
    MS_TRY(wal_check_writable(wal, err));
    return log_store_check_snapshot(&wal->durable, index, err);
}

int wal_set_snapshot(struct log_store *store, raft_index index, raft_term term, struct ms_err *err)
{
    struct wal *wal = (struct wal *)store;
    bool has_entry = false;

    MS_TRY(wal_check_snapshot(wal, index, err));
    MS_TRY(wal_has_entry(wal, index, term, &has_entry, err));
    if (!has_entry) {
        return ms_err_set(err, MS_EINVAL, 0,
                          "cannot record the snapshot in the log: no matching log entry at index "
                          "%" PRIu64,
                          index);
    }
    return wal_write_position(wal, WAL_RECORD_SNAPSHOT, index, term, err);
}

/*
 * Buffers the batch that installs a snapshot, and stores the resulting log state in *after. The
 * caller must ensure that no other records are buffered.
 */
static int wal_stage_install(struct wal *wal, const struct log_store_install *install,
                             bool has_entry, struct log_state *after, struct ms_err *err)
{
    const struct wal_record record = {.type = has_entry ? WAL_RECORD_SNAPSHOT : WAL_RECORD_RESET,
                                      .position = {.index = install->index, .term = install->term}};
    uint8_t *dst = wal->batch + WAL_BATCH_HEADER_BYTES;

    *after = wal->durable;
    if (wal_state_apply(after, &record, NULL) != MS_OK) {
        return ms_err_set(err, MS_EINVAL, 0, "cannot record snapshot at index %" PRIu64,
                          install->index);
    }
    if (log_store_check_commit(install, after, err) != MS_OK) {
        return MS_EINVAL;
    }
    after->hard_state = install->hard_state;
    dst += wal_put_position(dst, record.type, install->index, install->term);
    dst += wal_put_conf(dst, install->index, install->conf, install->conf_bytes);
    dst += wal_put_hard_state(dst, &install->hard_state);
    wal->payload_bytes = (size_t)(dst - wal->batch) - WAL_BATCH_HEADER_BYTES;
    wal->contents = (struct wal_batch_contents){.conf_count = 1, .confs = {install->index}};
    return MS_OK;
}

int wal_install(struct log_store *store, const struct log_store_install *install,
                struct ms_err *err)
{
    struct wal *wal = (struct wal *)store;
    struct log_state after;
    uint64_t offset = 0;
    bool has_entry = false;
    int rc;

    MS_TRY(wal_check_snapshot(wal, install->index, err));
    MS_TRY(log_store_check_install(install, wal->payload_bytes, wal->batch_capacity, err));
    MS_TRY(wal_has_entry(wal, install->index, install->term, &has_entry, err));
    MS_TRY(wal_stage_install(wal, install, has_entry, &after, err));
    rc = wal_write_staged(wal, 0, &offset, err);
    if (rc != MS_OK) {
        wal_unstage(wal);
        return rc;
    }
    wal_publish_batch(wal, &wal->contents, offset, &after);
    wal_unstage(wal);
    wal_release_segments(wal);
    return MS_OK;
}

int wal_compact(struct log_store *store, raft_index index, struct ms_err *err)
{
    struct wal *wal = (struct wal *)store;
    raft_term term = wal->durable.snapshot_term;

    MS_TRY(wal_check_writable(wal, err));
    if (index < wal->durable.first_index) {
        return MS_OK;
    }
    MS_TRY(log_store_check_compact(&wal->durable, index, wal->contents.lowest, err));
    /*
     * Read the entry's term from the log only if `index` is below the snapshot's index, whose term
     * is already known.
     */
    if (index < wal->durable.snapshot_index) {
        MS_TRY(wal_quick_term(wal, index, &term, err));
    }
    MS_TRY(wal_write_position(wal, WAL_RECORD_COMPACT, index, term, err));
    wal_release_segments(wal);
    return MS_OK;
}

/* Returns how many of the oldest segments are fully compacted and not in use by a reader. */
static size_t wal_releasable(const struct wal *wal)
{
    raft_index first_needed = wal->durable.first_index;
    size_t count = 0;

    /*
     * A segment is fully compacted if all of its entries are below the log's first index. The next
     * segment's prev_last_index tells where this segment's entries end.
     */
    while (count + 1 < wal->segment_count &&
           wal->segments[count + 1]->prev_last_index < first_needed &&
           wal->segments[count]->pins == 0) {
        count++;
    }
    return count;
}

void wal_release_segments(struct wal *wal)
{
    struct wal_segment *released[16];
    size_t count;

    do {
        (void)pthread_mutex_lock(&wal->lock);
        count = wal_releasable(wal);
        if (count > sizeof(released) / sizeof(released[0])) {
            count = sizeof(released) / sizeof(released[0]);
        }
        if (count > 0) {
            memcpy(released, wal->segments, count * sizeof(struct wal_segment *));
            wal->segment_count -= count;
            memmove(wal->segments, wal->segments + count,
                    wal->segment_count * sizeof(struct wal_segment *));
        }
        (void)pthread_mutex_unlock(&wal->lock);
        for (size_t i = 0; i < count; i++) {
            wal_segment_free(released[i]);
        }
    } while (count > 0);
    if (wal->segment_count > 0) {
        wal_prealloc_release(wal->prealloc, wal->segments[0]->header.sequence);
    }
}
