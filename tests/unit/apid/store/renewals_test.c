/*
 * Tests that renewals reach the log when their linearizable read gets no response.
 */
#include "apid/store/private.h"

#include "tests/unit/apid/http/http2_fixture.h"

enum {
    LEASES = 1000,
    FIRST_LEASE = 128, /* the first whose ID takes two bytes */
    USER = 9
};

static struct http2_client client;

static void start(void)
{
    fixture_start(TEST_TIMEOUT_MS);
    fixture_status(2, 1);
}

/* Waits for a proposal that renews the lease, and returns its user. Skips all other messages. */
static uint32_t expect_fallback(uint64_t lease)
{
    const struct ms_instant begun = ms_clock_now();
    struct ms_command command = {0};
    struct ms_ipc_message message;

    while (command.kind != MS_COMMAND_LEASE_RENEW || command.lease.lease != lease) {
        cr_assert_lt(ms_clock_elapsed_ms(begun, ms_clock_now()), FIXTURE_TIMEOUT_MS,
                     "lease %ju: %s", (uintmax_t)lease, client.log);
        if (ms_link_receive(&fixture.raftd, &message) == MS_OK) {
            cr_assert(message.type != MS_IPC_PROPOSE ||
                      ms_command_decode(message.payload, message.payload_bytes, &command) == MS_OK);
            ms_link_release(&fixture.raftd);
            ms_link_flush(&fixture.raftd);
        } else if (client.session != NULL) {
            http2_run_once(&client);
        } else {
            fixture_run_once();
        }
    }
    return command.user;
}

static void on_done(void *ctx, const struct store_result *result)
{
    (void)ctx;
    cr_assert_eq(result->status, STORE_READ_TIMEOUT);
}

/* Starts a renewal whose deadline has passed. */
static void renew(struct store_renewal *renewal, uint64_t lease)
{
    *renewal = (struct store_renewal){
        .call = {.done = on_done, .deadline = ms_clock_now()}, .lease = lease, .user = USER};
    store_renew_lease(fixture.apid.store, renewal);
}

Test(renewals, outlive_a_call_that_times_out_or_is_canceled)
{
    struct store_renewal renewal;

    start();
    renew(&renewal, 5);
    cr_assert_eq(expect_fallback(5), USER);
    renew(&renewal, 6);
    store_cancel_renewal(&renewal);
    cr_assert_eq(expect_fallback(6), USER);
    fixture_link_raftd();
    cr_assert_eq(expect_fallback(6), USER);
}

Test(renewals, that_are_canceled_leave_space_for_other_calls)
{
    struct store_renewal renewal;

    start();
    for (uint64_t lease = 1; lease <= STORE_CALLS_MAX; lease++) {
        renew(&renewal, lease);
        store_cancel_renewal(&renewal);
    }
    cr_assert_eq(fixture.apid.store->deadlines.count, STORE_CALLS_MAX / 4);
}

Test(renewals, of_a_whole_stream_are_proposed_before_a_hung_member_ends_it)
{
    static uint8_t body[LEASES][8];

    for (size_t i = 0; i < LEASES; i++) {
        const size_t id = FIRST_LEASE + i;
        const uint8_t message[] = {0, 0, 0, 0, 3, 8, (uint8_t)(id | 0x80), (uint8_t)(id >> 7)};

        memcpy(body[i], message, sizeof(message));
    }
    start();
    ms_status_set(&fixture.status_page->supervisor.is_hung[MS_ROLE_STORAGED], 1);
    while (store_outage(fixture.apid.store) != MS_OUTAGE_HUNG) {
        fixture_run_once();
    }
    http2_client_start(&client, NULL, 0);
    client.content_type = "application/grpc";
    client.timeout = "5M";
    client.run_server = fixture_run_once;
    client.body = (const char *)body;
    client.body_bytes = sizeof(body);
    cr_assert_gt(http2_request(&client, "POST", "/etcdserverpb.Lease/LeaseKeepAlive", true), 0);
    for (size_t i = 0; i < LEASES; i++) {
        (void)expect_fallback(FIRST_LEASE + i);
    }
    http2_expect(&client, "grpc-status=14");
}
