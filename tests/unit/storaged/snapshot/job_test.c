/*
 * Tests for writing snapshot files, installing them into another engine, and snapshot retention.
 */
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <sys/resource.h>

#include "storaged/snapshot/job.h"
#include "tests/support/engine_hash.h"
#include "tests/support/timeouts.h"
#include "tests/unit/storaged/snapshot/fixture.h"

/*
 * An installed snapshot has the same keys, history, operation results and configuration as the
 * original, and applies later entries identically.
 */
Test(snapshot, copy_equals_the_original)
{
    struct world world;
    struct snapshot_file file;
    struct ms_store_meta left;
    struct ms_store_meta right;
    struct engine *copy = NULL;
    struct apply *apply = NULL;

    world_init(&world, "copy_equals_the_original");
    set_conf(&world);
    write_some(&world, 3000);
    /* Stop before all of the compacted data has been physically removed. */
    compact_to(&world, 1000, 3);
    write_some(&world, 100);
    file = take_snapshot(&world);
    MUST(install(&world, &file, &copy, err));
    engine_meta(world.engine, &left);
    engine_meta(copy, &right);
    cr_assert_eq(memcmp(&left, &right, sizeof(left)), 0);
    expect_equal(world.engine, copy, left.revision);
    /*
     * Apply the same further entries, including a compaction, to the original engine and to its
     * copy. Both must end up with the same state.
     */
    MUST(apply_create(copy, &apply, err));
    {
        struct fixture_random before = world.random;
        struct world other = world;
        bool more = true;

        write_some(&world, 300);
        compact_to(&world, 2500, 100);
        other.engine = copy;
        other.apply = apply;
        other.random = before;
        write_some(&other, 300);
        compact_to(&other, 2500, 100);
        while (more) {
            MUST(engine_compact_step(copy, 1000, &more, err));
        }
    }
    engine_meta(world.engine, &left);
    expect_equal(world.engine, copy, left.revision);
    apply_destroy(apply);
    engine_close(copy);
    world_fini(&world);
}

Test(snapshot, empty_store_round_trips)
{
    struct world world;
    struct snapshot_file file;
    struct ms_store_meta meta;
    struct engine *copy = NULL;

    world_init(&world, "empty_store_round_trips");
    file = take_snapshot(&world);
    MUST(install(&world, &file, &copy, err));
    engine_meta(copy, &meta);
    cr_assert_eq(meta.revision, 1);
    engine_close(copy);
    world_fini(&world);
}

/*
 * The snapshot job writes the state as it was when the job started, even though the thread that
 * owns the engine keeps writing and compacting.
 */
Test(snapshot, captures_the_state_at_job_start)
{
    static struct snapshot_outcome outcome;
    struct world world;
    struct snapshot_job *job;
    struct ms_store_meta meta;
    struct ms_store_meta copied;
    struct engine *copy = NULL;
    uint64_t expected;
    uint64_t got;

    world_init(&world, "captures_the_state_at_job_start");
    write_some(&world, 4000);
    MUST(snapshot_job_create(world.files, world.engine, &job, err));
    for (int round = 0; round < 5; round++) {
        struct pollfd done = {.fd = snapshot_job_fd(job), .events = POLLIN};

        engine_meta(world.engine, &meta);
        MUST(engine_hash(world.engine, 0, &expected, err));
        MUST(snapshot_job_start(job, NULL, err));
        cr_assert(snapshot_job_busy(job));
        cr_assert_eq(snapshot_job_start(job, NULL, NULL), MS_EBUSY);
        /*
         * Limit the writes. The engine cannot reuse pages while the snapshot is open, so it would
         * run out of memory if the job were slow.
         */
        for (int batch = 0; batch < 50 && poll(&done, 1, 0) == 0; batch++) {
            write_some(&world, 20);
            compact_to(&world, meta.revision - 5 + (uint64_t)round, 1);
        }
        cr_assert_eq(poll(&done, 1, TEST_TIMEOUT_MS), 1);
        MUST(snapshot_job_collect(job, &outcome));
        cr_assert_eq(outcome.status, MS_OK, "%s", outcome.err.text);
        cr_assert_eq(outcome.file.index, meta.applied);
        cr_assert_eq(snapshot_job_collect(job, &outcome), MS_EAGAIN);
        MUST(install(&world, &outcome.file, &copy, err));
        engine_meta(copy, &copied);
        cr_assert_eq(memcmp(&meta, &copied, sizeof(meta)), 0);
        MUST(engine_hash(copy, 0, &got, err));
        cr_assert_eq(got, expected);
        engine_close(copy);
        write_some(&world, 10);
    }
    MUST(snapshot_job_start(job, NULL, err));
    snapshot_job_destroy(job); /* Destroying the snapshot job while it is running cancels it. */
    world_fini(&world);
}

static size_t count_files(const char *dir, const char *suffix)
{
    char command[512];
    char line[32] = "";
    FILE *pipe;

    (void)snprintf(command, sizeof(command), "ls %s | grep -c '%s$'", dir, suffix);
    pipe = popen(command, "r");
    cr_assert_not_null(pipe);
    cr_assert_not_null(fgets(line, sizeof(line), pipe));
    (void)pclose(pipe);
    return strtoul(line, NULL, 10);
}

/*
 * Only the newest snapshots are retained. Temporary files are removed when the snapshot directory
 * is opened, and an existing snapshot is not written again.
 */
Test(snapshot, files_are_kept_and_removed)
{
    struct engine_snapshot *snapshot;
    struct snapshot_file file;
    struct snapshot_file second;
    struct world world;
    char path[400];
    int fd;

    world_init(&world, "files_are_kept_and_removed");
    for (int i = 0; i < 4; i++) {
        write_some(&world, 5);
        file = take_snapshot(&world);
    }
    cr_assert_eq(count_files(world.snap, "snap"), SNAPSHOT_FILES_KEPT);
    MUST(snapshot_files_get(world.files, 1, &second));
    cr_assert_eq(second.index + 5, file.index);
    cr_assert_eq(snapshot_files_get(world.files, 2, &second), MS_ENOENT);
    MUST(engine_snapshot_begin(world.engine, &snapshot, err));
    cr_assert_eq(snapshot_files_write(world.files, world.engine, snapshot, NULL, &second, NULL),
                 MS_EEXIST);
    engine_snapshot_end(world.engine, snapshot);
    snapshot_files_close(world.files);
    (void)snprintf(path, sizeof(path), "%s/%020d-%020d.snap.tmp", world.snap, 7, 1);
    fd = open(path, O_CREAT | O_WRONLY | O_CLOEXEC, 0600);
    cr_assert_geq(fd, 0);
    (void)close(fd);
    (void)snprintf(path, sizeof(path), "%s/notes.txt", world.snap);
    fd = open(path, O_CREAT | O_WRONLY | O_CLOEXEC, 0600);
    cr_assert_geq(fd, 0);
    (void)close(fd);
    MUST(snapshot_files_open(world.snap, &world.files, err));
    cr_assert_eq(count_files(world.snap, "tmp"), 0);
    cr_assert_eq(count_files(world.snap, "txt"), 1);
    MUST(snapshot_files_get(world.files, 0, &second));
    cr_assert_eq(second.index, file.index);
    cr_assert_eq(second.size_bytes, file.size_bytes);
    world_fini(&world);
}

Test(snapshot, files_that_return_after_a_power_failure_are_removed)
{
    struct snapshot_file newest;
    struct snapshot_file found;
    struct world world;

    world_init(&world, "files_that_return_after_a_power_failure_are_removed");
    for (int i = 0; i < SNAPSHOT_FILES_MAX + 2; i++) {
        struct engine_snapshot *snapshot;

        write_some(&world, 5);
        MUST(engine_snapshot_begin(world.engine, &snapshot, err));
        MUST(snapshot_files_write(world.files, world.engine, snapshot, NULL, &newest, err));
        engine_snapshot_end(world.engine, snapshot);
    }
    snapshot_files_close(world.files);
    MUST(snapshot_files_open(world.snap, &world.files, err));
    MUST(snapshot_files_remove_unneeded(world.files, err));
    cr_assert_eq(count_files(world.snap, "snap"), SNAPSHOT_FILES_MAX);
    MUST(snapshot_files_get(world.files, 0, &found));
    cr_assert_eq(found.index, newest.index);
    world_fini(&world);
}

Test(snapshot, files_not_contiguous_with_the_log_are_trimmed)
{
    struct snapshot_file first;
    struct snapshot_file second;
    struct snapshot_file found;
    struct world world;

    world_init(&world, "files_not_contiguous_with_the_log_are_trimmed");
    write_some(&world, 5);
    first = take_snapshot(&world);
    write_some(&world, 5);
    second = take_snapshot(&world);
    MUST(snapshot_files_trim(world.files, first.index + 1, false, err));
    cr_assert_eq(count_files(world.snap, "snap"), 2, "the log is contiguous with both snapshots");
    MUST(snapshot_files_trim(world.files, first.index + 2, false, err));
    cr_assert_eq(count_files(world.snap, "snap"), 1);
    MUST(snapshot_files_trim(world.files, second.index + 2, false, err));
    cr_assert_eq(count_files(world.snap, "snap"), 1, "the newest snapshot must be kept");
    MUST(snapshot_files_get(world.files, 0, &found));
    cr_assert_eq(found.index, second.index);
    MUST(snapshot_files_add(world.files, &second, err));
    cr_assert_eq(snapshot_files_get(world.files, 1, &found), MS_ENOENT,
                 "a snapshot must not be listed twice");
    MUST(snapshot_files_trim(world.files, second.index + 1, true, err));
    cr_assert_eq(count_files(world.snap, "snap"), 1, "the log is contiguous with the snapshot");
    MUST(snapshot_files_trim(world.files, second.index + 2, true, err));
    cr_assert_eq(count_files(world.snap, "snap"), 0);
    world_fini(&world);
}

/* A snapshot file whose name does not match its header is rejected. */
Test(snapshot, file_name_must_match_header)
{
    struct snapshot_file file;
    struct snapshot_file wrong;
    struct world world;
    struct engine *copy = NULL;
    struct ms_err cause;
    char name[SNAPSHOT_NAME_BYTES];
    char from[400];
    char to[400];

    world_init(&world, "file_name_must_match_header");
    write_some(&world, 5);
    file = take_snapshot(&world);
    wrong = file;
    wrong.index += 100;
    snapshot_files_name(&file, name);
    (void)snprintf(from, sizeof(from), "%s/%s", world.snap, name);
    snapshot_files_name(&wrong, name);
    (void)snprintf(to, sizeof(to), "%s/%s", world.snap, name);
    cr_assert_eq(rename(from, to), 0);
    cr_assert_eq(install(&world, &wrong, &copy, &cause), MS_ECORRUPT);
    cr_assert_not_null(strstr(cause.text, name));
    cr_assert_eq(install(&world, &file, &copy, &cause), MS_ENOENT);
    world_fini(&world);
}

/*
 * On a full disk, writing a snapshot fails with MS_ENOSPC and leaves no file. The next attempt
 * succeeds.
 */
Test(snapshot, full_disk_leaves_no_partial_file)
{
    struct engine_snapshot *snapshot;
    struct snapshot_file file;
    struct world world;
    struct rlimit old;
    struct rlimit small;

    world_init(&world, "full_disk_leaves_no_partial_file");
    write_some(&world, 2000);
    cr_assert_neq(signal(SIGXFSZ, SIG_IGN), SIG_ERR);
    cr_assert_eq(getrlimit(RLIMIT_FSIZE, &old), 0);
    small = old;
    small.rlim_cur = 10000;
    MUST(engine_snapshot_begin(world.engine, &snapshot, err));
    cr_assert_eq(setrlimit(RLIMIT_FSIZE, &small), 0);
    cr_assert_eq(snapshot_files_write(world.files, world.engine, snapshot, NULL, &file, NULL),
                 MS_ENOSPC);
    cr_assert_eq(setrlimit(RLIMIT_FSIZE, &old), 0);
    engine_snapshot_end(world.engine, snapshot);
    cr_assert_eq(count_files(world.snap, "tmp"), 0);
    cr_assert_eq(count_files(world.snap, "snap"), 0);
    file = take_snapshot(&world);
    cr_assert_gt(file.size_bytes, 10000);
    world_fini(&world);
}

/* ---- inconsistent content ---- */

static const struct ms_kv some_kv = {
    .key = (const uint8_t *)"k",
    .key_bytes = 1,
    .value = (const uint8_t *)"v",
    .value_bytes = 1,
    .create_revision = 2,
    .mod_revision = 2,
    .version = 1,
};

static struct engine *begin_install(struct world *world, struct engine_sink *sink)
{
    struct engine *copy;

    fixture_remove_dir(world->copy);
    cr_assert_eq(mkdir(world->copy, 0700), 0);
    MUST(memory_engine_create(world->copy, FIXTURE_LIMIT_BYTES, &copy, err));
    MUST(engine_install_begin(copy, sink, err));
    return copy;
}

Test(snapshot, inconsistent_content_is_rejected)
{
    const struct engine_rev rev = {.revision = 2};
    const struct engine_change change = {.kv = some_kv};
    static struct engine_snapshot_info info;
    struct world world;
    struct engine_sink sink;
    struct engine *copy;

    world_init(&world, "inconsistent_content_is_rejected");
    info.meta = (struct ms_store_meta){.applied = 1, .revision = 2, .keys = 1};

    /* The key index lists a revision that has no matching change in the history. */
    copy = begin_install(&world, &sink);
    MUST(sink.key(sink.ctx, (const uint8_t *)"k", 1, &rev, 1, err));
    cr_assert_eq(engine_install_finish(copy, &info, NULL), MS_ECORRUPT);
    engine_close(copy);

    copy = begin_install(&world, &sink); /* The keys are out of order. */
    MUST(sink.key(sink.ctx, (const uint8_t *)"k", 1, &rev, 1, err));
    cr_assert_eq(sink.key(sink.ctx, (const uint8_t *)"a", 1, &rev, 1, NULL), MS_ECORRUPT);
    engine_close(copy);

    /* The key index lists the same revision twice for a key. */
    copy = begin_install(&world, &sink);
    MUST(sink.key(sink.ctx, (const uint8_t *)"k", 1, &rev, 1, err));
    cr_assert_eq(sink.key(sink.ctx, (const uint8_t *)"k", 1, &rev, 1, NULL), MS_ECORRUPT);
    engine_close(copy);

    copy = begin_install(&world, &sink); /* The history contains the same change twice. */
    MUST(sink.change(sink.ctx, &change, err));
    cr_assert_eq(sink.change(sink.ctx, &change, NULL), MS_ECORRUPT);
    engine_close(copy);

    copy = begin_install(&world, &sink); /* A change has a higher revision than the store. */
    MUST(sink.key(sink.ctx, (const uint8_t *)"k", 1, &rev, 1, err));
    MUST(sink.change(sink.ctx, &change, err));
    info.meta.revision = 1;
    cr_assert_eq(engine_install_finish(copy, &info, NULL), MS_ECORRUPT);
    info.meta.revision = 2;
    info.meta.keys = 2; /* The key count is wrong. */
    cr_assert_eq(engine_install_finish(copy, &info, NULL), MS_ECORRUPT);
    info.meta.keys = 1;
    MUST(engine_install_finish(copy, &info, err));
    engine_close(copy);
    world_fini(&world);
}
