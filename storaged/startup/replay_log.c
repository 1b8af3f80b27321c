/*
 * Copies entries from the log store into a buffer, and determines how far they are committed.
 */
#include "storaged/startup/replay_log.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

/* Initial size of the replay buffer. The buffer grows if a single entry is larger. */
#define REPLAY_BYTES (UINT64_C(1) << 20)

/* Buffer for entries that are replayed from the log into the engine. */
struct replay {
    struct log_store *store;
    uint8_t *data;
    size_t capacity;
    size_t used;
    struct apply_entry *entries; /* array provided by the caller of replay_read() */
    size_t count;
    size_t count_max;
    bool failed; /* true if an allocation failed */
    bool *is_corrupt;
};

/* Returns the status of a read of the log, and notes whether it shows corruption. */
static int note_status(const struct replay *replay, int rc)
{
    *replay->is_corrupt |= rc == MS_ECORRUPT || rc == MS_EIO;
    return rc;
}

static bool replay_visit(void *ctx, const struct log_entry *entry)
{
    struct replay *replay = ctx;

    if (replay->count == replay->count_max) {
        return false;
    }
    if (entry->data_bytes > replay->capacity - replay->used) {
        uint8_t *grown;

        if (replay->count > 0) {
            return false; /* the buffer is full, so leave this entry for the next read */
        }
        grown = realloc(replay->data, entry->data_bytes);
        if (grown == NULL) {
            replay->failed = true;
            return false;
        }
        replay->data = grown;
        replay->capacity = entry->data_bytes;
    }
    if (entry->data_bytes > 0) {
        memcpy(replay->data + replay->used, entry->data, entry->data_bytes);
    }
    replay->entries[replay->count++] = (struct apply_entry){
        .index = entry->index,
        .term = entry->term,
        .type = entry->type,
        .data = replay->data + replay->used,
        .len_bytes = entry->data_bytes,
    };
    replay->used += entry->data_bytes;
    return true;
}

static int replay_read(void *ctx, raft_index low, raft_index high, size_t max_bytes,
                       struct apply_entry *entries, size_t *count, struct ms_err *err)
{
    struct log_store_range range = {.low = low, .high = high, .max_bytes = max_bytes};
    struct replay *replay = ctx;

    replay->used = 0;
    replay->entries = entries;
    replay->count = 0;
    replay->count_max = *count;
    MS_TRY(
        note_status(replay, log_store_entries(replay->store, &range, replay_visit, replay, err)));
    if (replay->failed) {
        return ms_err_set(err, MS_ENOMEM, 0, "out of memory replaying entry %" PRIu64, low);
    }
    *count = replay->count;
    return MS_OK;
}

static int replay_term(void *ctx, raft_index index, raft_term *out)
{
    const struct replay *replay = ctx;

    return note_status(replay, log_store_term(replay->store, index, out, NULL));
}

static int replay_conf(void *ctx, raft_index index, uint8_t *dst, size_t *len_bytes)
{
    const struct replay *replay = ctx;
    raft_index found = 0;
    int rc =
        log_store_conf(replay->store, index, dst, MS_CONF_STATE_BYTES_MAX, len_bytes, &found, NULL);

    return rc == MS_OK && found != index ? MS_ENOENT : note_status(replay, rc);
}

/*
 * Sets *out to the index of the newest configuration recorded in the log, or to 0 if none is
 * recorded.
 */
static int newest_conf(struct replay *replay, raft_index last_index, raft_index *out,
                       struct ms_err *err)
{
    size_t len_bytes;
    int rc = log_store_conf(replay->store, last_index, replay->data, replay->capacity, &len_bytes,
                            out, err);

    if (rc == MS_ENOENT) {
        *out = 0;
        return MS_OK;
    }
    return note_status(replay, rc);
}

int replay_log_init(struct rebuild_log *log, struct log_store *store, raft_index committed,
                    bool *is_corrupt, struct ms_err *err)
{
    struct replay *replay = malloc(sizeof(*replay));
    uint8_t *data = malloc(REPLAY_BYTES);
    struct log_state state;
    int rc;

    if (replay == NULL || data == NULL) {
        free(replay);
        free(data);
        return ms_err_set(err, MS_ENOMEM, 0, "out of memory allocating the log replay buffer");
    }
    *replay = (struct replay){
        .store = store, .data = data, .capacity = REPLAY_BYTES, .is_corrupt = is_corrupt};
    log_store_state(store, &state);
    *log = (struct rebuild_log){.first_index = state.first_index,
                                .last_index = state.last_index,
                                .snapshot_index = state.snapshot_index,
                                .snapshot_term = state.snapshot_term,
                                .term = replay_term,
                                .read = replay_read,
                                .conf = replay_conf,
                                .ctx = replay};
    rc = newest_conf(replay, state.last_index, &log->conf_index, err);
    if (rc != MS_OK) {
        replay_log_fini(log);
        return rc;
    }
    /* A snapshot or a configuration is recorded in the log only after its entry is committed. */
    committed = MAX(committed, state.hard_state.commit);
    committed = MAX(committed, state.snapshot_index);
    log->commit_index = MAX(committed, log->conf_index);
    return MS_OK;
}

/* Returns true if member `self` commits entries without any other member. */
static bool is_sole_voter(const struct ms_conf_state *conf, node_id self)
{
    bool is_voter = false;

    for (uint32_t i = 0; i < conf->member_count; i++) {
        if ((conf->members[i].flags & (MS_CONF_VOTER | MS_CONF_VOTER_OUTGOING)) != 0) {
            if (conf->members[i].id != self) {
                return false;
            }
            is_voter = true;
        }
    }
    return is_voter;
}

struct commit_scan {
    raft_index last;
    bool found_conf_change;
};

static bool scan_entry(void *ctx, const struct log_entry *entry)
{
    struct commit_scan *scan = ctx;

    scan->last = entry->index;
    scan->found_conf_change = entry->type != MS_ENTRY_NORMAL;
    return !scan->found_conf_change;
}

int replay_log_newest_conf(struct log_store *store, const struct engine_snapshot_info *info,
                           struct ms_conf_state *conf, raft_index *index, struct ms_err *err)
{
    uint8_t encoded[MS_CONF_STATE_BYTES_MAX];
    size_t conf_bytes = 0;
    struct log_state log;
    int rc;

    log_store_state(store, &log);
    rc = log_store_conf(store, log.last_index, encoded, sizeof(encoded), &conf_bytes, index, err);
    if (rc != MS_OK && rc != MS_ENOENT) {
        return rc;
    }
    if (rc == MS_ENOENT || (*index <= info->meta.applied && info->meta.applied > 0)) {
        *index = info->meta.applied;
        rc = ms_conf_state_decode(info->conf, info->conf_bytes, conf);
    } else {
        rc = ms_conf_state_decode(encoded, conf_bytes, conf);
    }
    if (rc != MS_OK) {
        conf->member_count = 0; /* A node that has only begun to join has no configuration. */
    }
    return MS_OK;
}

int replay_log_raise_commit(struct log_store *store, node_id self,
                            const struct engine_snapshot_info *info, raft_index *committed,
                            struct ms_err *err)
{
    struct commit_scan scan = {.last = 0};
    struct ms_conf_state conf;
    struct log_state log;
    int rc = MS_OK;

    MS_TRY(replay_log_newest_conf(store, info, &conf, &scan.last, err));
    if (!is_sole_voter(&conf, self)) {
        return MS_OK;
    }
    log_store_state(store, &log);
    while (!scan.found_conf_change && scan.last < log.last_index) {
        const struct log_store_range range = {
            .low = scan.last + 1, .high = log.last_index + 1, .max_bytes = REPLAY_BYTES};

        MS_TRY_GOTO(out, log_store_entries(store, &range, scan_entry, &scan, err));
    }
out:
    *committed = MAX(*committed, scan.last);
    return rc;
}

void replay_log_fini(struct rebuild_log *log)
{
    struct replay *replay = log->ctx;

    free(replay->data);
    free(replay);
}
