/*
 * Tests the writer of the commit hint, also with a disk that fails or stalls.
 */
#include <criterion/criterion.h>
#include <poll.h>
#include <sys/syscall.h>

#include "common/base/log.h"
#include "common/node/files.h"
#include "storaged/log/commit_hint.h"
#include "tests/support/timeouts.h"
#include "tests/unit/storaged/store_fixture.h"

#define DATA_ID 7

static char dir[FIXTURE_PATH_BYTES];
static char path[FIXTURE_PATH_BYTES + 16];
static struct commit_hint hint = {.node_dir = dir, .data_id = DATA_ID};
static int log_fd;

/* The disk stalls while a test holds this lock. */
static pthread_mutex_t disk = PTHREAD_MUTEX_INITIALIZER;

ssize_t pwrite(int fd, const void *data, size_t len_bytes, off_t offset)
{
    (void)pthread_mutex_lock(&disk);
    (void)pthread_mutex_unlock(&disk);
    return syscall(SYS_pwrite64, fd, data, len_bytes, offset);
}

static void setup(void)
{
    int ends[2];

    fixture_make_dir(dir);
    (void)snprintf(path, sizeof(path), "%s/" MS_NODE_FILE_COMMIT_HINT, dir);
    cr_assert_eq(pipe2(ends, O_CLOEXEC | O_NONBLOCK), 0);
    cr_assert_geq(dup2(ends[1], STDERR_FILENO), 0);
    log_fd = ends[0];
    ms_log_init("test", MS_LOG_TEXT, MS_LOG_WARN);
}

static void teardown(void)
{
    fixture_remove_dir(dir);
}

TestSuite(commit_hint, .init = setup, .fini = teardown);

static void write_index(raft_index index)
{
    commit_hint_write(&hint, (struct ms_log_position){.term = 1, .index = index});
}

static void await_warning(void)
{
    struct pollfd wait = {.fd = log_fd, .events = POLLIN};
    char line[512] = "";

    cr_assert_eq(poll(&wait, 1, TEST_TIMEOUT_MS), 1);
    cr_assert_gt(read(log_fd, line, sizeof(line) - 1), 0);
    cr_assert_not_null(strstr(line, "cannot write " MS_NODE_FILE_COMMIT_HINT), "%s", line);
}

Test(commit_hint, a_failed_open_is_logged_and_tried_again)
{
    cr_assert_eq(mkdir(path, 0700), 0);
    write_index(5);
    await_warning();
    cr_assert_eq(commit_hint_read(dir, DATA_ID).index, 0);
    cr_assert_eq(rmdir(path), 0);
    write_index(6);
    commit_hint_close(&hint);
    cr_assert_eq(commit_hint_read(dir, DATA_ID).index, 6);
}

Test(commit_hint, failed_writes_are_logged_once)
{
    char byte;
    int reader;

    /* A FIFO that has a reader can be opened, but not written at an offset. */
    cr_assert_eq(mkfifo(path, 0600), 0);
    reader = open(path, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
    cr_assert_geq(reader, 0);
    write_index(5);
    await_warning();
    write_index(6);
    commit_hint_close(&hint);
    cr_assert_eq(read(log_fd, &byte, 1), -1);
    cr_assert_eq(commit_hint_read(dir, DATA_ID).index, 0);
    (void)close(reader);
}

Test(commit_hint, the_file_is_current_after_every_wait)
{
    for (raft_index index = 1; index <= 1000; index++) {
        write_index(index);
        commit_hint_wait(&hint);
        cr_assert_eq(commit_hint_read(dir, DATA_ID).index, index);
    }
    commit_hint_close(&hint);
}

Test(commit_hint, a_stalled_disk_delays_only_one_batch, .timeout = TEST_TIMEOUT_MS / 1000.0)
{
    (void)pthread_mutex_lock(&disk);
    for (raft_index index = 1; index <= 1000; index++) {
        write_index(index);
        commit_hint_wait(&hint);
    }
    cr_assert_eq(commit_hint_read(dir, DATA_ID).index, 0);
    (void)pthread_mutex_unlock(&disk);
    write_index(1001);
    commit_hint_close(&hint);
    cr_assert_eq(commit_hint_read(dir, DATA_ID).index, 1001);
}

Test(commit_hint, a_restart_only_raises_the_hint)
{
    for (raft_index applied = 9; applied >= 8; applied--) {
        hint = (struct commit_hint){.node_dir = dir, .data_id = DATA_ID};
        commit_hint_resume(&hint, (struct ms_log_position){.term = 1, .index = applied});
        commit_hint_close(&hint);
        cr_assert_eq(commit_hint_read(dir, DATA_ID).index, 9);
    }
}
