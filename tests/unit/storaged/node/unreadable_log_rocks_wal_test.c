/*
 * Runs the tests in unreadable_log_test.c with the state in RocksDB and the log in a WAL. Also
 * tests an outdated state together with single corrupt entries, which only a WAL lets a test plant.
 */
#define TESTS_ON_DISK
#define FIXTURE_STORAGE  MS_STORAGE_ROCKSDB
#define FIXTURE_RAFT_LOG MS_RAFT_LOG_WAL

#include "tests/unit/storaged/node/unreadable_log_test.c" /* NOLINT(bugprone-suspicious-include) */

/* The part of the WAL's first segment that these tests fill. */
#define LOG_HEAD_BYTES (1 << 19)

/* Makes the WAL's entry at `index` unreadable. */
static void corrupt_entry(raft_index index)
{
    static uint8_t data[LOG_HEAD_BYTES];
    uint8_t entry[256];
    const size_t entry_bytes = fixture_encode_put(index, entry);
    const int fd = open_first(LOG_FILE, O_RDWR);
    const uint8_t *found;

    cr_assert_eq(pread(fd, data, sizeof(data), 0), (ssize_t)sizeof(data));
    found = memmem(data, sizeof(data), entry, entry_bytes);
    cr_assert_not_null(found);
    toggle_byte(fd, found - data);
    toggle_byte(fd, found - data + 1); /* A single flipped bit might be corrected. */
    ms_file_close(fd);
}

static void drop_last_flush(const struct flushed_state *state)
{
    link_missing_files(state->earlier_fd, state->dir_fd);
    toggle_last_flush(state);
    ms_file_close(state->dir_fd);
    ms_file_close(state->earlier_fd);
}

/* Appends entries as a leader would, and returns the index of the last one. */
static raft_index append_entries(int count)
{
    struct ms_apply_state apply;
    struct ms_log_state log;

    fixture_connect_raftd(&f, &log, &apply);
    for (int i = 0; i < count; i++) {
        fixture_append(&f, f.index + 1);
    }
    return f.index;
}

static void apply_new_entries(void)
{
    const raft_index last = append_entries(6);

    for (raft_index at = applier_meta(f.node->applier)->applied + 1; at <= last; at++) {
        fixture_send_apply(&f, at, at);
        fixture_run_until_idle(&f);
    }
}

/* Lets the stopped node apply and flush more entries. */
static void flush_new_entries(void)
{
    fixture_start(&f, MS_END_NONE);
    apply_new_entries();
    fixture_restart(&f, MS_END_KILLED);
    stop();
}

Test(node_unreadable_log, outdated_state_is_used_if_the_log_continues_from_it)
{
    struct flushed_state state;
    raft_index last;

    start(2);
    last = append_entries(5);
    stop();
    corrupt_entry(last - 1);
    state = remember_state();
    fixture_start(&f, MS_END_NONE);
    fixture_restart(&f, MS_END_KILLED);
    cr_assert_gt(placeholder_read_flushed(&f.config), KEYS);
    stop();
    drop_last_flush(&state);

    fixture_start(&f, MS_END_NONE);
    cr_assert_neq(f.node->parts.mark.record.loss.end.index, 0);
    cr_assert_not(f.node->parts.quarantine.is_active);
    cr_assert_gt(key_count(), KEYS);
    fixture_fini(&f);
}

/* The WAL still has the compacted entries, but the old log will not use them if it is put back. */
Test(node_unreadable_log, outdated_state_is_kept_even_if_the_log_has_its_last_flush)
{
    const struct flushed_state state = flush_and_compact();
    const raft_index last = append_entries(5);

    stop();
    corrupt_entry(last - 1);
    drop_last_flush(&state);

    fixture_start(&f, MS_END_NONE);
    cr_assert_gt(key_count(), KEYS + 1);
    cr_assert(corrupt_log_has_state(&f.config));
    fixture_fini(&f);
}

Test(node_unreadable_log, outdated_state_covers_a_corrupt_entry)
{
    for (uint32_t voters = 1; voters <= 2; voters++) {
        struct flushed_state state;

        start(voters);
        stop();
        state = remember_state();
        fixture_start(&f, MS_END_NONE);
        apply_last_entry();
        fixture_restart(&f, MS_END_KILLED);
        stop();
        drop_last_flush(&state);
        corrupt_entry(3);
        start_after_faults((int)voters);
        assert_has_recovered((int)voters, KEYS);
        fixture_fini(&f);
    }
}

/* A disk that ignores syncs can lose the ends of the log, the mark and the MANIFEST together. */
Test(node_unreadable_log, outdated_state_that_is_ahead_of_the_log_is_its_base)
{
    static uint8_t log[LOG_HEAD_BYTES];
    struct flushed_state state;
    struct log_mark mark;
    int log_fd;

    start(2);
    stop();
    cr_assert_eq(log_mark_load(f.config.node_dir, 0, &mark, NULL), MS_OK);
    log_fd = open_first(LOG_FILE, O_RDWR);
    cr_assert_eq(pread(log_fd, log, sizeof(log), 0), (ssize_t)sizeof(log));
    flush_new_entries();
    state = remember_state();
    flush_new_entries();
    drop_last_flush(&state);
    cr_assert_eq(pwrite(log_fd, log, sizeof(log), 0), (ssize_t)sizeof(log));
    ms_file_close(log_fd);
    cr_assert_eq(log_mark_sync(&mark, NULL), MS_OK);
    log_mark_close(&mark);

    start_after_faults(0);
    cr_assert_gt(key_count(), KEYS + 1);
    fixture_fini(&f);
}

Test(node_unreadable_log, outdated_state_stays_in_quarantine_if_its_snapshot_is_corrupt)
{
    struct engine_snapshot *snapshot;
    struct flushed_state state;
    struct snapshot_file file;
    raft_index last;

    start(2);
    cr_assert_eq(engine_snapshot_begin(f.node->parts.engine, &snapshot, NULL), MS_OK);
    cr_assert_eq(snapshot_files_write(f.node->parts.files, f.node->parts.engine, snapshot, NULL,
                                      &file, NULL),
                 MS_OK);
    engine_snapshot_end(f.node->parts.engine, snapshot);
    last = append_entries(5);
    stop();
    state = remember_state();
    corrupt_entry(last - 1);
    fixture_start(&f, MS_END_NONE);
    fixture_restart(&f, MS_END_KILLED);
    stop();
    drop_last_flush(&state);
    ms_file_close(begin_fault(NODE_DIR_SNAPSHOTS "/*"));

    fixture_start(&f, MS_END_NONE);
    cr_assert(f.node->parts.quarantine.is_active);
    cr_assert_not(leaves_quarantine(f.node->state_reread.try_at));
    cr_assert_not(f.node->state_reread.has_relapsed, "it left the quarantine, and returned");
    fixture_fini(&f);
}

/* Unlike begin_fault(), this cannot undo an earlier corruption. */
static void corrupt_state_files(void)
{
    char path[MS_CONFIG_PATH_BYTES];
    glob_t files;

    cr_assert_eq(node_dirs_path(&f.config, STATE_FILE, path, NULL), MS_OK);
    cr_assert_eq(glob(path, 0, NULL, &files), 0, "%s", path);
    cr_assert_eq(truncate(files.gl_pathv[0], 1), 0);
    globfree(&files);
}

/* What happens to a member between two starts. */
enum {
    LOSES_LOG = 1,
    LOSES_STATE = 2,
    LOSES_ENTRY = 4,
    HEARS_FROM_LEADER = 8,
};

static void run_step(int step)
{
    struct log_state log;

    if ((step & HEARS_FROM_LEADER) != 0) {
        apply_new_entries();
        set_membership(2);
    }
    log_store_state(f.node->parts.store, &log);
    stop();
    if ((step & LOSES_LOG) != 0) {
        ms_file_close(begin_fault(LOG_FILE));
    }
    if ((step & LOSES_STATE) != 0) {
        corrupt_state_files();
    }
    if ((step & LOSES_ENTRY) != 0 && log.last_index >= log.first_index) {
        corrupt_entry((log.first_index + log.last_index) / 2);
    }
}

/* Each repair must work on whatever the earlier, unfinished ones have left behind. */
Test(node_unreadable_log, member_with_peers_starts_after_any_two_rounds_of_faults)
{
    static const int steps[] = {LOSES_LOG, LOSES_STATE, LOSES_LOG | LOSES_STATE, LOSES_ENTRY,
                                LOSES_ENTRY | LOSES_STATE};
    const int kinds = 2 * sizeof(steps) / sizeof(steps[0]);

    for (int series = 0; series < kinds * kinds; series++) {
        start_with_short_log();
        for (int i = 0, rest = series; i < 2; i++, rest /= kinds) {
            run_step(steps[rest % kinds / 2] | (rest % 2 != 0 ? HEARS_FROM_LEADER : 0));
            start_after_faults(series);
            cr_assert_eq(f.node->parts.mark.record.vote, 1, "case %d", series);
            cr_assert(f.node->parts.quarantine.is_active ||
                          key_count() == applier_meta(f.node->applier)->applied,
                      "case %d", series);
        }
        fixture_fini(&f);
    }
}

Test(node_unreadable_log, partly_rebuilt_state_covers_a_corrupt_entry)
{
    start(1);
    apply_last_entry();
    fixture_restart(&f, MS_END_KILLED);
    stop();
    /* The log does not show that its last entry is committed, so the replay ends before it. */
    ms_file_close(begin_fault(STATE_FILE));
    fixture_start(&f, MS_END_NONE);
    fixture_restart(&f, MS_END_KILLED);
    cr_assert_eq(key_count(), KEYS);
    stop();
    corrupt_entry(3);
    fixture_start(&f, MS_END_NONE);
    assert_has_recovered(0, KEYS);
    fixture_fini(&f);
}
