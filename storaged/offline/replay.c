/*
 * Replays a backup's log suffix in a temporary memory engine. The log suffix consists of the log
 * entries stored after the backup's state. The engine's file is on disk, so the state can be larger
 * than memory.
 */
#include "storaged/offline/replay.h"

#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <time.h>
#include <unistd.h>

#include "common/array.h"
#include "common/be.h"
#include "common/clock.h"
#include "common/config/config.h"
#include "common/file.h"
#include "common/kv/memdb_layout.h"
#include "storaged/apply/apply.h"
#include "storaged/apply/lease_table.h"
#include "storaged/apply/revision_bump.h"
#include "storaged/disk/dir.h"
#include "storaged/engine/discard.h"
#include "storaged/memory/engine.h"
#include "storaged/snapshot/log_suffix.h"

/*
 * Size limit of the temporary engine. The engine reserves address space in proportion to its limit.
 */
#define STATE_BYTES_MAX (UINT64_C(256) << 30)
#define COMPACT_STEP    4096

struct replay {
    char directory[MS_CONFIG_PATH_BYTES];
    int dir_fd;
    struct engine *engine;
    struct apply *apply;
    struct engine_snapshot *result;
    /*
     * The sink to which snapshot items are passed on. While the backup is being loaded, this is the
     * engine's sink. While the resulting state is being exported, it is the caller's sink.
     */
    struct engine_sink next;
    /*
     * The time from which the new revisions are derived. It is the backup's creation time, unless
     * replay_finish() replaces it with the current time.
     */
    uint64_t base_ms;
    /* Revisions up to this one keep their numbers. UINT64_MAX turns the renumbering off. */
    uint64_t last_stable_revision;
    /* The later revisions that occur in the result. replay_finish() sorts them. */
    uint64_t *replayed;
    size_t replayed_count;
    size_t replayed_capacity;
    uint64_t base_revision; /* The new numbers follow this one. */
    struct engine_rev revs[ENGINE_REVS_MAX];
};

/* ---- renumbering ---- */

static int add_replayed(struct replay *replay, uint64_t revision, struct ms_err *err)
{
    if (revision <= replay->last_stable_revision) {
        return MS_OK;
    }
    if (MS_ARRAY_RESERVE(&replay->replayed, &replay->replayed_capacity,
                         replay->replayed_count + 1) != MS_OK) {
        return ms_err_set(err, MS_ENOMEM, 0,
                          "out of memory while applying the log entries of the backup");
    }
    replay->replayed[replay->replayed_count++] = revision;
    return MS_OK;
}

/* A create revision needs its own entry, because it may be compacted or come from an import. */
static int collect_change(void *ctx, const struct engine_change *change, struct ms_err *err)
{
    const int rc = add_replayed(ctx, change->kv.mod_revision, err);

    return rc == MS_OK ? add_replayed(ctx, change->kv.create_revision, err) : rc;
}

/* Fills replay->replayed, in ascending order and without duplicates. */
static int collect_replayed(struct replay *replay, struct ms_err *err)
{
    const struct engine_sink sink = {engine_discard_record, engine_discard_key, collect_change,
                                     replay};
    struct engine_snapshot *snapshot;
    size_t distinct = 1;
    int rc = engine_snapshot_begin(replay->engine, &snapshot, err);

    if (rc != MS_OK) {
        return rc;
    }
    rc = engine_snapshot_export(replay->engine, snapshot, &sink, err);
    engine_snapshot_end(replay->engine, snapshot);
    if (rc != MS_OK || replay->replayed_count == 0) {
        return rc;
    }
    qsort(replay->replayed, replay->replayed_count, sizeof(*replay->replayed),
          ms_array_compare_u64);
    for (size_t i = 1; i < replay->replayed_count; i++) {
        if (replay->replayed[i] != replay->replayed[distinct - 1]) {
            replay->replayed[distinct++] = replay->replayed[i];
        }
    }
    replay->replayed_count = distinct;
    return MS_OK;
}

/*
 * Returns the new number of a revision. The replayed revisions get consecutive numbers. Adding a
 * constant would also preserve the jumps that imports and promotions make, and the result could
 * then be years ahead of the revision clock.
 */
static uint64_t renumbered(const struct replay *replay, uint64_t revision)
{
    size_t low = 0;
    size_t high = replay->replayed_count;

    if (revision <= replay->last_stable_revision) {
        return revision;
    }
    while (low < high) {
        const size_t middle = low + (high - low) / 2;

        if (replay->replayed[middle] <= revision) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return replay->base_revision + low;
}

/* ---- loading and exporting the content ---- */

static int forward_record(void *ctx, const uint8_t *name, size_t name_bytes, const uint8_t *value,
                          size_t value_bytes, struct ms_err *err)
{
    const struct replay *replay = ctx;
    uint8_t renamed[LEASE_ATTACHMENT_NAME_BYTES];

    if (snapshot_log_suffix_is_record(name)) {
        return MS_OK;
    }
    /*
     * A lease attachment record links a key to its lease, and the record's name contains the key's
     * mod revision. Renumber that revision in the same way as the key's own revision.
     */
    if (name[0] == ENGINE_RECORD_ATTACHED && name_bytes == sizeof(renamed)) {
        uint8_t *revision = renamed + LEASE_ATTACHMENT_REVISION_OFFSET;

        name = memcpy(renamed, name, sizeof(renamed));
        ms_be_put_u64(revision, renumbered(replay, ms_be_get_u64(revision)));
    }
    return replay->next.record(replay->next.ctx, name, name_bytes, value, value_bytes, err);
}

static int forward_key(void *ctx, const uint8_t *key, size_t key_bytes,
                       const struct engine_rev *revs, size_t count, struct ms_err *err)
{
    struct replay *replay = ctx;

    assert(count <= ENGINE_REVS_MAX);
    for (size_t i = 0; i < count; i++) {
        replay->revs[i] = revs[i];
        replay->revs[i].revision = renumbered(replay, revs[i].revision);
    }
    return replay->next.key(replay->next.ctx, key, key_bytes, replay->revs, count, err);
}

static int forward_change(void *ctx, const struct engine_change *change, struct ms_err *err)
{
    const struct replay *replay = ctx;
    struct engine_change copy = *change;

    copy.kv.create_revision = renumbered(replay, change->kv.create_revision);
    copy.kv.mod_revision = renumbered(replay, change->kv.mod_revision);
    return replay->next.change(replay->next.ctx, &copy, err);
}

static struct engine_sink forwarding_sink(struct replay *replay)
{
    return (struct engine_sink){forward_record, forward_key, forward_change, replay};
}

/* ---- entries --------------------------------------------------------------------------------- */

static int apply_one(struct replay *replay, const struct log_entry *logged, struct ms_err *err)
{
    const struct apply_entry entry = {.index = logged->index,
                                      .term = logged->term,
                                      .type = logged->type,
                                      .data = logged->data,
                                      .len_bytes = logged->data_bytes};
    struct ms_store_meta before;
    struct ms_store_meta after;
    struct apply_result result;
    size_t count;
    int rc;

    engine_meta(replay->engine, &before);
    rc = apply_entries(replay->apply, &entry, 1, &result, &count, err);
    engine_meta(replay->engine, &after);
    if (entry.len_bytes == 0 && after.revision != before.revision) {
        /*
         * An empty entry that changes the revision marks an earlier restore of the backed-up
         * cluster. The revisions up to that restore must keep their numbers in the export.
         */
        replay->last_stable_revision = after.revision;
    }
    for (bool more = after.compact_revision != before.compact_revision; rc == MS_OK && more;) {
        rc = engine_compact_step(replay->engine, COMPACT_STEP, &more, err);
    }
    return rc;
}

static int apply_record(void *ctx, const uint8_t *name, size_t name_bytes, const uint8_t *value,
                        size_t value_bytes, struct ms_err *err)
{
    struct replay *replay = ctx;
    struct snapshot_log_suffix_entry decoded;
    int rc;

    if (!snapshot_log_suffix_is_record(name)) {
        return MS_OK;
    }
    rc = snapshot_log_suffix_decode(name, name_bytes, value, value_bytes, &decoded, err);
    if (rc != MS_OK) {
        return rc;
    }
    replay->base_ms = decoded.created_ms;
    return apply_one(replay, &decoded.entry, err);
}

/* ---- replay stages ---- */

int replay_create(const char *directory, struct replay **out, struct engine_sink *state,
                  struct ms_err *err)
{
    struct replay *replay = calloc(1, sizeof(*replay));
    int rc;

    if (replay == NULL) {
        return ms_err_set(err, MS_ENOMEM, 0,
                          "out of memory while applying the log entries of the backup");
    }
    replay->dir_fd = -1;
    replay->last_stable_revision = UINT64_MAX;
    (void)snprintf(replay->directory, sizeof(replay->directory), "%s", directory);
    rc = disk_dir_open(directory, &replay->dir_fd, err);
    if (rc == MS_OK) {
        const uint64_t free_bytes = disk_dir_free_bytes(replay->dir_fd);

        rc = memory_engine_create(directory,
                                  free_bytes < STATE_BYTES_MAX ? free_bytes : STATE_BYTES_MAX,
                                  &replay->engine, err);
    }
    if (rc == MS_OK) {
        rc = engine_install_begin(replay->engine, &replay->next, err);
    }
    if (rc != MS_OK) {
        replay_destroy(replay);
        return rc;
    }
    *out = replay;
    *state = forwarding_sink(replay);
    return MS_OK;
}

int replay_begin_suffix(struct replay *replay, const struct engine_snapshot_info *info,
                        struct engine_sink *suffix, struct ms_err *err)
{
    int rc = engine_install_finish(replay->engine, info, err);

    if (rc == MS_OK) {
        rc = apply_create(replay->engine, &replay->apply, err);
    }
    if (rc == MS_OK) {
        replay->last_stable_revision = info->meta.revision;
        *suffix = (struct engine_sink){.record = apply_record, .ctx = replay};
    }
    return rc;
}

int replay_finish(struct replay *replay, struct replay_numbering numbering,
                  struct engine_snapshot_info *out, struct ms_err *err)
{
    int rc = numbering.keep_revisions ? MS_OK : collect_replayed(replay, err);

    if (rc == MS_OK) {
        rc = engine_snapshot_begin(replay->engine, &replay->result, err);
    }
    if (rc != MS_OK) {
        return rc;
    }
    engine_snapshot_info(replay->engine, replay->result, out);
    if (numbering.keep_revisions) {
        replay->last_stable_revision = UINT64_MAX;
        return MS_OK;
    }
    if (numbering.uses_current_time) {
        replay->base_ms = MAX(replay->base_ms, ms_clock_wall_ms());
    }
    replay->base_revision =
        revision_bump_next_revision(revision_bump_first_term(replay->base_ms, 0),
                                    MAX(out->meta.revision, numbering.min_revision));
    out->meta.revision = renumbered(replay, out->meta.revision);
    out->meta.compact_revision = out->meta.revision;
    out->compacted_to = renumbered(replay, out->compacted_to);
    return MS_OK;
}

int replay_export(struct replay *replay, const struct engine_sink *sink, struct ms_err *err)
{
    const struct engine_sink renumbering = forwarding_sink(replay);

    replay->next = *sink;
    return engine_snapshot_export(replay->engine, replay->result, &renumbering, err);
}

void replay_wait_for_clock(const struct replay *replay)
{
    const uint64_t span_ms = replay->replayed_count / REVISION_BUMP_PER_TERM + 1;
    const uint64_t now_ms = ms_clock_wall_ms();
    /* If the backup is dated in the future, a clock is wrong. The caller warns about that. */
    const uint64_t passed_ms = now_ms - MIN(now_ms, replay->base_ms);
    const uint64_t wait_ms = span_ms - MIN(span_ms, passed_ms);
    struct timespec left = {.tv_sec = (time_t)(wait_ms / 1000),
                            .tv_nsec = (long)(wait_ms % 1000 * MS_CLOCK_NS_PER_MS)};

    while (nanosleep(&left, &left) != 0 && errno == EINTR) {
    }
}

void replay_destroy(struct replay *replay)
{
    if (replay == NULL) {
        return;
    }
    if (replay->result != NULL) {
        engine_snapshot_end(replay->engine, replay->result);
    }
    apply_destroy(replay->apply);
    engine_close(replay->engine);
    /* Errors are ignored, because leftover files only waste disk space. */
    (void)unlinkat(replay->dir_fd, MS_MEMDB_DATA_FILE, 0);
    (void)unlinkat(replay->dir_fd, MS_MEMDB_LOCK_FILE, 0);
    (void)rmdir(replay->directory);
    ms_file_close(replay->dir_fd);
    free(replay->replayed);
    free(replay);
}
