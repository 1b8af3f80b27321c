/*
 * Fills a node's Raft log, and then corrupts it, tears it or cuts the power.
 */
#ifndef METASTORE_TESTS_UNIT_STORAGED_NODE_CORRUPT_LOG_FIXTURE_H
#define METASTORE_TESTS_UNIT_STORAGED_NODE_CORRUPT_LOG_FIXTURE_H

#include <xxhash.h>

#include "common/base/le.h"
#include "common/os/dir.h"
#include "common/os/file.h"
#include "storaged/disk/io.h"
#include "storaged/disk/node_dirs.h"
#include "storaged/log/mark.h"
#include "storaged/log/wal/format.h"
#include "storaged/startup/corrupt_log.h"
#include "tests/unit/storaged/node/fixture.h"

#define ENTRIES      10
#define MARK_BYTES   (DISK_BLOCK_BYTES + LOG_MARK_RECORD_BYTES)
#define MARK_BOOT_AT (LOG_MARK_RECORD_BYTES - 16)

static uint8_t torn_bytes[] = "a sector of a torn write";

struct saved_mark {
    uint8_t bytes[MARK_BYTES];
};

/* Opens a file or a directory in the node's directory. Returns -1 on failure. */
static inline int open_in_node(const struct node_fixture *f, const char *name, int flags)
{
    char path[MS_CONFIG_PATH_BYTES];

    cr_assert_eq(node_dirs_path(&f->config, name, path, NULL), MS_OK);
    return open(path, flags | O_CLOEXEC);
}

/* Waits until storaged confirms the last message on the log link. */
static inline void await_durable(struct node_fixture *f)
{
    struct ms_log_durable durable;

    link_fixture_expect(&f->log, MS_IPC_LOG_DURABLE, &durable, sizeof(durable));
}

/* Records a configuration with this node and `voters - 1` other voters. */
static inline void record_voters(struct node_fixture *f, uint32_t voters)
{
    const struct ms_log_conf message = {.seq = ++f->seq, .index = 1};
    static struct ms_conf_state conf;
    uint8_t bytes[MS_CONF_STATE_BYTES_MAX];
    size_t len_bytes;

    for (conf.member_count = 0; conf.member_count < voters; conf.member_count++) {
        conf.members[conf.member_count] =
            (struct ms_conf_member){.id = conf.member_count + 1, .flags = MS_CONF_VOTER};
    }
    len_bytes = ms_conf_state_encoded_bytes(&conf);
    ms_conf_state_encode(&conf, bytes);
    cr_assert_eq(ms_link_send_payload(&f->log, MS_IPC_LOG_CONF, &message, bytes, len_bytes), MS_OK);
    ms_link_flush(&f->log);
    await_durable(f);
}

/* Starts a node and stores `count` entries without applying them. */
static inline void begin(struct node_fixture *f, uint32_t voters, uint64_t count)
{
    struct ms_apply_state apply;
    struct ms_log_state log;

    fixture_init(f);
    fixture_connect_raftd(f, &log, &apply);
    fixture_append(f, 1);
    record_voters(f, voters);
    while (f->index < count) {
        fixture_append(f, f->index + 1);
    }
}

/* Stops the node, if it is running. */
static inline void stop(struct node_fixture *f)
{
    store_node_destroy(f->node);
    f->node = NULL;
}

/* Starts the node as after a reboot, and returns what it tells raftd about its log. */
static inline struct ms_log_state start(struct node_fixture *f)
{
    struct ms_apply_state apply;
    struct ms_log_state log;

    fixture_start(f, MS_END_NONE);
    fixture_connect_raftd(f, &log, &apply);
    return log;
}

/* Counts the files in `directory` that contain `wanted`. Optionally flips a bit there. */
static inline int find_bytes(const struct node_fixture *f, const char *directory, uint8_t *wanted,
                             size_t len_bytes, bool flips)
{
    const int dir_fd = open_in_node(f, directory, O_RDONLY | O_DIRECTORY);
    struct ms_dir dir = ms_dir_open(dir_fd, ".");
    int found = 0;

    while (ms_dir_next(&dir)) {
        struct disk_content content;
        const uint8_t *at;

        cr_assert_eq(disk_io_read_readable(dir_fd, dir.name, UINT64_MAX, &content, NULL), MS_OK);
        at = memmem(content.data, content.len_bytes, wanted, len_bytes);
        if (at != NULL && flips) {
            const int fd = ms_file_open(dir_fd, dir.name, O_WRONLY);

            wanted[len_bytes - 1] ^= 1;
            cr_assert(ms_file_write_at(fd, wanted, len_bytes, at - content.data));
            (void)close(fd);
        }
        found += at != NULL;
        free(content.data);
    }
    (void)ms_dir_close(&dir, MS_OK, directory, NULL);
    ms_file_close(dir_fd);
    return found;
}

/* Flips a bit of an entry in the log. */
static inline void flip_entry(const struct node_fixture *f, raft_index index)
{
    uint8_t data[256];

    cr_assert_eq(find_bytes(f, corrupt_log_store_name(&f->config), data,
                            fixture_encode_put(index, data), true),
                 1);
}

/* Returns true if a file in `directory` holds the entry as flip_entry() has left it. */
static inline bool has_flipped_entry(const struct node_fixture *f, const char *directory,
                                     raft_index index)
{
    uint8_t data[256];
    const size_t len_bytes = fixture_encode_put(index, data);

    data[len_bytes - 1] ^= 1;
    return find_bytes(f, directory, data, len_bytes, false) > 0;
}

/* Returns the directory of files that were kept aside. The first generation is 1. */
static inline const char *kept_directory(const struct node_fixture *f, int generation)
{
    static char directory[64];

    (void)snprintf(directory, sizeof(directory), MS_NODE_DIR_CORRUPT_LOG "/%s-%d",
                   corrupt_log_store_name(&f->config), generation);
    return directory;
}

/* Returns true if the first files that were kept aside hold the flipped entry. */
static inline bool is_kept_aside(const struct node_fixture *f, raft_index index)
{
    return has_flipped_entry(f, kept_directory(f, 1), index);
}

/* Reads both slots of the log mark. */
static inline void save_mark(const struct node_fixture *f, struct saved_mark *out)
{
    const int fd = open_in_node(f, MS_NODE_FILE_LOG_MARK, O_RDONLY);

    cr_assert_eq(ms_file_read_at(fd, out->bytes, MARK_BYTES, 0), MARK_BYTES);
    (void)close(fd);
}

/* Undoes the later writes to the mark, as a power failure can. */
static inline void restore_mark(const struct node_fixture *f, const struct saved_mark *saved)
{
    const int fd = open_in_node(f, MS_NODE_FILE_LOG_MARK, O_WRONLY);

    cr_assert(ms_file_write_at(fd, saved->bytes, MARK_BYTES, 0));
    (void)close(fd);
}

/* Stops the node, and leaves the mark as a power failure can: as it was saved, and not exact. */
static inline void lose_power(struct node_fixture *f, struct saved_mark saved)
{
    stop(f);
    for (uint8_t *slot = saved.bytes; slot < saved.bytes + MARK_BYTES; slot += DISK_BLOCK_BYTES) {
        slot[MARK_BOOT_AT] ^= 1;
        ms_le_put_u64(slot + MARK_BOOT_AT + 8, XXH3_64bits(slot, MARK_BOOT_AT + 8));
    }
    restore_mark(f, &saved);
}

/* Stores ENTRIES entries, of which the mark does not cover the last. */
static inline void lose_power_after_last_write(struct node_fixture *f, uint32_t voters)
{
    struct saved_mark saved;

    begin(f, voters, ENTRIES - 1);
    save_mark(f, &saved);
    fixture_append(f, ENTRIES);
    lose_power(f, saved);
}

/* Adds a write after the last one, of which only a late sector has reached the disk. */
static inline void add_torn_write(const struct node_fixture *f)
{
    const int dir_fd = open_in_node(f, corrupt_log_store_name(&f->config), O_RDONLY);
    struct ms_dir dir = ms_dir_open(dir_fd, ".");
    uint8_t data[256];
    const size_t len_bytes = fixture_encode_put(ENTRIES, data);

    while (ms_dir_next(&dir)) {
        struct disk_content content;
        const uint8_t *last;

        cr_assert_eq(disk_io_read_readable(dir_fd, dir.name, UINT64_MAX, &content, NULL), MS_OK);
        last = memmem(content.data, content.len_bytes, data, len_bytes);
        if (last != NULL) {
            const int fd = ms_file_open(dir_fd, dir.name, O_WRONLY);
            const uint64_t at = wal_round_to_blocks(last - content.data) + DISK_SECTOR_BYTES;

            cr_assert(ms_file_write_at(fd, torn_bytes, sizeof(torn_bytes), (off_t)at));
            (void)close(fd);
        }
        free(content.data);
    }
    (void)ms_dir_close(&dir, MS_OK, "the log", NULL);
    (void)close(dir_fd);
}

/* Undoes flip_entry() in the kept files, as if the disk had only returned wrong data. */
static inline void end_fault(const struct node_fixture *f, int generation, raft_index index)
{
    uint8_t data[256];
    const size_t len_bytes = fixture_encode_put(index, data);

    data[len_bytes - 1] ^= 1;
    cr_assert_eq(find_bytes(f, kept_directory(f, generation), data, len_bytes, true), 1);
}

#endif
