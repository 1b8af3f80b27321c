/*
 * Converts between log entries and the records that store them in a backup.
 */
#include "storaged/snapshot/log_suffix.h"

#include <stdlib.h>
#include <sys/param.h>

#include "common/base/array.h"
#include "common/base/wire.h"
#include "common/kv/command_rules.h"

#define NAME_BYTES   9
#define HEADER_BYTES 16

/* Maximum entry data fetched by one log read. */
#define READ_BYTES (UINT64_C(1) << 20)

struct record {
    raft_index index;
    raft_term term;
    uint64_t is_unconfirmed; /* 0 if the entry is known to be committed, or any other number. */
    struct ms_bytes data;
};

struct suffix_writer {
    const struct engine_sink *sink;
    raft_index committed;
    uint32_t cluster_version; /* The version in the backup's header. */
    raft_index next;
    uint8_t *value; /* Growable buffer for the value of the backup record that is being written. */
    size_t capacity;
    int status;
    struct ms_err *err;
};

/* Returns the cluster version that a log entry sets, or 0 if it sets none. */
static uint32_t version_set_by(const struct log_entry *entry)
{
    struct ms_command command;

    if (entry->type != MS_ENTRY_NORMAL ||
        ms_command_decode(entry->data, entry->data_bytes, &command) != MS_OK ||
        command.kind != MS_COMMAND_CLUSTER_VERSION) {
        return 0;
    }
    /*
     * Limit the version to UINT32_MAX - 1, because the snapshot header stores the version plus one
     * in 32 bits.
     */
    return (uint32_t)MIN(command.cluster_version, UINT32_MAX - 1);
}

/* The index is big-endian so that sorting records by name yields log order. */
static void wire_record(struct ms_wire *name, struct ms_wire *value, struct record *record)
{
    (void)ms_wire_le(name, ENGINE_RECORD_LOG_SUFFIX, 1);
    MS_WIRE_BE64(name, &record->index);
    MS_WIRE_U64(value, &record->term);
    MS_WIRE_U64(value, &record->is_unconfirmed);
    ms_wire_rest(value, &record->data.data, &record->data.len_bytes);
}

static int reserve_value(struct suffix_writer *suffix_writer, size_t bytes)
{
    if (MS_ARRAY_RESERVE(&suffix_writer->value, &suffix_writer->capacity, bytes) != MS_OK) {
        return ms_err_set(suffix_writer->err, MS_ENOMEM, 0,
                          "out of memory while copying a log entry into the backup");
    }
    return MS_OK;
}

static bool write_entry(void *ctx, const struct log_entry *entry)
{
    struct suffix_writer *suffix_writer = ctx;
    const struct engine_sink *sink = suffix_writer->sink;
    struct record record = {
        .index = entry->index,
        .term = entry->term,
        .is_unconfirmed = entry->index > suffix_writer->committed,
        .data = {entry->data, entry->type == MS_ENTRY_NORMAL ? entry->data_bytes : 0}};
    uint8_t name[NAME_BYTES];
    struct ms_wire name_wire = ms_wire_writer(name, sizeof(name));
    struct ms_wire value_wire;

    if (version_set_by(entry) > suffix_writer->cluster_version) {
        suffix_writer->status =
            ms_err_set(suffix_writer->err, MS_EAGAIN, 0,
                       "the cluster version was raised during the backup; try again");
        return false;
    }
    suffix_writer->status = reserve_value(suffix_writer, HEADER_BYTES + record.data.len_bytes);
    if (suffix_writer->status != MS_OK) {
        return false;
    }
    value_wire = ms_wire_writer(suffix_writer->value, suffix_writer->capacity);
    wire_record(&name_wire, &value_wire, &record);
    suffix_writer->next = entry->index + 1;
    suffix_writer->status = sink->record(sink->ctx, name, sizeof(name), suffix_writer->value,
                                         value_wire.used_bytes, suffix_writer->err);
    return suffix_writer->status == MS_OK;
}

static int overwritten(struct ms_err *err)
{
    return ms_err_set(err, MS_EAGAIN, 0,
                      "a leader overwrote the end of the log during the backup; try again");
}

static int write_up_to(struct suffix_writer *suffix_writer, struct log_store *log, raft_index last)
{
    int rc = MS_OK;

    while (suffix_writer->next <= last) {
        const struct log_store_range range = {
            .low = suffix_writer->next, .high = last + 1, .max_bytes = READ_BYTES};

        MS_TRY_GOTO(out,
                    log_store_entries(log, &range, write_entry, suffix_writer, suffix_writer->err));
        MS_TRY_GOTO(out, suffix_writer->status);
    }
out:
    free(suffix_writer->value);
    return rc;
}

int snapshot_log_suffix_write_applied(struct log_store *log,
                                      const struct engine_snapshot_info *info, raft_index first,
                                      const struct engine_sink *sink, struct ms_err *err)
{
    struct suffix_writer suffix_writer = {.sink = sink,
                                          .committed = info->meta.applied,
                                          .cluster_version = info->cluster_version,
                                          .next = first,
                                          .err = err};

    return write_up_to(&suffix_writer, log, info->meta.applied);
}

int snapshot_log_suffix_write(struct log_store *log, const struct engine_snapshot_info *info,
                              raft_index committed, const struct engine_sink *sink,
                              struct ms_err *err)
{
    struct suffix_writer suffix_writer = {.sink = sink,
                                          .cluster_version = info->cluster_version,
                                          .next = info->meta.applied + 1,
                                          .err = err};
    struct log_state before;
    struct log_state after;
    int rc;

    log_store_state(log, &before);
    suffix_writer.committed = MAX(committed, before.hard_state.commit);
    rc = write_up_to(&suffix_writer, log, before.last_index);
    log_store_state(log, &after);
    return before.truncations == after.truncations ? rc : overwritten(err);
}

static bool copy_first_entry(void *ctx, const struct log_entry *entry)
{
    *(struct log_entry *)ctx = *entry;
    return false;
}

static int skip_first_entry(struct log_store *log, struct engine_snapshot_info *info,
                            struct ms_err *err)
{
    const struct log_store_range range = {.low = 1, .high = 2, .max_bytes = 1};
    struct log_entry first = {.index = 0};
    struct log_state state;

    log_store_state(log, &state);
    if (state.last_index == 0) {
        return ms_err_set(err, MS_EUNAVAILABLE, 0, "nothing to back up: the log is empty");
    }
    MS_TRY(log_store_entries(log, &range, copy_first_entry, &first, err));
    if (first.type == MS_ENTRY_NORMAL && first.data_bytes > 0) {
        return ms_err_set(err, MS_ECORRUPT, 0,
                          "the first log entry is unexpectedly a client command");
    }
    info->meta = (struct ms_store_meta){.applied = 1, .applied_term = first.term, .revision = 1};
    return MS_OK;
}

struct version_scan {
    raft_index next;
    uint32_t highest;
};

static bool scan_version(void *ctx, const struct log_entry *entry)
{
    struct version_scan *scan = ctx;
    const uint32_t version = version_set_by(entry);

    scan->next = entry->index + 1;
    scan->highest = MAX(scan->highest, version);
    return true;
}

int snapshot_log_suffix_base(struct log_store *log, struct engine_snapshot_info *info,
                             struct ms_err *err)
{
    struct version_scan scan = {.highest = info->cluster_version};
    struct log_state before;
    struct log_state after;
    int rc = MS_OK;

    if (info->meta.applied == 0) {
        MS_TRY(skip_first_entry(log, info, err));
    }
    scan.next = info->meta.applied + 1;
    log_store_state(log, &before);
    while (scan.next <= before.last_index) {
        const struct log_store_range range = {
            .low = scan.next, .high = before.last_index + 1, .max_bytes = READ_BYTES};

        MS_TRY_GOTO(out, log_store_entries(log, &range, scan_version, &scan, err));
    }
out:
    info->cluster_version = scan.highest;
    log_store_state(log, &after);
    return before.truncations == after.truncations ? rc : overwritten(err);
}

int snapshot_log_suffix_check_entry(const struct log_entry *entry, struct ms_op_tree **scratch,
                                    struct ms_err *err)
{
    uint32_t required = MS_COMMAND_VERSION_UNKNOWN;
    struct ms_command command;

    if (entry->type != MS_ENTRY_NORMAL || entry->data_bytes == 0) {
        return MS_OK;
    }
    if (ms_command_decode(entry->data, entry->data_bytes, &command) == MS_OK) {
        if (command.kind == MS_COMMAND_OP && *scratch == NULL) {
            *scratch = malloc(sizeof(**scratch));
            if (*scratch == NULL) {
                return ms_err_set(err, MS_ENOMEM, 0, "out of memory while checking a log entry");
            }
        }
        required = ms_command_required_version(&command, *scratch);
    }
    if (required > ms_version_cluster_max()) {
        return ms_err_set(err, MS_EVERSION, 0,
                          "this build does not know the command in log entry %ju; use the version "
                          "of metastore that wrote the entry, or a later one",
                          (uintmax_t)entry->index);
    }
    return ms_version_check_cluster(version_set_by(entry), "the log", err);
}

int snapshot_log_suffix_decode(const uint8_t *name, size_t name_bytes, const uint8_t *value,
                               size_t value_bytes, struct snapshot_log_suffix_entry *out,
                               struct ms_err *err)
{
    struct ms_wire name_wire = ms_wire_reader(name, name_bytes);
    struct ms_wire value_wire = ms_wire_reader(value, value_bytes);
    struct record record;

    wire_record(&name_wire, &value_wire, &record);
    if (!ms_wire_is_complete(&name_wire) || value_wire.has_failed ||
        record.data.len_bytes > UINT32_MAX) {
        return ms_err_set(err, MS_ECORRUPT, 0, "cannot decode a log entry in the backup");
    }
    *out =
        (struct snapshot_log_suffix_entry){.entry = {.term = record.term,
                                                     .index = record.index,
                                                     .type = MS_ENTRY_NORMAL,
                                                     .data_bytes = (uint32_t)record.data.len_bytes,
                                                     .data = record.data.data},
                                           .is_committed = record.is_unconfirmed == 0};
    return MS_OK;
}
