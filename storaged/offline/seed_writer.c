#include "storaged/offline/seed_writer.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <string.h>
#include <sys/param.h>

#include "common/kv/op.h"
#include "common/os/file.h"

static int write_error(struct ms_err *err)
{
    return ms_err_set(err, MS_EIO, errno, "cannot write the temporary file (set TMPDIR)");
}

static int write_item(struct seed_writer *writer, const struct ms_offline_change *item,
                      const uint8_t *key, const uint8_t *value, struct ms_err *err)
{
    return fwrite(item, sizeof(*item), 1, writer->file) == 1 &&
                   fwrite(key, item->key_bytes, 1, writer->file) == 1 &&
                   (item->value_bytes == 0 ||
                    fwrite(value, item->value_bytes, 1, writer->file) == 1)
               ? MS_OK
               : write_error(err);
}

static int end_key(struct seed_writer *writer, struct ms_err *err)
{
    const int rc = writer->base.mod_revision != 0 || writer->changes_next
                       ? write_item(writer, &writer->base, writer->key, writer->key, err)
                       : MS_OK;

    writer->base = (struct ms_offline_change){0};
    writer->changes_next = false;
    return rc;
}

static int on_record(void *ctx, const uint8_t *name, size_t name_bytes, const uint8_t *value,
                     size_t value_bytes, struct ms_err *err)
{
    (void)ctx, (void)name, (void)name_bytes, (void)value, (void)value_bytes, (void)err;
    return MS_OK;
}

static int on_key(void *ctx, const uint8_t *key, size_t key_bytes, const struct engine_rev *revs,
                  size_t count, struct ms_err *err)
{
    struct seed_writer *writer = ctx;
    int rc = MS_OK;

    if (ms_key_compare(key, key_bytes, writer->key, writer->base.key_bytes) != 0) {
        rc = end_key(writer, err);
        writer->base.key_bytes = (uint32_t)key_bytes;
        memcpy(writer->key, key, key_bytes);
    }
    for (size_t i = 0; i < count; i++) {
        if (revs[i].revision <= writer->revision) {
            writer->base.mod_revision = revs[i].tombstone ? 0 : revs[i].revision;
        }
        writer->changes_next |= revs[i].revision == writer->revision + 1;
    }
    return rc;
}

static int write_version(struct seed_writer *writer, const struct ms_kv *kv, struct ms_err *err)
{
    const struct ms_offline_change item = {.create_revision = kv->create_revision,
                                           .mod_revision = kv->mod_revision,
                                           .version = kv->version,
                                           .lease = kv->lease,
                                           .key_bytes = (uint32_t)kv->key_bytes,
                                           .value_bytes = (uint32_t)kv->value_bytes};

    return write_item(writer, &item, kv->key, kv->value, err);
}

static int on_change(void *ctx, const struct engine_change *change, struct ms_err *err)
{
    struct seed_writer *writer = ctx;

    MS_TRY(end_key(writer, err));
    return change->kv.mod_revision > writer->revision ? write_version(writer, &change->kv, err)
                                                      : MS_OK;
}

int seed_writer_open(struct seed_writer *writer, int fd, uint64_t revision,
                     struct engine_sink *sink, struct ms_err *err)
{
    const int own_fd = fcntl(fd, F_DUPFD_CLOEXEC, 0);

    *writer = (struct seed_writer){.file = own_fd >= 0 ? fdopen(own_fd, "w") : NULL,
                                   .revision = revision};
    *sink = (struct engine_sink){on_record, on_key, on_change, .ctx = writer};
    if (writer->file == NULL) {
        (void)write_error(err);
        ms_file_close(own_fd);
        return MS_EIO;
    }
    return MS_OK;
}

int seed_writer_close(struct seed_writer *writer, int status, struct ms_err *err)
{
    const bool is_written = fclose(writer->file) == 0;

    MS_TRY(status);
    return is_written ? MS_OK : write_error(err);
}

struct key_scan {
    struct seed_writer writer;
    const struct check_events *events;
    struct ms_err *err;
    int status;
};

static bool on_version(void *ctx, const struct ms_kv *kv)
{
    struct key_scan *scan = ctx;

    scan->events->progress(scan->events->ctx, "extracting", 0, 0);
    scan->status = write_version(&scan->writer, kv, scan->err);
    return scan->status == MS_OK;
}

int seed_writer_keys(struct engine *engine, const struct ms_offline_request *request,
                     const struct check_events *events, int fd, struct ms_err *err)
{
    const struct ms_scan range = {
        .prefix = request->prefix[0] != '\0' ? (const uint8_t *)request->prefix : NULL,
        .prefix_bytes = strlen(request->prefix),
        .revision = request->target.revision};
    struct key_scan scan = {.events = events, .err = err};
    struct ms_store_meta meta;
    int rc;

    engine_meta(engine, &meta);
    if (range.revision < meta.compact_revision || range.revision > meta.revision) {
        return ms_err_set(err, MS_ERANGE, 0,
                          "%s has only the revisions from %" PRIu64 " to %" PRIu64, request->file,
                          MAX(meta.compact_revision, 1), meta.revision);
    }
    MS_TRY(seed_writer_open(&scan.writer, fd, range.revision, &(struct engine_sink){0}, err));
    MS_TRY_GOTO(out, engine_range(engine, &range, on_version, &scan, err));
    rc = scan.status;
out:
    return seed_writer_close(&scan.writer, rc, err);
}
