/*
 * Passes the converted snapshot from the conversion thread to the reading thread (the owner)
 * through a ring buffer. The ring has no lock, because the conversion thread has a low priority and
 * could block the owner for a long time while holding a lock.
 */
#include "storaged/etcd/export_stream.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/param.h>
#include <sys/stat.h>

#include "common/base/log.h"
#include "common/os/eventfd.h"
#include "common/os/file.h"
#include "common/os/work_thread.h"
#include "storaged/etcd/bolt_format.h"
#include "storaged/etcd/export.h"
#include "storaged/snapshot/verify.h"

#define BUFFER_BYTES ((size_t)1 << 20)

/* The thread wakes the owner whenever it has produced this many bytes. */
#define PUBLISH_BYTES (BUFFER_BYTES / 8)

#define READ_BYTES 65536

struct export_stream {
    struct ms_work_thread thread;
    int ready_fd; /* eventfd that becomes readable when more bytes are available */
    sem_t wake;   /* posted when the owner has read bytes or canceled the conversion */
    /* the owner may read the first published_bytes of the output, and has read consumed_bytes */
    _Atomic uint64_t published_bytes;
    _Atomic uint64_t consumed_bytes;
    uint64_t size_bytes; /* set before the first bytes are published */

    /* The thread owns the following fields while the stream is busy. */
    int fd;
    bool to_etcd;
    uint64_t produced_bytes;
    int status;
    struct ms_err err;

    uint8_t buffer[BUFFER_BYTES];
};

/* ---- the thread ---- */

static void publish(struct export_stream *stream)
{
    atomic_store(&stream->published_bytes, stream->produced_bytes);
    ms_eventfd_signal(stream->ready_fd);
}

static int produce(void *ctx, const uint8_t *data, size_t len_bytes, struct ms_err *err)
{
    struct export_stream *stream = ctx;

    while (len_bytes > 0) {
        const uint64_t used_bytes = stream->produced_bytes - atomic_load(&stream->consumed_bytes);
        const size_t at = stream->produced_bytes % BUFFER_BYTES;
        const size_t part_bytes =
            MIN(len_bytes, MIN(BUFFER_BYTES - used_bytes, PUBLISH_BYTES - at % PUBLISH_BYTES));

        if (atomic_load(&stream->thread.cancel)) {
            return ms_err_set(err, MS_EAGAIN, 0, "converting the snapshot was canceled");
        }
        if (part_bytes == 0) {
            /* The loop checks again, so an interrupted or outdated wakeup is harmless. */
            (void)sem_wait(&stream->wake);
            continue;
        }
        memcpy(stream->buffer + at, data, part_bytes);
        data += part_bytes;
        len_bytes -= part_bytes;
        stream->produced_bytes += part_bytes;
        if (stream->produced_bytes % PUBLISH_BYTES == 0) {
            publish(stream);
        }
    }
    return MS_OK;
}

static int run_pass(struct export_stream *stream, const struct snapshot_output *output,
                    struct etcd_export_summary *summary)
{
    struct snapshot_source source = {.fd = stream->fd, .cancel = &stream->thread.cancel};
    const struct snapshot_input input = {
        .read = snapshot_source_read, .ctx = &source, .name = "for a client"};

    if (lseek(stream->fd, 0, SEEK_SET) != 0) {
        return ms_err_set(&stream->err, MS_EIO, errno, "cannot seek to the start of the snapshot");
    }
    return etcd_export(&input, output, summary, &stream->err);
}

static int convert(struct export_stream *stream)
{
    const struct snapshot_output output = {.write = produce, .ctx = stream};
    struct etcd_export_summary summary;

    MS_TRY(run_pass(stream, NULL, &summary));
    if (summary.argon2_users > 0) {
        ms_log(
            MS_LOG_WARN,
            "a client is saving a snapshot with Argon2id password hashes, which etcd cannot "
            "verify; before moving to etcd, set these passwords again with --password-hash bcrypt",
            MS_F_U64("count", summary.argon2_users), MS_F_STR("users", summary.argon2_names));
    }
    stream->size_bytes = summary.layout.pages * BOLT_PAGE_BYTES;
    MS_TRY(run_pass(stream, &output, &summary));
    publish(stream);
    return MS_OK;
}

static int copy(struct export_stream *stream)
{
    uint8_t part[READ_BYTES];
    struct stat st;

    if (fstat(stream->fd, &st) != 0) {
        return ms_err_set(&stream->err, MS_EIO, errno, "cannot get the size of the snapshot");
    }
    stream->size_bytes = (uint64_t)st.st_size;
    while (stream->produced_bytes < stream->size_bytes) {
        const size_t len_bytes = MIN(sizeof(part), stream->size_bytes - stream->produced_bytes);
        const ssize_t got =
            ms_file_read_at(stream->fd, part, len_bytes, (off_t)stream->produced_bytes);

        if (got != (ssize_t)len_bytes) {
            return ms_err_set(&stream->err, MS_EIO, got < 0 ? errno : 0,
                              "cannot read all of the snapshot");
        }
        MS_TRY(produce(stream, part, len_bytes, &stream->err));
    }
    publish(stream);
    return MS_OK;
}

static void run(void *ctx)
{
    struct export_stream *stream = ctx;

    stream->status = stream->to_etcd ? convert(stream) : copy(stream);
    /* If the file has been deleted, closing it frees its blocks, which can take long. */
    ms_file_close(stream->fd);
    stream->fd = -1;
}

/* ---- the owner ---- */

int export_stream_create(struct export_stream **out, struct ms_err *err)
{
    struct export_stream *stream = calloc(1, sizeof(*stream));
    int rc;

    if (stream == NULL) {
        return ms_err_set(err, MS_ENOMEM, 0, "cannot allocate the buffer of a snapshot download");
    }
    (void)sem_init(&stream->wake, 0, 0);
    stream->fd = -1;
    stream->ready_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    rc = stream->ready_fd >= 0
             ? ms_work_thread_init(&stream->thread, run, stream, err)
             : ms_err_set(err, MS_EIO, errno, "cannot create an eventfd for a snapshot download");
    if (rc != MS_OK) {
        export_stream_destroy(stream);
        return rc;
    }
    *out = stream;
    return MS_OK;
}

void export_stream_destroy(struct export_stream *stream)
{
    if (stream == NULL) {
        return;
    }
    export_stream_cancel(stream);
    ms_work_thread_fini(&stream->thread);
    ms_file_close(stream->fd);
    ms_file_close(stream->ready_fd);
    (void)sem_destroy(&stream->wake);
    free(stream);
}

void export_stream_fds(const struct export_stream *stream, int out[EXPORT_STREAM_FDS])
{
    out[0] = stream->ready_fd;
    out[1] = stream->thread.done_fd;
}

bool export_stream_is_busy(const struct export_stream *stream)
{
    return stream->thread.busy;
}

void export_stream_take_file(struct export_stream *stream, int fd, bool to_etcd)
{
    assert(!stream->thread.busy);
    stream->fd = fd;
    stream->to_etcd = to_etcd;
    stream->produced_bytes = 0;
    atomic_store(&stream->published_bytes, 0);
    atomic_store(&stream->consumed_bytes, 0);
    ms_work_thread_start(&stream->thread);
}

void export_stream_cancel(struct export_stream *stream)
{
    atomic_store(&stream->thread.cancel, true);
    (void)sem_post(&stream->wake);
}

int export_stream_collect(struct export_stream *stream, struct ms_err *err)
{
    (void)ms_eventfd_reset(stream->ready_fd);
    if (!ms_work_thread_collect(&stream->thread) || stream->status == MS_OK) {
        return MS_OK;
    }
    *err = stream->err;
    return stream->status;
}

size_t export_stream_available_bytes(const struct export_stream *stream)
{
    return atomic_load(&stream->published_bytes) - atomic_load(&stream->consumed_bytes);
}

uint64_t export_stream_size_bytes(const struct export_stream *stream)
{
    return stream->size_bytes;
}

void export_stream_read(struct export_stream *stream, uint8_t *dst, size_t len_bytes)
{
    const size_t at = atomic_load(&stream->consumed_bytes) % BUFFER_BYTES;
    const size_t first_bytes = MIN(len_bytes, BUFFER_BYTES - at);

    assert(len_bytes <= export_stream_available_bytes(stream));
    memcpy(dst, stream->buffer + at, first_bytes);
    memcpy(dst + first_bytes, stream->buffer, len_bytes - first_bytes);
    atomic_fetch_add(&stream->consumed_bytes, len_bytes);
    (void)sem_post(&stream->wake);
}
