/*
 * The WAL's implementation of the log store interface: opening the log, buffering records, and
 * syncing them to disk.
 */
#include "storaged/log/wal/wal.h"

#include <assert.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/os/file.h"
#include "storaged/log/wal/private.h"

#define WAL_DEFAULT_SEGMENT_BYTES (UINT64_C(4) << 20)
#define WAL_REQUESTS_PER_SEGMENT  4

/*
 * Upper limit on the segment size that wal_grow() may choose. A segment of this size holds the
 * largest possible entry.
 */
#define WAL_GROWN_BYTES_MAX (UINT64_C(128) << 20)

uint64_t wal_segment_bytes_for(uint64_t max_request_bytes)
{
    uint64_t bytes = WAL_DEFAULT_SEGMENT_BYTES;

    while (bytes < WAL_SEGMENT_BYTES_MAX && bytes / WAL_REQUESTS_PER_SEGMENT < max_request_bytes) {
        bytes *= 2;
    }
    return bytes;
}

/* Returns the largest batch payload that fits into an empty segment of segment_bytes. */
static size_t wal_payload_max(uint64_t segment_bytes)
{
    return segment_bytes - WAL_BATCHES_AT - WAL_RESERVE_BYTES - WAL_BATCH_HEADER_BYTES;
}

/* ---- writing ------------------------------------------------------------------------------- */

static int wal_sync(struct log_store *store, struct ms_err *err)
{
    struct wal *wal = (struct wal *)store;
    uint64_t offset = 0;

    MS_TRY(wal_check_writable(wal, err));
    if (wal->payload_bytes == 0) {
        return MS_OK;
    }
    MS_TRY(wal_write_staged(wal, WAL_RESERVE_BYTES, &offset, err));
    wal->stats.entries += wal->contents.entries;
    wal_publish_batch(wal, &wal->contents, offset, &wal->staged);
    wal_unstage(wal);
    return MS_OK;
}

/* ---- staging ------------------------------------------------------------------------------- */

/*
 * Enlarges the batch buffer and future segments so that a payload of size `bytes` fits. This is
 * needed when the leader allows larger requests than this node does.
 */
static int wal_grow(struct wal *wal, size_t bytes, struct ms_err *err)
{
    uint64_t segment_bytes = wal->disk.segment_bytes;
    void *batch = NULL;

    while (wal_payload_max(segment_bytes) < bytes && segment_bytes < WAL_GROWN_BYTES_MAX) {
        segment_bytes *= 2;
    }
    if (wal_payload_max(segment_bytes) < bytes) {
        return ms_err_set(err, MS_ERANGE, 0,
                          "a batch of %zu bytes does not fit into a WAL segment of %" PRIu64
                          " bytes",
                          bytes, segment_bytes);
    }
    if (posix_memalign(&batch, WAL_BLOCK_BYTES, segment_bytes) != 0) {
        return ms_err_set(err, MS_ENOMEM, 0, "cannot allocate memory for a WAL batch of %zu bytes",
                          bytes);
    }
    free(wal->batch);
    wal->batch = batch;
    wal->batch_capacity = wal_payload_max(segment_bytes);
    wal->disk.segment_bytes = segment_bytes;
    wal_prealloc_resize(wal->prealloc, segment_bytes);
    return MS_OK;
}

static int wal_ensure_batch_capacity(struct wal *wal, size_t bytes, struct ms_err *err)
{
    if (wal->payload_bytes > 0 && bytes > wal->batch_capacity - wal->payload_bytes) {
        return ms_err_set(err, MS_EAGAIN, 0, "the WAL's write batch is full");
    }
    return bytes > wal->batch_capacity ? wal_grow(wal, bytes, err) : MS_OK;
}

static int wal_append(struct log_store *store, const struct log_entry *entries, size_t count,
                      const struct ms_hard_state *hard_state, struct ms_err *err)
{
    struct wal *wal = (struct wal *)store;
    size_t bytes = hard_state != NULL ? wal_record_bytes(sizeof(*hard_state)) : 0;
    uint8_t *dst;

    MS_TRY(wal_check_writable(wal, err));
    MS_TRY(log_store_select_entries(&wal->staged, &entries, &count, err));
    for (size_t i = 0; i < count; i++) {
        bytes += wal_record_bytes(WAL_ENTRY_BYTES + entries[i].data_bytes);
    }
    MS_TRY(wal_ensure_batch_capacity(wal, bytes, err));
    dst = wal->batch + WAL_BATCH_HEADER_BYTES + wal->payload_bytes;
    for (size_t i = 0; i < count; i++) {
        dst += wal_put_entry(dst, &entries[i]);
    }
    if (hard_state != NULL) {
        (void)wal_put_hard_state(dst, hard_state);
        wal->staged.hard_state = *hard_state;
    }
    wal->payload_bytes += bytes;
    if (count > 0) {
        wal->staged.truncations += entries[0].index <= wal->staged.last_index;
        wal->staged.last_index = entries[count - 1].index;
        wal->staged.last_term = entries[count - 1].term;
        wal_contents_add_entries(&wal->contents, entries[0].index, count);
    }
    return MS_OK;
}

static int wal_put_conf_record(struct log_store *store, raft_index index, const uint8_t *conf,
                               size_t conf_bytes, struct ms_err *err)
{
    struct wal *wal = (struct wal *)store;
    size_t bytes = wal_record_bytes(sizeof(uint64_t) + conf_bytes);

    MS_TRY(wal_check_writable(wal, err));
    if (conf_bytes > LOG_STORE_CONF_BYTES_MAX) {
        return ms_err_set(err, MS_ERANGE, 0, "cluster configuration is too large (%zu bytes)",
                          conf_bytes);
    }
    MS_TRY(wal_ensure_batch_capacity(wal, bytes, err));
    if (wal->contents.conf_count == WAL_BATCH_CONFS_MAX) {
        return ms_err_set(err, MS_EAGAIN, 0, "the WAL's write batch is full");
    }
    (void)wal_put_conf(wal->batch + WAL_BATCH_HEADER_BYTES + wal->payload_bytes, index, conf,
                       conf_bytes);
    wal->payload_bytes += bytes;
    wal->contents.confs[wal->contents.conf_count++] = index;
    return MS_OK;
}

/* ---- status and lifecycle ------------------------------------------------------------------ */

static int wal_event_fd(const struct log_store *store)
{
    const struct wal *wal = (const struct wal *)store;

    return wal->prealloc == NULL ? -1 : wal_prealloc_event_fd(wal->prealloc);
}

static void wal_service(struct log_store *store)
{
    struct wal *wal = (struct wal *)store;

    wal_prealloc_clear(wal->prealloc);
    /*
     * Release compacted segments for recycling. An earlier attempt may have skipped a segment
     * because a reader was still using it.
     */
    wal_release_segments(wal);
}

static enum ms_log_space_level wal_space(struct log_store *store, struct ms_err *reason)
{
    struct wal *wal = (struct wal *)store;

    if (wal->prealloc == NULL) { /* Only a read-only WAL has no preallocation thread. */
        return wal_check_writable(wal, reason) == MS_OK ? MS_LOG_SPACE_OK : MS_LOG_SPACE_FULL;
    }
    return wal_prealloc_space(wal->prealloc, reason);
}

static void wal_reserve(struct log_store *store, uint64_t bytes)
{
    struct wal *wal = (struct wal *)store;

    if (wal->prealloc != NULL) {
        wal_prealloc_reserve(wal->prealloc, bytes);
    }
}

static void wal_stats(const struct log_store *store, struct log_store_stats *out)
{
    *out = ((const struct wal *)store)->stats;
}

static void wal_state(struct log_store *store, struct log_state *out)
{
    struct wal *wal = (struct wal *)store;

    (void)pthread_mutex_lock(&wal->lock);
    *out = wal->durable;
    (void)pthread_mutex_unlock(&wal->lock);
}

static uint64_t wal_disk_bytes(struct log_store *store, raft_index index)
{
    struct wal *wal = (struct wal *)store;
    uint64_t bytes = 0;

    (void)pthread_mutex_lock(&wal->lock);
    for (size_t i = wal->segment_count; i-- > 0;) {
        bytes += wal->segments[i]->end;
        if (wal->segments[i]->prev_last_index <= index) {
            break; /* Older segments have no entries after `index`. */
        }
    }
    (void)pthread_mutex_unlock(&wal->lock);
    return bytes;
}

static void wal_destroy(struct log_store *store)
{
    struct wal *wal = (struct wal *)store;

    wal_prealloc_destroy(wal->prealloc);
    for (size_t i = 0; i < wal->segment_count; i++) {
        wal_segment_free(wal->segments[i]);
    }
    free(wal->segments);
    ms_file_close(wal->write_fd);
    ms_file_close(wal->disk.dir_fd);
    (void)pthread_mutex_destroy(&wal->lock);
    free(wal->scratch_block);
    free(wal->batch);
    free(wal);
}

static const struct log_store_ops wal_ops = {
    .destroy = wal_destroy,
    .append = wal_append,
    .put_conf = wal_put_conf_record,
    .sync = wal_sync,
    .set_snapshot = wal_set_snapshot,
    .install = wal_install,
    .compact = wal_compact,
    .event_fd = wal_event_fd,
    .service = wal_service,
    .space = wal_space,
    .reserve = wal_reserve,
    .stats = wal_stats,
    .state = wal_state,
    .term = wal_term,
    .entries = wal_entries,
    .conf = wal_conf,
    .disk_bytes = wal_disk_bytes,
};

/*
 * Allocates the WAL object without opening any file. wal_destroy() can free the object at any later
 * stage.
 */
static int wal_create(const struct wal_options *options, struct wal **out, struct ms_err *err)
{
    struct wal *wal = calloc(1, sizeof(*wal));
    void *batch = NULL;
    void *block = NULL;

    assert(options->segment_bytes >= WAL_SEGMENT_BYTES_MIN &&
           options->segment_bytes <= WAL_SEGMENT_BYTES_MAX &&
           (options->segment_bytes & (options->segment_bytes - 1)) == 0);
    if (wal == NULL || posix_memalign(&batch, WAL_BLOCK_BYTES, options->segment_bytes) != 0 ||
        posix_memalign(&block, WAL_BLOCK_BYTES, WAL_BLOCK_BYTES) != 0) {
        free(batch);
        free(wal);
        return ms_err_set(err, MS_ENOMEM, 0, "cannot allocate memory for the WAL");
    }
    wal->base.ops = &wal_ops;
    wal->disk.io = options->io != NULL ? options->io : &disk_io_system;
    wal->disk.dir_fd = -1;
    wal->disk.segment_bytes = options->segment_bytes;
    wal->write_fd = -1;
    wal->next_number = 1;
    wal->batch = batch;
    wal->batch_capacity = wal_payload_max(options->segment_bytes);
    wal->scratch_block = block;
    wal_state_init(&wal->durable);
    (void)pthread_mutex_init(&wal->lock, NULL);
    *out = wal;
    return MS_OK;
}

int wal_open(const struct wal_options *options, struct log_store **out, struct wal_report *report,
             struct ms_err *err)
{
    struct wal_report unused;
    struct wal *wal = NULL;
    int rc;

    MS_TRY(wal_create(options, &wal, err));
    rc = wal_recover(wal, options, report != NULL ? report : &unused, err);
    if (rc != MS_OK) {
        wal_destroy(&wal->base);
        return rc;
    }
    wal_unstage(wal);
    *out = &wal->base;
    return MS_OK;
}
