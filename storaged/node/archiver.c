#include "storaged/node/archiver.h"

#include "common/node/disk_policy.h"
#include "common/os/file.h"
#include "storaged/disk/io.h"
#include "storaged/snapshot/format.h"
#include "storaged/snapshot/log_suffix.h"

static int write_out(void *ctx, const uint8_t *data, size_t len_bytes, struct ms_err *err)
{
    struct archiver *archiver = ctx;

    if (atomic_load(&archiver->thread.cancel)) {
        return ms_err_set(err, MS_EAGAIN, 0, "storaged is stopping");
    }
    if (!ms_file_write_at(archiver->fd, data, len_bytes, (off_t)archiver->taken.size_bytes)) {
        return DISK_IO_ERROR(err, "cannot write an archive segment in the data directory");
    }
    archiver->taken.size_bytes += len_bytes;
    return MS_OK;
}

static bool has_space(const struct archiver *archiver, raft_index after)
{
    const struct ms_disk disk = ms_disk_measure(archiver->fd, NULL);

    return !disk.is_known ||
           ms_disk_fits(MS_DISK_ARCHIVE_SEGMENT,
                        log_store_disk_bytes(archiver->options.store, after), disk.free_bytes);
}

static raft_index choose_first_index(const struct archiver *archiver)
{
    const raft_index after = archiver->request.after_index;
    struct log_state log;

    log_store_state(archiver->options.store, &log);
    if (after + 1 < log.first_index || after > archiver->info.meta.applied ||
        !has_space(archiver, after)) {
        return archiver->info.meta.applied + 1;
    }
    return after + 1;
}

static void write_segment(void *ctx)
{
    struct archiver *archiver = ctx;
    const struct snapshot_output output = {.write = write_out, .ctx = archiver};
    struct ms_err *err = &archiver->err;
    struct snapshot_writer *writer = NULL;
    struct engine_sink sink;
    uint64_t content_bytes;
    int rc;

    archiver->taken.first_index = choose_first_index(archiver);
    MS_TRY_GOTO(out, snapshot_writer_create(&output, &writer, err));
    snapshot_writer_sink(writer, &sink);
    MS_TRY_GOTO(out, snapshot_writer_begin(writer, &archiver->info, SNAPSHOT_ENGINE_SEGMENT, err));
    MS_TRY_GOTO(out, snapshot_log_suffix_write_applied(archiver->options.store, &archiver->info,
                                                       archiver->taken.first_index, &sink, err));
    MS_TRY_GOTO(out, timeline_export(&archiver->timeline, &sink, err));
    rc = snapshot_writer_finish(writer, &content_bytes, err);
out:
    err->status = rc;
    snapshot_writer_destroy(writer);
}

int archiver_init(struct archiver *archiver, struct ms_err *err)
{
    return ms_work_thread_init_normal_priority(&archiver->thread, write_segment, archiver, err);
}

void archiver_fini(struct archiver *archiver)
{
    ms_work_thread_fini(&archiver->thread);
    if (archiver->thread.busy) {
        ms_file_close(archiver->fd);
    }
}

void archiver_request(struct archiver *archiver, const struct ms_control_take_snapshot *request)
{
    const struct snapshot_requests_events *events = &archiver->options.events;
    struct ms_err err;

    if (archiver->has_request) {
        (void)ms_err_set(&err, MS_EBUSY, 0, "another archive segment is being written");
        events->failed(events->ctx, request->request, &err);
        return;
    }
    archiver->has_request = true;
    archiver->request = *request;
}

static int start(struct archiver *archiver, struct ms_err *err)
{
    const struct ms_store_meta *meta = applier_meta(archiver->options.applier);
    const struct apply *apply = applier_state_machine(archiver->options.applier);
    struct engine_snapshot_info *info = &archiver->info;

    MS_TRY(
        engine_conf(applier_engine(archiver->options.applier), info->conf, &info->conf_bytes, err));
    archiver->fd = ms_file_open_temporary(archiver->options.config->node_dir);
    if (archiver->fd < 0) {
        return DISK_IO_ERROR(err, "cannot create an archive segment in the data directory");
    }
    info->meta = (struct ms_store_meta){
        .applied = meta->applied, .applied_term = meta->applied_term, .revision = meta->revision};
    info->cluster_version = apply_cluster_version(apply);
    archiver->timeline = *apply_timeline(apply);
    archiver->taken = (struct ms_control_snapshot_taken){.request = archiver->request.request,
                                                         .index = meta->applied,
                                                         .term = meta->applied_term,
                                                         .revision = meta->revision};
    ms_work_thread_start(&archiver->thread);
    return MS_OK;
}

void archiver_run(struct archiver *archiver, bool is_halted, struct ms_instant now)
{
    const struct snapshot_requests_events *events = &archiver->options.events;
    struct ms_err *err = &archiver->err;
    int rc = MS_OK;

    if (!archiver->has_request || archiver->thread.busy) {
        return;
    }
    if (is_halted) {
        rc = ms_err_set(err, MS_EUNAVAILABLE, 0,
                        "this member cannot serve its data; see its status");
    } else if (applier_meta(archiver->options.applier)->applied >= archiver->request.min_index) {
        rc = start(archiver, err);
    } else if (now.ns >= archiver->request.deadline_ns) {
        rc = ms_err_set(err, MS_ETIMEDOUT, 0, "this node has not caught up with the leader");
    }
    if (rc != MS_OK) {
        archiver->has_request = false;
        events->failed(events->ctx, archiver->request.request, err);
    }
}

void archiver_collect(struct archiver *archiver)
{
    const struct snapshot_requests_events *events = &archiver->options.events;

    if (!ms_work_thread_collect(&archiver->thread)) {
        return;
    }
    archiver->has_request = false;
    if (archiver->err.status == MS_OK) {
        events->taken(events->ctx, &archiver->taken, archiver->fd);
    } else {
        events->failed(events->ctx, archiver->request.request, &archiver->err);
    }
    if (archiver->err.status == MS_ECORRUPT) {
        log_thread_report_corruption(archiver->options.log, &archiver->err);
    }
    ms_file_close(archiver->fd);
}
