/*
 * Tests the external sort of rows, alone and as a part of the snapshot export.
 */
#include <fcntl.h>
#include <signal.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/statvfs.h>

#include "storaged/engine/state_hash.h"
#include "storaged/rocks/private.h"
#include "storaged/rocks/row_sorter.h"
#include "tests/unit/storaged/store_of_engine.h"

enum {
    ROWS = 5000,
    MEMORY_BYTES = 256 << 10
};

static struct store store;
static struct rocks_row_sorter *sorter;
static bool disk_is_full;

/* Replaces the C library's function, so that a test can make the disk appear full. */
int fstatvfs(int fd, struct statvfs *out)
{
    (void)fd;
    *out = (struct statvfs){.f_frsize = 4096, .f_bavail = disk_is_full ? 0 : UINT32_MAX};
    return 0;
}

static void set_up(void)
{
    store_init(&store, &rocks_kind, "row_sorter");
}

static void tear_down(void)
{
    rocks_row_sorter_destroy(sorter);
    store_fini(&store);
}

TestSuite(row_sorter, .init = set_up, .fini = tear_down);

/* Seven consecutive rows share a revision, so that runs tie on it. */
static struct engine_rev rev_of(size_t n)
{
    return (struct engine_rev){.revision = 1 + n / 7, .sub = (uint32_t)(n % 7)};
}

/* Returns row `n`. The rows have every length up to the limit. Valid until the next call. */
static struct rocks_slice row_of(size_t n)
{
    static uint8_t data[ROCKS_ROW_SORTER_ROW_BYTES_MAX];
    const size_t bytes = n % (sizeof(data) + 1);

    for (size_t i = 0; i < bytes; i++) {
        data[i] = (uint8_t)(n * 31 + i);
    }
    return (struct rocks_slice){data, bytes};
}

/* Creates the sorter, and adds `count` rows in scattered order. */
static void fill(struct rocks_row_sorter_options options, size_t count)
{
    options.directory = options.directory != NULL ? options.directory : store.dir;
    options.memory_bytes = options.memory_bytes != 0 ? options.memory_bytes : MEMORY_BYTES;
    sorter = rocks_row_sorter_create(&options);
    cr_assert_not_null(sorter);
    for (size_t i = 0; i < count; i++) {
        const size_t n = i * 7919 % count;

        rocks_row_sorter_add(sorter, rev_of(n), row_of(n));
    }
}

/* Requests every step-th row, checks those that the sorter has, and returns their number. */
static size_t count_found(size_t step)
{
    size_t found = 0;

    rocks_row_sorter_finish(sorter);
    for (size_t n = 0; n < ROWS; n += step) {
        const struct rocks_slice expected = row_of(n);
        struct rocks_slice row;

        if (rocks_row_sorter_find(sorter, rev_of(n), &row)) {
            cr_assert_eq(row.bytes, expected.bytes, "row %zu", n);
            cr_assert_eq(memcmp(row.data, expected.data, row.bytes), 0, "row %zu", n);
            found++;
        }
    }
    return found;
}

/* Returns the descriptor of the sorter's file, which is the only open file without a name. */
static int temporary_file(void)
{
    for (int fd = 3; fd < 1024; fd++) {
        struct stat st;

        if (fstat(fd, &st) == 0 && S_ISREG(st.st_mode) && st.st_nlink == 0 &&
            st.st_size > MEMORY_BYTES) {
            return fd;
        }
    }
    cr_assert_fail("the sorter has no temporary file");
    return -1;
}

Test(row_sorter, returns_every_row)
{
    fill((struct rocks_row_sorter_options){0}, ROWS);
    cr_assert_eq(count_found(1), ROWS);
}

Test(row_sorter, skips_rows_that_are_not_requested)
{
    fill((struct rocks_row_sorter_options){0}, ROWS);
    cr_assert_eq(count_found(100), ROWS / 100);
}

Test(row_sorter, drops_a_row_that_is_too_large)
{
    static const uint8_t large[ROCKS_ROW_SORTER_ROW_BYTES_MAX + 1];
    struct rocks_slice row;

    fill((struct rocks_row_sorter_options){0}, ROWS);
    rocks_row_sorter_add(sorter, rev_of(ROWS), (struct rocks_slice){large, sizeof(large)});
    cr_assert_eq(count_found(1), ROWS);
    cr_assert_not(rocks_row_sorter_find(sorter, rev_of(ROWS), &row));
}

Test(row_sorter, drops_rows_that_never_fill_the_buffer)
{
    fill((struct rocks_row_sorter_options){0}, 100);
    cr_assert_eq(count_found(1), 0);
}

Test(row_sorter, leaves_the_free_disk_space_alone)
{
    fill((struct rocks_row_sorter_options){.keep_free_bytes = UINT64_MAX / 2}, ROWS);
    cr_assert_eq(count_found(1), 0);
}

Test(row_sorter, works_without_a_usable_directory)
{
    fill((struct rocks_row_sorter_options){.directory = "/dev/null"}, ROWS);
    cr_assert_eq(count_found(1), 0);
}

Test(row_sorter, keeps_the_first_runs_if_there_are_too_many)
{
    size_t found;

    fill((struct rocks_row_sorter_options){.memory_bytes = 16 << 10}, ROWS);
    found = count_found(1);
    cr_assert(found > 0 && found < ROWS, "%zu rows", found);
}

Test(row_sorter, keeps_the_complete_runs_after_a_write_error)
{
    struct rlimit before;
    size_t found;

    cr_assert_neq(signal(SIGXFSZ, SIG_IGN), SIG_ERR);
    cr_assert_eq(getrlimit(RLIMIT_FSIZE, &before), 0);
    cr_assert_eq(setrlimit(RLIMIT_FSIZE, &(struct rlimit){1 << 20, before.rlim_max}), 0);
    fill((struct rocks_row_sorter_options){0}, ROWS);
    cr_assert_eq(setrlimit(RLIMIT_FSIZE, &before), 0);
    found = count_found(1);
    cr_assert(found > 0 && found < ROWS, "%zu rows", found);
}

Test(row_sorter, returns_no_corrupt_row)
{
    uint8_t byte;

    fill((struct rocks_row_sorter_options){0}, ROWS);
    cr_assert_eq(pread(temporary_file(), &byte, 1, 100000), 1);
    byte ^= 1;
    cr_assert_eq(pwrite(temporary_file(), &byte, 1, 100000), 1);
    cr_assert_lt(count_found(1), ROWS);
}

/* A read can fail when the merge starts, or when a run needs more of its records. */
Test(row_sorter, deletes_its_file_after_a_failed_read)
{
    for (int is_merging = 0; is_merging <= 1; is_merging++) {
        struct rocks_slice row;
        int write_only;
        int fd;

        rocks_row_sorter_destroy(sorter);
        fill((struct rocks_row_sorter_options){0}, ROWS);
        fd = temporary_file();
        write_only = open(store.dir, O_TMPFILE | O_WRONLY | O_CLOEXEC, 0600);
        if (is_merging) {
            rocks_row_sorter_finish(sorter);
            cr_assert(rocks_row_sorter_find(sorter, rev_of(0), &row));
        }
        cr_assert_eq(dup2(write_only, fd), fd);
        cr_assert_eq(close(write_only), 0);
        if (!is_merging) {
            rocks_row_sorter_finish(sorter);
        }
        cr_assert_not(rocks_row_sorter_find(sorter, rev_of(ROWS - 1), &row));
        cr_assert_eq(fcntl(fd, F_GETFD), -1);
    }
}

Test(row_sorter, deletes_its_file_when_the_disk_fills_up)
{
    int fd;

    fill((struct rocks_row_sorter_options){.keep_free_bytes = 1}, ROWS);
    fd = temporary_file();
    disk_is_full = true;
    cr_assert_lt(count_found(1), ROWS);
    disk_is_full = false;
    cr_assert_eq(fcntl(fd, F_GETFD), -1);
}

/* Hashes the store with an export whose sorter has the given amount of memory. */
static uint64_t hash_with(uint64_t memory_bytes)
{
    struct rocks_engine *engine = (struct rocks_engine *)store.engine;
    struct engine_snapshot *snapshot;
    uint64_t hash = 0;

    engine->batch_bytes_max = memory_bytes;
    MUST(engine_snapshot_begin(store.engine, &snapshot, err));
    MUST(state_hash(store.engine, snapshot, NULL, &hash, err));
    engine_snapshot_end(store.engine, snapshot);
    engine->batch_bytes_max = UINT64_MAX;
    return hash;
}

/* The three sizes make the export look up every version, few versions, and most versions. */
Test(row_sorter, an_export_is_the_same_with_and_without_sorting)
{
    for (int version = 2; version <= 3; version++) {
        uint64_t expected;

        for (int i = 0; i < 40; i++) {
            apply_random_batch(&store, 64);
        }
        expected = hash_with(UINT64_MAX);
        cr_assert_eq(hash_with(128 << 10), expected);
        cr_assert_eq(hash_with(8 << 10), expected);
        fixture_store_version_3(store.engine);
    }
}
