#include "supervisor/ctl/copy/input.h"

#include <errno.h>
#include <inttypes.h>
#include <sys/mman.h>
#include <sys/stat.h>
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

/* Far more than the names and numbers of a line need, even with fields that users have added. */
#define SYNTAX_BYTES_MAX 131072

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

/* ---- the copy of a pipe ---- */

struct spool {
    int fd;
    off_t size_bytes;
};

static int append(struct spool *spool, struct ms_bytes data, struct ms_err *err)
{
    if (!ms_file_write_at(spool->fd, data.data, data.len_bytes, spool->size_bytes)) {
        return ms_err_set(err, MS_EIO, errno,
                          "cannot write a temporary copy of the input (set TMPDIR)");
    }
    spool->size_bytes += (off_t)data.len_bytes;
    return MS_OK;
}

static int move_to_disk(struct spool *spool, struct ms_err *err)
{
    const char *dir = ms_file_temporary_dir();
    const struct spool memory = *spool;
    char data[COPY_BYTES];
    int rc = MS_OK;

    *spool = (struct spool){.fd = ms_file_open_temporary(dir)};
    if (spool->fd < 0) {
        rc = ms_err_set(err, MS_EIO, errno,
                        "cannot create a temporary copy of the input in %s (set TMPDIR)", dir);
        goto out;
    }
    while (spool->size_bytes < memory.size_bytes) {
        const ssize_t got = ms_file_read(memory.fd, data, sizeof(data));

        MS_TRY_GOTO(out, got > 0
                             ? append(spool, ms_bytes_of(data, (size_t)got), err)
                             : ms_err_set(err, MS_EIO, errno, "cannot read the copy of the input"));
    }
out:
    ms_file_close(memory.fd);
    return rc;
}

static int spool_add(struct spool *spool, struct ms_bytes data, struct ms_err *err)
{
    const bool is_in_memory = spool->size_bytes < SPOOL_MEMORY_BYTES;

    MS_TRY(append(spool, data, err));
    return is_in_memory && spool->size_bytes >= SPOOL_MEMORY_BYTES ? move_to_disk(spool, err)
                                                                   : MS_OK;
}

/* ---- lines ---- */

/* How much of the current line is JSON syntax, as opposed to the content of strings. */
struct syntax {
    uint64_t ended_lines;
    size_t size_bytes;
    bool is_in_string;
    bool is_escaped;
};

/* Rejects a line early that cannot be an export's, because parsing it would take much memory. */
static int limit_syntax(struct syntax *syntax, struct ms_bytes data, struct ms_err *err)
{
    for (size_t i = 0; i < data.len_bytes; i++) {
        const uint8_t byte = data.data[i];

        if (byte == '\n' || byte == '\r') {
            *syntax = (struct syntax){.ended_lines = syntax->ended_lines + (byte == '\n')};
        } else if (syntax->is_in_string) {
            syntax->is_in_string = syntax->is_escaped || byte != '"';
            syntax->is_escaped = !syntax->is_escaped && byte == '\\';
        } else if (++syntax->size_bytes > SYNTAX_BYTES_MAX) {
            return ms_err_set(err, MS_EINVAL, 0,
                              "line %" PRIu64 " is not from an export, which has one small JSON "
                              "object for each key",
                              syntax->ended_lines + 1);
        } else {
            syntax->is_in_string = byte == '"';
        }
    }
    return MS_OK;
}

/* Visits the remaining lines of `fd`, and copies them to `spool` unless that is NULL. */
static int read_lines(int fd, struct spool *spool, copy_input_fn *visit, void *ctx,
                      struct ms_err *err)
{
    struct buffer input = {.limit_bytes = LINE_BYTES_MAX};
    struct syntax syntax = {};
    bool is_at_end = false;
    int rc;

    while (!is_at_end) {
        const size_t old_bytes = buffer_peek(&input).len_bytes;
        struct ms_bytes text;

        MS_TRY_GOTO(out, buffer_read(&input, fd, &is_at_end, err));
        text = buffer_peek(&input);
        text = ms_bytes_of(text.data + old_bytes, text.len_bytes - old_bytes);
        MS_TRY_GOTO(out, limit_syntax(&syntax, text, err));
        MS_TRY_GOTO(out, spool != NULL ? spool_add(spool, text, err) : MS_OK);
        while (buffer_take_line(&input, &text)) {
            MS_TRY_GOTO(out, visit_text(text, true, visit, ctx, err));
        }
    }
    rc = visit_text(buffer_take_rest(&input), false, visit, ctx, err);
out:
    buffer_fini(&input);
    return rc;
}

int copy_input_each_line(int fd, copy_input_fn *visit, void *ctx, struct ms_err *err)
{
    return read_lines(fd, NULL, visit, ctx, err);
}

bool copy_input_is_file(int fd)
{
    struct stat st;

    return fstat(fd, &st) == 0 && S_ISREG(st.st_mode);
}

int copy_input_check(int fd, copy_input_fn *visit, void *ctx, int *copy_fd, struct ms_err *err)
{
    const off_t start = lseek(fd, 0, SEEK_CUR);
    struct spool spool = {};
    int rc;

    if (copy_input_is_file(fd)) {
        MS_TRY(read_lines(fd, NULL, visit, ctx, err));
        return lseek(fd, start, SEEK_SET) >= 0
                   ? MS_OK
                   : ms_err_set(err, MS_EIO, errno, "cannot read the input again");
    }
    spool.fd = memfd_create("import", MFD_CLOEXEC);
    if (spool.fd < 0) {
        return ms_err_set(err, MS_EIO, errno, "cannot create a temporary copy of the input");
    }
    rc = read_lines(fd, &spool, visit, ctx, err);
    *copy_fd = spool.fd;
    return rc;
}
