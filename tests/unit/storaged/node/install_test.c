/*
 * Tests the transfer and installation of a snapshot, including crashes at every step.
 */
#include "tests/unit/storaged/node/install_fixture.h"

#define SNAPSHOT_BYTES_MAX (4u << 20)

static void open_session(struct node_fixture *f, uint64_t session, raft_index min_index,
                         struct ms_snap_opened *opened, struct fixture_payload *payload)
{
    const struct ms_snap_open open = {.session = session, .min_index = min_index};

    fixture_send(&f->apply, MS_IPC_SNAP_OPEN, &open);
    fixture_expect_payload(f, &f->apply, MS_IPC_SNAP_OPENED, opened, sizeof(*opened), payload);
    cr_assert_eq(opened->session, session);
}

static void read_session(struct node_fixture *f, uint64_t session, struct shipped_snapshot *out)
{
    static struct fixture_payload payload;
    uint64_t offset = 0;

    while (offset < out->size_bytes) {
        const struct ms_snap_read read = {
            .session = session, .offset = offset, .len_bytes = CHUNK_BYTES};
        struct ms_snap_data data;
        struct ms_ipc_message next;

        fixture_send(&f->apply, MS_IPC_SNAP_READ, &read);
        /* The log thread reports the compaction that follows a snapshot at any time. */
        fixture_await(f, &f->apply, &next);
        if (next.type == MS_IPC_LOG_COMPACTED) {
            ms_link_release(&f->apply);
        }
        fixture_expect_payload(f, &f->apply, MS_IPC_SNAP_DATA, &data, sizeof(data), &payload);
        cr_assert_eq(data.status, MS_OK);
        cr_assert_eq(data.offset, offset);
        cr_assert_eq(payload.len_bytes, out->size_bytes - offset < CHUNK_BYTES
                                            ? out->size_bytes - offset
                                            : CHUNK_BYTES);
        memcpy(out->data + offset, payload.data, payload.len_bytes);
        offset += payload.len_bytes;
    }
}

/* Runs a leader node with `writes` puts and reads a snapshot from it. */
static void make_shipped_snapshot(uint64_t writes, struct shipped_snapshot *out)
{
    static struct fixture_payload payload;
    struct ms_snap_opened opened;
    struct ms_log_state log;
    struct ms_apply_state apply;
    struct ms_store_opened store;
    struct node_fixture f;

    fixture_init(&f);
    fixture_connect_raftd(&f, &log, &apply);
    fixture_connect_apid(&f, &store);
    set_conf(&f);
    for (uint64_t i = 1; i <= writes; i++) {
        fixture_do_put(&f, i);
    }
    open_session(&f, 7, 0, &opened, &payload);
    cr_assert_eq(opened.status, MS_OK);
    cr_assert_eq(opened.index, writes);
    cr_assert_leq(opened.size_bytes, SNAPSHOT_BYTES_MAX);
    *out = (struct shipped_snapshot){.index = opened.index,
                                     .term = opened.term,
                                     .conf_bytes = payload.len_bytes,
                                     .size_bytes = opened.size_bytes,
                                     .data = malloc(opened.size_bytes)};
    cr_assert_not_null(out->data);
    cr_assert_gt(payload.len_bytes, 0);
    memcpy(out->conf, payload.data, payload.len_bytes);
    read_session(&f, 7, out);
    fixture_fini(&f);
}

static void free_shipped_snapshot(struct shipped_snapshot *shipped_snapshot)
{
    free(shipped_snapshot->data);
}

/* ---- the tests ------------------------------------------------------------------------------ */

Test(node_install, a_snapshot_from_another_node_replaces_log_and_state)
{
    static struct fixture_payload payload;
    struct shipped_snapshot shipped_snapshot;
    struct node_fixture f;
    struct ms_log_state log;
    struct ms_apply_state apply;
    struct ms_store_opened before;
    struct ms_store_opened after;

    make_shipped_snapshot(40, &shipped_snapshot);
    fixture_init(&f);
    f.config.id = 2;
    fixture_connect_raftd(&f, &log, &apply);
    fixture_connect_apid(&f, &before);
    /* These entries come from a deposed leader, and the snapshot replaces them. */
    fixture_append(&f, 1);
    fixture_append(&f, 2);
    transfer_all(&f, 1, &shipped_snapshot);
    reset_log_to_snapshot(&f, &shipped_snapshot);
    send_apply_snapshot(&f, &shipped_snapshot);
    expect_done(&f, 40);
    cr_assert_eq(ms_status_get(&f.page->storaged.snapshot_index), 40);
    cr_assert_eq(ms_status_get(&f.page->storaged.log_first_index), 41);
    fixture_expect_payload(&f, &f.api, MS_IPC_STORE_OPENED, &after, sizeof(after), &payload);
    cr_assert_neq(after.epoch, before.epoch);
    cr_assert_eq(after.read_floor, 40);
    cr_assert_eq(payload.len_bytes == 0, FIXTURE_ON_DISK);
    /*
     * The installed snapshot holds the results of operations with this apid's client id. storaged
     * must send those results to the apid.
     */
    for (uint64_t i = 1; i <= 40; i++) {
        struct ms_apply_result result;

        fixture_expect(&f, &f.api, MS_IPC_APPLY_RESULT, &result, sizeof(result));
        cr_assert_eq(result.id.seq, i);
        cr_assert_eq(result.code, MS_RESULT_OK);
        cr_assert_eq(result.revision, i + 1);
    }
    replicate_put(&f, 41);
    fixture_restart(&f, MS_END_KILLED);
    expect_states(&f, 41, 41, 41);
    fixture_restart(&f, MS_END_CRASHED);
    expect_states(&f, 41, 41, 41);
    fixture_fini(&f);
    free_shipped_snapshot(&shipped_snapshot);
}

/*
 * After a snapshot is installed, storaged must notify every apid of the new state before it sends
 * APPLY_DONE to raftd.
 */
Test(node_install, apids_are_notified_before_raftd)
{
    struct shipped_snapshot shipped_snapshot;
    struct node_fixture f;
    struct ms_log_state log;
    struct ms_apply_state apply;
    struct ms_store_opened opened;
    struct ms_wait_applied wait = {.index = 1};
    uint64_t requests = 0;

    make_shipped_snapshot(10, &shipped_snapshot);
    fixture_init(&f);
    fixture_connect_raftd(&f, &log, &apply);
    fixture_connect_apid(&f, &opened);
    replicate_put(&f, 1);
    {
        struct ms_apply_result result;

        fixture_expect(&f, &f.api, MS_IPC_APPLY_RESULT, &result, sizeof(result));
    }
    /*
     * Fill the IPC ring buffer that carries responses to the apid, by sending requests without
     * reading the responses.
     */
    while (ms_link_send(&f.api, MS_IPC_WAIT_APPLIED, &wait) == MS_OK && requests < 5000) {
        ms_link_flush(&f.api);
        fixture_run_until_idle(&f);
        wait.request = ++requests;
    }
    transfer_all(&f, 1, &shipped_snapshot);
    reset_log_to_snapshot(&f, &shipped_snapshot);
    send_apply_snapshot(&f, &shipped_snapshot);
    for (int i = 0; i < 50; i++) {
        struct pollfd node = {.fd = store_node_fd(f.node), .events = POLLIN};

        (void)poll(&node, 1, 5);
        cr_assert(fixture_is_silent(&f, &f.apply));
    }
    for (;;) {
        struct ms_ipc_message message = {0};

        fixture_await(&f, &f.api, &message);
        ms_link_release(&f.api);
        ms_link_flush(&f.api);
        if (message.type == MS_IPC_STORE_OPENED) {
            break;
        }
        cr_assert_eq(message.type, MS_IPC_WAIT_DONE);
    }
    expect_done(&f, 10);
    fixture_fini(&f);
    free_shipped_snapshot(&shipped_snapshot);
}

/* The point in a snapshot installation at which storaged or raftd dies. */
enum crash_point {
    CRASH_IN_TRANSFER,
    CRASH_AFTER_TRANSFER,
    CRASH_AFTER_LOG_RESET,
    CRASH_IN_INSTALL,
    CRASH_AFTER_INSTALL,
    CRASH_POINTS,
};

static void advance_to(struct node_fixture *f, enum crash_point crash_point,
                       const struct shipped_snapshot *shipped_snapshot)
{
    struct ms_snap_progress progress;

    if (crash_point == CRASH_IN_TRANSFER) {
        begin_transfer(f, 1, shipped_snapshot, &progress);
        send_up_to(f, 1, shipped_snapshot, shipped_snapshot->size_bytes / 2, &progress);
        return;
    }
    transfer_all(f, 1, shipped_snapshot);
    if (crash_point >= CRASH_AFTER_LOG_RESET) {
        reset_log_to_snapshot(f, shipped_snapshot);
    }
    if (crash_point >= CRASH_IN_INSTALL) {
        send_apply_snapshot(f, shipped_snapshot);
        fixture_run_until_idle(f);
    }
    if (crash_point >= CRASH_AFTER_INSTALL) {
        expect_done(f, shipped_snapshot->index);
    }
}

/* Completes the remaining steps of the snapshot installation, as raftd does after reconnecting. */
static void resume_install(struct node_fixture *f, enum crash_point crash_point,
                           const struct shipped_snapshot *shipped_snapshot)
{
    struct ms_snap_progress progress;

    if (crash_point <= CRASH_AFTER_TRANSFER) {
        begin_transfer(f, 2, shipped_snapshot, &progress);
        if (crash_point == CRASH_AFTER_TRANSFER) {
            while (progress.complete == 0) {
                cr_assert_eq(progress.offset, shipped_snapshot->size_bytes);
                expect_progress(f, 2, &progress);
            }
        } else {
            send_up_to(f, 2, shipped_snapshot, shipped_snapshot->size_bytes, &progress);
            while (progress.complete == 0) {
                expect_progress(f, 2, &progress);
            }
        }
        reset_log_to_snapshot(f, shipped_snapshot);
        send_apply_snapshot(f, shipped_snapshot);
        expect_done(f, shipped_snapshot->index);
    }
    replicate_put(f, shipped_snapshot->index + 1);
}

static void crash_at(enum crash_point crash_point, enum ms_worker_end end,
                     const struct shipped_snapshot *shipped_snapshot)
{
    bool log_was_reset = crash_point >= CRASH_AFTER_LOG_RESET;
    struct node_fixture f;
    struct ms_log_state log;
    struct ms_apply_state apply;

    fixture_init(&f);
    fixture_connect_raftd(&f, &log, &apply);
    fixture_append(&f, 1);
    advance_to(&f, crash_point, shipped_snapshot);
    fixture_restart(&f, end);
    expect_states(&f, log_was_reset ? shipped_snapshot->index + 1 : 1,
                  log_was_reset ? shipped_snapshot->index : 1,
                  log_was_reset ? shipped_snapshot->index : 0);
    resume_install(&f, crash_point, shipped_snapshot);
    fixture_restart(&f, MS_END_CRASHED);
    expect_states(&f, shipped_snapshot->index + 1, shipped_snapshot->index + 1,
                  shipped_snapshot->index + 1);
    fixture_fini(&f);
}

Test(node_install, storaged_recovers_from_a_crash_at_any_step)
{
    struct shipped_snapshot shipped_snapshot;

    make_shipped_snapshot(40, &shipped_snapshot);
    for (int crash_point = 0; crash_point < CRASH_POINTS; crash_point++) {
        crash_at((enum crash_point)crash_point, MS_END_KILLED, &shipped_snapshot);
        crash_at((enum crash_point)crash_point, MS_END_CRASHED, &shipped_snapshot);
    }
    free_shipped_snapshot(&shipped_snapshot);
}

Test(node_install, a_graceful_stop_during_installation_is_recoverable)
{
    struct shipped_snapshot shipped_snapshot;
    struct node_fixture f;
    struct ms_log_state log;
    struct ms_apply_state apply;

    make_shipped_snapshot(40, &shipped_snapshot);
    fixture_init(&f);
    fixture_connect_raftd(&f, &log, &apply);
    advance_to(&f, CRASH_IN_INSTALL, &shipped_snapshot);
    store_node_stop(f.node);
    f.node = NULL;
    fixture_expect_no_memory_files(&f);
    fixture_start(&f, MS_END_STOPPED);
    expect_states(&f, 41, 40, 40);
    replicate_put(&f, 41);
    fixture_fini(&f);
    free_shipped_snapshot(&shipped_snapshot);
}

/*
 * If the old raftd started a snapshot installation, storaged completes it before sending LOG_STATE
 * or APPLY_STATE to the new raftd.
 */
Test(node_install, log_and_state_match_after_raftd_dies_at_any_step)
{
    const struct ms_control_peer_down down = {.role = MS_ROLE_RAFTD};
    struct shipped_snapshot shipped_snapshot;

    make_shipped_snapshot(40, &shipped_snapshot);
    for (int crash_point = 0; crash_point < CRASH_POINTS; crash_point++) {
        bool log_was_reset = crash_point >= CRASH_AFTER_LOG_RESET;
        struct node_fixture f;
        struct ms_log_state log;
        struct ms_apply_state apply;

        fixture_init(&f);
        fixture_connect_raftd(&f, &log, &apply);
        fixture_append(&f, 1);
        if (crash_point == CRASH_AFTER_LOG_RESET) {
            /* raftd dies right after sending LOG_SNAPSHOT, before the log thread has read it. */
            transfer_all(&f, 1, &shipped_snapshot);
            send_log_snapshot(&f, &shipped_snapshot);
        } else {
            advance_to(&f, (enum crash_point)crash_point, &shipped_snapshot);
        }
        store_node_peer_down(f.node, &down);
        expect_states(&f, log_was_reset ? shipped_snapshot.index + 1 : 1,
                      log_was_reset ? shipped_snapshot.index : 1,
                      log_was_reset ? shipped_snapshot.index : 0);
        resume_install(&f, (enum crash_point)crash_point, &shipped_snapshot);
        fixture_fini(&f);
    }
    free_shipped_snapshot(&shipped_snapshot);
}

Test(node_install, a_missing_snapshot_is_rejected)
{
    const struct ms_control_peer_down down = {.role = MS_ROLE_RAFTD};
    struct shipped_snapshot shipped_snapshot = {.index = 100, .term = 4};
    struct node_fixture f;
    struct ms_log_state log;
    struct ms_apply_state apply;

    fixture_init(&f);
    fixture_connect_raftd(&f, &log, &apply);
    send_log_snapshot(&f, &shipped_snapshot);
    for (int i = 0; i < TEST_TIMEOUT_MS / 50 && f.reports == 0; i++) {
        struct pollfd node = {.fd = store_node_fd(f.node), .events = POLLIN};

        (void)poll(&node, 1, 50);
        fixture_run_until_idle(&f);
    }
    cr_assert_eq(f.reports, 1);
    cr_assert_eq(f.reported, MS_LINK_RAFT_LOG);
    store_node_peer_down(f.node, &down);
    expect_states(&f, 1, 0, 0);
    send_apply_snapshot(&f, &shipped_snapshot);
    fixture_run_until_idle(&f);
    cr_assert_eq(f.reports, 2);
    cr_assert_eq(f.reported, MS_LINK_RAFT_APPLY);
    store_node_peer_down(f.node, &down);
    expect_states(&f, 1, 0, 0);
    fixture_fini(&f);
}

Test(node_install, installation_cancels_a_snapshot_in_progress)
{
    struct shipped_snapshot shipped_snapshot;
    struct node_fixture f;
    struct ms_log_state log;
    struct ms_apply_state apply;
    const struct ms_snap_open open = {.session = 3};

    make_shipped_snapshot(40, &shipped_snapshot);
    fixture_init(&f);
    fixture_connect_raftd(&f, &log, &apply);
    replicate_put(&f, 1);
    transfer_all(&f, 1, &shipped_snapshot);
    reset_log_to_snapshot(&f, &shipped_snapshot);
    fixture_send(&f.apply, MS_IPC_SNAP_OPEN, &open);
    send_apply_snapshot(&f, &shipped_snapshot);
    for (int i = 0; i < 2; i++) {
        struct ms_ipc_message message;
        struct pollfd node = {.fd = store_node_fd(f.node), .events = POLLIN};

        fixture_run_until_idle(&f);
        if (ms_link_receive(&f.apply, &message) != MS_OK) {
            (void)poll(&node, 1, 1000);
            i--;
            continue;
        }
        cr_assert(message.type == MS_IPC_SNAP_OPENED || message.type == MS_IPC_APPLY_DONE);
        ms_link_release(&f.apply);
        ms_link_flush(&f.apply);
    }
    replicate_put(&f, 41);
    fixture_fini(&f);
    free_shipped_snapshot(&shipped_snapshot);
}
