/*
 * Tests which membership changes a leader accepts, and the reasons that it gives for rejections.
 */
#include "raftd/member/rules.h"

#include <criterion/criterion.h>
#include <stdio.h>
#include <string.h>

#include "common/node/node_id.h"

#define MEMBERS_MAX 8

/* A cluster of voters 1 to n, as seen by its leader, member 1. */
struct world {
    struct ms_conf_state conf;
    bool is_busy;
    uint64_t ranks[MEMBERS_MAX + 1];
    bool down[MEMBERS_MAX + 1];
    unsigned stalled; /* One bit for each id that cannot store entries. */
    member_set unsettled;
    member_set returned;
    member_set untested;
    bool is_new; /* True if the leader was elected recently. */
    bool allows_quorum_loss;
    bool is_behind; /* True if the learners have not caught up. */
    struct member_facts facts;
    struct member_decision decision;
};

static void add_member(struct world *world, node_id id, bool voter)
{
    struct ms_conf_member *member = &world->conf.members[world->conf.member_count++];

    *member = (struct ms_conf_member){.id = id, .flags = voter ? MS_CONF_VOTER : MS_CONF_LEARNER};
    (void)snprintf(member->peer_url, sizeof(member->peer_url), "http://127.0.0.1:%d",
                   9020 + (int)id);
}

static void init(struct world *world, node_id voters)
{
    memset(world, 0, sizeof(*world));
    for (node_id id = 1; id <= voters; id++) {
        add_member(world, id, true);
    }
}

static struct member_rules_inputs inputs_of(struct world *world)
{
    struct member_facts *facts = &world->facts;

    member_rules_read_membership(&world->conf, 1, facts);
    for (size_t i = 0; i < facts->count; i++) {
        const node_id id = world->conf.members[i].id;

        if (id <= MEMBERS_MAX && !world->down[id]) {
            facts->present |= member_at(i);
            facts->rank[i] = world->ranks[id];
            facts->working |= (world->stalled >> id & 1) == 0 ? member_at(i) : 0;
        }
    }
    facts->caught_up = world->is_behind ? 0 : facts->working;
    facts->settled = ~world->unsettled;
    facts->returned = world->returned;
    facts->proven = ~world->untested;
    facts->steady = world->is_new ? 0 : UINT64_MAX;
    facts->is_established = !world->is_new;
    facts->is_busy = world->is_busy;
    return (struct member_rules_inputs){.conf = &world->conf,
                                        .keeps_former_urls = true,
                                        .allows_quorum_loss = world->allows_quorum_loss,
                                        .facts = facts};
}

static enum ms_member_code goal(struct world *world, enum ms_member_operation operation, node_id id,
                                const char *url)
{
    const struct member_rules_inputs inputs = inputs_of(world);
    struct member_goal wanted = {.operation = operation, .id = id};
    enum ms_member_code code;

    (void)snprintf(wanted.peer_url, sizeof(wanted.peer_url), "%s", url);
    code = member_rules_decide(&inputs, &wanted, &world->decision);
    cr_assert_eq(code == MS_MEMBER_OK, world->decision.text[0] == '\0',
                 "a rejection must have a reason: %s", world->decision.text);
    return code;
}

static void expect_text(const struct world *world, const char *part)
{
    cr_assert_not_null(strstr(world->decision.text, part), "%s is not in: %s", part,
                       world->decision.text);
}

/* ---- adding ---- */

Test(member_rules, new_member_is_proposed)
{
    struct world world;

    init(&world, 3);
    cr_assert_eq(goal(&world, MS_MEMBER_ADD_VOTER, 4, "http://127.0.0.1:9024/"), MS_MEMBER_OK);
    cr_assert_eq(world.decision.action, MEMBER_PROPOSE);
    cr_assert_eq(world.decision.change.type, RAFT_ADD_VOTER);
    cr_assert_eq(world.decision.change.id, 4);
    cr_assert_eq(goal(&world, MS_MEMBER_ADD_LEARNER, 4, "http://127.0.0.1:9024"), MS_MEMBER_OK);
    cr_assert_eq(world.decision.change.type, RAFT_ADD_LEARNER);
}

Test(member_rules, existing_id_and_existing_url_are_rejected)
{
    struct world world;

    init(&world, 3);
    cr_assert_eq(goal(&world, MS_MEMBER_ADD_VOTER, 3, "http://127.0.0.1:9023"), MS_MEMBER_CONFLICT);
    expect_text(&world, "member 3 already exists");
    expect_text(&world, "http://127.0.0.1:9023");
    cr_assert_eq(goal(&world, MS_MEMBER_ADD_LEARNER, 4, "http://127.0.0.1:9022/"),
                 MS_MEMBER_CONFLICT);
    expect_text(&world, "member 2 already has the URL");
}

Test(member_rules, unusable_ids_and_urls_are_rejected)
{
    struct world world;

    init(&world, 1);
    cr_assert_eq(goal(&world, MS_MEMBER_ADD_VOTER, 0, "http://127.0.0.1:9024"), MS_MEMBER_INVALID);
    cr_assert_eq(goal(&world, MS_MEMBER_ADD_VOTER, UINT64_MAX, "http://127.0.0.1:9024"),
                 MS_MEMBER_INVALID);
    cr_assert_eq(goal(&world, MS_MEMBER_ADD_VOTER, 2, "http://127.0.0.1:0"), MS_MEMBER_INVALID);
    cr_assert_eq(goal(&world, MS_MEMBER_ADD_VOTER, 2, "nonsense"), MS_MEMBER_INVALID);
    expect_text(&world, "http://HOST:PORT");
    cr_assert_eq(goal(&world, MS_MEMBER_ADD_VOTER, 2, ""), MS_MEMBER_INVALID);
    cr_assert_eq(goal(&world, MS_MEMBER_ADD_VOTER, 2, "http://a:1,http://b:2"), MS_MEMBER_INVALID);
    cr_assert_eq(goal(&world, MS_MEMBER_ADD_VOTER, 2, "http://10.0.0.7:9021"), MS_MEMBER_INVALID);
    expect_text(&world, "cluster key");
    cr_assert_eq(goal(&world, MS_MEMBER_ADD_VOTER, 2, "https://127.0.0.1:7"), MS_MEMBER_INVALID);
    expect_text(&world, "means TLS");
    cr_assert_eq(goal(&world, (enum ms_member_operation)0, 2, ""), MS_MEMBER_INVALID);
    cr_assert_eq(goal(&world, (enum ms_member_operation)9, 2, ""), MS_MEMBER_INVALID);
}

Test(member_rules, cluster_key_allows_non_loopback_urls)
{
    struct member_goal wanted = {
        .operation = MS_MEMBER_ADD_VOTER, .id = 2, .peer_url = "http://10.0.0.7:9021/"};
    char text[MS_MEMBER_TEXT_BYTES] = "";

    cr_assert_eq(member_rules_check(&wanted, MS_PEERS_TLS, text), MS_MEMBER_OK);
    cr_assert_str_eq(wanted.peer_url, "http://10.0.0.7:9021");
}

/*
 * When a one-node cluster adds a voter, the new member starts as a learner and is promoted
 * automatically later. Otherwise a wrong URL for the new member would cost the cluster its quorum.
 */
Test(member_rules, healthy_cluster_may_grow)
{
    for (node_id voters = 1; voters <= 5; voters++) {
        struct world world;

        init(&world, voters);
        cr_assert_eq(goal(&world, MS_MEMBER_ADD_VOTER, 8, "http://127.0.0.1:9028"), MS_MEMBER_OK);
        cr_assert_eq(world.decision.auto_promote, voters == 1);
        cr_assert_eq(world.decision.change.type, voters == 1 ? RAFT_ADD_LEARNER : RAFT_ADD_VOTER);
    }
}

Test(member_rules, voter_that_would_break_quorum_is_not_added)
{
    struct world world;

    init(&world, 3);
    world.down[3] = true;
    cr_assert_eq(goal(&world, MS_MEMBER_ADD_VOTER, 4, "http://127.0.0.1:9024"), MS_MEMBER_NOT_READY,
                 "two of four voters are not a quorum");
    expect_text(&world, "only 2 of 4 voters");
    cr_assert_eq(goal(&world, MS_MEMBER_ADD_LEARNER, 4, "http://127.0.0.1:9024"), MS_MEMBER_OK);
    init(&world, 4);
    world.down[3] = true;
    cr_assert_eq(goal(&world, MS_MEMBER_ADD_VOTER, 5, "http://127.0.0.1:9025"), MS_MEMBER_OK,
                 "three of five voters are a quorum");
}

/*
 * A new leader might not have heard from every member yet and cannot tell which members are down.
 * It therefore rejects a membership change with a temporary error.
 */
Test(member_rules, new_leader_returns_busy_for_unreachable_members)
{
    struct world world;

    init(&world, 3);
    add_member(&world, 4, false);
    world.is_new = true;
    world.down[3] = true;
    world.down[4] = true;
    cr_assert_eq(goal(&world, MS_MEMBER_ADD_VOTER, 5, "http://127.0.0.1:9025"), MS_MEMBER_BUSY);
    cr_assert_eq(goal(&world, MS_MEMBER_REMOVE, 2, ""), MS_MEMBER_BUSY);
    cr_assert_eq(goal(&world, MS_MEMBER_PROMOTE, 4, ""), MS_MEMBER_BUSY);
    cr_assert_eq(goal(&world, MS_MEMBER_TRANSFER, 3, ""), MS_MEMBER_BUSY);
    cr_assert_eq(goal(&world, MS_MEMBER_ADD_VOTER, 3, "http://127.0.0.1:9023"), MS_MEMBER_CONFLICT);
    world.down[3] = false;
    cr_assert_eq(goal(&world, MS_MEMBER_ADD_VOTER, 5, "http://127.0.0.1:9025"), MS_MEMBER_OK);
}

Test(member_rules, quorum_is_not_protected_without_the_strict_check)
{
    struct world world;

    init(&world, 3);
    world.down[3] = true;
    cr_assert_eq(goal(&world, MS_MEMBER_REMOVE, 2, ""), MS_MEMBER_NOT_READY);
    world.allows_quorum_loss = true;
    cr_assert_eq(goal(&world, MS_MEMBER_REMOVE, 2, ""), MS_MEMBER_OK);
    cr_assert_eq(goal(&world, MS_MEMBER_ADD_VOTER, 4, "http://127.0.0.1:1"), MS_MEMBER_OK);
}

Test(member_rules, each_of_several_urls_is_checked)
{
    const enum ms_member_operation add = MS_MEMBER_ADD_LEARNER;
    struct world world;

    init(&world, 3);
    cr_assert_eq(goal(&world, add, 4, "http://[::1]:1,http://[::1]:2"), MS_MEMBER_OK);
    cr_assert_eq(goal(&world, add, 4, "http://[::1]:1,http://127.0.0.1:9022"), MS_MEMBER_CONFLICT);
    cr_assert_eq(goal(&world, add, 4, "http://[::1]:1,http://db:1"), MS_MEMBER_INVALID);
    cr_assert_eq(goal(&world, add, 4, "http://[::1]:1,http://[::1]:1"), MS_MEMBER_INVALID);
    cr_assert_eq(goal(&world, add, 4, "http://[::1]:1,"), MS_MEMBER_INVALID);
}

Test(member_rules, cluster_size_is_limited)
{
    struct world world;

    init(&world, 1);
    for (node_id id = 2; id <= MS_STATUS_MEMBERS_MAX; id++) {
        add_member(&world, id, false);
    }
    cr_assert_eq(goal(&world, MS_MEMBER_ADD_LEARNER, 99, "http://127.0.0.1:9999"),
                 MS_MEMBER_NOT_READY);
}

/* ---- promoting ---- */

Test(member_rules, learner_that_caught_up_is_promoted)
{
    struct world world;

    init(&world, 3);
    add_member(&world, 4, false);
    cr_assert_eq(goal(&world, MS_MEMBER_PROMOTE, 4, ""), MS_MEMBER_OK);
    cr_assert_eq(world.decision.change.type, RAFT_ADD_VOTER);
    world.is_behind = true;
    cr_assert_eq(goal(&world, MS_MEMBER_PROMOTE, 4, ""), MS_MEMBER_BUSY,
                 "the rejection must be temporary");
    expect_text(&world, "member 4 has not caught up");
    world.stalled = 1u << 4;
    cr_assert_eq(goal(&world, MS_MEMBER_PROMOTE, 4, ""), MS_MEMBER_NOT_READY);
    expect_text(&world, "cannot store");
}

Test(member_rules, only_reachable_learners_are_promoted)
{
    struct world world;

    init(&world, 3);
    add_member(&world, 4, false);
    world.down[4] = true;
    cr_assert_eq(goal(&world, MS_MEMBER_PROMOTE, 4, ""), MS_MEMBER_NOT_READY);
    cr_assert_eq(goal(&world, MS_MEMBER_PROMOTE, 3, ""), MS_MEMBER_CONFLICT);
    cr_assert_eq(goal(&world, MS_MEMBER_PROMOTE, 7, ""), MS_MEMBER_NOT_FOUND);
    expect_text(&world, "there is no member 7");
}

/* ---- removing ---- */

Test(member_rules, members_can_be_removed_and_so_can_the_leader)
{
    struct world world;

    init(&world, 3);
    add_member(&world, 4, false);
    cr_assert_eq(goal(&world, MS_MEMBER_REMOVE, 1, ""), MS_MEMBER_OK);
    cr_assert_eq(goal(&world, MS_MEMBER_REMOVE, 2, ""), MS_MEMBER_OK);
    cr_assert_eq(goal(&world, MS_MEMBER_REMOVE, 4, ""), MS_MEMBER_OK);
    cr_assert_eq(world.decision.change.type, RAFT_REMOVE_MEMBER);
    cr_assert_eq(goal(&world, MS_MEMBER_REMOVE, 5, ""), MS_MEMBER_NOT_FOUND);
}

Test(member_rules, last_voter_cannot_be_removed)
{
    struct world world;

    init(&world, 1);
    add_member(&world, 2, false);
    cr_assert_eq(goal(&world, MS_MEMBER_REMOVE, 1, ""), MS_MEMBER_NOT_READY);
    expect_text(&world, "last voter");
}

Test(member_rules, removal_leaves_a_quorum_that_can_be_reached)
{
    struct world world;

    init(&world, 3);
    world.down[3] = true;
    cr_assert_eq(goal(&world, MS_MEMBER_REMOVE, 3, ""), MS_MEMBER_OK,
                 "an unreachable member can be removed");
    cr_assert_eq(goal(&world, MS_MEMBER_REMOVE, 2, ""), MS_MEMBER_NOT_READY);
    expect_text(&world, "would break the quorum");
}

/* ---- URLs ---- */

Test(member_rules, url_update_requires_unused_url)
{
    struct world world;

    init(&world, 3);
    cr_assert_eq(goal(&world, MS_MEMBER_UPDATE_URL, 3, "http://127.0.0.1:9033"), MS_MEMBER_OK);
    cr_assert_eq(world.decision.change.type, RAFT_UPDATE_MEMBER);
    cr_assert_eq(goal(&world, MS_MEMBER_UPDATE_URL, 3, "http://127.0.0.1:9022"),
                 MS_MEMBER_CONFLICT);
    cr_assert_eq(goal(&world, MS_MEMBER_UPDATE_URL, 3, "http://127.0.0.1:9023"), MS_MEMBER_OK);
    cr_assert_eq(world.decision.action, MEMBER_NOTHING);
    cr_assert_eq(goal(&world, MS_MEMBER_UPDATE_URL, 9, "http://127.0.0.1:9033"),
                 MS_MEMBER_NOT_FOUND);
}

/* ---- leadership ---- */

Test(member_rules, leadership_goes_to_a_voter_that_can_be_reached)
{
    struct world world;

    init(&world, 3);
    add_member(&world, 4, false);
    cr_assert_eq(goal(&world, MS_MEMBER_TRANSFER, 2, ""), MS_MEMBER_OK);
    cr_assert_eq(world.decision.action, MEMBER_TRANSFER);
    cr_assert_eq(world.decision.target, 2);
    cr_assert_eq(goal(&world, MS_MEMBER_TRANSFER, 1, ""), MS_MEMBER_OK);
    cr_assert_eq(world.decision.action, MEMBER_NOTHING);
    cr_assert_eq(goal(&world, MS_MEMBER_TRANSFER, 4, ""), MS_MEMBER_NOT_READY);
    cr_assert_eq(goal(&world, MS_MEMBER_TRANSFER, 5, ""), MS_MEMBER_NOT_FOUND);
    world.down[2] = true;
    cr_assert_eq(goal(&world, MS_MEMBER_TRANSFER, 2, ""), MS_MEMBER_NOT_READY);
}

Test(member_rules, without_a_target_the_most_up_to_date_is_chosen)
{
    struct world world;

    init(&world, 4);
    add_member(&world, 5, false);
    world.ranks[2] = 80;
    world.ranks[3] = 95;
    world.ranks[4] = 99;
    world.down[4] = true;
    cr_assert_eq(goal(&world, MS_MEMBER_TRANSFER, 0, ""), MS_MEMBER_OK);
    cr_assert_eq(world.decision.target, 3);
    init(&world, 1);
    add_member(&world, 5, false);
    cr_assert_eq(goal(&world, MS_MEMBER_TRANSFER, 0, ""), MS_MEMBER_NOT_READY);
}

/* ---- concurrent requests ---- */

Test(member_rules, pending_change_or_transfer_returns_busy)
{
    struct world world;

    init(&world, 3);
    world.is_busy = true;
    cr_assert_eq(goal(&world, MS_MEMBER_REMOVE, 3, ""), MS_MEMBER_BUSY);
    cr_assert_eq(goal(&world, MS_MEMBER_TRANSFER, 3, ""), MS_MEMBER_BUSY);
    world.is_busy = false;
    cr_assert_eq(goal(&world, MS_MEMBER_REMOVE, 3, ""), MS_MEMBER_OK);
}

/* ---- replacing ---- */

#define NEW_URL "http://127.0.0.1:9100"

/* Creates started voters. Bit N of `down` stands for member N + 2. */
static void init_started(struct world *world, node_id voters, unsigned down)
{
    init(world, voters);
    world->allows_quorum_loss = true; /* Replacements must ignore this. */
    for (node_id id = 1; id <= voters; id++) {
        world->conf.members[id - 1].data_id = id;
        world->down[id] = (((down << 2) >> id) & 1) != 0;
    }
}

/* Applies the decision to replace a member. */
static struct ms_conf_member *add_successor(struct world *world, const char *url)
{
    struct ms_conf_member member = {.id = world->decision.change.id, .flags = MS_CONF_LEARNER};

    cr_assert_eq(world->decision.action, MEMBER_PROPOSE);
    member.flags |= world->decision.auto_promote ? MS_CONF_AUTO_PROMOTE : 0;
    (void)snprintf(member.peer_url, sizeof(member.peer_url), "%s",
                   url[0] != '\0' ? url : world->decision.replaced->peer_url);
    world->conf.members[world->conf.member_count] = member;
    return &world->conf.members[world->conf.member_count++];
}

static void expect_repetition(struct world *world, node_id id, node_id successor, const char *url)
{
    cr_assert_eq(goal(world, MS_MEMBER_REPLACE, id, url), MS_MEMBER_OK);
    cr_assert_eq(world->decision.action, MEMBER_NOTHING);
    cr_assert_eq(goal(world, MS_MEMBER_REPLACE_IF_NEEDED, successor, url), MS_MEMBER_OK);
    cr_assert_eq(world->decision.action, MEMBER_NOTHING);
    cr_assert_eq(goal(world, MS_MEMBER_REPLACE, id, "http://127.0.0.1:9101"), MS_MEMBER_CONFLICT);
}

static void check_replacement(node_id voters, unsigned down, node_id id, const char *url)
{
    const node_id up = voters - (node_id)__builtin_popcount(down);
    struct ms_conf_member *successor;
    struct world world;
    bool stays;

    init_started(&world, voters, down);
    stays = url[0] != '\0' && !world.down[id];
    if (2 * up <= voters || (!stays && 2 * (up - !world.down[id]) <= voters - 1)) {
        cr_assert_eq(goal(&world, MS_MEMBER_REPLACE, id, url), MS_MEMBER_NOT_READY);
        expect_text(&world, "quorum");
        return;
    }
    cr_assert_eq(goal(&world, MS_MEMBER_REPLACE_IF_NEEDED, id, url),
                 stays || world.down[id] ? MS_MEMBER_OK : MS_MEMBER_CONFLICT);
    cr_assert_eq(goal(&world, MS_MEMBER_REPLACE, id, url), MS_MEMBER_OK);
    successor = add_successor(&world, url);
    expect_repetition(&world, id, successor->id, url);
    successor->data_id = 99;
    expect_repetition(&world, id, successor->id, url);
    successor->flags = MS_CONF_VOTER;
    expect_repetition(&world, id, successor->id, url);
    cr_assert_eq(world.facts.successor[id - 1], member_at(voters));
    cr_assert_eq(world.facts.displaced, url[0] == '\0' ? member_at(id - 1) : 0);
}

Test(member_rules, every_replacement_keeps_the_quorum_and_can_be_repeated)
{
    for (node_id voters = 1; voters <= 5; voters++) {
        for (unsigned down = 0; down < 1u << (voters - 1); down++) {
            for (node_id id = 1; id <= voters; id++) {
                check_replacement(voters, down, id, "");
                check_replacement(voters, down, id, NEW_URL);
            }
        }
    }
}

static void check_stalled(node_id voters, unsigned stalled, node_id id)
{
    const node_id storing = voters - (node_id)__builtin_popcount(stalled);
    const bool stores = (stalled >> id & 1) == 0;
    const bool is_needed = (stores || 2 * storing > voters) && 2 * (storing - stores) <= voters - 1;
    const enum ms_member_code expected = is_needed ? MS_MEMBER_NOT_READY : MS_MEMBER_OK;
    struct world world;

    init_started(&world, voters, 0);
    world.stalled = stalled;
    cr_assert_eq(goal(&world, MS_MEMBER_REPLACE, id, ""), expected);
    cr_assert_eq(goal(&world, MS_MEMBER_REMOVE, id, ""), MS_MEMBER_OK);
    world.allows_quorum_loss = false;
    cr_assert_eq(goal(&world, MS_MEMBER_REMOVE, id, ""), expected);
}

Test(member_rules, no_removal_or_replacement_leaves_too_few_voters_that_can_store)
{
    for (node_id voters = 2; voters <= 5; voters++) {
        for (unsigned stalled = 0; stalled < 2u << voters; stalled += 2) {
            for (node_id id = 1; id <= voters; id++) {
                check_stalled(voters, stalled, id);
            }
        }
    }
}

Test(member_rules, only_stopped_voters_are_replaced_together)
{
    struct world world;

    init_started(&world, 5, 3);
    cr_assert_eq(goal(&world, MS_MEMBER_REPLACE, 2, ""), MS_MEMBER_OK);
    (void)add_successor(&world, "");
    cr_assert_eq(goal(&world, MS_MEMBER_REPLACE, 3, ""), MS_MEMBER_OK);
    world.down[3] = false;
    cr_assert_eq(goal(&world, MS_MEMBER_REPLACE, 3, ""), MS_MEMBER_NOT_READY);
    expect_text(&world, "at a time");
}

Test(member_rules, name_means_neither_a_member_that_has_just_stopped_nor_a_replacement)
{
    struct world world;
    node_id id;

    init_started(&world, 3, 2);
    world.is_new = true;
    cr_assert_eq(goal(&world, MS_MEMBER_REPLACE_IF_NEEDED, 3, ""), MS_MEMBER_BUSY);
    world.is_new = false;
    cr_assert_eq(goal(&world, MS_MEMBER_REPLACE_IF_NEEDED, 3, ""), MS_MEMBER_OK);
    world.conf.members[2].id = id = world.decision.change.id;
    cr_assert_eq(goal(&world, MS_MEMBER_REPLACE_IF_NEEDED, id, ""), MS_MEMBER_CONFLICT);
    expect_text(&world, "may be the replacement already");
    cr_assert_eq(goal(&world, MS_MEMBER_REPLACE_IF_NEEDED, id, NEW_URL), MS_MEMBER_OK);
    cr_assert_eq(goal(&world, MS_MEMBER_REPLACE, id, ""), MS_MEMBER_OK);
}

Test(member_rules, successor_of_a_read_replica_is_not_promoted)
{
    struct world world;

    init_started(&world, 2, 0);
    world.conf.members[1].flags = MS_CONF_LEARNER;
    cr_assert_eq(goal(&world, MS_MEMBER_REPLACE, 2, NEW_URL), MS_MEMBER_OK);
    cr_assert_eq(add_successor(&world, NEW_URL)->flags, MS_CONF_LEARNER);
    cr_assert_eq(goal(&world, MS_MEMBER_PROMOTE, 2, ""), MS_MEMBER_CONFLICT);
}

/* Memberships store such ids, so every release must recognize them. */
Test(member_rules, id_of_a_successor_is_stable)
{
    cr_assert(ms_node_id_succeeds(UINT64_C(0xabcdef1638478ae2), 3));
    cr_assert_not(ms_node_id_succeeds(UINT64_C(0xabcdef1638478ae2), 2));
}

Test(member_rules, a_removal_and_a_new_voter_need_proof_of_the_remaining_voters)
{
    struct world world;

    init(&world, 3);
    world.untested = member_at(2);
    cr_assert_eq(goal(&world, MS_MEMBER_REMOVE, 2, ""), MS_MEMBER_BUSY);
    cr_assert(world.decision.needs_test);
    world.unsettled = member_at(2);
    cr_assert_eq(goal(&world, MS_MEMBER_REMOVE, 2, ""), MS_MEMBER_BUSY);
    cr_assert_not(world.decision.needs_test);
    world.returned = member_at(2);
    cr_assert_eq(goal(&world, MS_MEMBER_REMOVE, 2, ""), MS_MEMBER_NOT_READY);
    cr_assert_eq(goal(&world, MS_MEMBER_ADD_VOTER, 4, "http://127.0.0.1:9024"),
                 MS_MEMBER_NOT_READY);
    cr_assert_eq(goal(&world, MS_MEMBER_ADD_LEARNER, 4, "http://127.0.0.1:9024"), MS_MEMBER_OK);
    cr_assert_eq(goal(&world, MS_MEMBER_REMOVE, 3, ""), MS_MEMBER_OK);
    world.down[2] = true;
    cr_assert_eq(goal(&world, MS_MEMBER_REMOVE, 2, ""), MS_MEMBER_OK);
}
