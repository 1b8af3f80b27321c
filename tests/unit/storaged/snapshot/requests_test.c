/*
 * Tests for administrators' snapshot requests, run against a complete storaged node.
 */
#include <signal.h>
#include <sys/resource.h>

#include "storaged/log/wal/prealloc.h"
#include "storaged/snapshot/verify.h"
#include "tests/unit/storaged/node/fixture.h"

#define WAIT_TIMEOUT_MS 20000

static void request_snapshot(struct node_fixture *f, uint64_t request, raft_index min_index)
{
    const struct ms_control_take_snapshot message = {
        .request = request,
        .min_index = min_index,
        .deadline_ns = ms_clock_add_ms(ms_clock_now(), WAIT_TIMEOUT_MS).ns};

    store_node_take_snapshot(f->node, &message);
}

/* Runs the node until the total number of responses reaches the given count. */
static void await_responses(struct node_fixture *f, unsigned responses)
{
    struct ms_instant deadline = ms_clock_add_ms(ms_clock_now(), WAIT_TIMEOUT_MS);

    fixture_run_until_idle(f);
    while (f->taken + f->failed < responses) {
        struct pollfd wait = {.fd = store_node_fd(f->node), .events = POLLIN};

        cr_assert_lt(ms_clock_now().ns, deadline.ns, "timed out waiting for a response");
        (void)poll(&wait, 1, 100);
        fixture_run_until_idle(f);
    }
    cr_assert_eq(f->taken + f->failed, responses);
}

/* Discards the node's messages to raftd or apid, which these tests do not check. */
static void drain(struct ms_link *link)
{
    struct ms_ipc_message message;

    while (ms_link_receive(link, &message) == MS_OK) {
        ms_link_release(link);
    }
    ms_link_flush(link);
}

/* Appends the next log entry durably and applies it. */
static void put(struct node_fixture *f, uint64_t number)
{
    fixture_append(f, number);
    fixture_send_apply(f, f->index, number);
    fixture_run_until_idle(f);
    cr_assert_eq(ms_status_get(&f->page->storaged.applied), f->index);
    drain(&f->apply);
    drain(&f->api);
}

static void connect(struct node_fixture *f)
{
    struct ms_store_opened opened;
    struct ms_apply_state apply;
    struct ms_log_state log;

    fixture_connect_raftd(f, &log, &apply);
    fixture_connect_apid(f, &opened);
}

static int read_fd(void *ctx, uint8_t *dst, size_t len_bytes, size_t *got, struct ms_err *err)
{
    ssize_t done = read(*(const int *)ctx, dst, len_bytes);

    (void)err;
    cr_assert_geq(done, 0);
    *got = (size_t)done;
    return MS_OK;
}

/* Asserts that the file descriptor in the last response refers to a snapshot at the given index. */
static void expect_snapshot(struct node_fixture *f, raft_index index)
{
    struct engine_snapshot_info *info = malloc(sizeof(*info));
    const struct snapshot_input input = {.read = read_fd, .ctx = &f->taken_fd, .name = "test"};
    struct snapshot_reader *reader;
    struct ms_err err;

    cr_assert_eq(f->last_taken.index, index);
    cr_assert_eq(lseek(f->taken_fd, 0, SEEK_END), (off_t)f->last_taken.size_bytes);
    cr_assert_eq(lseek(f->taken_fd, 0, SEEK_SET), 0);
    cr_assert_eq(snapshot_reader_create(&input, &reader, &err), MS_OK);
    cr_assert_eq(snapshot_reader_header(reader, info, &err), MS_OK, "%s", err.text);
    cr_assert_eq(info->meta.applied, index);
    cr_assert_eq(info->meta.applied_term, f->last_taken.term);
    cr_assert_eq(info->meta.revision, f->last_taken.revision);
    cr_assert_str_eq(snapshot_reader_engine_name(reader), "memory");
    snapshot_reader_destroy(reader);
    free(info);
}

Test(snapshot_orders, request_gets_a_current_snapshot)
{
    struct node_fixture f;

    fixture_init(&f);
    connect(&f);
    for (uint64_t i = 1; i <= 7; i++) {
        put(&f, i);
    }
    request_snapshot(&f, 1, 0);
    await_responses(&f, 1);
    cr_assert_eq(f.taken, 1, "%s", f.last_error.text);
    cr_assert_eq(f.last_taken.request, 1);
    expect_snapshot(&f, 7);
    request_snapshot(&f, 2, 3);
    await_responses(&f, 2);
    cr_assert_eq(f.last_taken.request, 2);
    expect_snapshot(&f, 7);
    cr_assert_eq(fixture_metric(&f, MS_METRIC_SNAPSHOTS), 1,
                 "the existing snapshot must be reused");
    put(&f, 8);
    request_snapshot(&f, 3, 0);
    await_responses(&f, 3);
    expect_snapshot(&f, 8);
    fixture_fini(&f);
}

/*
 * If a request arrives while a snapshot is being written, that snapshot might be too old for the
 * request.
 */
Test(snapshot_orders, concurrent_requests_each_get_a_recent_enough_snapshot)
{
    struct node_fixture f;

    fixture_init(&f);
    connect(&f);
    put(&f, 1);
    request_snapshot(&f, 1, 0);
    fixture_run_until_idle(&f); /* This call makes the node start writing the first snapshot. */
    put(&f, 2);
    for (uint64_t request = 2; request <= 5; request++) {
        request_snapshot(&f, request, 0);
    }
    await_responses(&f, 5);
    cr_assert_eq(f.taken, 5);
    expect_snapshot(&f, 2);
    cr_assert_leq(fixture_metric(&f, MS_METRIC_SNAPSHOTS), 2);
    fixture_fini(&f);
}

Test(snapshot_orders, request_waits_for_its_index_until_the_deadline)
{
    const struct ms_control_take_snapshot late = {.request = 2, .min_index = 9, .deadline_ns = 1};
    struct node_fixture f;

    fixture_init(&f);
    connect(&f);
    put(&f, 1);
    request_snapshot(&f, 1, 3);
    fixture_run_until_idle(&f);
    put(&f, 2);
    cr_assert_eq(f.taken + f.failed, 0, "entry 3 is not applied yet");
    store_node_take_snapshot(f.node, &late);
    await_responses(&f, 1);
    cr_assert_eq(f.last_error.status, MS_ETIMEDOUT);
    cr_assert_not_null(strstr(f.last_error.text, "applied index is 2, commit index is 9"), "%s",
                       f.last_error.text);
    put(&f, 3);
    await_responses(&f, 2);
    expect_snapshot(&f, 3);
    fixture_fini(&f);
}

/* Entry 3 is in the log but is not known to be committed. */
Test(snapshot_orders, backup_with_log_suffix_is_a_separate_file)
{
    const struct ms_control_take_snapshot message = {.request = 2, .with_log = 1};
    static struct snapshot_summary summary;
    struct node_fixture f;
    const struct snapshot_input input = {.read = read_fd, .ctx = &f.taken_fd, .name = "test"};
    struct ms_err err;

    fixture_init(&f);
    connect(&f);
    put(&f, 1);
    put(&f, 2);
    request_snapshot(&f, 1, 0);
    await_responses(&f, 1);
    fixture_append(&f, 3);
    store_node_take_snapshot(f.node, &message);
    await_responses(&f, 2);
    cr_assert_eq(f.taken, 2, "%s", f.last_error.text);
    expect_snapshot(&f, 2);
    cr_assert_eq(lseek(f.taken_fd, 0, SEEK_SET), 0);
    cr_assert_eq(
        snapshot_verify(&(struct snapshot_verify_options){.input = &input}, &summary, &err), MS_OK,
        "%s", err.text);
    cr_assert_eq(summary.last_index, 3);
    cr_assert_eq(fixture_metric(&f, MS_METRIC_SNAPSHOTS), 1,
                 "a backup must not count as a regular snapshot");
    fixture_fini(&f);
}

Test(snapshot_orders, request_fails_if_nothing_was_applied)
{
    struct node_fixture f;

    fixture_init(&f);
    request_snapshot(&f, 1, 0);
    await_responses(&f, 1);
    cr_assert_eq(f.last_error.status, MS_EUNAVAILABLE);
    fixture_fini(&f);
}

Test(snapshot_orders, requests_over_the_limit_are_rejected)
{
    struct node_fixture f;

    fixture_init(&f);
    connect(&f);
    put(&f, 1);
    for (uint64_t request = 1; request <= SNAPSHOT_REQUESTS_MAX + 1; request++) {
        request_snapshot(&f, request, 2);
    }
    cr_assert_eq(f.failed, 1);
    cr_assert_eq(f.last_error.status, MS_EFULL);
    put(&f, 2);
    await_responses(&f, SNAPSHOT_REQUESTS_MAX + 1);
    cr_assert_eq(f.taken, SNAPSHOT_REQUESTS_MAX);
    fixture_fini(&f);
}

/*
 * Waits until the WAL has preallocated its spare segments. Call this function before filling the
 * disk. Otherwise preallocation would fail, and the node would try to free space by taking
 * snapshots that the test does not expect.
 */
static void await_spare_segments(const struct node_fixture *f)
{
    const struct ms_instant deadline = ms_clock_add_ms(ms_clock_now(), WAIT_TIMEOUT_MS);
    char name[WAL_NAME_BYTES];
    char path[2 * FIXTURE_PATH_BYTES];

    wal_segment_name(1 + WAL_PREALLOC_READY, name);
    (void)snprintf(path, sizeof(path), "%s/node/wal/%s", f->root, name);
    while (access(path, F_OK) != 0) {
        cr_assert_lt(ms_clock_now().ns, deadline.ns, "no %s", path);
        (void)poll(NULL, 0, 1);
    }
}

/*
 * A pending snapshot request fails if the disk is full. Once space is available, the next request
 * succeeds immediately.
 */
Test(snapshot_orders, full_disk_is_reported)
{
    struct node_fixture f;
    struct rlimit old;
    struct rlimit small;

    cr_assert_neq(signal(SIGXFSZ, SIG_IGN), SIG_ERR);
    fixture_init(&f);
    ms_log_set_level(MS_LOG_ERROR);
    connect(&f);
    put(&f, 1);
    await_spare_segments(&f);
    cr_assert_eq(getrlimit(RLIMIT_FSIZE, &old), 0);
    small = old;
    small.rlim_cur = 20;
    cr_assert_eq(setrlimit(RLIMIT_FSIZE, &small), 0);
    request_snapshot(&f, 1, 0);
    await_responses(&f, 1);
    cr_assert_eq(f.last_error.status, MS_ENOSPC, "%s", f.last_error.text);
    cr_assert_eq(setrlimit(RLIMIT_FSIZE, &old), 0);
    request_snapshot(&f, 2, 0);
    await_responses(&f, 2);
    cr_assert_eq(f.taken, 1);
    expect_snapshot(&f, 1);
    fixture_fini(&f);
}
