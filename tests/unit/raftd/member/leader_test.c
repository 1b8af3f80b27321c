/*
 * Tests how the leader transfers leadership, and how it records each member's data directory id and
 * client URLs in the membership.
 */
#include "tests/unit/raftd/member/fixture.h"

/* ---- leadership ---- */

Test(member_leader, transfer_completes_when_leader_changes)
{
    struct world world;

    world_init(&world, true);
    world_submit(&world, 1, MS_MEMBER_TRANSFER, 2, "");
    world_submit(&world, 3, MS_MEMBER_TRANSFER, 2, "");
    world_run_all(&world);
    cr_assert_eq(world.transferee, 2);
    world_elect(&world, 2);
    world_apply_all(&world);
    world_settle(&world);
    world_expect(&world, 1, MS_MEMBER_OK);
    world_settle(&world);
    world_pass_ms(&world, 200);
    world_settle(&world);
    world_expect(&world, 3, MS_MEMBER_OK);
    world_fini(&world);
}

Test(member_leader, transfer_to_the_member_that_is_up_to_date)
{
    struct world world;

    world_init(&world, true);
    world_submit(&world, 3, MS_MEMBER_TRANSFER, 0, "");
    world_run_all(&world);
    world_deliver(&world);
    cr_assert_neq(world.transferee, 0);
    world_elect(&world, world.transferee);
    world_settle(&world);
    world_expect(&world, 3, MS_MEMBER_OK);
    world_fini(&world);
}

Test(member_leader, transfer_that_fails_is_rejected)
{
    struct world world;

    world_init(&world, true);
    world_submit(&world, 1, MS_MEMBER_TRANSFER, 2, "");
    world_run_all(&world);
    world_expect_none(&world, 1);
    /* The Raft core abandons a leadership transfer after an election timeout. */
    world.transferee = 0;
    world_pass_ms(&world, ELECTION_MS);
    world_expect(&world, 1, MS_MEMBER_NOT_READY);

    world_submit(&world, 3, MS_MEMBER_TRANSFER, 2, "");
    world_run_all(&world);
    world_deliver(&world);
    cr_assert_eq(world.transferee, 2);
    world.transferee = 0;
    world_run_all(&world);
    world_deliver(&world);
    world_expect(&world, 3, MS_MEMBER_NOT_READY);
    world_fini(&world);
}

Test(member_leader, transfer_fails_if_another_member_wins)
{
    struct world world;

    world_init(&world, true);
    world_submit(&world, 1, MS_MEMBER_TRANSFER, 2, "");
    world_run_all(&world);
    world_elect(&world, 3);
    world_settle(&world);
    world_expect(&world, 1, MS_MEMBER_NOT_READY);
    cr_assert_not_null(strstr(world.nodes[0].text, "member 3 became leader instead"));
    world_fini(&world);
}

/* ---- registration ---- */

Test(member_leader, leader_registers_data_dirs_one_by_one_itself_first)
{
    struct world world;

    world_init(&world, false);
    world.unreachable[3] = true;
    world_run_all(&world);
    cr_assert_eq(world.log_count, 1);
    cr_assert_eq(world.log[0].change.type, RAFT_UPDATE_MEMBER);
    cr_assert_eq(world.log[0].change.id, 1);
    cr_assert_eq(world.log[0].context.data_id, 0xd001);
    cr_assert_eq(world.log[0].context.request.client_id, 0);
    world_pass_ms(&world, ELECTION_MS);
    cr_assert_eq(world.log_count, 1, "one at a time");
    world_settle(&world);
    cr_assert_eq(world.log_count, 2);
    cr_assert_eq(world.log[1].change.id, 2);
    world_pass_ms(&world, ELECTION_MS);
    world_settle(&world);
    cr_assert_eq(world.log_count, 2, "member 3 has not connected yet");
    world.unreachable[3] = false;
    world_pass_ms(&world, ELECTION_MS);
    world_settle(&world);
    cr_assert_eq(world.log_count, 3);
    cr_assert_eq(world.nodes[2].conf.members[2].data_id, 0xd003);
    world_pass_ms(&world, ELECTION_MS);
    cr_assert_eq(world.log_count, 3);
    world_fini(&world);
}

Test(member_leader, leader_registers_names)
{
    struct world world;

    world_init(&world, true);
    world.names[3] = "db-3";
    world_pass_ms(&world, ELECTION_MS);
    world_settle(&world);
    cr_assert_str_eq(world.nodes[1].conf.members[2].name, "db-3");
    world_pass_ms(&world, ELECTION_MS);
    cr_assert_eq(world.log_count, 1, "once");
    world_fini(&world);
}

Test(member_leader, leader_registers_placements)
{
    struct world world;

    world_init(&world, true);
    world.placements[2] = ms_placement_of("", MS_LEADER_PRIORITY_DEFAULT);
    world.placements[3] = ms_placement_of("east", 0);
    world_pass_ms(&world, ELECTION_MS);
    world_settle(&world);
    cr_assert(ms_placement_equal(&world.nodes[1].conf.members[2].placement, &world.placements[3]));
    world_pass_ms(&world, ELECTION_MS);
    cr_assert_eq(world.log_count, 1, "the default placement needs no entry");
    world_fini(&world);
}

Test(member_leader, leader_registers_client_urls)
{
    struct world world;

    world_init(&world, true);
    world.client_urls[3] = "http://db-3:1";
    world_run_all(&world);
    world_settle(&world);
    cr_assert_eq(world.log_count, 1);
    cr_assert_eq(world.log[0].change.id, 3);
    cr_assert_eq(world.log[0].context.data_id, 0);
    cr_assert_str_eq(world.nodes[1].conf.members[2].client_urls, "http://db-3:1");
    world_pass_ms(&world, ELECTION_MS);
    cr_assert_eq(world.log_count, 1, "once");
    world.client_urls[3] = "http://db-3:2,http://db:2"; /* Member 3 restarts with different URLs. */
    world_pass_ms(&world, ELECTION_MS);
    world_settle(&world);
    cr_assert_str_eq(world.nodes[1].conf.members[2].client_urls, "http://db-3:2,http://db:2");
    /* The leader no longer knows which client URLs member 3 advertises. */
    world.client_urls[3] = NULL;
    world_pass_ms(&world, ELECTION_MS);
    cr_assert_eq(world.log_count, 2);
    world_fini(&world);
}
