/*
 * Tests that a backup file is either written completely or not at all.
 */
#include "supervisor/backup/file.h"

#include <criterion/criterion.h>
#include <dirent.h>
#include <fcntl.h>
#include <ftw.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#define SIZE_BYTES 1000000

static struct {
    char dir[64];
    char path[96];
    uint8_t data[SIZE_BYTES];
} world;

static void set_up(void)
{
    (void)snprintf(world.dir, sizeof(world.dir), "/tmp/backup_file_test.XXXXXX");
    cr_assert_not_null(mkdtemp(world.dir));
    (void)snprintf(world.path, sizeof(world.path), "%s/copy", world.dir);
    for (size_t i = 0; i < SIZE_BYTES; i++) {
        world.data[i] = (uint8_t)(i * 131 + i / 257);
    }
}

/* Opens the file and writes its contents, but does not publish it. */
static int begin(struct backup_file *file, const char *path, struct ms_err *err)
{
    int rc = backup_file_open(file, path, err);

    if (rc == MS_OK) {
        rc = backup_file_append(file, world.data, SIZE_BYTES, err);
    }
    return rc == MS_OK ? backup_file_sync(file, err) : rc;
}

static int write_file(const char *path, struct ms_err *err)
{
    struct backup_file file;
    int rc = begin(&file, path, err);

    if (rc == MS_OK) {
        rc = backup_file_publish(&file, NULL, err);
    }
    backup_file_close(&file);
    return rc;
}

static int remove_one(const char *path, const struct stat *found, int type, struct FTW *walk)
{
    (void)found;
    (void)type;
    (void)walk;
    return remove(path);
}

static void clean_up(void)
{
    (void)nftw(world.dir, remove_one, 16, FTW_DEPTH | FTW_PHYS);
}

static size_t count_files(void)
{
    DIR *dir = opendir(world.dir);
    size_t count = 0;

    cr_assert_not_null(dir);
    while (readdir(dir) != NULL) {
        count++;
    }
    (void)closedir(dir);
    return count - 2;
}

static void expect_copy(const char *path)
{
    FILE *file = fopen(path, "r");
    struct stat found;

    cr_assert_not_null(file);
    cr_assert_eq(fstat(fileno(file), &found), 0);
    cr_assert_eq(found.st_size, SIZE_BYTES);
    cr_assert_eq(found.st_mode & 07777, 0600);
    cr_assert_eq(found.st_nlink, 1);
    for (size_t i = 0; i < SIZE_BYTES; i++) {
        cr_assert_eq(getc(file), world.data[i], "byte %zu", i);
    }
    (void)fclose(file);
}

TestSuite(backup_file, .init = set_up, .fini = clean_up, .timeout = 60);

Test(backup_file, is_complete_and_has_mode_0600)
{
    mode_t before = umask(0);
    struct ms_err err;

    cr_assert_eq(backup_file_check_absent(world.path, &err), MS_OK);
    cr_assert_eq(write_file(world.path, &err), MS_OK, "%s", err.text);
    (void)umask(before);
    expect_copy(world.path);
    cr_assert_eq(count_files(), 1);
}

Test(backup_file, may_be_in_the_working_directory)
{
    struct ms_err err;

    cr_assert_eq(chdir(world.dir), 0);
    cr_assert_eq(write_file("here", &err), MS_OK, "%s", err.text);
    expect_copy("here");
    cr_assert_eq(chdir("/"), 0);
}

Test(backup_file, never_replaces_an_existing_file)
{
    struct backup_file file;
    struct ms_err err;
    struct stat found;

    cr_assert_eq(begin(&file, world.path, &err), MS_OK);
    cr_assert_eq(symlink("/nonexistent", world.path), 0);
    cr_assert_eq(backup_file_publish(&file, NULL, &err), MS_EEXIST);
    backup_file_close(&file);
    cr_assert_not_null(strstr(err.text, world.path));
    cr_assert_eq(lstat(world.path, &found), 0);
    cr_assert(S_ISLNK(found.st_mode));
    cr_assert_eq(count_files(), 1);
    cr_assert_eq(backup_file_check_absent(world.path, &err), MS_EEXIST);
    cr_assert_eq(backup_file_check_absent("/etc/passwd/x", NULL), MS_ENOENT);
}

Test(backup_file, a_full_disk_leaves_nothing)
{
    struct rlimit limit;
    struct ms_err err;

    cr_assert_neq(signal(SIGXFSZ, SIG_IGN), SIG_ERR);
    cr_assert_eq(getrlimit(RLIMIT_FSIZE, &limit), 0);
    limit.rlim_cur = SIZE_BYTES / 2;
    cr_assert_eq(setrlimit(RLIMIT_FSIZE, &limit), 0);
    cr_assert_eq(write_file(world.path, &err), MS_ENOSPC, "%s", err.text);
    limit.rlim_cur = limit.rlim_max;
    cr_assert_eq(setrlimit(RLIMIT_FSIZE, &limit), 0);
    cr_assert_not_null(strstr(err.text, world.path));
    cr_assert_eq(count_files(), 0);
}

Test(backup_file, an_unpublished_file_leaves_nothing)
{
    struct backup_file file;

    cr_assert_eq(begin(&file, world.path, NULL), MS_OK);
    backup_file_close(&file);
    cr_assert_eq(count_files(), 0);
}

Test(backup_file, invalid_paths_are_rejected)
{
    struct ms_err err;
    char path[128];

    (void)snprintf(path, sizeof(path), "%s/none/file", world.dir);
    cr_assert_eq(write_file(path, &err), MS_ENOENT);
    cr_assert_not_null(strstr(err.text, path));
    (void)snprintf(path, sizeof(path), "%s/", world.dir);
    cr_assert_eq(write_file(path, &err), MS_EINVAL);
    cr_assert_eq(write_file("/proc/file", &err), MS_ENOENT, "%s", err.text);
}

Test(backup_file, a_killed_process_leaves_nothing)
{
    struct backup_file file;
    int status;
    pid_t pid = fork();

    cr_assert_geq(pid, 0);
    if (pid == 0) {
        _exit(begin(&file, world.path, NULL) == MS_OK ? raise(SIGKILL) : 1);
    }
    cr_assert_eq(waitpid(pid, &status, 0), pid);
    cr_assert(WIFSIGNALED(status) && WTERMSIG(status) == SIGKILL);
    cr_assert_eq(count_files(), 0);
}
