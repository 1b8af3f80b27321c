/*
 * File format of the shutdown copy: one header block, followed by an unmodified copy of the
 * engine's file. The header is written last, so an interrupted write leaves no valid copy.
 */
#include "storaged/engine/memory/shutdown_copy.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <xxhash.h>

#include "common/base/clock.h"
#include "common/memdb/layout.h"
#include "common/node/disk_policy.h"
#include "common/os/file.h"
#include "storaged/disk/checksum.h"
#include "storaged/disk/io.h"

#define MAGIC        "MSIMAGE1"
#define HEADER_BYTES 40
#define CONTENT_AT   4096
#define PART_FILE    "image.part"
/*
 * Number of bytes copied at a time, chosen so that the data stays in the CPU cache between hashing
 * and writing.
 */
#define CHUNK_BYTES (UINT64_C(1) << 20)

/*
 * Writing the shutdown copy has a time limit. Once 1/ESTIMATE_AFTER_DIVISOR of that limit has
 * passed, the total duration is estimated from the speed so far. The write is abandoned if the
 * estimate exceeds the limit.
 */
#define ESTIMATE_AFTER_DIVISOR 8

struct header {
    uint64_t len_bytes;
    uint64_t checksum; /* XXH3-64 of the engine's file. */
    uint64_t data_id;
};

static void wire_header(struct ms_wire *wire, struct header *header)
{
    ms_wire_magic(wire, MAGIC, strlen(MAGIC));
    MS_WIRE_U64(wire, &header->len_bytes);
    MS_WIRE_U64(wire, &header->checksum);
    MS_WIRE_U64(wire, &header->data_id);
    disk_wire_checksum(wire, 0);
}

/* ---- copying ------------------------------------------------------------------------------- */

struct copy {
    int from;
    off_t from_at;
    int to; /* -1 if the data is only read. */
    off_t to_at;
    uint64_t len_bytes;
    uint64_t budget_ms; /* Time limit for the copy, or 0 for no limit. */
};

static bool is_too_slow(const struct copy *copy, uint64_t done, struct ms_instant began)
{
    uint64_t elapsed_ms = ms_clock_elapsed_ms(began, ms_clock_now());

    return copy->budget_ms != 0 && elapsed_ms > copy->budget_ms / ESTIMATE_AFTER_DIVISOR &&
           elapsed_ms * (copy->len_bytes / CHUNK_BYTES) > copy->budget_ms * (done / CHUNK_BYTES);
}

/* Copies the data that `copy` describes, and computes the checksum of the copied bytes. */
static int copy_all(const struct copy *copy, uint64_t *checksum, struct ms_err *err)
{
    struct ms_instant began = ms_clock_now();
    XXH3_state_t *hash = XXH3_createState();
    uint8_t *chunk = malloc(CHUNK_BYTES);
    uint64_t done = 0;
    int rc = MS_OK;

    if (hash == NULL || chunk == NULL) {
        rc =
            ms_err_set(err, MS_ENOMEM, 0, "cannot allocate memory to copy the shutdown checkpoint");
        goto out;
    }
    (void)XXH3_64bits_reset(hash);
    while (done < copy->len_bytes) {
        uint64_t left = copy->len_bytes - done;
        size_t wanted = left < CHUNK_BYTES ? left : CHUNK_BYTES;
        ssize_t got = ms_file_read_at(copy->from, chunk, wanted, copy->from_at + (off_t)done);

        if (got != (ssize_t)wanted) {
            rc = ms_err_set(err, got < 0 ? MS_EIO : MS_ECORRUPT, got < 0 ? errno : 0,
                            "shutdown checkpoint: cannot read at offset %" PRIu64, done);
            goto out;
        }
        (void)XXH3_64bits_update(hash, chunk, wanted);
        if (copy->to >= 0 &&
            !ms_file_write_at(copy->to, chunk, wanted, copy->to_at + (off_t)done)) {
            rc = DISK_IO_ERROR(err, "shutdown checkpoint: cannot write at offset %" PRIu64, done);
            goto out;
        }
        done += wanted;
        if (is_too_slow(copy, done, began)) {
            rc = ms_err_set(err, MS_EAGAIN, 0,
                            "writing a shutdown checkpoint of %" PRIu64 " bytes would take "
                            "longer than %" PRIu64 " ms",
                            copy->len_bytes, copy->budget_ms);
            goto out;
        }
    }
    *checksum = XXH3_64bits_digest(hash);

out:
    free(chunk);
    (void)XXH3_freeState(hash);
    return rc;
}

/* ---- writing ------------------------------------------------------------------------------- */

static int check_space(int fd, uint64_t len_bytes, struct ms_err *err)
{
    const struct ms_disk disk = ms_disk_measure(fd, NULL);

    if (!disk.is_known) {
        return ms_err_set(err, MS_EIO, errno,
                          "cannot determine free disk space for the shutdown checkpoint");
    }
    if (!ms_disk_fits(MS_DISK_STATE_COPY, len_bytes, disk.free_bytes)) {
        return ms_err_set(err, MS_ENOSPC, 0,
                          "not enough disk space for a shutdown checkpoint of %" PRIu64 " bytes",
                          len_bytes);
    }
    return MS_OK;
}

int shutdown_copy_write(const char *path, const struct shutdown_copy_source *source,
                        struct ms_err *err)
{
    struct header header = {.len_bytes = source->len_bytes, .data_id = source->data_id};
    struct copy copy = {.from = source->fd,
                        .to_at = CONTENT_AT,
                        .len_bytes = source->len_bytes,
                        .budget_ms = source->budget_ms};
    uint8_t encoded[HEADER_BYTES];
    struct ms_wire wire = ms_wire_writer(encoded, sizeof(encoded));
    int rc;

    (void)unlink(path); /* If unlink() fails, the open() below reports the error. */
    copy.to = open(path, O_WRONLY | O_CREAT | O_EXCL | O_NOFOLLOW | O_CLOEXEC, 0600);
    if (copy.to < 0) {
        return DISK_IO_ERROR(err, "cannot create %s", path);
    }
    MS_TRY_GOTO(out, check_space(copy.to, source->len_bytes, err));
    MS_TRY_GOTO(out, copy_all(&copy, &header.checksum, err));
    wire_header(&wire, &header);
    if (!ms_file_write_at(copy.to, encoded, sizeof(encoded), 0)) {
        rc = DISK_IO_ERROR(err, "cannot write %s", path);
    }
out:
    (void)close(copy.to);
    if (rc != MS_OK) {
        /*
         * If unlink() fails, the partial copy stays on disk. The next startup ignores that
         * file, because it has no header.
         */
        (void)unlink(path);
    }
    return rc;
}

/* ---- reading ------------------------------------------------------------------------------- */

/*
 * Reads and verifies the copy's header. The caller sets header->data_id to the expected id of
 * the data directory. This function fills in the other fields.
 */
static int read_header(int fd, const char *path, struct header *header, struct ms_err *err)
{
    uint8_t found[HEADER_BYTES];
    const uint64_t data_id = header->data_id;
    struct ms_wire wire;
    ssize_t got = ms_file_read_at(fd, found, sizeof(found), 0);

    if (got < 0) {
        return ms_err_set(err, MS_EIO, errno, "cannot read %s", path);
    }
    wire = ms_wire_reader(found, (size_t)got);
    wire_header(&wire, header);
    if (ms_wire_is_complete(&wire) && (data_id == 0 || header->data_id == data_id)) {
        return MS_OK;
    }
    return ms_err_set(err, MS_ECORRUPT, 0,
                      "shutdown checkpoint %s is incomplete or belongs to another data directory",
                      path);
}

/*
 * Creates an empty file named `name` in dir_fd. An empty file is also valid as LMDB's lock file,
 * which LMDB initializes when it opens the environment.
 */
static int create_in(int dir_fd, const char *name, int *out, struct ms_err *err)
{
    *out = openat(dir_fd, name, O_WRONLY | O_CREAT | O_EXCL | O_NOFOLLOW | O_CLOEXEC, 0600);
    return *out >= 0 ? MS_OK : DISK_IO_ERROR(err, "cannot create %s", name);
}

static int copy_verified(int from, const struct header *header, int to, struct ms_err *err)
{
    const struct copy copy = {
        .from = from, .from_at = CONTENT_AT, .to = to, .len_bytes = header->len_bytes};
    uint64_t checksum = 0;

    MS_TRY(copy_all(&copy, &checksum, err));
    if (checksum != header->checksum) {
        return ms_err_set(err, MS_ECORRUPT, 0,
                          "the shutdown checkpoint is corrupt: checksum mismatch");
    }
    return MS_OK;
}

/*
 * Writes the copy's contents to a temporary file, and renames the file once its checksum is
 * verified. An interrupted copy therefore leaves no file that LMDB could open.
 */
static int read_content(int from, const struct header *header, int dir_fd, struct ms_err *err)
{
    int to;
    int rc;

    MS_TRY(create_in(dir_fd, PART_FILE, &to, err));
    MS_TRY_GOTO(out, copy_verified(from, header, to, err));
    if (renameat(dir_fd, PART_FILE, dir_fd, MS_MEMDB_DATA_FILE) != 0) {
        rc = ms_err_set(err, MS_EIO, errno, "cannot rename " PART_FILE);
    }
out:
    (void)close(to);
    return rc;
}

int shutdown_copy_verify(const char *path, uint64_t data_id, struct ms_err *err)
{
    struct header header = {.data_id = data_id};
    const int from = ms_file_open(AT_FDCWD, path, O_RDONLY | O_NOFOLLOW);
    int rc;

    if (from < 0) {
        return ms_err_set(err, errno == ENOENT ? MS_ENOENT : MS_EIO, errno, "cannot open %s", path);
    }
    MS_TRY_GOTO(out, read_header(from, path, &header, err));
    rc = copy_verified(from, &header, -1, err);
out:
    (void)close(from);
    return rc;
}

int shutdown_copy_read(const char *path, uint64_t data_id, const char *directory,
                       struct ms_err *err)
{
    struct header header = {.data_id = data_id};
    int from = ms_file_open(AT_FDCWD, path, O_RDONLY | O_NOFOLLOW);
    int dir_fd = -1;
    int lock_fd = -1;
    int rc;

    if (from < 0) {
        return ms_err_set(err, errno == ENOENT ? MS_ENOENT : MS_EIO, errno, "cannot open %s", path);
    }
    (void)posix_fadvise(from, 0, 0, POSIX_FADV_SEQUENTIAL);
    MS_TRY_GOTO(out, read_header(from, path, &header, err));
    dir_fd = open(directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (dir_fd < 0) {
        rc = ms_err_set(err, MS_EIO, errno, "cannot open %s", directory);
        goto out;
    }
    MS_TRY_GOTO(out, create_in(dir_fd, MS_MEMDB_LOCK_FILE, &lock_fd, err));
    rc = read_content(from, &header, dir_fd, err);

out:
    ms_file_close(lock_fd);
    ms_file_close(dir_fd);
    (void)close(from);
    return rc;
}
