/*
 * Tests the detection of torn writes and corruption in a log file written by RocksDB.
 */
#include <sys/param.h>

#include "storaged/librocksdb/torn_write_repair.h"
#include "tests/unit/storaged/log_stores.h"

#define LOG_BYTES_MAX (1u << 20)
#define ENTRIES       6
#define ENTRY_BYTES   20000 /* Some entries share a block, and some span two blocks. */

struct log_file {
    char root[FIXTURE_PATH_BYTES];
    char path[2 * FIXTURE_PATH_BYTES]; /* Path of the newest log file. */
    size_t bytes;
    size_t ends[ENTRIES]; /* File length after each entry. */
    uint8_t data[LOG_BYTES_MAX];
};

static void find_log(struct log_file *log)
{
    char directory[FIXTURE_PATH_BYTES + 16];
    const struct dirent *entry;
    DIR *dir;

    (void)snprintf(directory, sizeof(directory), "%s/rocks-log", log->root);
    dir = opendir(directory);
    cr_assert_not_null(dir);
    while ((entry = readdir(dir)) != NULL) {
        size_t len = strlen(entry->d_name);

        if (len > 4 && strcmp(entry->d_name + len - 4, ".log") == 0) {
            (void)snprintf(log->path, sizeof(log->path), "%s/%.100s", directory, entry->d_name);
        }
    }
    (void)closedir(dir);
}

static size_t file_bytes(const char *path)
{
    struct stat st;

    cr_assert_eq(stat(path, &st), 0);
    return (size_t)st.st_size;
}

static void load(struct log_file *log)
{
    int fd = open(log->path, O_RDONLY | O_CLOEXEC);

    cr_assert_geq(fd, 0);
    log->bytes = (size_t)read(fd, log->data, sizeof(log->data));
    (void)close(fd);
}

/* Writes entries, and reads RocksDB's log file into memory while the store is still open. */
static void write_log(struct log_file *log)
{
    static uint8_t data[ENTRY_BYTES];
    struct log_store *opened;

    fixture_make_dir(log->root);
    memset(data, 'd', sizeof(data));
    cr_assert_eq(open_rocks_log(log->root, &opened, NULL), MS_OK);
    find_log(log);
    for (raft_index i = 1; i <= ENTRIES; i++) {
        const struct log_entry entry = {
            .index = i, .term = 1, .data = data, .data_bytes = sizeof(data)};

        cr_assert_eq(log_store_append(opened, &entry, 1, NULL, NULL), MS_OK);
        cr_assert_eq(log_store_sync(opened, NULL), MS_OK);
        log->ends[i - 1] = file_bytes(log->path);
    }
    /*
     * Read RocksDB's write-ahead log file before closing the store. Closing would flush the
     * contents of that file to an SST file.
     */
    load(log);
    log_store_destroy(opened);
}

Test(rocks_tail, a_short_log_is_torn_and_a_complete_log_is_not)
{
    static struct log_file log;
    size_t at = 7;

    write_log(&log);
    cr_assert_not(rocks_torn_write_find(log.data, log.bytes, ROCKS_TORN_WRITE_SINGLE, &at));
    cr_assert_not(rocks_torn_write_find(log.data, 0, ROCKS_TORN_WRITE_SINGLE, &at));
    cr_assert_eq(at, 7, "*at must be unchanged if there is no torn write");
    for (size_t bytes = log.ends[ENTRIES - 2] + 1; bytes < log.bytes; bytes += 997) {
        cr_assert(rocks_torn_write_find(log.data, bytes, ROCKS_TORN_WRITE_SINGLE, &at));
        cr_assert_geq(at, log.ends[ENTRIES - 2]);
    }
    fixture_remove_dir(log.root);
}

/*
 * Missing data in the middle of the last write is treated as a torn write. Missing data in an
 * earlier write is corruption.
 */
Test(rocks_tail, a_hole_is_a_torn_write_only_in_the_last_write)
{
    static struct log_file log;
    uint8_t kept;
    size_t at = 0;

    write_log(&log);
    for (size_t hole = 0; hole < log.bytes; hole += 509) {
        bool is_last = hole >= log.ends[ENTRIES - 2];

        kept = log.data[hole];
        log.data[hole] ^= 0x55;
        cr_assert_eq(rocks_torn_write_find(log.data, log.bytes, ROCKS_TORN_WRITE_SINGLE, &at),
                     is_last, "a hole at %zu", hole);
        cr_assert(!is_last || (at <= hole && at >= log.ends[ENTRIES - 2]));
        log.data[hole] = kept;
    }
    fixture_remove_dir(log.root);
}

Test(rocks_tail, missing_sectors_have_the_shape_of_a_tear)
{
    static uint8_t torn[LOG_BYTES_MAX];
    static struct log_file log;

    write_log(&log);
    for (size_t last = 1; last < ENTRIES; last++) {
        const size_t begin = log.ends[last - 1];
        const size_t end = log.ends[last];

        for (size_t at = begin, next; at < end; at = next) {
            next = MIN(end, (at / DISK_SECTOR_BYTES + 1) * DISK_SECTOR_BYTES);
            memcpy(torn, log.data, end);
            memset(torn + at, 0, next - at);
            cr_assert(rocks_torn_write_has_shape(torn, end, begin), "a hole at %zu", at);
            cr_assert(rocks_torn_write_has_shape(log.data, at + 1, begin), "an end at %zu", at);
        }
    }
    fixture_remove_dir(log.root);
}

Test(rocks_tail, a_flipped_bit_does_not_have_the_shape_of_a_tear)
{
    static struct log_file log;
    size_t begin;
    size_t end;

    write_log(&log);
    begin = log.ends[0];
    end = log.ends[1];
    memset(log.data + end, 0, 2 * DISK_SECTOR_BYTES); /* The next write, if it is torn. */
    for (size_t bit = 8 * begin; bit < 8 * end; bit += bit < 8 * (begin + 32) ? 1 : 251) {
        log.data[bit / 8] ^= (uint8_t)(1u << bit % 8);
        cr_assert_not(rocks_torn_write_has_shape(log.data, end, begin), "bit %zu", bit);
        cr_assert_not(rocks_torn_write_has_shape(log.data, end + 2 * DISK_SECTOR_BYTES, begin),
                      "bit %zu before a torn write", bit);
        log.data[bit / 8] ^= (uint8_t)(1u << bit % 8);
    }
    fixture_remove_dir(log.root);
}

/*
 * With ROCKS_TORN_WRITE_MULTIPLE, the repair is allowed to remove several writes from the end of
 * the file, up to a total of ROCKS_TORN_WRITE_BYTES_MAX bytes.
 */
Test(rocks_tail, multiple_rule_truncates_everything_after_a_hole)
{
    static struct log_file log;
    size_t at = 0;

    write_log(&log);
    for (size_t hole = 5; hole < log.bytes; hole += 5003) {
        uint8_t kept = log.data[hole];
        bool is_torn;

        log.data[hole] ^= 0x55;
        is_torn = rocks_torn_write_find(log.data, log.bytes, ROCKS_TORN_WRITE_MULTIPLE, &at);
        cr_assert(is_torn ? at <= hole && log.bytes - at <= ROCKS_TORN_WRITE_BYTES_MAX
                          : log.bytes - hole > ROCKS_TORN_WRITE_BYTES_MAX - ENTRY_BYTES,
                  "a hole at %zu", hole);
        log.data[hole] = kept;
    }
    cr_assert_not(rocks_torn_write_find(log.data, log.bytes, ROCKS_TORN_WRITE_MULTIPLE, &at));
    fixture_remove_dir(log.root);
}

/* A read-only open modifies nothing. The next normal open truncates only the torn write. */
Test(rocks_tail, read_only_open_reports_a_torn_write_without_repairing_it)
{
    static struct log_file log;
    struct log_store *store = NULL;
    char directory[FIXTURE_PATH_BYTES + 16];
    struct rocks_log_options options = {.directory = directory,
                                        .batch_bytes = ROCKS_LOG_BATCH_BYTES_MIN,
                                        .background_jobs = ROCKS_LOG_JOBS,
                                        .read_only = true};
    struct log_state state;
    struct ms_err err = {.status = MS_OK};
    int fd;

    write_log(&log);
    (void)snprintf(directory, sizeof(directory), "%s/rocks-log", log.root);
    log.data[log.ends[ENTRIES - 2] + 100] ^= 0x55;
    find_log(&log);
    fd = open(log.path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    cr_assert_eq(write(fd, log.data, log.bytes), (ssize_t)log.bytes);
    (void)close(fd);

    cr_assert_eq(rocks_log_open(&options, &store, &err), MS_EUNAVAILABLE, "%s", err.text);
    cr_assert_eq(file_bytes(log.path), log.bytes);
    cr_assert_eq(open_rocks_log(log.root, &store, &err), MS_OK, "%s", err.text);
    log_store_state(store, &state);
    cr_assert_eq(state.last_index, ENTRIES - 1);
    log_store_destroy(store);
    fixture_remove_dir(log.root);
}
