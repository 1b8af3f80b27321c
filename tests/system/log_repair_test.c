/*
 * A node can discard the oldest part of its Raft log if that part is corrupt (see
 * storaged/README.md). These tests interrupt the node at each step of that repair. The node first
 * saves its state. It then writes a log record which says that the state is saved. If the
 * interruption comes after that record, the node must recover. Otherwise the node must fail to
 * start and must not destroy any data.
 */
#include <fcntl.h>
#include <signal.h>
#include <unistd.h>

#include "common/le.h"
#include "storaged/wal/format.h"
#include "tests/free_port.h"
#include "tests/support/halt.h"
#include "tests/system/fixture.h"

SYSTEM_SUITE(log_repair);

#define OLD_SEGMENT "0000000000000001.wal"
#define NEW_SEGMENT "0000000000000002.wal"

enum {
    KEYS = 20,
    NEW_BLOCKS_MAX = 16 /* Upper limit on the number of blocks that a log repair writes. */
};

enum failure {
    STORAGED_KILLED,
    POWER_CUT
};

/* One step of the log repair. The step is complete once its record is in the new log segment. */
struct step {
    enum wal_record_type record;
    /* Minimum log index in the snapshot or compaction record that completes this repair step. */
    raft_index index;
    char path[FILES_PATH_BYTES];
};

static char peer_url[64];

static void spawn_node(void)
{
    const char *const arguments[] = {"--cluster", peer_url, NULL};

    node_spawn(&node, &(struct node_launch){.arguments = arguments});
}

static void start_node(void)
{
    spawn_node();
    node_wait_ready(&node);
}

static bool is_done(const void *ctx)
{
    const struct step *step = ctx;
    const int fd = open(step->path, O_RDONLY | O_CLOEXEC);
    uint8_t record[WAL_RECORD_HEADER_BYTES + sizeof(raft_index)];
    bool found = false;

    for (off_t block = 1; block < NEW_BLOCKS_MAX && !found; block++) {
        const off_t offset = block * WAL_BLOCK_BYTES + WAL_BATCH_HEADER_BYTES;

        found = pread(fd, record, sizeof(record), offset) == sizeof(record) &&
                ms_le_get_u32(record) == step->record &&
                (step->record == WAL_RECORD_CHECKPOINT ||
                 ms_le_get_u64(record + WAL_RECORD_HEADER_BYTES) >= step->index);
    }
    (void)close(fd);
    return found;
}

static const char *key_of(int number)
{
    static char key[32];

    (void)snprintf(key, sizeof(key), "/key/%02d", number);
    return key;
}

/*
 * Corrupts the entries in the middle of the Raft log. A term lookup is a binary search, so it reads
 * these entries first. Calling this function again undoes the corruption.
 */
static void flip_bits(void)
{
    char path[FILES_PATH_BYTES];
    size_t len_bytes;
    char *log;
    int fd;

    files_path(path, sizeof(path), "%s/wal/" OLD_SEGMENT, node.node_dir);
    log = files_read(path, &len_bytes);
    fd = open(path, O_WRONLY | O_DSYNC | O_CLOEXEC);
    for (int i = KEYS / 4; i < KEYS * 3 / 4; i++) {
        const char *key = key_of(i);
        char *at = memmem(log, len_bytes, key, strlen(key));

        cr_assert_not_null(at);
        at += strlen(key);
        *at ^= 1;
        cr_assert_eq(pwrite(fd, at, 1, at - log), 1);
    }
    (void)close(fd);
    free(log);
}

static void fail_after(enum wal_record_type record, enum failure failure)
{
    static const char add[] = "member add 2 http://127.0.0.1:1 --learner\n";
    struct step step = {.record = record, .index = admin_status_number(&node, "applied") + 1};
    const int admin_fd = admin_connect(&node);
    struct halt halt;

    files_path(step.path, sizeof(step.path), "%s/wal/" NEW_SEGMENT, node.node_dir);
    if (!halt_init(&halt, admin_worker(&node, "storaged").pid, is_done, &step)) {
        cr_skip("needs ptrace");
    }
    /*
     * Adding a second member makes raftd look up terms in the log, which reveals the corruption. Do
     * not wait for the command's response, because it might never come.
     */
    cr_assert_gt(write(admin_fd, add, strlen(add)), 0);
    halt_wait(&halt);
    if (failure == POWER_CUT) {
        node_power_cut(&node);
    } else {
        (void)admin_kill_worker(&node, "storaged", SIGKILL);
    }
    halt_fini(&halt);
    (void)close(admin_fd);
}

static void expect_all_keys(void)
{
    for (int i = 0; i < KEYS; i++) {
        ASSERT_STATUS(http_get(client, key_of(i), &response), 200);
        assert_body("value");
    }
    ASSERT_STATUS(http_put(client, "/more", "value", &response), 204);
}

static void await_old_segment_gone(void)
{
    char path[FILES_PATH_BYTES];

    files_path(path, sizeof(path), "%s/wal/" OLD_SEGMENT, node.node_dir);
    while (files_exist(path)) {
        (void)usleep(5000); /* Poll. If the wait never ends, the test's timeout fails the test. */
    }
}

static void interrupt_repair(enum wal_record_type record, enum failure failure)
{
    (void)snprintf(peer_url, sizeof(peer_url), "http://127.0.0.1:%u", free_port());
    start_node();
    for (int i = 0; i < KEYS; i++) {
        ASSERT_STATUS(http_put(client, key_of(i), "value", &response), 204);
    }
    flip_bits();
    fail_after(record, failure);
    if (failure == POWER_CUT) {
        spawn_node();
    }
}

static void expect_rejection_after(enum wal_record_type record, enum failure failure)
{
    interrupt_repair(record, failure);
    cr_assert_eq(node_wait_exit(&node, NODE_DEADLINE_MS), 1);
    cr_assert(node_log_has(&node, "\"cannot start storaged\" error=\"log segment " OLD_SEGMENT
                                  ", offset"));
    flip_bits();
    start_node();
    expect_all_keys();
    node_finish(&node);
}

static void expect_recovery_after(enum wal_record_type record, enum failure failure)
{
    interrupt_repair(record, failure);
    if (failure == POWER_CUT) {
        node_wait_ready(&node);
    }
    expect_all_keys();
    await_old_segment_gone();
    node_power_cut(&node);
    start_node();
    expect_all_keys();
    node_finish(&node);
}

Test(log_repair, kill_after_rotation_loses_no_data)
{
    expect_rejection_after(WAL_RECORD_CHECKPOINT, STORAGED_KILLED);
}

Test(log_repair, power_cut_after_rotation_loses_no_data)
{
    expect_rejection_after(WAL_RECORD_CHECKPOINT, POWER_CUT);
}

Test(log_repair, recovers_from_kill_after_snapshot_record)
{
    expect_recovery_after(WAL_RECORD_SNAPSHOT, STORAGED_KILLED);
}

Test(log_repair, recovers_from_power_cut_after_snapshot_record)
{
    expect_recovery_after(WAL_RECORD_SNAPSHOT, POWER_CUT);
}

Test(log_repair, recovers_from_kill_after_compaction_record)
{
    expect_recovery_after(WAL_RECORD_COMPACT, STORAGED_KILLED);
}

Test(log_repair, recovers_from_power_cut_after_compaction_record)
{
    expect_recovery_after(WAL_RECORD_COMPACT, POWER_CUT);
}
