/*
 * Tests the file of the log mark.
 */
#include <criterion/criterion.h>
#include <errno.h>
#include <sys/stat.h>
#include <sys/syscall.h>

#include "common/node/conf_state.h"
#include "common/node/files.h"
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

static void flip(const char *file, off_t offset)
{
    char name[FIXTURE_PATH_BYTES + 16];
    uint8_t byte = 0;
    int fd;

    (void)snprintf(name, sizeof(name), "%s/%s", path, file);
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

Test(log_mark, keeps_the_cluster_while_the_log_is_empty)
{
    const struct ms_conf_state conf = {.cluster_id = UINT64_MAX,
                                       .member_count = 1,
                                       .members = {{.id = 2, .flags = MS_CONF_VOTER}}};
    const uint32_t tag = ms_conf_state_cluster_tag(conf.cluster_id);
    const struct log_state empty = log_at(4, 0);
    uint8_t bytes[MS_CONF_STATE_BYTES_MAX];
    struct log_mark mark;

    cr_assert_neq(tag, 0);
    ms_conf_state_encode(&conf, bytes);
    log_mark_set_conf(&running, 1, bytes, ms_conf_state_encoded_bytes(&conf));
    log_mark_close(&running);

    running = load(DATA_ID);
    running.record.loss.end = running.record.end;
    log_mark_set_conf(&running, 1, bytes, 0);
    cr_assert_eq(log_mark_start(&running, &empty, NULL), MS_OK);
    mark = load(DATA_ID);
    cr_assert_eq(log_mark_cluster_tag(&mark), tag);

    flip(MS_NODE_FILE_LOG_MARK, 0);
    flip(MS_NODE_FILE_LOG_MARK, DISK_BLOCK_BYTES);
    mark = load(DATA_ID);
    cr_assert_not(mark.is_known);
    cr_assert_eq(log_mark_cluster_tag(&mark), tag);
}

Test(log_mark, any_corrupt_byte_leaves_the_vote_but_ends_exactness)
{
    const struct log_state log = log_at(5, 11);

    cr_assert_eq(log_mark_advance(&running, &log, NULL), MS_OK);
    for (off_t slot = 0; slot <= DISK_BLOCK_BYTES; slot += DISK_BLOCK_BYTES) {
        for (off_t at = slot; at < slot + LOG_MARK_RECORD_BYTES; at++) {
            struct log_mark mark;

            flip(MS_NODE_FILE_LOG_MARK, at);
            mark = load(DATA_ID);
            cr_assert(mark.is_known && !mark.is_exact);
            cr_assert_eq(mark.record.term, 5);
            cr_assert_eq(mark.record.vote, 2);
            flip(MS_NODE_FILE_LOG_MARK, at);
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

/* Checks that the loss is unchanged, and that a sync writes a valid copy again. */
static void expect_loss_and_new_copy(const char *copy)
{
    const struct log_mark_record record = load(DATA_ID).record;
    uint8_t bytes[LOG_MARK_RECORD_BYTES];
    struct log_mark_record decoded;
    int fd;

    cr_assert_arr_eq(&record.loss, &running.record.loss, sizeof(record.loss));
    cr_assert_eq(record.generation, running.record.generation);
    cr_assert_eq(log_mark_sync(&running, NULL), MS_OK);
    fd = open(copy, O_RDONLY | O_CLOEXEC);
    cr_assert_eq(read(fd, bytes, sizeof(bytes)), LOG_MARK_RECORD_BYTES);
    cr_assert(log_mark_decode(bytes, &decoded));
    cr_assert_eq(decoded.loss.end.index, record.loss.end.index);
    (void)close(fd);
}

Test(log_mark, a_corrupt_copy_does_not_change_the_loss)
{
    char copy[FIXTURE_PATH_BYTES + 16];

    (void)snprintf(copy, sizeof(copy), "%s/" MS_NODE_FILE_LOG_LOSS, path);
    running.record.loss.end = (struct ms_log_position){.term = 4, .index = 20};
    cr_assert_eq(log_mark_sync(&running, NULL), MS_OK);
    for (off_t at = 0; at < LOG_MARK_RECORD_BYTES; at++) {
        flip(MS_NODE_FILE_LOG_LOSS, at);
        expect_loss_and_new_copy(copy);
        cr_assert_eq(truncate(copy, at), 0);
        expect_loss_and_new_copy(copy);
    }
    cr_assert_eq(unlink(copy), 0);
    expect_loss_and_new_copy(copy);
}

static bool is_statx_forbidden;

/* Replaces the function of the C library. */
int statx(int dir_fd, const char *name, int flags, unsigned mask, struct statx *out)
{
    if (is_statx_forbidden) {
        errno = EPERM;
        return -1;
    }
    return (int)syscall(SYS_statx, dir_fd, name, flags, mask, out);
}

Test(log_mark, a_deleted_mark_is_noticed_with_and_without_statx)
{
    const struct log_state log = log_at(4, 11);
    char name[FIXTURE_PATH_BYTES + 16];

    (void)snprintf(name, sizeof(name), "%s/" MS_NODE_FILE_LOG_MARK, path);
    is_statx_forbidden = true;
    cr_assert_eq(log_mark_advance(&running, &log, NULL), MS_OK);
    cr_assert_eq(unlink(name), 0);
    cr_assert_eq(log_mark_advance(&running, &log, NULL), MS_EIO);
    is_statx_forbidden = false;
    cr_assert_eq(log_mark_advance(&running, &log, NULL), MS_EIO);
}
