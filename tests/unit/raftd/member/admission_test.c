/*
 * Tests peer admission: hello validation, bootstrap conflicts, joining, removal and lost data
 * directories.
 */
#include "raftd/member/admission.h"

#include <criterion/criterion.h>
#include <stdio.h>
#include <string.h>

#include "common/base/clock.h"

#define THREE "http://127.0.0.1:9021,http://127.0.0.1:9022,http://127.0.0.1:9023"
#define OTHER "http://127.0.0.1:9021,http://127.0.0.1:9022,http://127.0.0.1:9029"

#define ELECTION_MS 1000u

static const struct ms_instant start = {.ns = UINT64_C(5000000000)};

static struct ms_instant after_ms(uint64_t ms)
{
    return ms_clock_add_ms(start, ms);
}

static uint64_t data_of(node_id id)
{
    return 0xd000 + id;
}

static void init(struct admission *admission, node_id id, const char *cluster, bool join)
{
    static struct ms_config config;
    struct ms_err err;

    memset(&config, 0, sizeof(config));
    config.id = id;
    config.join = join ? 1 : 0;
    config.election_timeout_ms = ELECTION_MS;
    (void)snprintf(config.cluster, sizeof(config.cluster), "%s", cluster);
    cr_assert_eq(admission_init(admission, &config, data_of(id), start, &err), MS_OK);
}

/*
 * Returns the initial membership of a cluster whose --cluster list is THREE. If `registered` is
 * true, the membership includes the id of each member's data directory.
 */
static struct ms_conf_state three(const struct admission *initial_member, bool registered)
{
    struct ms_conf_state conf = {.cluster_id = admission_bootstrap_cluster_id(initial_member),
                                 .member_count = 3};

    for (node_id id = 1; id <= 3; id++) {
        struct ms_conf_member *member = &conf.members[id - 1];

        *member = (struct ms_conf_member){
            .id = id, .flags = MS_CONF_VOTER, .data_id = registered ? data_of(id) : 0};
        (void)snprintf(member->peer_url, sizeof(member->peer_url), "http://127.0.0.1:%d",
                       9020 + (int)id);
    }
    return conf;
}

/* Initializes a running member of the cluster whose --cluster list is THREE. */
static void init_member(struct admission *admission, node_id id, bool registered, raft_index index)
{
    struct ms_conf_state conf;

    init(admission, id, THREE, false);
    conf = three(admission, registered);
    admission_set_membership(admission, &conf, index);
}

static struct peers_hello hello_to(const struct admission *admission, node_id to)
{
    struct peers_hello hello;

    admission_hello(admission, &hello);
    hello.to = to;
    return hello;
}

static enum peers_rejection check_hello_at(struct admission *local,
                                           const struct peers_hello *peer_hello, uint64_t ms)
{
    char text[200] = "";
    enum peers_rejection result =
        admission_check_hello(local, peer_hello, after_ms(ms), text, sizeof(text));

    cr_assert_eq(result == PEERS_ADMITTED, text[0] == '\0', "a rejection must have a reason: %s",
                 text);
    return result;
}

static enum peers_rejection check_hello(struct admission *local, const struct admission *peer)
{
    const struct peers_hello hello = hello_to(peer, local->self);

    return check_hello_at(local, &hello, 0);
}

/*
 * Makes `acceptor` validate the hello message of `dialer`, and reports any rejection back to
 * `dialer`.
 */
static enum peers_rejection dial(struct admission *acceptor, struct admission *dialer, uint64_t ms)
{
    const struct peers_hello hello = hello_to(dialer, acceptor->self);
    const struct peers_hello response = hello_to(acceptor, dialer->self);
    char text[200] = "";
    enum peers_rejection result =
        admission_check_hello(acceptor, &hello, after_ms(ms), text, sizeof(text));

    if (result != PEERS_ADMITTED) {
        admission_handle_rejection(dialer, &response, result, text, after_ms(ms));
    }
    return result;
}

static void remove_member(struct ms_conf_state *conf, node_id id)
{
    uint32_t kept = 0;

    for (uint32_t i = 0; i < conf->member_count; i++) {
        if (conf->members[i].id != id) {
            conf->members[kept++] = conf->members[i];
        }
    }
    conf->member_count = kept;
}

/* ---- cluster id ---- */

Test(admission, cluster_id_depends_only_on_cluster_list)
{
    struct admission a;
    struct admission b;
    struct admission c;

    init(&a, 1, THREE, false);
    init(&b, 3, THREE, false);
    init(&c, 3, OTHER, false);
    cr_assert_neq(admission_bootstrap_cluster_id(&a), 0);
    cr_assert_eq(admission_bootstrap_cluster_id(&a), admission_bootstrap_cluster_id(&b));
    cr_assert_neq(admission_bootstrap_cluster_id(&a), admission_bootstrap_cluster_id(&c));
    init(&c, 1, "http://127.0.0.1:9021,http://127.0.0.1:9023,http://127.0.0.1:9022", false);
    cr_assert_neq(admission_bootstrap_cluster_id(&a), admission_bootstrap_cluster_id(&c),
                  "the order of the list determines the member ids");
    init(&c, 1, "http://127.0.0.1:9021/,http://127.0.0.1:9022,http://127.0.0.1:9023/", false);
    cr_assert_eq(admission_bootstrap_cluster_id(&a), admission_bootstrap_cluster_id(&c),
                 "a trailing slash must be ignored");
}

Test(admission, malformed_list_is_rejected)
{
    static struct ms_config config = {.id = 1, .cluster = "http://127.0.0.1:9021,nonsense"};
    static struct admission admission;
    struct ms_err err;

    cr_assert_eq(admission_init(&admission, &config, 1, start, &err), MS_EINVAL);
    cr_assert_not_null(strstr(err.text, "--cluster"));
}

/* ---- bootstrap ---- */

Test(admission, initial_members_admit_each_other_before_applying)
{
    struct admission a;
    struct admission b;

    init(&a, 1, THREE, false);
    init(&b, 2, THREE, false);
    admission_set_bootstrapping(&a, true);
    admission_set_bootstrapping(&b, true);
    cr_assert_eq(check_hello(&a, &b), PEERS_ADMITTED);
    cr_assert_eq(check_hello(&b, &a), PEERS_ADMITTED);
}

Test(admission, partly_applied_bootstrap_admits_all_initial_members)
{
    struct admission a;
    struct admission b;
    struct ms_conf_state conf;

    init(&a, 1, THREE, false);
    init(&b, 2, THREE, false);
    conf = three(&a, false);
    conf.member_count = 1;
    admission_set_membership(&a, &conf, 1);
    cr_assert_eq(check_hello(&a, &b), PEERS_ADMITTED);
    conf = three(&a, false);
    admission_set_membership(&a, &conf, 3);
    cr_assert_eq(check_hello(&a, &b), PEERS_ADMITTED,
                 "an initial member is admitted before it has applied anything");
    cr_assert_eq(check_hello(&b, &a), PEERS_ADMITTED);
}

Test(admission, bootstrap_waits_until_all_peers_are_tried)
{
    struct admission a;

    init(&a, 1, THREE, false);
    cr_assert(!admission_elections_disabled(&a, start), "the node is not bootstrapping yet");
    admission_set_bootstrapping(&a, true);
    cr_assert(admission_elections_disabled(&a, start));
    admission_connected(&a, 2);
    cr_assert(admission_elections_disabled(&a, start));
    admission_connected(&a, 3);
    cr_assert(!admission_elections_disabled(&a, start));
}

Test(admission, bootstrap_does_not_wait_for_absent_peers)
{
    struct admission a;
    struct admission b;

    init(&a, 1, THREE, false);
    init(&b, 2, OTHER, false);
    admission_set_bootstrapping(&a, true);
    admission_mark_tried(&a, 2);
    admission_mark_tried(&a, 3);
    cr_assert(!admission_elections_disabled(&a, start));
    cr_assert_eq(dial(&a, &b, 0), PEERS_REJECTED_CLUSTER);
    cr_assert(admission_elections_disabled(&a, start),
              "the peer connected with a conflicting list");
}

Test(admission, bootstrap_waits_at_most_one_election_timeout)
{
    struct admission a;

    init(&a, 1, THREE, false);
    admission_set_bootstrapping(&a, true);
    admission_connected(&a, 2);
    cr_assert(admission_elections_disabled(&a, after_ms(ELECTION_MS - 1)));
    cr_assert(!admission_elections_disabled(&a, after_ms(ELECTION_MS)));
}

Test(admission, single_node_bootstrap_does_not_wait)
{
    struct admission a;

    init(&a, 1, "http://127.0.0.1:9021", false);
    admission_set_bootstrapping(&a, true);
    cr_assert(!admission_elections_disabled(&a, start));
}

Test(admission, conflicting_lists_block_bootstrap_until_resolved)
{
    struct admission a;
    struct admission b;
    struct admission c;

    init(&a, 1, THREE, false);
    init(&b, 2, OTHER, false);
    init(&c, 3, THREE, false);
    admission_set_bootstrapping(&a, true);
    admission_set_bootstrapping(&b, true);
    admission_set_bootstrapping(&c, true);
    cr_assert_eq(dial(&a, &b, 0), PEERS_REJECTED_CLUSTER);
    cr_assert_eq(dial(&b, &a, 0), PEERS_REJECTED_CLUSTER);
    admission_connected(&a, 3);
    cr_assert(admission_elections_disabled(&a, after_ms(2 * ELECTION_MS)), "the rejecting node");
    cr_assert(admission_elections_disabled(&b, after_ms(2 * ELECTION_MS)), "the rejected node");

    /*
     * Restart the misconfigured node with an empty data directory and the correct --cluster list.
     */
    init(&b, 2, THREE, false);
    admission_set_bootstrapping(&b, true);
    cr_assert_eq(dial(&a, &b, 3 * ELECTION_MS), PEERS_ADMITTED);
    cr_assert(!admission_elections_disabled(&a, after_ms(3 * ELECTION_MS)));
}

Test(admission, conflict_expires)
{
    struct admission a;
    struct admission b;

    init(&a, 1, THREE, false);
    init(&b, 2, OTHER, false);
    admission_set_bootstrapping(&a, true);
    cr_assert_eq(dial(&a, &b, 0), PEERS_REJECTED_CLUSTER);
    cr_assert(admission_elections_disabled(&a, after_ms(9000)));
    cr_assert(!admission_elections_disabled(&a, after_ms(60000)));
}

Test(admission, running_cluster_ignores_conflicting_bootstrap)
{
    struct admission a;
    struct admission b;

    init_member(&a, 1, true, 7);
    init(&b, 2, OTHER, false);
    admission_set_bootstrapping(&b, true);
    cr_assert_eq(dial(&a, &b, 0), PEERS_REJECTED_CLUSTER);
    cr_assert(!admission_elections_disabled(&a, start));
    cr_assert(admission_elections_disabled(&b, after_ms(2 * ELECTION_MS)));
    cr_assert_eq(dial(&b, &a, 0), PEERS_REJECTED_CLUSTER);
    cr_assert_eq(admission_member_status(&a, after_ms(60000)), ADMISSION_ACTIVE);
}

/* ---- members ---- */

Test(admission, members_are_admitted_and_unknown_peers_rejected)
{
    struct admission a;
    struct admission b;
    struct peers_hello hello;

    init_member(&a, 1, true, 7);
    init_member(&b, 2, true, 7);
    cr_assert_eq(check_hello(&a, &b), PEERS_ADMITTED);
    hello = hello_to(&b, 1);
    hello.from = 9;
    cr_assert_eq(check_hello_at(&a, &hello, 0), PEERS_REJECTED_UNKNOWN_PEER);
}

Test(admission, invalid_identities_are_rejected)
{
    struct admission a;
    struct admission b;
    struct peers_hello hello;

    init_member(&a, 1, true, 7);
    init_member(&b, 2, true, 7);
    hello = hello_to(&b, 3);
    cr_assert_eq(check_hello_at(&a, &hello, 0), PEERS_REJECTED_IDENTITY,
                 "the hello is addressed to another member");
    hello = hello_to(&b, 1);
    hello.from = 1;
    cr_assert_eq(check_hello_at(&a, &hello, 0), PEERS_REJECTED_IDENTITY,
                 "the peer claims this node's id");
    hello.from = 0;
    cr_assert_eq(check_hello_at(&a, &hello, 0), PEERS_REJECTED_IDENTITY);
    hello = hello_to(&b, 1);
    hello.data_id = 0;
    cr_assert_eq(check_hello_at(&a, &hello, 0), PEERS_REJECTED_IDENTITY);
}

Test(admission, only_a_new_node_in_a_running_cluster_is_told_to_join)
{
    for (int is_new = 0; is_new < 4; is_new++) {
        struct admission node;
        struct admission peer;
        struct peers_hello hello;
        char text[200];

        init_member(&node, 1, true, 7);
        init_member(&peer, 2, true, 7);
        node.bootstrapping = (is_new & 1) != 0;
        peer.bootstrapping = (is_new & 2) != 0;
        hello = hello_to(&peer, 3);
        cr_assert_eq(admission_check_hello(&node, &hello, after_ms(0), text, sizeof(text)),
                     PEERS_REJECTED_IDENTITY);
        cr_assert_eq(strstr(text, "--join") != NULL, is_new == 1, "%s", text);
    }
}

Test(admission, contacts_are_the_other_members)
{
    struct admission a;
    struct peers_member contacts[ADMISSION_CONTACTS_MAX];

    init_member(&a, 2, true, 7);
    cr_assert_eq(admission_contacts(&a, contacts), 2);
    cr_assert_eq(contacts[0].id, 1);
    cr_assert_eq(contacts[1].id, 3);
    cr_assert_str_eq(contacts[1].url, "http://127.0.0.1:9023");
}

/* ---- removal ---- */

Test(admission, removed_node_learns_of_removal_on_reconnect)
{
    struct admission a;
    struct admission c;
    struct ms_conf_state conf;

    init_member(&a, 1, true, 7);
    init_member(&c, 3, true, 7);
    conf = three(&a, true);
    remove_member(&conf, 3);
    admission_connected(&a, 3);
    admission_set_membership(&a, &conf, 9);
    cr_assert_eq(dial(&a, &c, 0), PEERS_ADMITTED, "the existing connection has a grace period");
    cr_assert_eq(dial(&a, &c, 1000), PEERS_REJECTED_REMOVED);
    cr_assert_eq(admission_member_status(&c, start), ADMISSION_REMOVED);
}

/*
 * A member that was removed while offline must be rejected as soon as it connects, because the
 * rejection is how it learns of its removal. If the connection were accepted, it would never be
 * checked again, and the member would never find out.
 */
Test(admission, member_removed_while_offline_gets_no_grace_period)
{
    struct admission a;
    struct admission c;
    struct ms_conf_state conf;

    init_member(&a, 1, true, 7);
    init_member(&c, 3, true, 7);
    conf = three(&a, true);
    remove_member(&conf, 3);
    admission_connected(&a, 3);
    admission_disconnected(&a, 3);
    admission_set_membership(&a, &conf, 9);
    cr_assert_eq(dial(&a, &c, 0), PEERS_REJECTED_REMOVED);
    cr_assert_eq(admission_member_status(&c, start), ADMISSION_REMOVED);
}

Test(admission, lagging_member_admits_peer_with_newer_membership)
{
    struct admission a;
    struct admission d;
    struct ms_conf_state conf;

    init_member(&a, 1, true, 7);
    init(&d, 4, THREE ",http://127.0.0.1:9024", true);
    conf = three(&a, true);
    conf.members[3] = conf.members[2];
    conf.members[3].id = 4;
    conf.members[3].data_id = data_of(4);
    conf.member_count = 4;
    admission_set_membership(&d, &conf, 9);
    cr_assert_eq(check_hello(&a, &d), PEERS_ADMITTED);
    cr_assert_eq(dial(&d, &a, 0), PEERS_ADMITTED);
}

Test(admission, removal_claim_from_lagging_peer_is_ignored)
{
    struct admission a;
    struct admission c;
    struct peers_hello peer_hello;

    init_member(&a, 1, true, 7);
    init_member(&c, 3, true, 9);
    peer_hello = hello_to(&a, 3);
    admission_handle_rejection(&c, &peer_hello, PEERS_REJECTED_REMOVED, "", start);
    cr_assert_eq(admission_member_status(&c, start), ADMISSION_ACTIVE);
    peer_hello.conf_index = 12;
    peer_hello.cluster_id++;
    admission_handle_rejection(&c, &peer_hello, PEERS_REJECTED_REMOVED, "", start);
    cr_assert_eq(admission_member_status(&c, start), ADMISSION_ACTIVE,
                 "a removal claim from another cluster must be ignored");
    peer_hello.cluster_id--;
    admission_handle_rejection(&c, &peer_hello, PEERS_REJECTED_REMOVED, "", start);
    cr_assert_eq(admission_member_status(&c, start), ADMISSION_REMOVED);
}

Test(admission, removed_initial_member_that_never_started_is_unknown)
{
    struct admission a;
    struct admission c;
    struct ms_conf_state conf;

    init_member(&a, 1, true, 7);
    conf = three(&a, true);
    remove_member(&conf, 3);
    admission_set_membership(&a, &conf, 9);
    init(&c, 3, THREE, false);
    admission_set_bootstrapping(&c, true);
    cr_assert_eq(dial(&a, &c, 0), PEERS_REJECTED_UNKNOWN_PEER);
    cr_assert_eq(admission_member_status(&c, after_ms(60000)), ADMISSION_ACTIVE);
}

/* ---- data directories ---- */

Test(admission, lost_data_dir_is_rejected_and_the_node_stops)
{
    struct admission a;
    struct admission b;
    struct admission c;

    init_member(&a, 1, true, 7);
    init_member(&b, 2, true, 7);
    init(&c, 3, THREE, false);
    c.data_id = 0xeeee;
    admission_set_bootstrapping(&c, true);
    cr_assert_eq(dial(&a, &c, 0), PEERS_REJECTED_DATA);
    cr_assert(admission_elections_disabled(&c, after_ms(2 * ELECTION_MS)));
    cr_assert_eq(admission_member_status(&c, after_ms(ELECTION_MS)), ADMISSION_ACTIVE);
    cr_assert_eq(dial(&b, &c, ELECTION_MS), PEERS_REJECTED_DATA);
    cr_assert_eq(admission_member_status(&c, after_ms(2 * ELECTION_MS)), ADMISSION_DATA_LOST);
}

/* Member `b` has never run, so it admits the wiped member `c`, before or after `a` rejects it. */
Test(admission, a_wiped_member_forms_no_second_cluster_while_the_first_is_reachable)
{
    for (int is_b_first = 0; is_b_first < 2; is_b_first++) {
        struct admission a;
        struct admission c;

        init_member(&a, 1, true, 7);
        init(&c, 3, THREE, false);
        c.data_id = 0xeeee;
        admission_set_bootstrapping(&c, true);
        if (is_b_first) {
            admission_connected(&c, 2);
        }
        cr_assert_eq(dial(&a, &c, 0), PEERS_REJECTED_DATA);
        if (!is_b_first) {
            admission_connected(&c, 2);
        }
        cr_assert(admission_elections_disabled(&c, after_ms(ELECTION_MS)));
        cr_assert_eq(admission_member_status(&c, after_ms(2 * ELECTION_MS)), ADMISSION_DATA_LOST);
    }
}

Test(admission, a_member_that_was_wiped_before_the_first_election_can_bootstrap)
{
    struct admission a;
    struct admission c;

    init_member(&a, 1, false, 3);
    admission_set_bootstrapping(&a, true);
    admission_pin_data_id(&a, 3, data_of(3));
    init(&c, 3, THREE, false);
    c.data_id = 0xeeee;
    admission_set_bootstrapping(&c, true);
    cr_assert_eq(dial(&a, &c, 0), PEERS_REJECTED_DATA);
    admission_connected(&c, 2);
    cr_assert_not(admission_elections_disabled(&c, after_ms(2 * ELECTION_MS)));
    cr_assert_eq(admission_member_status(&c, after_ms(2 * ELECTION_MS)), ADMISSION_ACTIVE);
}

Test(admission, readded_node_survives_rejection_by_lagging_member)
{
    struct admission a;
    struct admission b;
    struct admission c;
    struct ms_conf_state conf;

    /*
     * Node `a` keeps its initial membership, as if it had not applied any membership changes yet.
     */
    init_member(&a, 1, true, 7);
    init_member(&b, 2, true, 7);
    conf = three(&b, true);
    conf.members[2].data_id = 0;
    admission_set_membership(&b, &conf, 12);
    init(&c, 3, THREE, true);
    c.data_id = 0xeeee;
    cr_assert_eq(dial(&a, &c, 0), PEERS_REJECTED_DATA);
    cr_assert_eq(dial(&b, &c, 0), PEERS_ADMITTED);
    admission_connected(&c, 2);
    conf = three(&b, true);
    /*
     * Node `c` has replaced an earlier member with the same id, and is catching up. Give `c` a
     * membership that is newer than that of node `a`, but that still lists the earlier member.
     */
    admission_set_membership(&c, &conf, 9);
    cr_assert_eq(dial(&b, &c, 100), PEERS_ADMITTED);
    cr_assert_eq(dial(&a, &c, 100), PEERS_REJECTED_DATA);
    cr_assert_eq(admission_member_status(&c, after_ms(60000)), ADMISSION_ACTIVE);
    admission_disconnected(&c, 2);
    admission_connected(&c, 2);
    cr_assert_eq(admission_member_status(&c, after_ms(60000)), ADMISSION_ACTIVE);
}

Test(admission, first_data_id_is_pinned_until_one_is_registered)
{
    struct admission a;
    struct admission c;
    struct ms_conf_state conf;
    struct peers_hello hello;

    init_member(&a, 1, false, 3);
    init_member(&c, 3, false, 3);
    cr_assert_eq(admission_data_id(&a, 3), 0);
    cr_assert_eq(admission_data_id(&a, 1), data_of(1), "the local data id");
    cr_assert_eq(check_hello(&a, &c), PEERS_ADMITTED);
    cr_assert_eq(admission_data_id(&a, 3), data_of(3));
    hello = hello_to(&c, 1);
    hello.data_id = 0xeeee;
    cr_assert_eq(check_hello_at(&a, &hello, 0), PEERS_REJECTED_DATA);

    /*
     * A node remembers the data directory id of each member. That id survives an unrelated
     * membership change, but is forgotten if the member is removed and added again.
     */
    conf = three(&a, false);
    conf.members[1].data_id = data_of(2);
    admission_set_membership(&a, &conf, 5);
    cr_assert_eq(admission_data_id(&a, 3), data_of(3));
    remove_member(&conf, 3);
    admission_set_membership(&a, &conf, 6);
    conf = three(&a, false);
    admission_set_membership(&a, &conf, 7);
    hello.cluster_id = 0;
    cr_assert_eq(check_hello_at(&a, &hello, 0), PEERS_ADMITTED);

    conf.members[2].data_id = 0xeeee;
    admission_set_membership(&a, &conf, 8);
    cr_assert_eq(admission_data_id(&a, 3), 0, "the pin must be dropped after registration");
    cr_assert_eq(check_hello_at(&a, &hello, 0), PEERS_ADMITTED);
}

/* ---- joining ---- */

Test(admission, joining_node_is_known_by_cluster_id_zero)
{
    struct admission d;
    struct peers_hello hello;
    struct peers_member contacts[ADMISSION_CONTACTS_MAX];

    init(&d, 4, THREE ",http://127.0.0.1:9024", true);
    cr_assert(admission_is_joining(&d));
    hello = hello_to(&d, 1);
    cr_assert_eq(hello.cluster_id, 0);
    cr_assert_eq(admission_contacts(&d, contacts), 3);
    cr_assert_eq(contacts[2].id, 3);
    cr_assert(!admission_elections_disabled(&d, start), "a joining node is not bootstrapping");
}

Test(admission, joining_node_with_an_id_beyond_the_list_does_not_dial_itself)
{
    struct admission d;
    struct peers_member contacts[ADMISSION_CONTACTS_MAX];

    init(&d, 77, THREE ",http://127.0.0.1:9024", true);
    cr_assert_eq(admission_contacts(&d, contacts), 3);
}

Test(admission, joining_node_must_have_been_added)
{
    struct admission a;
    struct admission d;
    struct ms_conf_state conf;

    init_member(&a, 1, true, 7);
    init(&d, 4, THREE ",http://127.0.0.1:9024", true);
    cr_assert_eq(dial(&a, &d, 0), PEERS_REJECTED_UNKNOWN_PEER);
    cr_assert_eq(admission_member_status(&d, after_ms(60000)), ADMISSION_ACTIVE,
                 "the node must keep waiting");
    conf = three(&a, true);
    conf.members[3] = conf.members[2];
    conf.members[3].id = 4;
    conf.members[3].data_id = 0;
    conf.member_count = 4;
    admission_set_membership(&a, &conf, 9);
    cr_assert_eq(dial(&a, &d, 0), PEERS_ADMITTED);
    cr_assert_eq(admission_data_id(&a, 4), data_of(4));
}

Test(admission, joining_node_stays_with_the_cluster_that_admitted_it_first)
{
    struct admission a;
    struct admission d;
    struct peers_hello hello;

    init_member(&a, 1, true, 7);
    init(&d, 4, THREE ",http://127.0.0.1:9024", true);
    hello = hello_to(&a, 4);
    hello.from = 9;
    cr_assert_eq(check_hello_at(&d, &hello, 0), PEERS_REJECTED_UNKNOWN_PEER,
                 "the peer is not in --cluster");
    hello.from = 1;
    cr_assert_eq(check_hello_at(&d, &hello, 0), PEERS_ADMITTED);
    admission_connected(&d, 1);
    hello.from = 9;
    cr_assert_eq(check_hello_at(&d, &hello, 0), PEERS_ADMITTED,
                 "the peer is in the same cluster as member 1");
    hello.from = 2;
    hello.cluster_id++;
    cr_assert_eq(check_hello_at(&d, &hello, 0), PEERS_REJECTED_CLUSTER);
    hello.cluster_id = 0;
    cr_assert_eq(check_hello_at(&d, &hello, 0), PEERS_REJECTED_UNKNOWN_PEER,
                 "the peer is also joining");
}

Test(admission, member_without_its_log_admits_the_successors_of_the_listed_members)
{
    struct admission a;
    struct admission c;
    struct peers_hello hello;
    const struct ms_conf_state none = {0};

    init_member(&a, 1, true, 7);
    init(&c, 3, THREE, false);
    admission_rejoin(&c, 0);
    admission_set_membership(&c, &none, 0);
    hello = hello_to(&a, 3);
    hello.from = 9;
    cr_assert_eq(check_hello_at(&c, &hello, 0), PEERS_ADMITTED);
    admission_set_membership(&c, &a.conf, 7);
    hello.cluster_id++;
    cr_assert_eq(check_hello_at(&c, &hello, 0), PEERS_REJECTED_CLUSTER);
}

/*
 * While a joining node replays the log, it applies old memberships that do not include it yet. It
 * must not be treated as removed because of them.
 */
Test(admission, joining_node_replaying_log_is_not_treated_as_removed)
{
    struct admission a;
    struct admission d;
    struct ms_conf_state conf;
    struct peers_hello hello;
    struct peers_member contacts[ADMISSION_CONTACTS_MAX];

    init_member(&a, 1, true, 7);
    init(&d, 4, THREE ",http://127.0.0.1:9024", true);
    conf = three(&a, false);
    admission_set_membership(&d, &conf, 3);
    hello = hello_to(&d, 1);
    cr_assert_eq(hello.cluster_id, 0, "the node has not applied its own addition yet");
    cr_assert_eq(check_hello(&a, &d), PEERS_REJECTED_UNKNOWN_PEER);
    /* The applied membership has only two members so far, but --cluster lists more. */
    conf.member_count = 2;
    admission_set_membership(&d, &conf, 2);
    cr_assert_eq(admission_contacts(&d, contacts), 3);

    conf = three(&a, true);
    conf.members[3] = conf.members[2];
    conf.members[3].id = 4;
    conf.members[3].data_id = data_of(4);
    conf.member_count = 4;
    admission_set_membership(&d, &conf, 9);
    cr_assert(!admission_is_joining(&d));
    hello = hello_to(&d, 1);
    cr_assert_eq(hello.cluster_id, conf.cluster_id);
}

Test(admission, unknown_reasons_of_later_versions_are_ignored)
{
    struct admission a;
    struct peers_hello peer_hello;

    init_member(&a, 1, true, 7);
    peer_hello = hello_to(&a, 2);
    admission_handle_rejection(&a, &peer_hello, (enum peers_rejection)99, "", start);
    admission_handle_rejection(&a, &peer_hello, PEERS_ADMITTED, "", start);
    cr_assert_eq(admission_member_status(&a, after_ms(60000)), ADMISSION_ACTIVE);
}
