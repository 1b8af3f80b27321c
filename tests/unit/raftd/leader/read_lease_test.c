/*
 * Tests the duration and revocation of the leader lease.
 */
#include "raftd/leader/read_lease.h"

#include <criterion/criterion.h>

#define REQUESTER_ID 9
#define MS           UINT64_C(1000000)
#define TICK_MS      100
#define TICKS        10
/*
 * Expected lease duration: the time for which followers promise not to vote, reduced to allow for
 * clock drift.
 */
#define LENGTH_NS (899 * MS / 10 * 9)

static const struct raft_basic_status leading = {
    .state = RAFT_STATE_LEADER, .lead = 1, .term = 4, .term_committed = true};

/* Records a request to renew the leader lease, as if the request had been sent at time at_ms. */
static void simulate_request(struct read_lease *lease, uint64_t at_ms)
{
    lease->last_seq++;
    lease->requests[lease->last_seq % READ_LEASE_REQUESTS_MAX] =
        (struct read_lease_request){.sent_at.ns = at_ms * MS, .guarantee_ms = lease->guarantee_ms};
}

static void deliver_result(struct read_lease *lease, uint64_t seq)
{
    const struct raft_read_state state = {.id = {.client_id = REQUESTER_ID, .seq = seq}};

    cr_assert(read_lease_handle_read_state(lease, &state));
}

static void start(struct read_lease *lease)
{
    read_lease_init(lease, REQUESTER_ID, TICK_MS, TICKS);
    read_lease_update(lease, &leading);
}

Test(read_lease, starts_when_request_is_sent)
{
    struct read_lease lease;

    start(&lease);
    cr_assert_eq(lease.end.ns, 0);
    simulate_request(&lease, 1000);
    cr_assert_eq(lease.end.ns, 0);
    deliver_result(&lease, 1);
    cr_assert_eq(lease.end.ns, 1000 * MS + LENGTH_NS);
}

Test(read_lease, late_response_does_not_shorten_lease)
{
    struct read_lease lease;

    start(&lease);
    simulate_request(&lease, 1000);
    simulate_request(&lease, 1100);
    deliver_result(&lease, 2);
    deliver_result(&lease, 1);
    cr_assert_eq(lease.end.ns, 1100 * MS + LENGTH_NS);
}

Test(read_lease, ignores_results_of_other_requesters)
{
    const struct raft_read_state state = {.id = {.client_id = REQUESTER_ID + 1, .seq = 1}};
    struct read_lease lease;

    start(&lease);
    simulate_request(&lease, 1000);
    cr_assert_not(read_lease_handle_read_state(&lease, &state));
    cr_assert_eq(lease.end.ns, 0);
}

Test(read_lease, ends_with_leadership_and_ignores_older_responses)
{
    struct raft_basic_status basic = leading;
    struct read_lease lease;

    start(&lease);
    simulate_request(&lease, 1000);
    deliver_result(&lease, 1);
    simulate_request(&lease, 1100);
    basic.state = RAFT_STATE_FOLLOWER;
    read_lease_update(&lease, &basic);
    cr_assert_eq(lease.end.ns, 0);
    basic = leading;
    basic.term = 5;
    read_lease_update(&lease, &basic);
    deliver_result(&lease, 2);
    cr_assert_eq(lease.end.ns, 0);
    simulate_request(&lease, 1200);
    deliver_result(&lease, 3);
    cr_assert_eq(lease.end.ns, 1200 * MS + LENGTH_NS);
}

/*
 * A leadership transfer revokes the leader's lease for the rest of the term. The transfer target
 * has been told to campaign, and might do so even after the leader abandons the transfer.
 */
Test(read_lease, transfer_revokes_lease_for_rest_of_term)
{
    struct raft_basic_status basic = leading;
    struct read_lease lease;

    start(&lease);
    simulate_request(&lease, 1000);
    deliver_result(&lease, 1);
    basic.lead_transferee = 2;
    read_lease_update(&lease, &basic);
    cr_assert_eq(lease.end.ns, 0);
    read_lease_update(&lease, &leading);
    cr_assert_eq(read_lease_renew(&lease, NULL, &leading, (struct ms_instant){0}), 0,
                 "no renewal request may be sent");
    simulate_request(&lease, 1200);
    deliver_result(&lease, 2);
    read_lease_update(&lease, &leading);
    cr_assert_eq(lease.end.ns, 0);
}

Test(read_lease, is_not_renewed_when_node_cannot_hold_it)
{
    struct raft_basic_status basic = leading;
    struct read_lease lease;

    start(&lease);
    basic.term_committed = false;
    cr_assert_eq(read_lease_renew(&lease, NULL, &basic, (struct ms_instant){0}), 0);
    basic = leading;
    basic.sole_voter = true;
    cr_assert_eq(read_lease_renew(&lease, NULL, &basic, (struct ms_instant){0}), 0);
    basic = leading;
    basic.state = RAFT_STATE_FOLLOWER;
    cr_assert_eq(read_lease_renew(&lease, NULL, &basic, (struct ms_instant){0}), 0);
    cr_assert_eq(lease.last_seq, 0);
}

Test(read_lease, ignores_response_to_evicted_request)
{
    struct read_lease lease;

    start(&lease);
    for (unsigned i = 0; i <= READ_LEASE_REQUESTS_MAX; i++) {
        simulate_request(&lease, 1000 + i);
    }
    deliver_result(&lease, 1);
    cr_assert_eq(lease.end.ns, 0);
    deliver_result(&lease, READ_LEASE_REQUESTS_MAX + 9);
    cr_assert_eq(lease.end.ns, 0);
}
