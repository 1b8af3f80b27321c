/*
 * Tests that a directory stays marked as outdated if one of the mark's files fails.
 */
#include "supervisor/datadir/outdated.h"

#include <criterion/criterion.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/os/dir.h"

#define DATA_ID UINT64_C(1234567)

static const char *const names[] = {OUTDATED_FILE_NAME, OUTDATED_COPY_NAME};
static const char *const temporary = OUTDATED_FILE_NAME ".new";
static char dir[] = "/tmp/ms-outdated-XXXXXX";
static int dir_fd;

static void setup(void)
{
    cr_assert_not_null(mkdtemp(dir));
    dir_fd = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    cr_assert_geq(dir_fd, 0);
}

static void teardown(void)
{
    (void)ms_dir_remove_files(dir_fd, NULL, dir, NULL);
    (void)close(dir_fd);
    (void)rmdir(dir);
}

TestSuite(outdated, .init = setup, .fini = teardown);

static bool is_marked(uint64_t data_id)
{
    return outdated_check(dir, data_id, NULL) == MS_ECORRUPT;
}

Test(outdated, applies_to_one_data_id)
{
    cr_assert_not(is_marked(DATA_ID));
    cr_assert_eq(outdated_write(dir, DATA_ID, NULL), MS_OK);
    cr_assert(is_marked(DATA_ID));
    cr_assert_not(is_marked(DATA_ID + 1));
}

Test(outdated, a_failed_write_is_reported)
{
    struct ms_err err = {.status = MS_OK};

    cr_assert_eq(mkdirat(dir_fd, temporary, 0700), 0);
    /* These go on after a failure, because teardown() removes no directories. */
    cr_expect_eq(outdated_write(dir, DATA_ID, &err), MS_EIO);
    cr_expect_not_null(strstr(err.text, dir), "%s", err.text);
    cr_assert_eq(unlinkat(dir_fd, temporary, AT_REMOVEDIR), 0);
    cr_assert_eq(outdated_write(dir, DATA_ID, NULL), MS_OK);
    cr_assert(is_marked(DATA_ID));
}

Test(outdated, survives_the_deletion_of_either_file)
{
    for (size_t i = 0; i < 2; i++) {
        cr_assert_eq(outdated_write(dir, DATA_ID, NULL), MS_OK);
        cr_assert_eq(unlinkat(dir_fd, names[i], 0), 0);
        cr_assert(is_marked(DATA_ID), "without %s", names[i]);
    }
}

Test(outdated, survives_any_flipped_bit_or_truncation_of_the_last_file)
{
    for (size_t i = 0; i < 2; i++) {
        uint8_t bytes[128];
        ssize_t len_bytes;
        int fd;

        cr_assert_eq(outdated_write(dir, DATA_ID, NULL), MS_OK);
        (void)unlinkat(dir_fd, names[1 - i], 0);
        fd = openat(dir_fd, names[i], O_RDWR | O_CLOEXEC);
        len_bytes = read(fd, bytes, sizeof(bytes));
        cr_assert_gt(len_bytes, 0);
        for (off_t at = len_bytes - 1; at >= 0; at--) {
            for (int bit = 0; bit < 8; bit++) {
                const uint8_t flipped = (uint8_t)(bytes[at] ^ 1 << bit);

                cr_assert_eq(pwrite(fd, &flipped, 1, at), 1);
                cr_assert(is_marked(DATA_ID), "%s, byte %jd, bit %d", names[i], (intmax_t)at, bit);
            }
            cr_assert_eq(pwrite(fd, &bytes[at], 1, at), 1);
        }
        while (len_bytes-- > 0) {
            cr_assert_eq(ftruncate(fd, len_bytes), 0);
            cr_assert(is_marked(DATA_ID), "%s, %zd bytes", names[i], len_bytes);
        }
        (void)close(fd);
    }
}
