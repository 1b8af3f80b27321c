#include "storaged/offline/replay.h"

#include <inttypes.h>
#include <unistd.h>

#include "common/os/file.h"
#include "storaged/disk/io.h"
#include "storaged/engine/memory/engine.h"
#include "storaged/offline/saved_state.h"
#include "storaged/snapshot/log_suffix.h"
#include "storaged/snapshot/writer.h"
#include "storaged/state_machine/timeline.h"

/* The state can grow to twice this size. Its file is sparse, so only address space is reserved. */
#define ENGINE_LIMIT_BYTES (UINT64_C(64) << 30)

/* Number of changes that one step of physical compaction examines. */
#define COMPACT_BUDGET 4096

/* One pass over a file. */
struct pass {
    struct replay *replay;
    int fd;
    const char *name;
    uint64_t size_bytes;
    struct engine_sink sink;
    struct snapshot_summary summary;
    /* While a segment is checked: where its entries lead. */
    raft_index index;
    struct timeline computed;
};

static bool on_progress(void *ctx, uint64_t read_bytes)
{
    const struct pass *pass = ctx;
    const struct check_events *events = &pass->replay->events;

    events->progress(events->ctx, pass->summary.is_segment ? "replaying" : "loading", read_bytes,
                     pass->size_bytes);
    return true;
}

static int on_header(void *ctx, const struct snapshot_summary *summary, struct engine_sink *next,
                     struct ms_err *err)
{
    const struct pass *pass = ctx;
    const bool wants_segment = pass->replay->apply != NULL;

    *next = pass->sink;
    return summary->is_segment == wants_segment
               ? MS_OK
               : ms_err_set(err, MS_ECORRUPT, 0, "%s is not %s", pass->name,
                            wants_segment ? "an archive segment" : "a backup");
}

static int run_pass(struct pass *pass, struct ms_err *err)
{
    struct snapshot_source source = {.fd = pass->fd, .on_progress = on_progress, .ctx = pass};
    const struct snapshot_input input = {
        .read = snapshot_source_read, .ctx = &source, .name = pass->name};
    const struct snapshot_verify_options options = {
        .input = &input, .on_header = on_header, .ctx = pass};

    pass->size_bytes = (uint64_t)lseek(pass->fd, 0, SEEK_END);
    return lseek(pass->fd, 0, SEEK_SET) == 0 ? snapshot_verify(&options, &pass->summary, err)
                                             : DISK_IO_ERROR(err, "cannot read %s", pass->name);
}

static void update_position(struct replay *replay)
{
    struct ms_store_meta meta;

    engine_meta(replay->engine, &meta);
    replay->position =
        (struct ms_offline_replay){.index = meta.applied,
                                   .revision = meta.revision,
                                   .time_s = apply_timeline(replay->apply)->time_ms / 1000,
                                   .is_at_target = meta.revision == replay->target.revision};
}

static bool is_too_late(const struct replay *replay, uint64_t time_s)
{
    return replay->target.time_s != 0 && time_s >= replay->target.time_s;
}

int replay_begin(struct replay *replay, const struct ms_offline_request *request, int fd,
                 struct ms_err *err)
{
    struct pass pass = {.replay = replay, .fd = fd, .name = request->file};
    char directory[MS_CONFIG_PATH_BYTES];
    int rc = saved_state_make_scratch(request->scratch_dir, directory, err);

    replay_fini(replay);
    replay->target = request->target;
    if (rc != MS_OK) {
        goto fail;
    }
    rc = memory_engine_create(directory, ENGINE_LIMIT_BYTES, &replay->engine, err);
    saved_state_remove_scratch(directory); /* The open files last as long as the engine. */
    if (rc != MS_OK) {
        goto fail;
    }
    MS_TRY_GOTO(fail, engine_install_begin(replay->engine, &pass.sink, err));
    MS_TRY_GOTO(fail, run_pass(&pass, err));
    MS_TRY_GOTO(fail, engine_install_finish(replay->engine, &pass.summary.info, err));
    MS_TRY_GOTO(fail, apply_create(replay->engine, &replay->apply, err));
    update_position(replay);
    if (!is_too_late(replay, replay->position.time_s) &&
        (replay->target.revision == 0 || replay->position.revision <= replay->target.revision)) {
        return MS_OK;
    }
    rc = ms_err_set(err, MS_ERANGE, 0, "%s has writes after the target", pass.name);
fail:
    replay_fini(replay);
    return rc;
}

static int check_record(void *ctx, const uint8_t *name, size_t name_bytes, const uint8_t *value,
                        size_t value_bytes, struct ms_err *err)
{
    struct pass *pass = ctx;
    struct snapshot_log_suffix_entry found;

    if (!snapshot_log_suffix_is_record(name)) {
        return MS_OK;
    }
    MS_TRY(snapshot_log_suffix_decode(name, name_bytes, value, value_bytes, &found, err));
    if (found.entry.index == pass->index + 1) {
        const uint64_t time_ms = timeline_time_of(found.entry.data, found.entry.data_bytes);

        pass->index++;
        if (time_ms != 0) {
            timeline_advance(&pass->computed, pass->index, time_ms);
        }
    }
    return MS_OK;
}

/* Entries are applied one at a time, because only applying one reveals its revision. */
static int apply_one(struct replay *replay, const struct log_entry *from, struct ms_err *err)
{
    const struct apply_entry entry = {.index = from->index,
                                      .term = from->term,
                                      .type = from->type,
                                      .data = from->data,
                                      .len_bytes = from->data_bytes};
    const uint64_t before = replay->position.revision;
    struct apply_result result;
    size_t result_count;
    const int rc = apply_entries(replay->apply, &entry, 1, &result, &result_count, err);

    update_position(replay);
    MS_TRY(rc);
    if (replay->target.revision != 0 && replay->position.revision > replay->target.revision) {
        return ms_err_set(err, MS_ERANGE, 0,
                          "the cluster was never at revision %" PRIu64 ": it went from %" PRIu64
                          " to %" PRIu64,
                          replay->target.revision, before, replay->position.revision);
    }
    return MS_OK;
}

static int apply_record(void *ctx, const uint8_t *name, size_t name_bytes, const uint8_t *value,
                        size_t value_bytes, struct ms_err *err)
{
    struct replay *replay = ctx;
    struct snapshot_log_suffix_entry found;

    if (replay->position.is_at_target || !snapshot_log_suffix_is_record(name)) {
        return MS_OK;
    }
    MS_TRY(snapshot_log_suffix_decode(name, name_bytes, value, value_bytes, &found, err));
    if (found.entry.index <= replay->position.index) {
        return MS_OK;
    }
    replay->position.next_time_s =
        timeline_time_of(found.entry.data, found.entry.data_bytes) / 1000;
    replay->position.is_at_target = is_too_late(replay, replay->position.next_time_s);
    return replay->position.is_at_target ? MS_OK : apply_one(replay, &found.entry, err);
}

int replay_segment(struct replay *replay, int fd, const char *name, struct ms_err *err)
{
    struct pass pass = {.replay = replay,
                        .fd = fd,
                        .name = name,
                        .sink = {.record = check_record, .ctx = &pass},
                        .index = replay->position.index,
                        .computed = *apply_timeline(replay->apply)};
    const struct ms_store_meta *end = &pass.summary.info.meta;
    int rc;

    MS_TRY(run_pass(&pass, err));
    if (pass.index == replay->position.index || pass.index != end->applied ||
        pass.computed.hash != pass.summary.timeline.hash) {
        return ms_err_set(err, MS_ECORRUPT, 0,
                          "%s does not continue the log after entry %" PRIu64
                          "; it was renamed, or another copy of the cluster wrote it",
                          name, replay->position.index);
    }
    pass.sink = (struct engine_sink){.record = apply_record, .ctx = replay};
    MS_TRY_GOTO(fail, run_pass(&pass, err));
    if (replay->position.index == end->applied && replay->position.revision != end->revision) {
        rc = ms_err_set(err, MS_ECORRUPT, 0,
                        "replaying %s gives revision %" PRIu64 ", but the cluster had %" PRIu64,
                        name, replay->position.revision, end->revision);
        goto fail;
    }
    for (bool more = true; more;) {
        MS_TRY_GOTO(fail, engine_compact_step(replay->engine, COMPACT_BUDGET, &more, err));
    }
    return MS_OK;
fail:
    replay_fini(replay);
    return rc;
}

static int write_out(void *ctx, const uint8_t *data, size_t len_bytes, struct ms_err *err)
{
    struct pass *pass = ctx;
    const struct check_events *events = &pass->replay->events;

    if (!ms_file_write_at(pass->fd, data, len_bytes, (off_t)pass->size_bytes)) {
        return DISK_IO_ERROR(err, "cannot save the replayed state");
    }
    pass->size_bytes += len_bytes;
    events->progress(events->ctx, "saving", pass->size_bytes, 0);
    return MS_OK;
}

int replay_end(struct replay *replay, int fd, struct ms_err *err)
{
    struct pass pass = {.replay = replay, .fd = fd};
    const struct snapshot_output output = {.write = write_out, .ctx = &pass};
    struct engine_snapshot *snapshot = NULL;
    uint64_t content_bytes;
    int rc;

    MS_TRY_GOTO(out, engine_snapshot_begin(replay->engine, &snapshot, err));
    rc = snapshot_writer_run(replay->engine, snapshot, NULL, &output, &content_bytes, err);
    engine_snapshot_end(replay->engine, snapshot);
out:
    replay_fini(replay);
    return rc;
}

void replay_fini(struct replay *replay)
{
    apply_destroy(replay->apply);
    engine_close(replay->engine);
    *replay = (struct replay){.events = replay->events};
}
