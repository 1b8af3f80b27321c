/*
 * Tests the worker runtime.
 */
#include "common/status/metrics_render.h"
#include "tests/unit/common/ipc/worker_fixture.h"

/* ---- starting ------------------------------------------------------------------------------ */

static void check_identity(void)
{
    struct seen seen;
    const struct ms_worker_identity *identity;
    struct ms_raft_status status = {.commit = 3};
    char name[16];
    int signal_number;

    create_worker(&seen);
    identity = ms_worker_identity(seen.worker);
    expect(identity->role == MS_ROLE_RAFTD && identity->instance == 0);
    expect(identity->generation == 8 && identity->incarnation_id == 0x1234);
    expect(identity->previous_end == MS_END_KILLED && identity->data_was_used);
    expect(ms_worker_config(seen.worker)->request_timeout_ms == 1234);
    expect(ms_log_get_level() == MS_LOG_WARN);
    expect(prctl(PR_GET_NAME, name) == 0 && strcmp(name, "raftd") == 0);
    expect(prctl(PR_GET_PDEATHSIG, &signal_number) == 0 && signal_number == SIGKILL);
    expect(raise(SIGTERM) == 0);
    expect(raise(SIGINT) == 0 && raise(SIGPIPE) == 0 && raise(SIGHUP) == 0 && raise(SIGTSTP) == 0);
    ms_status_page_write(ms_worker_status_page(seen.worker), &status, false);
    ms_metrics_set(ms_worker_metrics(seen.worker), MS_METRIC_RAFT_TERM, 2);
    expect(ms_metrics_get(ms_worker_metrics(seen.worker), MS_METRIC_RAFT_TERM) == 2);
    ms_worker_ready(seen.worker);
    run_until_stopped(&seen);
}

Test(worker, startup_sets_name_identity_config_and_pages)
{
    struct worker_fixture f;
    const struct ms_control_hello *hello;

    fork_worker(&f, check_identity);
    hello = await(&f, MS_CONTROL_HELLO);
    cr_assert_eq(hello->protocol, MS_CONTROL_PROTOCOL);
    cr_assert_eq(hello->role, MS_ROLE_RAFTD);
    cr_assert_eq(hello->pid, (uint64_t)f.pid);
    send_welcome(&f);
    send_pages(&f);
    send_plain(&f, MS_CONTROL_GO);
    (void)await(&f, MS_CONTROL_READY);
    send_plain(&f, MS_CONTROL_STOP);
    assert_exits(&f, MS_EXIT_OK);
}

static void check_early(void)
{
    struct seen seen;

    create_worker(&seen);
    expect(seen.links == 0 && seen.listeners == 0);
    ms_worker_dispatch(seen.worker);
    expect(seen.links == 2 && seen.listeners == 1 && seen.peers_down == 1);
    expect(seen.stopped);
    run_until_stopped(&seen);
}

Test(worker, messages_before_go_are_delivered_by_the_first_dispatch)
{
    const struct ms_control_peer_down down = {.role = MS_ROLE_STORAGED, .end = MS_END_KILLED};
    struct worker_fixture f;

    fork_worker(&f, check_early);
    (void)await(&f, MS_CONTROL_HELLO);
    send_link(&f);
    send_welcome(&f);
    send_listener(&f);
    send_pages(&f);
    send_message(&f, MS_CONTROL_PEER_DOWN, &down, NULL);
    send_link(&f);
    send_plain(&f, MS_CONTROL_STOP);
    send_plain(&f, MS_CONTROL_GO);
    assert_exits(&f, MS_EXIT_OK);
}

static void expect_create(int status)
{
    struct ms_worker *worker = NULL;
    struct ms_err err;

    expect(ms_worker_create(MS_ROLE_RAFTD, &worker, &err) == status);
    expect(err.status == status && worker == NULL);
}

static void expect_no_supervisor(void)
{
    expect_create(MS_EPEER);
}

static void expect_violation(void)
{
    expect_create(MS_EPROTO);
}

Test(worker, create_fails_when_the_supervisor_is_gone)
{
    struct worker_fixture f;

    fork_worker(&f, expect_no_supervisor);
    (void)await(&f, MS_CONTROL_HELLO);
    send_welcome(&f);
    (void)shutdown(f.fd, SHUT_RDWR);
    assert_exits(&f, MS_EXIT_OK);
}

Test(worker, create_rejects_early_go)
{
    struct worker_fixture f;

    fork_worker(&f, expect_violation);
    send_welcome(&f);
    send_plain(&f, MS_CONTROL_GO);
    assert_exits(&f, MS_EXIT_OK);
}

Test(worker, create_rejects_a_wrong_or_second_welcome)
{
    struct ms_control_welcome welcome = {.protocol = MS_CONTROL_PROTOCOL + 1,
                                         .role = MS_ROLE_RAFTD,
                                         .incarnation_id = 1,
                                         .data_id = 2};
    struct worker_fixture f;

    fork_worker(&f, expect_violation);
    send_message(&f, MS_CONTROL_WELCOME, &welcome, NULL);
    assert_exits(&f, MS_EXIT_OK);

    welcome.protocol = MS_CONTROL_PROTOCOL;
    welcome.role = MS_ROLE_APID;
    fork_worker(&f, expect_violation);
    send_message(&f, MS_CONTROL_WELCOME, &welcome, NULL);
    assert_exits(&f, MS_EXIT_OK);

    welcome.role = MS_ROLE_RAFTD;
    welcome.data_id = 0;
    fork_worker(&f, expect_violation);
    send_message(&f, MS_CONTROL_WELCOME, &welcome, NULL);
    assert_exits(&f, MS_EXIT_OK);

    fork_worker(&f, expect_violation);
    send_welcome(&f);
    send_welcome(&f);
    assert_exits(&f, MS_EXIT_OK);
}

Test(worker, create_fails_when_the_startup_queue_overflows)
{
    const struct ms_control_peer_down down = {.role = MS_ROLE_STORAGED, .end = MS_END_KILLED};
    struct worker_fixture f;
    int rc = MS_OK;

    fork_worker(&f, expect_violation);
    /* Keep sending until the worker exits. */
    while (rc == MS_OK || rc == MS_EAGAIN) {
        rc = ms_control_send(f.fd, MS_CONTROL_PEER_DOWN, &down, NULL, NULL);
    }
    cr_assert_eq(rc, MS_EPEER);
    assert_exits(&f, MS_EXIT_OK);
}

/* ---- serving ------------------------------------------------------------------------------- */

Test(worker, responds_to_every_ping)
{
    struct worker_fixture f;

    fork_worker(&f, basic_worker);
    send_start(&f);
    (void)await(&f, MS_CONTROL_READY);
    for (uint64_t seq = 1; seq <= 3; seq++) {
        const struct ms_control_ping ping = {.seq = seq};
        const struct ms_control_ping *pong;

        send_message(&f, MS_CONTROL_PING, &ping, NULL);
        pong = await(&f, MS_CONTROL_PONG);
        cr_assert_eq(pong->seq, seq);
    }
    send_plain(&f, MS_CONTROL_STOP);
    assert_exits(&f, MS_EXIT_OK);
}

static void check_requests(void)
{
    struct seen seen;

    create_worker(&seen);
    ms_worker_ready(seen.worker);
    run_until_stopped(&seen);
    expect(seen.links == 2 && seen.listeners == 1 && seen.peers_down == 1 && seen.reloads == 2);
    expect(ms_log_get_level() == MS_LOG_DEBUG);
}

Test(worker, every_request_reaches_its_handler)
{
    struct ms_control_reload reload = {
        .number = 1, .config = {.request_timeout_ms = 4321, .log_level = MS_LOG_ERROR}};
    const struct ms_control_peer_down down = {.role = MS_ROLE_STORAGED, .end = MS_END_KILLED};
    const struct ms_control_log_level level = {.level = MS_LOG_DEBUG};
    const struct ms_control_reloaded *reloaded;
    struct worker_fixture f;

    fork_worker(&f, check_requests);
    send_start(&f);
    (void)await(&f, MS_CONTROL_READY);
    send_link(&f);
    send_listener(&f);
    send_message(&f, MS_CONTROL_PEER_DOWN, &down, NULL);
    send_link(&f);
    send_message(&f, MS_CONTROL_RELOAD, &reload, NULL);
    reloaded = await(&f, MS_CONTROL_RELOADED);
    cr_assert(reloaded->number == 1 && reloaded->rejected == 0);
    reload.number = 2;
    send_message(&f, MS_CONTROL_RELOAD, &reload, NULL);
    reloaded = await(&f, MS_CONTROL_RELOADED);
    cr_assert(reloaded->number == 2 && reloaded->rejected == 1);
    cr_assert_str_eq(reloaded->text, "of no use");
    send_message(&f, MS_CONTROL_LOG_LEVEL, &level, NULL);
    send_plain(&f, MS_CONTROL_DRAIN);
    (void)await(&f, MS_CONTROL_DRAINED);
    send_plain(&f, MS_CONTROL_STOP);
    assert_exits(&f, MS_EXIT_OK);
}

Test(worker, snapshot_is_returned_as_a_descriptor)
{
    const struct ms_read_index index_request = {.request = 3, .deadline_ns = 77};
    const struct ms_control_take_snapshot snapshot_request = {.request = 4, .min_index = 5};
    const struct ms_control_snapshot_failed *failed;
    const struct ms_read_ready *ready;
    struct ms_control_message message;
    struct worker_fixture f;
    char word[8] = "";

    fork_worker(&f, basic_worker);
    send_start(&f);
    (void)await(&f, MS_CONTROL_READY);
    send_message(&f, MS_CONTROL_READ_INDEX, &index_request, NULL);
    ready = await(&f, MS_CONTROL_READ_READY);
    cr_assert(ready->request == 3 && ready->index == 12);
    send_message(&f, MS_CONTROL_TAKE_SNAPSHOT, &snapshot_request, NULL);
    await_message(&f, &message);
    cr_assert_eq(message.type, MS_CONTROL_SNAPSHOT_TAKEN);
    cr_assert_eq(((const struct ms_control_snapshot_taken *)(const void *)message.payload)->request,
                 4);
    cr_assert_eq(read(message.fds[0], word, sizeof(word)), 4);
    cr_assert_str_eq(word, "snap");
    (void)close(message.fds[0]);
    failed = await(&f, MS_CONTROL_SNAPSHOT_FAILED);
    cr_assert(failed->request == 5 && failed->status == MS_ENOSPC);
    cr_assert_str_eq(failed->text, "no space");
    send_plain(&f, MS_CONTROL_STOP);
    assert_exits(&f, MS_EXIT_OK);
}

static void check_without_handlers(void)
{
    const struct ms_worker_handlers few = {.on_stop = on_stop};
    struct seen seen;
    int first_free;

    create_worker(&seen);
    ms_worker_set_handlers(seen.worker, &few, &seen);
    first_free = dup(STDERR_FILENO);
    (void)close(first_free);
    ms_worker_ready(seen.worker);
    ms_worker_dispatch(seen.worker);
    while (!seen.stopped) {
        wait_readable(ms_worker_fd(seen.worker));
        ms_worker_dispatch(seen.worker);
    }
    /* Check that every received descriptor was closed unless a handler took ownership of it. */
    expect(dup(STDERR_FILENO) == first_free);
}

Test(worker, unhandled_descriptors_are_closed)
{
    struct worker_fixture f;

    fork_worker(&f, check_without_handlers);
    send_start(&f);
    (void)await(&f, MS_CONTROL_READY);
    send_link(&f);
    send_listener(&f);
    send_plain(&f, MS_CONTROL_STOP);
    assert_exits(&f, MS_EXIT_OK);
}

static void report_and_run(void)
{
    const struct ms_link_info peer = {.peer_role = MS_ROLE_APID, .peer_instance = 2};
    struct seen seen;
    char text[1000];

    memset(text, 'x', sizeof(text) - 1);
    text[sizeof(text) - 1] = '\0';
    create_worker(&seen);
    ms_worker_report_peer(seen.worker, &peer, text);
    run_until_stopped(&seen);
}

Test(worker, corrupt_peer_is_reported)
{
    const struct ms_control_peer_corrupt *report;
    struct worker_fixture f;

    fork_worker(&f, report_and_run);
    send_start(&f);
    report = await(&f, MS_CONTROL_PEER_CORRUPT);
    cr_assert_eq(report->role, MS_ROLE_APID);
    cr_assert_eq(report->instance, 2);
    cr_assert_eq(strlen(report->text), sizeof(report->text) - 1);
    send_plain(&f, MS_CONTROL_STOP);
    assert_exits(&f, MS_EXIT_OK);
}

/* ---- exiting ------------------------------------------------------------------------------ */

Test(worker, exits_when_the_channel_closes)
{
    struct worker_fixture f;

    fork_worker(&f, basic_worker);
    send_start(&f);
    (void)await(&f, MS_CONTROL_READY);
    (void)shutdown(f.fd, SHUT_RDWR);
    assert_exits(&f, MS_EXIT_ORPHANED);
}

Test(worker, exits_on_protocol_violation)
{
    const struct ms_control_log_level level = {.level = 99};
    struct worker_fixture f;

    fork_worker(&f, basic_worker);
    send_start(&f);
    (void)await(&f, MS_CONTROL_READY);
    send_plain(&f, MS_CONTROL_GO);
    assert_exits(&f, MS_EXIT_INTERNAL);

    fork_worker(&f, basic_worker);
    send_start(&f);
    (void)await(&f, MS_CONTROL_READY);
    send_message(&f, MS_CONTROL_LOG_LEVEL, &level, NULL);
    assert_exits(&f, MS_EXIT_INTERNAL);

    fork_worker(&f, basic_worker);
    send_start(&f);
    (void)await(&f, MS_CONTROL_READY);
    cr_assert_eq(send(f.fd, "garbage", 7, 0), 7);
    assert_exits(&f, MS_EXIT_INTERNAL);
}

/*
 * Killing the supervisor must kill its worker, even if the worker is suspended. The test detects
 * this through a pipe whose write end stays open while either process is alive.
 */
Test(worker, worker_dies_with_its_supervisor)
{
    struct pollfd wait = {.events = POLLIN};
    int ends[2];
    pid_t supervisor;
    char byte;

    cr_assert_eq(pipe(ends), 0);
    supervisor = fork();
    cr_assert_geq(supervisor, 0);
    if (supervisor == 0) {
        struct worker_fixture f;

        (void)close(ends[0]);
        fork_worker(&f, basic_worker);
        send_start(&f);
        (void)await(&f, MS_CONTROL_READY);
        expect(kill(f.pid, SIGSTOP) == 0);
        expect(write(ends[1], "r", 1) == 1);
        (void)pause();
        _exit(EXIT_WRONG);
    }
    (void)close(ends[1]);
    wait.fd = ends[0];
    cr_assert_eq(poll(&wait, 1, TIMEOUT_MS), 1);
    cr_assert_eq(read(ends[0], &byte, 1), 1, "the supervisor must come up");
    cr_assert_eq(kill(supervisor, SIGKILL), 0);
    cr_assert_eq(waitpid(supervisor, NULL, 0), supervisor);
    cr_assert_eq(poll(&wait, 1, TIMEOUT_MS), 1, "the worker outlived its supervisor");
    cr_assert_eq(read(ends[0], &byte, 1), 0);
    (void)close(ends[0]);
}
