/*
 * The read side of the RocksDB log store. Each read uses a single iterator, so its result is
 * consistent.
 */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "storaged/log/rocks/private.h"

/*
 * A consistent view of the log. It consists of an iterator, and of the log's state record, which
 * was read through the same iterator.
 */
struct view {
    bool needs_lookups; /* Set before view_open() if point lookups must agree with the iterator. */
    struct rocks_view *own;
    struct rocks_iter *iter;
    struct rocks_log_shared_view *shared; /* The read view that `iter` uses, or NULL. */
    struct rocks_log_extent extent;
};

/* ---- records ------------------------------------------------------------------------------- */

/* A reader leaves *index unchanged if the key is of another kind. */
static MS_WIRE_INLINE void wire_key(struct ms_wire *wire, uint8_t kind, raft_index *index)
{
    ms_wire_constant(wire, kind, 1);
    if (!wire->has_failed) {
        MS_WIRE_BE64(wire, index);
    }
}

void rocks_log_put_key(uint8_t dst[ROCKS_LOG_KEY_BYTES], uint8_t kind, raft_index index)
{
    struct ms_wire wire = ms_wire_writer(dst, ROCKS_LOG_KEY_BYTES);

    wire_key(&wire, kind, &index);
}

bool rocks_log_get_key(const uint8_t *key, size_t key_bytes, uint8_t kind, raft_index *index)
{
    struct ms_wire wire = ms_wire_reader(key, key_bytes);

    if (key_bytes != ROCKS_LOG_KEY_BYTES) {
        return false;
    }
    wire_key(&wire, kind, index);
    return !wire.has_failed;
}

bool rocks_log_decode_entry(raft_index index, struct ms_bytes value, struct log_entry *out)
{
    struct ms_wire wire = ms_wire_reader(value.data, value.len_bytes);

    if (value.len_bytes < ROCKS_LOG_ENTRY_HEADER_BYTES ||
        value.len_bytes - ROCKS_LOG_ENTRY_HEADER_BYTES > UINT32_MAX) {
        return false;
    }
    rocks_log_wire_entry(&wire, out);
    out->index = index;
    out->data = value.data + wire.used_bytes;
    out->data_bytes = (uint32_t)ms_wire_left_bytes(&wire);
    return index != 0;
}

static MS_WIRE_INLINE void wire_extent(struct ms_wire *wire, struct rocks_log_extent *extent)
{
    struct log_state *state = &extent->state;

    ms_wire_constant(wire, ROCKS_LOG_STATE_FORMAT, 4);
    ms_wire_padding(wire, 4);
    log_wire_state(wire, state);
    MS_WIRE_U64(wire, &extent->highest_conf);
    ms_wire_require(wire, state->first_index != 0 && state->first_index <= state->last_index + 1);
}

void rocks_log_encode(const struct rocks_log_extent *extent, uint8_t dst[ROCKS_LOG_STATE_BYTES])
{
    struct ms_wire wire = ms_wire_writer(dst, ROCKS_LOG_STATE_BYTES);

    wire_extent(&wire, (struct rocks_log_extent *)extent);
}

int rocks_log_decode(const uint8_t *src, size_t bytes, struct rocks_log_extent *out)
{
    struct ms_wire wire = ms_wire_reader(src, bytes);

    if (bytes != ROCKS_LOG_STATE_BYTES) {
        return MS_ECORRUPT;
    }
    out->state.truncations = 0;
    wire_extent(&wire, out);
    return wire.has_failed ? MS_ECORRUPT : MS_OK;
}

/* ---- reading ------------------------------------------------------------------------------- */

void rocks_log_release_view(struct rocks_log *log, struct rocks_log_shared_view *shared)
{
    if (shared != NULL && atomic_fetch_sub(&shared->references, 1) == 1) {
        rocks_view_release(log->db, shared->view);
        free(shared);
    }
}

static void view_close(struct rocks_log *log, struct view *view)
{
    rocks_iter_destroy(view->iter);
    rocks_view_release(log->db, view->own);
    rocks_log_release_view(log, view->shared);
}

/*
 * Creates an iterator that sees no truncation that rocks_log_state() does not report yet. The lock
 * keeps a truncation from starting before the iterator exists.
 */
static void view_create_iterator(struct rocks_log *log, struct view *view)
{
    struct rocks_iter_options options = {.cf = ROCKS_LOG_CF};

    (void)pthread_mutex_lock(&log->lock);
    view->shared = log->before_truncation;
    if (view->shared != NULL) {
        (void)atomic_fetch_add(&view->shared->references, 1);
        options.view = view->shared->view;
    } else if (view->needs_lookups) {
        options.view = view->own = rocks_view_take(log->db);
    }
    view->iter = rocks_iter_create(log->db, &options);
    (void)pthread_mutex_unlock(&log->lock);
}

static int view_open(struct rocks_log *log, struct view *view, struct ms_err *err)
{
    static const uint8_t name = ROCKS_LOG_KEY_STATE;
    size_t bytes = 0;
    int rc;

    view_create_iterator(log, view);
    if (view->iter == NULL) {
        rc = ms_err_set(err, MS_ENOMEM, 0, "cannot allocate memory to read the log");
    } else if (rocks_iter_seek(view->iter, &name, sizeof(name))) {
        const uint8_t *value = rocks_iter_value(view->iter, &bytes);

        rc = rocks_log_decode(value, bytes, &view->extent);
        if (rc != MS_OK) {
            (void)ms_err_set(err, rc, 0, "%s: the log's state record is invalid",
                             rocks_directory(log->db));
        }
    } else {
        rc = rocks_iter_status(view->iter, err);
        view->extent =
            (struct rocks_log_extent){.state = {.first_index = 1}}; /* The log is new and empty. */
    }
    if (rc != MS_OK) {
        view_close(log, view);
    }
    return rc;
}

/*
 * Decodes the log entry at the iterator's position. Returns MS_ECORRUPT if that entry does not have
 * the given index.
 */
static int view_decode_entry(const struct rocks_log *log, const struct view *view, bool valid,
                             raft_index index, struct log_entry *out, struct ms_err *err)
{
    raft_index found = 0;
    const uint8_t *data;
    size_t bytes = 0;

    if (!valid) {
        MS_TRY(rocks_iter_status(view->iter, err));
        return ms_err_set(err, MS_ECORRUPT, 0, "%s: entry %" PRIu64 " is missing",
                          rocks_directory(log->db), index);
    }
    data = rocks_iter_key(view->iter, &bytes);
    if (!rocks_log_get_key(data, bytes, ROCKS_LOG_KEY_ENTRY, &found) || found != index) {
        return ms_err_set(err, MS_ECORRUPT, 0, "%s: entry %" PRIu64 " is missing",
                          rocks_directory(log->db), index);
    }
    data = rocks_iter_value(view->iter, &bytes);
    if (!rocks_log_decode_entry(index, ms_bytes_of(data, bytes), out)) {
        return ms_err_set(err, MS_ECORRUPT, 0,
                          "%s: entry %" PRIu64 " has an invalid size (%zu bytes)",
                          rocks_directory(log->db), index, bytes);
    }
    return MS_OK;
}

static int view_seek_entry(const struct rocks_log *log, const struct view *view, raft_index index,
                           struct log_entry *out, struct ms_err *err)
{
    uint8_t key[ROCKS_LOG_KEY_BYTES];

    rocks_log_put_key(key, ROCKS_LOG_KEY_ENTRY, index);
    return view_decode_entry(log, view, rocks_iter_seek(view->iter, key, sizeof(key)), index, out,
                             err);
}

static int check_low(const struct log_state *state, raft_index index, raft_index lowest,
                     struct ms_err *err)
{
    return index < lowest
               ? ms_err_set(err, MS_ECOMPACTED, 0,
                            "entry %" PRIu64 " is compacted (the first log index is %" PRIu64 ")",
                            index, state->first_index)
               : MS_OK;
}

static int check_high(const struct log_state *state, raft_index index, struct ms_err *err)
{
    return index > state->last_index
               ? ms_err_set(err, MS_EUNAVAILABLE, 0,
                            "entry %" PRIu64 " is beyond the last log index %" PRIu64, index,
                            state->last_index)
               : MS_OK;
}

/* Looks up the Raft term of the entry at `index`, in the given consistent view of the log. */
static int view_term(const struct rocks_log *log, const struct view *view, raft_index index,
                     raft_term *out, struct ms_err *err)
{
    const struct log_state *state = &view->extent.state;
    struct log_entry entry;

    MS_TRY(check_low(state, index, state->first_index - 1, err));
    MS_TRY(check_high(state, index, err));
    if (index + 1 == state->first_index) {
        *out = state->compacted_term;
        return MS_OK;
    }
    MS_TRY(view_seek_entry(log, view, index, &entry, err));
    *out = entry.term;
    return MS_OK;
}

int rocks_log_load(struct rocks_log *log, struct rocks_log_extent *out, struct ms_err *err)
{
    const struct log_state *state;
    struct log_entry entry;
    struct view view = {0};
    int rc = MS_OK;

    MS_TRY(view_open(log, &view, err));
    state = &view.extent.state;
    if (state->first_index <= state->last_index) {
        MS_TRY_GOTO(out, view_seek_entry(log, &view, state->first_index, &entry, err));
        MS_TRY_GOTO(out, view_seek_entry(log, &view, state->last_index, &entry, err));
        if (entry.term != state->last_term) {
            rc = ms_err_set(err, MS_ECORRUPT, 0,
                            "%s: entry %" PRIu64 " has term %" PRIu64 " instead of %" PRIu64,
                            rocks_directory(log->db), state->last_index, entry.term,
                            state->last_term);
            goto out;
        }
    }
    *out = view.extent;
out:
    view_close(log, &view);
    return rc;
}

int rocks_log_term(struct log_store *store, raft_index index, raft_term *out, struct ms_err *err)
{
    struct rocks_log *log = (struct rocks_log *)store;
    struct view view = {0};
    int rc;

    MS_TRY(view_open(log, &view, err));
    rc = view_term(log, &view, index, out, err);
    view_close(log, &view);
    return rc;
}

int rocks_log_entries(struct log_store *store, const struct log_store_range *range,
                      log_store_visit visit, void *ctx, struct ms_err *err)
{
    struct rocks_log *log = (struct rocks_log *)store;
    struct log_entry entry;
    struct view view = {0};
    uint64_t bytes = 0;
    int rc;

    MS_TRY(view_open(log, &view, err));
    MS_TRY_GOTO(out, check_low(&view.extent.state, range->low, view.extent.state.first_index, err));
    if (range->high > 0) {
        MS_TRY_GOTO(out, check_high(&view.extent.state, range->high - 1, err));
    }
    for (raft_index index = range->low; index < range->high; index++) {
        if (index == range->low) {
            MS_TRY_GOTO(out, view_seek_entry(log, &view, index, &entry, err));
        } else {
            MS_TRY_GOTO(
                out, view_decode_entry(log, &view, rocks_iter_next(view.iter), index, &entry, err));
        }
        bytes += entry.data_bytes;
        if ((index > range->low && bytes > range->max_bytes) || !visit(ctx, &entry)) {
            break;
        }
    }
out:
    view_close(log, &view);
    return rc;
}

int rocks_log_conf(struct log_store *store, raft_index index, uint8_t *dst, size_t dst_bytes,
                   size_t *conf_bytes, raft_index *conf_index, struct ms_err *err)
{
    struct rocks_log *log = (struct rocks_log *)store;
    uint8_t key[ROCKS_LOG_KEY_BYTES];
    struct view view = {.needs_lookups = true};
    raft_index best = 0;
    bool valid;
    int rc = MS_ENOENT;

    MS_TRY(view_open(log, &view, err));
    /*
     * A linear scan is sufficient, because configurations are rare and log compaction removes old
     * ones.
     */
    rocks_log_put_key(key, ROCKS_LOG_KEY_CONF, view.extent.state.first_index - 1);
    for (valid = rocks_iter_seek(view.iter, key, sizeof(key)); valid;
         valid = rocks_iter_next(view.iter)) {
        size_t bytes = 0;
        const uint8_t *found = rocks_iter_key(view.iter, &bytes);
        int lookup;

        if (!rocks_log_get_key(found, bytes, ROCKS_LOG_KEY_CONF, &best) || best > index) {
            break;
        }
        lookup = rocks_iter_check_exists(view.iter, err);
        if (lookup == MS_ENOENT) {
            continue;
        }
        if (lookup != MS_OK) {
            rc = lookup;
            break;
        }
        found = rocks_iter_value(view.iter, &bytes);
        if (bytes > dst_bytes) {
            rc = ms_err_set(err, MS_ERANGE, 0,
                            "cluster configuration is too large for the buffer (%zu bytes)", bytes);
        } else {
            rc = MS_OK;
            memcpy(dst, found, bytes);
            *conf_bytes = bytes;
            *conf_index = best;
        }
    }
    if (!valid && rocks_iter_status(view.iter, err) != MS_OK) {
        rc = rocks_iter_status(view.iter, err);
    }
    view_close(log, &view);
    return rc;
}

void rocks_log_state(struct log_store *store, struct log_state *out)
{
    struct rocks_log *log = (struct rocks_log *)store;

    (void)pthread_mutex_lock(&log->lock);
    *out = log->durable.state;
    (void)pthread_mutex_unlock(&log->lock);
}

/*
 * Estimates disk usage by assuming that all entries have the same size. RocksDB cannot report the
 * size of a key range for data in memtables.
 */
uint64_t rocks_log_disk_bytes(struct log_store *store, raft_index index)
{
    struct rocks_log *log = (struct rocks_log *)store;
    struct rocks_stats stats;
    struct log_state state;
    double share;

    rocks_log_state(store, &state);
    if (index < state.first_index) {
        index = state.first_index - 1;
    }
    if (index >= state.last_index) {
        return 0; /* The log is empty or has no entries after `index`. */
    }
    rocks_stats(log->db, &stats);
    share = (double)(state.last_index - index) / (double)(state.last_index - state.first_index + 1);
    return (uint64_t)((double)(stats.file_bytes + stats.write_buffer_bytes) * share);
}
