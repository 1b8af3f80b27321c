/*
 * Parses RocksDB's log file format (log_format.h in RocksDB) just enough to distinguish a torn
 * write from corruption.
 *
 * A file consists of blocks of BLOCK_BYTES, each holding a sequence of records. A record is a
 * header (see header_at()) followed by data.
 *
 * If the rest of a block is too short for a record header, it is filled with zeros.
 */
#include "storaged/librocksdb/torn_write_repair.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/array.h"
#include "common/base/wire.h"
#include "common/os/dir.h"
#include "common/os/file.h"
#include "storaged/disk/io.h"

#define BLOCK_BYTES  32768u
#define HEADER_BYTES 7u
#define NAME_BYTES   ROCKS_TORN_WRITE_NAME_BYTES

#define LOG_SUFFIX      ".log"
#define CURRENT_NAME    "CURRENT"
#define MANIFEST_PREFIX "MANIFEST-"
#define KEPT_LOG        "corrupt-log"
#define KEPT_MANIFEST   "corrupt-MANIFEST"

/* A write is one FULL record, or FIRST, MIDDLE ..., LAST if it spans several blocks. */
enum record_type {
    RECORD_FULL = 1,
    RECORD_FIRST = 2,
    RECORD_MIDDLE = 3,
    RECORD_LAST = 4,
};

#define CRC32C_POLYNOMIAL UINT32_C(0x82f63b78)
#define CRC32C_MASK       UINT32_C(0xa282ead8)

/* The contents of a file in RocksDB's log format, and the CRC table used to verify its records. */
struct log_bytes {
    const uint8_t *data;
    size_t len_bytes;
    uint32_t crc_table[256];
};

struct record_header {
    uint32_t crc; /* See masked_crc(). */
    uint16_t data_bytes;
    uint8_t type;
};

/* Decodes the header at offset `at`. The caller must know that all of it is in the file. */
static MS_WIRE_INLINE struct record_header header_at(const struct log_bytes *log, size_t at)
{
    struct ms_wire wire = ms_wire_reader(log->data + at, HEADER_BYTES);
    struct record_header header;

    MS_WIRE_U32(&wire, &header.crc);
    MS_WIRE_U16(&wire, &header.data_bytes);
    MS_WIRE_U8(&wire, &header.type);
    return header;
}

static void init_crc(struct log_bytes *log)
{
    for (uint32_t i = 0; i < 256; i++) {
        uint32_t crc = i;

        for (int bit = 0; bit < 8; bit++) {
            crc = (crc >> 1) ^ ((crc & 1) != 0 ? CRC32C_POLYNOMIAL : 0);
        }
        log->crc_table[i] = crc;
    }
}

/* Returns the checksum of the record in [at, end). It covers the type byte and the data. */
static uint32_t masked_crc(const struct log_bytes *log, size_t at, size_t end)
{
    uint32_t crc = UINT32_MAX;

    for (size_t i = at + HEADER_BYTES - 1; i < end; i++) {
        crc = (crc >> 8) ^ log->crc_table[(crc ^ log->data[i]) & 0xff];
    }
    crc = ~crc;
    return ((crc >> 15) | (crc << 17)) + CRC32C_MASK;
}

static size_t block_end(size_t at)
{
    return at / BLOCK_BYTES * BLOCK_BYTES + BLOCK_BYTES;
}

static bool has_known_type(const struct log_bytes *log, size_t at)
{
    return header_at(log, at).type >= RECORD_FULL && header_at(log, at).type <= RECORD_LAST;
}

/* Returns the end offset of the record at `at`, or 0 if no valid record starts there. */
static size_t record_end(const struct log_bytes *log, size_t at)
{
    size_t end;

    if (at + HEADER_BYTES > log->len_bytes) {
        return 0;
    }
    end = at + HEADER_BYTES + header_at(log, at).data_bytes;
    return end <= block_end(at) && end <= log->len_bytes && has_known_type(log, at) &&
                   header_at(log, at).crc == masked_crc(log, at, end)
               ? end
               : 0;
}

/* Returns the offset of the next record, skipping the padding at the end of a block. */
static size_t next_record(size_t at)
{
    return block_end(at) - at < HEADER_BYTES ? block_end(at) : at;
}

/* Returns true if the record at `at` is the first or only record of a write. */
static bool begins_write(const struct log_bytes *log, size_t at)
{
    return header_at(log, at).type == RECORD_FULL || header_at(log, at).type == RECORD_FIRST;
}

/*
 * Returns true if a write begins after offset `at` in the same block, that is, if there is a valid
 * record of type RECORD_FULL or RECORD_FIRST.
 */
static bool begins_in_block(const struct log_bytes *log, size_t at)
{
    while (++at + HEADER_BYTES <= log->len_bytes && at % BLOCK_BYTES != 0) {
        if (begins_write(log, at) && record_end(log, at) != 0) {
            return true;
        }
    }
    return false;
}

/*
 * Walks the consecutive valid records that start at offset `at`. Returns true if any of those
 * records is the first record of a write.
 */
static bool begins_from(const struct log_bytes *log, size_t at)
{
    size_t end;

    for (at = next_record(at); (end = record_end(log, at)) != 0; at = next_record(end)) {
        if (begins_write(log, at)) {
            return true;
        }
    }
    return false;
}

bool rocks_torn_write_find(const uint8_t *data, size_t len_bytes, enum rocks_torn_write_rule rule,
                           size_t *at)
{
    struct log_bytes log = {.data = data, .len_bytes = len_bytes};
    size_t complete = 0; /* Offset after the last complete write. */
    size_t torn = 0;
    size_t end;

    init_crc(&log);
    while ((end = record_end(&log, torn)) != 0) {
        if (header_at(&log, torn).type == RECORD_FULL ||
            header_at(&log, torn).type == RECORD_LAST) {
            complete = next_record(end);
        }
        torn = next_record(end);
    }
    if (complete >= len_bytes) {
        return false;
    }
    if (rule == ROCKS_TORN_WRITE_MULTIPLE) {
        if (torn < len_bytes && len_bytes - torn > ROCKS_TORN_WRITE_BYTES_MAX) {
            return false;
        }
        *at = complete;
        return true;
    }
    /*
     * Search for a write that starts after the invalid record. A torn write can only be the last
     * write in the file. If a later write exists, the file is therefore corrupt.
     *
     * In the current block, try every offset, because the invalid record's length field may be
     * wrong. Each later block is known to start with a record.
     *
     * Client data can look like a record, so a torn write could be reported as corruption. That
     * mistake is safe, because it truncates no data.
     */
    if (begins_in_block(&log, torn)) {
        return false;
    }
    for (size_t block = block_end(torn); block < len_bytes; block += BLOCK_BYTES) {
        if (begins_from(&log, block)) {
            return false;
        }
    }
    *at = complete;
    return true;
}

bool rocks_torn_write_has_shape(const uint8_t *data, size_t len_bytes, size_t at)
{
    struct log_bytes log = {.data = data, .len_bytes = len_bytes};
    size_t limit;
    size_t end;

    init_crc(&log);
    while ((end = record_end(&log, at)) != 0) {
        at = next_record(end);
    }
    if (at + HEADER_BYTES > len_bytes) {
        return true;
    }
    limit = MIN(block_end(at), len_bytes);
    if (header_at(&log, at).crc == masked_crc(&log, at, limit)) {
        return false; /* The record is complete, and its length field is corrupt. */
    }
    end = at + HEADER_BYTES + header_at(&log, at).data_bytes;
    return disk_io_has_zero_sector(data, at, MIN(end, limit)) ||
           (end > len_bytes && end <= block_end(at) && has_known_type(&log, at));
}

/*
 * Returns the offset at which to resume after the invalid record at `at`. Trying every offset would
 * be unsafe, because client data can look like a record.
 */
static size_t resume_after(const struct log_bytes *log, size_t at)
{
    if (at + HEADER_BYTES <= log->len_bytes) {
        const size_t end = at + HEADER_BYTES + header_at(log, at).data_bytes;

        if (end < block_end(at) && record_end(log, end) != 0) {
            return end;
        }
    }
    return block_end(at);
}

int rocks_wal_read_writes(const uint8_t *data, size_t len_bytes, rocks_wal_write_visit *visit,
                          void *ctx, struct ms_err *err)
{
    struct log_bytes log = {.data = data, .len_bytes = len_bytes};
    uint8_t *write = malloc(len_bytes + 1);
    size_t write_bytes = 0;
    bool is_in_write = false;
    int rc = MS_OK;

    if (write == NULL) {
        return ms_err_set(err, MS_ENOMEM, 0, "cannot allocate memory to read a RocksDB log file");
    }
    init_crc(&log);
    for (size_t at = 0; at < len_bytes; at = next_record(at)) {
        const size_t end = record_end(&log, at);

        if (end == 0 || begins_write(&log, at) == is_in_write) {
            MS_TRY_GOTO(out, visit(ctx, NULL, 0, err));
            is_in_write = false;
        }
        if (end != 0 && begins_write(&log, at)) {
            is_in_write = true;
            write_bytes = 0;
        }
        if (is_in_write) {
            memcpy(write + write_bytes, data + at + HEADER_BYTES, end - at - HEADER_BYTES);
            write_bytes += end - at - HEADER_BYTES;
            is_in_write = header_at(&log, at).type == RECORD_FIRST ||
                          header_at(&log, at).type == RECORD_MIDDLE;
            if (!is_in_write) {
                MS_TRY_GOTO(out, visit(ctx, write, write_bytes, err));
            }
        }
        at = end != 0 ? end : resume_after(&log, at);
    }
    if (is_in_write) {
        rc = visit(ctx, NULL, 0, err);
    }
out:
    free(write);
    return rc;
}

/* ---- files ----------------------------------------------------------------------------------- */

/* The numbers of the non-empty write-ahead log files in a directory, in ascending order. */
struct log_files {
    uint64_t *numbers;
    size_t count;
    size_t capacity;
    bool has_empty; /* True if there is also an empty one. */
};

static void log_name(uint64_t number, char name[NAME_BYTES])
{
    (void)snprintf(name, NAME_BYTES, "%06" PRIu64 LOG_SUFFIX, number);
}

/* The caller must free files->numbers, even on failure. */
static int list_logs(int dir_fd, struct log_files *files, struct ms_err *err)
{
    struct ms_dir dir = ms_dir_open(dir_fd, ".");
    int rc = MS_OK;

    while (ms_dir_next(&dir)) {
        const uint64_t number = strtoull(dir.name, NULL, 10);
        char name[NAME_BYTES];
        struct stat st;

        log_name(number, name);
        if (strcmp(name, dir.name) != 0) {
            continue;
        }
        if (fstatat(dir_fd, name, &st, 0) == 0 && st.st_size == 0) {
            files->has_empty = true;
            continue;
        }
        if (MS_ARRAY_RESERVE(&files->numbers, &files->capacity, files->count + 1) != MS_OK) {
            rc = ms_err_set(err, MS_ENOMEM, 0, "cannot allocate memory to list RocksDB's files");
            break;
        }
        files->numbers[files->count++] = number;
    }
    if (files->count > 0) {
        qsort(files->numbers, files->count, sizeof(*files->numbers), ms_array_compare_u64);
    }
    return ms_dir_close(&dir, rc, "of the database", err);
}

static int visit_file(int dir_fd, uint64_t number, rocks_wal_file_visit *visit, void *ctx,
                      struct ms_err *err)
{
    struct disk_content content;
    char name[NAME_BYTES];
    int rc;

    log_name(number, name);
    MS_TRY(disk_io_read_readable(dir_fd, name, UINT64_MAX, &content, err));
    rc = visit(ctx, name, &content, err);
    free(content.data);
    return rc;
}

int rocks_wal_read_files(const char *directory, rocks_wal_file_visit *visit, void *ctx,
                         bool *has_files, struct ms_err *err)
{
    const int dir_fd = open(directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    struct log_files files = {0};
    int rc;

    if (dir_fd < 0) {
        return ms_err_set(err, MS_EIO, errno, "cannot open %s", directory);
    }
    MS_TRY_GOTO(out, list_logs(dir_fd, &files, err));
    *has_files = files.count > 0 || files.has_empty;
    for (size_t i = 0; i < files.count; i++) {
        MS_TRY_GOTO(out, visit_file(dir_fd, files.numbers[i], visit, ctx, err));
    }
out:
    free(files.numbers);
    (void)close(dir_fd);
    return rc;
}

/* Stores in `name` the name of the newest non-empty write-ahead log file, or "" if there is none.
 */
static int newest_log(int dir_fd, char name[NAME_BYTES], struct ms_err *err)
{
    struct log_files files = {0};
    const int rc = list_logs(dir_fd, &files, err);

    name[0] = '\0';
    if (files.count > 0) {
        log_name(files.numbers[files.count - 1], name);
    }
    free(files.numbers);
    return rc;
}

/*
 * Stores in `name` the MANIFEST file name found in RocksDB's CURRENT file, or "" if there is no
 * valid name.
 */
static int current_manifest(int dir_fd, char name[NAME_BYTES], struct ms_err *err)
{
    int fd = ms_file_open(dir_fd, CURRENT_NAME, O_RDONLY | O_NOFOLLOW);
    ssize_t got;

    name[0] = '\0';
    if (fd < 0) {
        return errno == ENOENT ? MS_OK
                               : ms_err_set(err, MS_EIO, errno, "cannot open " CURRENT_NAME);
    }
    got = ms_file_read_at(fd, name, NAME_BYTES - 1, 0);
    (void)close(fd);
    if (got < 0) {
        return ms_err_set(err, MS_EIO, errno, "cannot read " CURRENT_NAME);
    }
    name[got] = '\0';
    name[strcspn(name, "\n")] = '\0';
    if (strncmp(name, MANIFEST_PREFIX, strlen(MANIFEST_PREFIX)) != 0 || strchr(name, '/') != NULL) {
        name[0] = '\0';
    }
    return MS_OK;
}

/* Keeps the file itself as kept_name, because a copy would preserve the result of a faulty read. */
static int truncate_file(int dir_fd, const char *name, const uint8_t *data, size_t at,
                         const char *kept_name, struct ms_err *err)
{
    int rc;
    int fd;

    if ((unlinkat(dir_fd, kept_name, 0) == 0 || errno == ENOENT) &&
        linkat(dir_fd, name, dir_fd, kept_name, 0) == 0 &&
        ms_file_replace(dir_fd, name, data, at)) {
        return MS_OK;
    }
    /* A disk without space or hard links must not keep the node down after a power failure. */
    fd = errno == EIO ? -1 : ms_file_open(dir_fd, name, O_RDWR | O_NOFOLLOW);
    rc = fd >= 0 && ftruncate(fd, (off_t)at) == 0 && fsync(fd) == 0
             ? MS_OK
             : DISK_IO_ERROR(err, "cannot truncate %s at offset %zu", name, at);
    ms_file_close(fd);
    return rc;
}

/*
 * Clears `name` unless that file ends with an invalid write, which is truncated if there is a
 * kept_name. Sets *is_corrupt if no tear explains that write.
 */
static int examine(int dir_fd, char name[NAME_BYTES], enum rocks_torn_write_rule rule,
                   const char *kept_name, bool *is_corrupt, struct ms_err *err)
{
    struct disk_content content = {0};
    struct ms_err cause = {.status = MS_OK};
    size_t at;
    int rc =
        name[0] != '\0' ? disk_io_read_readable(dir_fd, name, UINT64_MAX, &content, &cause) : MS_OK;

    if (rc != MS_OK && cause.sys_errno != ENOENT) {
        return ms_err_set(err, rc, 0, "%s", cause.text);
    }
    rc = content.has_unreadable ? ms_err_set(err, MS_EIO, EIO, "cannot read %s", name) : MS_OK;
    if (rc != MS_OK || !rocks_torn_write_find(content.data, content.len_bytes, rule, &at)) {
        name[0] = '\0';
    } else {
        *is_corrupt |= !rocks_torn_write_has_shape(content.data, content.len_bytes, at);
        rc = kept_name != NULL ? truncate_file(dir_fd, name, content.data, at, kept_name, err) : rc;
    }
    free(content.data);
    return rc;
}

static int find_and_truncate(const char *directory, enum rocks_torn_write_rule rule, bool truncates,
                             struct rocks_torn_writes *out, struct ms_err *err)
{
    const int dir_fd = open(directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    int rc;

    *out = (struct rocks_torn_writes){0};
    if (dir_fd < 0) {
        return ms_err_set(err, MS_EIO, errno, "cannot open %s", directory);
    }
    MS_TRY_GOTO(out, newest_log(dir_fd, out->log, err));
    MS_TRY_GOTO(out, examine(dir_fd, out->log, ROCKS_TORN_WRITE_SINGLE, truncates ? KEPT_LOG : NULL,
                             &out->is_corrupt, err));
    MS_TRY_GOTO(out, current_manifest(dir_fd, out->manifest, err));
    rc = examine(dir_fd, out->manifest, rule, truncates ? KEPT_MANIFEST : NULL, &out->is_corrupt,
                 err);
out:
    (void)close(dir_fd);
    return rc;
}

int rocks_torn_write_repair(const char *directory, enum rocks_torn_write_rule rule,
                            struct rocks_torn_writes *out, struct ms_err *err)
{
    return find_and_truncate(directory, rule, true, out, err);
}

static bool put_back(int dir_fd, const char *kept_name, const char *name)
{
    return name[0] == '\0' ||
           (renameat(dir_fd, kept_name, dir_fd, name) == 0 ? fsync(dir_fd) == 0 : errno == ENOENT);
}

int rocks_torn_write_undo(const char *directory, const struct rocks_torn_writes *torn,
                          struct ms_err *err)
{
    const int dir_fd = open(directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    const int rc =
        put_back(dir_fd, KEPT_LOG, torn->log) && put_back(dir_fd, KEPT_MANIFEST, torn->manifest)
            ? MS_OK
            : ms_err_set(err, MS_EIO, errno, "cannot undo a truncation in %s", directory);

    ms_file_close(dir_fd);
    return rc;
}

int rocks_torn_write_detect(const char *directory, enum rocks_torn_write_rule rule,
                            struct rocks_torn_writes *out, struct ms_err *err)
{
    return find_and_truncate(directory, rule, false, out, err);
}
