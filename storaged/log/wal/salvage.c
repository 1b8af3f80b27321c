/*
 * Reads every valid batch of a corrupt WAL. Each batch starts at a block boundary and has its own
 * checksum and number, so the reader can resume after any corruption.
 */
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "storaged/log/wal/private.h"
#include "storaged/log/wal/scan.h"
#include "storaged/log/wal/segment_list.h"

struct salvage_reader {
    struct log_salvage *salvage;
    uint64_t next_number; /* Number of the batch that follows the last valid one, or 0. */
    /* The first corruption since the last valid batch. Its status is MS_OK if there is none. */
    struct ms_err suspicion;
};

static void suspect(struct salvage_reader *reader, uint64_t sequence, uint64_t offset,
                    const char *text)
{
    if (reader->suspicion.status == MS_OK) {
        (void)wal_segment_error(&reader->suspicion, MS_ECORRUPT, sequence, offset, text);
    }
}

static int pass_record(struct log_salvage *salvage, const struct wal_record *record,
                       struct ms_err *err)
{
    const struct log_state *state = &record->summary.state;

    switch (record->type) {
    case WAL_RECORD_ENTRY:
        return log_salvage_entry(salvage, &record->entry, err);
    case WAL_RECORD_CONF:
        return log_salvage_conf(salvage, record->conf.index, record->conf.data,
                                record->conf.data_bytes, err);
    case WAL_RECORD_SUMMARY:
        log_salvage_position(salvage, log_state_end(state));
        log_salvage_hard_state(salvage, &state->hard_state);
        break;
    case WAL_RECORD_HARD_STATE:
        log_salvage_hard_state(salvage, &record->hard_state);
        break;
    case WAL_RECORD_RESET:
        log_salvage_position(salvage, (struct ms_log_position){.term = record->position.term,
                                                               .index = record->position.index});
        break;
    case WAL_RECORD_SNAPSHOT:
    case WAL_RECORD_COMPACT:
        break;
    }
    return MS_OK;
}

/* Passes on the records of a valid batch. The batch numbers show whether any batch is missing. */
static int pass_batch(struct salvage_reader *reader, uint64_t sequence,
                      const struct wal_batch *batch, struct ms_err *err)
{
    struct wal_record record;
    size_t offset = 0;
    int decoded;

    if (reader->next_number != 0 ? batch->number != reader->next_number
                                 : reader->suspicion.status != MS_OK) {
        suspect(reader, sequence, batch->offset, "the records before this offset are missing");
        log_salvage_gap(reader->salvage, &reader->suspicion);
    }
    reader->suspicion.status = MS_OK;
    reader->next_number = batch->number + 1;
    while ((decoded = wal_record_next(batch->payload, batch->payload_bytes, &offset, &record)) ==
           MS_OK) {
        MS_TRY(pass_record(reader->salvage, &record, err));
    }
    if (decoded != MS_ENOENT) {
        return wal_segment_error(err, MS_EINVAL, sequence, batch->offset,
                                 "unknown record in a batch with a valid checksum");
    }
    return MS_OK;
}

/* Reads the batches of a segment whose whole content is in `window`. */
static int read_batches(struct salvage_reader *reader, struct wal_window *window,
                        const struct wal_header *header, struct ms_err *err)
{
    bool follows_batch = true;

    for (uint64_t at = WAL_SUMMARY_AT; at + WAL_BLOCK_BYTES <= header->size_bytes;) {
        struct wal_batch batch;

        if (wal_scan_batch(window, header, at, &batch, NULL) == MS_OK) {
            MS_TRY(pass_batch(reader, header->sequence, &batch, err));
            follows_batch = true;
            at = batch.end;
            continue;
        }
        if (follows_batch && wal_scan_was_written(window->data + at, header, reader->next_number)) {
            suspect(reader, header->sequence, at, "corrupt or incomplete record");
        }
        follows_batch = false;
        at += WAL_BLOCK_BYTES;
    }
    return MS_OK;
}

static int read_segment(struct salvage_reader *reader, int dir_fd, uint64_t sequence,
                        struct ms_err *err)
{
    struct disk_content content;
    struct wal_window window;
    struct wal_header header;
    char name[WAL_NAME_BYTES];
    uint64_t full_bytes;
    int rc;

    wal_segment_name(sequence, name);
    MS_TRY(disk_io_read_readable(dir_fd, name, WAL_SEGMENT_BYTES_MAX, &content, err));
    if (content.len_bytes < WAL_BLOCK_BYTES) {
        suspect(reader, sequence, content.len_bytes, "the file is truncated");
        free(content.data);
        return MS_OK;
    }
    if (wal_header_decode(content.data, &header, NULL) != MS_OK || header.sequence != sequence) {
        /* Batches are valid under the right salt only, so a wrong guess is harmless. */
        suspect(reader, sequence, 0, "corrupt segment header");
        header = (struct wal_header){.sequence = sequence,
                                     .salt = wal_header_salt(content.data),
                                     .size_bytes = content.len_bytes,
                                     .recycled = true};
    }
    full_bytes = header.size_bytes;
    header.size_bytes = content.len_bytes < full_bytes ? content.len_bytes : full_bytes;
    window = (struct wal_window){.fd = -1,
                                 .file_bytes = content.len_bytes,
                                 .data = content.data,
                                 .len_bytes = content.len_bytes};
    rc = read_batches(reader, &window, &header, err);
    if (content.has_unreadable) {
        suspect(reader, sequence, content.unreadable_at, "input/output error");
    }
    if (content.len_bytes < full_bytes) {
        suspect(reader, sequence, content.len_bytes, "the file is truncated");
    }
    free(content.data);
    return rc;
}

int wal_salvage_read(const char *directory, struct log_salvage *salvage, struct ms_err *err)
{
    struct salvage_reader reader = {.salvage = salvage};
    struct wal_segment_list list = {0};
    struct ms_err cause = {.status = MS_OK};
    int dir_fd = -1;
    int rc = wal_segment_list_open_dir(directory, &dir_fd, &cause);

    if (rc == MS_ENOENT) {
        log_salvage_gap(salvage, &cause);
        return MS_OK;
    }
    if (rc != MS_OK) {
        return ms_err_set(err, rc, 0, "%s", cause.text);
    }
    MS_TRY_GOTO(out, wal_segment_list_names(directory, &list, err));
    for (size_t i = 0; i < list.count; i++) {
        const uint64_t sequence = list.files[i].header.sequence;

        if (i > 0 && list.files[i - 1].header.sequence + 1 != sequence) {
            suspect(&reader, sequence - 1, 0, "the file is missing");
        }
        MS_TRY_GOTO(out, read_segment(&reader, dir_fd, sequence, err));
    }
    if (reader.next_number == 0 && reader.suspicion.status == MS_OK) {
        (void)ms_err_set(&reader.suspicion, MS_ECORRUPT, 0, "%s holds no records", directory);
    }
    if (reader.suspicion.status != MS_OK) {
        log_salvage_gap(salvage, &reader.suspicion);
    }
out:
    wal_segment_list_free(&list);
    (void)close(dir_fd);
    return rc;
}
