/*
 * Tests what a node does if it finds its state corrupt, either while taking a snapshot or at
 * startup.
 */
#include <fcntl.h>
#include <glob.h>

#include "common/node/conf_state.h"
#include "common/node/version.h"
#include "common/os/file.h"
#include "storaged/disk/node_dirs.h"
#include "storaged/divergence/placeholder.h"
#include "storaged/engine/version_record.h"
#include "storaged/node/private.h"
#include "storaged/snapshot/writer.h"
#include "tests/unit/storaged/node/fixture.h"

enum {
    KEYS = 9
};

#define LOG_FILE   (FIXTURE_ON_DISK ? NODE_DIR_ROCKS_LOG "/CURRENT" : NODE_DIR_WAL "/*")
#define STATE_FILE (FIXTURE_ON_DISK ? NODE_DIR_ROCKS_STATE "/*/CURRENT" : NODE_DIR_SNAPSHOTS "/*")

enum flaw {
    FLAW_KEY_COUNT,
    FLAW_LEASE,
    FLAW_SESSION,
    FLAW_KINDS,
};

static struct node_fixture f;

static void begin_change(struct ms_store_meta *meta)
{
    const struct engine_batch_size size = {.operations = 2};

    engine_meta(f.node->parts.engine, meta);
    cr_assert_eq(engine_begin(f.node->parts.engine, &size, NULL), MS_OK);
}

/* Starts a member of a cluster with version 2, and applies KEYS puts. */
static void start(uint32_t voters)
{
    struct ms_conf_state conf = {
        .member_count = voters,
        .members = {{.id = 1, .flags = MS_CONF_VOTER}, {.id = 2, .flags = MS_CONF_VOTER}}};
    static uint8_t encoded[MS_CONF_STATE_BYTES_MAX];
    struct ms_apply_state apply;
    struct ms_store_meta meta;
    struct ms_log_state log;

    fixture_init(&f);
    ms_conf_state_encode(&conf, encoded);
    fixture_connect_raftd(&f, &log, &apply);
    for (uint64_t i = 1; i <= KEYS; i++) {
        fixture_append(&f, i);
        fixture_send_apply(&f, f.index, i);
        fixture_run_until_idle(&f);
    }
    /*
     * The commit index is saved as part of a log write. Append one more entry to save a commit
     * index that covers the previous entries.
     */
    fixture_append(&f, KEYS + 1);
    begin_change(&meta);
    cr_assert_eq(
        engine_set_conf(f.node->parts.engine, encoded, ms_conf_state_encoded_bytes(&conf), NULL),
        MS_OK);
    cr_assert_eq(version_record_store(f.node->parts.engine, MS_CLUSTER_VERSION_2, NULL), MS_OK);
    cr_assert_eq(engine_commit(f.node->parts.engine, &meta, NULL), MS_OK);
    fixture_restart(&f, MS_END_KILLED);
}

static void corrupt_state(enum flaw flaw)
{
    const uint8_t name[] = {flaw == FLAW_LEASE ? ENGINE_RECORD_LEASE : ENGINE_RECORD_SESSION};
    struct ms_store_meta meta;

    begin_change(&meta);
    if (flaw == FLAW_KEY_COUNT) {
        meta.keys++;
    } else {
        cr_assert_eq(engine_record_put(f.node->parts.engine, name, 1, name, 1, NULL), MS_OK);
    }
    cr_assert_eq(engine_commit(f.node->parts.engine, &meta, NULL), MS_OK);
}

static uint64_t key_count(void)
{
    return applier_meta(f.node->applier)->keys;
}

static void wait_for_event(void)
{
    struct pollfd ready = {.fd = store_node_fd(f.node), .events = POLLIN};

    cr_assert_eq(poll(&ready, 1, 60000), 1);
}

static void wait_for_log_compaction(void)
{
    struct log_state log;

    for (log_store_state(f.node->parts.store, &log); log.first_index == 1;
         log_store_state(f.node->parts.store, &log)) {
        wait_for_event();
        fixture_run_until_idle(&f);
    }
}

/* Requests a backup, and returns the node's status once the request has ended. */
static int back_up(bool with_log)
{
    const struct ms_control_take_snapshot request = {.request = 1, .with_log = with_log};
    const unsigned finished = f.taken + f.failed;
    struct ms_err err;
    int rc;

    store_node_take_snapshot(f.node, &request);
    for (;;) {
        rc = store_node_run(f.node, ms_clock_now(), &err);
        if (rc != MS_EAGAIN && (rc != MS_OK || f.taken + f.failed > finished)) {
            return rc;
        }
        if (rc == MS_OK) {
            wait_for_event();
        }
    }
}

Test(node_loadable, corrupt_state_is_replaced_instead_of_published)
{
    /* Opening RocksDB is slow, so only some of the cases run on disk. */
    for (int i = 0; i < 2 * FLAW_KINDS; i += FIXTURE_ON_DISK ? 3 : 1) {
        struct snapshot_file file;

        start(2);
        corrupt_state((enum flaw)(i / 2));
        if (FIXTURE_ON_DISK) {
            cr_assert_eq(back_up(i % 2 != 0), MS_OK, "one failure must not condemn a database");
            f.failed--;
        }
        cr_assert_eq(back_up(i % 2 != 0), MS_ECORRUPT, "case %d", i);
        cr_assert_eq(f.taken, 0);
        cr_assert_eq(f.failed, 1);
        cr_assert_eq(snapshot_files_get(f.node->parts.files, 0, &file), MS_ENOENT);
        cr_assert_eq(store_node_exit(f.node), MS_EXIT_INTERNAL);
        fixture_restart(&f, MS_END_CRASHED);
        cr_assert_not(f.node->parts.quarantine.is_active, "the log is complete");
        cr_assert_eq(key_count(), KEYS);
        fixture_fini(&f);
    }
}

/* Like start(), but the log no longer reaches back to the first entry. */
static void start_with_snapshot(uint32_t voters)
{
    const struct log_thread_snapshot_done done = {
        .snapshot_index = 1, .snapshot_term = 1, .compact_index = 1};

    start(voters);
    if (FIXTURE_ON_DISK) {
        log_thread_snapshot_done(f.node->log, &done);
    } else {
        cr_assert_eq(back_up(false), MS_OK);
    }
    wait_for_log_compaction();
}

static void stop(void)
{
    store_node_destroy(f.node);
    f.node = NULL;
}

static void toggle_byte(int fd, off_t offset)
{
    uint8_t byte;

    cr_assert_eq(pread(fd, &byte, 1, offset), 1);
    byte ^= 1;
    cr_assert_eq(pwrite(fd, &byte, 1, offset), 1);
}

/* Makes the first matching file unreadable. Returns a descriptor, because the file may be moved. */
static int begin_fault(const char *pattern)
{
    char path[MS_CONFIG_PATH_BYTES];
    glob_t files;
    int fd;

    cr_assert_eq(node_dirs_path(&f.config, pattern, path, NULL), MS_OK);
    cr_assert_eq(glob(path, 0, NULL, &files), 0, "%s", path);
    fd = open(files.gl_pathv[0], O_RDWR | O_CLOEXEC);
    globfree(&files);
    toggle_byte(fd, 0);
    return fd;
}

static void end_fault(int *fd)
{
    if (*fd >= 0) {
        toggle_byte(*fd, 0);
        ms_file_close(*fd);
        *fd = -1;
    }
}

/* Lets the node read its files again, and restarts it if it asks for that. */
static bool leaves_quarantine(struct ms_instant now)
{
    struct pollfd done = {.fd = f.node->state_reread.thread.done_fd, .events = POLLIN};
    struct ms_err err;
    int rc = store_node_tick(f.node, now, &err);

    if (f.node->state_reread.thread.busy) {
        cr_assert_eq(poll(&done, 1, 60000), 1);
        rc = store_node_tick(f.node, now, &err);
    }
    cr_assert_eq(f.node->api.halt, MS_OUTAGE_CORRUPT);
    if (rc != MS_OK && rc != MS_EAGAIN) {
        fixture_restart(&f, MS_END_CRASHED);
    }
    return !f.node->parts.quarantine.is_active;
}

static void apply_last_entry(void)
{
    struct ms_apply_state apply;
    struct ms_log_state log;

    fixture_connect_raftd(&f, &log, &apply);
    fixture_send_apply(&f, KEYS + 1, KEYS + 1);
    fixture_run_until_idle(&f);
}

/* Makes the summary unwritable by putting a directory in its place, or undoes that. */
static void toggle_summary(void)
{
    const int dir_fd = open(f.config.node_dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);

    cr_assert(mkdirat(dir_fd, "aside", 0700) == 0 || errno == EEXIST);
    cr_assert_eq(renameat2(dir_fd, "aside", dir_fd, MS_NODE_FILE_SUMMARY, RENAME_EXCHANGE), 0);
    ms_file_close(dir_fd);
}

/* The circumstances in which a member in quarantine cannot read its log. */
enum {
    WITH_UNREADABLE_STATE = 1,
    WITH_UNREADABLE_QUARANTINE = 2,
    WITH_UNWRITABLE_SUMMARY = 4,
    WITH_ANY_FAULT = 7,
    WITH_PLACEHOLDER_MISSING = 8,
    WITH_PLACEHOLDER_AHEAD = 16,
    WITH_STATE_AHEAD = 32,
    WITH_END = WITH_PLACEHOLDER_AHEAD | WITH_STATE_AHEAD,
};

/* Tries to start the stopped node while the faults last, and starts it again afterwards. */
static void start_with_unreadable_log(int with, bool has_peers)
{
    int log_fd = begin_fault(LOG_FILE);
    int state_fd = (with & WITH_UNREADABLE_STATE) != 0 ? begin_fault(STATE_FILE) : -1;
    int quarantine_fd =
        (with & WITH_UNREADABLE_QUARANTINE) != 0 ? begin_fault(NODE_FILE_QUARANTINE) : -1;
    struct ms_err err;
    int rc;

    if ((with & WITH_UNWRITABLE_SUMMARY) != 0) {
        toggle_summary();
    }
    rc = fixture_try_start(&f, MS_END_NONE, &err);
    /* A member with peers must keep its vote if these faults last. */
    cr_assert(rc == MS_OK || !has_peers || (with & WITH_ANY_FAULT) > WITH_UNREADABLE_STATE,
              "case %d: %s", with, err.text);
    stop();
    if ((with & WITH_UNWRITABLE_SUMMARY) != 0) {
        toggle_summary();
    }
    end_fault(&state_fd);
    end_fault(&log_fd);
    end_fault(&quarantine_fd);
    cr_assert_eq(fixture_try_start(&f, MS_END_NONE, &err), MS_OK, "case %d: %s", with, err.text);
}

/* If this happens to all members, no leader can repair them. */
Test(node_loadable, state_in_quarantine_outlasts_an_unreadable_log)
{
    for (int with = 0; with < WITH_END; with++) {
        struct ms_apply_state apply;
        struct ms_log_state log;
        int state_fd;

        start_with_snapshot(2);
        if ((with & WITH_STATE_AHEAD) != 0) {
            apply_last_entry();
        }
        stop();
        state_fd = begin_fault(STATE_FILE);
        fixture_restart(&f, MS_END_CRASHED);
        cr_assert(f.node->parts.quarantine.has_placeholder);
        if ((with & WITH_PLACEHOLDER_AHEAD) != 0) {
            apply_last_entry();
        }
        stop();
        end_fault(&state_fd);
        if ((with & WITH_PLACEHOLDER_MISSING) != 0) {
            cr_assert_eq(placeholder_remove(&f.config, NULL), MS_OK);
        }

        start_with_unreadable_log(with, true);
        cr_assert(!f.node->parts.quarantine.is_active || leaves_quarantine(ms_clock_now()),
                  "case %d", with);
        fixture_connect_raftd(&f, &log, &apply);
        cr_assert_eq(log.last_index, KEYS + 1, "case %d", with);
        cr_assert_not(ms_log_loss_is_pending(&log.loss), "case %d", with);
        cr_assert_geq(apply.applied, KEYS, "case %d", with);
        cr_assert_eq(key_count(), apply.applied, "case %d", with);
        fixture_fini(&f);
    }
}

#ifdef TESTS_ON_DISK

/* Stops the node just after it has found that its state has a key too many. */
static void stop_with_wrong_state(void)
{
    apply_last_entry();
    corrupt_state(FLAW_KEY_COUNT);
    cr_assert_eq(back_up(false), MS_OK);
    cr_assert_eq(back_up(false), MS_ECORRUPT);
    stop();
}

Test(node_loadable, state_that_does_not_verify_is_never_served_after_an_unreadable_log)
{
    for (int with = 0; with <= WITH_ANY_FAULT; with++) {
        start_with_snapshot(2);
        stop_with_wrong_state();
        start_with_unreadable_log(with, true);
        cr_assert(f.node->parts.quarantine.is_active, "case %d", with);
        cr_assert_not(leaves_quarantine(ms_clock_now()), "case %d", with);
        fixture_fini(&f);
    }
}

Test(node_loadable, sole_voter_replaces_a_wrong_state_after_an_unreadable_log)
{
    for (int with = 0; with <= WITH_ANY_FAULT; with++) {
        start(1);
        stop_with_wrong_state();
        start_with_unreadable_log(with, false);
        cr_assert_not(f.node->parts.quarantine.is_active, "case %d", with);
        cr_assert_geq(key_count(), KEYS, "case %d", with);
        cr_assert_eq(key_count(), applier_meta(f.node->applier)->applied, "case %d", with);
        fixture_fini(&f);
    }
}

Test(node_loadable, diverged_member_waits_for_its_repair_after_an_unreadable_log)
{
    for (int with = 0; with <= WITH_ANY_FAULT; with++) {
        start_with_snapshot(2);
        repair_begin(f.node->repair);
        stop();
        ms_file_close(begin_fault(STATE_FILE));
        fixture_restart(&f, MS_END_NONE);
        apply_last_entry();
        stop();
        start_with_unreadable_log(with, true);
        cr_assert(f.node->parts.quarantine.has_placeholder, "case %d", with);
        fixture_fini(&f);
    }
}

Test(node_loadable, sole_voter_keeps_running_after_a_failed_backup)
{
    start_with_snapshot(1);
    corrupt_state(FLAW_LEASE);
    cr_assert_eq(back_up(false), MS_OK);
    cr_assert_eq(back_up(false), MS_OK);
    cr_assert_eq(f.failed, 2);
    cr_assert_not(f.node->parts.quarantine.is_active);
    fixture_fini(&f);
}

#else

Test(node_loadable, corrupt_state_is_not_reused)
{
    start(1);
    corrupt_state(FLAW_LEASE);
    fixture_restart(&f, MS_END_KILLED);
    cr_assert_not(f.node->parts.quarantine.is_active);
    cr_assert_eq(key_count(), KEYS);
    fixture_fini(&f);
}

static int write_to_fd(void *ctx, const uint8_t *data, size_t len_bytes, struct ms_err *err)
{
    (void)err;
    cr_assert_eq(write(*(int *)ctx, data, len_bytes), (ssize_t)len_bytes);
    return MS_OK;
}

/* Builds the path of the snapshot at index KEYS in one of the node's directories. */
static const char *snapshot_path(const char *dir)
{
    static char path[2 * MS_CONFIG_PATH_BYTES];
    char name[SNAPSHOT_NAME_BYTES];

    snapshot_files_name(&(struct snapshot_file){.index = KEYS, .term = 1}, name);
    (void)snprintf(path, sizeof(path), "%s/%s/%s", f.config.node_dir, dir, name);
    return path;
}

/* Compacts the member's log, and then corrupts both its state and its only snapshot. */
static void write_corrupt_snapshot(enum flaw flaw)
{
    struct engine *engine = f.node->parts.engine;
    struct engine_snapshot *snapshot;
    uint64_t content_bytes;
    int fd;

    cr_assert_eq(back_up(false), MS_OK);
    wait_for_log_compaction();
    corrupt_state(flaw);
    fd = open(snapshot_path(NODE_DIR_SNAPSHOTS), O_WRONLY | O_TRUNC | O_CLOEXEC);
    cr_assert_eq(engine_snapshot_begin(engine, &snapshot, NULL), MS_OK);
    cr_assert_eq(snapshot_writer_dump(engine, snapshot, &(struct snapshot_output){write_to_fd, &fd},
                                      &content_bytes, NULL),
                 MS_OK);
    engine_snapshot_end(engine, snapshot);
    ms_file_close(fd);
}

Test(node_loadable, unloadable_snapshot_starts_a_repair_and_is_kept)
{
    for (int flaw = 0; flaw < FLAW_KINDS; flaw++) {
        start(2);
        write_corrupt_snapshot((enum flaw)flaw);
        /*
         * The first pass finds the corruption and quarantines the state. The second pass restarts
         * storaged while the state is still quarantined.
         */
        for (int pass = 0; pass < 2; pass++) {
            fixture_restart(&f, pass == 0 ? MS_END_CRASHED : MS_END_KILLED);
            cr_assert(f.node->parts.quarantine.has_placeholder);
            cr_assert_eq(f.node->api.halt, MS_OUTAGE_CORRUPT);
            cr_assert_eq(applier_meta(f.node->applier)->applied, KEYS);
        }
        for (fixture_run_until_idle(&f); !f.node->parts.quarantine.is_state_kept;
             fixture_run_until_idle(&f)) {
            wait_for_event();
        }
        cr_assert_eq(access(snapshot_path(NODE_DIR_DIVERGED), F_OK), 0);
        fixture_fini(&f);
    }
}

Test(node_loadable, placeholder_is_not_served_after_the_quarantine_file_is_deleted)
{
    char path[MS_CONFIG_PATH_BYTES];

    for (int is_stopped = 0; is_stopped < 2; is_stopped++) {
        start(2);
        write_corrupt_snapshot(FLAW_LEASE);
        fixture_restart(&f, MS_END_CRASHED);
        if (is_stopped) {
            store_node_stop(f.node);
        } else {
            store_node_destroy(f.node);
        }
        cr_assert_eq(node_dirs_path(&f.config, NODE_FILE_QUARANTINE, path, NULL), MS_OK);
        cr_assert_eq(unlink(path), 0);
        fixture_start(&f, is_stopped ? MS_END_NONE : MS_END_KILLED);
        cr_assert(f.node->parts.quarantine.is_active);
        fixture_fini(&f);
    }
}

/* Makes a file unreadable, or readable again. */
static void toggle_file(const char *path)
{
    const int fd = open(path, O_RDWR | O_CLOEXEC);

    toggle_byte(fd, lseek(fd, -1, SEEK_END));
    ms_file_close(fd);
}

static void restart_with_unreadable_snapshot(void)
{
    toggle_file(snapshot_path(NODE_DIR_SNAPSHOTS));
    fixture_restart(&f, MS_END_CRASHED);
    cr_assert(f.node->parts.quarantine.has_placeholder);
}

Test(node_loadable, quarantine_ends_once_the_files_verify)
{
    struct ms_instant before;

    start_with_snapshot(2);
    restart_with_unreadable_snapshot();
    cr_assert_not(leaves_quarantine(ms_clock_now()));
    cr_assert_not(f.node->parts.quarantine.is_copy, "storaged must not have restarted");
    toggle_file(snapshot_path(NODE_DIR_SNAPSHOTS));
    cr_assert(leaves_quarantine(f.node->state_reread.due_at));
    cr_assert_eq(key_count(), KEYS);

    before = ms_clock_now();
    restart_with_unreadable_snapshot();
    toggle_file(snapshot_path(NODE_DIR_SNAPSHOTS));
    cr_assert_not(leaves_quarantine(ms_clock_add_ms(before, 12000)), "a relapse needs a pause");
    cr_assert(leaves_quarantine(f.node->state_reread.try_at));
    fixture_fini(&f);
}

Test(node_loadable, diverged_state_stays_in_quarantine_although_it_verifies)
{
    start_with_snapshot(2);
    repair_begin(f.node->repair);
    restart_with_unreadable_snapshot();
    toggle_file(snapshot_path(NODE_DIR_SNAPSHOTS));
    fixture_restart(&f, MS_END_CRASHED);
    cr_assert_not(leaves_quarantine(ms_clock_now()));
    fixture_fini(&f);
}

/* Release 0.3.0 does not record whether the state had diverged. */
Test(node_loadable, quarantine_of_unknown_cause_lasts_although_the_state_verifies)
{
    const struct quarantine of_old_release = {.is_active = true, .has_placeholder = true};

    start_with_snapshot(2);
    cr_assert_eq(quarantine_store(&f.config, &of_old_release, NULL), MS_OK);
    fixture_restart(&f, MS_END_CRASHED);
    cr_assert_not(leaves_quarantine(ms_clock_now()));
    fixture_fini(&f);
}

Test(node_loadable, unread_quarantine_file_is_read_again)
{
    char path[MS_CONFIG_PATH_BYTES];

    start_with_snapshot(2);
    restart_with_unreadable_snapshot();
    cr_assert_eq(node_dirs_path(&f.config, NODE_FILE_QUARANTINE, path, NULL), MS_OK);
    toggle_file(path);
    fixture_restart(&f, MS_END_CRASHED);
    toggle_file(path);
    toggle_file(snapshot_path(NODE_DIR_SNAPSHOTS));
    cr_assert_not(leaves_quarantine(ms_clock_now()));
    cr_assert(leaves_quarantine(ms_clock_now()));
    fixture_fini(&f);
}

Test(node_loadable, snapshot_that_was_set_aside_is_used_if_there_is_no_other)
{
    const struct snapshot_file file = {.index = KEYS, .term = 1};

    start_with_snapshot(1);
    cr_assert_eq(snapshot_files_quarantine(f.node->parts.files, &file, NULL), MS_OK);
    fixture_restart(&f, MS_END_CRASHED);
    cr_assert_eq(key_count(), KEYS);
    fixture_fini(&f);
}

Test(node_loadable, snapshot_that_was_set_aside_ends_a_quarantine)
{
    const struct snapshot_file file = {.index = KEYS, .term = 1};
    char summary[MS_CONFIG_PATH_BYTES];

    for (int has_summary = 0; has_summary < 2; has_summary++) {
        start_with_snapshot(2);
        restart_with_unreadable_snapshot();
        toggle_file(snapshot_path(NODE_DIR_SNAPSHOTS));
        cr_assert_eq(snapshot_files_quarantine(f.node->parts.files, &file, NULL), MS_OK);
        cr_assert_eq(node_dirs_path(&f.config, MS_NODE_FILE_SUMMARY, summary, NULL), MS_OK);
        cr_assert(has_summary || unlink(summary) == 0);
        fixture_restart(&f, MS_END_CRASHED);
        cr_assert(leaves_quarantine(ms_clock_now()));
        cr_assert_eq(key_count(), KEYS);
        fixture_fini(&f);
    }
}

#endif
