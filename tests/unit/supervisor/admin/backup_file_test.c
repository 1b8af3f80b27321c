/*
 * Tests that a backup file is either written completely or not at all.
 */
#include "supervisor/admin/backup_file.h"

#include <criterion/criterion.h>
#include <dirent.h>
#include <fcntl.h>
#include <ftw.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#define SIZE_BYTES 1000000

static struct {
    char dir[64];
    char path[96];
    int source;
    uint64_t cancel_at; /* Offset at which the copy is canceled, or 0 for never. */
    unsigned calls;
} world;

static bool should_continue(void *ctx, uint64_t done_bytes)
{
    cr_assert_eq(ctx, &world);
    world.calls++;
    return world.cancel_at == 0 || done_bytes < world.cancel_at;
}

static const struct backup_file_progress progress = {.should_continue = should_continue,
                                                     .ctx = &world};

static uint8_t byte_at(size_t at)
{
    return (uint8_t)(at * 131 + at / 257);
}

static void set_up(void)
{
    uint8_t *data = malloc(SIZE_BYTES);

    (void)snprintf(world.dir, sizeof(world.dir), "/tmp/backup_file_test.XXXXXX");
    cr_assert_not_null(mkdtemp(world.dir));
    (void)snprintf(world.path, sizeof(world.path), "%s/copy", world.dir);
    world.source = memfd_create("source", MFD_CLOEXEC);
    cr_assert(world.source >= 0 && data != NULL);
    for (size_t i = 0; i < SIZE_BYTES; i++) {
        data[i] = byte_at(i);
    }
    cr_assert_eq(pwrite(world.source, data, SIZE_BYTES, 0), SIZE_BYTES);
    free(data);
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
    (void)close(world.source);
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
        cr_assert_eq(getc(file), byte_at(i), "byte %zu", i);
    }
    (void)fclose(file);
}

TestSuite(backup_file, .init = set_up, .fini = clean_up, .timeout = 60);

Test(backup_file, is_complete_and_has_mode_0600)
{
    mode_t before = umask(0);
    struct ms_err err;

    cr_assert_eq(backup_file_check_absent(world.path, &err), MS_OK);
    cr_assert_eq(backup_file_write(world.source, SIZE_BYTES, world.path, &progress, &err), MS_OK,
                 "%s", err.text);
    (void)umask(before);
    expect_copy(world.path);
    cr_assert_eq(count_files(), 1);
    cr_assert_gt(world.calls, 1);
}

Test(backup_file, may_be_in_the_working_directory)
{
    struct ms_err err;

    cr_assert_eq(chdir(world.dir), 0);
    cr_assert_eq(backup_file_write(world.source, SIZE_BYTES, "here", &progress, &err), MS_OK, "%s",
                 err.text);
    expect_copy("here");
    cr_assert_eq(chdir("/"), 0);
}

/* Creates a symlink at the target path during the copy. The symlink must not be replaced. */
static bool put_something_there(void *ctx, uint64_t done_bytes)
{
    (void)ctx;
    if (done_bytes == 0) {
        cr_assert_eq(symlink("/nonexistent", world.path), 0);
    }
    return true;
}

Test(backup_file, never_replaces_an_existing_file)
{
    const struct backup_file_progress meddler = {.should_continue = put_something_there,
                                                 .ctx = &world};
    struct ms_err err;
    struct stat found;

    cr_assert_eq(backup_file_write(world.source, SIZE_BYTES, world.path, &meddler, &err),
                 MS_EEXIST);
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
    cr_assert_eq(backup_file_write(world.source, SIZE_BYTES, world.path, &progress, &err),
                 MS_ENOSPC, "%s", err.text);
    limit.rlim_cur = limit.rlim_max;
    cr_assert_eq(setrlimit(RLIMIT_FSIZE, &limit), 0);
    cr_assert_not_null(strstr(err.text, world.path));
    cr_assert_eq(count_files(), 0);
}

Test(backup_file, canceled_copy_leaves_nothing)
{
    struct ms_err err;

    world.cancel_at = SIZE_BYTES / 2;
    cr_assert_eq(backup_file_write(world.source, SIZE_BYTES, world.path, &progress, &err),
                 MS_EAGAIN);
    cr_assert_eq(count_files(), 0);
}

Test(backup_file, truncated_source_leaves_nothing)
{
    struct ms_err err;

    cr_assert_eq(backup_file_write(world.source, SIZE_BYTES + 1, world.path, &progress, &err),
                 MS_EIO);
    cr_assert_not_null(strstr(err.text, "is truncated"));
    cr_assert_eq(count_files(), 0);
}

Test(backup_file, invalid_paths_are_rejected)
{
    struct ms_err err;
    char path[128];

    (void)snprintf(path, sizeof(path), "%s/none/file", world.dir);
    cr_assert_eq(backup_file_write(world.source, SIZE_BYTES, path, &progress, &err), MS_ENOENT);
    cr_assert_not_null(strstr(err.text, path));
    (void)snprintf(path, sizeof(path), "%s/", world.dir);
    cr_assert_eq(backup_file_write(world.source, SIZE_BYTES, path, &progress, &err), MS_EINVAL);
    cr_assert_eq(backup_file_write(world.source, SIZE_BYTES, "/proc/file", &progress, &err),
                 MS_ENOENT, "%s", err.text);
}

/*
 * Kills the process halfway through the copy. The backup file has no directory entry yet, so
 * nothing remains.
 */
static bool die_half_way(void *ctx, uint64_t done_bytes)
{
    (void)ctx;
    if (done_bytes >= SIZE_BYTES / 2) {
        (void)raise(SIGKILL);
    }
    return true;
}

Test(backup_file, a_killed_process_leaves_nothing)
{
    const struct backup_file_progress deadly = {.should_continue = die_half_way, .ctx = &world};
    int status;
    pid_t pid = fork();

    cr_assert_geq(pid, 0);
    if (pid == 0) {
        _exit(backup_file_write(world.source, SIZE_BYTES, world.path, &deadly, NULL) != MS_OK);
    }
    cr_assert_eq(waitpid(pid, &status, 0), pid);
    cr_assert(WIFSIGNALED(status) && WTERMSIG(status) == SIGKILL);
    cr_assert_eq(count_files(), 0);
}
