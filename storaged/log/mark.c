/*
 * Reads and writes the log mark.
 */
#include "storaged/log/mark.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>
#include <xxhash.h>

#include "common/base/log.h"
#include "common/node/conf_state.h"
#include "common/node/files.h"
#include "common/os/disk.h"
#include "common/os/file.h"
#include "storaged/disk/checksum.h"
#include "storaged/disk/io.h"

#define NAME      MS_NODE_FILE_LOG_MARK
#define NEW_NAME  MS_NODE_FILE_LOG_MARK ".new"
#define LOSS_NAME MS_NODE_FILE_LOG_LOSS
#define MAGIC     UINT64_C(0x314b4d474f4c534d) /* "MSLOGMK1" */
#define SLOTS     2
#define TAG_SHIFT 32
#define TAG_MASK  (UINT64_MAX << TAG_SHIFT)

static MS_WIRE_INLINE void wire_record(struct ms_wire *wire, struct log_mark_record *record)
{
    ms_wire_constant(wire, MAGIC, 8);
    MS_WIRE_U64(wire, &record->writes);
    MS_WIRE_U64(wire, &record->data_id);
    MS_WIRE_U64(wire, &record->term);
    MS_WIRE_U64(wire, &record->vote);
    MS_WIRE_U64(wire, &record->end.term);
    MS_WIRE_U64(wire, &record->end.index);
    MS_WIRE_U64(wire, &record->loss.end.term);
    MS_WIRE_U64(wire, &record->loss.end.index);
    MS_WIRE_U64(wire, &record->loss.uncertain_term);
    MS_WIRE_U64(wire, &record->generation);
    MS_WIRE_U64(wire, &record->flags);
    MS_WIRE_U64(wire, &record->boot);
    disk_wire_checksum(wire, 0);
}

static void encode(const struct log_mark_record *record, uint8_t dst[LOG_MARK_RECORD_BYTES])
{
    struct ms_wire wire = ms_wire_writer(dst, LOG_MARK_RECORD_BYTES);

    wire_record(&wire, (struct log_mark_record *)record);
}

bool log_mark_decode(const uint8_t *bytes, struct log_mark_record *out)
{
    struct ms_wire wire = ms_wire_reader(bytes, LOG_MARK_RECORD_BYTES);
    struct log_mark_record record = {0};

    wire_record(&wire, &record);
    if (wire.has_failed) {
        return false;
    }
    *out = record;
    return true;
}

/* Returns a number that changes when the machine restarts, or 0 if the kernel does not say. */
static uint64_t current_boot(void)
{
    const int fd = open(LOG_MARK_BOOT_ID_FILE, O_RDONLY | O_CLOEXEC);
    char text[64];
    const ssize_t len_bytes = fd >= 0 ? ms_file_read(fd, text, sizeof(text)) : -1;

    ms_file_close(fd);
    return len_bytes > 0 ? XXH3_64bits(text, (size_t)len_bytes) : 0;
}

static int open_node_dir(const struct log_mark *mark, int *out_fd, struct ms_err *err)
{
    *out_fd = open(mark->node_dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    return *out_fd >= 0 ? MS_OK : ms_err_set(err, MS_EIO, errno, "cannot open %s", mark->node_dir);
}

static void choose_slot(struct log_mark *mark, const struct disk_content *content, uint64_t data_id)
{
    unsigned valid = 0;

    for (unsigned slot = 0; slot < SLOTS; slot++) {
        const size_t at = (size_t)slot * DISK_BLOCK_BYTES;
        struct log_mark_record record;

        if (at + LOG_MARK_RECORD_BYTES > content->len_bytes ||
            !log_mark_decode(content->data + at, &record) ||
            (data_id != 0 && record.data_id != data_id)) {
            continue;
        }
        if (valid++ == 0 || record.writes > mark->record.writes) {
            mark->record = record;
            mark->slot = SLOTS - 1 - slot;
        }
    }
    mark->is_known = valid > 0;
    mark->is_intact = valid == SLOTS;
}

/* Adds the loss and the cluster tag in the copy of the mark, in case the mark has lost them. */
static int load_loss(struct log_mark *mark, int dir_fd, uint64_t data_id, struct ms_err *err)
{
    struct log_mark_record *record = &mark->record;
    struct disk_content content = {0};
    struct log_mark_record copy;
    bool is_valid;

    MS_TRY(disk_io_read_readable(dir_fd, LOSS_NAME, LOG_MARK_RECORD_BYTES, &content, err));
    is_valid = content.len_bytes == LOG_MARK_RECORD_BYTES && log_mark_decode(content.data, &copy);
    free(content.data);
    if (is_valid && (data_id == 0 || copy.data_id == data_id)) {
        record->loss.end = ms_log_position_max(record->loss.end, copy.loss.end);
        record->loss.uncertain_term = MAX(record->loss.uncertain_term, copy.loss.uncertain_term);
        record->generation = MAX(record->generation, copy.generation);
        if (log_mark_cluster_tag(mark) == 0) {
            record->flags |= copy.flags & TAG_MASK;
        }
    } else if (!mark->is_known && !is_valid) {
        return ms_err_set(err, MS_EIO, 0,
                          "cannot read %s/" NAME " or " LOSS_NAME
                          "; if that persists, replace this member",
                          mark->node_dir);
    }
    return MS_OK;
}

/* Reads the mark and the copy of its loss. If a file is missing, cause->sys_errno is ENOENT. */
static int load_files(struct log_mark *mark, uint64_t data_id, struct ms_err *cause)
{
    struct disk_content content = {0};
    int dir_fd = -1;
    int rc;

    MS_TRY(open_node_dir(mark, &dir_fd, cause));
    rc = disk_io_read_readable(dir_fd, NAME, SLOTS * DISK_BLOCK_BYTES, &content, cause);
    mark->exists = rc == MS_OK;
    choose_slot(mark, &content, data_id);
    free(content.data);
    if (rc == MS_OK || cause->sys_errno == ENOENT) {
        rc = load_loss(mark, dir_fd, data_id, cause);
    }
    ms_file_close(dir_fd);
    return rc;
}

int log_mark_load(const char *node_dir, uint64_t data_id, struct log_mark *out, struct ms_err *err)
{
    struct log_mark mark = {.record.data_id = data_id, .node_dir = node_dir, .fd = -1};
    struct ms_err cause = {.status = MS_OK};
    const int rc = load_files(&mark, data_id, &cause);

    if (rc != MS_OK && cause.sys_errno != ENOENT) {
        return ms_err_set(err, rc, 0, "%s", cause.text);
    }
    mark.is_exact =
        mark.is_intact && ((mark.record.flags & LOG_MARK_CLOSED) != 0 ||
                           (mark.record.boot != 0 && mark.record.boot == current_boot()));
    if (!mark.is_exact) {
        /* A write before log_mark_start() must not make the mark look exact. */
        mark.record.boot = 0;
        log_mark_set_flag(&mark, LOG_MARK_CLOSED, false);
    }
    *out = mark;
    return MS_OK;
}

static bool write_slot(struct log_mark *mark)
{
    uint8_t bytes[LOG_MARK_RECORD_BYTES];

    mark->record.writes++;
    encode(&mark->record, bytes);
    return ms_file_write_at(mark->fd, bytes, sizeof(bytes), (off_t)mark->slot * DISK_BLOCK_BYTES);
}

/* Makes the record durable in one slot, and copies it to the other, which gets the next writes. */
static bool write_both_slots(struct log_mark *mark)
{
    if (!write_slot(mark) || fdatasync(mark->fd) != 0) {
        return false;
    }
    mark->synced_flags = mark->record.flags;
    mark->slot = SLOTS - 1 - mark->slot;
    return write_slot(mark);
}

static bool create_file(struct log_mark *mark, int dir_fd)
{
    mark->fd = openat(dir_fd, NEW_NAME, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    mark->slot = 0;
    ms_disk_overwrite_in_place(mark->fd);
    return mark->fd >= 0 && write_both_slots(mark) && fdatasync(mark->fd) == 0 &&
           renameat(dir_fd, NEW_NAME, dir_fd, NAME) == 0;
}

static bool open_file(struct log_mark *mark, int dir_fd)
{
    mark->fd = ms_file_open(dir_fd, NAME, O_WRONLY);
    /* The newer slot must be durable before the older one is overwritten. */
    return mark->fd >= 0 && fdatasync(mark->fd) == 0 && write_both_slots(mark);
}

/* A rebuilt log is valid, so without this copy nothing but the mark would show the loss. */
static bool write_loss(const struct log_mark *mark, int dir_fd)
{
    const int fd = openat(dir_fd, LOSS_NAME, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
    uint8_t bytes[LOG_MARK_RECORD_BYTES];
    bool is_written;

    encode(&mark->record, bytes);
    is_written = fd >= 0 && ms_file_write_at(fd, bytes, sizeof(bytes), 0) && fdatasync(fd) == 0;
    ms_file_close(fd);
    return is_written;
}

static bool remove_loss(int dir_fd)
{
    return unlinkat(dir_fd, LOSS_NAME, 0) == 0 ? fsync(dir_fd) == 0 : errno == ENOENT;
}

static bool write_mark(struct log_mark *mark, int dir_fd)
{
    if (mark->fd >= 0) {
        return write_both_slots(mark);
    }
    return mark->is_intact ? open_file(mark, dir_fd) : create_file(mark, dir_fd);
}

int log_mark_sync(struct log_mark *mark, struct ms_err *err)
{
    const bool has_loss = mark->record.loss.end.index != 0;
    const bool was_open = mark->fd >= 0;
    int dir_fd = -1;
    int rc = MS_OK;

    MS_TRY(open_node_dir(mark, &dir_fd, err));
    if ((!has_loss && !remove_loss(dir_fd)) || !write_mark(mark, dir_fd) ||
        (has_loss && !write_loss(mark, dir_fd)) || fsync(dir_fd) != 0) {
        rc = DISK_IO_ERROR(err, "cannot write %s/" NAME, mark->node_dir);
    }
    if (rc != MS_OK && !was_open) {
        ms_file_close(mark->fd);
        mark->fd = -1;
        (void)unlinkat(dir_fd, NEW_NAME, 0);
    }
    (void)close(dir_fd);
    return rc;
}

/* Copies the state of the log. Returns true if the term or the vote has changed. */
static bool follow(struct log_mark_record *record, const struct log_state *log)
{
    const bool has_changed =
        record->term != log->hard_state.term || record->vote != log->hard_state.vote;

    record->term = log->hard_state.term;
    record->vote = log->hard_state.vote;
    record->end = log_state_end(log);
    return has_changed;
}

int log_mark_start(struct log_mark *mark, const struct log_state *log, struct ms_err *err)
{
    struct ms_err cause = {.status = MS_OK};
    int rc;

    (void)follow(&mark->record, log);
    mark->record.boot = current_boot();
    mark->record.flags &= LOG_MARK_HAS_PEERS | TAG_MASK;
    rc = log_mark_sync(mark, &cause);
    if (rc == MS_ENOSPC && (!mark->is_known || cause.sys_errno == EROFS)) {
        ms_log_err(MS_LOG_WARN, "a corrupt log cannot be repaired until the next start", &cause);
        return MS_OK;
    }
    mark->is_started = rc == MS_OK;
    if (rc != MS_OK && err != NULL) {
        *err = cause;
    }
    return rc;
}

static int write_running(struct log_mark *mark, bool must_sync, struct ms_err *err)
{
    if (!mark->is_started || (must_sync ? write_both_slots(mark) : write_slot(mark))) {
        return MS_OK;
    }
    return DISK_IO_ERROR(err, "cannot write %s/" NAME, mark->node_dir);
}

int log_mark_sync_flags(struct log_mark *mark, struct ms_err *err)
{
    return mark->record.flags == mark->synced_flags ? MS_OK : write_running(mark, true, err);
}

int log_mark_prepare(struct log_mark *mark, struct ms_log_position position, struct ms_err *err)
{
    if (!ms_log_position_before(position, mark->record.end)) {
        return MS_OK;
    }
    mark->record.end = position;
    return write_running(mark, true, err);
}

/*
 * Prefers statx(), because fstat() also reads the timestamps. Linux then updates them at the next
 * write, which can cost each sync of the log another disk request.
 */
static bool is_deleted(int fd)
{
    struct statx brief;
    struct stat full;

    if (statx(fd, "", AT_EMPTY_PATH, STATX_NLINK, &brief) == 0 &&
        (brief.stx_mask & STATX_NLINK) != 0) {
        return brief.stx_nlink == 0;
    }
    /* The seccomp profile of a container may forbid statx(). */
    return fstat(fd, &full) == 0 && full.st_nlink == 0;
}

int log_mark_advance(struct log_mark *mark, const struct log_state *log, struct ms_err *err)
{
    const bool has_new_vote = follow(&mark->record, log);

    /* If the node's files were deleted or replaced, the next start would not find this write. */
    if (mark->is_started && is_deleted(mark->fd)) {
        return ms_err_set(err, MS_EIO, 0, "%s/" NAME " was deleted or replaced", mark->node_dir);
    }
    return write_running(mark, has_new_vote || mark->record.flags != mark->synced_flags, err);
}

int log_mark_end_repair(struct log_mark *mark, const struct log_state *log, struct ms_err *err)
{
    (void)follow(&mark->record, log);
    mark->record.loss = (struct ms_log_loss){0};
    return mark->is_started ? log_mark_sync(mark, err) : MS_OK;
}

void log_mark_set_conf(struct log_mark *mark, node_id self, const uint8_t *conf, size_t conf_bytes)
{
    struct ms_conf_state decoded;

    if (ms_conf_state_decode(conf, conf_bytes, &decoded) == MS_OK && decoded.member_count > 0) {
        const uint64_t tag = ms_conf_state_cluster_tag(decoded.cluster_id);

        mark->record.flags = (mark->record.flags & ~TAG_MASK) | tag << TAG_SHIFT;
        log_mark_set_flag(mark, LOG_MARK_HAS_PEERS,
                          mark->record.loss.end.index != 0 ||
                              ms_conf_state_has_other_voter(&decoded, self));
    }
}

uint32_t log_mark_cluster_tag(const struct log_mark *mark)
{
    return (uint32_t)(mark->record.flags >> TAG_SHIFT);
}

void log_mark_set_flag(struct log_mark *mark, enum log_mark_flag flag, bool is_set)
{
    mark->record.flags = is_set ? mark->record.flags | flag : mark->record.flags & ~(uint64_t)flag;
}

void log_mark_close(struct log_mark *mark)
{
    struct ms_err err;

    if (mark->node_dir == NULL) {
        return;
    }
    log_mark_set_flag(mark, LOG_MARK_CLOSED, true);
    if (write_running(mark, true, &err) != MS_OK) {
        ms_log_err(MS_LOG_WARN, "cannot close the log mark", &err);
    }
    ms_file_close(mark->fd);
    mark->fd = -1;
    mark->is_started = false;
}
