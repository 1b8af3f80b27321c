/*
 * Tests what a node does if it finds its state corrupt, either while taking a snapshot or at
 * startup.
 */
#include "common/os/file.h"
#include "storaged/disk/node_dirs.h"
#include "storaged/snapshot/writer.h"
#include "tests/unit/storaged/node/state_fixture.h"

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

#ifdef TESTS_ON_DISK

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
