/*
 * Tests for running out of disk space. Writes get 507, reads continue and no data is lost. No
 * worker may crash.
 */
#include <errno.h>
#include <limits.h>
#include <signal.h>
#include <stdio.h>
#include <sys/mount.h>
#include <sys/ptrace.h>
#include <sys/random.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/base/clock.h"
#include "tests/support/disk.h"
#include "tests/support/timeouts.h"
#include "tests/system/space_fixture.h"

SYSTEM_SUITE(disk_full);
/*
 * Tests specific to the memory engine and the WAL. The disk_full suite, in contrast, also runs on
 * RocksDB.
 */
SYSTEM_SUITE(disk_full_by_default);

enum {
    ROCKSDB_DISK_BYTES = 200 * 1024 * 1024,
    REWRITTEN_DISK_BYTES = 200 * 1024 * 1024,
    /*
     * Upper bound on the disk usage of a nearly empty store, as documented in
     * deploy/docs/storage.md.
     */
    BOUND_BYTES = 250 * 1000 * 1000,
    LARGE_VALUE_BYTES = 1024 * 1024,
    THREADS_MAX = 32,
    /*
     * More than SPACE_SHRUNK_BYTES of values, but too few for a second automatic snapshot. The
     * requested snapshot would have to wait for that one, which is slow on a busy machine.
     */
    DELETED_VALUES = 800,
    /* More, because the values in RocksDB's memtable do not count toward that threshold. */
    ROCKSDB_DELETED_VALUES = 1000,
    EMPTY_MEGABYTES = 4
};

static bool on_rocksdb(void)
{
    return getenv("MS_TEST_STORAGE") != NULL;
}

static bool mount_small_disk(void)
{
    return mount_disk(on_rocksdb() ? ROCKSDB_DISK_BYTES : DISK_BYTES);
}

/*
 * Returns how much disk space the test should leave free when it fills the disk. RocksDB needs
 * some, to flush the writes that it has already accepted. The WAL needs none, because it
 * preallocates its files.
 */
static uint64_t space_to_leave(void)
{
    return on_rocksdb() ? UINT64_C(20) << 20 : 0;
}

static uint64_t free_disk_bytes(void)
{
    struct statvfs fs;

    cr_assert_eq(statvfs(node.data_dir, &fs), 0);
    return (uint64_t)fs.f_bavail * fs.f_frsize;
}

/*
 * Fills the disk with a large filler file until less than left_bytes is free. Writes the file's
 * name to `path`.
 */
static void fill_disk(uint64_t left_bytes, char *path, size_t path_bytes)
{
    static const char block[65536];
    FILE *file;

    files_path(path, path_bytes, "%s/ballast", node.data_dir);
    file = fopen(path, "w");
    cr_assert_not_null(file);
    while (free_disk_bytes() >= left_bytes &&
           fwrite(block, 1, sizeof(block), file) == sizeof(block) && fflush(file) == 0) {
    }
    (void)fclose(file); /* fclose() is expected to fail, because the disk is full. */
}

Test(disk_full, full_disk_rejects_writes_until_space_is_freed, .timeout = 200)
{
    char ballast[FILES_PATH_BYTES];
    int accepted;

    if (!mount_small_disk()) {
        cr_skip("needs root and mount namespaces");
    }
    make_value();
    /* Disable snapshots, because they would free log segments and hide the behavior under test. */
    node_start(&node, "--snapshot-count", "100000000", NULL);
    ASSERT_STATUS(http_put(client, "/first", "1", &response), 204);
    fill_disk(space_to_leave(), ballast, sizeof(ballast));
    accepted = fill();
    for (int i = 0; i < 20; i++) {
        ASSERT_STATUS(http_put(client, "/more", value, &response), 507);
        ASSERT_STATUS(http_get(client, "/first", &response), 200);
    }
    assert_filled(accepted);
    ASSERT_STATUS(http_get(client, "/livez", &response), 200);
    assert_no_worker_down();

    cr_assert_eq(unlink(ballast), 0);
    assert_writable_again();
    assert_no_worker_down();
    node_power_cut(&node);
    node_start(&node, NULL);
    admin_wait_event(&node, "write_stall", "out_of_space");
    http_client_destroy(client);
    client = http_client_create(node.url);
    assert_filled(accepted);
    ASSERT_STATUS(http_get(client, "/again", &response), 200);
    node_finish(&node);
}

/* Waits until the engine, which measures its size periodically, reports at least `bytes`. */
static void await_store_bytes(uint64_t bytes)
{
    static const char name[] = "\nmetastore_store_bytes ";

    for (;;) {
        ASSERT_STATUS(http_get(client, "/metrics", &response), 200);
        if (strtoull(strstr(response.body, name) + strlen(name), NULL, 10) >= bytes) {
            return;
        }
        (void)usleep(50000);
    }
}

/* A snapshot for a client needs no space for its uncompressed form, and none that writes need. */
Test(disk_full, a_snapshot_download_leaves_space_for_writes, .timeout = 200)
{
    const struct http_request save = {
        .method = "POST", .path = "/v3/maintenance/snapshot", .body = "{}", .body_bytes = 2};
    char ballast[FILES_PATH_BYTES];

    if (!mount_small_disk()) {
        cr_skip("needs root and mount namespaces");
    }
    memset(value, 'v', VALUE_BYTES);
    node_start(&node, NULL);
    for (int i = 0; i < 20; i++) {
        ASSERT_STATUS(http_put(client, "/key", value, &response), 204);
    }
    await_store_bytes(1 << 20);
    fill_disk(1 << 20, ballast, sizeof(ballast));
    /* RocksDB has not compressed the values yet, so the node expects a large snapshot. */
    ASSERT_STATUS(http_send(client, &save, &response), on_rocksdb() ? 429 : 200);
    cr_assert_eq(strstr(response.body, "space exceeded") != NULL, on_rocksdb());
    cr_assert_eq(unlink(ballast), 0);
    assert_writable_again();
    ASSERT_STATUS(http_send(client, &save, &response), 200);
    cr_assert_null(strstr(response.body, "\"error\""));
    assert_no_worker_down();
    node_finish(&node);
}

/* A node that has filled its own disk must still serve reads after a restart. */
Test(disk_full, a_restart_on_a_full_disk_serves_reads, .timeout = 200)
{
    int accepted;

    if (!mount_small_disk()) {
        cr_skip("needs root and mount namespaces");
    }
    make_value();
    node_start(&node, "--snapshot-count", "100000000", NULL);
    accepted = fill();
    cr_assert_gt(accepted, 10);
    assert_no_worker_down();
    node_kill_all(&node);
    node_start(&node, "--snapshot-count", "100000000", NULL);
    http_client_destroy(client);
    client = http_client_create(node.url);
    assert_filled(accepted);
    node_finish(&node);
}

/*
 * A small data set never fills the disk, no matter how often it is overwritten. The Raft log, the
 * key history and old snapshots are cleaned up before space runs out.
 */
Test(disk_full, overwriting_one_key_never_fills_the_disk, .timeout = 200)
{
    uint64_t space;

    if (!mount_disk(REWRITTEN_DISK_BYTES)) {
        cr_skip("needs root and mount namespaces");
    }
    space = free_disk_bytes();
    make_value();
    node_start(&node, "--request-timeout", LONG_REQUEST_TIMEOUT, NULL);
    for (uint64_t written = 0; written < space * 3 / 2; written += VALUE_BYTES) {
        ASSERT_STATUS(http_put(client, "/one", value, &response), 204);
    }
    assert_no_worker_down();
    node_finish(&node);
}

/* Suspends storaged's low-priority threads with ptrace, and returns their number. */
static size_t freeze_background(pid_t threads[THREADS_MAX])
{
    const pid_t storaged = admin_worker(&node, "storaged").pid;
    char names[THREADS_MAX][256];
    char path[FILES_PATH_BYTES];
    size_t frozen = 0;

    files_path(path, sizeof(path), "/proc/%d/task", storaged);
    for (size_t i = files_list(path, "", names, THREADS_MAX); i-- > 0;) {
        const pid_t thread = (pid_t)strtol(names[i], NULL, 10);

        if (getpriority(PRIO_PROCESS, thread) > getpriority(PRIO_PROCESS, storaged) &&
            ptrace(PTRACE_SEIZE, thread, NULL, NULL) == 0) {
            cr_assert_eq(ptrace(PTRACE_INTERRUPT, thread, NULL, NULL), 0);
            cr_assert_eq(waitpid(thread, NULL, __WALL), thread);
            threads[frozen++] = thread;
        }
    }
    return frozen;
}

static bool has_stalled(void)
{
    ASSERT_STATUS(http_get(client, "/metrics", &response), 200);
    return strstr(response.body, "\nmetastore_write_stalls_total 0") == NULL;
}

/*
 * Disk usage stays within its bound no matter how slowly the snapshot is written. This test
 * suspends the snapshot thread completely.
 */
Test(disk_full_by_default, writers_wait_for_a_snapshot_before_the_bound_is_reached)
{
    static char large[LARGE_VALUE_BYTES];
    const struct http_request put = {
        .method = "PUT", .path = "/one", .body = large, .body_bytes = sizeof(large)};
    pid_t threads[THREADS_MAX];
    char text[256];
    size_t frozen;
    int status;

    if (!mount_disk(LARGE_DISK_BYTES)) {
        cr_skip("needs root and mount namespaces");
    }
    cr_assert_eq(getrandom(large, sizeof(large), 0), sizeof(large));
    node_start(&node, "--request-timeout", "1000", "--history-max-bytes", "4M", NULL);
    /*
     * Take one snapshot first. freeze_background() recognizes the snapshot thread by its low
     * priority, which the thread sets during its first snapshot.
     */
    admin_command(&node, "snapshot", text, sizeof(text));
    frozen = freeze_background(threads);
    if (frozen == 0) {
        cr_skip("needs ptrace");
    }
    do {
        status = http_send(client, &put, &response);
        cr_assert(status == 204 || status == 504, "status %d", status);
        cr_assert_lt(LARGE_DISK_BYTES - free_disk_bytes(), BOUND_BYTES);
    } while (status == 204 || !has_stalled());
    admin_wait_event(&node, "write_stall", "backpressure");
    ASSERT_STATUS(http_get(client, "/one", &response), 200);

    while (frozen > 0) {
        cr_assert_eq(ptrace(PTRACE_DETACH, threads[--frozen], NULL, NULL), 0);
    }
    while (http_put(client, "/again", "yes", &response) != 204) {
        ASSERT_STATUS(response.status, 504);
    }
    assert_no_worker_down();
    node_finish(&node);
}

/*
 * Fills the disk with data. Asserts that deletes still work and that their space is reclaimed
 * automatically.
 */
static void assert_deletes_end_a_shortage(void)
{
    int accepted;

    make_value();
    accepted = fill();
    assert_filled(accepted);
    for (int i = 0; i < accepted; i++) {
        char key[32];

        (void)snprintf(key, sizeof(key), "/fill/%05d", i);
        ASSERT_STATUS(http_delete(client, key, &response), 204);
    }
    assert_writable_again();
    assert_no_worker_down();
}

Test(disk_full, deletes_end_a_shortage, .timeout = 200)
{
    if (!mount_small_disk()) {
        cr_skip("needs root and mount namespaces");
    }
    node_start(&node, NULL);
    assert_deletes_end_a_shortage();
    node_finish(&node);
}

#if MS_ROCKSDB
/*
 * Deleting keys must end a disk space shortage even if the Raft log is stored in RocksDB. This is
 * harder than with the WAL, because the node can only estimate the size of the log and the space
 * needed for the next snapshot.
 */
Test(disk_full_by_default, deletes_end_a_shortage_with_only_the_log_in_rocksdb, .timeout = 200)
{
    if (!mount_disk(ROCKSDB_DISK_BYTES)) {
        cr_skip("needs root and mount namespaces");
    }
    node_start(&node, "--raft-log", "rocksdb", NULL);
    assert_deletes_end_a_shortage();
    node_finish(&node);
}

/*
 * Limits the file system so that only `count` more inodes can be created, regardless of how many
 * bytes are free.
 */
static void allow_files(uint64_t count)
{
    char options[64];
    struct statvfs fs;

    cr_assert_eq(statvfs(node.data_dir, &fs), 0);
    (void)snprintf(options, sizeof(options), "nr_inodes=%ju",
                   (uintmax_t)(fs.f_files - fs.f_ffree + count));
    cr_assert_eq(mount("none", node.data_dir, NULL, MS_REMOUNT, options), 0);
}

/*
 * A RocksDB flush that runs out of space makes storaged exit, but that exit does not count as a
 * crash.
 */
Test(disk_full_by_default, rocksdb_out_of_space_does_not_stop_the_node)
{
    char path[FILES_PATH_BYTES];

    if (!mount_disk(LARGE_DISK_BYTES)) {
        cr_skip("needs root and mount namespaces");
    }
    make_value();
    node_start(&node, "--storage", "rocksdb", "--rocksdb-write-buffer", "1MiB",
               "--restart-intensity", "0", "--request-timeout", "500", NULL);
    files_path(path, sizeof(path), "%s/wal/0000000000000003.wal", node.node_dir);
    while (access(path, F_OK) != 0) {
        /*
         * Wait until the Raft log has preallocated its spare segments. Otherwise the log, rather
         * than the RocksDB flush, would be the first to run out of space.
         */
        (void)usleep(5000);
    }
    allow_files(0);
    while (!node_log_has(&node, "worker died")) {
        (void)http_put(client, "/one", value, &response);
    }
    allow_files(TRIES_MAX);
    while (http_put(client, "/again", "yes", &response) != 204) {
        cr_assert_geq(response.status, 503);
    }
    ASSERT_STATUS(http_get(client, "/one", &response), 200);
    node_finish(&node);
}
#endif

/* Returns the disk usage of snapshots and the on-disk engine, in megabytes. */
static long state_megabytes(void)
{
    const char *const argv[] = {"du",          "-sm", "--exclude=wal", "--exclude=raft-rocksdb",
                                node.data_dir, NULL};
    char output[FILES_PATH_BYTES];

    return node_command(argv, output, sizeof(output)) == 0 ? strtol(output, NULL, 10) : LONG_MAX;
}

/* Deleted data is reclaimed even if the disk has plenty of space and no further writes arrive. */
Test(disk_full, deleted_data_is_reclaimed_from_disk)
{
    struct ms_instant since;
    char text[256];

    if (!mount_disk(LARGE_DISK_BYTES)) {
        cr_skip("needs root and mount namespaces");
    }
    node_start(&node, "--history-max-bytes", "16M", NULL);
    for (int i = 0; i < (on_rocksdb() ? ROCKSDB_DELETED_VALUES : DELETED_VALUES); i++) {
        char key[32];
        const struct http_request put = {
            .method = "PUT", .path = key, .body = value, .body_bytes = VALUE_BYTES};

        (void)snprintf(key, sizeof(key), "/fill/%05d", i);
        cr_assert_gt(getrandom(value, VALUE_BYTES, 0), 0); /* Random values do not compress. */
        ASSERT_STATUS(http_send(client, &put, &response), 204);
    }
    admin_command(&node, "snapshot", text, sizeof(text));
    ASSERT_STATUS(http_delete(client, "/fill/?prefix=true", &response), 200);
    since = ms_clock_now();
    while (state_megabytes() > EMPTY_MEGABYTES) {
        cr_assert_lt(ms_clock_elapsed_ms(since, ms_clock_now()), TEST_TIMEOUT_MS);
        /* Poll, because the node sends no notification when it accepts writes again. */
        (void)usleep(50000);
    }
    node_finish(&node);
}

Test(disk_full_by_default, a_file_size_limit_is_a_full_disk_as_well, .timeout = 200)
{
    struct node_launch launch = {.file_bytes_max = 3 * 1024 * 1024};

    /*
     * The file size limit is smaller than a Raft log segment. The node must never crash. It must
     * either serve reads, or fail to start with an error message.
     */
    node_spawn(&node, &launch);
    if (node_wait_notify(&node, "READY=1", NODE_DEADLINE_MS, NULL, 0)) {
        make_value();
        (void)fill();
        ASSERT_STATUS(http_get(client, "/livez", &response), 200);
        assert_no_worker_down();
        node_stop(&node);
    } else {
        cr_assert_eq(node_wait_exit(&node, NODE_DEADLINE_MS), 1);
        cr_assert_gt(files_size(node.log_path), 0, "the node exited without logging an error");
    }
    node_finish(&node);
}

/* After a file system error, ext4 becomes read-only. Asserts that the node still serves reads. */
static void assert_read_only_disk_serves_reads(bool has_flushed)
{
    char image_path[FILES_PATH_BYTES];
    const char *reason = NULL;
    struct disk disk;
    pid_t storaged;

    files_path(image_path, sizeof(image_path), "%s/image", node.dir);
    if (!disk_create(&disk, image_path, node.data_dir, &reason)) {
        cr_skip("%s", reason);
    }
    node_start(&node, NULL);
    ASSERT_STATUS(http_put(client, "/first", "f", &response), 204);
    ASSERT_STATUS(http_put(client, "/k", "stale", &response), 204);
    if (has_flushed) {
        /*
         * Restart the node to flush the earlier writes to RocksDB. The next write will then exist
         * only in the log.
         */
        node_stop(&node);
        node_start(&node, NULL);
    }
    ASSERT_STATUS(http_put(client, "/k", "v", &response), 204);
    storaged = admin_worker(&node, "storaged").pid;
    disk_make_read_only(&disk);
    /*
     * The first write that hits the file system error has an unknown outcome (status 503), so it
     * gets a short deadline. If the node already knows of the error, it rejects the write.
     */
    if (send_with("POST", "/v3/kv/put", "{\"key\":\"L290aGVy\"}", "Grpc-Timeout: 1S") != 503) {
        ASSERT_STATUS(response.status, 429);
        ASSERT_STATUS(http_get(client, "/k", &response), 200);
        /* This storaged exits at its next write to the log, which may have happened already. */
        cr_assert(kill(storaged, SIGKILL) == 0 || errno == ESRCH);
    }
    (void)admin_wait_replaced(&node, "storaged", storaged);
    ASSERT_STATUS(http_get(client, "/k", &response), 200);
    /* Reads resume a moment before raftd learns that it must reject writes. */
    admin_wait_summary(&node, "is out of space");
    ASSERT_STATUS(http_put(client, "/other", "v", &response), 507);
    ASSERT_STATUS(http_get(client, "/k", &response), 200);
    assert_body("v");
    (void)admin_wait_replaced(&node, "storaged", admin_kill_worker(&node, "storaged", SIGKILL));
    ASSERT_STATUS(http_get(client, "/k", &response), 200);
    assert_body("v");
    ASSERT_STATUS(http_get(client, "/first", &response), 200);
    node_finish(&node);
    disk_destroy(&disk);
}

Test(disk_full, read_only_disk_still_serves_reads)
{
    assert_read_only_disk_serves_reads(false);
}

Test(disk_full, read_only_disk_still_serves_reads_after_a_flush)
{
    if (on_rocksdb()) {
        assert_read_only_disk_serves_reads(true);
    } else {
        /* Nothing to test with the memory engine, because it never flushes its state to disk. */
        node_finish(&node);
    }
}
