/*
 * Checks an etcd snapshot or database on behalf of metastorectl, and optionally converts it to a
 * metastore backup. storaged/etcd/reader.h does the parsing and the conversion. This file writes
 * the result to the backup file, and passes warnings and progress on to the caller.
 */
#include "storaged/offline/from_etcd.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>

#include "common/os/file.h"
#include "storaged/disk/io.h"
#include "storaged/offline/seed_writer.h"

struct conversion {
    const struct check_events *events;
    const char *scratch_dir;
    int fd;
    off_t written;
};

static int write_out(void *ctx, const uint8_t *data, size_t len_bytes, struct ms_err *err)
{
    struct conversion *conversion = ctx;

    if (!ms_file_write_at(conversion->fd, data, len_bytes, conversion->written)) {
        return DISK_IO_ERROR(err, "cannot write the converted data to a temporary file in %s",
                             conversion->scratch_dir);
    }
    conversion->written += (off_t)len_bytes;
    return MS_OK;
}

static void on_warning(void *ctx, const char *text)
{
    const struct check_events *events = ((const struct conversion *)ctx)->events;

    events->finding(events->ctx, MS_OFFLINE_NOTICE, MS_OFFLINE_PART_ETCD, ".", text);
}

static void on_progress(void *ctx, const char *phase, uint64_t done_bytes, uint64_t total_bytes)
{
    const struct check_events *events = ((const struct conversion *)ctx)->events;

    events->progress(events->ctx, phase, done_bytes, total_bytes);
}

static void describe(const struct etcd_summary *summary, const struct check_events *events)
{
    const struct ms_store_meta *meta = &summary->meta;
    char text[MS_ERR_TEXT_BYTES];

    (void)snprintf(text, sizeof(text),
                   "etcd %s: index %" PRIu64 ", revision %" PRIu64 ", %" PRIu64
                   " keys, compact revision %" PRIu64
                   ", %zu leases, %zu users, %zu roles, authentication %s",
                   summary->is_snapshot ? "snapshot" : "database", meta->applied, meta->revision,
                   meta->keys, meta->compact_revision, summary->leases, summary->users,
                   summary->roles, summary->has_auth ? "enabled" : "disabled");
    events->finding(events->ctx, MS_OFFLINE_OK, MS_OFFLINE_PART_ETCD, ".", text);
}

static int write_seed(struct etcd_read_options options, uint64_t revision, int fd,
                      struct etcd_summary *out, struct ms_err *err)
{
    struct seed_writer writer;
    struct engine_sink sink;

    MS_TRY(seed_writer_open(&writer, fd, revision, &sink, err));
    options.output = NULL;
    options.sink = &sink;
    return seed_writer_close(&writer, etcd_reader_run(&options, out, err), err);
}

int from_etcd_run(const struct ms_offline_request *request, int fd,
                  const struct check_events *events, struct etcd_summary *out, struct ms_err *err)
{
    struct conversion conversion = {
        .events = events, .scratch_dir = request->scratch_dir, .fd = fd};
    const struct snapshot_output output = {.write = write_out, .ctx = &conversion};
    const struct etcd_read_options options = {
        .path = request->file,
        .wal_dir = request->etcd_wal_dir[0] != '\0' ? request->etcd_wal_dir : NULL,
        .scratch_dir = request->scratch_dir,
        .skips_hash_check = request->skips_hash_check != 0,
        .sort_bytes = ETCD_READ_SORT_BYTES,
        .output = fd >= 0 ? &output : NULL,
        .events = {on_warning, on_progress, &conversion}};

    MS_TRY(request->work == MS_OFFLINE_EXTRACT_SEED
               ? write_seed(options, request->target.revision, fd, out, err)
               : etcd_reader_run(&options, out, err));
    describe(out, events);
    return MS_OK;
}
