/*
 * Tests the handling of membership requests from start to finish, including lost messages and
 * leader changes.
 */
#include "tests/unit/raftd/member/fixture.h"

/* ---- normal operation ---- */

Test(member_service, leader_responds_after_change_is_applied)
{
    struct world world;

    world_init(&world, true);
    world_submit(&world, 1, MS_MEMBER_ADD_VOTER, 4, "http://127.0.0.1:9024");
    world_run_all(&world);
    world_expect_none(&world, 1);
    cr_assert_eq(world.log_count, 1);
    cr_assert_eq(world.log[0].change.type, RAFT_ADD_VOTER);
    cr_assert_str_eq(world.log[0].context.peer_url, "http://127.0.0.1:9024");
    world_apply(&world, 1);
    world_expect(&world, 1, MS_MEMBER_OK);
    world_fini(&world);
}

Test(member_service, follower_responds_after_applying_change_locally)
{
    struct world world;

    world_init(&world, true);
    world_submit(&world, 2, MS_MEMBER_REMOVE, 3, "");
    world_run_all(&world);
    world_deliver(&world);
    cr_assert_eq(world.log_count, 1);
    world_apply(&world, 1);
    world_expect_none(&world, 2);
    world_apply(&world, 2);
    world_expect(&world, 2, MS_MEMBER_OK);
    world_fini(&world);
}

Test(member_service, rejection_is_returned_to_requester)
{
    struct world world;

    world_init(&world, true);
    world_submit(&world, 2, MS_MEMBER_ADD_VOTER, 3, "http://127.0.0.1:9033");
    world_settle(&world);
    world_expect(&world, 2, MS_MEMBER_CONFLICT);
    cr_assert_not_null(strstr(world.nodes[1].text, "member 3 already exists"));
    cr_assert_eq(world.log_count, 0, "nothing changes");
    world_fini(&world);
}

Test(member_service, invalid_request_is_rejected_locally)
{
    struct world world;

    world_init(&world, true);
    world_submit(&world, 2, MS_MEMBER_ADD_VOTER, 4, "nonsense");
    world_expect(&world, 2, MS_MEMBER_INVALID);
    world_submit(&world, 2, MS_MEMBER_ADD_VOTER, 4, "http://127.0.0.1:90\n24");
    world_expect(&world, 2, MS_MEMBER_INVALID);
    world_submit(&world, 2, (enum ms_member_operation)77, 4, "");
    world_expect(&world, 2, MS_MEMBER_INVALID);
    cr_assert_eq(world.control_count, 0);
    world_fini(&world);
}

Test(member_service, no_op_request_succeeds_without_proposal)
{
    struct world world;

    world_init(&world, true);
    world_elect(&world, 1);
    world_apply_all(&world);
    world_submit(&world, 2, MS_MEMBER_UPDATE_URL, 3, "http://127.0.0.1:9023");
    world_settle(&world);
    world_expect(&world, 2, MS_MEMBER_OK);
    cr_assert_eq(world_entries_about(&world, 3), 0);
    world_fini(&world);
}

Test(member_service, change_without_effect_is_rejected_with_the_reason)
{
    struct world world;

    world_init(&world, true);
    world_submit(&world, 2, MS_MEMBER_REMOVE, 3, "");
    world_run_all(&world);
    world_deliver(&world);
    world.log[0].reject_reason = "removed all voters";
    world_apply_all(&world);
    world_expect(&world, 2, MS_MEMBER_CONFLICT);
    cr_assert_str_eq(world.nodes[1].text, "removed all voters");
    world_fini(&world);
}

/* ---- concurrent requests ---- */

Test(member_service, second_change_waits_for_the_first)
{
    struct world world;

    world_init(&world, true);
    world_submit(&world, 2, MS_MEMBER_ADD_LEARNER, 4, "http://127.0.0.1:9024");
    world_submit(&world, 3, MS_MEMBER_ADD_LEARNER, 5, "http://127.0.0.1:9025");
    world_run_all(&world);
    world_deliver(&world);
    world_deliver(&world);
    cr_assert_eq(world.log_count, 1, "the second request must get MS_MEMBER_BUSY");
    world_apply_all(&world);
    for (int i = 0; i < 5; i++) {
        world_pass_ms(&world, 100);
        world_deliver(&world);
        world_apply_all(&world);
    }
    world_expect(&world, 2, MS_MEMBER_OK);
    world_expect(&world, 3, MS_MEMBER_OK);
    cr_assert_eq(world.log_count, 2);
    world_fini(&world);
}

Test(member_service, change_that_stays_busy_is_rejected_at_the_deadline)
{
    struct world world;

    world_init(&world, true);
    world.log_count = 1; /* Simulate a membership change that stays pending forever. */
    world_submit(&world, 2, MS_MEMBER_REMOVE, 3, "");
    for (uint64_t ms = 0; ms <= DEADLINE_MS; ms += 100) {
        world_pass_ms(&world, 100);
        world_deliver(&world);
        world_deliver(&world);
    }
    world_expect(&world, 2, MS_MEMBER_BUSY);
    world_fini(&world);
}

Test(member_service, pending_requests_are_bounded)
{
    struct world world;

    world_init(&world, true);
    world.leader = 0;
    for (size_t i = 0; i < MEMBER_SERVICE_REQUESTS_MAX; i++) {
        world_submit(&world, 2, MS_MEMBER_REMOVE, 3, "");
    }
    world_expect_none(&world, 2);
    world_submit(&world, 2, MS_MEMBER_REMOVE, 3, "");
    cr_assert_eq(world.nodes[1].responses, 1);
    cr_assert_eq(world.nodes[1].response.code, MS_MEMBER_BUSY);
    world_fini(&world);
}

/* ---- lost messages ---- */

Test(member_service, lost_request_and_lost_response_are_repeated_and_done_once)
{
    struct world world;

    world_init(&world, true);
    world_submit(&world, 2, MS_MEMBER_ADD_LEARNER, 4, "http://127.0.0.1:9024");
    world_run_all(&world);
    world.control_count = 0; /* Drop the membership request on its way to the leader. */
    world_pass_ms(&world, ELECTION_MS);
    cr_assert_eq(world.control_count, 1);
    world_deliver(&world);
    cr_assert_eq(world_entries_about(&world, 4), 1);
    /* The membership request is retried while its change is still pending. */
    world_pass_ms(&world, ELECTION_MS);
    world_deliver(&world);
    cr_assert_eq(world_entries_about(&world, 4), 1);
    world_apply(&world, 1);
    /*
     * Let the membership request be retried again, now that the leader has applied the requested
     * change.
     */
    world_pass_ms(&world, ELECTION_MS);
    world_deliver(&world);
    cr_assert_eq(world_entries_about(&world, 4), 1);
    world_deliver(&world);
    world_expect_none(&world, 2); /* Node 2 has not applied the change yet. */
    world_apply(&world, 2);
    world_expect(&world, 2, MS_MEMBER_OK);
    world_fini(&world);
}

Test(member_service, response_to_earlier_attempt_is_ignored)
{
    struct world world;
    struct control late;

    world_init(&world, true);
    world.log_count = 1; /* A pending membership change makes the leader return MS_MEMBER_BUSY. */
    world_submit(&world, 2, MS_MEMBER_REMOVE, 3, "");
    world_run_all(&world);
    world_deliver(&world);
    late = world.controls[0];
    world.control_count = 0;
    world_apply_all(&world);
    world_pass_ms(&world, ELECTION_MS);
    world_deliver(&world);
    cr_assert_eq(world_entries_about(&world, 3), 1);
    world.controls[world.control_count++] = late;
    world_deliver(&world);
    world_apply(&world, 2);
    world_expect(&world, 2, MS_MEMBER_OK);
    world_fini(&world);
}

Test(member_service, request_is_retried_only_after_proposal_is_known_lost)
{
    struct world world;

    world_init(&world, true);
    world_submit(&world, 2, MS_MEMBER_REMOVE, 3, "");
    world_run_all(&world);
    world_deliver(&world);
    cr_assert_eq(world_entries_about(&world, 3), 1);
    world.log_count = 0; /* Discard the log entry, because only the failed leader had it. */
    memset(&world.log, 0, sizeof(world.log));
    world_elect(&world, 3);
    world_pass_ms(&world, 100);
    cr_assert_eq(world.control_count, 0,
                 "no retry is allowed while the proposal may be in the new leader's log");
    world_apply_all(&world);
    world_settle(&world);
    world_expect(&world, 2, MS_MEMBER_OK);
    cr_assert_eq(world_entries_about(&world, 3), 1);
    world_fini(&world);
}

Test(member_service, change_that_survived_the_leader_is_not_made_twice)
{
    struct world world;

    world_init(&world, true);
    world_submit(&world, 2, MS_MEMBER_REMOVE, 3, "");
    world_run_all(&world);
    world_deliver(&world);
    world_elect(&world, 2);
    world_settle(&world);
    world_expect(&world, 2, MS_MEMBER_OK);
    cr_assert_eq(world_entries_about(&world, 3), 1);
    world_fini(&world);
}

Test(member_service, outcome_is_unknown_if_the_leader_is_lost_and_none_comes)
{
    struct world world;

    world_init(&world, true);
    world_submit(&world, 2, MS_MEMBER_REMOVE, 3, "");
    world_run_all(&world);
    world_deliver(&world);
    world.leader = 0;
    world_pass_ms(&world, 2 * ELECTION_MS);
    world_expect_none(&world, 2);
    world_pass_ms(&world, DEADLINE_MS);
    world_expect(&world, 2, MS_MEMBER_UNKNOWN);
    world_fini(&world);
}

Test(member_service, rejected_resend_leaves_the_outcome_unknown)
{
    struct world world;

    world_init(&world, true);
    world_submit(&world, 2, MS_MEMBER_REMOVE, 3, "");
    world_run_all(&world);
    world_deliver(&world);
    cr_assert_eq(world.log_count, 1);
    world_pass_ms(&world, ELECTION_MS);
    cr_assert_eq(world.control_count, 1, "the request is sent again");
    world.leader = 0; /* The leader steps down with the change in its log. */
    world_deliver(&world);
    world_deliver(&world);
    world_pass_ms(&world, 1);
    world_pass_ms(&world, DEADLINE_MS);
    world_expect(&world, 2, MS_MEMBER_UNKNOWN);
    world_fini(&world);
}

Test(member_service, without_a_leader_it_waits_an_election_timeout)
{
    struct world world;

    world_init(&world, true);
    world.leader = 0;
    world_submit(&world, 2, MS_MEMBER_REMOVE, 3, "");
    world_run_all(&world);
    world_pass_ms(&world, ELECTION_MS - 1);
    world_expect_none(&world, 2);
    world_pass_ms(&world, 1);
    world_expect(&world, 2, MS_MEMBER_NO_LEADER);

    world_elect(&world, 3);
    world_pass_ms(&world, ELECTION_MS);
    world.leader = 0;
    world_submit(&world, 2, MS_MEMBER_REMOVE, 3, "");
    world_pass_ms(&world, ELECTION_MS / 2);
    world_elect(&world, 1);
    world_apply_all(&world);
    world_settle(&world);
    world_expect(&world, 2, MS_MEMBER_OK);
    world_fini(&world);
}

Test(member_service, unreachable_leader_returns_no_leader)
{
    struct world world;

    world_init(&world, true);
    world.unreachable[1] = true;
    world_submit(&world, 2, MS_MEMBER_REMOVE, 3, "");
    for (uint64_t ms = 0; ms <= DEADLINE_MS; ms += 100) {
        world_pass_ms(&world, 100);
    }
    world_expect(&world, 2, MS_MEMBER_NO_LEADER);
    cr_assert_not_null(strstr(world.nodes[1].text, "member 1, cannot be reached"));
    world_fini(&world);
}

Test(member_service, request_to_former_leader_is_retried)
{
    struct world world;

    world_init(&world, true);
    world_submit(&world, 2, MS_MEMBER_REMOVE, 2, "");
    world_run_all(&world);
    world_elect(&world, 3); /* The leader changes while the request is in flight. */
    world_apply_all(&world);
    world_deliver(&world);
    world_settle(&world);
    world_pass_ms(&world, 200);
    world_settle(&world);
    world_expect(&world, 2, MS_MEMBER_OK);
    world_fini(&world);
}

Test(member_service, repeated_request_of_an_apid_is_one_request)
{
    struct world world;
    const struct member_requester requester = {.instance = 3, .generation = 4};
    const struct ms_member_request request = {
        .request = 1, .deadline_ns = UINT64_MAX, .id = 3, .operation = MS_MEMBER_REMOVE};

    world_init(&world, true);
    member_service_submit(world.nodes[0].service, &requester, 0xbeef, &request, "", 0,
                          world_now(&world));
    member_service_submit(world.nodes[0].service, &requester, 0xbeef, &request, "", 0,
                          world_now(&world));
    world_settle(&world);
    world_expect(&world, 1, MS_MEMBER_OK);
    world_fini(&world);
}

/* ---- snapshots and removal ---- */

Test(member_service, result_is_inferred_from_snapshot_membership)
{
    struct world world;

    world_init(&world, true);
    world_submit(&world, 2, MS_MEMBER_REMOVE, 3, "");
    world_run_all(&world);
    world_deliver(&world);
    world_apply(&world, 1);
    world.nodes[1].conf = world.nodes[0].conf;
    world.nodes[1].applied = 1;
    member_service_restored(world.nodes[1].service, 1, world.term);
    world_expect(&world, 2, MS_MEMBER_OK);

    world_submit(&world, 2, MS_MEMBER_ADD_LEARNER, 4, "http://127.0.0.1:9024");
    world_run_all(&world);
    world_deliver(&world);
    member_service_restored(world.nodes[1].service, 9, world.term);
    world_expect(&world, 2, MS_MEMBER_UNKNOWN);
    world_fini(&world);
}

Test(member_service, self_removal_succeeds_when_peers_report_it)
{
    struct world world;

    world_init(&world, true);
    world_submit(&world, 3, MS_MEMBER_REMOVE, 3, "");
    world_run_all(&world);
    member_service_removed(world.nodes[2].service);
    world_expect(&world, 3, MS_MEMBER_OK);
    world_submit(&world, 3, MS_MEMBER_REMOVE, 2, "");
    member_service_removed(world.nodes[2].service);
    world_expect(&world, 3, MS_MEMBER_NO_LEADER);
    world_fini(&world);
}

/* ---- peer control messages ---- */

Test(member_service, malformed_controls_are_rejected)
{
    struct world world;
    static const uint8_t bytes[64] = {9};

    world_init(&world, true);
    for (size_t len = 0; len < sizeof(bytes); len++) {
        cr_assert_eq(member_service_handle_control(world.nodes[0].service, 2,
                                                   PEERS_CONTROL_MEMBER_REQUEST, bytes, len,
                                                   world_now(&world)),
                     MS_EPROTO);
        cr_assert_eq(member_service_handle_control(world.nodes[0].service, 2,
                                                   PEERS_CONTROL_MEMBER_RESPONSE, bytes, len,
                                                   world_now(&world)),
                     MS_EPROTO);
    }
    world_fini(&world);
}
