/*
 * Tests the conditions under which the leader raises the cluster version. Also tests what happens
 * to a log entry that the members do not understand. The leader must not add such an entry to the
 * log, and a member must not skip one.
 */
#include "raftd/reports/cluster_version.h"

#include "common/base/le.h"
#include "common/kv/state_check.h"
#include "raftd/node/private.h"
#include "tests/unit/raftd/node/fixture.h"

#define TIMEOUT_MS 1000

static struct ms_config config = {.heartbeat_interval_ms = 100, .election_timeout_ms = TIMEOUT_MS};
static struct raft_basic_status basic = {
    .id = 1, .lead = 1, .state = RAFT_STATE_LEADER, .term_committed = true};
static const struct ms_conf_state conf = {.member_count = 3,
                                          .members = {{.id = 1, .flags = MS_CONF_VOTER},
                                                      {.id = 2, .flags = MS_CONF_VOTER},
                                                      {.id = 3, .flags = MS_CONF_LEARNER}}};
static struct cluster_version version = {.config = &config,
                                         .basic = &basic,
                                         .conf = &conf,
                                         .minimum = MS_CLUSTER_VERSION_1,
                                         .current = MS_CLUSTER_VERSION_1};
static struct ms_instant now = {.ns = 1};

static void report(node_id from, uint32_t allowed)
{
    uint8_t bytes[4];

    ms_le_put_u32(bytes, allowed);
    cr_assert_eq(cluster_version_handle_report(&version, from, bytes, sizeof(bytes), now), MS_OK);
}

Test(cluster_version, raise_waits_for_every_member)
{
    report(2, MS_CLUSTER_VERSION_2);
    report(4, MS_CLUSTER_VERSION_2);
    cr_assert_eq(cluster_version_run(&version, now), 0, "the learner has not reported");
    report(3, MS_CLUSTER_VERSION_1);
    cr_assert_eq(cluster_version_run(&version, now), 0);
    report(3, ms_version_cluster_max() + 1);
    cr_assert_eq(cluster_version_run(&version, now), MS_CLUSTER_VERSION_2);
    cr_assert_eq(cluster_version_run(&version, now), 0, "one proposal is pending");
}

Test(cluster_version, a_new_cluster_waits_for_its_listed_nodes)
{
    struct ms_conf_state growing = conf;

    config.auto_membership = true;
    strcpy(config.initial_cluster, "a=http://a:1,b=http://b:1,c=http://c:1");
    growing.member_count = 1;
    version.conf = &growing;
    version.minimum = MS_CLUSTER_VERSION_2;
    version.current = 0;
    cluster_version_applied(&version, MS_CLUSTER_VERSION_1);
    cluster_version_applied(&version, MS_CLUSTER_VERSION_2);
    cr_assert_eq(cluster_version_run(&version, now), 0);
    growing.member_count = 3;
    cr_assert_eq(cluster_version_run(&version, now), 0);
    growing.member_count = 1;
    cr_assert_eq(cluster_version_run(&version, now), ms_version_cluster_max(), "it has shrunk");
}

Test(cluster_version, report_of_a_silent_member_expires)
{
    report(2, MS_CLUSTER_VERSION_2);
    now = ms_clock_add_ms(now, TIMEOUT_MS);
    report(3, MS_CLUSTER_VERSION_2);
    cr_assert_eq(cluster_version_run(&version, now), 0);
}

Test(cluster_version, option_holds_the_version_back)
{
    config.max_cluster_version = MS_CLUSTER_VERSION_1;
    report(2, MS_CLUSTER_VERSION_2);
    report(3, MS_CLUSTER_VERSION_2);
    cr_assert_eq(cluster_version_run(&version, now), 0);
    config.max_cluster_version = 0;
    cr_assert_eq(cluster_version_run(&version, now), MS_CLUSTER_VERSION_2);
}

Test(cluster_version, later_command_waits_for_its_version)
{
    static const uint8_t body[MS_CHECK_HEADER_BYTES + MS_CHECK_MEMBER_BYTES];
    const struct ms_command command = {
        .kind = MS_COMMAND_STATE_CHECK, .body = body, .body_bytes = sizeof(body)};
    uint8_t bytes[MS_COMMAND_HEADER_BYTES + sizeof(body)];

    ms_command_encode(&command, bytes);
    cr_assert_eq(cluster_version_run(&version, now), 0);
    cr_assert_eq(cluster_version_check_command(&version, bytes, sizeof(bytes), now), MS_EAGAIN);
    now = ms_clock_add_ms(now, TIMEOUT_MS);
    cr_assert_eq(cluster_version_check_command(&version, bytes, sizeof(bytes), now), MS_EVERSION);
    cluster_version_applied(&version, MS_CLUSTER_VERSION_2);
    cr_assert_eq(cluster_version_check_command(&version, bytes, sizeof(bytes), now), MS_OK);
}

/* Sends a command from an apid, and checks that it is rejected without entering the log. */
static void expect_not_proposed(const struct ms_command *command, uint8_t format)
{
    struct world *world = world_create_leader();
    const raft_index applied = world->store.applied;
    const struct ms_propose body = {.id = {FAKE_FIRST_CLIENT_ID, 1}, .deadline_ns = UINT64_MAX};
    uint8_t bytes[128];

    ms_command_encode(command, bytes);
    bytes[0] = format;
    cr_assert_eq(ms_link_send_payload(&world->api[0], MS_IPC_PROPOSE, &body, bytes,
                                      ms_command_encoded_bytes(command)),
                 MS_OK);
    world_settle(world);
    api_expect_rejection(world, 0, 1, MS_REJECTED_VERSION);
    cr_assert_eq(world->store.applied, applied);
    world_destroy(world);
}

Test(cluster_version, apid_cannot_propose_what_would_stop_the_members)
{
    static const uint8_t body[8] = {MS_OP_TXN + 1};

    expect_not_proposed(&(struct ms_command){.kind = MS_COMMAND_COMPACT}, 9);
    expect_not_proposed(
        &(struct ms_command){.kind = MS_COMMAND_OP, .body = body, .body_bytes = sizeof(body)},
        MS_COMMAND_FORMAT_BODY);
    expect_not_proposed(
        &(struct ms_command){.kind = MS_COMMAND_CLUSTER_VERSION, .cluster_version = 77},
        MS_COMMAND_FORMAT_BODY);
}

Test(cluster_version, unknown_membership_change_stops_the_node)
{
    struct world *world = world_create_leader();
    const struct fake_entry *first = &world->store.entries[1];
    const struct raft_entry entry = {.index = 9,
                                     .type = first->header.type,
                                     .data = first->data,
                                     .len_bytes = first->header.len_bytes};
    struct raft_conf_change change;
    struct conf_record record;

    cr_assert_eq(raft_conf_change_decode(&entry, &change), MS_OK);
    first->data[(const uint8_t *)change.context - first->data] = MEMBER_CONTEXT_FORMAT + 1;
    cr_assert_eq(raftd_members_change_conf(&world->node->members, &entry, &record), MS_EVERSION);
    cr_assert_eq(world_run(world), MS_EVERSION);
    world_destroy(world);
}
