/*
 * Test fixture: a node whose disk or memory the test fills.
 */
#ifndef METASTORE_TESTS_SYSTEM_SPACE_FIXTURE_H
#define METASTORE_TESTS_SYSTEM_SPACE_FIXTURE_H

#include <sched.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <unistd.h>

#include "tests/system/fixture.h"

enum {
    VALUE_BYTES = 100000,
    DISK_BYTES = 100 * 1024 * 1024,
    LARGE_DISK_BYTES = 1024 * 1024 * 1024,
    TRIES_MAX = 20000
};

/*
 * A long request timeout. Writes can stall for a long time on a busy machine, because disk space is
 * reclaimed by low-priority threads.
 */
#define LONG_REQUEST_TIMEOUT "60000"

static char value[VALUE_BYTES + 1];

/* Fills value with random characters, which compress poorly. */
static inline void make_value(void)
{
    uint64_t state = 1;

    for (size_t i = 0; i < VALUE_BYTES; i++) {
        value[i] = (char)check_random_between(&state, '!', '~');
    }
}

/* Writes distinct keys until a write is rejected. Returns the number of accepted writes. */
static inline int fill(void)
{
    for (int i = 0; i < TRIES_MAX; i++) {
        char key[32];
        int status;

        (void)snprintf(key, sizeof(key), "/fill/%05d", i);
        status = http_put(client, key, value, &response);
        if (status != 204) {
            cr_assert_eq(status, 507, "write %d: %d %s%s", i, status, response.body,
                         response.error);
            assert_error_body(507);
            return i;
        }
    }
    cr_assert_fail("the store was not full after %d writes", TRIES_MAX);
    return 0;
}

/* Asserts that the first `count` keys of fill() are readable. */
static inline void assert_filled(int count)
{
    for (int i = 0; i < count; i++) {
        char key[32];

        (void)snprintf(key, sizeof(key), "/fill/%05d", i);
        ASSERT_STATUS(http_get(client, key, &response), 200);
        cr_assert_eq(response.body_bytes, VALUE_BYTES);
    }
}

/* Asserts that no worker has been replaced. */
static inline void assert_no_worker_down(void)
{
    struct admin_worker workers[ADMIN_WORKERS_MAX];
    size_t count = admin_workers(&node, workers, ADMIN_WORKERS_MAX);

    for (size_t i = 0; i < count; i++) {
        cr_assert_eq(workers[i].restarts, 0, "%s was replaced", workers[i].name);
    }
}

/*
 * Mounts a tmpfs of the given size on the data directory, in a private mount namespace. Returns
 * false if that is not permitted.
 */
static inline bool mount_disk(int bytes)
{
    char options[64];

    if (geteuid() != 0 || unshare(CLONE_NEWNS) != 0 ||
        mount("none", "/", NULL, (unsigned long)MS_REC | MS_PRIVATE, NULL) != 0) {
        return false;
    }
    cr_assert_eq(mkdir(node.data_dir, 0700), 0);
    (void)snprintf(options, sizeof(options), "size=%d", bytes);
    return mount("none", node.data_dir, "tmpfs", 0, options) == 0;
}

/* Asserts that writes are accepted again once the node has noticed the free space. */
static inline void assert_writable_again(void)
{
    for (int tries = 0; tries < 600; tries++) {
        if (http_put(client, "/again", "yes", &response) == 204) {
            return;
        }
        /* A write can also time out while it waits for the snapshot that frees the space. */
        cr_assert(response.status == 507 || response.status == 504, "status %d", response.status);
        /* Poll, because the node sends no notification when it accepts writes again. */
        (void)usleep(50000);
    }
    cr_assert_fail("writes are still rejected although space is available");
}

#endif
