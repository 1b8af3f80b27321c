/*
 * Writes batches to the last segment, starts new segments, and maintains the segment table.
 */
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/array.h"
#include "storaged/log/wal/private.h"

void wal_unstage(struct wal *wal)
{
    wal->payload_bytes = 0;
    memset(&wal->contents, 0, sizeof(wal->contents));
    /* Only this thread modifies wal->durable, so reading it needs no lock. */
    wal->staged = wal->durable;
}

struct wal_segment *wal_last_segment(const struct wal *wal)
{
    return wal->segment_count > 0 ? wal->segments[wal->segment_count - 1] : NULL;
}

void wal_segment_free(struct wal_segment *segment)
{
    if (segment != NULL) {
        wal_index_fini(&segment->index);
        free(segment);
    }
}

int wal_segments_push(struct wal *wal, struct wal_segment *segment, struct ms_err *err)
{
    if (MS_ARRAY_RESERVE(&wal->segments, &wal->segment_capacity, wal->segment_count + 1) != MS_OK) {
        return ms_err_set(err, MS_ENOMEM, 0, "cannot allocate memory for the WAL segment table");
    }
    wal->segments[wal->segment_count++] = segment;
    return MS_OK;
}

/* Records a disk failure. The WAL never writes again after a failure. */
static int wal_set_failed(struct wal *wal, int rc)
{
    wal->write_status = rc == MS_OK ? MS_OK : MS_EIO;
    return wal->write_status;
}

int wal_check_writable(const struct wal *wal, struct ms_err *err)
{
    if (wal->write_status != MS_OK) {
        return ms_err_set(err, wal->write_status, 0,
                          wal->write_status == MS_EAGAIN
                              ? "the log is open in read-only mode"
                              : "cannot write to the log: an earlier write failed");
    }
    return MS_OK;
}

int wal_write_batch(struct wal *wal, struct wal_segment *segment, uint8_t *batch,
                    size_t payload_bytes, struct ms_err *err)
{
    size_t total = wal_batch_finish(batch, payload_bytes, &segment->header, wal->next_number);
    char name[WAL_NAME_BYTES];
    int rc;

    wal_segment_name(segment->header.sequence, name);
    rc = disk_io_write_durably(wal->disk.io, wal->write_fd, wal->disk.mode, batch, total,
                               (off_t)segment->end, name, err);
    if (rc != MS_OK) {
        return wal_set_failed(wal, rc);
    }
    wal->next_number++;
    wal->stats.syncs++;
    wal->stats.written_bytes += total;
    (void)pthread_mutex_lock(&wal->lock);
    segment->end += total;
    (void)pthread_mutex_unlock(&wal->lock);
    return MS_OK;
}

/*
 * Starts a new segment and writes its summary record. Returns MS_EAGAIN if no preallocated
 * segment is ready.
 */
static int wal_begin_segment(struct wal *wal, struct ms_err *err)
{
    const struct wal_segment *previous = wal_last_segment(wal);
    struct wal_segment_summary summary = {.state = wal->durable};
    struct wal_segment *segment;
    int fd = -1;
    int rc;

    if (previous != NULL) {
        summary.previous_sequence = previous->header.sequence;
        summary.previous_end = previous->end;
        summary.previous_lowest = previous->lowest;
        summary.previous_confs = previous->confs;
    }
    segment = calloc(1, sizeof(*segment));
    if (segment == NULL) {
        return ms_err_set(err, MS_ENOMEM, 0, "cannot allocate memory for a WAL segment");
    }
    rc = wal_prealloc_take(wal->prealloc, &segment->header);
    if (rc != MS_OK) {
        free(segment);
        return ms_err_set(err, rc, 0, "no preallocated WAL segment is available");
    }
    /*
     * From here on, any failure permanently stops all writes to the WAL. A retry is impossible,
     * because the new segment cannot be handed back to the preallocation thread that supplied it.
     */
    rc = wal_segment_open_write(&wal->disk, segment->header.sequence, &fd, err);
    if (rc != MS_OK) {
        free(segment);
        return wal_set_failed(wal, rc);
    }
    segment->end = WAL_SUMMARY_AT;
    segment->prev_last_index = wal->durable.last_index;
    segment->indexed = true;
    (void)pthread_mutex_lock(&wal->lock);
    rc = wal_segments_push(wal, segment, err);
    (void)pthread_mutex_unlock(&wal->lock);
    if (rc != MS_OK) {
        (void)close(fd);
        wal_segment_free(segment);
        return wal_set_failed(wal, rc);
    }
    if (wal->write_fd >= 0) {
        /* Errors from close() are irrelevant, because every batch in the file has been synced. */
        (void)close(wal->write_fd);
    }
    wal->write_fd = fd;
    return wal_write_batch(wal, segment, wal->scratch_block,
                           wal_put_summary(wal->scratch_block + WAL_BATCH_HEADER_BYTES, &summary),
                           err);
}

int wal_ensure_space(struct wal *wal, size_t payload_bytes, size_t reserve_bytes,
                     struct ms_err *err)
{
    uint64_t needed = wal_round_to_blocks(WAL_BATCH_HEADER_BYTES + payload_bytes) + reserve_bytes;
    const struct wal_segment *segment = wal_last_segment(wal);

    /*
     * Segments preallocated before wal_grow() was called may be too small for the batch. The loop
     * skips such segments and leaves them empty.
     */
    while (segment == NULL || segment->end + needed > segment->header.size_bytes) {
        MS_TRY(wal_begin_segment(wal, err));
        segment = wal_last_segment(wal);
    }
    return MS_OK;
}

void wal_publish_batch(struct wal *wal, const struct wal_batch_contents *contents, uint64_t offset,
                       const struct log_state *after)
{
    struct wal_segment *segment = wal_last_segment(wal);

    (void)pthread_mutex_lock(&wal->lock);
    wal_index_add(&segment->index, contents, offset);
    if (contents->lowest != 0 && (segment->lowest == 0 || contents->lowest < segment->lowest)) {
        segment->lowest = contents->lowest;
    }
    segment->confs += contents->conf_count;
    wal->durable = *after;
    (void)pthread_mutex_unlock(&wal->lock);
}

int wal_write_staged(struct wal *wal, size_t reserve_bytes, uint64_t *offset, struct ms_err *err)
{
    struct wal_segment *segment;
    int rc;

    MS_TRY(wal_ensure_space(wal, wal->payload_bytes, reserve_bytes, err));
    segment = wal_last_segment(wal);
    /*
     * Reserve memory in the segment's index before writing the batch. Once the batch is durable,
     * adding it to the index must not fail.
     */
    (void)pthread_mutex_lock(&wal->lock);
    rc = wal_index_reserve(&segment->index, err);
    (void)pthread_mutex_unlock(&wal->lock);
    if (rc != MS_OK) {
        return rc;
    }
    *offset = segment->end;
    return wal_write_batch(wal, segment, wal->batch, wal->payload_bytes, err);
}
