/*
 * Tests corruption of the Raft log on a running node. storaged then restarts, and rebuilds the log
 * from its state.
 */
#include <fcntl.h>

#include "storaged/log/wal/private.h"
#include "tests/unit/storaged/node/fixture.h"

#define FIRST_SEGMENT "0000000000000001.wal"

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

/* Runs the node until it finds the corruption, and checks that it asks for a restart. */
static void expect_exit(struct node_fixture *f)
{
    struct pollfd wait = {.fd = store_node_fd(f->node), .events = POLLIN};
    struct ms_err err = {.status = MS_OK};
    int rc;

    while ((rc = store_node_tick(f->node, ms_clock_now(), &err)) == MS_OK || rc == MS_EAGAIN) {
        (void)poll(&wait, 1, 10);
    }
    cr_assert_eq(rc, MS_ECORRUPT, "%s", err.text);
    cr_assert_eq(store_node_exit(f->node), MS_EXIT_DISK);
    cr_assert_not_null(strstr(err.text, FIRST_SEGMENT ", offset "), "%s", err.text);
}

/*
 * Restarts storaged, and then simulates a power failure. The first `applied` entries must be in the
 * state, and the others in the log.
 */
static void expect_recovered(struct node_fixture *f, raft_index applied)
{
    const raft_index last = f->index;
    struct ms_apply_state apply;
    struct ms_log_state log;

    expect_exit(f);
    fixture_restart(f, MS_END_KILLED);
    store_node_destroy(f->node);
    fixture_remove_dir(f->config.memory_dir);
    cr_assert_eq(mkdir(f->config.memory_dir, 0700), 0);
    fixture_start(f, MS_END_NONE);
    fixture_connect_raftd(f, &log, &apply);
    cr_assert_eq(apply.applied, applied);
    cr_assert_eq(fixture_metric(f, MS_METRIC_STORE_KEYS), applied);
    cr_assert_eq(log.last_index, last);
    cr_assert_eq(log.hard_state.term, 1);
    cr_assert_eq(log.hard_state.vote, 1);
    cr_assert_eq(log.generation, 1);
    cr_assert_not(ms_log_loss_is_pending(&log.loss));
}

Test(node_corruption, a_log_read_leads_to_a_rebuild)
{
    struct node_fixture f;

    begin(&f, 10);
    corrupt_entry(&f, 8);
    request_all_entries(&f);
    expect_recovered(&f, 10);
    fixture_fini(&f);
}

Test(node_corruption, unapplied_entries_after_the_corruption_are_kept)
{
    struct node_fixture f;

    begin(&f, 10);
    fixture_append(&f, 11);
    corrupt_entry(&f, 10);
    request_all_entries(&f);
    expect_recovered(&f, 10);
    fixture_fini(&f);
}

Test(node_corruption, a_term_lookup_leads_to_a_rebuild)
{
    const struct ms_log_terms_read read = {.request = 1};
    struct node_fixture f;

    begin(&f, 10);
    corrupt_entry(&f, 5);
    fixture_send(&f.apply, MS_IPC_LOG_TERMS_READ, &read);
    expect_recovered(&f, 10);
    fixture_fini(&f);
}

Test(node_corruption, log_compaction_leads_to_a_rebuild)
{
    struct node_fixture f;

    begin(&f, 10);
    corrupt_entry(&f, 10 - f.config.snapshot_catch_up_entries);
    f.config.snapshot_count = 10;
    expect_recovered(&f, 10);
    fixture_fini(&f);
}
