/*
 * Tests directory iteration, its error reporting, and the removal of files.
 */
#include "common/os/dir.h"

#include <criterion/criterion.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

static char root[] = "/tmp/metastore-dir-XXXXXX";
static int root_fd;
static struct ms_err err;

/* Creates a directory with the files "a" and "b". */
static void set_up(void)
{
    cr_assert_not_null(mkdtemp(root));
    root_fd = open(root, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    cr_assert_eq(mknodat(root_fd, "a", S_IFREG | 0600, 0), 0);
    cr_assert_eq(mknodat(root_fd, "b", S_IFREG | 0600, 0), 0);
}

static void clean_up(void)
{
    (void)ms_dir_remove_files(root_fd, NULL, root, NULL);
    (void)close(root_fd);
    (void)rmdir(root);
}

TestSuite(dir, .init = set_up, .fini = clean_up);

static int count_entries(void)
{
    struct ms_dir dir = ms_dir_open(root_fd, ".");
    int count = 0;

    while (ms_dir_next(&dir)) {
        cr_assert_eq(faccessat(dir.fd, dir.name, F_OK, 0), 0);
        count++;
    }
    cr_assert_eq(ms_dir_close(&dir, MS_OK, root, &err), MS_OK);
    return count;
}

static bool is_a(const char *name)
{
    return strcmp(name, "a") == 0;
}

Test(dir, lists_entries_without_dots_and_can_list_again)
{
    cr_assert_eq(count_entries(), 2);
    cr_assert_eq(count_entries(), 2);
}

Test(dir, close_reports_an_open_error_unless_the_caller_has_failed)
{
    struct ms_dir dir = ms_dir_open(root_fd, "missing");

    cr_assert_eq(dir.error, ENOENT);
    cr_assert_not(ms_dir_next(&dir));
    cr_assert_eq(ms_dir_close(&dir, MS_OK, "label", &err), MS_EIO);
    cr_assert_eq(err.sys_errno, ENOENT);
    cr_assert_not_null(strstr(err.text, "label"));
    dir = ms_dir_open(root_fd, "a");
    cr_assert_eq(dir.error, ENOTDIR);
    cr_assert_eq(ms_dir_close(&dir, MS_EINVAL, "label", &err), MS_EINVAL);
}

Test(dir, close_reports_a_read_error)
{
    struct ms_dir dir = ms_dir_open(AT_FDCWD, root);
    int null_fd = open("/dev/null", O_RDONLY | O_CLOEXEC);

    cr_assert_eq(dup2(null_fd, dir.fd), dir.fd);
    cr_assert_not(ms_dir_next(&dir));
    cr_assert_eq(ms_dir_close(&dir, MS_OK, root, &err), MS_EIO);
    (void)close(null_fd);
}

Test(dir, removal_applies_the_filter_and_continues_after_a_failure)
{
    cr_assert_eq(mkdirat(root_fd, "sub", 0700), 0);
    cr_assert_eq(ms_dir_remove_files(root_fd, is_a, root, &err), MS_OK);
    cr_assert_eq(count_entries(), 2);
    cr_assert_eq(ms_dir_remove_files(root_fd, NULL, root, &err), MS_EIO);
    cr_assert_not_null(strstr(err.text, "/sub"));
    cr_assert_eq(count_entries(), 1);
    cr_assert_eq(unlinkat(root_fd, "sub", AT_REMOVEDIR), 0);
}
