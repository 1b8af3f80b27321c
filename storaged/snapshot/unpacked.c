#include "storaged/snapshot/unpacked.h"

#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/array.h"
#include "common/os/dir.h"
#include "common/os/file.h"
#include "storaged/disk/io.h"
#include "storaged/engine/content_check.h"
#include "storaged/snapshot/format.h"
#include "storaged/snapshot/writer.h"

/* This file holds the last TAIL_BYTES, the first chunk, and the headers of the other chunks. */
#define FRAMES_NAME      "FRAMES"
#define TAIL_BYTES       (1 + SNAPSHOT_END_BYTES + SNAPSHOT_CHUNK_HEADER_BYTES)
#define STRIDE_BYTES     (SNAPSHOT_CHUNK_HEADER_BYTES + SNAPSHOT_CHUNK_BYTES)
#define READ_AHEAD_BYTES (1 << 20)

struct file {
    char name[ENGINE_FILE_NAME_MAX + 1];
    uint64_t size_bytes;
    uint64_t start; /* Offset of its first item in the concatenated payloads of the chunks. */
};

struct unpacked {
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

static off_t frames_offset(uint64_t offset)
{
    const uint64_t chunk = offset / STRIDE_BYTES;

    return (off_t)(TAIL_BYTES + offset - (chunk > 0 ? chunk - 1 : 0) * SNAPSHOT_CHUNK_BYTES);
}

/* Lists the files, and computes their places in the snapshot. */
static int load(struct unpacked *dir, struct ms_err *err)
{
    struct ms_dir list = ms_dir_open(dir->dir_fd, ".");
    uint8_t fields[SNAPSHOT_HEADER_BYTES] = {0};
    struct ms_wire wire = ms_wire_reader(fields, sizeof(fields));
    struct snapshot_header header = {0};
    struct stat st;
    uint64_t end;

    for (dir->count = 0; ms_dir_next(&list);) {
        if (fstatat(list.fd, list.name, &st, 0) != 0) {
            list.error = errno;
        } else if (MS_ARRAY_RESERVE(&dir->files, &dir->capacity, dir->count + 1) != MS_OK) {
            return ms_dir_close(&list, ms_err_set(err, MS_ENOMEM, 0, "out of memory"), "", err);
        } else if (st.st_size > 0 && content_check_is_database_file(list.name)) {
            (void)snprintf(dir->files[dir->count].name, sizeof(dir->files->name), "%.*s",
                           ENGINE_FILE_NAME_MAX, list.name);
            dir->files[dir->count++].size_bytes = (uint64_t)st.st_size;
        }
    }
    MS_TRY(ms_dir_close(&list, MS_OK, dir->path, err));
    if (ms_file_read_at(dir->frames_fd, fields, sizeof(fields),
                        frames_offset(SNAPSHOT_CHUNK_HEADER_BYTES)) < 0) {
        return DISK_IO_ERROR(err, "cannot read %s/" FRAMES_NAME, dir->path);
    }
    snapshot_wire_header(&wire, &header);
    end = SNAPSHOT_HEADER_BYTES + header.conf_bytes;
    qsort(dir->files, dir->count, sizeof(*dir->files), compare_names);
    for (struct file *file = dir->files; file < dir->files + dir->count; file++) {
        file->start = end;
        end += howmany(file->size_bytes, ENGINE_FILE_PART_MAX) * item_header_bytes(file) +
               file->size_bytes;
    }
    end += 1 + SNAPSHOT_END_BYTES;
    dir->size_bytes = end + howmany(end, SNAPSHOT_CHUNK_BYTES) * SNAPSHOT_CHUNK_HEADER_BYTES;
    dir->current = SIZE_MAX;
    return MS_OK;
}

int unpacked_open(const char *path, int flags, struct unpacked **out, struct ms_err *err)
{
    struct unpacked *dir = malloc(sizeof(*dir));
    int rc;

    if (dir == NULL) {
        return ms_err_set(err, MS_ENOMEM, 0, "out of memory while opening %s", path);
    }
    *dir = (struct unpacked){.fd = -1};
    (void)snprintf(dir->path, sizeof(dir->path), "%s", path);
    dir->dir_fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    dir->frames_fd = dir->dir_fd < 0
                         ? -1
                         : openat(dir->dir_fd, FRAMES_NAME, flags | O_NONBLOCK | O_CLOEXEC, 0600);
    rc = dir->frames_fd >= 0 ? load(dir, err)
                             : ms_err_set(err, errno == ENOENT ? MS_ENOENT : disk_io_status(errno),
                                          errno, "cannot open %s", path);
    if (rc != MS_OK) {
        unpacked_close(dir, false);
        return rc;
    }
    *out = dir;
    return MS_OK;
}

void unpacked_close(struct unpacked *dir, bool removes)
{
    if (dir != NULL) {
        ms_file_close(dir->fd);
        ms_file_close(dir->frames_fd);
        ms_file_close(dir->dir_fd);
        if (removes) {
            (void)ms_dir_remove(AT_FDCWD, dir->path, NULL); /* The next startup tries again. */
        }
        free(dir->files);
        free(dir);
    }
}

static ssize_t read_file(struct unpacked *dir, size_t i, uint8_t *dst, size_t len_bytes,
                         uint64_t at)
{
    if (dir->current != i || dir->fd < 0) {
        ms_file_close(dir->fd);
        dir->current = i;
        dir->fd = ms_file_open(dir->dir_fd, dir->files[i].name, O_RDONLY | O_NOFOLLOW);
    }
    (void)posix_fadvise(dir->fd, (off_t)at, READ_AHEAD_BYTES, POSIX_FADV_WILLNEED);
    return dir->fd < 0 ? -1 : ms_file_read_at(dir->fd, dst, len_bytes, (off_t)at);
}

/* Reads from the header or from the data of one item. `at` counts from the file's first item. */
static ssize_t read_item(struct unpacked *dir, size_t i, uint8_t *dst, size_t len_bytes,
                         uint64_t at)
{
    struct file *file = &dir->files[i];
    const size_t header_bytes = item_header_bytes(file);
    const uint64_t part_at = at / (header_bytes + ENGINE_FILE_PART_MAX) * ENGINE_FILE_PART_MAX;
    size_t part_bytes = MIN(file->size_bytes - part_at, ENGINE_FILE_PART_MAX);
    size_t name_bytes = strlen(file->name);
    uint8_t header[1 + SNAPSHOT_RECORD_BYTES + ENGINE_FILE_NAME_MAX];
    struct ms_wire wire = ms_wire_writer(header, sizeof(header));

    at %= header_bytes + ENGINE_FILE_PART_MAX;
    if (at >= header_bytes) {
        at -= header_bytes;
        return read_file(dir, i, dst, MIN(len_bytes, part_bytes - at), part_at + at);
    }
    ms_wire_constant(&wire, SNAPSHOT_TAG_FILE, 1);
    snapshot_wire_named(&wire, &name_bytes, &part_bytes);
    ms_wire_array(&wire, (uint8_t *)file->name, name_bytes);
    memcpy(dst, header + at, MIN(len_bytes, header_bytes - at));
    return (ssize_t)MIN(len_bytes, header_bytes - at);
}

/* Reads as many bytes as are stored in one place. */
static ssize_t read_piece(struct unpacked *dir, uint8_t *dst, size_t len_bytes, uint64_t offset)
{
    const uint64_t rest = dir->size_bytes - offset;
    const size_t in_chunk = offset % STRIDE_BYTES;
    const size_t framing =
        SNAPSHOT_CHUNK_HEADER_BYTES + (offset < STRIDE_BYTES ? dir->files[0].start : 0);
    const uint64_t at = offset - (offset / STRIDE_BYTES + 1) * SNAPSHOT_CHUNK_HEADER_BYTES;
    size_t i = dir->current < dir->count && dir->files[dir->current].start <= at ? dir->current : 0;

    if (rest <= TAIL_BYTES) {
        return ms_file_read_at(dir->frames_fd, dst, MIN(len_bytes, rest),
                               (off_t)(TAIL_BYTES - rest));
    }
    len_bytes = MIN(len_bytes, rest - TAIL_BYTES);
    if (in_chunk < framing) {
        return ms_file_read_at(dir->frames_fd, dst, MIN(len_bytes, framing - in_chunk),
                               frames_offset(offset));
    }
    while (i + 1 < dir->count && dir->files[i + 1].start <= at) {
        i++;
    }
    return read_item(dir, i, dst, MIN(len_bytes, STRIDE_BYTES - in_chunk),
                     at - dir->files[i].start);
}

ssize_t unpacked_read(struct unpacked *dir, uint8_t *dst, size_t len_bytes, uint64_t offset)
{
    size_t done = 0;
    ssize_t got = 0;

    while (dir->count > 0 && done < len_bytes && offset + done < dir->size_bytes &&
           (got = read_piece(dir, dst + done, len_bytes - done, offset + done)) > 0) {
        done += (size_t)got;
    }
    return got < 0 ? -1 : (ssize_t)done;
}

int unpacked_record(void *ctx, const uint8_t *data, size_t len_bytes, struct ms_err *err)
{
    struct unpacked *dir = ctx;
    const uint64_t offset = dir->recorded_bytes;
    const size_t framing = offset < STRIDE_BYTES ? STRIDE_BYTES : SNAPSHOT_CHUNK_HEADER_BYTES;
    const size_t kept = MIN(len_bytes, framing - MIN(framing, offset % STRIDE_BYTES));
    const size_t last = MIN(len_bytes, TAIL_BYTES);

    memmove(dir->tail, dir->tail + last, TAIL_BYTES - last);
    memcpy(dir->tail + TAIL_BYTES - last, data + len_bytes - last, last);
    dir->recorded_bytes += len_bytes;
    return ms_file_write_at(dir->frames_fd, data, kept, frames_offset(offset))
               ? MS_OK
               : DISK_IO_ERROR(err, "cannot write %s/" FRAMES_NAME, dir->path);
}

int unpacked_record_files(struct unpacked *dir, const struct engine_snapshot_info *info,
                          const atomic_bool *cancel, struct ms_err *err)
{
    uint8_t part[ENGINE_FILE_PART_MAX];
    struct snapshot_writer *writer;
    struct engine_sink sink;
    int rc;

    MS_TRY(snapshot_writer_create(&(struct snapshot_output){unpacked_record, dir}, &writer, err));
    snapshot_writer_disable_compression(writer); /* RocksDB has compressed the files. */
    snapshot_writer_sink(writer, &sink);
    MS_TRY_GOTO(out, snapshot_writer_begin(writer, info, SNAPSHOT_ENGINE_CHECKPOINT, err));
    for (size_t i = 0; i < dir->count; i++) {
        for (uint64_t at = 0; at < dir->files[i].size_bytes; at += sizeof(part)) {
            const ssize_t got = read_file(dir, i, part, sizeof(part), at);

            if (got < 0 || atomic_load(cancel)) {
                rc = got < 0
                         ? DISK_IO_ERROR(err, "cannot read %s/%s", dir->path, dir->files[i].name)
                         : ms_err_set(err, MS_EAGAIN, 0, "reading %s was canceled", dir->path);
                goto out;
            }
            MS_TRY_GOTO(out, sink.file(sink.ctx, dir->files[i].name, part, (size_t)got, err));
        }
    }
    rc = snapshot_writer_finish(writer, &(uint64_t){0}, err);
out:
    snapshot_writer_destroy(writer);
    return rc;
}

int unpacked_finish(struct unpacked *dir, uint64_t *size_bytes, struct ms_err *err)
{
    if (!ms_file_write_at(dir->frames_fd, dir->tail, TAIL_BYTES, 0) || fsync(dir->frames_fd) != 0 ||
        fsync(dir->dir_fd) != 0) {
        return DISK_IO_ERROR(err, "cannot write %s/" FRAMES_NAME, dir->path);
    }
    MS_TRY(load(dir, err));
    *size_bytes = dir->size_bytes;
    return dir->size_bytes == dir->recorded_bytes
               ? MS_OK
               : ms_err_set(err, MS_ECORRUPT, 0, "%s does not match its snapshot", dir->path);
}
