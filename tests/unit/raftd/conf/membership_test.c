/*
 * Tests the conversions between the Raft core's configuration, the stored membership and the status
 * page.
 */
#include "raftd/conf/membership.h"

#include <criterion/criterion.h>
#include <stdio.h>
#include <string.h>

#include "tests/unit/raftd/heap_fixture.h"

static const struct membership_bootstrap_params bootstrap_params = {.cluster_id = 77, .data_id = 5};

static void add(struct membership *membership, const struct raft_conf_state *conf, node_id id,
                const struct member_context *context)
{
    const struct raft_conf_change change = {
        .v1 = true, .count = 1, .changes = {{.type = RAFT_ADD_VOTER, .id = id}}};
    const struct membership_change applied = {
        .index = membership->index + 1, .change = &change, .context = context};

    membership_update(membership, conf, &applied);
}

Test(membership, bootstrap_entries_add_every_member_with_its_url)
{
    struct ms_config config = {.id = 1};
    struct raft_conf_change change;
    struct member_context context;
    struct raft_slice slice;
    struct ms_err err;

    (void)snprintf(config.cluster, sizeof(config.cluster),
                   "http://127.0.0.1:9021,http://127.0.0.1:9022");
    cr_assert_eq(membership_bootstrap(&config, &bootstrap_params, &heap, &slice, &err), MS_OK);
    cr_assert_eq(slice.count, 2);
    cr_assert_eq(slice.entries[1].index, 2);
    cr_assert_eq(slice.entries[1].term, MEMBERSHIP_BOOTSTRAP_TERM);
    cr_assert_eq(raft_conf_change_decode(&slice.entries[1], &change), MS_OK);
    cr_assert_eq(change.count, 1);
    cr_assert_eq(change.changes[0].type, RAFT_ADD_VOTER);
    cr_assert_eq(change.changes[0].id, 2);
    cr_assert_eq(member_context_decode(change.context, change.context_bytes, &context), MS_OK);
    cr_assert_eq(context.cluster_id, 77);
    cr_assert_eq(context.data_id, 0);
    cr_assert_str_eq(context.peer_url, "http://127.0.0.1:9022");
    raft_slice_release(&slice);
}

Test(membership, single_node_bootstrap_registers_data_id)
{
    struct ms_config config = {.id = 1, .cluster = "http://127.0.0.1:9021"};
    struct raft_conf_change change;
    struct member_context context;
    struct raft_slice slice;
    struct ms_err err;

    cr_assert_eq(membership_bootstrap(&config, &bootstrap_params, &heap, &slice, &err), MS_OK);
    cr_assert_eq(slice.count, 1);
    cr_assert_eq(raft_conf_change_decode(&slice.entries[0], &change), MS_OK);
    cr_assert_eq(member_context_decode(change.context, change.context_bytes, &context), MS_OK);
    cr_assert_eq(context.data_id, bootstrap_params.data_id);
    raft_slice_release(&slice);
}

Test(membership, malformed_cluster_option_is_reported)
{
    struct ms_config config = {.id = 1};
    struct raft_slice slice;
    struct ms_err err;

    (void)snprintf(config.cluster, sizeof(config.cluster), "http://127.0.0.1:9021,nonsense");
    cr_assert_eq(membership_bootstrap(&config, &bootstrap_params, &heap, &slice, &err), MS_EINVAL);
    cr_assert_not_null(strstr(err.text, "--cluster"));
}

Test(membership, attributes_persist_across_changes)
{
    struct membership membership;
    struct raft_conf_state conf = {.voters = {.count = 1, .ids = {5}}};
    const struct ms_conf_member *member;
    struct ms_raft_status status;

    membership_init(&membership);
    add(&membership, &conf, 5, &(struct member_context){.cluster_id = 9, .peer_url = "http://a:1"});
    conf.learners = (struct raft_ids){.count = 1, .ids = {2}};
    add(&membership, &conf, 2, &(struct member_context){.peer_url = "http://b:2"});
    add(&membership, &conf, 5, &(struct member_context){.client_urls = "http://a:3"});
    add(&membership, &conf, 5, &(struct member_context){.data_id = 50});
    cr_assert_eq(membership.conf.cluster_id, 9);
    cr_assert_eq(membership.index, 4);

    memset(&status, 0, sizeof(status));
    membership_to_status(&membership, &status);
    cr_assert_eq(status.member_count, 2);
    cr_assert_eq(status.members[0].id, 2, "ids ascend");
    cr_assert_eq(status.members[0].role, MS_MEMBER_LEARNER);
    cr_assert_str_eq(status.members[0].peer_url, "http://b:2");
    cr_assert_str_eq(status.members[0].client_urls, "");
    cr_assert_eq(status.members[1].id, 5);
    cr_assert_eq(status.members[1].role, MS_MEMBER_VOTER);
    cr_assert_str_eq(status.members[1].peer_url, "http://a:1");
    cr_assert_str_eq(status.members[1].client_urls, "http://a:3");
    member = membership_find(&membership.conf, 5);
    cr_assert_not_null(member);
    cr_assert_eq(member->data_id, 50);
    cr_assert_null(membership_find(&membership.conf, 7));
}

static bool is_alone(const struct membership *membership)
{
    return (membership->conf.members[0].flags & MS_CONF_SOLE_MEMBER) != 0;
}

Test(membership, alone_flag_is_cleared_permanently_by_second_member)
{
    struct membership membership;
    struct raft_conf_state conf = {.voters = {.count = 1, .ids = {1}}};

    membership_init(&membership);
    add(&membership, &conf, 1, &(struct member_context){.peer_url = "http://a:1"});
    cr_assert(is_alone(&membership));
    add(&membership, &conf, 1, &(struct member_context){.data_id = 50});
    cr_assert(is_alone(&membership), "an attribute update must not clear the flag");
    conf.learners = (struct raft_ids){.count = 1, .ids = {2}};
    add(&membership, &conf, 2, &(struct member_context){.peer_url = "http://b:2"});
    cr_assert_not(is_alone(&membership));
    conf.learners.count = 0;
    add(&membership, &conf, 2, &(struct member_context){0});
    cr_assert_eq(membership.conf.member_count, 1);
    cr_assert_not(is_alone(&membership), "the cluster once had a second member");
}

Test(membership, readded_member_has_no_data_id)
{
    struct membership membership;
    struct raft_conf_state conf = {.voters = {.count = 2, .ids = {1, 2}}};

    membership_init(&membership);
    add(&membership, &conf, 2, &(struct member_context){.data_id = 50, .peer_url = "http://a:1"});
    conf.voters.count = 1;
    add(&membership, &conf, 2, &(struct member_context){0});
    cr_assert_null(membership_find(&membership.conf, 2));
    conf.voters.count = 2;
    add(&membership, &conf, 2, &(struct member_context){.peer_url = "http://b:2"});
    cr_assert_eq(membership_find(&membership.conf, 2)->data_id, 0);
    cr_assert_str_eq(membership_find(&membership.conf, 2)->peer_url, "http://b:2");
}

Test(membership, joint_configuration_survives_storing)
{
    const struct raft_conf_state conf = {
        .voters = {.count = 2, .ids = {1, 4}},
        .voters_outgoing = {.count = 3, .ids = {1, 2, 3}},
        .learners = {.count = 1, .ids = {7}},
        .learners_next = {.count = 1, .ids = {3}},
        .auto_leave = true,
    };
    const struct raft_conf_change change = {.count = 0};
    const struct member_context context = {0};
    struct membership membership;
    struct membership copy;
    struct raft_conf_state decoded;
    struct conf_record record;

    membership_init(&membership);
    membership_update(
        &membership, &conf,
        &(struct membership_change){.index = 12, .change = &change, .context = &context});
    cr_assert_eq(membership_encode(&membership, &heap, &record), MS_OK);
    cr_assert_eq(record.index, 12);
    cr_assert_eq(membership_decode(&copy, 12, record.bytes, record.len_bytes), MS_OK);
    membership_to_core(&copy, &decoded);
    cr_assert_eq(memcmp(&decoded, &conf, sizeof(conf)), 0);
    raft_buffer_release(record.buffer);
}

Test(membership, empty_input_decodes_to_empty_membership)
{
    struct membership membership;

    cr_assert_eq(membership_decode(&membership, 0, NULL, 0), MS_OK);
    cr_assert_eq(membership.conf.member_count, 0);
    cr_assert_eq(membership_decode(&membership, 0, (const uint8_t *)"junk", 4), MS_ECORRUPT);
}

static void move(struct membership *membership, const struct raft_conf_state *conf, node_id id,
                 enum member_move step, int port)
{
    struct member_context context = {.move = step};
    uint8_t bytes[MEMBER_CONTEXT_BYTES_MAX];

    if (port != 0) {
        (void)snprintf(context.peer_url, sizeof(context.peer_url), "http://host:%d", port);
    }
    cr_assert_eq(member_context_decode(bytes, member_context_encode(&context, bytes), &context),
                 MS_OK);
    add(membership, conf, id, &context);
}

Test(membership, a_member_is_known_at_the_last_url_that_has_responded)
{
    static struct membership membership;
    const struct raft_conf_state conf = {.voters = {.count = 1, .ids = {1}}};
    const struct ms_conf_member *member = &membership.conf.members[0];
    char expected[MS_PEER_URL_BYTES];
    char known[MS_PEER_URL_BYTES];

    move(&membership, &conf, 1, MEMBER_MOVE_NONE, 1);
    for (int port = 1; port < 100; port++) {
        (void)snprintf(expected, sizeof(expected), "http://host:%d", port);
        move(&membership, &conf, 1, MEMBER_MOVE_BEGIN, 9999);
        move(&membership, &conf, 1, MEMBER_MOVE_BEGIN, port + 1);
        ms_conf_member_known_urls(member, known);
        cr_assert_str_eq(known, expected);
        move(&membership, &conf, 1, MEMBER_MOVE_END, 0);
        ms_conf_member_known_urls(member, known);
        cr_assert_str_eq(known, member->peer_url);
        cr_assert_null(strstr(member->former_urls, "9999"));
    }
    cr_assert_not_null(strstr(member->former_urls, "http://host:99 http://host:98 "));
}

Test(membership, former_urls_give_way_to_the_size_limit)
{
    static struct membership membership;
    struct raft_conf_state conf = {0};
    struct member_context context = {0};

    memset(context.peer_url, 'p', sizeof(context.peer_url) - 1);
    memset(context.client_urls, 'c', sizeof(context.client_urls) - 1);
    memset(context.name, 'n', sizeof(context.name) - 1);
    for (node_id id = 1; id <= MS_STATUS_MEMBERS_MAX; id++) {
        conf.voters.ids[conf.voters.count++] = id;
        for (context.move = MEMBER_MOVE_NONE; context.move <= MEMBER_MOVE_BEGIN; context.move++) {
            add(&membership, &conf, id, &context);
            cr_assert_leq(ms_conf_state_encoded_bytes(&membership.conf), MS_CONF_STATE_BYTES_MAX);
        }
    }
    cr_assert_str_empty(membership.conf.members[0].former_urls);
}
