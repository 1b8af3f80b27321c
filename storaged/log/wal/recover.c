/*
 * WAL recovery at startup.
 *
 * Recovery validates the directory before it modifies anything, so a log that is rejected stays
 * unchanged. The newest non-empty segment is always read in full. If verify_all is set, so are the
 * older segments. Otherwise recovery does a quick start: instead of reading an older segment, it
 * normally uses the summary record at the start of the next segment.
 */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "storaged/disk/dir.h"
#include "storaged/log/wal/private.h"
#include "storaged/log/wal/scan.h"
#include "storaged/log/wal/segment_list.h"

/*
 * Unless verify_all is set, recovery searches this many bytes after the apparent end of the log. A
 * valid batch in those bytes would indicate corruption.
 *
 * A short search is enough, because verify_all is off only if the machine has not restarted. No
 * power failure can then have affected the log.
 */
#define RECOVER_QUICK_TAIL_BYTES (UINT64_C(256) << 10)

struct wal_recovery {
    struct wal *wal;
    struct wal_report *report;
    /*
     * The segment files, sorted by ascending sequence number. The array is borrowed from the
     * segment list.
     */
    struct wal_segment_file *files;
    size_t file_count;
    size_t oldest; /* Index in `files` of the oldest file that is still needed. */
    /* Index in `files` of the newest non-empty segment, or file_count if there is none. */
    size_t last_used;
    uint64_t end; /* Offset after the last valid batch of the newest non-empty segment. */
    /* True if the remains of a torn write follow the offset `end` and must be erased. */
    bool truncate_tail;
    bool verify_all;
    struct ms_log_position min_end;
    uint64_t reserve_bytes;
};

/* ---- segments ------------------------------------------------------------------------------ */

/*
 * Returns the byte range to check after `offset`, where the log appears to end. A valid batch in
 * that range shows that the log really continues, and is corrupt at `offset`.
 */
static struct wal_tail_range recover_range(const struct wal_recovery *recovery, uint64_t offset)
{
    return (struct wal_tail_range){.offset = offset,
                                   .end = recovery->verify_all ? UINT64_MAX
                                                               : offset + RECOVER_QUICK_TAIL_BYTES};
}

/* Classifies what follows the header of a segment that has no summary record. */
static int recover_scan_unused(struct wal_recovery *recovery, const struct wal_header *header,
                               int fd, enum wal_tail *tail, struct ms_err *err)
{
    const struct wal_tail_range range = recover_range(recovery, WAL_SUMMARY_AT);
    struct wal_window window;
    uint64_t found = 0;
    int rc;

    MS_TRY(wal_window_init(&window, fd, err));
    window.chunk_bytes = recovery->verify_all ? WAL_WINDOW_BYTES : RECOVER_QUICK_TAIL_BYTES;
    rc = wal_scan_tail(&window, header, &range, tail, &found, err);
    wal_window_fini(&window);
    return rc;
}

/*
 * Validates a segment that appears unused because it has no summary record. If `deep` is true,
 * also verifies that the segment contains no valid batch.
 */
static int recover_check_unused(struct wal_recovery *recovery, struct wal_segment_file *file,
                                bool deep, struct ms_err *err)
{
    struct ms_err inner = {.status = MS_OK};
    enum wal_tail tail = WAL_TAIL_CLEAN;
    int fd = -1;
    int rc;

    if (file->file_bytes < file->header.size_bytes) {
        return wal_segment_error(err, MS_ECORRUPT, file->header.sequence, file->file_bytes,
                                 "the file is truncated");
    }
    if (!deep) {
        return MS_OK;
    }
    MS_TRY(wal_segment_open_read(&recovery->wal->disk, file->header.sequence, &fd, err));
    rc = recover_scan_unused(recovery, &file->header, fd, &tail, &inner);
    if (rc != MS_OK) {
        rc = wal_segment_file_error(file, rc, WAL_SUMMARY_AT, &inner, err);
    } else if (tail == WAL_TAIL_CORRUPT) {
        rc = wal_segment_error(err, MS_ECORRUPT, file->header.sequence, WAL_SUMMARY_AT,
                               "found a corrupt record followed by valid records");
    }
    (void)close(fd);
    return rc;
}

/*
 * Reads the segment's batches in order, applying them to `state` and indexing them in `segment`.
 * Stops at the first batch that is invalid or out of sequence.
 */
static int recover_scan(const struct wal_segment_file *file, struct wal_window *window,
                        struct wal_segment *segment, struct log_state *state, uint64_t *number,
                        struct ms_err *err)
{
    segment->end = WAL_BATCHES_AT;
    for (;;) {
        struct wal_batch_contents contents;
        struct wal_batch batch;
        const int rc = wal_scan_batch(window, &file->header, segment->end, &batch, err);

        if (rc == MS_ENOENT || (rc == MS_OK && batch.number != *number)) {
            return MS_OK;
        }
        if (rc != MS_OK) {
            return rc;
        }
        MS_TRY(wal_batch_apply(&batch, state, &contents, err));
        MS_TRY(wal_index_reserve(&segment->index, err));
        wal_index_add(&segment->index, &contents, segment->end);
        if (contents.lowest != 0 && (segment->lowest == 0 || contents.lowest < segment->lowest)) {
            segment->lowest = contents.lowest;
        }
        segment->confs += contents.conf_count;
        segment->end = batch.end;
        (*number)++;
    }
}

/*
 * Determines how the last segment ends at offset `end`: cleanly, with a torn write, or with
 * corruption.
 */
static int recover_tail(struct wal_recovery *recovery, struct wal_segment_file *file,
                        struct wal_window *window, uint64_t end, struct ms_err *err)
{
    struct wal_tail_range range = recover_range(recovery, end);
    struct wal_report *report = recovery->report;
    struct ms_err inner = {.status = MS_OK};
    enum wal_tail tail = WAL_TAIL_CLEAN;
    uint64_t found = 0;
    int rc;

    range.number = recovery->wal->next_number;
    rc = wal_scan_tail(window, &file->header, &range, &tail, &found, &inner);
    if (rc != MS_OK) {
        return wal_segment_file_error(file, rc, end, &inner, err);
    }
    if (tail == WAL_TAIL_CORRUPT) {
        return wal_segment_error(err, MS_ECORRUPT, file->header.sequence, end,
                                 "found a corrupt record followed by valid records");
    }
    recovery->end = end;
    recovery->truncate_tail = tail != WAL_TAIL_CLEAN;
    if (recovery->truncate_tail) {
        report->tail_truncated = true;
        report->is_tail_torn = tail == WAL_TAIL_TORN;
        report->tail_offset = end;
        wal_segment_name(file->header.sequence, report->tail_file);
    }
    return MS_OK;
}

/*
 * Reads and verifies a whole non-empty segment. `next` is the following segment, or NULL for the
 * last segment. *state receives the log state at the end of the segment.
 */
static int recover_segment(struct wal_recovery *recovery, struct wal_segment_file *file,
                           const struct wal_segment_file *next, struct wal_segment *segment,
                           struct log_state *state, struct ms_err *err)
{
    struct ms_err inner = {.status = MS_OK};
    uint64_t number = file->summary_number + 1;
    struct wal_window window = {0};
    struct wal_record summary;
    int fd = -1;
    int rc;

    MS_TRY(wal_segment_open_read(&recovery->wal->disk, file->header.sequence, &fd, err));
    if (next == NULL) {
        /*
         * Drop cached pages, because a failed write may have left data in the page cache that is
         * not on disk.
         */
        (void)posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED);
    }
    rc = wal_window_init(&window, fd, &inner);
    if (rc != MS_OK) {
        rc = wal_segment_file_error(file, rc, 0, &inner, err);
        goto out;
    }
    *state = file->summary.state;
    segment->header = file->header;
    segment->prev_last_index = state->last_index;
    segment->indexed = true;
    rc = recover_scan(file, &window, segment, state, &number, &inner);
    recovery->report->read_bytes += segment->end;
    if (rc != MS_OK) {
        rc = wal_segment_file_error(file, rc, segment->end, &inner, err);
        goto out;
    }
    if (next == NULL) {
        recovery->wal->next_number = number;
        rc = recover_tail(recovery, file, &window, segment->end, err);
        goto out;
    }
    summary.type = WAL_RECORD_SUMMARY;
    summary.summary = next->summary;
    if (segment->end != next->summary.previous_end || number != next->summary_number) {
        rc = wal_segment_error(err, MS_ECORRUPT, file->header.sequence, segment->end,
                               "corrupt record before the end of the segment");
    } else if (wal_state_apply(state, &summary, &inner) != MS_OK ||
               segment->lowest != next->summary.previous_lowest ||
               segment->confs != next->summary.previous_confs) {
        rc = wal_segment_error(
            err, MS_ECORRUPT, next->header.sequence, WAL_SUMMARY_AT,
            "the checkpoint record does not match the contents of the previous segment");
    }

out:
    wal_window_fini(&window);
    (void)close(fd);
    return rc;
}

/*
 * Checks that every segment that still holds uncompacted entries exists. Walks backward from the
 * newest non-empty segment until it reaches the start of the log.
 */
static int recover_chain(struct wal_recovery *recovery, const struct log_state *state,
                         struct ms_err *err)
{
    size_t at = recovery->last_used;

    while (recovery->files[at].summary.state.last_index >= state->first_index) {
        const struct wal_segment_file *file = &recovery->files[at];
        const struct wal_segment_file *before = at > 0 ? file - 1 : NULL;
        uint64_t wanted = file->header.sequence - 1;

        if (before == NULL || before->header.sequence != wanted) {
            return wal_segment_error(err, MS_ECORRUPT, wanted, 0, "the file is missing");
        }
        if (!before->used) {
            return wal_segment_error(err, MS_ECORRUPT, wanted, WAL_SUMMARY_AT,
                                     "the checkpoint record is corrupt or missing");
        }
        if (before->file_bytes < before->header.size_bytes) {
            return wal_segment_error(err, MS_ECORRUPT, wanted, before->file_bytes,
                                     "the file is truncated");
        }
        if (file->summary.previous_end > before->header.size_bytes) {
            return wal_segment_error(
                err, MS_ECORRUPT, file->header.sequence, WAL_SUMMARY_AT,
                "the checkpoint record has an invalid end offset for the previous segment");
        }
        at--;
    }
    recovery->oldest = at;
    return MS_OK;
}

/*
 * Loads a segment other than the last one. Either reads the segment's file, or uses the summary
 * record of the next segment.
 */
static int recover_older_segment(struct wal_recovery *recovery, size_t at, struct ms_err *err)
{
    struct wal_segment_file *file = &recovery->files[at];
    const struct wal_segment_file *next = file + 1;
    struct wal_segment *segment = calloc(1, sizeof(*segment));
    struct log_state state;
    int rc;

    if (segment == NULL) {
        return ms_err_set(err, MS_ENOMEM, 0, "cannot allocate memory for a WAL segment");
    }
    if (recovery->verify_all) {
        MS_TRY_GOTO(fail, recover_segment(recovery, file, next, segment, &state, err));
    } else {
        segment->header = file->header;
        segment->prev_last_index = file->summary.state.last_index;
        segment->end = next->summary.previous_end;
        segment->lowest = next->summary.previous_lowest;
        segment->confs = next->summary.previous_confs;
    }
    MS_TRY_GOTO(fail, wal_segments_push(recovery->wal, segment, err));
    return MS_OK;

fail:
    wal_segment_free(segment);
    return rc;
}

/* Fails if the log, whose last segment is `sequence`, lacks entries that it once held. */
static int recover_check_end(const struct wal_recovery *recovery, uint64_t sequence,
                             const struct log_state *state, struct ms_err *err)
{
    char text[128];

    if (state->hard_state.commit > state->last_index) {
        (void)snprintf(text, sizeof(text),
                       "entries up to %" PRIu64 " were committed, but the log ends at %" PRIu64,
                       state->hard_state.commit, state->last_index);
        return wal_segment_error(err, MS_ECORRUPT, sequence, recovery->end, text);
    }
    if (ms_log_position_before(log_state_end(state), recovery->min_end)) {
        (void)snprintf(text, sizeof(text),
                       "the record after entry %" PRIu64 " is corrupt or missing; the log has held "
                       "entry %" PRIu64,
                       state->last_index, recovery->min_end.index);
        return wal_segment_error(err, MS_ECORRUPT, sequence, recovery->end, text);
    }
    return MS_OK;
}

/* Validates and loads all non-empty segments that are still needed. */
static int recover_used(struct wal_recovery *recovery, struct ms_err *err)
{
    struct wal_segment_file *file = &recovery->files[recovery->last_used];
    struct wal_segment *last = calloc(1, sizeof(*last));
    struct wal *wal = recovery->wal;
    struct log_state state;
    int rc;

    if (last == NULL) {
        return ms_err_set(err, MS_ENOMEM, 0, "cannot allocate memory for a WAL segment");
    }
    /*
     * Read the last segment first. That segment determines the log's first index, and therefore
     * which older files are needed.
     */
    MS_TRY_GOTO(fail, recover_segment(recovery, file, NULL, last, &state, err));
    MS_TRY_GOTO(fail, recover_check_end(recovery, file->header.sequence, &state, err));
    MS_TRY_GOTO(fail, recover_chain(recovery, &state, err));
    for (size_t i = recovery->oldest; i < recovery->last_used; i++) {
        MS_TRY_GOTO(fail, recover_older_segment(recovery, i, err));
    }
    MS_TRY_GOTO(fail, wal_segments_push(wal, last, err));
    wal->durable = state;
    return MS_OK;

fail:
    wal_segment_free(last);
    return rc;
}

/*
 * Validates the preallocated segments that follow the last non-empty segment. Their sequence
 * numbers must have no gap.
 */
static int recover_spares(struct wal_recovery *recovery, struct ms_err *err)
{
    size_t first = recovery->last_used == recovery->file_count ? 0 : recovery->last_used + 1;

    for (size_t i = first; i < recovery->file_count; i++) {
        uint64_t expected = i == 0 ? 1 : recovery->files[i - 1].header.sequence + 1;

        if (recovery->files[i].header.sequence != expected) {
            return wal_segment_error(err, MS_ECORRUPT, expected, 0, "the file is missing");
        }
        MS_TRY(recover_check_unused(recovery, &recovery->files[i],
                                    i == first || recovery->verify_all, err));
    }
    return MS_OK;
}

/* ---- changes ------------------------------------------------------------------------------- */

/* Reopens the last segment for appending. Restores the file to its full size and syncs it. */
static int recover_reopen_last(struct wal_recovery *recovery, struct ms_err *err)
{
    struct wal *wal = recovery->wal;
    const struct wal_segment_file *file = &recovery->files[recovery->last_used];

    MS_TRY(wal_segment_open_write(&wal->disk, file->header.sequence, &wal->write_fd, err));
    /*
     * Erase the remains of a torn batch. If the next batch were shorter, it would overwrite only
     * part of them, and a later startup would find stray data after the end of the log.
     */
    if (recovery->truncate_tail || file->file_bytes < file->header.size_bytes) {
        MS_TRY(wal_segment_zero_fill(&wal->disk, wal->write_fd, &file->header, recovery->end, err));
    }
    /*
     * Sync the segment, because its last batch is treated as durable from now on. Without direct
     * I/O, the previous process may have been killed after writing that batch but before syncing
     * it.
     */
    if (wal->disk.io->sync(wal->disk.io->ctx, wal->write_fd) != 0) {
        return ms_err_set(err, MS_EIO, errno, "cannot sync log segment %016" PRIx64,
                          file->header.sequence);
    }
    return MS_OK;
}

/*
 * Removes preallocated segments that are surplus or have the wrong size, and returns the number
 * that remain. The size can be wrong after a change of the request size limit. The newest segment
 * is removed first, so that an interruption leaves no gap in the sequence numbers.
 */
static size_t recover_drop_spares(struct wal_recovery *recovery, size_t first)
{
    struct wal *wal = recovery->wal;
    size_t keep = first;

    while (keep < recovery->file_count && keep - first < WAL_PREALLOC_READY_MAX &&
           recovery->files[keep].header.size_bytes == wal->disk.segment_bytes) {
        keep++;
    }
    for (size_t i = recovery->file_count; i-- > keep;) {
        char name[WAL_NAME_BYTES];

        wal_segment_name(recovery->files[i].header.sequence, name);
        (void)unlinkat(wal->disk.dir_fd, name, 0);
    }
    recovery->file_count = keep;
    return keep - first;
}

static int recover_prealloc(struct wal_recovery *recovery, struct ms_err *err)
{
    struct wal *wal = recovery->wal;
    bool used = recovery->last_used < recovery->file_count;
    size_t first = used ? recovery->last_used + 1 : 0;
    struct wal_header ready[WAL_PREALLOC_READY_MAX];
    struct wal_prealloc_options options = {
        .disk = wal->disk, .ready = ready, .oldest = 1, .reserve_bytes = recovery->reserve_bytes};

    options.ready_count = recover_drop_spares(recovery, first);
    for (size_t i = 0; i < options.ready_count; i++) {
        ready[i] = recovery->files[first + i].header;
    }
    options.next_sequence = 1;
    if (recovery->file_count > 0) {
        options.oldest = recovery->files[0].header.sequence;
        options.next_sequence = recovery->files[recovery->file_count - 1].header.sequence + 1;
    }
    MS_TRY(wal_prealloc_create(&options, &wal->prealloc, err));
    if (used) {
        wal_prealloc_release(wal->prealloc, recovery->files[recovery->oldest].header.sequence);
        return MS_OK;
    }
    /*
     * Wait until the first segment has been created, so that a failure is reported now rather than
     * at the first append.
     */
    return wal_prealloc_wait(wal->prealloc, err);
}

int wal_recover(struct wal *wal, const struct wal_options *options, struct wal_report *report,
                struct ms_err *err)
{
    struct wal_recovery recovery = {.wal = wal,
                                    .report = report,
                                    .verify_all = options->verify_all,
                                    .min_end = options->min_end,
                                    .reserve_bytes = options->reserve_bytes};
    struct wal_segment_list list = {0};
    int rc;

    memset(report, 0, sizeof(*report));
    if (options->read_only) {
        MS_TRY_GOTO(out, wal_segment_list_open_dir(options->directory, &wal->disk.dir_fd, err));
    } else {
        MS_TRY_GOTO(out, disk_dir_open(options->directory, &wal->disk.dir_fd, err));
    }
    MS_TRY_GOTO(out, wal_segment_list_read(&wal->disk, options->directory, &list, err));
    recovery.files = list.files;
    recovery.file_count = list.count;
    recovery.last_used = list.count;
    for (size_t i = 0; i < list.count; i++) {
        if (list.files[i].used) {
            recovery.last_used = i;
        }
    }
    if (recovery.last_used < recovery.file_count) {
        MS_TRY_GOTO(out, recover_used(&recovery, err));
    }
    MS_TRY_GOTO(out, recover_spares(&recovery, err));
    if (options->read_only) {
        /* Open the WAL read-only: reject all writes, and do not start the preallocation thread. */
        wal->write_status = MS_EAGAIN;
        goto out;
    }
    MS_TRY_GOTO(out, disk_io_probe(wal->disk.io, wal->disk.dir_fd, &wal->disk.mode, err));
    if (recovery.last_used < recovery.file_count) {
        MS_TRY_GOTO(out, recover_reopen_last(&recovery, err));
    }
    rc = recover_prealloc(&recovery, err);

out:
    report->segments = wal->segment_count;
    report->direct = wal->disk.mode.direct;
    wal_segment_list_free(&list);
    return rc;
}
