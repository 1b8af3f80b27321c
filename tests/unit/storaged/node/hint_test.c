/*
 * Tests that a busy storaged writes the commit hint before it reports a batch as applied.
 */
#include "common/node/conf_state.h"
#include "common/node/identity_file.h"
#include "common/node/version.h"
#include "storaged/node/private.h"
#include "storaged/raft_link/private.h"
#include "tests/unit/storaged/node/fixture.h"

static struct node_fixture f;

static raft_index hinted_index(void)
{
    return commit_hint_read(f.config.node_dir, f.node->applier->hint.data_id).index;
}

/* Appends and applies a command as one batch. */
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

static void start_node(void)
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
}

static void stop_node(void)
{
    fixture_fini(&f);
}

TestSuite(node_hint, .init = start_node, .fini = stop_node);

Test(node_hint, every_batch_is_recorded)
{
    while (f.index < 100) {
        put();
        cr_assert_eq(hinted_index(), f.index);
    }
}

Test(node_hint, the_removal_of_the_last_other_voter_is_recorded)
{
    set_voters(1);
    cr_assert_eq(hinted_index(), f.index);
}
