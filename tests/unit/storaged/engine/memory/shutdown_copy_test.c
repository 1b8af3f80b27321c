/*
 * Tests that a shutdown copy is either restored exactly or rejected. A shutdown copy is
 * the copy of the memory engine that is saved to disk at shutdown.
 */
#include "storaged/engine/memory/shutdown_copy.h"

#include <fcntl.h>

#include "tests/unit/storaged/engine_fixture.h"

#define CONTENT_BYTES ((size_t)3 << 20 | 123)
#define DATA_ID       7

struct fixture {
    char dir[256];
    char copy[300];
    char target[300];
    int fd; /* The file from which the shutdown copy is written. */
    uint8_t *content;
};

static void fixture_init(struct fixture *fixture)
{
    char path[300];

    fixture_make_dir(fixture->dir);
    (void)snprintf(path, sizeof(path), "%s/source", fixture->dir);
    (void)snprintf(fixture->copy, sizeof(fixture->copy), "%s/image", fixture->dir);
    (void)snprintf(fixture->target, sizeof(fixture->target), "%s/target", fixture->dir);
    fixture->content = malloc(CONTENT_BYTES);
    cr_assert_not_null(fixture->content);
    for (size_t i = 0; i < CONTENT_BYTES; i++) {
        fixture->content[i] = (uint8_t)(i * 31 + i / 4096);
    }
    fixture->fd = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
    cr_assert_eq(write(fixture->fd, fixture->content, CONTENT_BYTES), (ssize_t)CONTENT_BYTES);
}

static void fixture_fini(struct fixture *fixture)
{
    (void)close(fixture->fd);
    free(fixture->content);
    fixture_remove_dir(fixture->dir);
}

static int write_copy(const struct fixture *fixture, uint64_t len_bytes, uint64_t budget_ms)
{
    const struct shutdown_copy_source source = {
        .fd = fixture->fd, .len_bytes = len_bytes, .data_id = DATA_ID, .budget_ms = budget_ms};

    return shutdown_copy_write(fixture->copy, &source, NULL);
}

/*
 * Loads the shutdown copy, and asserts that the engine's database file exists only if loading
 * succeeded.
 */
static int read_copy(const struct fixture *fixture, uint64_t data_id)
{
    char path[320];
    int rc;

    fixture_remove_dir(fixture->target);
    cr_assert_eq(mkdir(fixture->target, 0700), 0);
    rc = shutdown_copy_read(fixture->copy, data_id, fixture->target, NULL);
    (void)snprintf(path, sizeof(path), "%s/data.mdb", fixture->target);
    cr_assert_eq(access(path, F_OK) == 0, rc == MS_OK);
    return rc;
}

Test(shutdown_copy, round_trips_exactly)
{
    uint8_t *found = malloc(CONTENT_BYTES + 1);
    struct fixture fixture;
    char path[320];
    int fd;

    fixture_init(&fixture);
    cr_assert_eq(read_copy(&fixture, DATA_ID), MS_ENOENT);
    /* Write the copy twice. The second copy replaces the first. */
    for (int i = 0; i < 2; i++) {
        cr_assert_eq(write_copy(&fixture, CONTENT_BYTES, 60000), MS_OK);
    }
    cr_assert_eq(read_copy(&fixture, DATA_ID), MS_OK);
    (void)snprintf(path, sizeof(path), "%s/data.mdb", fixture.target);
    fd = open(path, O_RDONLY | O_CLOEXEC);
    cr_assert_eq(read(fd, found, CONTENT_BYTES + 1), (ssize_t)CONTENT_BYTES);
    cr_assert_eq(memcmp(found, fixture.content, CONTENT_BYTES), 0);
    cr_assert_eq(read_copy(&fixture, DATA_ID + 1), MS_ECORRUPT,
                 "a copy of another data directory must be rejected");
    (void)close(fd);
    free(found);
    fixture_fini(&fixture);
}

/* The copy is not synced, so a power failure after shutdown can lose any of its blocks. */
Test(shutdown_copy, a_corrupt_or_truncated_copy_is_rejected)
{
    static const off_t offsets[] = {0, 8, 16, 24, 39, 4096, 1 << 20, CONTENT_BYTES + 4095};
    struct fixture fixture;
    uint8_t byte;
    int fd;

    fixture_init(&fixture);
    cr_assert_eq(write_copy(&fixture, CONTENT_BYTES, 60000), MS_OK);
    fd = open(fixture.copy, O_RDWR | O_CLOEXEC);
    for (size_t i = 0; i < sizeof(offsets) / sizeof(offsets[0]); i++) {
        cr_assert_eq(pread(fd, &byte, 1, offsets[i]), 1);
        byte ^= 1;
        cr_assert_eq(pwrite(fd, &byte, 1, offsets[i]), 1);
        cr_assert_eq(read_copy(&fixture, DATA_ID), MS_ECORRUPT, "byte %jd", (intmax_t)offsets[i]);
        byte ^= 1;
        cr_assert_eq(pwrite(fd, &byte, 1, offsets[i]), 1);
    }
    cr_assert_eq(read_copy(&fixture, DATA_ID), MS_OK);
    cr_assert_eq(ftruncate(fd, CONTENT_BYTES + 4095), 0);
    cr_assert_eq(read_copy(&fixture, DATA_ID), MS_ECORRUPT);
    cr_assert_eq(ftruncate(fd, 0), 0);
    cr_assert_eq(read_copy(&fixture, DATA_ID), MS_ECORRUPT);
    (void)close(fd);
    fixture_fini(&fixture);
}

/*
 * Writing the shutdown copy must not exceed its time limit, and must not use disk space that
 * the Raft log needs.
 */
Test(shutdown_copy, writing_respects_time_and_disk_space_limits)
{
    struct fixture fixture;

    fixture_init(&fixture);
    cr_assert_eq(write_copy(&fixture, CONTENT_BYTES, 60000), MS_OK);
    cr_assert_eq(write_copy(&fixture, UINT64_MAX / 4, 60000), MS_ENOSPC);
    cr_assert_neq(access(fixture.copy, F_OK), 0, "the old copy must be removed too");
    cr_assert_eq(ftruncate(fixture.fd, (off_t)1 << 30), 0);
    cr_assert_eq(write_copy(&fixture, UINT64_C(1) << 30, 1), MS_EAGAIN);
    cr_assert_neq(access(fixture.copy, F_OK), 0);
    fixture_fini(&fixture);
}
