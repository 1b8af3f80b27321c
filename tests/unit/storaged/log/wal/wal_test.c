/*
 * Tests reads, segment recycling, full and failing disks, and crashes of the WAL's writer. See
 * log/store_test.c for the log store conformance tests and recover_test.c for corruption.
 */
#include <errno.h>
#include <signal.h>
#include <sys/resource.h>
#include <sys/wait.h>

#include "storaged/log/wal/private.h"
#include "tests/support/timeouts.h"
#include "tests/unit/storaged/log/wal/fixture.h"

/* ---- reading -------------------------------------------------------------------------------- */

/* Returns the number of bytes that this thread has read from files. */
static uint64_t bytes_read(void)
{
    FILE *file = fopen("/proc/thread-self/io", "re");
    char line[64];

    if (file == NULL) {
        cr_skip_test("the kernel has no I/O accounting");
    }
    cr_assert_not_null(fgets(line, sizeof(line), file));
    (void)fclose(file);
    return strtoull(line + strlen("rchar:"), NULL, 10);
}

/* After raftd restarts, storaged searches for the start of every term while writes wait. */
Test(wal, looking_up_a_term_reads_only_its_batch)
{
    enum {
        ENTRIES = 40
    };
    struct wal_fixture f;
    struct log_store *store;

    wal_fixture_init(&f);
    (void)wal_fixture_make_log(f.dir, ENTRIES, 100);
    store = wal_fixture_open(f.dir, NULL);
    wal_fixture_check(store); /* This indexes all segments. */
    for (raft_index index = 1; index < ENTRIES; index++) {
        const uint64_t before = bytes_read();
        raft_term term;

        cr_assert_eq(log_store_term(store, index, &term, NULL), MS_OK);
        cr_assert_eq(term, 1);
        cr_assert_lt(bytes_read() - before, 2 * WAL_BLOCK_BYTES);
    }
    log_store_destroy(store);
    wal_fixture_fini(&f);
}

/* ---- recycling ------------------------------------------------------------------------------ */

Test(wal, recycled_segments_never_expose_stale_data)
{
    struct wal_fixture f;
    struct log_store *store;
    raft_index last = 0;

    wal_fixture_init(&f);
    store = wal_fixture_open(f.dir, NULL);
    for (int round = 0; round < 12; round++) {
        struct wal_report report;

        for (int i = 0; i < 25; i++) {
            wal_fixture_put(store, ++last, 1000 + 400 * (size_t)(round % 3));
            cr_assert_eq(fixture_sync(store, NULL), MS_OK);
        }
        cr_assert_eq(fixture_snapshot_and_compact(store, last - 2, 1, last - 5), MS_OK);
        log_store_destroy(store);
        store = wal_fixture_open(f.dir, &report);
        cr_assert_leq(report.segments, 4, "compaction must release segments");
        cr_assert_not(report.tail_truncated);
        cr_assert_eq(wal_fixture_state(store).last_index, last);
        cr_assert_eq(wal_fixture_state(store).first_index, last - 4);
        wal_fixture_check(store);
    }
    log_store_destroy(store);
    wal_fixture_fini(&f);
}

Test(wal, the_segment_size_can_change_between_opens)
{
    struct wal_fixture f;
    struct wal_options options = {.segment_bytes = 2 * SEGMENT, .verify_all = true};
    struct log_store *store = NULL;
    struct ms_err err = {.status = MS_OK};

    wal_fixture_init(&f);
    options.directory = f.dir;
    (void)wal_fixture_make_log(f.dir, 10, 1000);
    cr_assert_eq(wal_open(&options, &store, NULL, &err), MS_OK, "%s", err.text);
    /*
     * The WAL was reopened with a larger segment size. Together, these entries exceed the old size.
     */
    wal_fixture_put(store, 11, 30000);
    wal_fixture_put(store, 12, 30000);
    cr_assert_eq(fixture_sync(store, NULL), MS_OK);
    wal_fixture_put(store, 13, 30000);
    cr_assert_eq(fixture_sync(store, NULL), MS_OK);
    log_store_destroy(store);
    cr_assert_eq(wal_open(&options, &store, NULL, &err), MS_OK, "%s", err.text);
    cr_assert_eq(wal_fixture_state(store).last_index, 13);
    wal_fixture_check(store);
    log_store_destroy(store);
    wal_fixture_fini(&f);
}

/*
 * Another member might have a higher request size limit. This node must still store the larger
 * entries that such a member accepts.
 */
Test(wal, segments_grow_to_fit_an_oversized_entry)
{
    static uint8_t data[5 * SEGMENT];
    struct log_entry entry = {
        .index = 3, .term = 1, .data = data, .data_bytes = (uint32_t)sizeof(data)};
    struct wal_fixture f;
    struct log_store *store;

    wal_fixture_init(&f);
    store = wal_fixture_open(f.dir, NULL);
    wal_fixture_put(store, 1, 1000);
    cr_assert_eq(fixture_sync(store, NULL), MS_OK);
    wal_fixture_put(store, 2, 1000);
    memset(data, 'a' + 3, sizeof(data));
    cr_assert_eq(log_store_append(store, &entry, 1, NULL, NULL), MS_EAGAIN,
                 "an oversized entry needs its own batch");
    cr_assert_eq(fixture_sync(store, NULL), MS_OK);
    cr_assert_eq(log_store_append(store, &entry, 1, NULL, NULL), MS_OK);
    cr_assert_eq(fixture_sync(store, NULL), MS_OK);
    for (int round = 0; round < 2; round++) {
        wal_fixture_put(store, 4 + (raft_index)round, 1000);
        cr_assert_eq(fixture_sync(store, NULL), MS_OK);
        wal_fixture_check(store);
        log_store_destroy(store);
        store = wal_fixture_open(f.dir, NULL);
    }
    wal_fixture_check(store);
    cr_assert_eq(wal_fixture_state(store).last_index, 5);
    log_store_destroy(store);
    wal_fixture_fini(&f);
}

/* ---- full and failing disks ------------------------------------------------------------------ */

struct fake_disk {
    bool full; /* If true, allocating a new file fails with ENOSPC. */
    /* If true, each write transfers only half of its data, even for a single block. */
    bool short_writes;
    /* Number of the write that is only partly performed, or -1 for none. All later writes fail. */
    long fail_at;
    long writes;
    int sync_errno;
};

static ssize_t fake_write_at(void *ctx, int fd, const void *data, size_t len, off_t offset)
{
    struct fake_disk *disk = ctx;
    long now = __atomic_add_fetch(&disk->writes, 1, __ATOMIC_SEQ_CST);

    if (disk->fail_at >= 0 && now >= disk->fail_at) {
        if (now == disk->fail_at && len > WAL_BLOCK_BYTES) {
            /* Simulate a torn write: the second block reaches the disk, but the first does not. */
            (void)!pwrite(fd, (const uint8_t *)data + WAL_BLOCK_BYTES, WAL_BLOCK_BYTES,
                          offset + WAL_BLOCK_BYTES);
        }
        errno = EIO;
        return -1;
    }
    if (disk->short_writes && len > WAL_BLOCK_BYTES) {
        len = len / 2 / WAL_BLOCK_BYTES * WAL_BLOCK_BYTES;
        len = len == 0 ? WAL_BLOCK_BYTES : len;
    } else if (disk->short_writes && now % 2 == 0) {
        /*
         * Simulate a short write of less than one block. The WAL must then write the whole block
         * again.
         */
        return (ssize_t)len / 2;
    }
    return pwrite(fd, data, len, offset);
}

static int fake_sync(void *ctx, int fd)
{
    const struct fake_disk *disk = ctx;

    if (disk->sync_errno != 0) {
        errno = disk->sync_errno;
        return -1;
    }
    return fdatasync(fd);
}

static int fake_allocate(void *ctx, int fd, off_t size)
{
    const struct fake_disk *disk = ctx;

    return __atomic_load_n(&disk->full, __ATOMIC_SEQ_CST) ? ENOSPC : posix_fallocate(fd, 0, size);
}

static struct disk_io fake_io(struct fake_disk *disk)
{
    return (struct disk_io){
        .ctx = disk, .write_at = fake_write_at, .sync = fake_sync, .allocate = fake_allocate};
}

Test(wal, short_writes_are_completed)
{
    struct fake_disk disk = {.short_writes = true, .fail_at = -1};
    struct disk_io io = fake_io(&disk);
    struct log_store *store = NULL;
    struct wal_fixture f;

    wal_fixture_init(&f);
    cr_assert_eq(wal_fixture_open_with(f.dir, true, &io, &store, NULL, NULL), MS_OK);
    for (raft_index i = 1; i < 6; i++) {
        wal_fixture_put(store, i, 20000);
        cr_assert_eq(fixture_sync(store, NULL), MS_OK);
    }
    log_store_destroy(store);
    store = wal_fixture_open(f.dir, NULL);
    cr_assert_eq(wal_fixture_state(store).last_index, 5);
    wal_fixture_check(store);
    log_store_destroy(store);
    wal_fixture_fini(&f);
}

/*
 * Makes each write fail in turn. Synced entries must survive, and the log store must reject all
 * later writes.
 */
Test(wal, after_a_failed_write_nothing_is_written_and_nothing_synced_is_lost)
{
    for (long fail_at = 1; fail_at < 60; fail_at++) {
        struct fake_disk disk = {.fail_at = fail_at};
        struct disk_io io = fake_io(&disk);
        struct log_store *store = NULL;
        struct wal_fixture f;
        raft_index durable = 0;
        raft_index i = 1;
        int rc;

        wal_fixture_init(&f);
        rc = wal_fixture_open_with(f.dir, true, &io, &store, NULL, NULL);
        while (rc == MS_OK && i < 40) {
            wal_fixture_put(store, i, 3000 + 500 * (size_t)(i % 5));
            rc = log_store_sync(store, NULL);
            if (rc == MS_OK) {
                durable = i++;
            } else if (rc == MS_EIO) {
                cr_assert_eq(log_store_sync(store, NULL), MS_EIO);
                cr_assert_eq(fixture_put(store, i + 1, 1, "x"), MS_EIO);
            } else if (rc == MS_EAGAIN && log_store_space(store, NULL) == MS_LOG_SPACE_OK) {
                struct pollfd wait = {.fd = log_store_event_fd(store), .events = POLLIN};

                /*
                 * The log store still holds the unsynced entry, so retry the sync without appending
                 * the entry again.
                 */
                cr_assert(poll(&wait, 1, TEST_TIMEOUT_MS) == 1);
                log_store_service(store);
                rc = log_store_sync(store, NULL);
                if (rc == MS_OK) {
                    durable = i++;
                } else if (rc == MS_EAGAIN) {
                    break;
                }
            }
        }
        log_store_destroy(store);
        store = wal_fixture_open(f.dir, NULL);
        cr_assert_geq(wal_fixture_state(store).last_index, durable, "write %ld", fail_at);
        wal_fixture_check(store);
        log_store_destroy(store);
        wal_fixture_fini(&f);
    }
}

Test(wal, a_failed_sync_is_not_retried)
{
    struct fake_disk disk = {.fail_at = -1};
    struct disk_io io = fake_io(&disk);
    struct log_store *store = NULL;
    struct ms_err err = {.status = MS_OK};
    struct wal_fixture f;

    wal_fixture_init(&f);
    cr_assert_eq(wal_fixture_open_with(f.dir, true, &io, &store, NULL, NULL), MS_OK);
    wal_fixture_put(store, 1, 10);
    cr_assert_eq(fixture_sync(store, NULL), MS_OK);
    /*
     * With direct I/O, the write itself makes the data durable, and there is no separate sync call.
     * To simulate a failed sync, therefore, make the write fail.
     */
    disk.fail_at = 0;
    disk.sync_errno = EIO;
    wal_fixture_put(store, 2, 10);
    cr_assert_eq(log_store_sync(store, &err), MS_EIO);
    disk.fail_at = -1;
    disk.sync_errno = 0;
    cr_assert_eq(log_store_sync(store, &err), MS_EIO,
                 "the store must stay failed after the disk recovers");
    log_store_destroy(store);
    wal_fixture_fini(&f);
}

/* Waits until the preallocation thread has created the segment. */
static void wait_for_segment(struct log_store *store, const char *dir, uint64_t sequence)
{
    int fd;

    while ((fd = wal_fixture_open_file(dir, sequence, O_RDONLY)) < 0) {
        struct pollfd wait = {.fd = log_store_event_fd(store), .events = POLLIN};

        cr_assert(poll(&wait, 1, TEST_TIMEOUT_MS) == 1);
        log_store_service(store);
    }
    (void)close(fd);
}

Test(wal, low_space_is_reported_early_and_compaction_frees_space)
{
    const raft_index entries_per_segment =
        (SEGMENT - WAL_BATCHES_AT - WAL_RESERVE_BYTES) / WAL_BLOCK_BYTES;
    struct fake_disk disk = {.fail_at = -1};
    struct disk_io io = fake_io(&disk);
    struct log_store *store = NULL;
    struct wal_fixture f;
    raft_index last = 0;
    int syncs_after_warning = 0;
    int rc = MS_OK;

    wal_fixture_init(&f);
    cr_assert_eq(wal_fixture_open_with(f.dir, true, &io, &store, NULL, NULL), MS_OK);
    wal_fixture_put(store, ++last, 1000);
    cr_assert_eq(fixture_sync(store, NULL), MS_OK);
    /* Wait for segment 3. Once it exists, all preallocated segments are ready. */
    wait_for_segment(store, f.dir, 3);
    __atomic_store_n(&disk.full, true, __ATOMIC_SEQ_CST);
    /* Start the second segment. The preallocation thread then fails to create a new spare one. */
    while (last <= entries_per_segment) {
        wal_fixture_put(store, ++last, 1000);
        cr_assert_eq(fixture_sync(store, NULL), MS_OK);
    }
    while (log_store_space(store, NULL) == MS_LOG_SPACE_OK) {
        struct pollfd wait = {.fd = log_store_event_fd(store), .events = POLLIN};

        cr_assert_eq(poll(&wait, 1, TEST_TIMEOUT_MS), 1, "low disk space was not reported");
        log_store_service(store);
    }
    /*
     * A few more entries still fit. After that, the sync returns MS_EAGAIN and the last entry stays
     * in the log store's pending writes.
     */
    while (rc == MS_OK) {
        wal_fixture_put(store, ++last, 1000);
        rc = log_store_sync(store, NULL);
        syncs_after_warning++;
    }
    cr_assert_eq(rc, MS_EAGAIN);
    cr_assert_geq(syncs_after_warning, 8,
                  "low disk space was reported too late: only %d more syncs were possible",
                  syncs_after_warning);
    cr_assert_eq(log_store_sync(store, NULL), MS_EAGAIN);

    /*
     * Recording a snapshot and compacting still succeed, because the segment reserves space for
     * those records.
     */
    cr_assert_eq(log_store_set_snapshot(store, last - 1, 1, NULL), MS_OK);
    cr_assert_eq(log_store_compact(store, last - 1, NULL), MS_OK);
    cr_assert_eq(fixture_sync(store, NULL), MS_OK, "the released segments must be reusable");
    cr_assert_eq(wal_fixture_state(store).last_index, last);
    log_store_destroy(store);
    store = wal_fixture_open(f.dir, NULL);
    cr_assert_eq(wal_fixture_state(store).last_index, last);
    wal_fixture_check(store);
    log_store_destroy(store);
    wal_fixture_fini(&f);
}

Test(wal, a_limit_on_file_sizes_is_a_full_disk)
{
    struct wal_fixture f;
    int status = 0;
    pid_t child;

    wal_fixture_init(&f);
    child = fork();
    if (child == 0) {
        struct rlimit limit = {.rlim_cur = SEGMENT / 2, .rlim_max = SEGMENT / 2};
        struct log_store *store = NULL;
        struct ms_err err = {.status = MS_OK};

        (void)signal(SIGXFSZ, SIG_IGN);
        (void)setrlimit(RLIMIT_FSIZE, &limit);
        _exit(wal_fixture_open_with(f.dir, true, NULL, &store, NULL, &err) == MS_ENOSPC ? 0 : 1);
    }
    cr_assert(waitpid(child, &status, 0) == child);
    cr_assert_eq(status, 0, "wal_open() did not return MS_ENOSPC");
    wal_fixture_fini(&f);
}

/* Every entry reported as durable must survive SIGKILL. */
Test(wal, synced_entries_survive_sigkill)
{
    fixture_seed("wal");
    for (int round = 0; round < 10; round++) {
        struct wal_fixture f;
        struct log_store *store;
        raft_index durable = 0;
        int reported[2];
        pid_t child;

        wal_fixture_init(&f);
        cr_assert(pipe(reported) == 0);
        child = fork();
        if (child == 0) {
            store = wal_fixture_open(f.dir, NULL);
            for (raft_index i = 1;; i++) {
                wal_fixture_put(store, i, 100 + 3000 * (size_t)(i % 3));
                if (fixture_sync(store, NULL) != MS_OK ||
                    write(reported[1], &i, sizeof(i)) != (ssize_t)sizeof(i)) {
                    _exit(1);
                }
            }
        }
        (void)close(reported[1]);
        (void)usleep(20000 + fixture_random(60000));
        (void)kill(child, SIGKILL);
        (void)waitpid(child, NULL, 0);
        while (read(reported[0], &durable, sizeof(durable)) == (ssize_t)sizeof(durable)) {
        }
        (void)close(reported[0]);
        store = wal_fixture_open(f.dir, NULL);
        cr_assert_geq(wal_fixture_state(store).last_index, durable);
        cr_assert_leq(wal_fixture_state(store).last_index, durable + 1);
        wal_fixture_check(store);
        log_store_destroy(store);
        wal_fixture_fini(&f);
    }
}
