/*
 * Enumerates the tears and the corruptions of a last write, in new and in recycled segments.
 */
#include "common/os/file.h"
#include "storaged/log/wal/scan.h"
#include "storaged/log/wal/tail.h"
#include "tests/unit/storaged/store_fixture.h"

#define SEGMENT_BYTES (16 * WAL_BLOCK_BYTES)
#define BATCH_AT      WAL_BLOCK_BYTES
#define NUMBER        7
#define NAME          "segment"

static char directory[FIXTURE_PATH_BYTES];
static int fd;
static struct wal_header header;
static uint8_t before[SEGMENT_BYTES];
static uint8_t after[SEGMENT_BYTES];

static void setup(void)
{
    char path[FIXTURE_PATH_BYTES + sizeof(NAME)];

    fixture_make_dir(directory);
    (void)snprintf(path, sizeof(path), "%s/" NAME, directory);
    fd = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
    cr_assert_geq(fd, 0);
}

static void teardown(void)
{
    (void)close(fd);
    fixture_remove_dir(directory);
}

TestSuite(wal_tail, .init = setup, .fini = teardown);

static void store(const uint8_t *image, size_t at, size_t len_bytes)
{
    cr_assert(ms_file_write_at(fd, image + at, len_bytes, (off_t)at));
}

/* Builds the segment before and after a write of one entry, and returns the batch's length. */
static size_t write_batch(bool is_recycled, uint8_t fill, uint32_t value_bytes)
{
    static uint8_t value[2 * WAL_BLOCK_BYTES];
    const struct log_entry entry = {
        .term = 1, .index = 9, .data = value, .data_bytes = value_bytes};
    size_t payload_bytes;

    header = (struct wal_header){
        .sequence = 3, .salt = 42, .size_bytes = SEGMENT_BYTES, .recycled = is_recycled};
    memset(value, fill, sizeof(value));
    memset(before, is_recycled ? 'o' : 0, sizeof(before));
    wal_header_encode(&header, before);
    memcpy(after, before, sizeof(after));
    payload_bytes = wal_put_entry(after + BATCH_AT + WAL_BATCH_HEADER_BYTES, &entry);
    (void)wal_batch_finish(after + BATCH_AT, payload_bytes, &header, NUMBER);
    store(after, 0, sizeof(after));
    return WAL_BATCH_HEADER_BYTES + payload_bytes;
}

static enum wal_tail scan(void)
{
    const struct wal_tail_range range = {.offset = BATCH_AT, .end = UINT64_MAX, .number = NUMBER};
    struct wal_window window;
    enum wal_tail tail;
    uint64_t found;

    cr_assert_eq(wal_window_init(&window, fd, NULL), MS_OK);
    window.chunk_bytes = SEGMENT_BYTES;
    cr_assert_eq(wal_scan_tail(&window, &header, &range, &tail, &found, NULL), MS_OK);
    wal_window_fini(&window);
    return tail;
}

static void corrupt(size_t at, uint8_t mask)
{
    after[at] ^= mask;
    store(after, at, 1);
    after[at] ^= mask;
}

static bool corrects(void)
{
    bool is_corrected;

    cr_assert_eq(wal_tail_correct(directory, NAME, BATCH_AT, &is_corrected, NULL), MS_OK);
    return is_corrected;
}

Test(wal_tail, every_subset_of_sectors_is_a_tear)
{
    for (int is_recycled = 0; is_recycled <= 1; is_recycled++) {
        const size_t sectors = write_batch(is_recycled, 'v', 5000) / DISK_SECTOR_BYTES + 1;

        for (unsigned written = 0; written + 1 < 1u << sectors; written++) {
            /* Among stale data, only the batch header shows that there was a write. */
            const bool is_visible = is_recycled ? (written & 1) != 0 : written != 0;

            for (size_t i = 0; i < sectors; i++) {
                store((written >> i & 1) != 0 ? after : before, BATCH_AT + i * DISK_SECTOR_BYTES,
                      DISK_SECTOR_BYTES);
            }
            cr_assert_eq(scan(), is_visible ? WAL_TAIL_TORN : WAL_TAIL_CLEAN, "sectors %#x",
                         written);
        }
        store(after, BATCH_AT, DISK_SECTOR_BYTES);
        store(before, BATCH_AT + DISK_SECTOR_BYTES, DISK_SECTOR_BYTES);
        cr_assert_not(corrects());
    }
}

Test(wal_tail, no_changed_byte_is_a_tear_if_the_old_sectors_are_known)
{
    static const uint8_t masks[] = {1, 2, 4, 8, 16, 32, 64, 128, 0x18, 0xff};

    for (int is_recycled = 0; is_recycled <= 1; is_recycled++) {
        const size_t len_bytes = write_batch(is_recycled, 'v', is_recycled ? 400 : 1100);

        for (size_t at = BATCH_AT; at < BATCH_AT + len_bytes; at++) {
            for (size_t i = 0; i < sizeof(masks); i++) {
                corrupt(at, masks[i]);
                cr_assert_eq(scan(), WAL_TAIL_INVALID, "byte %zu, mask %#x", at, masks[i]);
            }
            store(after, at, 1);
        }
    }
}

Test(wal_tail, a_flipped_bit_with_the_shape_of_a_tear_is_corrected)
{
    for (int is_recycled = 0; is_recycled <= 1; is_recycled++) {
        const size_t len_bytes = write_batch(is_recycled, is_recycled ? 'v' : 0, 1500);
        size_t corrected = 0;

        for (size_t at = BATCH_AT; at < BATCH_AT + len_bytes; at++) {
            uint8_t byte;

            corrupt(at, (uint8_t)(1u << at % 8));
            if (scan() != WAL_TAIL_INVALID) {
                cr_assert(corrects(), "byte %zu", at);
                cr_assert_eq(ms_file_read_at(fd, &byte, 1, (off_t)at), 1);
                cr_assert_eq(byte, after[at]);
                corrected++;
            }
            store(after, at, 1);
        }
        cr_assert_geq(corrected, len_bytes - WAL_BATCH_HEADER_BYTES);
    }
}

Test(wal_tail, a_short_file_is_not_a_tear)
{
    (void)write_batch(false, 'v', 5000);
    cr_assert_eq(ftruncate(fd, BATCH_AT + DISK_SECTOR_BYTES), 0);
    cr_assert_eq(scan(), WAL_TAIL_INVALID);
}
