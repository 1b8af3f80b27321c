/*
 * Tests a member whose state differs from the leader's. The tests cover the quarantine, during
 * which the member stops serving. They also cover recovery from a crash at each step of the repair.
 */
#include <fcntl.h>

#include "common/kv/state_check.h"
#include "common/node/version.h"
#include "common/os/file.h"
#include "storaged/disk/node_dirs.h"
#include "storaged/engine/state_hash.h"
#include "storaged/node/private.h"
#include "tests/unit/storaged/node/fixture.h"

enum {
    SNAPSHOT_INDEX = 6,
    LAST_INDEX = 9,
    DIVERGED = 100, /* Identifies a test key that only the diverged member writes. */
    SNAPSHOT_BYTES_MAX = 1 << 16,
};

static struct node_fixture leader;
static struct node_fixture member;

static void start(struct node_fixture *f)
{
    struct ms_log_state log;
    struct ms_apply_state apply;
    struct ms_store_opened opened;

    fixture_init(f);
    fixture_connect_raftd(f, &log, &apply);
    fixture_connect_apid(f, &opened);
}

static void take_snapshot(struct node_fixture *f)
{
    const unsigned finished = f->taken + f->failed;

    store_node_take_snapshot(f->node, &(struct ms_control_take_snapshot){.request = 1});
    for (fixture_run_until_idle(f); f->taken + f->failed == finished; fixture_run_until_idle(f)) {
        struct pollfd ready = {.fd = store_node_fd(f->node), .events = POLLIN};

        cr_assert_eq(poll(&ready, 1, 60000), 1);
    }
}

/*
 * Appends and applies one put. Does not read the node's responses, because they can be mixed with
 * messages about snapshots.
 */
static void put(struct node_fixture *f, uint64_t number)
{
    fixture_append(f, number);
    fixture_send_apply(f, f->index, number);
    fixture_run_until_idle(f);
    cr_assert_eq(applier_meta(f->node->applier)->applied, f->index);
}

static uint64_t hash_of(const struct node_fixture *f)
{
    struct engine *engine = f->node->parts.engine;
    struct engine_snapshot *snapshot;
    uint64_t hash = 0;

    cr_assert_eq(engine_snapshot_begin(engine, &snapshot, NULL), MS_OK);
    cr_assert_eq(state_hash(engine, snapshot, NULL, &hash, NULL), MS_OK);
    engine_snapshot_end(engine, snapshot);
    return hash;
}

static const char *path_of(const char *name)
{
    static char path[MS_CONFIG_PATH_BYTES];

    cr_assert_eq(node_dirs_path(&member.config, name, path, NULL), MS_OK);
    return path;
}

/*
 * Makes the member's state differ from the leader's, and has the member take a snapshot of that
 * wrong state.
 */
static void diverge(void)
{
    start(&leader);
    start(&member);
    for (uint64_t i = 1; i <= LAST_INDEX; i++) {
        put(&leader, i);
        put(&member, i == 1 ? DIVERGED : i);
        if (i == 2) {
            take_snapshot(&member);
        } else if (i == SNAPSHOT_INDEX) {
            take_snapshot(&leader);
        }
    }
    /* Append one more entry, whose hard state marks the previous entries as committed. */
    fixture_append(&member, LAST_INDEX + 1);
    cr_assert_neq(hash_of(&leader), hash_of(&member));
}

static void deliver_snapshot(void)
{
    static uint8_t bytes[SNAPSHOT_BYTES_MAX];
    const ssize_t len_bytes = ms_file_read_at(leader.taken_fd, bytes, sizeof(bytes), 0);
    const int fd = open(path_of("snap/00000000000000000006-00000000000000000001.received"),
                        O_WRONLY | O_CREAT | O_CLOEXEC, 0600);

    cr_assert_gt(len_bytes, 0);
    cr_assert(ms_file_write_at(fd, bytes, (size_t)len_bytes, 0));
    ms_file_close(fd);
}

static void restart_with(raft_index index, raft_term term)
{
    const struct quarantine quarantine = {
        .is_active = true, .is_state_kept = true, .index = index, .term = term};

    cr_assert_eq(quarantine_store(&member.config, &quarantine, NULL), MS_OK);
    fixture_restart(&member, MS_END_KILLED);
}

/* Appends and applies a command on the member. */
static void commit(const struct ms_command *command)
{
    static uint8_t data[MS_COMMAND_HEADER_BYTES + MS_CHECK_BYTES_MAX];
    const struct ms_log_append append = {
        .seq = ++member.seq, .first_index = ++member.index, .count = 1};
    const struct ms_apply_entries apply = {.first_index = member.index, .count = 1};
    const struct log_entry entry = {
        .term = 1, .data = data, .data_bytes = (uint32_t)ms_command_encoded_bytes(command)};
    struct ms_log_durable durable;

    ms_command_encode(command, data);
    cr_assert_eq(link_fixture_entries(&member.log, MS_IPC_LOG_APPEND, &append, sizeof(append),
                                      member.index, 1, &entry),
                 MS_OK);
    link_fixture_expect(&member.log, MS_IPC_LOG_DURABLE, &durable, sizeof(durable));
    cr_assert_eq(link_fixture_entries(&member.apply, MS_IPC_APPLY_ENTRIES, &apply, sizeof(apply),
                                      member.index, 1, &entry),
                 MS_OK);
    fixture_run_until_idle(&member);
}

static void commit_check(const struct ms_check *check)
{
    uint8_t body[MS_CHECK_BYTES_MAX];

    commit(&(struct ms_command){
        .kind = MS_COMMAND_STATE_CHECK, .body = body, .body_bytes = ms_check_encode(check, body)});
}

/*
 * Starts the member, and begins a state check (a comparison of state hashes) between it and one
 * other voter. `flags` holds additional MS_CHECK_* flags for the member.
 */
static void begin_check(uint32_t flags)
{
    start(&member);
    put(&member, 1);
    commit(&(struct ms_command){.kind = MS_COMMAND_CLUSTER_VERSION,
                                .cluster_version = MS_CLUSTER_VERSION_2});
    commit_check(&(struct ms_check){.count = 2,
                                    .members = {{.id = 1, .flags = MS_CHECK_VOTER | flags},
                                                {.id = 2, .flags = MS_CHECK_VOTER}}});
}

/* Asks the member for a snapshot as raftd would, and returns the status of the response. */
static int open_snapshot(uint64_t session)
{
    struct ms_snap_opened opened = {.session = 0};
    struct ms_ipc_message message;

    fixture_send(&member.apply, MS_IPC_SNAP_OPEN, &(struct ms_snap_open){.session = session});
    while (opened.session == 0) {
        fixture_await(&member, &member.apply, &message);
        if (message.type == MS_IPC_SNAP_OPENED) {
            memcpy(&opened, message.body, sizeof(opened));
        }
        ms_link_release(&member.apply);
    }
    return opened.status;
}

static void finish(void)
{
    fixture_fini(&leader);
    fixture_fini(&member);
}

Test(node_repair, rebuild_keeps_the_log_and_can_be_repeated)
{
    struct snapshot_file file;
    struct log_state log;

    diverge();
    deliver_snapshot();
    /*
     * Run the repair twice. The second run simulates a crash just before the first run ended the
     * member's quarantine.
     */
    for (int pass = 0; pass < 2; pass++) {
        restart_with(SNAPSHOT_INDEX, 1);
        cr_assert_eq(hash_of(&member), hash_of(&leader));
        cr_assert_neq(access(path_of(NODE_FILE_QUARANTINE), F_OK), 0);
        cr_assert(member.node->parts.quarantine.is_copy);
        cr_assert_eq(snapshot_files_get(member.node->parts.files, 1, &file), MS_ENOENT,
                     "the member's own snapshot contains the divergence");
        log_store_state(member.node->parts.store, &log);
        cr_assert_eq(log.last_index, LAST_INDEX + 1);
        cr_assert_eq(log.hard_state.term, 1);
        cr_assert_eq(log.hard_state.vote, 1);
    }
    fixture_restart(&member, MS_END_CRASHED);
    cr_assert_eq(hash_of(&member), hash_of(&leader));
    finish();
}

Test(node_repair, state_is_kept_if_the_snapshot_is_missing_or_does_not_match_the_log)
{
    uint64_t diverged;

    diverge();
    diverged = hash_of(&member);
    restart_with(SNAPSHOT_INDEX, 1);
    cr_assert(member.node->parts.quarantine.is_active);
    deliver_snapshot();
    restart_with(SNAPSHOT_INDEX, 2);
    cr_assert(member.node->parts.quarantine.is_active);
    cr_assert_eq(hash_of(&member), diverged);
    finish();
}

Test(node_repair, quarantined_member_is_the_source_of_nothing)
{
    struct ms_store_space space;
    struct ms_log_state log;
    struct ms_apply_state apply;

    diverge();
    restart_with(0, 0);
    take_snapshot(&member);
    cr_assert_eq(member.failed, 1);

    fixture_take_link(&member, MS_LINK_API_STORE, MS_ROLE_APID, CLIENT_ID, &member.api);
    fixture_expect(&member, &member.api, MS_IPC_STORE_SPACE, &space, sizeof(space));
    cr_assert_eq(space.halt, MS_OUTAGE_CORRUPT);

    fixture_connect_raftd(&member, &log, &apply);
    cr_assert_eq(open_snapshot(1), MS_ENOENT);
    finish();
}

Test(node_repair, member_with_an_alarm_sends_snapshots_only_once_it_is_repaired)
{
    begin_check(MS_CHECK_DIVERGED);
    cr_assert_eq(open_snapshot(1), MS_ENOENT);
    checker_mark_copy(member.node->checker);
    fixture_run_until_idle(&member);
    cr_assert_eq(open_snapshot(2), MS_OK);
    fixture_fini(&member);
}
