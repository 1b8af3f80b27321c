/*
 * Tests a node that cannot read its log while its state is unreadable, wrong or in quarantine.
 */
#include <fcntl.h>
#include <glob.h>

#include "common/os/dir.h"
#include "common/os/file.h"
#include "storaged/disk/dir.h"
#include "storaged/disk/node_dirs.h"
#include "storaged/divergence/placeholder.h"
#include "storaged/startup/corrupt_log.h"
#include "tests/unit/storaged/node/state_fixture.h"

#define LOG_DIR (FIXTURE_RAFT_LOG == MS_RAFT_LOG_WAL ? NODE_DIR_WAL : NODE_DIR_ROCKS_LOG)
#define LOG_FILE \
    (FIXTURE_RAFT_LOG == MS_RAFT_LOG_WAL ? NODE_DIR_WAL "/*" : NODE_DIR_ROCKS_LOG "/CURRENT")
#define STATE_FILE (FIXTURE_ON_DISK ? NODE_DIR_ROCKS_STATE "/*/CURRENT" : NODE_DIR_SNAPSHOTS "/*")

static void stop(void)
{
    store_node_destroy(f.node);
    f.node = NULL;
}

/* Opens the first file in the node's directory that matches the pattern. */
static int open_first(const char *pattern, int flags)
{
    char path[MS_CONFIG_PATH_BYTES];
    glob_t files;
    int fd;

    cr_assert_eq(node_dirs_path(&f.config, pattern, path, NULL), MS_OK);
    cr_assert_eq(glob(path, 0, NULL, &files), 0, "%s", path);
    fd = open(files.gl_pathv[0], flags | O_CLOEXEC);
    globfree(&files);
    return fd;
}

/* Makes the first matching file unreadable. Returns a descriptor, because the file may be moved. */
static int begin_fault(const char *pattern)
{
    const int fd = open_first(pattern, O_RDWR);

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

/* The compacted entries are still in the WAL's only segment. A rebuild drops them. */
static void drop_compacted_entries(void)
{
    if (FIXTURE_RAFT_LOG == MS_RAFT_LOG_WAL) {
        stop();
        ms_file_close(begin_fault(LOG_FILE));
        fixture_start(&f, MS_END_NONE);
    }
}

/* Starts a member with a peer. Its log cannot reproduce its state. */
static void start_with_short_log(void)
{
    start_with_snapshot(2);
    drop_compacted_entries();
}

static void apply_last_entry(void)
{
    struct ms_apply_state apply;
    struct ms_log_state log;

    fixture_connect_raftd(&f, &log, &apply);
    fixture_send_apply(&f, KEYS + 1, KEYS + 1);
    fixture_run_until_idle(&f);
}

/* Makes the summary unusable by putting a directory in its place, or undoes that. */
static void toggle_summary(void)
{
    const int dir_fd = open_first(".", O_DIRECTORY);

    cr_assert(mkdirat(dir_fd, "aside", 0700) == 0 || errno == EEXIST);
    cr_assert_eq(renameat2(dir_fd, "aside", dir_fd, MS_NODE_FILE_SUMMARY, RENAME_EXCHANGE), 0);
    ms_file_close(dir_fd);
}

/* Makes a rebuild fail when it deletes the old log, or undoes that. */
static void toggle_interruption(void)
{
    const int dir_fd = open_first(LOG_DIR, O_DIRECTORY);

    cr_assert(mkdirat(dir_fd, "obstacle", 0700) == 0 ||
              unlinkat(dir_fd, "obstacle", AT_REMOVEDIR) == 0);
    ms_file_close(dir_fd);
}

static void remove_mark(void)
{
    const int dir_fd = open_first(".", O_DIRECTORY);

    cr_assert_eq(unlinkat(dir_fd, MS_NODE_FILE_LOG_MARK, 0), 0);
    ms_file_close(dir_fd);
}

/* The circumstances in which a member cannot read its log. */
enum {
    WITH_UNREADABLE_STATE = 1,
    WITH_UNREADABLE_QUARANTINE = 2,
    WITH_UNUSABLE_SUMMARY = 4,
    WITH_MARK_MISSING = 8,
    WITH_INTERRUPTION = 16,
    WITH_ANY_FAULT = 31,
    WITH_PLACEHOLDER_MISSING = 32,
    WITH_PLACEHOLDER_AHEAD = 64,
    WITH_STATE_AHEAD = 128,
    WITH_ANYTHING = 255,
};

/* Returns the next combination of at most three circumstances. */
static int next_case(int with)
{
    do {
        with++;
    } while (__builtin_popcount((unsigned)with) > 3);
    return with;
}

static void toggle_obstacles(int with)
{
    if ((with & WITH_UNUSABLE_SUMMARY) != 0) {
        toggle_summary();
    }
    if ((with & WITH_INTERRUPTION) != 0) {
        toggle_interruption();
    }
}

/* Tries to start the stopped node while the faults last. */
static void start_during_faults(int with, bool has_peers)
{
    int log_fd = begin_fault(LOG_FILE);
    int state_fd = (with & WITH_UNREADABLE_STATE) != 0 ? begin_fault(STATE_FILE) : -1;
    int quarantine_fd =
        (with & WITH_UNREADABLE_QUARANTINE) != 0 ? begin_fault(NODE_FILE_QUARANTINE) : -1;
    struct ms_err err;
    int rc;

    if ((with & WITH_MARK_MISSING) != 0) {
        remove_mark();
    }
    toggle_obstacles(with);
    rc = fixture_try_start(&f, MS_END_NONE, &err);
    /* A member with peers must keep its vote if these faults last. */
    cr_assert(rc == MS_OK || !has_peers || (with & WITH_ANY_FAULT) > WITH_UNREADABLE_STATE,
              "case %d: %s", with, err.text);
    stop();
    toggle_obstacles(with);
    end_fault(&state_fd);
    end_fault(&log_fd);
    end_fault(&quarantine_fd);
}

static void start_after_faults(int with)
{
    struct ms_err err;

    cr_assert_eq(fixture_try_start(&f, MS_END_NONE, &err), MS_OK, "case %d: %s", with, err.text);
}

/* Asserts that the node serves its whole log and its state without the help of a leader. */
static void assert_has_recovered(int with, raft_index min_applied)
{
    struct ms_apply_state apply;
    struct ms_log_state log;

    cr_assert(!f.node->parts.quarantine.is_active || leaves_quarantine(ms_clock_now()), "case %d",
              with);
    fixture_connect_raftd(&f, &log, &apply);
    cr_assert_eq(log.last_index, KEYS + 1, "case %d", with);
    cr_assert_not(ms_log_loss_is_pending(&log.loss), "case %d", with);
    cr_assert_geq(apply.applied, min_applied, "case %d", with);
    cr_assert_eq(key_count(), apply.applied, "case %d", with);
}

/* If this happens to all members, no leader can repair them. */
Test(node_unreadable_log, state_in_quarantine_outlasts_the_fault)
{
    for (int with = 0; with <= WITH_ANYTHING; with = next_case(with)) {
        int state_fd;

        start_with_short_log();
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

        start_during_faults(with, true);
        start_after_faults(with);
        assert_has_recovered(with, KEYS);
        fixture_fini(&f);
    }
}

Test(node_unreadable_log, obsolete_kept_log_that_cannot_be_removed_is_ignored)
{
    char path[MS_CONFIG_PATH_BYTES];
    struct log_mark mark;
    int dir_fd;

    start_with_short_log();
    stop();
    start_during_faults(0, true);
    start_after_faults(0);
    stop();
    cr_assert_eq(log_mark_load(f.config.node_dir, 0, &mark, NULL), MS_OK);
    log_mark_close(&mark);
    cr_assert_eq(corrupt_log_path(&f.config, mark.record.generation, path, NULL), MS_OK);
    cr_assert_eq(disk_dir_open(path, &dir_fd, NULL), MS_OK);
    cr_assert_eq(mkdirat(dir_fd, "obstacle", 0700), 0);
    ms_file_close(dir_fd);

    start_during_faults(WITH_UNREADABLE_STATE, true);
    cr_assert_eq(access(path, F_OK), 0);
    start_after_faults(WITH_UNREADABLE_STATE);
    assert_has_recovered(WITH_UNREADABLE_STATE, KEYS);
}

/* Creates a stopped member that has lost both its log and its state. */
static void lose_everything(void)
{
    start_with_short_log();
    stop();
    ms_file_close(begin_fault(LOG_FILE));
    ms_file_close(begin_fault(STATE_FILE));
    f.data_was_used = true;
    fixture_start(&f, MS_END_NONE);
    stop();
}

/* A salvage would otherwise omit the older logs without a word. */
Test(node_unreadable_log, kept_log_that_cannot_be_looked_up_is_still_listed)
{
    struct corrupt_log_sources before = {0};
    struct corrupt_log_sources after = {0};
    const char *kept;

    lose_everything();
    cr_assert_eq(corrupt_log_sources_add(&before, &f.config, CORRUPT_LOG_UNREPAIRED, NULL), MS_OK);
    cr_assert_geq(before.count, 2);
    kept = before.items[1].directory;
    cr_assert_eq(ms_dir_remove(AT_FDCWD, kept, NULL), MS_OK);
    cr_assert_eq(symlink(kept, kept), 0);

    cr_assert_eq(corrupt_log_sources_add(&after, &f.config, CORRUPT_LOG_UNREPAIRED, NULL), MS_OK);
    cr_assert_eq(after.count, before.count);
    corrupt_log_sources_fini(&before);
    corrupt_log_sources_fini(&after);
    /* The member keeps its vote. */
    fixture_start(&f, MS_END_NONE);
}

/* It could otherwise vote twice in a term. */
Test(node_unreadable_log, member_that_awaits_its_log_needs_its_term)
{
    int log_dir_fd;

    lose_everything();
    remove_mark();
    fixture_start(&f, MS_END_NONE);
    cr_assert_eq(f.node->parts.mark.record.term, f.term);
    stop();

    remove_mark();
    log_dir_fd = open_first(LOG_DIR, O_DIRECTORY);
    cr_assert_eq(ms_dir_remove_files(log_dir_fd, NULL, LOG_DIR, NULL), MS_OK);
    ms_file_close(log_dir_fd);
    for (int attempt = 0; attempt < 2; attempt++) {
        cr_assert_eq(fixture_try_start(&f, MS_END_NONE, NULL), MS_ECORRUPT);
    }
    fixture_fini(&f);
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

Test(node_unreadable_log, state_that_does_not_verify_is_never_served)
{
    for (int with = 0; with <= WITH_ANY_FAULT; with = next_case(with)) {
        start_with_short_log();
        stop_with_wrong_state();
        start_during_faults(with, true);
        start_after_faults(with);
        cr_assert(f.node->parts.quarantine.is_active, "case %d", with);
        cr_assert_not(leaves_quarantine(ms_clock_now()), "case %d", with);
        fixture_fini(&f);
    }
}

Test(node_unreadable_log, sole_voter_replaces_a_wrong_state)
{
    for (int with = 0; with <= WITH_ANY_FAULT; with = next_case(with)) {
        start(1);
        stop_with_wrong_state();
        start_during_faults(with, false);
        start_after_faults(with);
        cr_assert_not(f.node->parts.quarantine.is_active, "case %d", with);
        assert_has_recovered(with, KEYS);
        fixture_fini(&f);
    }
}

Test(node_unreadable_log, diverged_member_waits_for_its_repair)
{
    for (int with = 0; with <= WITH_ANY_FAULT; with = next_case(with)) {
        start_with_short_log();
        repair_begin(f.node->repair);
        stop();
        ms_file_close(begin_fault(STATE_FILE));
        fixture_restart(&f, MS_END_NONE);
        apply_last_entry();
        stop();
        start_during_faults(with, true);
        start_after_faults(with);
        cr_assert(f.node->parts.quarantine.has_placeholder, "case %d", with);
        fixture_fini(&f);
    }
}

static void link_missing_files(int from_fd, int to_fd)
{
    struct ms_dir dir = ms_dir_open(from_fd, ".");

    while (ms_dir_next(&dir)) {
        cr_assert(linkat(from_fd, dir.name, to_fd, dir.name, 0) == 0 || errno == EEXIST);
    }
    cr_assert_eq(ms_dir_close(&dir, MS_OK, "the state", NULL), MS_OK);
}

/* A state that can look as it did before its last flush, as it does if its MANIFEST is misread. */
struct flushed_state {
    int dir_fd;
    int earlier_fd; /* A directory with the files from before that flush. */
};

static void toggle_last_flush(const struct flushed_state *state)
{
    cr_assert_eq(renameat2(state->dir_fd, "CURRENT", state->earlier_fd, "CURRENT", RENAME_EXCHANGE),
                 0);
}

/* Saves the files of the stopped node's state, which is about to be flushed again. */
static struct flushed_state remember_state(void)
{
    struct flushed_state state;
    char earlier[MS_CONFIG_PATH_BYTES];

    cr_assert_eq(node_dirs_path(&f.config, "../earlier", earlier, NULL), MS_OK);
    cr_assert_eq(disk_dir_open(earlier, &state.earlier_fd, NULL), MS_OK);
    state.dir_fd = open_first(NODE_DIR_ROCKS_STATE "/epoch-*", O_DIRECTORY);
    link_missing_files(state.dir_fd, state.earlier_fd);
    return state;
}

/* Starts a member whose log is compacted up to the last flush of its state. */
static struct flushed_state flush_and_compact(void)
{
    const struct log_thread_snapshot_done done = {
        .snapshot_index = KEYS + 1, .snapshot_term = 1, .compact_index = KEYS + 1};
    struct flushed_state state;

    start(2);
    stop();
    state = remember_state();
    fixture_start(&f, MS_END_NONE);
    apply_last_entry();
    fixture_restart(&f, MS_END_KILLED);
    log_thread_snapshot_done(f.node->log, &done);
    wait_for_log_compaction();
    return state;
}

/* Opening that state for writing would delete the files of its last flush. */
Test(node_unreadable_log, state_that_seems_outdated_is_left_unmodified)
{
    static const int faults[] = {0, WITH_MARK_MISSING, WITH_INTERRUPTION, WITH_UNUSABLE_SUMMARY};

    for (size_t i = 0; i < 2 * sizeof(faults) / sizeof(faults[0]); i++) {
        const struct flushed_state state = flush_and_compact();
        const bool is_in_quarantine = i % 2 != 0;
        const int with = faults[i / 2];

        drop_compacted_entries();
        stop();
        link_missing_files(state.earlier_fd, state.dir_fd);
        toggle_last_flush(&state);
        if (is_in_quarantine) {
            fixture_start(&f, MS_END_NONE);
            cr_assert(f.node->parts.quarantine.has_placeholder);
            stop();
        }
        if (with == WITH_UNUSABLE_SUMMARY) {
            /* Here the log is readable, and must show that the state is outdated. */
            int summary_fd = begin_fault(MS_NODE_FILE_SUMMARY);

            cr_assert_eq(fixture_try_start(&f, MS_END_NONE, NULL), MS_ECORRUPT);
            end_fault(&summary_fd);
        } else {
            start_during_faults(with, true);
        }
        toggle_last_flush(&state);
        ms_file_close(state.dir_fd);
        ms_file_close(state.earlier_fd);
        start_after_faults((int)i);
        assert_has_recovered((int)i, KEYS + 1);
        fixture_fini(&f);
    }
}

Test(node_unreadable_log, state_that_replaces_a_kept_one_is_not_outdated)
{
    char path[MS_CONFIG_PATH_BYTES];

    lose_everything();
    fixture_start(&f, MS_END_NONE);
    cr_assert_eq(node_dirs_path(&f.config, NODE_DIR_DIVERGED, path, NULL), MS_OK);
    cr_assert_neq(access(path, F_OK), 0, "the new state was kept as if it were corrupt");
    fixture_fini(&f);
}

#endif /* TESTS_ON_DISK */
