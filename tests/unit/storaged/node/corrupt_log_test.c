/*
 * Tests how storaged starts with a corrupt Raft log, and what it then tells raftd.
 */
#include <glob.h>
#include <stdatomic.h>
#include <sys/syscall.h>

#include "storaged/log/wal/wal.h"
#include "tests/support/timeouts.h"
#include "tests/unit/storaged/node/corrupt_log_fixture.h"

Test(node_corrupt_log, the_only_voter_stops_instead_of_dropping_any_entry)
{
    for (raft_index index = ENTRIES - 1; index <= ENTRIES; index++) {
        struct ms_err err = {.status = MS_OK};
        struct node_fixture f;

        begin(&f, 1, ENTRIES);
        stop(&f);
        flip_entry(&f, index);
        for (int attempt = 0; attempt < 2; attempt++) {
            cr_assert_eq(fixture_try_start(&f, MS_END_NONE, &err), MS_ECORRUPT);
            cr_assert_not_null(strstr(err.text, "restore --salvage"), "%s", err.text);
        }
        cr_assert(has_flipped_entry(&f, corrupt_log_store_name(&f.config), index));
        fixture_fini(&f);
    }
}

Test(node_corrupt_log, a_loss_is_remembered_until_the_repair_ends)
{
    for (raft_index index = 3; index <= ENTRIES; index += ENTRIES - 3) {
        struct ms_log_append end = {.ends_repair = 1};
        struct ms_log_state log;
        struct node_fixture f;

        begin(&f, 3, ENTRIES);
        stop(&f);
        flip_entry(&f, index);
        for (int attempt = 0; attempt < 2; attempt++) {
            stop(&f);
            log = start(&f);
            cr_assert_lt(log.last_index, index);
            cr_assert_eq(log.loss.end.index, ENTRIES);
            cr_assert_eq(log.loss.uncertain_term, 0);
            cr_assert_eq(log.hard_state.term, 1);
            cr_assert_eq(log.hard_state.vote, 1);
            cr_assert(is_kept_aside(&f, index));
        }
        while (f.index < ENTRIES) {
            fixture_append(&f, f.index + 1);
        }
        end.seq = ++f.seq;
        fixture_send(&f.log, MS_IPC_LOG_APPEND, &end);
        await_durable(&f);
        stop(&f);
        log = start(&f);
        cr_assert_eq(log.last_index, ENTRIES);
        cr_assert_not(ms_log_loss_is_pending(&log.loss));
        fixture_fini(&f);
    }
}

Test(node_corrupt_log, a_loss_outlasts_the_mark)
{
    struct saved_mark marks[2] = {{{1}}};
    struct node_fixture f;

    begin(&f, 3, 1);
    save_mark(&f, &marks[1]);
    while (f.index < ENTRIES) {
        fixture_append(&f, f.index + 1);
    }
    stop(&f);
    flip_entry(&f, 3);
    (void)start(&f);
    for (size_t i = 0; i < 2; i++) {
        stop(&f);
        restore_mark(&f, &marks[i]);
        cr_assert_eq(start(&f).loss.end.index, ENTRIES);
    }
    fixture_fini(&f);
}

Test(node_corrupt_log, a_deleted_log_keeps_its_term_and_vote)
{
    char path[MS_CONFIG_PATH_BYTES];
    struct ms_log_state log;
    struct node_fixture f;

    begin(&f, 3, ENTRIES);
    stop(&f);
    cr_assert_eq(node_dirs_path(&f.config, corrupt_log_store_name(&f.config), path, NULL), MS_OK);
    fixture_remove_dir(path);
    log = start(&f);
    cr_assert_eq(log.last_index, 0);
    cr_assert_eq(log.loss.end.index, ENTRIES);
    cr_assert_eq(log.hard_state.term, 1);
    cr_assert_eq(log.hard_state.vote, 1);
    fixture_fini(&f);
}

Test(node_corrupt_log, a_torn_write_is_kept_aside_and_is_no_loss)
{
    for (uint32_t voters = 1; voters <= 3; voters += 2) {
        struct ms_log_state log;
        struct node_fixture f;

        lose_power_after_last_write(&f, voters);
        add_torn_write(&f);
        log = start(&f);
        cr_assert_eq(log.last_index, ENTRIES);
        cr_assert_not(ms_log_loss_is_pending(&log.loss));
        stop(&f);
        cr_assert_eq(find_bytes(&f,
                                FIXTURE_RAFT_LOG == MS_RAFT_LOG_WAL ? kept_directory(&f, 1)
                                                                    : NODE_DIR_ROCKS_LOG,
                                torn_bytes, sizeof(torn_bytes), false),
                     1);
        fixture_fini(&f);
    }
}

Test(node_corrupt_log, a_corrupt_write_beyond_the_mark_leaves_uncertainty)
{
    for (int is_next_torn = 0; is_next_torn <= 1; is_next_torn++) {
        struct node_fixture f;

        lose_power_after_last_write(&f, 3);
        if (is_next_torn) {
            add_torn_write(&f);
        }
        flip_entry(&f, ENTRIES);
        for (int attempt = 0; attempt < 2; attempt++) {
            const struct ms_log_state log = start(&f);

            cr_assert_eq(log.last_index, ENTRIES - 2, "only committed entries are kept");
            cr_assert_eq(log.loss.end.index, ENTRIES - 1);
            cr_assert_eq(log.loss.uncertain_term, 1);
            stop(&f);
            cr_assert(is_kept_aside(&f, ENTRIES));
        }
        fixture_fini(&f);
    }
}

/* The first storaged after a power failure may be killed before it has read the log. */
Test(node_corrupt_log, a_corrupt_write_beyond_the_mark_stops_the_only_voter)
{
    struct ms_err err = {.status = MS_OK};
    struct node_fixture f;

    lose_power_after_last_write(&f, 1);
    flip_entry(&f, ENTRIES);
    cr_assert_eq(fixture_try_start(&f, MS_END_NONE, &err), MS_ECORRUPT);
    cr_assert_eq(fixture_try_start(&f, MS_END_KILLED, &err), MS_ECORRUPT);
    cr_assert_not_null(strstr(err.text, "restore --salvage"), "%s", err.text);
    fixture_fini(&f);
}

static void await_restart(struct node_fixture *f)
{
    struct ms_err err = {.status = MS_OK};

    for (int waited_ms = 0; store_node_tick(f->node, ms_clock_now(), &err) != MS_EIO; waited_ms++) {
        cr_assert_lt(waited_ms, TEST_TIMEOUT_MS);
        (void)poll(NULL, 0, 1);
    }
    cr_assert_eq(store_node_exit(f->node), MS_EXIT_DISK);
    stop(f);
}

Test(node_corrupt_log, a_loss_is_taken_back_once_the_fault_has_passed)
{
    for (raft_index index = 3; index <= ENTRIES; index += ENTRIES - 3) {
        for (int is_next_torn = 0; is_next_torn <= 1; is_next_torn++) {
            struct ms_log_state lost;
            struct ms_log_state log;
            struct node_fixture f;

            lose_power_after_last_write(&f, 3);
            if (is_next_torn) {
                add_torn_write(&f);
            }
            flip_entry(&f, index);
            lost = start(&f);
            cr_assert(ms_log_loss_is_pending(&lost.loss));
            end_fault(&f, 1, index);
            await_restart(&f);
            if (is_next_torn) { /* Also let a first attempt crash after it has deleted the log. */
                cr_assert_eq(corrupt_log_replace(&f.config, NULL, NULL), MS_OK);
            }
            for (int attempt = 0; attempt < 2; attempt++) {
                log = start(&f);
                cr_assert_eq(log.last_index, ENTRIES);
                cr_assert_not(ms_log_loss_is_pending(&log.loss));
                cr_assert_neq(log.generation, lost.generation);
                stop(&f);
            }
            fixture_fini(&f);
        }
    }
}

Test(node_corrupt_log, a_loss_is_taken_back_if_the_mark_names_an_overwritten_entry)
{
    struct ms_log_append vote = {.has_hard_state = 1,
                                 .hard_state = {.term = 2, .vote = 1, .commit = ENTRIES - 2}};
    struct saved_mark saved;
    struct ms_log_state log;
    struct node_fixture f;

    begin(&f, 3, ENTRIES - 1);
    vote.seq = ++f.seq;
    fixture_send(&f.log, MS_IPC_LOG_APPEND, &vote);
    await_durable(&f);
    save_mark(&f, &saved);
    f.term = 2;
    f.index--;
    fixture_append(&f, ENTRIES);
    lose_power(&f, saved);
    flip_entry(&f, ENTRIES);
    cr_assert_eq(start(&f).loss.end.term, 1);
    stop(&f);
    end_fault(&f, 1, ENTRIES);
    log = start(&f);
    cr_assert_eq(log.last_term, 2);
    cr_assert_not(ms_log_loss_is_pending(&log.loss));
    fixture_fini(&f);
}

Test(node_corrupt_log, kept_files_do_not_replace_later_entries)
{
    struct node_fixture f;

    begin(&f, 3, ENTRIES);
    stop(&f);
    flip_entry(&f, 3);
    (void)start(&f);
    while (f.index <= ENTRIES) {
        fixture_append(&f, f.index + 1);
    }
    stop(&f);
    end_fault(&f, 1, 3);
    cr_assert_eq(start(&f).last_index, ENTRIES + 1);
    fixture_fini(&f);
}

/* A second power failure hides the rebuilt log's last write, which the first log may lack. */
Test(node_corrupt_log, kept_files_replace_a_lost_rebuild_only_if_they_include_it)
{
    for (raft_index last = ENTRIES; last <= ENTRIES + 1; last++) {
        struct saved_mark saved;
        struct ms_log_state log;
        struct node_fixture f;

        lose_power_after_last_write(&f, 3);
        flip_entry(&f, ENTRIES);
        (void)start(&f);
        save_mark(&f, &saved);
        while (f.index < last) {
            fixture_append(&f, f.index + 1);
        }
        lose_power(&f, saved);
        flip_entry(&f, last);
        (void)start(&f);
        stop(&f);
        end_fault(&f, 1, ENTRIES);
        log = start(&f);
        cr_assert(ms_log_loss_is_pending(&log.loss), "the second log is still unreadable");
        stop(&f);
        end_fault(&f, 2, last);
        log = start(&f);
        cr_assert_eq(ms_log_loss_is_pending(&log.loss), last > ENTRIES);
        fixture_fini(&f);
    }
}

Test(node_corrupt_log, kept_files_do_not_replace_a_rebuild_that_was_deleted)
{
    struct saved_mark saved;
    struct node_fixture f;

    lose_power_after_last_write(&f, 3);
    flip_entry(&f, ENTRIES);
    (void)start(&f);
    save_mark(&f, &saved);
    while (f.index <= ENTRIES) {
        fixture_append(&f, f.index + 1);
    }
    lose_power(&f, saved);
    cr_assert_eq(corrupt_log_replace(&f.config, NULL, NULL), MS_OK);
    (void)start(&f);
    stop(&f);
    end_fault(&f, 1, ENTRIES);
    cr_assert_eq(start(&f).loss.uncertain_term, 1);
    fixture_fini(&f);
}

Test(node_corrupt_log, a_torn_write_in_the_rebuilt_log_does_not_make_a_loss_final)
{
    struct saved_mark saved;
    struct ms_log_state log;
    struct node_fixture f;

    lose_power_after_last_write(&f, 3);
    flip_entry(&f, ENTRIES);
    (void)start(&f);
    save_mark(&f, &saved);
    while (f.index < ENTRIES) {
        fixture_append(&f, f.index + 1);
    }
    lose_power(&f, saved);
    add_torn_write(&f);
    (void)start(&f);
    stop(&f);
    end_fault(&f, 1, ENTRIES);
    log = start(&f);
    cr_assert_eq(log.last_index, ENTRIES);
    cr_assert_not(ms_log_loss_is_pending(&log.loss));
    fixture_fini(&f);
}

Test(node_corrupt_log, a_corrupt_mark_alone_is_harmless)
{
    const struct saved_mark garbage = {{1}};
    struct ms_log_state log;
    struct node_fixture f;

    begin(&f, 3, ENTRIES);
    stop(&f);
    restore_mark(&f, &garbage);
    log = start(&f);
    cr_assert_eq(log.last_index, ENTRIES);
    cr_assert_not(ms_log_loss_is_pending(&log.loss));
    fixture_fini(&f);
}

Test(node_corrupt_log, without_a_mark_the_vote_is_not_safe)
{
    const struct saved_mark garbage = {{1}};
    struct ms_err err = {.status = MS_OK};
    struct node_fixture f;

    begin(&f, 3, ENTRIES);
    stop(&f);
    restore_mark(&f, &garbage);
    flip_entry(&f, 3);
    cr_assert_eq(fixture_try_start(&f, MS_END_NONE, &err), MS_ECORRUPT);
    cr_assert_not_null(strstr(err.text, "replace this member"), "%s", err.text);
    fixture_fini(&f);
}

#ifndef WITHOUT_WAL_TESTS
static atomic_int writes_until_error = -1;

/* Overrides pwrite() from libc, to fail one write. */
ssize_t pwrite(int fd, const void *data, size_t len_bytes, off_t offset)
{
    if (writes_until_error-- == 0) {
        errno = EIO;
        return -1;
    }
    return syscall(SYS_pwrite64, fd, data, len_bytes, offset);
}

/* Fails each write of the start in turn. */
Test(node_corrupt_log, a_write_error_does_not_turn_a_torn_write_into_a_loss)
{
    bool has_failed = true;
    int writes;

    for (writes = 0; has_failed; writes++) {
        struct ms_err err = {.status = MS_OK};
        struct ms_log_state log;
        struct node_fixture f;

        lose_power_after_last_write(&f, 3);
        add_torn_write(&f);
        writes_until_error = writes;
        (void)fixture_try_start(&f, MS_END_NONE, &err);
        has_failed = atomic_exchange(&writes_until_error, -1) < 0;
        stop(&f);
        log = start(&f);
        cr_assert_eq(log.last_index, ENTRIES, "write %d", writes);
        cr_assert_leq(log.generation, 1, "write %d: the log was rebuilt", writes);
        fixture_fini(&f);
    }
    cr_assert_gt(writes, 2);
}

/* A sector of zeros makes any invalid write look torn. */
Test(node_corrupt_log, a_flipped_bit_is_corrected_in_a_log_that_is_put_back)
{
    struct ms_log_append append = {.first_index = ENTRIES, .count = 1};
    uint8_t data[3 * DISK_SECTOR_BYTES] = {0};
    const struct log_entry entry = {.term = 1, .data = data, .data_bytes = sizeof(data)};
    struct saved_mark saved;
    struct node_fixture f;

    begin(&f, 3, ENTRIES - 1);
    save_mark(&f, &saved);
    (void)fixture_encode_put(ENTRIES, data);
    append.seq = ++f.seq;
    cr_assert_eq(link_fixture_entries(&f.log, MS_IPC_LOG_APPEND, &append, sizeof(append), ENTRIES,
                                      1, &entry),
                 MS_OK);
    await_durable(&f);
    lose_power(&f, saved);
    flip_entry(&f, ENTRIES);
    flip_entry(&f, 3);
    cr_assert_eq(start(&f).loss.uncertain_term, 1);
    stop(&f);
    end_fault(&f, 1, 3);
    cr_assert_eq(start(&f).last_index, ENTRIES);
    fixture_fini(&f);
}

Test(node_corrupt_log, a_torn_write_that_the_previous_release_kept_is_not_taken_for_the_log)
{
    struct ms_log_state log;
    struct node_fixture f;
    struct log_mark mark;

    lose_power_after_last_write(&f, 3);
    add_torn_write(&f);
    (void)start(&f);
    fixture_append(&f, ENTRIES + 1);
    stop(&f);
    cr_assert_eq(log_mark_load(f.config.node_dir, 0, &mark, NULL), MS_OK);
    mark.record.loss.uncertain_term = 1;
    cr_assert_eq(log_mark_sync(&mark, NULL), MS_OK);
    log_mark_close(&mark);
    flip_entry(&f, 3);
    (void)start(&f);
    stop(&f);
    end_fault(&f, 2, 3);
    log = start(&f);
    cr_assert_eq(log.last_index, ENTRIES + 1);
    cr_assert_not(ms_log_loss_is_pending(&log.loss));
    fixture_fini(&f);
}

/* After a crash of storaged, opening the WAL does not read its older segments. */
Test(node_corrupt_log, corruption_that_only_the_replay_finds_is_repaired)
{
    struct ms_apply_state apply;
    struct ms_log_state log;
    struct node_fixture f;
    raft_index last;

    begin(&f, 3, ENTRIES);
    /* Each write takes at least one block, so these writes fill the first segment. */
    last = wal_segment_bytes_for(f.config.max_request_bytes) / WAL_BLOCK_BYTES + ENTRIES;
    while (f.index < last) {
        fixture_append(&f, f.index + 1);
    }
    stop(&f);
    flip_entry(&f, 3);
    fixture_start(&f, MS_END_CRASHED);
    fixture_connect_raftd(&f, &log, &apply);
    cr_assert_lt(log.last_index, 3);
    cr_assert_eq(log.loss.end.index, last);
    cr_assert(is_kept_aside(&f, 3));
    fixture_fini(&f);
}
#else
/* Flips a bit in the last record of the MANIFEST in `directory`. */
static void flip_manifest(const struct node_fixture *f, const char *directory)
{
    const int dir_fd = open_in_node(f, directory, O_RDONLY);
    struct ms_dir dir = ms_dir_open(dir_fd, ".");

    while (ms_dir_next(&dir)) {
        if (strstr(dir.name, "MANIFEST-") == dir.name) {
            const int fd = ms_file_open(dir_fd, dir.name, O_RDWR);
            const off_t at = lseek(fd, -1, SEEK_END);
            uint8_t byte;

            cr_assert_eq(ms_file_read_at(fd, &byte, 1, at), 1);
            byte ^= 1;
            cr_assert(ms_file_write_at(fd, &byte, 1, at));
            (void)close(fd);
        }
    }
    (void)ms_dir_close(&dir, MS_OK, directory, NULL);
    (void)close(dir_fd);
}

Test(node_corrupt_log, a_log_file_that_is_missing_beyond_the_mark_is_noticed)
{
    char pattern[MS_CONFIG_PATH_BYTES];
    struct saved_mark saved;
    struct node_fixture f;
    glob_t files;

    begin(&f, 3, ENTRIES - 1);
    stop(&f);
    (void)start(&f); /* This flushes the entries, and begins a new file. */
    save_mark(&f, &saved);
    fixture_append(&f, ENTRIES);
    lose_power(&f, saved);
    cr_assert_eq(node_dirs_path(&f.config, NODE_DIR_ROCKS_LOG "/*.log", pattern, NULL), MS_OK);
    cr_assert_eq(glob(pattern, 0, NULL, &files), 0);
    cr_assert(files.gl_pathc == 1 && unlink(files.gl_pathv[0]) == 0);
    globfree(&files);
    cr_assert_eq(start(&f).loss.uncertain_term, 1);
    fixture_fini(&f);
}

Test(node_corrupt_log, a_manifest_is_not_truncated_at_the_cost_of_entries)
{
    struct ms_err err = {.status = MS_OK};
    struct node_fixture f;

    begin(&f, 1, ENTRIES);
    stop(&f);
    (void)start(&f); /* This flushes the entries. */
    stop(&f);
    flip_manifest(&f, NODE_DIR_ROCKS_LOG);
    cr_assert_eq(fixture_try_start(&f, MS_END_NONE, &err), MS_ECORRUPT);
    flip_manifest(&f, NODE_DIR_ROCKS_LOG);
    cr_assert_eq(start(&f).last_index, ENTRIES);
    fixture_fini(&f);
}
#endif
