/*
 * Tests the file of the log mark.
 */
#include <criterion/criterion.h>

#include "common/node_files.h"
#include "storaged/disk/io.h"
#include "storaged/log/mark.h"
#include "tests/unit/storaged/store_fixture.h"

#define DATA_ID 7

static char path[FIXTURE_PATH_BYTES];
static struct log_mark running;

static struct log_state log_at(raft_term term, raft_index last_index)
{
    return (struct log_state){
        .hard_state = {.term = term, .vote = 2}, .last_index = last_index, .last_term = term};
}

static void setup(void)
{
    const struct log_state log = log_at(4, 10);

    fixture_make_dir(path);
    cr_assert_eq(log_mark_load(path, DATA_ID, &running, NULL), MS_OK);
    cr_assert_not(running.exists || running.is_known || running.is_exact);
    cr_assert_eq(log_mark_start(&running, &log, NULL), MS_OK);
}

static void teardown(void)
{
    log_mark_close(&running);
    fixture_remove_dir(path);
}

TestSuite(log_mark, .init = setup, .fini = teardown);

static struct log_mark load(uint64_t data_id)
{
    struct log_mark mark;

    cr_assert_eq(log_mark_load(path, data_id, &mark, NULL), MS_OK);
    return mark;
}

static void flip(off_t offset)
{
    char name[FIXTURE_PATH_BYTES + 16];
    uint8_t byte = 0;
    int fd;

    (void)snprintf(name, sizeof(name), "%s/" MS_NODE_FILE_LOG_MARK, path);
    fd = open(name, O_RDWR | O_CLOEXEC);
    cr_assert_eq(pread(fd, &byte, 1, offset), 1);
    byte ^= 1;
    cr_assert_eq(pwrite(fd, &byte, 1, offset), 1);
    (void)close(fd);
}

Test(log_mark, follows_the_log_and_belongs_to_one_data_directory)
{
    const struct log_state log = log_at(4, 11);

    cr_assert_eq(log_mark_advance(&running, &log, NULL), MS_OK);
    cr_assert_eq(load(DATA_ID).record.end.index, 11);
    cr_assert(load(DATA_ID).is_exact);
    cr_assert_not(load(DATA_ID + 1).is_known);
}

Test(log_mark, any_corrupt_byte_leaves_the_vote_but_ends_exactness)
{
    const struct log_state log = log_at(5, 11);

    cr_assert_eq(log_mark_advance(&running, &log, NULL), MS_OK);
    for (off_t slot = 0; slot <= DISK_BLOCK_BYTES; slot += DISK_BLOCK_BYTES) {
        for (off_t at = slot; at < slot + LOG_MARK_RECORD_BYTES; at++) {
            struct log_mark mark;

            flip(at);
            mark = load(DATA_ID);
            cr_assert(mark.is_known && !mark.is_exact);
            cr_assert_eq(mark.record.term, 5);
            cr_assert_eq(mark.record.vote, 2);
            flip(at);
        }
    }
}

Test(log_mark, moves_back_before_entries_of_a_lower_term_are_written)
{
    cr_assert_eq(log_mark_prepare(&running, (struct ms_log_position){5, 8}, NULL), MS_OK);
    cr_assert_eq(load(DATA_ID).record.end.index, 10);
    cr_assert_eq(log_mark_prepare(&running, (struct ms_log_position){3, 8}, NULL), MS_OK);
    cr_assert_eq(load(DATA_ID).record.end.term, 3);
    cr_assert_eq(load(DATA_ID).record.end.index, 8);
}

Test(log_mark, after_a_reboot_only_a_closed_mark_is_exact)
{
    running.record.boot ^= 1;
    cr_assert_eq(log_mark_sync(&running, NULL), MS_OK);
    cr_assert_not(load(DATA_ID).is_exact);
    log_mark_close(&running);
    cr_assert(load(DATA_ID).is_exact);
}
