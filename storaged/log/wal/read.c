/*
 * Reads entries and configurations from the WAL.
 *
 * A reader pins the segment that it reads, which prevents the file from being renamed or recycled,
 * and opens its own descriptor. wal->lock is held only for index lookups, never during disk reads.
 */
#include "storaged/log/wal/private.h"

#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/array.h"
#include "common/os/file.h"
#include "storaged/log/wal/scan.h"

struct wal_reader {
    struct wal *wal;
    /* The segment that this reader has pinned to keep it from being recycled, or NULL. */
    struct wal_segment *segment;
    int fd;
    struct wal_window window;

    /*
     * The WAL batch that is being read. `offsets` holds the payload offsets of the entries with log
     * indexes [first, first + count).
     */
    struct wal_batch batch;
    raft_index first;
    size_t count;
    size_t *offsets;
    size_t capacity;
};

static void reader_init(struct wal_reader *reader, struct wal *wal)
{
    *reader = (struct wal_reader){.wal = wal, .fd = -1};
}

static void reader_close_segment(struct wal_reader *reader)
{
    if (reader->segment != NULL) {
        (void)pthread_mutex_lock(&reader->wal->lock);
        reader->segment->pins--;
        (void)pthread_mutex_unlock(&reader->wal->lock);
        reader->segment = NULL;
    }
    ms_file_close(reader->fd);
    reader->fd = -1;
    wal_window_fini(&reader->window);
    reader->count = 0;
}

static void reader_fini(struct wal_reader *reader)
{
    reader_close_segment(reader);
    free(reader->offsets);
}

/*
 * Opens a segment's file for this reader. The caller must already have pinned the segment, which
 * keeps the file from being recycled.
 */
static int reader_open_segment(struct wal_reader *reader, struct wal_segment *segment,
                               struct ms_err *err)
{
    int rc;

    reader->segment = segment;
    rc = wal_segment_open_read(&reader->wal->disk, segment->header.sequence, &reader->fd, err);
    if (rc == MS_ENOENT) {
        return wal_segment_error(err, MS_ECORRUPT, segment->header.sequence, 0,
                                 "the file is missing");
    }
    if (rc != MS_OK) {
        return rc;
    }
    return wal_window_init(&reader->window, reader->fd, err);
}

/* Loads the batch at `offset`. A missing batch is reported as corruption. */
static int reader_load_batch(struct wal_reader *reader, uint64_t offset, struct ms_err *err)
{
    const struct wal_header *header = &reader->segment->header;
    struct ms_err inner = {.status = MS_OK};
    int rc = wal_scan_batch(&reader->window, header, offset, &reader->batch, &inner);

    if (rc == MS_EIO) {
        /*
         * Retry without read-ahead. The failed read also covered data beyond this batch of log
         * records, so the bad sector may belong to another batch.
         */
        reader->window.chunk_bytes = WAL_BLOCK_BYTES;
        reader->window.capacity_bytes = 0;
        rc = wal_scan_batch(&reader->window, header, offset, &reader->batch, &inner);
    } else if (rc == MS_ENOENT) {
        /*
         * Read the file again, because the read buffer may have been filled before this batch of
         * log records was written.
         */
        reader->window.len_bytes = 0;
        rc = wal_scan_batch(&reader->window, header, offset, &reader->batch, &inner);
    }
    if (rc == MS_ENOENT) {
        return wal_segment_error(
            err, MS_ECORRUPT, header->sequence, offset,
            "corrupt batch of log records: invalid header or checksum mismatch");
    }
    if (rc != MS_OK) {
        return wal_segment_error(err, rc, header->sequence, offset, inner.text);
    }
    return MS_OK;
}

static int index_batch(struct wal_index *segment_index, const struct wal_batch *batch,
                       struct ms_err *err)
{
    struct wal_batch_contents contents;

    MS_TRY(wal_batch_apply(batch, NULL, &contents, err));
    MS_TRY(wal_index_reserve(segment_index, err));
    wal_index_add(segment_index, &contents, batch->offset);
    return MS_OK;
}

/* Builds the index of an older segment that startup did not read. */
static int reader_build_index(struct wal_reader *reader, struct ms_err *err)
{
    struct wal_segment *segment = reader->segment;
    struct wal_index segment_index = {0};
    struct ms_err inner = {.status = MS_OK};
    int rc = MS_OK;

    for (uint64_t offset = WAL_BATCHES_AT; offset < segment->end; offset = reader->batch.end) {
        MS_TRY_GOTO(out, reader_load_batch(reader, offset, err));
        rc = index_batch(&segment_index, &reader->batch, &inner);
        if (rc != MS_OK) {
            rc = wal_segment_error(err, rc, segment->header.sequence, offset, inner.text);
            goto out;
        }
    }
    (void)pthread_mutex_lock(&reader->wal->lock);
    if (!segment->indexed) {
        segment->index = segment_index;
        segment->indexed = true;
        segment_index = (struct wal_index){0};
    }
    (void)pthread_mutex_unlock(&reader->wal->lock);
out:
    wal_index_fini(&segment_index);
    return rc;
}

/*
 * Opens the segment that holds the entry at `index` and finds the offset of the entry's batch. The
 * caller must have checked that `index` is within the log.
 */
static int reader_locate(struct wal_reader *reader, raft_index index, uint64_t *offset,
                         struct ms_err *err)
{
    struct wal *wal = reader->wal;

    for (;;) {
        struct wal_segment *segment = NULL;
        bool indexed = false;
        bool found = false;

        (void)pthread_mutex_lock(&wal->lock);
        for (size_t i = wal->segment_count; i-- > 0;) {
            if (wal->segments[i]->lowest != 0 && wal->segments[i]->lowest <= index) {
                segment = wal->segments[i];
                break;
            }
        }
        if (segment != NULL) {
            indexed = segment->indexed;
            found = indexed && wal_index_find(&segment->index, index, offset);
            if (segment != reader->segment) {
                segment->pins++;
            }
        }
        (void)pthread_mutex_unlock(&wal->lock);

        if (segment == NULL) {
            return ms_err_set(err, MS_ECOMPACTED, 0, "entry %" PRIu64 " is compacted", index);
        }
        if (segment != reader->segment) {
            reader_close_segment(reader);
            MS_TRY(reader_open_segment(reader, segment, err));
        }
        if (found) {
            return MS_OK;
        }
        if (indexed) {
            return wal_segment_error(err, MS_ECORRUPT, segment->header.sequence, WAL_BATCHES_AT,
                                     "an expected entry is missing from the segment");
        }
        MS_TRY(reader_build_index(reader, err));
    }
}

/*
 * Records the offset of each entry within the payload of the current batch. If the batch overwrites
 * some of its own entries, only the surviving entries are recorded.
 */
static int reader_map_entries(struct wal_reader *reader, struct ms_err *err)
{
    const struct wal_batch *batch = &reader->batch;
    struct wal_record record;
    size_t offset = 0;
    size_t at = 0;
    int rc;

    reader->count = 0;
    while ((rc = wal_record_next(batch->payload, batch->payload_bytes, &offset, &record)) ==
           MS_OK) {
        if (record.type == WAL_RECORD_ENTRY) {
            raft_index index = record.entry.index;

            if (reader->count == 0 || index < reader->first ||
                index > reader->first + reader->count) {
                reader->first = index;
                reader->count = 0;
            } else {
                reader->count = index - reader->first;
            }
            if (MS_ARRAY_RESERVE(&reader->offsets, &reader->capacity, reader->count + 1) != MS_OK) {
                return ms_err_set(err, MS_ENOMEM, 0, "cannot allocate memory to read the log");
            }
            reader->offsets[reader->count++] = at;
        }
        at = offset;
    }
    if (rc != MS_ENOENT) {
        return wal_segment_error(err, MS_ECORRUPT, reader->segment->header.sequence, batch->offset,
                                 "unknown record in a batch with a valid checksum");
    }
    return MS_OK;
}

/* Reads the entry at `index`. out->data is valid until the next call. */
static int reader_get(struct wal_reader *reader, raft_index index, struct log_entry *out,
                      struct ms_err *err)
{
    struct wal_record record;
    uint64_t offset;
    size_t at;
    int rc;

    MS_TRY(reader_locate(reader, index, &offset, err));
    if (reader->count == 0 || reader->batch.offset != offset) {
        reader->count = 0;
        MS_TRY(reader_load_batch(reader, offset, err));
        MS_TRY(reader_map_entries(reader, err));
    }
    if (index < reader->first || index >= reader->first + reader->count) {
        return wal_segment_error(err, MS_ECORRUPT, reader->segment->header.sequence, offset,
                                 "an expected entry is missing from the batch");
    }
    at = reader->offsets[index - reader->first];
    rc = wal_record_next(reader->batch.payload, reader->batch.payload_bytes, &at, &record);
    assert(rc == MS_OK && record.type == WAL_RECORD_ENTRY);
    *out = record.entry;
    return rc;
}

int wal_term(struct log_store *store, raft_index index, raft_term *out, struct ms_err *err)
{
    struct wal *wal = (struct wal *)store;
    struct wal_reader reader;
    struct log_entry entry;
    struct log_state state;
    uint64_t offset;
    int rc;

    log_store_state(store, &state);
    if (index + 1 == state.first_index) {
        *out = state.compacted_term;
        return MS_OK;
    }
    if (index < state.first_index) {
        return ms_err_set(err, MS_ECOMPACTED, 0, "entry %" PRIu64 " is compacted", index);
    }
    if (index > state.last_index) {
        return ms_err_set(err, MS_EUNAVAILABLE, 0,
                          "entry %" PRIu64 " is beyond the last log index %" PRIu64, index,
                          state.last_index);
    }
    if (index == state.last_index) {
        *out = state.last_term;
        return MS_OK;
    }
    reader_init(&reader, wal);
    MS_TRY_GOTO(out, reader_locate(&reader, index, &offset, err));
    /* Read-ahead helps to index a segment, but is wasted on the steps of a binary search. */
    reader.window.chunk_bytes = WAL_BLOCK_BYTES;
    MS_TRY_GOTO(out, reader_get(&reader, index, &entry, err));
    *out = entry.term;
out:
    reader_fini(&reader);
    return rc;
}

int wal_entries(struct log_store *store, const struct log_store_range *range, log_store_visit visit,
                void *ctx, struct ms_err *err)
{
    struct wal *wal = (struct wal *)store;
    struct wal_reader reader;
    struct log_state state;
    uint64_t bytes = 0;
    int rc = MS_OK;

    log_store_state(store, &state);
    if (range->low >= range->high) {
        return MS_OK;
    }
    if (range->low < state.first_index) {
        return ms_err_set(err, MS_ECOMPACTED, 0, "entry %" PRIu64 " is compacted", range->low);
    }
    if (range->high > state.last_index + 1) {
        return ms_err_set(err, MS_EUNAVAILABLE, 0,
                          "entry %" PRIu64 " is beyond the last log index %" PRIu64,
                          range->high - 1, state.last_index);
    }
    reader_init(&reader, wal);
    for (raft_index index = range->low; index < range->high; index++) {
        struct log_entry entry;

        MS_TRY_GOTO(out, reader_get(&reader, index, &entry, err));
        bytes += entry.data_bytes;
        if (index > range->low && bytes > range->max_bytes) {
            break;
        }
        if (!visit(ctx, &entry)) {
            break;
        }
    }
out:
    reader_fini(&reader);
    return rc;
}

/* ---- configurations ------------------------------------------------------------------------ */

/*
 * Opens the newest segment that contains cluster configurations, among the segments with a sequence
 * number less than below_sequence. Marks that segment as in use (pinned), so that it is not
 * recycled. Returns MS_ENOENT if there is no such segment.
 *
 * The caller sets *high to the highest log index of interest. Entries in the opened segment are
 * obsolete if a later segment overwrote them, so this function lowers *high until it is below every
 * entry in the later segments.
 */
static int reader_open_conf_segment(struct wal_reader *reader, uint64_t below_sequence,
                                    raft_index *high, struct ms_err *err)
{
    struct wal *wal = reader->wal;
    struct wal_segment *segment = NULL;

    (void)pthread_mutex_lock(&wal->lock);
    for (size_t i = wal->segment_count; i-- > 0;) {
        const struct wal_segment *next = i + 1 < wal->segment_count ? wal->segments[i + 1] : NULL;

        if (next != NULL && next->lowest != 0 && next->lowest <= *high) {
            *high = next->lowest - 1;
        }
        if (wal->segments[i]->confs > 0 && wal->segments[i]->header.sequence < below_sequence) {
            segment = wal->segments[i];
            segment->pins++;
            break;
        }
    }
    (void)pthread_mutex_unlock(&wal->lock);
    if (segment == NULL) {
        return MS_ENOENT;
    }
    reader_close_segment(reader);
    return reader_open_segment(reader, segment, err);
}

/*
 * Finds the cluster configuration with the highest index <= `high` in the current segment. If
 * several configurations have that index, the most recently written configuration is used.
 */
static bool reader_find_conf(struct wal_reader *reader, raft_index high, uint64_t *offset,
                             raft_index *found)
{
    bool any;

    (void)pthread_mutex_lock(&reader->wal->lock);
    any = wal_index_find_conf(&reader->segment->index, reader->wal->durable.first_index - 1, high,
                              found, offset);
    (void)pthread_mutex_unlock(&reader->wal->lock);
    return any;
}

/*
 * Copies the cluster configuration with log index `index` from the current batch to `dst`. If the
 * batch has several such records, the last record is used.
 */
static int reader_copy_conf(const struct wal_reader *reader, raft_index index, uint8_t *dst,
                            size_t dst_bytes, size_t *conf_bytes, struct ms_err *err)
{
    const struct wal_batch *batch = &reader->batch;
    struct wal_record record;
    size_t offset = 0;
    int rc = MS_ENOENT;

    while (wal_record_next(batch->payload, batch->payload_bytes, &offset, &record) == MS_OK) {
        if (record.type != WAL_RECORD_CONF || record.conf.index != index) {
            continue;
        }
        if (record.conf.data_bytes > dst_bytes) {
            return ms_err_set(err, MS_ERANGE, 0,
                              "cluster configuration is too large for the buffer (%zu bytes)",
                              record.conf.data_bytes);
        }
        memcpy(dst, record.conf.data, record.conf.data_bytes);
        *conf_bytes = record.conf.data_bytes;
        rc = MS_OK;
    }
    return rc;
}

int wal_conf(struct log_store *store, raft_index index, uint8_t *dst, size_t dst_bytes,
             size_t *conf_bytes, raft_index *conf_index, struct ms_err *err)
{
    struct wal *wal = (struct wal *)store;
    uint64_t below_sequence = UINT64_MAX;
    struct wal_reader reader;
    raft_index high = index;
    raft_index best = 0;
    int rc;

    reader_init(&reader, wal);
    /*
     * Search every segment that contains a cluster configuration, not just the newest. raftd can
     * resend an old configuration, so the configuration with the highest log index is not always in
     * the newest segment.
     */
    while ((rc = reader_open_conf_segment(&reader, below_sequence, &high, err)) == MS_OK) {
        raft_index found = 0;
        uint64_t offset = 0;

        below_sequence = reader.segment->header.sequence;
        if (!reader.segment->indexed) {
            MS_TRY_GOTO(out, reader_build_index(&reader, err));
        }
        if (!reader_find_conf(&reader, high, &offset, &found) || found <= best) {
            continue;
        }
        MS_TRY_GOTO(out, reader_load_batch(&reader, offset, err));
        MS_TRY_GOTO(out, reader_copy_conf(&reader, found, dst, dst_bytes, conf_bytes, err));
        best = found;
    }
out:
    reader_fini(&reader);
    if (rc == MS_ENOENT && best != 0) {
        *conf_index = best;
        rc = MS_OK;
    }
    return rc;
}
