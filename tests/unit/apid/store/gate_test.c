/*
 * Tests the gate's decision in every combination of conditions, and that apid asks for it.
 * tests/ctl/gate_test.py tests every request on real nodes.
 */
#include "apid/store/gate.h"

#include "tests/unit/apid/api_fixture.h"

#define GET(path)  "GET " path " HTTP/1.1\r\nHost: x\r\n\r\n"
#define POST(path) "POST /v3/" path " HTTP/1.1\r\nHost: x\r\nContent-Length: 2\r\n\r\n{}"
#define STATUS     POST("maintenance/status")

/* Checks that a call is served if and only if none of the conditions in `obstacles` holds. */
static void expect_obstacles(uint32_t call, uint32_t obstacles)
{
    for (uint32_t state = 0; state < GATE_BIT(GATE_CONDITION_COUNT); state++) {
        if (gate_serves(gate_decide(state, call)) != ((state & obstacles) == 0)) {
            cr_assert_fail("wrong decision on the call %#x in the state %#x", call, state);
        }
    }
}

Test(gate, no_combination_of_conditions_has_an_effect_of_its_own)
{
    const uint32_t no_users = GATE_BIT(GATE_JOINING) | GATE_BIT(GATE_USERS_LOST);
    const uint32_t no_data =
        no_users | GATE_BIT(GATE_REPAIRING) | GATE_BIT(GATE_QUARANTINED) | GATE_BIT(GATE_REMOVED);

    expect_obstacles(GATE_PROBE, 0);
    expect_obstacles(GATE_DIAGNOSIS, no_users);
    expect_obstacles(GATE_HEALTH, no_data | GATE_BIT(GATE_STALLED) | GATE_BIT(GATE_SUPERSEDED));
    expect_obstacles(GATE_LOCAL, no_data | GATE_BIT(GATE_CATCHING_UP));
    expect_obstacles(GATE_QUORUM, no_data | GATE_BIT(GATE_NEW_LEARNER) | GATE_BIT(GATE_REPLACED));
    expect_obstacles(GATE_STREAM, ~(GATE_BIT(GATE_OPEN) | GATE_BIT(GATE_NO_LEADER) |
                                    GATE_BIT(GATE_CATCHING_UP) | GATE_BIT(GATE_OLD_USERS) |
                                    GATE_BIT(GATE_LEFT_BEHIND) | GATE_BIT(GATE_REPLACED)));
    expect_obstacles(GATE_WHOLE, GATE_BIT(GATE_SEEDING));
    expect_obstacles(GATE_KEYS, GATE_BIT(GATE_SUPERSEDED) | GATE_BIT(GATE_OLD_USERS));
}

Test(gate, a_running_member_with_intact_data_diverts_nobody)
{
    const uint32_t state = GATE_BIT(GATE_NO_LEADER) | GATE_BIT(GATE_LAGGING) |
                           GATE_BIT(GATE_STALLED) | GATE_BIT(GATE_SEEDING) |
                           GATE_BIT(GATE_SUPERSEDED);

    cr_assert_not(gate_diverts(state));
}

Test(gate, a_starting_member_diverts_clients_unless_it_is_a_replica_that_serves_alone)
{
    const uint32_t alone = GATE_BIT(GATE_STARTED) | GATE_BIT(GATE_NO_LEADER);
    const uint32_t replica = alone | GATE_BIT(GATE_NEW_LEARNER);

    cr_assert(gate_diverts(alone));
    cr_assert_not(gate_diverts(replica));
    cr_assert(gate_diverts(replica | GATE_BIT(GATE_OLD_USERS)));
    cr_assert(gate_diverts(replica | GATE_BIT(GATE_JOINING)));
    cr_assert(gate_diverts(replica & ~GATE_BIT(GATE_NO_LEADER)));
}

/* Starts a member that has a leader but has not caught up, and returns a connection to it. */
static int start(bool has_joined, struct ms_store_space space)
{
    const struct ms_raft_status status = {.self = 1, .leader = 2, .has_joined = has_joined};
    const struct ms_store_opened opened = {.epoch = 1};

    fixture.storage = MS_STORAGE_ROCKSDB;
    fixture_start(FIXTURE_TIMEOUT_MS);
    fixture.apid.store->has_caught_up = false;
    fixture.apid.store->has_auth = false;
    ms_status_page_write(fixture.status_page, &status, true);
    fixture_send_ipc(&fixture.storaged, MS_IPC_STORE_SPACE, &space, sizeof(space), NULL, 0);
    fixture_send_ipc(&fixture.storaged, MS_IPC_STORE_OPENED, &opened, sizeof(opened), NULL, 0);
    fixture_run_once();
    return fixture_connect(fixture.port);
}

/* Checks that a request makes apid ask for a read index before it does anything else. */
static void expect_wait(int fd, const char *request)
{
    const struct ms_instant begin = ms_clock_now();
    const struct store *store = fixture.apid.store;
    char byte;

    fixture_send(fd, request);
    while (store->deadlines.count == 0) {
        cr_assert_lt(ms_clock_elapsed_ms(begin, ms_clock_now()), FIXTURE_TIMEOUT_MS);
        cr_assert_eq(recv(fd, &byte, 1, MSG_DONTWAIT), -1, "the request did not wait");
        fixture_run_once();
    }
    cr_assert_not(ms_queue_is_empty(&store->barrier.for_index_response));
    (void)close(fd);
}

Test(gate, a_joining_member_does_not_report_its_status)
{
    expect_wait(start(false, (struct ms_store_space){0}), STATUS);
}

Test(gate, a_restarted_member_reports_its_status_but_starts_no_watch)
{
    const int fd = start(true, (struct ms_store_space){0});

    fixture_expect_start(fixture_request(fd, STATUS), "HTTP/1.1 200");
    expect_wait(fd, GET("/a?watch=true"));
}

Test(gate, local_reads_wait_as_soon_as_a_restarted_member_finds_a_leader)
{
    const int fd = start(true, (struct ms_store_space){0});

    fixture.apid.store->detected = MS_OUTAGE_NO_LEADER;
    fixture.apid.store->outage_check_at.ns = UINT64_MAX;
    expect_wait(fd, GET("/a?consistency=serializable"));
}

Test(gate, a_member_has_not_caught_up_until_its_users_arrive)
{
    const int fd = start(false, (struct ms_store_space){0});

    ms_status_set(&fixture.status_page->raftd.first_read_index, 5);
    ms_status_set(&fixture.status_page->storaged.is_auth_enabled, 1);
    ms_status_set(&fixture.status_page->storaged.applied, 5);
    expect_wait(fd, STATUS);
}

Test(gate, lost_users_do_not_disable_authentication)
{
    const int fd =
        start(true, (struct ms_store_space){.halt = MS_OUTAGE_CORRUPT, .withholds_auth = 1});

    fixture_expect_start(fixture_request(fd, STATUS), "HTTP/1.1 503");
    (void)close(fd);
}

Test(gate, a_quarantined_member_that_has_its_users_reports_its_status)
{
    const int fd = start(true, (struct ms_store_space){.halt = MS_OUTAGE_CORRUPT});

    fixture_expect_start(fixture_request(fd, STATUS), "HTTP/1.1 200");
    (void)close(fd);
}
