/*
 * Tests how storaged handles log entries that require a newer cluster version.
 */
#include "common/node/identity_file.h"
#include "common/node/version.h"
#include "tests/unit/storaged/node/fixture.h"

static uint8_t data[128];
static struct log_entry entry = {.term = 1, .data = data};

/* Starts a node, and durably appends an entry that raises the cluster version. */
static void append_raise(struct node_fixture *f, uint64_t version, char format_line[32])
{
    const struct ms_command command = {.kind = MS_COMMAND_CLUSTER_VERSION,
                                       .cluster_version = version};
    const struct ms_log_append append = {
        .seq = 1, .first_index = 1, .count = 1, .has_hard_state = 1, .hard_state = {.term = 1}};
    char path[MS_CONFIG_PATH_BYTES + 16];
    struct ms_log_durable durable;
    struct ms_apply_state apply;
    struct ms_log_state log;
    FILE *identity;

    fixture_init(f);
    (void)snprintf(path, sizeof(path), "%s/" MS_IDENTITY_FILE_NAME, f->config.node_dir);
    identity = fopen(path, "w+");
    cr_assert(identity != NULL && fputs("format = 1\n", identity) >= 0 && fflush(identity) == 0);
    fixture_connect_raftd(f, &log, &apply);
    ms_command_encode(&command, data);
    entry.data_bytes = (uint32_t)ms_command_encoded_bytes(&command);
    cr_assert_eq(
        link_fixture_entries(&f->log, MS_IPC_LOG_APPEND, &append, sizeof(append), 1, 1, &entry),
        MS_OK);
    link_fixture_expect(&f->log, MS_IPC_LOG_DURABLE, &durable, sizeof(durable));
    cr_assert_gt(pread(fileno(identity), format_line, 31, 0), 0);
    (void)fclose(identity);
}

Test(node_version, directory_is_marked_before_the_entry_is_applied)
{
    struct node_fixture f;
    char line[32] = "";

    append_raise(&f, MS_CLUSTER_VERSION_2, line);
    cr_assert_str_eq(line, "format = 2\n");
    fixture_fini(&f);
}

Test(node_version, unsupported_entry_stops_the_node_without_a_restart)
{
    const struct ms_apply_entries message = {.first_index = 1, .count = 1};
    struct node_fixture f;
    struct ms_err err;
    char line[32] = "";
    int rc;

    append_raise(&f, 77, line);
    cr_assert_eq(link_fixture_entries(&f.apply, MS_IPC_APPLY_ENTRIES, &message, sizeof(message), 1,
                                      1, &entry),
                 MS_OK);
    do {
        rc = store_node_run(f.node, ms_clock_now(), &err);
    } while (rc == MS_EAGAIN);
    cr_assert_eq(rc, MS_EVERSION);
    cr_assert_eq(store_node_exit(f.node), MS_EXIT_CANNOT_RUN);
    fixture_fini(&f);
}
