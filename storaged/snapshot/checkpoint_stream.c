/*
 * The chunks of the snapshot are uncompressed, and chunks and file parts are as large as possible.
 * The place of every byte therefore follows from the names and sizes of the files:
 *
 *     payload:  header | configuration | item header | file part | ... | end item
 *     snapshot: chunk header | SNAPSHOT_CHUNK_BYTES of payload | ... | chunk header | the rest
 *
 * File parts are read from the checkpoint, and item headers are computed. Everything else is
 * recorded from one run of the snapshot writer:
 *
 *     FRAMES_NAME: the whole of chunk 0 | header of chunk 1 | header of chunk 2 | ...
 *     in memory:   the tail, which is the last TAIL_BYTES of the snapshot
 *
 * Nothing is synced, because a stream does not outlive its process.
 */
#include "storaged/snapshot/checkpoint_stream.h"

#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/array.h"
#include "common/os/dir.h"
#include "common/os/file.h"
#include "storaged/disk/io.h"
#include "storaged/disk/trash.h"
#include "storaged/engine/content_check.h"
#include "storaged/snapshot/format.h"
#include "storaged/snapshot/writer.h"

#define FRAMES_NAME      "FRAMES"
#define STRIDE_BYTES     (SNAPSHOT_CHUNK_HEADER_BYTES + SNAPSHOT_CHUNK_BYTES)
#define READ_AHEAD_BYTES (1 << 20)

/* The end item with its tag, and the chunk header that may lie inside it. */
#define TAIL_BYTES (1 + SNAPSHOT_END_BYTES + SNAPSHOT_CHUNK_HEADER_BYTES)

struct file {
    char name[ENGINE_FILE_NAME_MAX + 1];
    uint64_t size_bytes;
    uint64_t start; /* Offset of its first item in the concatenated payloads of the chunks. */
};

struct checkpoint_stream {
    char path[PATH_MAX];
    int dir_fd;
    int frames_fd;
    struct file *files;
    size_t count;
    size_t capacity;
    size_t current; /* The file that is open as `fd`. */
    int fd;
    uint64_t size_bytes;
    uint64_t recorded_bytes;
    uint8_t tail[TAIL_BYTES];
};

static int compare_names(const void *left, const void *right)
{
    return strcmp(((const struct file *)left)->name, ((const struct file *)right)->name);
}

static size_t item_header_bytes(const struct file *file)
{
    return 1 + SNAPSHOT_RECORD_BYTES + strlen(file->name);
}

/* Maps an offset in the first chunk or in a chunk header to its offset in FRAMES_NAME. */
static off_t frames_offset(uint64_t offset)
{
    const uint64_t chunk = offset / STRIDE_BYTES;

    return (off_t)(offset - (chunk > 0 ? chunk - 1 : 0) * SNAPSHOT_CHUNK_BYTES);
}

static int add_file(struct checkpoint_stream *stream, const char *name, uint64_t size_bytes,
                    struct ms_err *err)
{
    struct file file = {.size_bytes = size_bytes};

    if (MS_ARRAY_RESERVE(&stream->files, &stream->capacity, stream->count + 1) != MS_OK) {
        return ms_err_set(err, MS_ENOMEM, 0, "out of memory while listing %s", stream->path);
    }
    (void)snprintf(file.name, sizeof(file.name), "%.*s", ENGINE_FILE_NAME_MAX, name);
    stream->files[stream->count++] = file;
    return MS_OK;
}

/* Lists the database files that are not empty, sorted by name. */
static int list_files(struct checkpoint_stream *stream, struct ms_err *err)
{
    struct ms_dir list = ms_dir_open(stream->dir_fd, ".");
    struct stat st;
    int rc = MS_OK;

    while (ms_dir_next(&list)) {
        if (fstatat(list.fd, list.name, &st, 0) != 0) {
            list.error = errno;
        } else if (st.st_size > 0 && content_check_is_database_file(list.name)) {
            MS_TRY_GOTO(out, add_file(stream, list.name, (uint64_t)st.st_size, err));
        }
    }
    if (stream->count > 0) {
        qsort(stream->files, stream->count, sizeof(*stream->files), compare_names);
    }
out:
    return ms_dir_close(&list, rc, stream->path, err);
}

/* Computes where each file starts, and the size of the snapshot. */
static void place_files(struct checkpoint_stream *stream, size_t conf_bytes)
{
    uint64_t end = SNAPSHOT_HEADER_BYTES + conf_bytes;

    for (size_t i = 0; i < stream->count; i++) {
        struct file *file = &stream->files[i];

        file->start = end;
        end += howmany(file->size_bytes, ENGINE_FILE_PART_MAX) * item_header_bytes(file) +
               file->size_bytes;
    }
    end += 1 + SNAPSHOT_END_BYTES;
    stream->size_bytes = end + howmany(end, SNAPSHOT_CHUNK_BYTES) * SNAPSHOT_CHUNK_HEADER_BYTES;
}

static ssize_t read_file(struct checkpoint_stream *stream, size_t i, uint8_t *dst, size_t len_bytes,
                         uint64_t at)
{
    if (stream->current != i || stream->fd < 0) {
        ms_file_close(stream->fd);
        stream->current = i;
        stream->fd = ms_file_open(stream->dir_fd, stream->files[i].name, O_RDONLY | O_NOFOLLOW);
    }
    (void)posix_fadvise(stream->fd, (off_t)at, READ_AHEAD_BYTES, POSIX_FADV_WILLNEED);
    return stream->fd < 0 ? -1 : ms_file_read_at(stream->fd, dst, len_bytes, (off_t)at);
}

/* Reads from the header or from the data of one item. `at` counts from the file's first item. */
static ssize_t read_item(struct checkpoint_stream *stream, size_t i, uint8_t *dst, size_t len_bytes,
                         uint64_t at)
{
    struct file *file = &stream->files[i];
    const size_t header_bytes = item_header_bytes(file);
    const uint64_t part_at = at / (header_bytes + ENGINE_FILE_PART_MAX) * ENGINE_FILE_PART_MAX;
    size_t part_bytes = MIN(file->size_bytes - part_at, ENGINE_FILE_PART_MAX);
    size_t name_bytes = strlen(file->name);
    uint8_t header[1 + SNAPSHOT_RECORD_BYTES + ENGINE_FILE_NAME_MAX];
    struct ms_wire wire = ms_wire_writer(header, sizeof(header));

    at %= header_bytes + ENGINE_FILE_PART_MAX;
    if (at >= header_bytes) {
        at -= header_bytes;
        return read_file(stream, i, dst, MIN(len_bytes, part_bytes - at), part_at + at);
    }
    ms_wire_constant(&wire, SNAPSHOT_TAG_FILE, 1);
    snapshot_wire_named(&wire, &name_bytes, &part_bytes);
    ms_wire_array(&wire, (uint8_t *)file->name, name_bytes);
    memcpy(dst, header + at, MIN(len_bytes, header_bytes - at));
    return (ssize_t)MIN(len_bytes, header_bytes - at);
}

/* Returns the file that holds an offset of the payload. Most reads continue in the open file. */
static size_t find_file(const struct checkpoint_stream *stream, uint64_t at)
{
    size_t i = stream->files[stream->current].start <= at ? stream->current : 0;

    while (i + 1 < stream->count && stream->files[i + 1].start <= at) {
        i++;
    }
    return i;
}

/* Reads as many bytes as are stored in one place. */
static ssize_t read_piece(struct checkpoint_stream *stream, uint8_t *dst, size_t len_bytes,
                          uint64_t offset)
{
    const uint64_t rest = stream->size_bytes - offset;
    const size_t in_chunk = offset % STRIDE_BYTES;
    const size_t framing =
        SNAPSHOT_CHUNK_HEADER_BYTES + (offset < STRIDE_BYTES ? stream->files[0].start : 0);
    const uint64_t at = offset - (offset / STRIDE_BYTES + 1) * SNAPSHOT_CHUNK_HEADER_BYTES;
    size_t i;

    if (rest <= TAIL_BYTES) {
        len_bytes = MIN(len_bytes, rest);
        memcpy(dst, stream->tail + TAIL_BYTES - rest, len_bytes);
        return (ssize_t)len_bytes;
    }
    len_bytes = MIN(len_bytes, rest - TAIL_BYTES);
    if (in_chunk < framing) {
        return ms_file_read_at(stream->frames_fd, dst, MIN(len_bytes, framing - in_chunk),
                               frames_offset(offset));
    }
    i = find_file(stream, at);
    return read_item(stream, i, dst, MIN(len_bytes, STRIDE_BYTES - in_chunk),
                     at - stream->files[i].start);
}

ssize_t checkpoint_stream_read(struct checkpoint_stream *stream, uint8_t *dst, size_t len_bytes,
                               uint64_t offset)
{
    size_t done = 0;
    ssize_t got = 0;

    while (stream->count > 0 && done < len_bytes && offset + done < stream->size_bytes &&
           (got = read_piece(stream, dst + done, len_bytes - done, offset + done)) > 0) {
        done += (size_t)got;
    }
    return got < 0 ? -1 : (ssize_t)done;
}

/* Receives one whole chunk from the snapshot writer. */
static int record_chunk(void *ctx, const uint8_t *data, size_t len_bytes, struct ms_err *err)
{
    struct checkpoint_stream *stream = ctx;
    const uint64_t offset = stream->recorded_bytes;
    const size_t kept = offset == 0 ? len_bytes : SNAPSHOT_CHUNK_HEADER_BYTES;
    const size_t last = MIN(len_bytes, TAIL_BYTES);

    /* If the last chunk is short, the tail begins in the chunk before it. */
    memmove(stream->tail, stream->tail + last, TAIL_BYTES - last);
    memcpy(stream->tail + TAIL_BYTES - last, data + len_bytes - last, last);
    stream->recorded_bytes += len_bytes;
    return ms_file_write_at(stream->frames_fd, data, kept, frames_offset(offset))
               ? MS_OK
               : DISK_IO_ERROR(err, "cannot write %s/" FRAMES_NAME, stream->path);
}

static int record_file(struct checkpoint_stream *stream, size_t i, const struct engine_sink *sink,
                       const atomic_bool *cancel, struct ms_err *err)
{
    const struct file *file = &stream->files[i];
    uint8_t part[ENGINE_FILE_PART_MAX];

    for (uint64_t at = 0; at < file->size_bytes; at += sizeof(part)) {
        const ssize_t got = read_file(stream, i, part, sizeof(part), at);

        if (got < 0) {
            return DISK_IO_ERROR(err, "cannot read %s/%s", stream->path, file->name);
        }
        if (atomic_load(cancel)) {
            return ms_err_set(err, MS_EAGAIN, 0, "reading %s was canceled", stream->path);
        }
        MS_TRY(sink->file(sink->ctx, file->name, part, (size_t)got, err));
    }
    return MS_OK;
}

static int record_snapshot(struct checkpoint_stream *stream,
                           const struct engine_snapshot_info *info, const atomic_bool *cancel,
                           struct ms_err *err)
{
    struct snapshot_writer *writer;
    struct engine_sink sink;
    int rc;

    MS_TRY(snapshot_writer_create(&(struct snapshot_output){record_chunk, stream}, &writer, err));
    snapshot_writer_disable_compression(writer); /* RocksDB has compressed the files. */
    snapshot_writer_sink(writer, &sink);
    MS_TRY_GOTO(out, snapshot_writer_begin(writer, info, SNAPSHOT_ENGINE_CHECKPOINT, err));
    for (size_t i = 0; i < stream->count; i++) {
        MS_TRY_GOTO(out, record_file(stream, i, &sink, cancel, err));
    }
    rc = snapshot_writer_finish(writer, &(uint64_t){0}, err);
out:
    snapshot_writer_destroy(writer);
    return rc;
}

static int open_directory(struct checkpoint_stream *stream, struct ms_err *err)
{
    stream->dir_fd = open(stream->path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (stream->dir_fd >= 0) {
        stream->frames_fd =
            openat(stream->dir_fd, FRAMES_NAME, O_RDWR | O_CREAT | O_NONBLOCK | O_CLOEXEC, 0600);
    }
    if (stream->frames_fd < 0) {
        return ms_err_set(err, errno == ENOENT ? MS_ENOENT : disk_io_status(errno), errno,
                          "cannot open %s", stream->path);
    }
    return MS_OK;
}

static void release_files(struct checkpoint_stream *stream)
{
    ms_file_close(stream->fd);
    ms_file_close(stream->frames_fd);
    ms_file_close(stream->dir_fd);
    free(stream->files);
}

int checkpoint_stream_create(const char *path, const struct engine_snapshot_info *info,
                             const atomic_bool *cancel, struct checkpoint_stream **out,
                             uint64_t *size_bytes, struct ms_err *err)
{
    struct checkpoint_stream *stream = malloc(sizeof(*stream));
    int rc;

    if (stream == NULL) {
        return ms_err_set(err, MS_ENOMEM, 0, "out of memory while opening %s", path);
    }
    *stream = (struct checkpoint_stream){.dir_fd = -1, .frames_fd = -1, .fd = -1};
    (void)snprintf(stream->path, sizeof(stream->path), "%s", path);
    MS_TRY_GOTO(fail, open_directory(stream, err));
    MS_TRY_GOTO(fail, list_files(stream, err));
    place_files(stream, info->conf_bytes);
    MS_TRY_GOTO(fail, record_snapshot(stream, info, cancel, err));
    if (stream->recorded_bytes != stream->size_bytes) {
        rc = ms_err_set(err, MS_ECORRUPT, 0, "%s does not match its snapshot", path);
        goto fail;
    }
    *size_bytes = stream->size_bytes;
    *out = stream;
    return MS_OK;

fail:
    release_files(stream);
    free(stream);
    return rc;
}

void checkpoint_stream_destroy(struct checkpoint_stream *stream)
{
    if (stream == NULL) {
        return;
    }
    release_files(stream);
    (void)trash_remove_dir(AT_FDCWD, stream->path, NULL); /* The next startup tries again. */
    free(stream);
}
