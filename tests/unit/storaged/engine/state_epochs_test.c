/*
 * Tests the creation and removal of epoch directories, each of which holds one generation of the
 * state.
 */
#include "storaged/engine/state_epochs.h"

#include <fcntl.h>

#include "tests/unit/storaged/engine_fixture.h"

struct test_dir {
    char path[256];
    int fd;
};

static void test_dir_init(struct test_dir *test_dir)
{
    fixture_make_dir(test_dir->path);
    test_dir->fd = open(test_dir->path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    cr_assert_geq(test_dir->fd, 0);
}

static void test_dir_fini(struct test_dir *test_dir)
{
    (void)close(test_dir->fd);
    fixture_remove_dir(test_dir->path);
}

static void make_file(const struct test_dir *test_dir, const char *dir, uint64_t epoch,
                      const char *name)
{
    char path[400];
    int fd;

    (void)snprintf(path, sizeof(path), "%s-%llu/%s", dir, (unsigned long long)epoch, name);
    fd = openat(test_dir->fd, path, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
    cr_assert_geq(fd, 0, "%s", path);
    (void)close(fd);
}

static bool exists(const struct test_dir *test_dir, const char *dir, uint64_t epoch)
{
    char path[400];

    (void)snprintf(path, sizeof(path), "%s-%llu", dir, (unsigned long long)epoch);
    return faccessat(test_dir->fd, path, F_OK, 0) == 0;
}

Test(state_epochs, epochs_always_increase)
{
    struct test_dir test_dir;
    uint64_t first = 0;
    uint64_t second = 0;
    uint64_t third = 0;
    uint64_t newest = 0;

    test_dir_init(&test_dir);
    MUST(state_epochs_scan(test_dir.fd, false, 0, &newest, err));
    cr_assert_eq(newest, 0);
    MUST(state_epochs_create(test_dir.fd, 0, &first, err));
    MUST(state_epochs_create(test_dir.fd, UINT64_MAX / 2, &second, err));
    cr_assert_gt(first, 0);
    cr_assert_gt(second, UINT64_MAX / 2, "the epoch must be above the floor");
    MUST(state_epochs_create(test_dir.fd, 0, &third, err));
    cr_assert_gt(third, second);
    MUST(state_epochs_scan(test_dir.fd, false, 0, &newest, err));
    cr_assert_eq(newest, third);
    cr_assert(exists(&test_dir, "epoch", first));
    test_dir_fini(&test_dir);
}

Test(state_epochs, a_scan_can_remove_all_but_one)
{
    struct test_dir test_dir;
    uint64_t epochs[3] = {0};
    uint64_t newest = 0;

    test_dir_init(&test_dir);
    for (size_t i = 0; i < 3; i++) {
        MUST(state_epochs_create(test_dir.fd, 0, &epochs[i], err));
        make_file(&test_dir, "epoch", epochs[i], "data");
        make_file(&test_dir, "epoch", epochs[i], "other");
    }
    cr_assert_eq(mkdirat(test_dir.fd, "epoch-07", 0700), 0,
                 "cannot create a directory with a non-canonical name");
    MUST(state_epochs_scan(test_dir.fd, true, epochs[1], &newest, err));
    cr_assert_not(exists(&test_dir, "epoch", epochs[0]));
    cr_assert(exists(&test_dir, "epoch", epochs[1]));
    cr_assert_not(exists(&test_dir, "epoch", epochs[2]));
    cr_assert_eq(faccessat(test_dir.fd, "epoch-07", F_OK, 0), 0,
                 "a directory with a non-canonical name must be left alone");
    MUST(state_epochs_remove(test_dir.fd, epochs[1], err));
    /* Removing an epoch directory that does not exist succeeds. */
    MUST(state_epochs_remove(test_dir.fd, epochs[1], err));
    cr_assert_not(exists(&test_dir, "epoch", epochs[1]));
    test_dir_fini(&test_dir);
}

/* Simulates a crash during removal, which leaves a renamed directory with some of its files. */
Test(state_epochs, an_interrupted_removal_is_ignored_and_finished_later)
{
    struct test_dir test_dir;
    uint64_t epoch = 0;
    uint64_t newest = 0;

    test_dir_init(&test_dir);
    MUST(state_epochs_create(test_dir.fd, 0, &epoch, err));
    cr_assert_eq(mkdirat(test_dir.fd, "gone-5", 0700), 0);
    make_file(&test_dir, "gone", 5, "data");
    MUST(state_epochs_scan(test_dir.fd, false, 0, &newest, err));
    cr_assert_eq(newest, epoch);
    cr_assert(exists(&test_dir, "gone", 5));
    MUST(state_epochs_scan(test_dir.fd, true, epoch, &newest, err));
    cr_assert_not(exists(&test_dir, "gone", 5));
    cr_assert(exists(&test_dir, "epoch", epoch));
    test_dir_fini(&test_dir);
}

Test(state_epochs, a_failed_removal_is_reported)
{
    struct ms_err cause = {0};
    struct test_dir test_dir;
    uint64_t epoch = 0;
    char path[300];

    test_dir_init(&test_dir);
    MUST(state_epochs_create(test_dir.fd, 0, &epoch, err));
    (void)snprintf(path, sizeof(path), "epoch-%llu/dir", (unsigned long long)epoch);
    cr_assert_eq(mkdirat(test_dir.fd, path, 0700), 0);
    cr_assert_eq(state_epochs_remove(test_dir.fd, epoch, &cause), MS_EIO);
    cr_assert_not_null(strstr(cause.text, "dir"), "%s", cause.text);
    test_dir_fini(&test_dir);
}
