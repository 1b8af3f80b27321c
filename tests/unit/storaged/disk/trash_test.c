/*
 * Tests that a large deleted snapshot is freed in steps, but not while somebody needs its data.
 */
#include <fcntl.h>
#include <sys/file.h>
#include <sys/inotify.h>
#include <sys/stat.h>

#include "common/node/disk_policy.h"
#include "storaged/disk/trash.h"
#include "storaged/snapshot/files.h"
#include "tests/unit/storaged/engine_fixture.h"

Test(trash, a_snapshot_is_emptied_after_its_last_name_and_reader)
{
    const struct snapshot_file file = {.index = 1, .term = 1};
    const int watch_fd = inotify_init1(IN_CLOEXEC);
    char name[SNAPSHOT_NAME_BYTES];
    struct snapshot_files *files;
    struct inotify_event event;
    char path[400];
    char dir[256];
    int reader_fd;
    int fd;

    fixture_make_dir(dir);
    MUST(snapshot_files_open(dir, &files, err));
    if (snapshot_files_free_bytes(files) / MS_DISK_TEMPORARY_SHARE / 2 < TRASH_FILE_BYTES_MIN) {
        snapshot_files_close(files);
        fixture_remove_dir(dir);
        cr_skip_test("the disk is too small");
    }
    snapshot_files_name(&file, name);
    (void)snprintf(path, sizeof(path), "%s/%s", dir, name);
    fd = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
    cr_assert_eq(ftruncate(fd, TRASH_FILE_BYTES_MIN), 0);
    cr_assert_geq(inotify_add_watch(watch_fd, path, IN_CLOSE_WRITE), 0);
    trash_shrink(fd);

    MUST(snapshot_files_read(files, &file, &reader_fd, err));
    cr_assert_neq(flock(fd, LOCK_EX | LOCK_NB), 0);
    MUST(snapshot_files_unlink(files, &file, err));
    cr_assert_neq(access(path, F_OK), 0);
    cr_assert_eq(lseek(reader_fd, 0, SEEK_END), TRASH_FILE_BYTES_MIN);
    (void)close(reader_fd);
    cr_assert_gt(read(watch_fd, &event, sizeof(event)), 0);
    cr_assert_eq(lseek(fd, 0, SEEK_END), 0);
    (void)close(fd);
    (void)close(watch_fd);
    snapshot_files_close(files);
    fixture_remove_dir(dir);
}
