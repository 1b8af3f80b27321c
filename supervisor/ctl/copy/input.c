#include "supervisor/ctl/copy/input.h"

#include <errno.h>
#include <sys/mman.h>
#include <unistd.h>

#include "common/base/text.h"
#include "common/config/config.h"
#include "common/kv/command.h"
#include "common/os/file.h"
#include "supervisor/ctl/client/buffer.h"

/*
 * Piped input is saved in a temporary file. Input below this size stays in memory, so it needs no
 * writable directory.
 */
#define SPOOL_MEMORY_BYTES ((off_t)16 << 20)
#define COPY_BYTES         65536

/* JSON can need six bytes for each byte of the largest key and value. */
#define LINE_BYTES_MAX (6 * (MS_CONFIG_REQUEST_BYTES_MAX + 2 * (size_t)MS_KEY_BYTES_MAX))

/* Visits the text before a line feed, or at the end. Carriage returns can split it further. */
static int visit_text(struct ms_bytes text, bool has_line_feed, copy_input_fn *visit, void *ctx,
                      struct ms_err *err)
{
    const bool has_line_end =
        has_line_feed || (text.len_bytes > 0 && text.data[text.len_bytes - 1] == '\r');
    struct ms_bytes line = {0};

    if (ms_text_begin(&text, "the input", err) != MS_OK) {
        return MS_EINVAL; /* The command line is not at fault. */
    }
    do {
        (void)ms_text_take_line(&text, &line);
        MS_TRY(visit(ctx, line, has_line_end || text.len_bytes > 0, err));
    } while (text.len_bytes > 0);
    return MS_OK;
}

int copy_input_each_line(int fd, copy_input_fn *visit, void *ctx, struct ms_err *err)
{
    struct buffer input = {.limit_bytes = LINE_BYTES_MAX};
    bool is_at_end = false;
    int rc;

    while (!is_at_end) {
        struct ms_bytes line;

        MS_TRY_GOTO(out, buffer_take_line(&input, &line)
                             ? visit_text(line, true, visit, ctx, err)
                             : buffer_read(&input, fd, &is_at_end, err));
    }
    rc = visit_text(buffer_take_rest(&input), false, visit, ctx, err);
out:
    buffer_fini(&input);
    return rc;
}

/* ---- copying a pipe -------------------------------------------------------------------------- */

/* Appends the rest of `from` to `to`, but stops once *size_bytes has reached limit_bytes. */
static int copy(int from, int to, off_t *size_bytes, off_t limit_bytes, struct ms_err *err)
{
    char data[COPY_BYTES];
    ssize_t got = COPY_BYTES;

    while (got == COPY_BYTES && *size_bytes < limit_bytes) {
        got = ms_file_read(from, data, sizeof(data));
        if (got < 0) {
            return ms_err_set(err, MS_EIO, errno, "cannot read the input");
        }
        if (!ms_file_write_at(to, data, (size_t)got, *size_bytes)) {
            return ms_err_set(err, MS_EIO, errno,
                              "cannot write a temporary copy of the input (set TMPDIR)");
        }
        *size_bytes += got;
    }
    return MS_OK;
}

/* Copies the in-memory file *fd to a temporary file on disk, and sets *fd to that file. */
static int move_to_disk(int *fd, struct ms_err *err)
{
    const char *dir = ms_file_temporary_dir();
    const int disk_fd = ms_file_open_temporary(dir);
    off_t size_bytes = 0;
    int rc;

    if (disk_fd < 0) {
        return ms_err_set(err, MS_EIO, errno,
                          "cannot create a temporary copy of the input in %s (set TMPDIR)", dir);
    }
    rc = copy(*fd, disk_fd, &size_bytes, INT64_MAX, err);
    (void)close(*fd);
    *fd = disk_fd;
    return rc;
}

int copy_input_spool(int fd, int *out, struct ms_err *err)
{
    off_t size_bytes = 0;

    *out = memfd_create("import", MFD_CLOEXEC);
    if (*out < 0) {
        return ms_err_set(err, MS_EIO, errno, "cannot create a temporary copy of the input");
    }
    MS_TRY(copy(fd, *out, &size_bytes, SPOOL_MEMORY_BYTES, err));
    if (size_bytes < SPOOL_MEMORY_BYTES) {
        return MS_OK;
    }
    MS_TRY(move_to_disk(out, err));
    return copy(fd, *out, &size_bytes, INT64_MAX, err);
}
