/*
 * Tests corruption of the Raft log on a running node. The node can discard corrupt entries that it
 * has already applied.
 */
#include <fcntl.h>

#include "storaged/wal/private.h"
#include "tests/unit/storaged/node_fixture.h"

#define FIRST_SEGMENT "0000000000000001.wal"

/* Enough entries to reach the second WAL segment, given that each entry occupies one block. */
#define TWO_SEGMENTS_OF_ENTRIES (wal_segment_bytes_for(0) / WAL_BLOCK_BYTES)

TestSuite(node_corruption, .timeout = 120);

/* Starts a node and applies `count` entries. */
static void begin(struct node_fixture *f, uint64_t count)
{
    struct ms_store_opened opened;
    struct ms_apply_state apply;
    struct ms_log_state log;

    fixture_init(f);
    fixture_connect_raftd(f, &log, &apply);
    fixture_connect_apid(f, &opened);
    for (uint64_t i = 1; i <= count; i++) {
        fixture_do_put(f, i);
    }
}

/* Corrupts one byte of the entry at index. */
static void corrupt_entry(const struct node_fixture *f, raft_index index)
{
    const off_t batch = (off_t)(WAL_BATCHES_AT + (index - 1) * WAL_BLOCK_BYTES);
    char path[FIXTURE_PATH_BYTES + 64];
    int fd;

    (void)snprintf(path, sizeof(path), "%s/node/wal/" FIRST_SEGMENT, f->root);
    fd = open(path, O_WRONLY | O_CLOEXEC);
    cr_assert_geq(fd, 0);
    cr_assert_eq(pwrite(fd, "?", 1, batch + WAL_BATCH_HEADER_BYTES), 1);
    (void)close(fd);
}

static void request_all_entries(struct node_fixture *f)
{
    const struct ms_log_read read = {
        .request = 1, .low = 1, .high = f->index + 1, .max_bytes = UINT64_MAX};

    fixture_send(&f->apply, MS_IPC_LOG_READ, &read);
}

static void expect_compacted(struct node_fixture *f)
{
    struct ms_log_entries entries;

    request_all_entries(f);
    fixture_expect(f, &f->apply, MS_IPC_LOG_ENTRIES, &entries, sizeof(entries));
    cr_assert_eq(entries.status, MS_ECOMPACTED);
}

/* Runs the node until the entry at index has been removed from the log. */
static void await_log_compaction(struct node_fixture *f, raft_index index)
{
    struct pollfd wait = {.fd = store_node_fd(f->node), .events = POLLIN};

    while (fixture_metric(f, MS_METRIC_LOG_FIRST_INDEX) <= index) {
        fixture_tick(f);
        (void)poll(&wait, 1, 10);
    }
}

/*
 * Waits until the whole log is compacted. Then restarts the node with full verification of the log,
 * and checks that the state, term and vote survived.
 */
static void expect_recovered(struct node_fixture *f)
{
    const raft_index last = f->index;
    struct ms_apply_state apply;
    struct ms_log_state log;

    await_log_compaction(f, last);
    store_node_destroy(f->node);
    fixture_remove_dir(f->config.memory_dir); /* simulates a power failure */
    cr_assert_eq(mkdir(f->config.memory_dir, 0700), 0);
    fixture_start(f, MS_END_NONE);
    fixture_connect_raftd(f, &log, &apply);
    cr_assert_eq(apply.applied, last);
    cr_assert_eq(fixture_metric(f, MS_METRIC_STORE_KEYS), last);
    cr_assert_eq(log.hard_state.term, 1);
    cr_assert_eq(log.hard_state.vote, 1);
}

Test(node_corruption, a_log_read_discards_the_corrupt_prefix)
{
    struct node_fixture f;

    begin(&f, 10);
    corrupt_entry(&f, 8);
    expect_compacted(&f);
    expect_recovered(&f);
    fixture_fini(&f);
}

Test(node_corruption, entries_after_the_corruption_stay_until_applied)
{
    const struct ms_control_take_snapshot request = {.request = 1};
    struct node_fixture f;

    begin(&f, 10);
    fixture_append(&f, 11);
    corrupt_entry(&f, 10);
    expect_compacted(&f);
    /* Take a snapshot whose last entry is the corrupt one. */
    store_node_take_snapshot(f.node, &request);
    await_log_compaction(&f, 10);
    cr_assert_eq(fixture_metric(&f, MS_METRIC_LOG_FIRST_INDEX), 11);
    fixture_send_apply(&f, 11, 11);
    expect_recovered(&f);
    fixture_fini(&f);
}

Test(node_corruption, a_term_lookup_discards_the_corrupt_prefix)
{
    const struct ms_log_terms_read read = {.request = 1};
    struct ms_log_terms terms;
    struct node_fixture f;

    begin(&f, 10);
    corrupt_entry(&f, 5);
    fixture_send(&f.apply, MS_IPC_LOG_TERMS_READ, &read);
    fixture_expect(&f, &f.apply, MS_IPC_LOG_TERMS, &terms, sizeof(terms));
    cr_assert_gt(terms.first_index, 5);
    cr_assert_eq(terms.last_index, 10);
    expect_recovered(&f);
    fixture_fini(&f);
}

Test(node_corruption, log_compaction_discards_the_corrupt_prefix)
{
    struct node_fixture f;

    begin(&f, 10);
    corrupt_entry(&f, 10 - f.config.snapshot_catch_up_entries);
    f.config.snapshot_count = 10;
    expect_recovered(&f);
    fixture_fini(&f);
}

Test(node_corruption, startup_discards_a_corrupt_segment_covered_by_a_snapshot)
{
    struct node_fixture f;

    begin(&f, TWO_SEGMENTS_OF_ENTRIES);
    f.config.snapshot_catch_up_entries = 100;
    f.config.snapshot_count = TWO_SEGMENTS_OF_ENTRIES;
    await_log_compaction(&f, 1);
    corrupt_entry(&f, TWO_SEGMENTS_OF_ENTRIES - 50);
    fixture_restart(&f, MS_END_NONE);
    expect_recovered(&f);
    fixture_fini(&f);
}

Test(node_corruption, corruption_in_an_unapplied_entry_is_fatal)
{
    struct ms_err err = {.status = MS_OK};
    struct node_fixture f;

    begin(&f, 2);
    fixture_append(&f, 3);
    corrupt_entry(&f, 3);
    request_all_entries(&f);
    cr_assert_eq(store_node_run(f.node, ms_clock_now(), &err), MS_ECORRUPT);
    cr_assert_eq(store_node_exit(f.node), MS_EXIT_CANNOT_RUN);
    cr_assert_not_null(strstr(err.text, FIRST_SEGMENT ", offset 16384"), "%s", err.text);
    fixture_fini(&f);
}
