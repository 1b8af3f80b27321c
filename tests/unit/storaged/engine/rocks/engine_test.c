/*
 * Tests specific to the RocksDB engine: crash recovery, flushing and error handling.
 */
#include <dirent.h>
#include <fcntl.h>
#include <signal.h>
#include <sys/wait.h>

#include "common/base/clock.h"
#include "tests/support/engine_hash.h"
#include "tests/support/timeouts.h"
#include "tests/unit/storaged/store_of_engine.h"

/* Summary of an engine's state, for comparison. */
struct summary {
    struct ms_store_meta meta;
    uint64_t hashes[4];
    raft_index durable;
};

static void summarize(struct engine *engine, struct summary *out)
{
    struct engine_stats stats;

    memset(out, 0, sizeof(*out));
    engine_meta(engine, &out->meta);
    engine_stats(engine, &stats);
    out->durable = stats.durable_applied;
    for (uint64_t i = 0; i < 4 && i * 30 < out->meta.revision; i++) {
        MUST(engine_hash(engine, out->meta.revision - i * 30, &out->hashes[i], err));
    }
}

/*
 * Applies entries until the process is killed. Writes the durable index to durable_fd whenever it
 * advances.
 */
static void write_until_killed(const char *dir, int durable_fd)
{
    raft_index reported = 0;
    struct engine_stats stats;
    struct engine *engine;
    struct apply *apply;
    bool more;

    if (rocks_kind.open(dir, &engine, NULL) != MS_OK) {
        MUST(rocks_kind.create(dir, &engine, err));
    }
    MUST(apply_create(engine, &apply, err));
    for (uint64_t i = 1;; i++) {
        if (i == 450) {
            /* Start to separate large values shortly before the first flush. */
            fixture_store_version_3(engine);
        }
        apply_numbered(engine, apply);
        MUST(engine_compact_step(engine, 20, &more, err));
        if (i % 40 == 0) {
            MUST(engine_tick(engine, err));
            engine_stats(engine, &stats);
        }
        if (i % 40 == 0 && stats.durable_applied > reported) {
            reported = stats.durable_applied;
            cr_assert_eq(write(durable_fd, &reported, sizeof(reported)), sizeof(reported));
        }
        if (i % 500 == 0) {
            MUST(engine_flush(engine, err));
        }
    }
}

/*
 * Opens the engine and summarizes its state. This is done in a child process, because the test
 * calls fork() later, and the threads of an open database would not survive fork().
 */
static struct summary summarize_in_child(const char *dir)
{
    struct summary summary;
    int fds[2];
    int status;
    pid_t child;

    cr_assert_eq(pipe(fds), 0);
    child = fork();
    cr_assert_geq(child, 0);
    if (child == 0) {
        struct engine *engine;

        MUST(rocks_kind.open(dir, &engine, err));
        summarize(engine, &summary);
        /*
         * This call is made only for its assertion that the key index and the history are
         * consistent.
         */
        (void)history_length(engine);
        engine_close(engine);
        cr_assert_eq(write(fds[1], &summary, sizeof(summary)), sizeof(summary));
        _exit(0);
    }
    (void)close(fds[1]);
    cr_assert_eq(read(fds[0], &summary, sizeof(summary)), sizeof(summary),
                 "the store failed verification");
    (void)close(fds[0]);
    cr_assert_eq(waitpid(child, &status, 0), child);
    cr_assert(WIFEXITED(status) && WEXITSTATUS(status) == 0);
    return summary;
}

/* Starts and kills a writer. Returns the highest index that the writer reported as durable. */
static raft_index kill_writer(const char *dir, struct fixture_random *random)
{
    raft_index durable = 0;
    size_t wanted = 1 + fixture_below(random, 3);
    int fds[2];
    int status;
    pid_t child;

    cr_assert_eq(pipe(fds), 0);
    child = fork();
    cr_assert_geq(child, 0);
    if (child == 0) {
        (void)close(fds[0]);
        write_until_killed(dir, fds[1]);
        _exit(1);
    }
    (void)close(fds[1]);
    for (size_t i = 0; i < wanted; i++) {
        cr_assert_eq(read(fds[0], &durable, sizeof(durable)), sizeof(durable));
    }
    /* Kill the writer at a random point in its work. */
    (void)usleep((useconds_t)fixture_below(random, 20000));
    cr_assert_eq(kill(child, SIGKILL), 0);
    cr_assert_eq(waitpid(child, &status, 0), child);
    cr_assert(WIFSIGNALED(status), "the writer exited before it was killed");
    while (read(fds[0], &durable, sizeof(durable)) == sizeof(durable)) {
    }
    (void)close(fds[0]);
    return durable;
}

/*
 * After SIGKILL at any moment, all column families must reflect the same applied index. That index
 * must be at least the index that the engine reported as durable. The state must equal that of a
 * reference store that applied the same entries without interruption.
 */
Test(rocks_engine, sigkill_leaves_a_whole_commit_with_all_durable_data)
{
    struct store reference = {0};
    struct ms_store_meta now;
    char dir[300];

    store_init(&reference, &memory_kind,
               "killed_writer_leaves_a_whole_commit_and_what_was_durable");
    (void)snprintf(dir, sizeof(dir), "%s/rocks", reference.dir);
    for (size_t round = 0; round < 12; round++) {
        raft_index durable = kill_writer(dir, &reference.random);
        struct summary found = summarize_in_child(dir);
        struct summary expected;

        cr_assert_geq(found.meta.applied, durable);
        cr_assert_geq(found.durable, durable);
        for (engine_meta(reference.engine, &now); now.applied < found.meta.applied;
             engine_meta(reference.engine, &now)) {
            apply_numbered(reference.engine, reference.apply);
        }
        summarize(reference.engine, &expected);
        cr_assert_eq(memcmp(&found.meta, &expected.meta, sizeof(found.meta)), 0);
        cr_assert_arr_eq(found.hashes, expected.hashes, sizeof(found.hashes));
    }
    store_fini(&reference);
}

/*
 * The engine reports a completed flush at a later tick, not immediately. Closing the engine
 * gracefully makes all applied entries durable.
 */
Test(rocks_engine, flushes_make_applied_entries_durable)
{
    struct store store = {0};
    struct engine_stats stats;
    struct ms_store_meta meta;

    store_init(&store, &rocks_kind, "flushes_make_what_was_applied_durable");
    apply_random_batch(&store, 10);
    MUST(engine_tick(store.engine, err));
    engine_stats(store.engine, &stats);
    cr_assert_eq(stats.durable_applied, 0);
    MUST(engine_flush(store.engine, err));
    for (int i = 0; i < TEST_TIMEOUT_MS / 10 && stats.durable_applied < 10; i++) {
        (void)usleep(10000);
        MUST(engine_tick(store.engine, err));
        engine_stats(store.engine, &stats);
    }
    cr_assert_eq(stats.durable_applied, 10);
    apply_random_batch(&store, 5);
    store_reopen(&store);
    engine_meta(store.engine, &meta);
    cr_assert_eq(meta.applied, 15);
    engine_stats(store.engine, &stats);
    cr_assert_eq(stats.durable_applied, 15);
    store_fini(&store);
}

/* The engine starts a flush by itself after flush_entries entries. */
Test(rocks_engine, flushes_automatically_after_flush_entries)
{
    struct rocks_engine_options options;
    struct engine_stats stats = {0};
    struct engine *engine;
    struct apply *apply;
    char dir[256];

    fixture_make_dir(dir);
    options = rocks_test_options(dir);
    options.flush_entries = 100;
    MUST(rocks_engine_create(&options, &engine, err));
    MUST(apply_create(engine, &apply, err));
    for (int i = 0; i < 120; i++) {
        apply_numbered(engine, apply);
    }
    for (int i = 0; i < TEST_TIMEOUT_MS / 10 && stats.durable_applied < 120; i++) {
        MUST(engine_tick(engine, err));
        engine_stats(engine, &stats);
        (void)usleep(10000);
    }
    cr_assert_eq(stats.durable_applied, 120);
    apply_destroy(apply);
    engine_close(engine);
    fixture_remove_dir(dir);
}

/* Overwrites one byte near the start of every SST file. */
static void corrupt_tables(const char *dir)
{
    DIR *tables = opendir(dir);
    const struct dirent *file;
    int corrupted = 0;

    cr_assert_not_null(tables);
    while ((file = readdir(tables)) != NULL) {
        const char *end = strrchr(file->d_name, '.');
        int fd;

        if (end == NULL || strcmp(end, ".sst") != 0) {
            continue;
        }
        fd = openat(dirfd(tables), file->d_name, O_WRONLY | O_CLOEXEC);
        cr_assert_geq(fd, 0);
        cr_assert_eq(pwrite(fd, "\xff", 1, 30), 1);
        (void)close(fd);
        corrupted++;
    }
    (void)closedir(tables);
    cr_assert_gt(corrupted, 0);
}

Test(rocks_engine, missing_incomplete_and_corrupt_stores_are_rejected)
{
    const struct rocks_engine_options other = {.directory = "/proc/none/here"};
    struct engine *engine = NULL;
    struct engine *second = NULL;
    struct engine_sink sink;
    struct ms_err err_text = {0};
    uint64_t hash;
    char dir[256];
    int rc;

    fixture_make_dir(dir);
    cr_assert_eq(rocks_kind.open(dir, &engine, NULL), MS_ENOENT);
    cr_assert_neq(rocks_engine_open(&other, &engine, NULL), MS_OK);
    MUST(rocks_kind.create(dir, &engine, err));
    cr_assert_eq(rocks_kind.open(dir, &second, NULL), MS_EBUSY);
    MUST(engine_install_begin(engine, &sink, err));
    MUST(sink.record(sink.ctx, (const uint8_t *)"n", 1, (const uint8_t *)"v", 1, err));
    engine_close(engine);
    cr_assert_eq(rocks_kind.open(dir, &engine, NULL), MS_ENOENT);
    fixture_remove_dir(dir);

    fixture_make_dir(dir);
    MUST(rocks_kind.create(dir, &engine, err));
    {
        struct apply *apply;

        MUST(apply_create(engine, &apply, err));
        for (int i = 0; i < 200; i++) {
            apply_numbered(engine, apply);
        }
        apply_destroy(apply);
    }
    engine_close(engine);
    cr_assert_eq(rocks_kind.create(dir, &engine, NULL), MS_EEXIST);
    corrupt_tables(dir);
    rc = rocks_kind.open(dir, &engine, &err_text);
    if (rc == MS_OK) {
        rc = engine_hash(engine, 0, &hash, &err_text);
        engine_close(engine);
    }
    cr_assert_eq(rc, MS_ECORRUPT, "%s", err_text.text);
    cr_assert_not_null(strstr(err_text.text, dir), "%s", err_text.text);
    fixture_remove_dir(dir);
}

/*
 * When disk space is low, the engine sets its memory_full flag. When disk space is even lower,
 * engine_begin() returns MS_ENOSPC.
 */
Test(rocks_engine, low_disk_space_returns_enospc)
{
    const struct engine_batch_size batch_size = {.operations = 1, .bytes = 100};
    struct rocks_engine_options options;
    struct engine_stats stats;
    struct engine *engine;
    char dir[256];

    fixture_make_dir(dir);
    options = rocks_test_options(dir);
    options.reserve_bytes = UINT64_MAX / 2;
    MUST(rocks_engine_create(&options, &engine, err));
    engine_stats(engine, &stats);
    cr_assert(stats.memory_full);
    cr_assert_eq(engine_begin(engine, &batch_size, NULL), MS_ENOSPC);
    engine_close(engine);
    fixture_remove_dir(dir);
}

Test(rocks_engine, tuning_can_change_while_open)
{
    const struct rocks_tuning tuning = {.compression = ROCKS_ZSTD,
                                        .cache_bytes = UINT64_C(32) << 20,
                                        .write_buffer_bytes = UINT64_C(4) << 20};
    struct rocks_stats stats;
    struct store store = {0};

    store_init(&store, &rocks_kind, "tuning_changes_while_it_is_open");
    apply_random_batch(&store, 60);
    MUST(rocks_engine_retune(store.engine, &tuning, err));
    apply_random_batch(&store, 60);
    rocks_engine_library_stats(store.engine, &stats);
    cr_assert_gt(stats.write_buffer_bytes, 0);
    cr_assert_eq(stats.background_errors, 0);
    store_fini(&store);
}

/*
 * A failed flush must increase the background_errors counter, which is the only sign of the
 * failure. If the failure went unnoticed, writers would wait forever for the flush, and closing the
 * database could hang.
 */
Test(rocks_engine, a_flush_that_fails_is_counted)
{
    const struct ms_instant start = ms_clock_now();
    struct rocks_stats stats = {0};
    struct store store = {0};
    char moved_dir[sizeof(store.dir) + 8];

    store_init(&store, &rocks_kind, "a_flush_that_fails_is_counted");
    apply_numbered(store.engine, store.apply);
    (void)snprintf(moved_dir, sizeof(moved_dir), "%s.aside", store.dir);
    cr_assert_eq(rename(store.dir, moved_dir), 0);
    MUST(engine_flush(store.engine, err));
    while (stats.background_errors == 0) {
        cr_assert_lt(ms_clock_elapsed_ms(start, ms_clock_now()), TEST_TIMEOUT_MS);
        rocks_engine_library_stats(store.engine, &stats);
    }
    cr_assert_eq(rename(moved_dir, store.dir), 0);
    store_fini(&store);
}
