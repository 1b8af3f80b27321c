/*
 * Tests when a busy storaged passes the commit hint to the thread that writes it.
 */
#include "common/kv/auth_change.h"
#include "common/node/conf_state.h"
#include "common/node/identity_file.h"
#include "common/node/version.h"
#include "storaged/node/private.h"
#include "storaged/raft_link/private.h"
#include "tests/unit/storaged/node/fixture.h"

static struct node_fixture f;

static raft_index hinted_index(void)
{
    return f.node->applier->hint.position.index;
}

/* Appends and applies a command as one batch, without a tick. */
static void commit(const struct ms_command *command)
{
    const struct ms_log_append append = {.seq = ++f.seq,
                                         .first_index = ++f.index,
                                         .count = 1,
                                         .has_hard_state = 1,
                                         .hard_state = {.term = 1}};
    const struct ms_apply_entries apply = {.first_index = f.index, .count = 1};
    uint8_t data[256];
    const struct log_entry entry = {
        .term = 1, .data = data, .data_bytes = (uint32_t)ms_command_encoded_bytes(command)};
    struct ms_log_durable durable;
    struct ms_apply_done done;

    ms_command_encode(command, data);
    cr_assert_eq(link_fixture_entries(&f.log, MS_IPC_LOG_APPEND, &append, sizeof(append), f.index,
                                      1, &entry),
                 MS_OK);
    link_fixture_expect(&f.log, MS_IPC_LOG_DURABLE, &durable, sizeof(durable));
    cr_assert_eq(link_fixture_entries(&f.apply, MS_IPC_APPLY_ENTRIES, &apply, sizeof(apply),
                                      f.index, 1, &entry),
                 MS_OK);
    fixture_expect(&f, &f.apply, MS_IPC_APPLY_DONE, &done, sizeof(done));
    cr_assert_eq(done.applied, f.index);
}

static void put(void)
{
    commit(&(struct ms_command){.kind = MS_COMMAND_PUT,
                                .key = (const uint8_t *)"k",
                                .key_bytes = 1,
                                .value = (const uint8_t *)"v",
                                .value_bytes = 1});
}

static void set_voters(uint32_t count)
{
    const struct ms_apply_conf message = {.index = f.index + 1};
    struct ms_conf_state conf = {.cluster_id = 5, .member_count = count};
    uint8_t encoded[MS_CONF_STATE_BYTES_MAX];

    for (uint32_t i = 0; i < count; i++) {
        conf.members[i].id = i + 1;
        conf.members[i].flags = MS_CONF_VOTER;
    }
    ms_conf_state_encode(&conf, encoded);
    cr_assert_eq(ms_link_send_payload(&f.apply, MS_IPC_APPLY_CONF, &message, encoded,
                                      ms_conf_state_encoded_bytes(&conf)),
                 MS_OK);
    put();
}

static void start_busy_node(void)
{
    char path[MS_CONFIG_PATH_BYTES + 16];
    struct ms_apply_state apply;
    struct ms_log_state log;
    FILE *identity;

    fixture_init(&f);
    (void)snprintf(path, sizeof(path), "%s/" MS_IDENTITY_FILE_NAME, f.config.node_dir);
    identity = fopen(path, "w");
    cr_assert(identity != NULL && fputs("format = 1\n", identity) >= 0 && fclose(identity) == 0);
    fixture_connect_raftd(&f, &log, &apply);
    set_voters(2);
    commit(&(struct ms_command){.kind = MS_COMMAND_CLUSTER_VERSION,
                                .cluster_version = MS_CLUSTER_VERSION_2});
    while (f.index <= COMMIT_HINT_BATCHES_PER_TICK) {
        put();
    }
    cr_assert_lt(hinted_index(), f.index);
}

static void stop_node(void)
{
    fixture_fini(&f);
}

TestSuite(node_hint, .init = start_busy_node, .fini = stop_node);

Test(node_hint, a_put_waits_for_the_tick)
{
    fixture_tick(&f);
    cr_assert_eq(hinted_index(), f.index);
}

Test(node_hint, a_membership_change_does_not_wait)
{
    set_voters(1);
    cr_assert_eq(hinted_index(), f.index);
}

Test(node_hint, an_auth_change_does_not_wait)
{
    const struct ms_auth_change change = {.action = MS_AUTH_ADD_ROLE,
                                          .name = ms_bytes_of_text("role")};
    uint8_t body[64];

    ms_auth_change_encode(&change, body);
    commit(&(struct ms_command){.kind = MS_COMMAND_AUTH,
                                .user = MS_USER_SYSTEM,
                                .body = body,
                                .body_bytes = ms_auth_change_encoded_bytes(&change)});
    cr_assert_eq(hinted_index(), f.index);
    put();
    cr_assert_lt(hinted_index(), f.index);
}
