/*
 * Tests admission around a member that was added and has not started yet. This node is member 1,
 * and that member has the id 2.
 */
#include <criterion/criterion.h>

#include "raftd/member/admission.h"

#define ADDED_INDEX 20

static struct admission local;
static struct ms_conf_state conf = {
    .cluster_id = 9,
    .member_count = 2,
    .members = {{.id = 1, .flags = MS_CONF_VOTER, .data_id = 1},
                {.id = 2, .flags = MS_CONF_LEARNER, .added_index = ADDED_INDEX}}};

static void init(struct admission *admission, node_id id, uint64_t data_id)
{
    static struct ms_config config = {.cluster = "http://a:1,http://b:1,http://c:1"};
    struct ms_err err;

    config.id = id;
    config.join = id != 1;
    cr_assert_eq(admission_init(admission, &config, data_id, (struct ms_instant){0}, &err), MS_OK);
}

static void start(void)
{
    init(&local, 1, 1);
    admission_set_membership(&local, &conf, ADDED_INDEX);
}

TestSuite(admission_check, .init = start);

static enum peers_rejection check(struct peers_hello hello)
{
    char text[200];

    hello.from = 2;
    hello.to = 1;
    return admission_check_hello(&local, &hello, (struct ms_instant){0}, text, sizeof(text));
}

Test(admission_check, old_directory_is_rejected_before_it_has_replayed_its_log)
{
    static struct admission old;
    struct peers_hello hello;

    init(&old, 2, 7);
    admission_set_bootstrapping(&old, false);
    admission_hello(&old, &hello);
    cr_assert_eq(check(hello), PEERS_REJECTED_DATA);
}

Test(admission_check, directory_that_came_empty_may_replay_the_log)
{
    cr_assert_eq(check((struct peers_hello){.data_id = 7}), PEERS_ADMITTED);
    cr_assert_eq(check((struct peers_hello){.data_id = 7, .conf_index = 5}), PEERS_ADMITTED);
}

Test(admission_check, directory_that_has_the_addition_is_admitted)
{
    cr_assert_eq(check((struct peers_hello){.data_id = 7, .conf_index = ADDED_INDEX}),
                 PEERS_ADMITTED);
}

Test(admission_check, unconfirmed_peer_does_not_pin_its_data_id)
{
    cr_assert_eq(check((struct peers_hello){.data_id = 7, .is_unconfirmed = true}), PEERS_ADMITTED);
    cr_assert_eq(check((struct peers_hello){.data_id = 8}), PEERS_ADMITTED);
}

Test(admission_check, snapshot_that_replaces_the_member_drops_its_pin)
{
    cr_assert_eq(check((struct peers_hello){.data_id = 7}), PEERS_ADMITTED);
    conf.members[1].added_index = 2 * ADDED_INDEX;
    admission_set_membership(&local, &conf, 2 * ADDED_INDEX);
    cr_assert_eq(check((struct peers_hello){.data_id = 7, .conf_index = ADDED_INDEX}),
                 PEERS_REJECTED_DATA);
    cr_assert_eq(check((struct peers_hello){.data_id = 8}), PEERS_ADMITTED);
}

Test(admission_check, joining_node_learns_the_ids_of_the_listed_members)
{
    struct peers_hello first = {.cluster_id = 9, .dialed = 1, .from = 2};
    const struct peers_hello second = {.cluster_id = 9, .dialed = 1, .from = 500};
    struct peers_member contacts[ADMISSION_CONTACTS_MAX];

    cr_assert_not(admission_learn_id(&local, &first), "a member knows the ids");
    init(&local, 900, 7);
    cr_assert(admission_learn_id(&local, &first) && admission_learn_id(&local, &second));
    cr_assert_eq(admission_contacts(&local, contacts), 2);
    cr_assert(contacts[0].id == 2 && contacts[1].id == 500);
    cr_assert_str_eq(contacts[1].url, "http://b:1");

    first = (struct peers_hello){.dialed = 2, .from = 600};
    cr_assert_not(admission_learn_id(&local, &first), "that node is not a member");
}
