/*
 * Tests proposals that are lost, resent, rejected, or delayed because the IPC ring to raftd is
 * full.
 */
#include "apid/store/private.h"

#include "tests/unit/apid/api_fixture.h"

Test(proposals, pending_proposal_is_resent_with_the_same_id)
{
    struct ms_command command;
    struct ms_op_id first;
    struct ms_op_id again;
    int fd;

    fixture_start(TEST_TIMEOUT_MS);
    fd = fixture_connect(fixture.port);
    fixture_start_put(fd, "/a", "v");
    first = fixture_expect_proposal("/a", &command);
    fixture_link_raftd();
    again = fixture_expect_proposal("/a", &command);
    cr_assert_eq(again.seq, first.seq);
    fixture_link_storaged();
    again = fixture_expect_proposal("/a", &command);
    cr_assert_eq(again.seq, first.seq);
    cr_assert_eq(ms_metrics_get(fixture.apid.rest.metrics, MS_METRIC_API_RESENT), 2);
    fixture_apply(again, MS_RESULT_OK, 2);
    fixture_expect_start(fixture_receive(fd, false), "HTTP/1.1 204");
    /* A resent copy of the proposal produces a second result. */
    fixture_apply(again, MS_RESULT_OK, 2);
    fixture_run_once();
    (void)close(fd);
}

/*
 * A proposal is resent after raftd dies, and the second copy is rejected. The first copy might
 * still be in the Raft log, so apid must keep waiting instead of reporting the rejection.
 */
Test(proposals, rejection_of_a_second_copy_does_not_fail_the_call)
{
    struct ms_command command;
    const char *response;
    int fd;

    fixture_start(TEST_TIMEOUT_MS);
    fd = fixture_connect(fixture.port);
    fixture_start_put(fd, "/a", "v");
    (void)fixture_expect_proposal("/a", &command);
    fixture_link_raftd();
    fixture_reject(fixture_expect_proposal("/a", &command), MS_REJECTED_NO_LEADER);
    fixture_run_once();
    cr_assert_eq(fixture.apid.store->deadlines.count, 1);
    store_pump(fixture.apid.store, ms_clock_add_ms(ms_clock_now(), TEST_TIMEOUT_MS));
    response = fixture_receive(fd, false);
    fixture_expect_start(response, "HTTP/1.1 504");
    fixture_expect_part(response, "unknown");
    (void)close(fd);
}

static void lose_proposals(void)
{
    static const struct ms_proposals_lost lost = {.term = 3};

    cr_assert_eq(ms_link_send(&fixture.raftd, MS_IPC_PROPOSALS_LOST, &lost), MS_OK);
    ms_link_flush(&fixture.raftd);
}

Test(proposals, result_may_arrive_after_a_second_copy_is_rejected)
{
    struct ms_command command;
    struct ms_op_id id;
    int fd;

    fixture_start(TEST_TIMEOUT_MS);
    fd = fixture_connect(fixture.port);
    fixture_start_put(fd, "/a", "v");
    (void)fixture_expect_proposal("/a", &command);
    fixture_link_raftd();
    id = fixture_expect_proposal("/a", &command);
    fixture_reject(id, MS_REJECTED_NO_LEADER);
    /* Simulate that a leader is known again, which makes apid resend the proposal. */
    lose_proposals();
    (void)fixture_expect_proposal("/a", &command);
    fixture_apply(id, MS_RESULT_OK, 5);
    fixture_expect_start(fixture_receive(fd, false), "HTTP/1.1 204");
    (void)close(fd);
}

/*
 * A proposal is resent, and the second copy is rejected because the node was removed. The first
 * copy might have been applied, but a removed node can never find out. The request therefore fails
 * at once with 504 (unknown outcome).
 */
Test(proposals, removal_of_the_node_fails_the_call_immediately)
{
    struct ms_command command;
    const char *response;
    int fd;

    fixture_start(TEST_TIMEOUT_MS);
    fd = fixture_connect(fixture.port);
    fixture_start_put(fd, "/a", "v");
    (void)fixture_expect_proposal("/a", &command);
    lose_proposals();
    fixture_reject(fixture_expect_proposal("/a", &command), MS_REJECTED_REMOVED);
    response = fixture_receive(fd, false);
    fixture_expect_start(response, "HTTP/1.1 504");
    fixture_expect_part(response, "removed");
    (void)close(fd);
}

Test(proposals, retry_later_rejection_cancels_only_that_copy)
{
    struct ms_command command;
    int fd;

    fixture_start(TEST_TIMEOUT_MS);
    fd = fixture_connect(fixture.port);
    fixture_start_put(fd, "/a", "v");
    fixture_reject(fixture_expect_proposal("/a", &command), MS_REJECTED_RETRY_LATER);
    lose_proposals();
    fixture_reject(fixture_expect_proposal("/a", &command), MS_REJECTED_NO_SPACE);
    fixture_expect_start(fixture_receive(fd, false), "HTTP/1.1 507");
    (void)close(fd);
}

Test(proposals, call_fails_when_all_copies_are_rejected)
{
    struct ms_command command;
    struct ms_op_id id;
    int fd;

    fixture_start(TEST_TIMEOUT_MS);
    fd = fixture_connect(fixture.port);
    fixture_start_put(fd, "/a", "v");
    (void)fixture_expect_proposal("/a", &command);
    lose_proposals();
    id = fixture_expect_proposal("/a", &command);
    fixture_reject(id, MS_REJECTED_NO_LEADER);
    fixture_reject(id, MS_REJECTED_NO_LEADER);
    fixture_expect_start(fixture_receive(fd, false), "HTTP/1.1 503");
    fixture_reject(id, MS_REJECTED_NO_LEADER);
    fixture_run_once();
    (void)close(fd);
}

Test(proposals, lost_proposals_are_proposed_again)
{
    struct ms_command command;
    struct ms_op_id first;
    struct ms_op_id again;
    int fds[2];

    fixture_start(TEST_TIMEOUT_MS);
    fds[0] = fixture_connect(fixture.port);
    fds[1] = fixture_connect(fixture.port);
    fixture_start_put(fds[0], "/a", "v");
    first = fixture_expect_proposal("/a", &command);
    fixture_start_put(fds[1], "/b", "v");
    fixture_apply(fixture_expect_proposal("/b", &command), MS_RESULT_OK, 2);
    fixture_expect_start(fixture_receive(fds[1], false), "HTTP/1.1 204");
    lose_proposals();
    again = fixture_expect_proposal("/a", &command);
    cr_assert_eq(again.seq, first.seq);
    fixture_apply(again, MS_RESULT_OK, 3);
    fixture_expect_start(fixture_receive(fds[0], false), "HTTP/1.1 204");
    (void)close(fds[0]);
    (void)close(fds[1]);
}

/* Runs the event loop for duration_ms and returns the number of proposals that raftd received. */
static unsigned count_proposals(uint64_t duration_ms)
{
    struct ms_instant start = ms_clock_now();
    struct ms_ipc_message message;
    unsigned count = 0;

    while (ms_clock_elapsed_ms(start, ms_clock_now()) < duration_ms) {
        fixture_run_once();
        while (ms_link_receive(&fixture.raftd, &message) == MS_OK) {
            count += message.type == MS_IPC_PROPOSE;
            ms_link_release(&fixture.raftd);
        }
    }
    return count;
}

/*
 * A follower forwards proposals to the leader and cannot detect their loss, so it resends them
 * after an election timeout.
 */
Test(proposals, follower_resends_after_an_election_timeout)
{
    struct ms_command command;
    struct ms_instant start;
    int fd;

    fixture_start(TEST_TIMEOUT_MS);
    fixture.apid.store->options.election_timeout_ms = 100;
    fixture_status_of(MS_RAFT_FOLLOWER, 2, 1);
    fd = fixture_connect(fixture.port);
    start = ms_clock_now();
    fixture_start_put(fd, "/a", "v");
    for (uint64_t resent = 0; resent < 4; resent++) {
        (void)fixture_expect_proposal("/a", &command);
        cr_assert_geq(ms_clock_elapsed_ms(start, ms_clock_now()), resent * 100, "resent too early");
    }
    cr_assert_leq(store_next_due_ms(fixture.apid.store, ms_clock_now()), 100);
    (void)close(fd);
}

Test(proposals, nothing_is_repeated_while_the_link_to_the_leader_is_saturated)
{
    struct ms_command command;
    int fd;

    fixture_start(TEST_TIMEOUT_MS);
    ms_status_set(&fixture.status_page->raftd.is_leader_link_saturated, 1);
    fixture.apid.store->options.election_timeout_ms = 50;
    fixture_status_of(MS_RAFT_FOLLOWER, 2, 1);
    fd = fixture_connect(fixture.port);
    fixture_start_put(fd, "/a", "v");
    (void)fixture_expect_proposal("/a", &command);
    cr_assert_eq(count_proposals(200), 0);
    ms_status_set(&fixture.status_page->raftd.is_leader_link_saturated, 0);
    (void)fixture_expect_proposal("/a", &command);
    (void)close(fd);
}

Test(proposals, nothing_is_repeated_on_the_leader_or_without_one)
{
    struct ms_command command;
    int fd;

    fixture_start(TEST_TIMEOUT_MS);
    fixture.apid.store->options.election_timeout_ms = 50;
    fixture_status_of(MS_RAFT_LEADER, 1, 1);
    fd = fixture_connect(fixture.port);
    fixture_start_put(fd, "/a", "v");
    (void)fixture_expect_proposal("/a", &command);
    cr_assert_eq(count_proposals(200), 0);
    fixture_status_of(MS_RAFT_CANDIDATE, 0, 1);
    cr_assert_eq(count_proposals(200), 0);
    cr_assert_eq(ms_metrics_get(fixture.apid.rest.metrics, MS_METRIC_API_RESENT), 0);
    (void)close(fd);
}

Test(proposals, timeout_reports_an_unknown_outcome)
{
    struct ms_command command;
    struct ms_propose propose;
    const char *response;
    int fd;

    fixture_start(50);
    fd = fixture_connect(fixture.port);
    fixture_start_put(fd, "/a", "v");
    /* fixture_expect_proposal() would fail if the short deadline had already passed. */
    memcpy(&propose, fixture_message(&fixture.raftd, MS_IPC_PROPOSE).body, sizeof(propose));
    ms_link_release(&fixture.raftd);
    response = fixture_receive(fd, false);
    fixture_expect_start(response, "HTTP/1.1 504 Gateway Timeout\r\n");
    fixture_expect_part(response, "the outcome is unknown");
    /* This result arrives after the client's request has already timed out. */
    fixture_apply(propose.id, MS_RESULT_OK, 2);
    fixture_run_once();
    fixture.apid.rest.timeout_ms = FIXTURE_TIMEOUT_MS;
    fixture_start_put(fd, "/b", "v");
    (void)fixture_expect_proposal("/b", &command);
    cr_assert_eq(command.ack_seq, 2, "a timed-out proposal must advance the ack watermark");
    (void)close(fd);
}

Test(proposals, full_ring_keeps_everything_in_order)
{
    enum {
        CLIENTS = 60
    };
    struct ms_command command;
    char value[513];
    char key[16];
    int fds[CLIENTS];

    fixture_start(TEST_TIMEOUT_MS);
    memset(value, 'v', 512);
    value[512] = '\0';
    for (int i = 0; i < CLIENTS; i++) {
        fds[i] = fixture_connect(fixture.port);
        (void)snprintf(key, sizeof(key), "/k%d", i);
        fixture_start_put(fds[i], key, value);
        fixture_wait_for((size_t)i + 1);
    }
    cr_assert_not_null(inflight_next_unsent(&fixture.apid.store->proposals),
                       "the ring must be too small for all proposals");
    for (int i = 0; i < CLIENTS; i++) {
        struct ms_op_id id;

        (void)snprintf(key, sizeof(key), "/k%d", i);
        id = fixture_expect_proposal(key, &command);
        cr_assert_eq(id.seq, (uint64_t)i + 1);
        fixture_apply(id, MS_RESULT_OK, id.seq + 1);
        fixture_expect_start(fixture_receive(fds[i], false), "HTTP/1.1 204");
    }
    for (int i = 0; i < CLIENTS; i++) {
        (void)close(fds[i]);
    }
}

Test(proposals, the_memory_limit_does_not_prefer_small_writes)
{
    struct ms_command command;
    int large;
    int small;

    fixture_start(TEST_TIMEOUT_MS);
    fixture.apid.store->options.calls_bytes_max = 4;
    large = fixture_connect(fixture.port);
    small = fixture_connect(fixture.port);
    fixture_start_put(large, "/a", "more than the free memory");
    (void)fixture_expect_proposal("/a", &command);
    fixture_start_put(small, "/b", "v");
    fixture_expect_start(fixture_receive(small, false), "HTTP/1.1 503");
    (void)close(large);
    (void)close(small);
}
