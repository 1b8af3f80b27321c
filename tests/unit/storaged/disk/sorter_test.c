/*
 * Tests the sorter with items that fit in memory, with many runs, and with a failing disk.
 */
#include "storaged/disk/sorter.h"

#include <fcntl.h>
#include <signal.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include <criterion/criterion.h>

#include "common/base/be.h"

/* STRIDE and the numbers of items have no common factor, so each item is added exactly once. */
#define STRIDE 7919
#define ITEMS  6000

/* Items with this many consecutive numbers have the same key, and are ordered by their value. */
#define SAME_KEY 3

/* 256 consecutive keys of this length agree in their first eight bytes. */
#define KEY_BYTES 9

#define MEMORY_BYTES 200000

static struct sorter *sorter;
static struct ms_err err;
static bool disk_is_full;

/* Replaces the C library's function, so that a test can make the disk appear full. */
int fstatvfs(int fd, struct statvfs *out)
{
    (void)fd;
    *out = (struct statvfs){
        .f_frsize = 4096, .f_blocks = UINT32_MAX, .f_bavail = disk_is_full ? 0 : UINT32_MAX};
    return 0;
}

static void tear_down(void)
{
    sorter_destroy(sorter);
}

TestSuite(sorter, .fini = tear_down);

/* Returns the item with the given number. It is valid until the next call. */
static struct sorter_item item_of(uint32_t number)
{
    static uint8_t key[KEY_BYTES];
    static uint8_t value[SORTER_ITEM_BYTES_MAX - KEY_BYTES];

    ms_be_put_u64(key + 1, number / SAME_KEY);
    ms_be_put_u32(value, number);
    return (struct sorter_item){key, sizeof(key), value,
                                number % 100 == 0 ? sizeof(value) : sizeof(number) + number % 50};
}

/* Creates the sorter, and adds `count` items in scattered order until one fails. */
static int fill(struct sorter_options options, uint32_t count)
{
    int rc;

    options.directory = options.directory != NULL ? options.directory : "/tmp";
    options.memory_bytes = options.memory_bytes != 0 ? options.memory_bytes : MEMORY_BYTES;
    sorter_destroy(sorter);
    rc = sorter_create(&options, &sorter, &err);
    for (uint32_t i = 0; rc == MS_OK && i < count; i++) {
        const struct sorter_item item = item_of(i * STRIDE % count);

        rc = sorter_add(sorter, &item, &err);
    }
    return rc;
}

/* Checks the remaining items and their order. Expects the status `end`, and returns their count. */
static uint32_t read_until(int end)
{
    struct sorter_item item;
    uint32_t count = 0;
    uint32_t lowest = 0;
    int rc;

    for (; (rc = sorter_next(sorter, &item, &err)) == MS_OK; count++) {
        const uint32_t number = ms_be_get_u32(item.value);
        const struct sorter_item expected = item_of(number);

        if (number < lowest || item.key_bytes != KEY_BYTES ||
            item.value_bytes != expected.value_bytes ||
            memcmp(item.key, expected.key, KEY_BYTES) != 0 ||
            memcmp(item.value, expected.value, item.value_bytes) != 0) {
            cr_assert_fail("item %u is wrong", count);
        }
        lowest = number + 1;
    }
    cr_assert_eq(rc, end, "%s", err.text);
    return count;
}

static uint32_t read_all(void)
{
    cr_assert_eq(sorter_rewind(sorter, &err), MS_OK, "%s", err.text);
    return read_until(MS_ENOENT);
}

/* Returns the descriptor of the sorter's file, which is the only large file without a name. */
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

Test(sorter, returns_every_item_in_order_repeatedly)
{
    static const struct {
        uint32_t count;
        size_t memory_bytes;
    } cases[] = {{0, 1}, {1000, 1 << 20}, {ITEMS, 1}, {ITEMS, MEMORY_BYTES}};

    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        const struct sorter_options options = {.memory_bytes = cases[i].memory_bytes};

        cr_assert_eq(fill(options, cases[i].count), MS_OK, "%s", err.text);
        cr_assert_eq(read_all(), cases[i].count);
        cr_assert_eq(read_all(), cases[i].count);
    }
}

Test(sorter, reports_an_unusable_directory)
{
    cr_assert_eq(fill((struct sorter_options){.directory = "/dev/null"}, ITEMS), MS_EIO);
    cr_assert_not_null(strstr(err.text, "temporary file in /dev/null"), "%s", err.text);
    cr_assert_eq(read_all(), 0);
}

Test(sorter, keeps_the_complete_runs_after_a_write_error)
{
    struct rlimit before;
    uint32_t count;
    int rc;

    cr_assert_neq(signal(SIGXFSZ, SIG_IGN), SIG_ERR);
    cr_assert_eq(getrlimit(RLIMIT_FSIZE, &before), 0);
    cr_assert_eq(setrlimit(RLIMIT_FSIZE, &(struct rlimit){1 << 19, before.rlim_max}), 0);
    rc = fill((struct sorter_options){0}, ITEMS);
    cr_assert_eq(setrlimit(RLIMIT_FSIZE, &before), 0);
    cr_assert_eq(rc, MS_ENOSPC);
    count = read_all();
    cr_assert(count > 0 && count < ITEMS, "%u items", count);
}

Test(sorter, leaves_the_free_disk_space_alone)
{
    int fd;

    cr_assert_eq(fill((struct sorter_options){.keep_free_bytes = UINT64_MAX / 2}, ITEMS),
                 MS_ENOSPC);
    cr_assert_eq(fill((struct sorter_options){.keep_free_bytes = 1}, ITEMS), MS_OK);
    cr_assert_eq(sorter_rewind(sorter, &err), MS_OK);
    fd = temporary_file();
    disk_is_full = true;
    cr_assert_lt(read_until(MS_ENOSPC), ITEMS);
    cr_assert_eq(fcntl(fd, F_GETFD), -1, "the file must be deleted");
}

/* The offsets cover every byte of the header of a run's first record, and later records. */
Test(sorter, returns_no_corrupt_item)
{
    for (off_t at = 0; at < MEMORY_BYTES; at = at < 12 ? at + 1 : at * 8) {
        uint8_t byte;
        int rc;

        cr_assert_eq(fill((struct sorter_options){0}, ITEMS), MS_OK);
        cr_assert_eq(pread(temporary_file(), &byte, 1, at), 1);
        byte ^= 0x80;
        cr_assert_eq(pwrite(temporary_file(), &byte, 1, at), 1);
        rc = sorter_rewind(sorter, &err);
        cr_assert(rc == MS_EIO || (rc == MS_OK && read_until(MS_EIO) < ITEMS));
        cr_assert_not_null(strstr(err.text, "is corrupt"), "%s", err.text);
    }
}

Test(sorter, reports_a_failed_read)
{
    const int write_only = open("/dev/null", O_WRONLY | O_CLOEXEC);

    cr_assert_eq(fill((struct sorter_options){0}, ITEMS), MS_OK);
    cr_assert_eq(sorter_rewind(sorter, &err), MS_OK);
    cr_assert_geq(dup2(write_only, temporary_file()), 0);
    cr_assert_eq(close(write_only), 0);
    cr_assert_lt(read_until(MS_EIO), ITEMS);
    cr_assert_not_null(strstr(err.text, "cannot read"), "%s", err.text);
}
