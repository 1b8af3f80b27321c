/*
 * Tests creating, opening and checking directories. Power failures are covered in tests/faults.
 */
#include <errno.h>
#include <sys/stat.h>

#include "storaged/disk/dir.h"
#include "tests/unit/storaged/store_fixture.h"

Test(disk_dir, creates_a_private_directory_and_reopens_it)
{
    char root[FIXTURE_PATH_BYTES];
    char path[FIXTURE_PATH_BYTES + 8];
    struct stat by_fd;
    struct stat by_path;
    int fd = -1;

    fixture_make_dir(root);
    (void)snprintf(path, sizeof(path), "%s/dir", root);
    cr_assert_eq(disk_dir_open(path, &fd, NULL), MS_OK);
    cr_assert_eq(fstat(fd, &by_fd), 0);
    cr_assert_eq(stat(path, &by_path), 0);
    cr_assert_eq(by_fd.st_ino, by_path.st_ino);
    cr_assert_eq(by_path.st_mode & 0777, 0700);
    (void)close(fd);
    cr_assert_eq(disk_dir_open(path, NULL, NULL), MS_OK);
    fixture_remove_dir(root);
}

Test(disk_dir, errors_include_the_path)
{
    char root[FIXTURE_PATH_BYTES];
    char path[FIXTURE_PATH_BYTES + 16];
    struct ms_err err = {.status = MS_OK};
    int fd = -1;

    fixture_make_dir(root);
    (void)snprintf(path, sizeof(path), "%s/none/dir", root);
    cr_assert_eq(disk_dir_open(path, &fd, &err), MS_EIO);
    cr_assert_eq(err.sys_errno, ENOENT);
    cr_assert_not_null(strstr(err.text, path));
    (void)snprintf(path, sizeof(path), "%s/file", root);
    (void)close(open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0600));
    cr_assert_eq(disk_dir_open(path, &fd, &err), MS_EIO);
    cr_assert_eq(err.sys_errno, ENOTDIR);
    cr_assert_eq(fd, -1, "an error must leave *out_fd alone");
    fixture_remove_dir(root);
}

Test(disk_dir, check_rejects_special_files)
{
    char root[FIXTURE_PATH_BYTES];
    char path[FIXTURE_PATH_BYTES + 8];
    struct ms_err err = {.status = MS_OK};

    fixture_make_dir(root);
    (void)snprintf(path, sizeof(path), "%s/none", root);
    cr_assert_eq(disk_dir_check(path, &err), MS_OK);
    cr_assert_eq(mkdir(path, 0700), 0);
    cr_assert_eq(disk_dir_check(root, &err), MS_OK);
    (void)snprintf(path, sizeof(path), "%s/fifo", root);
    cr_assert_eq(mkfifo(path, 0600), 0);
    cr_assert_eq(disk_dir_check(root, &err), MS_ECORRUPT);
    cr_assert_not_null(strstr(err.text, path), "%s", err.text);
    fixture_remove_dir(root);
}
