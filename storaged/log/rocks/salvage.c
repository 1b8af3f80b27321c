/*
 * Reads what is left of a corrupt RocksDB log store.
 *
 * RocksDB reads the SST files. This module parses the write-ahead log files itself, because RocksDB
 * either stops at the first corrupt record, or skips it without saying where. A write in those
 * files is a write batch (db/write_batch.cc in RocksDB): the sequence number of its first change,
 * the number of changes, and the changes.
 */
#include <errno.h>
#include <sys/param.h>
#include <unistd.h>

#include "storaged/disk/io.h"
#include "storaged/librocksdb/torn_write_repair.h"
#include "storaged/log/rocks/log.h"
#include "storaged/log/rocks/private.h"

/* The kinds of change that the log store writes. */
enum change_type {
    CHANGE_DELETE = 0x4,
    CHANGE_PUT = 0x5,
    CHANGE_DELETE_RANGE = 0xe,
};

struct salvage_reader {
    const char *directory;
    struct log_salvage *salvage; /* NULL while only `first_index` is determined. */
    raft_index first_index;      /* First log index, according to the newest state record. */
    uint64_t next_sequence;      /* Sequence number of the next change, or 0 if unknown. */
    const char *file;            /* Name of the write-ahead log file that is being read. */
};

static void report_gap(const struct salvage_reader *reader, const char *text)
{
    struct ms_err cause;

    if (reader->salvage != NULL) {
        (void)ms_err_set(&cause, MS_ECORRUPT, 0, "%s/%s: %s", reader->directory, reader->file,
                         text);
        log_salvage_gap(reader->salvage, &cause);
    }
}

/* Passes on one record of the log store. Returns MS_ECORRUPT if the record is malformed. */
static int pass_record(struct salvage_reader *reader, struct ms_bytes key, struct ms_bytes value,
                       struct ms_err *err)
{
    struct rocks_log_extent extent;
    struct log_entry entry;
    raft_index index = 0;

    if (rocks_log_get_key(key.data, key.len_bytes, ROCKS_LOG_KEY_ENTRY, &index) &&
        rocks_log_decode_entry(index, value, &entry)) {
        return reader->salvage != NULL ? log_salvage_entry(reader->salvage, &entry, err) : MS_OK;
    }
    if (rocks_log_get_key(key.data, key.len_bytes, ROCKS_LOG_KEY_CONF, &index)) {
        return reader->salvage != NULL
                   ? log_salvage_conf(reader->salvage, index, value.data, value.len_bytes, err)
                   : MS_OK;
    }
    if (key.len_bytes != 1 || rocks_log_decode(value.data, value.len_bytes, &extent) != MS_OK) {
        return MS_ECORRUPT;
    }
    reader->first_index = MAX(reader->first_index, extent.state.first_index);
    if (reader->salvage != NULL) {
        log_salvage_position(reader->salvage, log_state_end(&extent.state));
        log_salvage_hard_state(reader->salvage, &extent.state.hard_state);
    }
    return MS_OK;
}

/* ---- the write-ahead log ---- */

static uint32_t read_varint(struct ms_wire *wire)
{
    uint32_t number = 0;

    for (unsigned shift = 0; shift < 32; shift += 7) {
        const uint64_t byte = ms_wire_le(wire, 0, 1);

        number |= (uint32_t)(byte & 0x7f) << shift;
        if ((byte & 0x80) == 0) {
            return number;
        }
    }
    ms_wire_require(wire, false);
    return 0;
}

static struct ms_bytes read_string(struct ms_wire *wire)
{
    struct ms_bytes string = ms_bytes_of("", read_varint(wire));

    ms_wire_borrow(wire, &string.data, &string.len_bytes);
    return string;
}

/* Passes on the puts of a write batch. Each deletion is implied by the puts that follow it. */
static int pass_changes(struct salvage_reader *reader, struct ms_wire *wire, struct ms_err *err)
{
    while (ms_wire_left_bytes(wire) > 0) {
        const uint32_t type = read_varint(wire);
        struct ms_bytes value = {0};
        struct ms_bytes key;

        (void)read_varint(wire); /* The column family. */
        key = read_string(wire);
        if (type != CHANGE_DELETE) {
            value = read_string(wire);
        }
        if (wire->has_failed ||
            (type != CHANGE_PUT && type != CHANGE_DELETE && type != CHANGE_DELETE_RANGE)) {
            return MS_ECORRUPT;
        }
        if (type == CHANGE_PUT) {
            MS_TRY(pass_record(reader, key, value, err));
        }
    }
    return MS_OK;
}

static int on_write(void *ctx, const uint8_t *data, size_t len_bytes, struct ms_err *err)
{
    struct salvage_reader *reader = ctx;
    struct ms_wire wire = ms_wire_reader(data, len_bytes);
    uint64_t sequence = 0;
    uint32_t count = 0;
    int rc;

    MS_WIRE_U64(&wire, &sequence);
    MS_WIRE_U32(&wire, &count);
    if (wire.has_failed) {
        report_gap(reader, "corrupt or incomplete record");
        return MS_OK;
    }
    if (sequence < reader->next_sequence) {
        return MS_OK; /* The SST files already hold this batch. */
    }
    if (reader->next_sequence != 0 && sequence > reader->next_sequence) {
        report_gap(reader, "earlier records are missing");
    }
    reader->next_sequence = sequence + count;
    rc = pass_changes(reader, &wire, err);
    if (rc == MS_ECORRUPT) {
        report_gap(reader, "malformed write batch");
        return MS_OK;
    }
    return rc;
}

static int on_file(void *ctx, const char *name, const struct disk_content *content,
                   struct ms_err *err)
{
    struct salvage_reader *reader = ctx;

    reader->file = name;
    if (content->has_unreadable && content->len_bytes == 0) {
        report_gap(reader, "input/output error");
    }
    return rocks_wal_read_writes(content->data, content->len_bytes, on_write, reader, err);
}

/*
 * Passes on the write-ahead log files. RocksDB durably creates the next one before it deletes one,
 * so it is a gap if there is none.
 */
static int read_files(struct salvage_reader *reader, struct ms_err *err)
{
    bool has_files = false;

    MS_TRY(rocks_wal_read_files(reader->directory, on_file, reader, &has_files, err));
    if (!has_files) {
        reader->file = "*.log";
        report_gap(reader, "the file is missing");
    }
    return MS_OK;
}

/* ---- SST files ---- */

/*
 * Passes on the records of one kind with an index in [low, high]. After an unreadable block, seeks
 * to each following index until a read succeeds.
 */
static int pass_range(struct salvage_reader *reader, struct rocks_iter *iter, uint8_t kind,
                      raft_index low, raft_index high, struct ms_err *err)
{
    struct ms_err cause = {.status = MS_OK};

    while (low <= high) {
        uint8_t first[ROCKS_LOG_KEY_BYTES];

        rocks_log_put_key(first, kind, low);
        for (bool valid = rocks_iter_seek(iter, first, sizeof(first)); valid;
             valid = rocks_iter_next(iter)) {
            struct ms_bytes value;
            struct ms_bytes key;
            int lookup;

            key.data = rocks_iter_key(iter, &key.len_bytes);
            value.data = rocks_iter_value(iter, &value.len_bytes);
            if (!rocks_log_get_key(key.data, key.len_bytes, kind, &low) || low > high) {
                return MS_OK;
            }
            /* Unlike an entry, a truncated configuration is not always overwritten. */
            lookup = kind == ROCKS_LOG_KEY_CONF ? rocks_iter_check_exists(iter, &cause) : MS_OK;
            if (lookup == MS_OK) {
                MS_TRY(pass_record(reader, key, value, err));
            } else if (lookup != MS_ENOENT) {
                log_salvage_gap(reader->salvage, &cause);
            }
        }
        if (rocks_iter_status(iter, &cause) == MS_OK) {
            break;
        }
        log_salvage_gap(reader->salvage, &cause);
        low++;
    }
    return MS_OK;
}

/* Reads the state record. Returns MS_ENOENT if there is none. */
static int read_extent(struct rocks *db, struct rocks_log_extent *out, struct ms_err *err)
{
    static const uint8_t name = ROCKS_LOG_KEY_STATE;
    const struct rocks_key key = {.cf = ROCKS_LOG_CF, .data = &name, .bytes = sizeof(name)};
    struct rocks_value value;
    int rc;

    MS_TRY(rocks_get(db, NULL, &key, &value, err));
    rc = rocks_log_decode(value.data, value.bytes, out);
    rocks_value_release(db, &value);
    if (rc != MS_OK) {
        return ms_err_set(err, rc, 0, "%s: the log's state record is invalid", rocks_directory(db));
    }
    return MS_OK;
}

/* Passes on the log as of the last flush. */
static int pass_tables(struct salvage_reader *reader, struct rocks *db, struct ms_err *err)
{
    const struct rocks_iter_options options = {.cf = ROCKS_LOG_CF, .bulk = true};
    struct rocks_log_extent extent = {.state.first_index = 1};
    struct log_state *state = &extent.state;
    struct ms_err cause = {.status = MS_OK};
    struct rocks_iter *iter;
    int rc = read_extent(db, &extent, &cause);

    if (rc != MS_OK && rc != MS_ENOENT) {
        log_salvage_gap(reader->salvage, &cause);
        return MS_OK;
    }
    iter = rocks_iter_create(db, &options);
    if (iter == NULL) {
        return ms_err_set(err, MS_ENOMEM, 0, "cannot allocate memory to read the log");
    }
    log_salvage_position(
        reader->salvage,
        (struct ms_log_position){.term = state->compacted_term, .index = state->first_index - 1});
    /* Entries that were compacted since the flush may read as outdated (rocks_drop_files()). */
    rc = pass_range(reader, iter, ROCKS_LOG_KEY_ENTRY, MAX(state->first_index, reader->first_index),
                    state->last_index, err);
    log_salvage_position(reader->salvage, log_state_end(state));
    log_salvage_hard_state(reader->salvage, &state->hard_state);
    if (rc != MS_OK) {
        goto out;
    }
    rc = pass_range(reader, iter, ROCKS_LOG_KEY_CONF, state->first_index, extent.highest_conf, err);
out:
    rocks_iter_destroy(iter);
    reader->next_sequence = rocks_last_sequence(db) + 1;
    return rc;
}

/* Passes on the SST files, or reports a gap if they are too corrupt to be opened. */
static int read_tables(struct salvage_reader *reader, struct ms_err *err)
{
    struct ms_err cause = {.status = MS_OK};
    struct rocks *db = NULL;
    int rc = rocks_log_open_tables(reader->directory, &db, &cause);

    if (rc == MS_ENOMEM || rc == MS_ENOSPC || (rc == MS_EIO && cause.sys_errno != EIO)) {
        return ms_err_set(err, rc, 0, "%s", cause.text);
    }
    if (rc != MS_OK) {
        log_salvage_gap(reader->salvage, &cause);
        return MS_OK;
    }
    rc = pass_tables(reader, db, err);
    rocks_close(db);
    return rc;
}

int rocks_log_salvage_read(const char *directory, struct log_salvage *salvage, struct ms_err *err)
{
    struct salvage_reader reader = {.directory = directory};
    struct ms_err cause = {.status = MS_OK};

    if (access(directory, F_OK) != 0 && errno == ENOENT) {
        (void)ms_err_set(&cause, MS_ECORRUPT, 0, "%s is missing", directory);
        log_salvage_gap(salvage, &cause);
        return MS_OK;
    }
    MS_TRY(read_files(&reader, err));
    reader.salvage = salvage;
    reader.next_sequence = 0;
    MS_TRY(read_tables(&reader, err));
    return read_files(&reader, err);
}
