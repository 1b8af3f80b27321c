/*
 * The write side of the RocksDB log store: opening the log, buffering records until the next sync
 * (staging), recording snapshots, and log compaction.
 */
#include "storaged/log/rocks/log.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <libgen.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/timerfd.h>
#include <unistd.h>

#include "common/node/disk_policy.h"
#include "common/os/eventfd.h"
#include "common/os/file.h"
#include "storaged/log/rocks/private.h"

/* Upper bound on RocksDB's overhead per record in a write batch. */
#define RECORD_OVERHEAD_BYTES 32

#define CACHE_BYTES            (UINT64_C(8) << 20)
#define WRITE_BUFFER_BYTES     (UINT64_C(32) << 20)
#define WRITE_BUFFER_BYTES_MIN (UINT64_C(1) << 20)

#define BATCH_BYTES_DEFAULT (UINT64_C(4) << 20)
#define REQUESTS_PER_BATCH  4

/* Interval at which free space is checked again while the disk is full. */
#define RETRY_MS 100

static const struct rocks_cf cfs[] = {{.name = "raft-log"}};

/* Returns a write buffer size whose flushes fit in the reserve. */
static uint64_t buffer_bytes_for(uint64_t reserve_bytes)
{
    const uint64_t share = reserve_bytes / MS_DISK_RESERVE_BUFFERS;

    return share >= WRITE_BUFFER_BYTES_MIN && share < WRITE_BUFFER_BYTES ? share
                                                                         : WRITE_BUFFER_BYTES;
}

static uint64_t limited(const struct rocks_log_options *options, uint64_t bytes)
{
    return options->buffer_bytes_max != 0 && options->buffer_bytes_max < bytes
               ? options->buffer_bytes_max
               : bytes;
}

/* ---- writing ------------------------------------------------------------------------------- */

static void unstage(struct rocks_log *log)
{
    rocks_batch_clear(log->batch);
    log->batch_bytes = 0;
    log->staged_entries = 0;
    log->staged_lowest = 0;
    /* Only this thread modifies log->durable, so reading it needs no lock. */
    log->staged = log->durable;
}

static int check_usable(const struct rocks_log *log, struct ms_err *err)
{
    return log->broken
               ? ms_err_set(err, MS_EIO, 0, "cannot write to the log: an earlier write failed")
               : MS_OK;
}

static void put_state(struct rocks_batch *batch, const struct rocks_log_extent *extent)
{
    static const uint8_t name = ROCKS_LOG_KEY_STATE;
    uint8_t value[ROCKS_LOG_STATE_BYTES];
    const struct ms_bytes slice = {value, sizeof(value)};

    rocks_log_encode(extent, value);
    rocks_batch_put(batch, ROCKS_LOG_CF, &name, sizeof(name), &slice, 1);
}

static void put_conf(struct rocks_batch *batch, raft_index index, const uint8_t *conf,
                     size_t conf_bytes)
{
    const struct ms_bytes slice = {conf, conf_bytes};
    uint8_t key[ROCKS_LOG_KEY_BYTES];

    rocks_log_put_key(key, ROCKS_LOG_KEY_CONF, index);
    rocks_batch_put(batch, ROCKS_LOG_CF, key, sizeof(key), &slice, 1);
}

/*
 * Adds a range deletion to `batch`. It covers the records of the given kind (entry or
 * configuration) whose index is in [low, high).
 */
static void remove_range(struct rocks_batch *batch, uint8_t kind, raft_index low, raft_index high)
{
    uint8_t from[ROCKS_LOG_KEY_BYTES];
    uint8_t to[ROCKS_LOG_KEY_BYTES];

    if (low >= high) {
        return;
    }
    rocks_log_put_key(from, kind, low);
    rocks_log_put_key(to, kind, high);
    if (high - low == 1) {
        rocks_batch_remove(batch, ROCKS_LOG_CF, from, sizeof(from));
    } else {
        rocks_batch_remove_range(batch, ROCKS_LOG_CF, from, sizeof(from), to, sizeof(to));
    }
}

/*
 * Arms the timer that rechecks free disk space. Polling is necessary because no event signals that
 * disk space is available again.
 */
static void arm_retry(const struct rocks_log *log)
{
    const struct itimerspec once = {.it_value = {.tv_nsec = RETRY_MS * 1000000L}};

    (void)timerfd_settime(log->retry_fd, 0, &once, NULL);
}

/*
 * Returns MS_OK if at least `bytes` of disk space are free. Otherwise arms the retry timer and
 * returns MS_EAGAIN. Call this before every write, so that no write fails for lack of space. After
 * one failed write, RocksDB rejects all writes until the database is reopened.
 */
static int check_space(const struct rocks_log *log, uint64_t bytes, struct ms_err *err)
{
    uint64_t available = 0;

    MS_TRY(rocks_free_bytes(log->db, &available, err));
    if (available >= bytes) {
        return MS_OK;
    }
    arm_retry(log);
    return ms_err_set(err, MS_EAGAIN, ENOSPC,
                      "%s: not enough disk space (%" PRIu64 " bytes free, %" PRIu64 " needed)",
                      rocks_directory(log->db), available, bytes);
}

static struct ms_disk_facts disk_facts(const struct rocks_log *log)
{
    return (struct ms_disk_facts){.reserve_bytes = log->reserve_bytes,
                                  .claimed_bytes = log->external_reserve_bytes,
                                  .low_written_bytes = log->low_space_written_bytes};
}

/*
 * Sets the state that readers see, and the read view that they use (NULL for the current contents
 * of the database). Takes over the caller's reference to `view`.
 */
static void publish(struct rocks_log *log, struct rocks_log_extent durable,
                    struct rocks_log_shared_view *view)
{
    struct rocks_log_shared_view *previous = log->before_truncation;

    (void)pthread_mutex_lock(&log->lock);
    log->durable = durable;
    log->before_truncation = view;
    (void)pthread_mutex_unlock(&log->lock);
    rocks_log_release_view(log, previous);
}

/* Makes readers see the current contents of the database until the next call to publish(). */
static int freeze_reads(struct rocks_log *log, struct ms_err *err)
{
    struct rocks_log_shared_view *shared = malloc(sizeof(*shared));

    if (shared == NULL) {
        return ms_err_set(err, MS_ENOMEM, 0, "cannot allocate memory to truncate the log");
    }
    shared->view = rocks_view_take(log->db);
    atomic_init(&shared->references, 1);
    publish(log, log->durable, shared);
    return MS_OK;
}

/*
 * Adds the state record `after` to `batch`, writes the batch, and publishes `after` as the durable
 * state.
 */
static int write_batch(struct rocks_log *log, struct rocks_batch *batch,
                       const struct rocks_log_extent *after, uint64_t reserve_bytes,
                       struct ms_err *err)
{
    int rc;

    MS_TRY(check_space(log, rocks_batch_bytes(batch) + ROCKS_LOG_STATE_BYTES + reserve_bytes, err));
    if (after->state.truncations != log->durable.state.truncations) {
        MS_TRY(freeze_reads(log, err));
    }
    put_state(batch, after);
    rc = rocks_write(log->db, batch, err);
    publish(log, rc == MS_OK ? *after : log->durable, NULL);
    if (rc != MS_OK) {
        log->broken = true;
        /* RocksDB rejects all writes once a compaction has found a corrupt file. */
        return rc == MS_ECORRUPT ? rc : MS_EIO;
    }
    log->stats.syncs++;
    log->stats.written_bytes += rocks_batch_bytes(batch);
    return MS_OK;
}

static int rocks_log_sync(struct log_store *store, struct ms_err *err)
{
    struct rocks_log *log = (struct rocks_log *)store;

    MS_TRY(check_usable(log, err));
    if (log->batch_bytes == 0) {
        return MS_OK;
    }
    MS_TRY(write_batch(log, log->batch, &log->staged,
                       ms_disk_needed_bytes(MS_DISK_LOG_APPEND, 0, disk_facts(log)), err));
    log->low_space_written_bytes += log->batch_bytes;
    log->stats.entries += log->staged_entries;
    unstage(log);
    return MS_OK;
}

static int check_batch_capacity(const struct rocks_log *log, size_t bytes, struct ms_err *err)
{
    /*
     * The size limit does not apply to the first entry of a write batch. The leader may allow
     * larger requests than this node does, and this node must still be able to store them.
     */
    return log->batch_bytes > 0 && bytes + log->batch_bytes > log->batch_capacity
               ? ms_err_set(err, MS_EAGAIN, 0, "the log's write batch is full")
               : MS_OK;
}

static void stage_entries(struct rocks_log *log, const struct log_entry *entries, size_t count)
{
    struct log_state *state = &log->staged.state;
    raft_index first = entries[0].index;

    if (first <= state->last_index) {
        state->truncations++;
        remove_range(log->batch, ROCKS_LOG_KEY_ENTRY, first, state->last_index + 1);
    }
    if (first <= log->staged.highest_conf) {
        remove_range(log->batch, ROCKS_LOG_KEY_CONF, first, log->staged.highest_conf + 1);
        log->staged.highest_conf = first - 1;
    }
    for (size_t i = 0; i < count; i++) {
        uint8_t header[ROCKS_LOG_ENTRY_HEADER_BYTES];
        const struct ms_bytes slices[] = {{header, sizeof(header)},
                                          {entries[i].data, entries[i].data_bytes}};
        uint8_t key[ROCKS_LOG_KEY_BYTES];
        struct ms_wire wire = ms_wire_writer(header, sizeof(header));

        rocks_log_wire_entry(&wire, (struct log_entry *)&entries[i]);
        rocks_log_put_key(key, ROCKS_LOG_KEY_ENTRY, entries[i].index);
        rocks_batch_put(log->batch, ROCKS_LOG_CF, key, sizeof(key), slices, 2);
    }
    state->last_index = entries[count - 1].index;
    state->last_term = entries[count - 1].term;
    log->staged_entries += count;
    if (log->staged_lowest == 0 || first < log->staged_lowest) {
        log->staged_lowest = first;
    }
}

static int rocks_log_append(struct log_store *store, const struct log_entry *entries, size_t count,
                            const struct ms_hard_state *hard_state, struct ms_err *err)
{
    struct rocks_log *log = (struct rocks_log *)store;
    size_t bytes = hard_state != NULL ? ROCKS_LOG_STATE_BYTES : 0;

    MS_TRY(check_usable(log, err));
    MS_TRY(log_store_select_entries(&log->staged.state, &entries, &count, err));
    for (size_t i = 0; i < count; i++) {
        bytes += RECORD_OVERHEAD_BYTES + ROCKS_LOG_ENTRY_HEADER_BYTES + entries[i].data_bytes;
    }
    MS_TRY(check_batch_capacity(log, bytes, err));
    if (count > 0) {
        stage_entries(log, entries, count);
    }
    if (hard_state != NULL) {
        log->staged.state.hard_state = *hard_state;
    }
    log->batch_bytes += bytes;
    return MS_OK;
}

static int rocks_log_put_conf(struct log_store *store, raft_index index, const uint8_t *conf,
                              size_t conf_bytes, struct ms_err *err)
{
    struct rocks_log *log = (struct rocks_log *)store;
    size_t bytes = RECORD_OVERHEAD_BYTES + conf_bytes;

    MS_TRY(check_usable(log, err));
    if (conf_bytes > LOG_STORE_CONF_BYTES_MAX) {
        return ms_err_set(err, MS_ERANGE, 0, "cluster configuration is too large (%zu bytes)",
                          conf_bytes);
    }
    MS_TRY(check_batch_capacity(log, bytes, err));
    put_conf(log->batch, index, conf, conf_bytes);
    if (index > log->staged.highest_conf) {
        log->staged.highest_conf = index;
    }
    log->batch_bytes += bytes;
    return MS_OK;
}

/* ---- snapshots and log compaction ---------------------------------------------------------- */

/*
 * Reclaims the disk space of compacted log entries that are stored in SST files. If the space
 * cannot be reclaimed now, a timer (log->retry_fd) triggers another attempt.
 */
static void reclaim_space(struct rocks_log *log)
{
    uint8_t first[ROCKS_LOG_KEY_BYTES];
    uint8_t last[ROCKS_LOG_KEY_BYTES];
    struct rocks_stats stats;
    uint64_t needed_bytes;

    if (!log->has_reclaimable) {
        return;
    }
    rocks_log_put_key(first, ROCKS_LOG_KEY_ENTRY, 0);
    rocks_log_put_key(last, ROCKS_LOG_KEY_ENTRY, log->durable.state.first_index - 1);
    rocks_drop_files(log->db, ROCKS_LOG_CF, first, sizeof(first), last, sizeof(last));
    rocks_stats(log->db, &stats);
    needed_bytes =
        ms_disk_needed_bytes(MS_DISK_LOG_RECLAIM, stats.write_buffer_bytes, disk_facts(log));
    if (stats.file_bytes < buffer_bytes_for(log->reserve_bytes) / 2 ||
        (check_space(log, needed_bytes, NULL) == MS_OK &&
         rocks_manual_compaction_start(log->db, NULL, NULL, NULL))) {
        log->has_reclaimable = false;
        log->written_at_compaction = log->stats.written_bytes;
    } else {
        arm_retry(log);
    }
}

/*
 * Writes log->meta_batch, which records a snapshot or a log compaction, to RocksDB immediately,
 * ahead of any buffered entries. Also applies the same update to log->staged, which describes the
 * log after the next sync.
 */
static int write_meta_batch(struct rocks_log *log, const struct rocks_log_extent *after,
                            struct ms_err *err)
{
    const bool compacts = after->state.first_index > log->durable.state.first_index;
    /*
     * This write may use the disk space reserve, because it lets the log be compacted, which frees
     * space.
     */
    int rc = write_batch(log, log->meta_batch, after, 0, err);

    rocks_batch_clear(log->meta_batch);
    if (rc != MS_OK) {
        return rc;
    }
    if (compacts) {
        log->low_space_written_bytes = 0;
        log->has_reclaimable = true;
        reclaim_space(log);
    }
    if (log->batch_bytes == 0) {
        log->staged = log->durable;
    } else {
        log->staged.state.first_index = after->state.first_index;
        log->staged.state.compacted_term = after->state.compacted_term;
        log->staged.state.snapshot_index = after->state.snapshot_index;
        log->staged.state.snapshot_term = after->state.snapshot_term;
    }
    return MS_OK;
}

/*
 * Sets *out to true if the log contains the entry (index, term) or starts directly after that
 * entry.
 */
static int has_entry(struct rocks_log *log, raft_index index, raft_term term, bool *out,
                     struct ms_err *err)
{
    raft_term held = 0;
    int rc = rocks_log_term(&log->base, index, &held, err);

    if (rc == MS_EUNAVAILABLE || rc == MS_ECOMPACTED) {
        *out = false;
        return MS_OK;
    }
    *out = rc == MS_OK && held == term;
    return rc;
}

static int check_snapshot(const struct rocks_log *log, raft_index index, struct ms_err *err)
{
    MS_TRY(check_usable(log, err));
    return log_store_check_snapshot(&log->durable.state, index, err);
}

static int rocks_log_set_snapshot(struct log_store *store, raft_index index, raft_term term,
                                  struct ms_err *err)
{
    struct rocks_log *log = (struct rocks_log *)store;
    struct rocks_log_extent after = log->durable;
    bool held = false;

    MS_TRY(check_snapshot(log, index, err));
    MS_TRY(has_entry(log, index, term, &held, err));
    if (!held) {
        return ms_err_set(err, MS_EINVAL, 0,
                          "cannot record snapshot: the log has no matching entry at index %" PRIu64,
                          index);
    }
    after.state.snapshot_index = index;
    after.state.snapshot_term = term;
    return write_meta_batch(log, &after, err);
}

static int rocks_log_install(struct log_store *store, const struct log_store_install *install,
                             struct ms_err *err)
{
    struct rocks_log *log = (struct rocks_log *)store;
    struct rocks_log_extent after = log->durable;
    struct log_state *state = &after.state;
    bool held = false;

    MS_TRY(check_snapshot(log, install->index, err));
    MS_TRY(log_store_check_install(install, log->batch_bytes, log->batch_capacity, err));
    MS_TRY(has_entry(log, install->index, install->term, &held, err));
    if (!held) {
        state->truncations++;
        state->first_index = install->index + 1;
        state->last_index = install->index;
        state->last_term = install->term;
        state->compacted_term = install->term;
    }
    state->snapshot_index = install->index;
    state->snapshot_term = install->term;
    state->hard_state = install->hard_state;
    MS_TRY(log_store_check_commit(install, state, err));
    if (!held) {
        remove_range(log->meta_batch, ROCKS_LOG_KEY_ENTRY, log->durable.state.first_index,
                     log->durable.state.last_index + 1);
        remove_range(log->meta_batch, ROCKS_LOG_KEY_CONF, 0, log->durable.highest_conf + 1);
        after.highest_conf = 0;
    }
    put_conf(log->meta_batch, install->index, install->conf, install->conf_bytes);
    if (install->index > after.highest_conf) {
        after.highest_conf = install->index;
    }
    return write_meta_batch(log, &after, err);
}

static int rocks_log_compact(struct log_store *store, raft_index index, struct ms_err *err)
{
    struct rocks_log *log = (struct rocks_log *)store;
    struct rocks_log_extent after = log->durable;
    struct log_state *state = &after.state;

    MS_TRY(check_usable(log, err));
    if (index < state->first_index) {
        return MS_OK;
    }
    MS_TRY(log_store_check_compact(state, index, log->staged_lowest, err));
    MS_TRY(rocks_log_term(store, index, &state->compacted_term, err));
    remove_range(log->meta_batch, ROCKS_LOG_KEY_ENTRY, state->first_index, index + 1);
    remove_range(log->meta_batch, ROCKS_LOG_KEY_CONF, state->first_index - 1, index);
    state->first_index = index + 1;
    return write_meta_batch(log, &after, err);
}

/* ---- status and lifecycle ------------------------------------------------------------------ */

static int rocks_log_event_fd(const struct log_store *store)
{
    return ((const struct rocks_log *)store)->retry_fd;
}

static enum ms_log_space_level rocks_log_space(struct log_store *store, struct ms_err *reason)
{
    struct rocks_log *log = (struct rocks_log *)store;
    uint64_t needed_bytes = ms_disk_needed_bytes(MS_DISK_GROW, 0, disk_facts(log));

    if (check_space(log, needed_bytes, reason) == MS_OK) {
        log->low_space_written_bytes = 0;
        return MS_LOG_SPACE_OK;
    }
    needed_bytes = ms_disk_needed_bytes(MS_DISK_LOG_ACCEPT, 0, disk_facts(log));
    return check_space(log, needed_bytes, NULL) == MS_OK ? MS_LOG_SPACE_LOW : MS_LOG_SPACE_FULL;
}

/*
 * Returns true if the log store is reclaiming disk space too slowly: the next manual RocksDB
 * compaction is already due, but the previous one is still running.
 */
static bool rocks_log_reclaim_lags(struct log_store *store)
{
    struct rocks_log *log = (struct rocks_log *)store;

    return log->has_reclaimable &&
           log->stats.written_bytes - log->written_at_compaction >= WRITE_BUFFER_BYTES &&
           rocks_manual_compaction_running(log->db);
}

static void rocks_log_reserve(struct log_store *store, uint64_t bytes)
{
    ((struct rocks_log *)store)->external_reserve_bytes = bytes;
}

static void rocks_log_service(struct log_store *store)
{
    struct rocks_log *log = (struct rocks_log *)store;

    (void)ms_eventfd_reset(log->retry_fd);
    /*
     * Check the disk space only for the side effect: the check restarts the retry timer if space is
     * still low.
     */
    (void)rocks_log_space(store, NULL);
    reclaim_space(log);
}

static void rocks_log_stats(const struct log_store *store, struct log_store_stats *out)
{
    *out = ((const struct rocks_log *)store)->stats;
}

static void rocks_log_destroy(struct log_store *store)
{
    struct rocks_log *log = (struct rocks_log *)store;

    rocks_batch_destroy(log->meta_batch);
    rocks_batch_destroy(log->batch);
    rocks_close(log->db);
    ms_file_close(log->retry_fd);
    (void)pthread_mutex_destroy(&log->lock);
    free(log);
}

static const struct log_store_ops rocks_log_ops = {
    .destroy = rocks_log_destroy,
    .append = rocks_log_append,
    .put_conf = rocks_log_put_conf,
    .sync = rocks_log_sync,
    .set_snapshot = rocks_log_set_snapshot,
    .install = rocks_log_install,
    .compact = rocks_log_compact,
    .event_fd = rocks_log_event_fd,
    .service = rocks_log_service,
    .space = rocks_log_space,
    .reclaim_lags = rocks_log_reclaim_lags,
    .reserve = rocks_log_reserve,
    .stats = rocks_log_stats,
    .state = rocks_log_state,
    .term = rocks_log_term,
    .entries = rocks_log_entries,
    .conf = rocks_log_conf,
    .disk_bytes = rocks_log_disk_bytes,
};

size_t rocks_log_batch_bytes_for(uint64_t max_request_bytes)
{
    uint64_t bytes = REQUESTS_PER_BATCH * max_request_bytes;

    return bytes > BATCH_BYTES_DEFAULT ? bytes : BATCH_BYTES_DEFAULT;
}

int rocks_log_open_tables(const char *directory, struct rocks **out, struct ms_err *err)
{
    char path[PATH_MAX];
    const struct rocks_options database = {
        .directory = directory,
        .read_only = true,
        .wal_dir = path,
        .cfs = cfs,
        .cf_count = sizeof(cfs) / sizeof(cfs[0]),
        .durability = ROCKS_SYNCED_WRITES,
        .tuning = {.cache_bytes = WRITE_BUFFER_BYTES_MIN,
                   .write_buffer_bytes = WRITE_BUFFER_BYTES_MIN,
                   .background_jobs = ROCKS_LOG_JOBS},
    };

    /* The parent directory is readable, and holds no files of RocksDB. */
    (void)snprintf(path, sizeof(path), "%s", directory);
    (void)dirname(path);
    return rocks_open(&database, out, err);
}

int rocks_log_open(const struct rocks_log_options *options, struct log_store **out,
                   struct ms_err *err)
{
    const struct rocks_options database = {
        .directory = options->directory,
        .read_only = options->read_only,
        .cfs = cfs,
        .cf_count = sizeof(cfs) / sizeof(cfs[0]),
        .durability = ROCKS_SYNCED_WRITES,
        .tuning = {.cache_bytes = limited(options, CACHE_BYTES),
                   .write_buffer_bytes = limited(options, buffer_bytes_for(options->reserve_bytes)),
                   .background_jobs = options->background_jobs,
                   .compression = ROCKS_LZ4},
    };
    struct rocks_log *log = calloc(1, sizeof(*log));
    int rc;

    assert(options->batch_bytes >= ROCKS_LOG_BATCH_BYTES_MIN);
    if (log == NULL) {
        return ms_err_set(err, MS_ENOMEM, 0, "cannot allocate memory for the log");
    }
    log->base.ops = &rocks_log_ops;
    log->batch_capacity = options->batch_bytes;
    log->reserve_bytes = options->reserve_bytes;
    (void)pthread_mutex_init(&log->lock, NULL);
    log->retry_fd = timerfd_create(CLOCK_MONOTONIC, TFD_CLOEXEC | TFD_NONBLOCK);
    if (log->retry_fd < 0) {
        rc = ms_err_set(err, MS_EIO, errno, "cannot create a timer for the log");
        goto out;
    }
    MS_TRY_GOTO(out, rocks_open(&database, &log->db, err));
    MS_TRY_GOTO(out, rocks_batch_create(log->db, &log->batch, err));
    MS_TRY_GOTO(out, rocks_batch_create(log->db, &log->meta_batch, err));
    MS_TRY_GOTO(out, rocks_log_load(log, &log->durable, err));
    log->staged = log->durable;
    log->has_reclaimable = !options->read_only && log->durable.state.first_index > 1;
    *out = &log->base;
    log = NULL;

out:
    if (log != NULL) {
        rocks_log_destroy(&log->base);
    }
    return rc;
}
