/*
 * Tests the file helpers at end of file and on errors. tests/faults covers EINTR and short
 * transfers.
 */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <criterion/criterion.h>

#include "common/os/file.h"

static int open_temporary(int flags)
{
    char path[] = "/tmp/metastore-file-XXXXXX";
    int fd = mkstemp(path);
    int again = open(path, flags | O_CLOEXEC);

    cr_assert_geq(fd, 0);
    cr_assert_geq(again, 0);
    (void)close(fd);
    (void)unlink(path);
    return again;
}

Test(file, open_accepts_only_regular_files_and_never_blocks)
{
    char dir[] = "/tmp/metastore-file-XXXXXX";
    int dir_fd;
    int fd;

    cr_assert_not_null(mkdtemp(dir));
    dir_fd = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    (void)close(openat(dir_fd, "file", O_WRONLY | O_CREAT | O_CLOEXEC, 0600));
    fd = ms_file_open(dir_fd, "file", O_RDWR);
    cr_assert_geq(fd, 0);
    cr_assert_neq(fcntl(fd, F_GETFD) & FD_CLOEXEC, 0);
    (void)close(fd);
    cr_assert_eq(mkfifoat(dir_fd, "fifo", 0600), 0);
    for (int flags = O_RDONLY; flags <= O_RDWR; flags++) {
        cr_assert_eq(ms_file_open(dir_fd, "fifo", flags), -1);
        cr_assert_eq(errno, EISNAM);
    }
    cr_assert_eq(ms_file_open(AT_FDCWD, dir, O_RDONLY), -1);
    cr_assert_eq(errno, EISDIR);
    cr_assert_eq(ms_file_open(AT_FDCWD, "/dev/null", O_RDONLY), -1);
    cr_assert_eq(errno, EISNAM);
    cr_assert_eq(ms_file_open(dir_fd, "none", O_RDONLY), -1);
    cr_assert_eq(errno, ENOENT);
    (void)unlinkat(dir_fd, "file", 0);
    (void)unlinkat(dir_fd, "fifo", 0);
    (void)close(dir_fd);
    (void)rmdir(dir);
}

Test(file, is_special_detects_non_regular_files)
{
    cr_assert(ms_file_is_special("/dev/zero"));
    cr_assert(ms_file_is_special("/tmp"));
    cr_assert_not(ms_file_is_special("/proc/self/exe"),
                  "a symlink to a regular file is not special");
    cr_assert_not(ms_file_is_special("/proc/none"), "a missing file is not special");
}

Test(file, close_ignores_negative_fd)
{
    int fd = open_temporary(O_RDWR);

    ms_file_close(fd);
    cr_assert_eq(fcntl(fd, F_GETFD), -1);
    errno = 0;
    ms_file_close(-1);
    cr_assert_eq(errno, 0);
}

Test(file, read_returns_written_data_up_to_eof)
{
    int fd = open_temporary(O_RDWR);
    char data[16] = {0};

    cr_assert(ms_file_write_at(fd, "abcdef", 6, 3));
    cr_assert_eq(ms_file_read_at(fd, data, sizeof(data), 3), 6);
    cr_assert_eq(memcmp(data, "abcdef", 6), 0);
    cr_assert_eq(ms_file_read_at(fd, data, 2, 0), 2);
    cr_assert_eq(data[0], '\0');
    cr_assert_eq(ms_file_read_at(fd, data, sizeof(data), 9), 0);
    cr_assert(ms_file_write_at(fd, "", 0, 0));
    (void)close(fd);
}

Test(file, failures_set_errno)
{
    int fd = open_temporary(O_RDONLY);
    char byte;

    cr_assert_not(ms_file_write_at(fd, "a", 1, 0));
    cr_assert_eq(errno, EBADF);
    (void)close(fd);
    fd = open("/dev/full", O_RDWR | O_CLOEXEC);
    cr_assert_not(ms_file_write_at(fd, "a", 1, 0));
    cr_assert_eq(errno, ENOSPC);
    (void)close(fd);
    cr_assert_eq(ms_file_read_at(-1, &byte, 1, 0), -1);
    cr_assert_eq(errno, EBADF);
}

Test(file, sequential_read_collects_a_pipe_until_its_end)
{
    char data[8];
    int fds[2];

    /* O_DIRECT puts the pipe in packet mode, in which each read returns the data of one write. */
    cr_assert_eq(pipe2(fds, O_DIRECT), 0);
    cr_assert_eq(write(fds[1], "ab", 2), 2);
    cr_assert_eq(write(fds[1], "cd", 2), 2);
    (void)close(fds[1]);
    cr_assert_eq(ms_file_read(fds[0], data, sizeof(data)), 4);
    cr_assert_eq(memcmp(data, "abcd", 4), 0);
    (void)close(fds[0]);
}

Test(file, replace_never_writes_through_a_leftover_link)
{
    char dir[] = "/tmp/metastore-file-XXXXXX";
    const int dir_fd = open(mkdtemp(dir), O_RDONLY | O_DIRECTORY);
    char text[8] = "";
    struct stat st;
    int fd;

    cr_assert(ms_file_replace(dir_fd, "a.copy", "old text", 8));
    cr_assert_eq(symlinkat("victim", dir_fd, "a.new"), 0);
    cr_assert(ms_file_replace(dir_fd, "a.copy", "new", 3));
    fd = ms_file_open(dir_fd, "a.copy", O_RDONLY | O_NOFOLLOW);
    cr_assert_eq(ms_file_read(fd, text, sizeof(text)), 3);
    cr_assert_str_eq(text, "new");
    cr_assert(fstat(fd, &st) == 0 && (st.st_mode & 0777) == 0600);
    cr_assert_eq(unlinkat(dir_fd, "a.copy", 0), 0);
    cr_assert_eq(rmdir(dir), 0, "another file was created");
}

Test(file, temporary_file_has_no_name)
{
    char dir[] = "/tmp/metastore-file-XXXXXX";
    const int fd = ms_file_open_temporary(mkdtemp(dir));

    cr_assert(ms_file_write_at(fd, "x", 1, 0));
    cr_assert_eq(rmdir(dir), 0);
    cr_assert_eq(ms_file_open_temporary(dir), -1);
    cr_assert_eq(errno, ENOENT);
}
