/*
 * The test cannot know whether a node has acknowledged its last write, so it must not tear that
 * one. It appends a part of one more write instead.
 */
#include "tests/crash/cluster_power.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include <xxhash.h>

#include "common/base/le.h"
#include "common/node/files.h"
#include "common/os/file.h"
#include "storaged/disk/node_dirs.h"
#include "storaged/log/mark.h"
#include "storaged/log/wal/scan.h"
#include "tests/support/check.h"
#include "tests/support/seed.h"

enum {
    SECTOR_BYTES = 512,
    ENTRY_BYTES_MAX = 3 * WAL_BLOCK_BYTES,
    BATCH_BYTES_MAX = ENTRY_BYTES_MAX + WAL_BLOCK_BYTES,
    FILES_MAX = 64,
    /* Offsets in a slot of the log mark. */
    MARK_WRITES_AT = 8,
    MARK_TERM_AT = 24,
    MARK_END_INDEX_AT = 48,
    MARK_BOOT_AT = 96,
    MARK_CHECKSUM_AT = 104,
    /* A record in RocksDB's WAL starts with a checksum, a length and a type. */
    ROCKS_BLOCK_BYTES = 32768,
    ROCKS_LENGTH_AT = 4,
    ROCKS_TYPE_AT = 6,
    ROCKS_HEADER_BYTES = 7,
    ROCKS_TYPE_FULL = 1,
    ROCKS_TYPE_LAST = 4
};

static void write_at(const char *path, const void *data, size_t len_bytes, uint64_t offset)
{
    const int fd = open(path, O_WRONLY | O_CLOEXEC);

    check_that(fd >= 0 && ms_file_write_at(fd, data, len_bytes, (off_t)offset), "write %s: %s",
               path, strerror(errno));
    (void)close(fd);
}

/* Changes the boot id of the mark, and gives *next the position after the end of the log. */
static void reboot_mark(const char *path, bool loses_updates, struct log_entry *next)
{
    uint8_t *file = (uint8_t *)files_read(path, NULL);
    uint8_t *slots[] = {file, file + DISK_BLOCK_BYTES};
    const size_t newer =
        ms_le_get_u64(slots[1] + MARK_WRITES_AT) > ms_le_get_u64(slots[0] + MARK_WRITES_AT);

    next->term = ms_le_get_u64(slots[newer] + MARK_TERM_AT);
    next->index = ms_le_get_u64(slots[newer] + MARK_END_INDEX_AT) + 1;
    if (loses_updates) {
        memcpy(slots[newer], slots[1 - newer], LOG_MARK_RECORD_BYTES);
    }
    for (size_t i = 0; i < 2; i++) {
        ms_le_put_u64(slots[i] + MARK_BOOT_AT, 1);
        ms_le_put_u64(slots[i] + MARK_CHECKSUM_AT, XXH3_64bits(slots[i], MARK_CHECKSUM_AT));
        write_at(path, slots[i], LOG_MARK_RECORD_BYTES, i * DISK_BLOCK_BYTES);
    }
    free(file);
}

/* The place for the next batch of a WAL segment. */
struct segment_end {
    struct wal_header header;
    uint64_t offset;
    uint64_t number;
    enum wal_tail tail; /* Not clean if the node has yet to erase an earlier torn write. */
};

/* Returns false if the segment is not in use yet. */
static bool find_segment_end(const char *path, struct segment_end *end)
{
    const int fd = open(path, O_RDONLY | O_CLOEXEC);
    struct ms_err err = {.status = MS_OK};
    struct wal_window window = {0};
    struct wal_batch batch;
    struct wal_tail_range range;
    const uint8_t *block;
    uint64_t found;
    int rc;

    check_that(fd >= 0, "open %s: %s", path, strerror(errno));
    check_that(wal_window_init(&window, fd, &err) == MS_OK &&
                   wal_window_get(&window, 0, WAL_BLOCK_BYTES, &block, &err) == MS_OK &&
                   wal_header_decode(block, &end->header, &err) == MS_OK,
               "%s: %s", path, err.text);
    end->offset = WAL_BLOCK_BYTES;
    while ((rc = wal_scan_batch(&window, &end->header, end->offset, &batch, &err)) == MS_OK) {
        end->offset = batch.end;
        end->number = batch.number + 1;
    }
    range = (struct wal_tail_range){
        .offset = end->offset, .end = end->offset + BATCH_BYTES_MAX, .number = end->number};
    check_that(rc == MS_ENOENT &&
                   wal_scan_tail(&window, &end->header, &range, &end->tail, &found, &err) == MS_OK,
               "%s: %s", path, err.text);
    wal_window_fini(&window);
    (void)close(fd);
    return end->offset > WAL_BLOCK_BYTES;
}

/* Writes some sectors of a batch, but not all: either the first ones, or any. */
static bool tear_segment(const char *path, const struct segment_end *end,
                         const struct log_entry *entry, uint64_t *random)
{
    uint8_t batch[BATCH_BYTES_MAX];
    const size_t payload_bytes = wal_put_entry(batch + WAL_BATCH_HEADER_BYTES, entry);
    const size_t batch_bytes = wal_batch_finish(batch, payload_bytes, &end->header, end->number);
    const size_t sectors = (WAL_BATCH_HEADER_BYTES + payload_bytes - 1) / SECTOR_BYTES + 1;
    const uint64_t written = test_random_below(random, 2) == 0
                                 ? (UINT64_C(1) << check_random_between(random, 1, sectors - 1)) - 1
                                 : check_random_between(random, 1, (UINT64_C(1) << sectors) - 2);

    if (end->tail != WAL_TAIL_CLEAN || end->offset + batch_bytes > end->header.size_bytes) {
        return false;
    }
    for (size_t i = 0; i < sectors; i++) {
        if ((written >> i & 1) != 0) {
            write_at(path, batch + i * SECTOR_BYTES, SECTOR_BYTES, end->offset + i * SECTOR_BYTES);
        }
    }
    return true;
}

static bool tear_wal(const char *directory, const struct log_entry *entry, uint64_t *random)
{
    char names[FILES_MAX][256];

    for (size_t i = files_list(directory, ".wal", names, FILES_MAX); i-- > 0;) {
        char path[FILES_PATH_BYTES];
        struct segment_end end = {0};

        files_path(path, sizeof(path), "%s/%s", directory, names[i]);
        if (find_segment_end(path, &end)) {
            return tear_segment(path, &end, entry, random);
        }
    }
    return false;
}

/* Returns true if the last block of a RocksDB WAL file ends with a complete write. */
static bool ends_with_whole_write(const char *path)
{
    size_t file_bytes;
    uint8_t *file = (uint8_t *)files_read(path, &file_bytes);
    size_t at = file_bytes - file_bytes % ROCKS_BLOCK_BYTES;
    uint8_t type = 0;

    while (at + ROCKS_HEADER_BYTES <= file_bytes) {
        type = file[at + ROCKS_TYPE_AT];
        at += ROCKS_HEADER_BYTES + (size_t)ms_le_get_u16(file + at + ROCKS_LENGTH_AT);
    }
    free(file);
    return at == file_bytes && (type == ROCKS_TYPE_FULL || type == ROCKS_TYPE_LAST);
}

/* RocksDB appends to its WAL, so the file ends at a sector boundary within the torn record. */
static bool tear_rocks(const char *directory, const struct log_entry *entry)
{
    char names[FILES_MAX][256];
    const size_t count = files_list(directory, ".log", names, FILES_MAX);
    uint8_t record[ENTRY_BYTES_MAX];
    char path[FILES_PATH_BYTES];
    size_t end;

    if (count == 0) {
        return false;
    }
    files_path(path, sizeof(path), "%s/%s", directory, names[count - 1]);
    end = (size_t)files_size(path);
    if (!ends_with_whole_write(path) ||
        end % ROCKS_BLOCK_BYTES + ROCKS_HEADER_BYTES + entry->data_bytes > ROCKS_BLOCK_BYTES) {
        return false;
    }
    memcpy(record, entry->data, entry->data_bytes);
    ms_le_put_u16(record + ROCKS_LENGTH_AT, (uint16_t)entry->data_bytes);
    record[ROCKS_TYPE_AT] = ROCKS_TYPE_FULL;
    write_at(path, record, entry->data_bytes - (end + entry->data_bytes) % SECTOR_BYTES, end);
    return true;
}

/* Stores the path of one of the node's files in `path`, and returns true if the file exists. */
static bool find(const struct node *node, const char *name, char path[FILES_PATH_BYTES])
{
    files_path(path, FILES_PATH_BYTES, "%s/%s", node->node_dir, name);
    return files_exist(path);
}

bool power_fail_disk(const struct node *node, uint64_t seed)
{
    const bool loses_updates = test_random_below(&seed, 2) == 0;
    const bool was_writing = test_random_below(&seed, 4) != 0;
    uint8_t data[ENTRY_BYTES_MAX];
    struct log_entry entry = {.data = data};
    char path[FILES_PATH_BYTES];

    if (!find(node, MS_NODE_FILE_LOG_MARK, path)) {
        return false; /* The node was killed early in its first start. */
    }
    reboot_mark(path, loses_updates, &entry);
    if (loses_updates && find(node, MS_NODE_FILE_COMMIT_HINT, path)) {
        files_write(path, "", 0);
    }
    if (!was_writing) {
        return false;
    }
    entry.data_bytes = (uint32_t)check_random_between(&seed, SECTOR_BYTES, ENTRY_BYTES_MAX);
    memset(data, 't', entry.data_bytes);
    if (find(node, NODE_DIR_WAL, path)) {
        return tear_wal(path, &entry, &seed);
    }
    return find(node, NODE_DIR_ROCKS_LOG, path) && tear_rocks(path, &entry);
}
