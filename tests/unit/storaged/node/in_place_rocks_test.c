/*
 * Tests how a checkpoint that is received in place meets interruptions, restarts and corruption.
 */
#define FIXTURE_STORAGE  MS_STORAGE_ROCKSDB
#define FIXTURE_RAFT_LOG MS_RAFT_LOG_WAL

#include <fcntl.h>
#include <glob.h>

#include "common/node/files.h"
#include "common/node/version.h"
#include "storaged/divergence/placeholder.h"
#include "storaged/offline/check.h"
#include "storaged/snapshot/checkpoint_stream.h"
#include "tests/unit/storaged/node/install_fixture.h"

#define INDEX         5
#define PADDING_BYTES (1 << 20)
#define GONE          "state-rocksdb/gone-*"
#define EPOCHS        "state-rocksdb/epoch-*"

static struct node_fixture node;
static struct shipped_snapshot checkpoint;
static char found[2 * PATH_MAX];

/* Counts the matches in the data directory, and stores the last one in `found`. */
static size_t count(const char *pattern)
{
    glob_t paths = {0};
    size_t matches;

    (void)snprintf(found, sizeof(found), "%s/%s", node.config.node_dir, pattern);
    if (glob(found, 0, NULL, &paths) == 0) {
        (void)snprintf(found, sizeof(found), "%s", paths.gl_pathv[paths.gl_pathc - 1]);
    }
    matches = paths.gl_pathc;
    globfree(&paths);
    return matches;
}

/* Creates a file in the only state. */
static void add_file(const char *name, off_t bytes)
{
    int dir_fd;
    int fd;

    cr_assert_eq(count(EPOCHS), 1);
    dir_fd = open(found, O_RDONLY | O_CLOEXEC);
    fd = openat(dir_fd, name, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
    cr_assert_eq(ftruncate(fd, bytes), 0);
    (void)close(fd);
    (void)close(dir_fd);
}

static void start_with(raft_index entries)
{
    fixture_init(&node);
    expect_states(&node, 1, 0, 0);
    set_conf(&node);
    while (node.index < entries) {
        replicate_put(&node, node.index + 1);
    }
}

/* Makes a checkpoint of several chunks, and starts a node that has only the first entry. */
static void begin(void)
{
    static atomic_bool is_canceled;
    static struct engine_snapshot_info info;
    static uint8_t data[2 * PADDING_BYTES];
    struct checkpoint_stream *stream;

    start_with(INDEX);
    fixture_restart(&node, MS_END_KILLED); /* This saves the summary. */
    store_node_destroy(node.node);
    node.node = NULL;
    cr_assert(placeholder_read_summary(&node.config, &info));
    info.cluster_version = MS_CLUSTER_VERSION_3;
    checkpoint = (struct shipped_snapshot){
        .index = INDEX, .term = 1, .conf_bytes = info.conf_bytes, .data = data};
    memcpy(checkpoint.conf, info.conf, info.conf_bytes);
    add_file("999999.sst", PADDING_BYTES);
    cr_assert_eq(
        checkpoint_stream_create(found, &info, &is_canceled, &stream, &checkpoint.size_bytes, NULL),
        MS_OK);
    cr_assert_gt(checkpoint_stream_read(stream, data, sizeof(data), 0), PADDING_BYTES);
    checkpoint_stream_destroy(stream);
    fixture_fini(&node);
    start_with(1);
}

static void end(void)
{
    fixture_fini(&node);
}

static void install(void)
{
    reset_log_to_snapshot(&node, &checkpoint);
    cr_assert_eq(count(EPOCHS), 2, "the log must depend only on an ordinary state");
    cr_assert_eq(count("snap/*") + count(GONE), 0);
    send_apply_snapshot(&node, &checkpoint);
    expect_done(&node, INDEX);
    cr_assert_eq(count(EPOCHS "/RECEIVED*"), 0);
}

static void corrupt_received_files(void)
{
    cr_assert_eq(count(GONE "/CURRENT"), 1);
    cr_assert_eq(truncate(found, 1), 0);
}

/* Runs the node until it exits, and returns the reason. */
static int run_until_exit(void)
{
    struct ms_err err;
    int rc;

    while ((rc = store_node_tick(node.node, ms_clock_now(), &err)) == MS_OK || rc == MS_EAGAIN) {
        (void)poll(&(struct pollfd){.fd = store_node_fd(node.node), .events = POLLIN}, 1, 100);
    }
    return rc;
}

static void reject_corruption(void *ctx, enum ms_offline_state state, const char *part,
                              const char *name, const char *text)
{
    (void)ctx;
    cr_assert_neq(state, MS_OFFLINE_CORRUPT, "%s %s: %s", part, name, text);
}

static void ignore_progress(void *ctx, const char *part, uint64_t done_bytes, uint64_t total_bytes)
{
    (void)ctx;
    (void)part;
    (void)done_bytes;
    (void)total_bytes;
}

static void stop_and_check(void)
{
    const struct check_options options = {
        .config = &node.config,
        .events = {.finding = reject_corruption, .progress = ignore_progress}};
    struct ms_err err = {.status = MS_OK};

    store_node_destroy(node.node);
    node.node = NULL;
    cr_assert_eq(check_node(&options, &err), MS_OK, "%s", err.text);
}

TestSuite(in_place, .init = begin, .fini = end);

Test(in_place, a_transfer_resumes_with_a_new_raftd_but_not_for_another_checkpoint)
{
    struct shipped_snapshot other = checkpoint;
    struct ms_snap_progress progress;

    other.size_bytes++;
    begin_transfer(&node, 1, &other, &progress);
    send_up_to(&node, 1, &other, PADDING_BYTES / 2, &progress);
    begin_transfer(&node, 2, &checkpoint, &progress);
    cr_assert_eq(progress.offset, 0);
    send_up_to(&node, 2, &checkpoint, PADDING_BYTES / 2, &progress);
    expect_states(&node, 1, 1, 1);
    begin_transfer(&node, 1, &checkpoint, &progress);
    cr_assert_eq(progress.offset, PADDING_BYTES / 2);
    transfer_all(&node, 2, &checkpoint);
    install();
}

Test(in_place, a_complete_checkpoint_survives_only_a_restart_of_storaged)
{
    transfer_all(&node, 1, &checkpoint);
    fixture_restart(&node, MS_END_NONE);
    cr_assert_eq(count(GONE), 0);
    expect_states(&node, 1, 1, 1);
    transfer_all(&node, 1, &checkpoint);
    fixture_restart(&node, MS_END_KILLED);
    expect_states(&node, 1, 1, 1);
    install();
}

Test(in_place, a_claim_that_the_log_lacks_is_undone)
{
    char newest[sizeof(found) + 1];

    transfer_all(&node, 1, &checkpoint);
    cr_assert_eq(count(EPOCHS), 1);
    (void)snprintf(newest, sizeof(newest), "%s0", found);
    cr_assert_eq(count(GONE), 1);
    cr_assert_eq(rename(found, newest), 0);
    stop_and_check();
    fixture_restart(&node, MS_END_KILLED);
    expect_states(&node, 1, 1, 1);
    install();
}

Test(in_place, a_label_that_the_previous_release_left_is_removed)
{
    transfer_all(&node, 1, &checkpoint);
    reset_log_to_snapshot(&node, &checkpoint);
    fixture_restart(&node, MS_END_NONE);
    add_file("RECEIVED-2-1-7", 0);
    fixture_restart(&node, MS_END_NONE);
    add_file("RECEIVED-9-1-7", 0); /* The only state stays even if the log is behind its label. */
    fixture_restart(&node, MS_END_NONE);
    expect_states(&node, INDEX + 1, INDEX, INDEX);
    cr_assert_eq(count(EPOCHS "/RECEIVED*") + count(MS_NODE_FILE_QUARANTINE), 0);
}

Test(in_place, a_log_that_reaches_the_checkpoint_gets_a_file)
{
    while (node.index < INDEX) {
        fixture_append(&node, node.index + 1);
    }
    transfer_all(&node, 1, &checkpoint);
    cr_assert_eq(count("snap/*.received"), 1);
    cr_assert_eq(count(GONE), 0);
}

Test(in_place, a_checkpoint_that_cannot_be_opened_is_repaired)
{
    transfer_all(&node, 1, &checkpoint);
    corrupt_received_files();
    reset_log_to_snapshot(&node, &checkpoint);
    send_apply_snapshot(&node, &checkpoint);
    cr_assert_eq(run_until_exit(), MS_ECORRUPT);
    fixture_restart(&node, MS_END_CRASHED);
    cr_assert_eq(count(MS_NODE_FILE_QUARANTINE), 1);
}

Test(in_place, a_corrupt_checkpoint_is_repaired_after_a_restart_before_the_log_reset)
{
    transfer_all(&node, 1, &checkpoint);
    corrupt_received_files();
    fixture_restart(&node, MS_END_KILLED);
    expect_states(&node, 1, 1, 1);
    reset_log_to_snapshot(&node, &checkpoint);
    send_apply_snapshot(&node, &checkpoint);
    cr_assert_eq(run_until_exit(), MS_ECORRUPT);
    fixture_restart(&node, MS_END_CRASHED);
    cr_assert_eq(count(MS_NODE_FILE_QUARANTINE), 1);
}

Test(in_place, a_corrupt_checkpoint_is_repaired_after_a_crash_at_the_log_reset)
{
    static struct engine_snapshot_info later = {.meta.applied = INDEX + 1, .conf_bytes = 1};

    transfer_all(&node, 1, &checkpoint);
    corrupt_received_files();
    reset_log_to_snapshot(&node, &checkpoint);
    fixture_restart(&node, MS_END_NONE);
    cr_assert_eq(count(MS_NODE_FILE_QUARANTINE), 1);
    /* The repair's snapshot arrives, and the node crashes before the log reaches it. */
    cr_assert(placeholder_save_header(&node.config, &later));
    fixture_restart(&node, MS_END_NONE);
    expect_states(&node, INDEX + 1, INDEX, INDEX);
}

Test(in_place, the_checkpoint_replaces_a_state_that_is_found_corrupt_at_the_log_reset)
{
    const struct quarantine unreadable = {
        .is_active = true, .has_placeholder = true, .is_only_unreadable = true};

    transfer_all(&node, 1, &checkpoint);
    cr_assert_eq(quarantine_store(&node.config, &unreadable, NULL), MS_OK);
    reset_log_to_snapshot(&node, &checkpoint); /* The log thread runs until storaged has exited. */
    fixture_restart(&node, MS_END_CRASHED);
    cr_assert_eq(run_until_exit(), MS_EUNAVAILABLE);
    fixture_restart(&node, MS_END_CRASHED);
    expect_states(&node, INDEX + 1, INDEX, INDEX);
    cr_assert_eq(count(MS_NODE_FILE_QUARANTINE), 0);
}
