#include "storaged/engine/rocks/checkpoint.h"

#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/os/dir.h"
#include "common/os/file.h"
#include "storaged/disk/dir.h"
#include "storaged/disk/io.h"

/* Without this marker, a database that lacks some of its files would look corrupt. */
#define INCOMPLETE_MARKER "INCOMPLETE"

/* RocksDB builds a checkpoint under a name with this suffix, and then renames it. */
#define UNFINISHED_SUFFIX ".tmp"

struct rocks_checkpoint_writer {
    char directory[PATH_MAX];
    int dir_fd;
    char name[ENGINE_FILE_NAME_MAX + 1]; /* the file being written, which is open as `fd` */
    int fd;
    uint64_t written_bytes;
    struct disk_writeback writeback;
};

/* ---- sending ---- */

int rocks_checkpoint_remove(const char *directory, struct ms_err *err)
{
    char unfinished[PATH_MAX + sizeof(UNFINISHED_SUFFIX)];

    MS_TRY(ms_dir_remove(AT_FDCWD, directory, err));
    (void)snprintf(unfinished, sizeof(unfinished), "%s" UNFINISHED_SUFFIX, directory);
    return ms_dir_remove(AT_FDCWD, unfinished, err);
}

/* ---- installing ---- */

static int write_failed(const struct rocks_checkpoint_writer *writer, const char *what,
                        struct ms_err *err)
{
    return DISK_IO_ERROR(err, "cannot %s %s/%s", what, writer->directory, writer->name);
}

static int end_file(struct rocks_checkpoint_writer *writer, struct ms_err *err)
{
    const int rc =
        writer->fd >= 0 && fsync(writer->fd) != 0 ? write_failed(writer, "fsync", err) : MS_OK;

    ms_file_close(writer->fd);
    writer->fd = -1;
    return rc;
}

static int begin_file(struct rocks_checkpoint_writer *writer, const char *name, struct ms_err *err)
{
    MS_TRY(end_file(writer, err));
    (void)snprintf(writer->name, sizeof(writer->name), "%s", name);
    writer->written_bytes = 0;
    writer->writeback = (struct disk_writeback){0};
    writer->fd = openat(writer->dir_fd, name, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    return writer->fd >= 0 ? MS_OK : write_failed(writer, "create", err);
}

static int sync_directory(const struct rocks_checkpoint_writer *writer, struct ms_err *err)
{
    return fsync(writer->dir_fd) == 0 ? MS_OK
                                      : DISK_IO_ERROR(err, "cannot fsync %s", writer->directory);
}

static bool is_not_marker(const char *name)
{
    return strcmp(name, INCOMPLETE_MARKER) != 0;
}

int rocks_checkpoint_writer_create(const char *directory, struct rocks_checkpoint_writer **out,
                                   struct ms_err *err)
{
    struct rocks_checkpoint_writer *writer = malloc(sizeof(*writer));
    int rc;

    if (writer == NULL) {
        return ms_err_set(err, MS_ENOMEM, 0, "out of memory while installing a checkpoint");
    }
    *writer = (struct rocks_checkpoint_writer){.dir_fd = -1, .fd = -1};
    (void)snprintf(writer->directory, sizeof(writer->directory), "%s", directory);
    MS_TRY_GOTO(fail, disk_dir_open(directory, &writer->dir_fd, err));
    MS_TRY_GOTO(fail, begin_file(writer, INCOMPLETE_MARKER, err));
    MS_TRY_GOTO(fail, sync_directory(writer, err));
    MS_TRY_GOTO(fail, ms_dir_remove_files(writer->dir_fd, is_not_marker, directory, err));
    *out = writer;
    return MS_OK;

fail:
    rocks_checkpoint_writer_destroy(writer);
    return rc;
}

int rocks_checkpoint_writer_append(struct rocks_checkpoint_writer *writer, const char *name,
                                   const uint8_t *data, size_t len_bytes, struct ms_err *err)
{
    if (strcmp(name, writer->name) != 0) {
        MS_TRY(begin_file(writer, name, err));
    }
    if (!ms_file_write_at(writer->fd, data, len_bytes, (off_t)writer->written_bytes)) {
        return write_failed(writer, "write", err);
    }
    writer->written_bytes += len_bytes;
    if (!disk_io_write_behind(writer->fd, &writer->writeback, writer->written_bytes)) {
        return write_failed(writer, "flush", err);
    }
    return MS_OK;
}

int rocks_checkpoint_writer_finish(struct rocks_checkpoint_writer *writer, struct ms_err *err)
{
    MS_TRY(end_file(writer, err));
    MS_TRY(sync_directory(writer, err));
    if (unlinkat(writer->dir_fd, INCOMPLETE_MARKER, 0) != 0) {
        return DISK_IO_ERROR(err, "cannot remove %s/" INCOMPLETE_MARKER, writer->directory);
    }
    return sync_directory(writer, err);
}

const char *rocks_checkpoint_writer_directory(const struct rocks_checkpoint_writer *writer)
{
    return writer->directory;
}

void rocks_checkpoint_writer_destroy(struct rocks_checkpoint_writer *writer)
{
    if (writer != NULL) {
        ms_file_close(writer->fd);
        ms_file_close(writer->dir_fd);
        free(writer);
    }
}

bool rocks_checkpoint_is_incomplete(const char *directory)
{
    char path[PATH_MAX + sizeof(INCOMPLETE_MARKER)];

    (void)snprintf(path, sizeof(path), "%s/" INCOMPLETE_MARKER, directory);
    return access(path, F_OK) == 0;
}
