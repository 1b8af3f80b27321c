/*
 * Tests for recovery after shutdowns, power failures and file corruption. Acknowledged writes must
 * survive, and errors must name the corrupt file.
 */
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/clock.h"
#include "tests/support/seed.h"
#include "tests/support/timeouts.h"
#include "tests/system/fixture.h"

SYSTEM_SUITE(recovery);
/*
 * Tests that run only with the default storage (the memory engine and the WAL), because they depend
 * on its files. The tests of the `recovery` suite also run on RocksDB.
 */
SYSTEM_SUITE(recovery_by_default);

enum {
    BLOCK_BYTES = 4096,
    NAMES_MAX = 64
};

static char wal_dir[FILES_PATH_BYTES];

static void put_numbers(int from, int to)
{
    for (int i = from; i < to; i++) {
        char key[32];
        char value[32];

        (void)snprintf(key, sizeof(key), "/n/%05d", i);
        (void)snprintf(value, sizeof(value), "value %d", i);
        ASSERT_STATUS(http_put(client, key, value, &response), 204);
    }
}

static void assert_numbers(int from, int to)
{
    for (int i = from; i < to; i++) {
        char key[32];
        char value[32];

        (void)snprintf(key, sizeof(key), "/n/%05d", i);
        (void)snprintf(value, sizeof(value), "value %d", i);
        ASSERT_STATUS(http_get(client, key, &response), 200);
        assert_body(value);
    }
}

static void reconnect(void)
{
    http_client_destroy(client);
    client = http_client_create(node.url);
}

/* Waits until a number in the status exceeds `limit`. There is no notification, so this polls. */
static void wait_status_above(const char *name, uint64_t limit)
{
    const struct ms_instant began = ms_clock_now();

    while (admin_status_number(&node, name) <= limit) {
        cr_assert_lt(ms_clock_elapsed_ms(began, ms_clock_now()), NODE_DEADLINE_MS,
                     "%s did not exceed %llu", name, (unsigned long long)limit);
        (void)usleep(5000);
    }
}

Test(recovery, an_graceful_stop_keeps_everything_and_leaves_no_memory)
{
    char names[NAMES_MAX][256];
    uint64_t revision;

    node_start(&node, NULL);
    put_numbers(0, 50);
    revision = http_revision(&response);
    node_stop(&node);
    cr_assert_eq(files_list(node.memory_dir, "", names, NAMES_MAX), 0, "leftover file %s",
                 names[0]);
    node_start(&node, NULL);
    reconnect();
    assert_numbers(0, 50);
    cr_assert_eq(admin_status_number(&node, "revision"), revision);
    put_numbers(50, 51);
    cr_assert_eq(http_revision(&response), revision + 1);
    node_finish(&node);
}

/*
 * A checkpoint written at shutdown must be used only by the next startup. If a later startup used
 * it again, the writes made after the checkpoint would be lost.
 */
Test(recovery_by_default, a_start_after_a_stop_replays_nothing)
{
    node_start(&node, NULL);
    put_numbers(0, 20);
    node_stop(&node);
    node_start(&node, NULL);
    cr_assert(node_log_has(&node, "engine=checkpoint"));
    reconnect();
    put_numbers(20, 40);
    node_power_cut(&node);
    node_start(&node, NULL);
    reconnect();
    assert_numbers(0, 40);
    node_finish(&node);
}

Test(recovery, a_power_cut_keeps_everything_that_was_acknowledged)
{
    node_start(&node, NULL);
    for (int round = 0; round < 3; round++) {
        put_numbers(round * 20, round * 20 + 20);
        node_power_cut(&node);
        node_start(&node, NULL);
        reconnect();
        assert_numbers(0, round * 20 + 20);
    }
    node_finish(&node);
}

Test(recovery, revisions_and_conditions_survive_a_power_cut)
{
    char condition[64];

    node_start(&node, NULL);
    ASSERT_STATUS(http_put(client, "/k", "1", &response), 204);
    ASSERT_STATUS(http_put(client, "/k", "2", &response), 204);
    (void)snprintf(condition, sizeof(condition), "If-Match: \"%llu\"",
                   (unsigned long long)http_revision(&response));
    ASSERT_STATUS(http_put(client, "/gone", "x", &response), 204);
    ASSERT_STATUS(http_delete(client, "/gone", &response), 204);
    node_power_cut(&node);
    node_start(&node, NULL);
    reconnect();
    ASSERT_STATUS(http_get(client, "/gone", &response), 404);
    ASSERT_STATUS(send_with("PUT", "/k", "3", condition), 204);
    node_finish(&node);
}

Test(recovery_by_default, snapshots_are_written_and_recovered_from)
{
    char names[NAMES_MAX][256];
    char snap_dir[FILES_PATH_BYTES];

    files_path(snap_dir, sizeof(snap_dir), "%s/snap", node.node_dir);
    node_start(&node, "--snapshot-count", "100", "--snapshot-catch-up-entries", "10", NULL);
    for (int i = 0; i < 40 && admin_status_number(&node, "snapshot_index") == 0; i++) {
        put_numbers(i * 50, i * 50 + 50);
    }
    wait_status_above("snapshot_index", 0);
    cr_assert_geq(files_list(snap_dir, "", names, NAMES_MAX), 1);
    put_numbers(5000, 5020);
    node_power_cut(&node);
    node_start(&node, NULL);
    reconnect();
    assert_numbers(0, 50);
    assert_numbers(5000, 5020);
    node_finish(&node);
}

Test(recovery, log_is_compacted_after_a_snapshot)
{
    node_start(&node, "--snapshot-count", "100", "--snapshot-catch-up-entries", "10", NULL);
    for (int i = 0; i < 60 && admin_status_number(&node, "first_index") <= 1; i++) {
        put_numbers(i * 50, i * 50 + 50);
    }
    wait_status_above("first_index", 1);
    /* A snapshot covers the removed entries. Another thread publishes its index a moment later. */
    wait_status_above("snapshot_index", admin_status_number(&node, "first_index") - 2);
    node_finish(&node);
}

Test(recovery, history_is_compacted_automatically)
{
    const char *line = NULL;

    node_start(&node, "--history", "100", "--history-retention", "0", NULL);
    while (line == NULL) { /* If this loop never ends, the test's timeout fails the test. */
        put_numbers(0, 50);
        ASSERT_STATUS(http_get(client, "/metrics", &response), 200);
        line = strstr(response.body, "\netcd_debugging_mvcc_compact_revision ");
        if (line != NULL &&
            strtoull(line + strlen("\netcd_debugging_mvcc_compact_revision "), NULL, 10) < 2) {
            line = NULL;
        }
    }
    assert_numbers(0, 50);
    node_finish(&node);
}

/* ---- removed memory engine files ---- */

/* Runs a shell command in the node's --memory-dir. */
static void in_memory_dir(const char *line)
{
    char text[512];
    char output[512];
    const char *const argv[] = {"/bin/sh", "-c", text, NULL};

    (void)snprintf(text, sizeof(text), "cd %s && %s", node.memory_dir, line);
    cr_assert_eq(node_command(argv, output, sizeof(output)), 0, "%s: %s", line, output);
}

/*
 * Waits for a response to a write and to a read, which an apid can give only after it has opened
 * the rebuilt engine. If the engine's directory is new, apid must restart first.
 */
static void wait_until_readable(void)
{
    const struct ms_instant began = ms_clock_now();

    while (http_put(client, "/after", "", &response) != 204 ||
           http_get(client, "/after", &response) != 200) {
        cr_assert_lt(ms_clock_elapsed_ms(began, ms_clock_now()), NODE_DEADLINE_MS);
    }
}

/*
 * Removes files from --memory-dir and checks that the node keeps its data and that a restarted apid
 * can read it. This must work no matter which files are removed or which process notices first.
 * Such removals do happen: systemd-logind removes a user's files from /dev/shm at logout.
 */
static void expect_rebuild(const char *removal, const char *victim)
{
    /* Suspend storaged, so that it cannot remove or recreate files while the command runs. */
    pid_t storaged = admin_kill_worker(&node, "storaged", SIGSTOP);

    in_memory_dir(removal);
    if (victim != NULL) {
        (void)admin_kill_worker(&node, victim, SIGKILL);
    }
    (void)kill(storaged, SIGCONT); /* This fails if storaged was the victim. */
    cr_assert(node_wait_gone(storaged, NODE_DEADLINE_MS), "%s is not noticed", removal);
    wait_until_readable();
    (void)admin_kill_worker(&node, "apid", SIGKILL);
    reconnect();
    assert_numbers(0, 20);
    ASSERT_STATUS(http_put(client, "/after", removal, &response), 204);
    ASSERT_STATUS(http_get(client, "/after", &response), 200);
    assert_body(removal);
    in_memory_dir("ls */epoch-*/data.mdb */epoch-*/lock.mdb */owner */poisoned");
}

Test(recovery_by_default, removed_memory_engine_files_are_rebuilt)
{
    static const char *const removals[] = {
        "rm -r *",
        "rm */*/data.mdb",
        "rm */*/lock.mdb",
        "d=$(ls) && mv $d ../$(basename $PWD).away && mkdir -m 700 $d && rm -r ../*.away",
    };
    static const char *const victims[] = {NULL, "apid", "storaged"};

    node_start(&node, NULL);
    put_numbers(0, 20);
    for (size_t i = 0; i < sizeof(removals) / sizeof(removals[0]); i++) {
        for (size_t k = 0; k < sizeof(victims) / sizeof(victims[0]); k++) {
            expect_rebuild(removals[i], victims[k]);
        }
    }
    cr_assert(node_log_has(&node, "the memory engine's files were removed"));
    node_finish(&node);
}

/* ---- corruption ---- */

/* Finds the last WAL segment that holds entries, and the offset just past its last nonzero byte. */
static void find_log_end(char *path, size_t path_bytes, off_t *end)
{
    char names[NAMES_MAX][256];
    size_t count;

    files_path(wal_dir, sizeof(wal_dir), "%s/wal", node.node_dir);
    count = files_list(wal_dir, "", names, NAMES_MAX);
    cr_assert_gt(count, 0);
    *end = 0;
    for (size_t i = 0; i < count; i++) {
        char candidate[FILES_PATH_BYTES];
        size_t len_bytes;
        char *data;
        size_t used = 0;

        files_path(candidate, sizeof(candidate), "%s/%s", wal_dir, names[i]);
        data = files_read(candidate, &len_bytes);
        for (size_t at = 0; at < len_bytes; at++) {
            if (data[at] != 0) {
                used = at + 1;
            }
        }
        free(data);
        /* Data beyond the header block means that the segment has entries. */
        if (used > BLOCK_BYTES) {
            files_path(path, path_bytes, "%s", candidate);
            *end = (off_t)used;
        }
    }
    cr_assert_gt(*end, 0, "no segment with entries");
}

/* Copies the log mark to the test's directory, or back. */
static void copy_mark(const char *from_dir, const char *to_dir)
{
    char path[FILES_PATH_BYTES];
    size_t len_bytes;
    char *data;

    files_path(path, sizeof(path), "%s/log-mark", from_dir);
    data = files_read(path, &len_bytes);
    files_path(path, sizeof(path), "%s/log-mark", to_dir);
    files_write(path, data, len_bytes);
    free(data);
}

/*
 * Writes a few entries, kills the node, and copies its data directory. Also saves the log mark from
 * before the last write.
 */
static void prepare_copy(char *copy, size_t copy_bytes)
{
    node_start(&node, NULL);
    put_numbers(0, 9);
    copy_mark(node.node_dir, node.dir);
    put_numbers(9, 10);
    node_kill_all(&node);
    files_path(copy, copy_bytes, "%s/copy", node.dir);
    files_copy_tree(node.data_dir, copy);
}

/* Empties shared memory, as a restart of the machine does. */
static void clear_memory_dir(void)
{
    char names[NAMES_MAX][256];
    size_t count = files_list(node.memory_dir, "", names, NAMES_MAX);

    for (size_t i = 0; i < count; i++) {
        char path[FILES_PATH_BYTES];

        files_path(path, sizeof(path), "%s/%s", node.memory_dir, names[i]);
        cr_assert(files_remove_tree(path));
    }
}

static void restore_copy(const char *copy)
{
    clear_memory_dir();
    cr_assert(files_remove_tree(node.data_dir));
    files_copy_tree(copy, node.data_dir);
}

/*
 * The segment is truncated inside its last record. That is a loss if the log mark covers the
 * record, and otherwise a torn write. All earlier records must survive a torn write, and the torn
 * record must not be partially applied.
 */
Test(recovery_by_default, torn_last_record_is_truncated, .timeout = 300)
{
    char copy[FILES_PATH_BYTES];
    char path[FILES_PATH_BYTES];
    uint64_t state = test_seed("recovery");
    off_t end;

    prepare_copy(copy, sizeof(copy));
    find_log_end(path, sizeof(path), &end);
    for (int i = 0; i < 12; i++) {
        /*
         * Truncate the segment at a sample of offsets, including the first and last byte of its
         * last block. Unit tests cover every offset.
         */
        off_t last_block = (end - 1) / BLOCK_BYTES * BLOCK_BYTES;
        off_t cut =
            i == 0   ? last_block
            : i == 1 ? end - 1
                     : (off_t)check_random_between(&state, (uint64_t)last_block, (uint64_t)end - 1);

        restore_copy(copy);
        cr_assert_eq(truncate(path, cut), 0);
        cr_assert_eq(node_run(&node, &(struct node_launch){0}), 1);
        cr_assert(node_log_has(&node, "restore --salvage"));
        copy_mark(node.dir, node.node_dir);
        node_start(&node, NULL);
        reconnect();
        assert_numbers(0, 9);
        put_numbers(20, 22);
        node_kill_all(&node);
        node_start(&node, NULL);
        reconnect();
        assert_numbers(0, 9);
        assert_numbers(20, 22);
        node_kill_all(&node);
    }
    node_finish(&node);
}

Test(recovery_by_default, mid_log_corruption_fails_startup_with_file_and_offset)
{
    char copy[FILES_PATH_BYTES];
    char path[FILES_PATH_BYTES];
    uint8_t byte = 0;
    off_t end;
    off_t at;
    int fd;
    int status;

    prepare_copy(copy, sizeof(copy));
    find_log_end(path, sizeof(path), &end);
    restore_copy(copy);

    /* Flip one bit in the middle of the written data. */
    at = end / 2 / BLOCK_BYTES * BLOCK_BYTES + 40;
    cr_assert_lt(at, end - BLOCK_BYTES);
    fd = open(path, O_RDWR | O_CLOEXEC);
    cr_assert_eq(pread(fd, &byte, 1, at), 1);
    byte ^= 0x10;
    cr_assert_eq(pwrite(fd, &byte, 1, at), 1);
    (void)close(fd);
    cr_assert_eq(unlink(node.log_path), 0);

    status = node_run(&node, &(struct node_launch){0});
    cr_assert_eq(status, 1, "exit status %d", status);
    cr_assert(node_log_has(&node, strrchr(path, '/') + 1), "the message names the file");
    cr_assert(node_log_has(&node, "offset"), "the message names the offset");

    /*
     * The failed startup must not have changed any file, so flipping the bit back lets the node
     * start.
     */
    byte ^= 0x10;
    fd = open(path, O_RDWR | O_CLOEXEC);
    cr_assert_eq(pwrite(fd, &byte, 1, at), 1);
    (void)close(fd);
    node_start(&node, NULL);
    reconnect();
    assert_numbers(0, 10);
    node_finish(&node);
}

Test(recovery_by_default, a_missing_or_foreign_log_file_is_rejected_by_name)
{
    char copy[FILES_PATH_BYTES];
    char path[FILES_PATH_BYTES];
    off_t end;

    prepare_copy(copy, sizeof(copy));
    find_log_end(path, sizeof(path), &end);
    restore_copy(copy);
    files_write(path, "this is not a log segment", 25);
    cr_assert_eq(node_run(&node, &(struct node_launch){0}), 1);
    cr_assert(node_log_has(&node, strrchr(path, '/') + 1));
    node_finish(&node);
}

Test(recovery_by_default, a_corrupt_newest_snapshot_is_not_trusted)
{
    char names[NAMES_MAX][256];
    char snap_dir[FILES_PATH_BYTES];
    char path[FILES_PATH_BYTES];
    size_t count;
    size_t len_bytes;
    char *data;
    int status;

    files_path(snap_dir, sizeof(snap_dir), "%s/snap", node.node_dir);
    node_start(&node, "--snapshot-count", "50", "--snapshot-catch-up-entries", "0", NULL);
    for (int i = 0; i < 60 && admin_status_number(&node, "first_index") <= 1; i++) {
        put_numbers(i * 50, i * 50 + 50);
    }
    wait_status_above("first_index", 1);
    cr_assert_gt(admin_status_number(&node, "snapshot_index"), 0);
    node_power_cut(&node);
    count = files_list(snap_dir, "", names, NAMES_MAX);
    cr_assert_gt(count, 0);
    for (size_t i = 0; i < count; i++) {
        files_path(path, sizeof(path), "%s/%s", snap_dir, names[i]);
        data = files_read(path, &len_bytes);
        data[len_bytes / 2] = (char)(data[len_bytes / 2] ^ 1);
        files_write(path, data, len_bytes);
        free(data);
    }
    /*
     * No valid snapshot remains and the log is compacted, so startup must fail with a message that
     * names the corrupt snapshot file.
     */
    status = node_run(&node, &(struct node_launch){0});
    cr_assert_eq(status, 1, "exit status %d", status);
    cr_assert(node_log_has(&node, names[count - 1]) || node_log_has(&node, names[0]));
    node_finish(&node);
}

Test(recovery_by_default, memory_files_of_a_deleted_node_are_removed)
{
    struct node other;
    char names[NAMES_MAX][256];
    const char *arguments[] = {"--memory-dir", node.memory_dir, NULL};

    /* Start another node with the same --memory-dir, kill it, and delete its data directory. */
    node_init(&other);
    node_spawn(&other, &(struct node_launch){.arguments = arguments});
    node_wait_ready(&other);
    node_kill_all(&other);
    cr_assert_eq(files_list(node.memory_dir, "", names, NAMES_MAX), 1);
    node_finish(&other);
    node_fini(&other);

    node_start(&node, NULL);
    cr_assert_eq(files_list(node.memory_dir, "", names, NAMES_MAX), 1,
                 "only the running node's directory may remain");
    node_stop(&node);
    cr_assert_eq(files_list(node.memory_dir, "", names, NAMES_MAX), 0);
    node_finish(&node);
}

/*
 * Startup must fail if the Raft log is missing. Without its log the node looks new, but the
 * identity file shows that the data directory has been used before.
 */
Test(recovery_by_default, missing_log_fails_startup_unless_the_state_holds_every_write)
{
    char kept[FILES_PATH_BYTES];

    files_path(wal_dir, sizeof(wal_dir), "%s/wal", node.node_dir);
    files_path(kept, sizeof(kept), "%s/kept", node.dir);
    node_start(&node, NULL);
    ASSERT_STATUS(http_put(client, "/k", "v", &response), 204);
    node_kill_all(&node);
    clear_memory_dir();
    cr_assert_eq(rename(wal_dir, kept), 0);
    for (int i = 0; i < 2; i++) {
        cr_assert_eq(node_run(&node, &(struct node_launch){0}), 1);
        cr_assert(node_log_has(&node, "ends at entry 0, but it has held entry"));
        cr_assert(node_log_has(&node, node.node_dir));
    }
    cr_assert(files_remove_tree(wal_dir));
    cr_assert_eq(rename(kept, wal_dir), 0);
    node_start(&node, NULL);
    /* A new leader appends entries of its own. After a write, the state holds them too. */
    reconnect();
    ASSERT_STATUS(http_put(client, "/other", "v", &response), 204);
    node_stop(&node);
    cr_assert(files_remove_tree(wal_dir));
    node_start(&node, NULL);
    cr_assert(node_log_has(&node, "rebuilt without loss"));
    reconnect();
    ASSERT_STATUS(http_get(client, "/k", &response), 200);
    assert_body("v");
    node_finish(&node);
}

/* A joining node has no entries until the leader sends some, so its empty log is not data loss. */
Test(recovery, a_node_that_waits_to_join_may_be_restarted_with_an_empty_log)
{
    const char *arguments[] = {
        "--id", "2", "--join", "--cluster", "http://127.0.0.1:1,http://127.0.0.1:2", NULL};
    struct admin_worker storaged;
    char saved[sizeof(node.admin_path)];

    (void)snprintf(saved, sizeof(saved), "%s", node.admin_path);
    (void)snprintf(node.admin_path, sizeof(node.admin_path), "%s/2/admin.sock", node.data_dir);
    for (int i = 0; i < 2; i++) {
        node_spawn(&node, &(struct node_launch){.arguments = arguments});
        node_wait_ready(&node);
        storaged = admin_worker(&node, "storaged");
        (void)admin_kill_worker(&node, "storaged", SIGKILL);
        (void)admin_wait_replaced(&node, "storaged", storaged.pid);
        node_stop(&node);
    }
    (void)snprintf(node.admin_path, sizeof(node.admin_path), "%s", saved);
    cr_assert_not(node_log_has(&node, "its log is empty"));
    node_finish(&node);
}

/* Returns the number of entries replayed by the most recent startup. */
static long last_replayed(void)
{
    static const char field[] = " replayed=";
    char *log = node_log(&node);
    long count = -1;

    for (const char *at = strstr(log, field); at != NULL; at = strstr(at + 1, field)) {
        count = strtol(at + strlen(field), NULL, 10);
    }
    free(log);
    return count;
}

/*
 * Simulates a power failure, and makes the next storaged block before it replays the log. To do so,
 * takes a file lease (see fcntl(2)) on a file that storaged must open. Close the returned
 * descriptor to unblock storaged.
 */
static int cut_power_and_hold_storaged(void)
{
    char names[NAMES_MAX][256];
    char path[FILES_PATH_BYTES];
    int fd;

    node_kill_all(&node);
    if (files_list(node.memory_dir, "", names, NAMES_MAX) == 0) {
        files_path(path, sizeof(path), "%s/state-rocksdb", node.node_dir);
        cr_assert_eq(files_list(path, "", names, NAMES_MAX), 1);
        files_path(path, sizeof(path), "%s/state-rocksdb/%s/LOCK", node.node_dir, names[0]);
    } else {
        files_path(path, sizeof(path), "%s/%s/owner", node.memory_dir, names[0]);
        /* Make the files in --memory-dir appear to be from an earlier boot. */
        cr_assert_eq(truncate(path, 0), 0);
    }
    fd = open(path, O_RDONLY | O_CLOEXEC);
    cr_assert_geq(fd, 0, "%s", path);
    (void)signal(SIGIO, SIG_IGN);
    if (fcntl(fd, F_SETLEASE, F_RDLCK) != 0) {
        cr_skip("needs leases on files");
    }
    return fd;
}

Test(recovery, interrupted_replay_resumes_at_the_next_start)
{
    /* This value is so large that each batch of the log replay holds only one value. */
    static char large[600000];
    const int puts = 8;
    long first;
    int held;

    memset(large, 'x', sizeof(large) - 1);
    node_start(&node, NULL);
    for (int i = 0; i < puts; i++) {
        ASSERT_STATUS(http_put(client, "/large", large, &response), 204);
    }
    put_numbers(0, 1);

    held = cut_power_and_hold_storaged();
    node_spawn(&node, &(struct node_launch){0});
    while (fcntl(held, F_GETLEASE) != F_UNLCK) {
        /* Poll until storaged blocks on the file that the test holds with fcntl(). */
        (void)usleep(5000);
    }
    cr_assert_eq(kill(node.pid, SIGTERM), 0);
    while (strcmp(admin_worker(&node, "storaged").state, "stopping") != 0) {
        (void)usleep(5000); /* There is no notification, so poll. */
    }
    (void)close(held);
    cr_assert_eq(node_wait_exit(&node, NODE_DEADLINE_MS), 0);
    first = last_replayed();
    cr_assert(first > 0 && first < puts, "%ld entries", first);

    node_clear_memory_dir(&node);
    node_start(&node, NULL);
    reconnect();
    assert_numbers(0, 1);
    /* A read does not wait until the first entry of the new term is applied. */
    wait_status_above("applied", (uint64_t)(first + last_replayed()));
    node_finish(&node);
}

Test(recovery_by_default, lease_expires_despite_storaged_kills_and_not_early)
{
    struct ms_instant since;

    node_start(&node, "--election-timeout", "300", "--heartbeat-interval", "30", NULL);
    since = ms_clock_now();
    ASSERT_STATUS(http_put(client, "/k?ttl=1", "v", &response), 204);
    ASSERT_STATUS(http_put(client, "/long?ttl=600", "v", &response), 204);
    while (http_get(client, "/k", &response) != 404) {
        cr_assert_lt(ms_clock_elapsed_ms(since, ms_clock_now()), TEST_TIMEOUT_MS);
        (void)admin_wait_replaced(&node, "storaged", admin_kill_worker(&node, "storaged", SIGKILL));
        put_numbers(0, 1);
    }
    cr_assert_geq(ms_clock_elapsed_ms(since, ms_clock_now()), 1000);
    ASSERT_STATUS(http_get(client, "/long", &response), 200);
    node_finish(&node);
}
