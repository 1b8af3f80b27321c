/*
 * Implements the external merge sort of rows. A record, in the buffer and in the file, is a struct
 * header followed by the row. Only this process reads the file, so numbers are in host byte order.
 */
#include "storaged/rocks/row_sorter.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/statvfs.h>
#include <xxhash.h>

#include "common/array.h"
#include "common/file.h"
#include "common/heap.h"
#include "common/log.h"
#include "storaged/disk/io.h"

/* Smallest share of the buffer that a run may get during the merge. It holds any record. */
#define WINDOW_BYTES_MIN 4096

/* A run is written in pieces of this size, so that it does not delay the syncs of the Raft log. */
#define PIECE_BYTES ((size_t)512 << 10)

/* The free disk space is checked once for this many rows that are added or requested. */
#define ROWS_PER_SPACE_CHECK 4096

struct header {
    /* Checksum of the rest of the record. Without it, a disk error could end up in a backup. */
    uint64_t checksum;
    uint64_t revision;
    uint32_t sub;
    uint32_t row_bytes;
};

/* The position of one record in the buffer. */
struct entry {
    uint64_t revision;
    uint32_t sub;
    uint32_t offset;
};

/* A sorted sequence of records in the file. */
struct run {
    struct ms_heap_node node; /* Must be first. Its key is the current record's revision. */
    struct header current;
    uint64_t offset; /* File offset of the current record. */
    uint64_t end;
    uint8_t *window; /* This run's share of the buffer. It holds a part of the file. */
    uint64_t window_offset;
    uint64_t window_end;
};

struct rocks_row_sorter {
    struct rocks_row_sorter_options options;
    bool is_full; /* True if all further rows are dropped. */
    int fd;
    uint64_t file_bytes;
    uint64_t calls;  /* Number of rows that were added or requested. */
    uint8_t *buffer; /* Has options.memory_bytes. */
    size_t used_bytes;
    struct entry *entries;
    size_t entry_count;
    size_t entry_capacity;
    struct run *runs;
    size_t run_count;
    size_t run_capacity;
    struct ms_heap heap; /* The runs that have records left. */
};

static int compare(uint64_t revision, uint32_t sub, uint64_t other_revision, uint32_t other_sub)
{
    if (revision != other_revision) {
        return revision < other_revision ? -1 : 1;
    }
    return (sub > other_sub) - (sub < other_sub);
}

static int compare_entries(const void *left, const void *right)
{
    const struct entry *a = left;
    const struct entry *b = right;

    return compare(a->revision, a->sub, b->revision, b->sub);
}

static bool has_lower_sub(const void *ctx, const struct ms_heap_node *a,
                          const struct ms_heap_node *b)
{
    (void)ctx;
    return ((const struct run *)a)->current.sub < ((const struct run *)b)->current.sub;
}

static uint64_t checksum_of(const uint8_t *record, size_t row_bytes)
{
    const size_t skipped = offsetof(struct header, revision);

    return XXH3_64bits(record + skipped, sizeof(struct header) - skipped + row_bytes);
}

struct rocks_row_sorter *rocks_row_sorter_create(const struct rocks_row_sorter_options *options)
{
    struct rocks_row_sorter *sorter = calloc(1, sizeof(*sorter));

    if (sorter == NULL) {
        return NULL;
    }
    sorter->options = *options;
    sorter->options.memory_bytes = MIN(MAX(options->memory_bytes, WINDOW_BYTES_MIN), UINT32_MAX);
    sorter->fd = -1;
    sorter->heap.break_tie = has_lower_sub;
    sorter->buffer = options->directory != NULL ? malloc(sorter->options.memory_bytes) : NULL;
    sorter->is_full = sorter->buffer == NULL;
    return sorter;
}

void rocks_row_sorter_destroy(struct rocks_row_sorter *sorter)
{
    if (sorter != NULL) {
        ms_heap_fini(&sorter->heap);
        ms_file_close(sorter->fd);
        free(sorter->runs);
        free(sorter->entries);
        free(sorter->buffer);
        free(sorter);
    }
}

/* ---- failures ------------------------------------------------------------------------------ */

/* Logs why the sorter cannot continue, and makes it drop all further rows. */
static void stop_adding(struct rocks_row_sorter *sorter, int errnum)
{
    struct ms_err err;

    (void)ms_err_set(&err, MS_EIO, errnum, "%s: cannot use a temporary file for sorting",
                     sorter->options.directory);
    ms_log_err(MS_LOG_INFO, "reading the store for a snapshot or a check will take longer", &err);
    sorter->is_full = true;
    sorter->used_bytes = 0;
    sorter->entry_count = 0;
}

/* Drops all rows, and releases the disk space of the file. */
static void discard(struct rocks_row_sorter *sorter, int errnum)
{
    stop_adding(sorter, errnum);
    ms_heap_fini(&sorter->heap);
    ms_file_close(sorter->fd);
    sorter->fd = -1;
    sorter->run_count = 0;
}

/* Returns true if the file may grow by `bytes`. Otherwise sets errno. */
static bool has_space(const struct rocks_row_sorter *sorter, uint64_t bytes)
{
    struct statvfs fs;

    if (fstatvfs(sorter->fd, &fs) != 0) {
        return false;
    }
    errno = ENOSPC;
    return (uint64_t)fs.f_bavail * fs.f_frsize >= sorter->options.keep_free_bytes + bytes;
}

/* Other writers may need the file's disk space while the export is running. */
static void yield_space(struct rocks_row_sorter *sorter)
{
    if (++sorter->calls % ROWS_PER_SPACE_CHECK == 0 && sorter->fd >= 0 && !has_space(sorter, 0)) {
        discard(sorter, errno);
    }
}

/* ---- writing runs -------------------------------------------------------------------------- */

/* Returns true if the file is open and may grow by one run. Otherwise sets errno. */
static bool prepare_file(struct rocks_row_sorter *sorter)
{
    if (sorter->run_count >= sorter->options.memory_bytes / WINDOW_BYTES_MIN ||
        MS_ARRAY_RESERVE(&sorter->runs, &sorter->run_capacity, sorter->run_count + 1) != MS_OK) {
        errno = ENOMEM;
        return false;
    }
    if (sorter->fd < 0) {
        sorter->fd = open(sorter->options.directory, O_TMPFILE | O_RDWR | O_CLOEXEC, 0600);
    }
    return sorter->fd >= 0 &&
           has_space(sorter, sorter->file_bytes + 2 * (uint64_t)sorter->used_bytes);
}

/* Appends the buffered records to the file, in the order of their entries. Sets errno on failure.
 */
static bool write_records(struct rocks_row_sorter *sorter)
{
    uint8_t *piece = malloc(PIECE_BYTES + WINDOW_BYTES_MIN);
    size_t piece_bytes = 0;
    bool is_ok = piece != NULL;

    for (size_t i = 0; i < sorter->entry_count && is_ok; i++) {
        const uint8_t *record = sorter->buffer + sorter->entries[i].offset;
        struct header header;

        memcpy(&header, record, sizeof(header));
        memcpy(piece + piece_bytes, record, sizeof(header) + header.row_bytes);
        piece_bytes += sizeof(header) + header.row_bytes;
        if (piece_bytes >= PIECE_BYTES || i + 1 == sorter->entry_count) {
            is_ok = ms_file_write_at(sorter->fd, piece, piece_bytes, (off_t)sorter->file_bytes) &&
                    disk_io_write_back(sorter->fd, sorter->file_bytes, piece_bytes);
            sorter->file_bytes += piece_bytes;
            piece_bytes = 0;
        }
    }
    free(piece);
    return is_ok;
}

/* Empties the buffer into a new run. If that fails, these rows and all later ones are dropped. */
static void write_run(struct rocks_row_sorter *sorter)
{
    const uint64_t start = sorter->file_bytes;

    qsort(sorter->entries, sorter->entry_count, sizeof(*sorter->entries), compare_entries);
    if (!prepare_file(sorter) || !write_records(sorter)) {
        stop_adding(sorter, errno);
        return;
    }
    sorter->runs[sorter->run_count++] = (struct run){.offset = start, .end = sorter->file_bytes};
    sorter->used_bytes = 0;
    sorter->entry_count = 0;
}

void rocks_row_sorter_add(struct rocks_row_sorter *sorter, struct engine_rev rev,
                          struct rocks_slice row)
{
    struct header header = {
        .revision = rev.revision, .sub = rev.sub, .row_bytes = (uint32_t)row.bytes};
    uint8_t *record;

    yield_space(sorter);
    if (row.bytes > ROCKS_ROW_SORTER_ROW_BYTES_MAX) {
        return;
    }
    /* The entries count twice, because qsort() can allocate a copy of them. */
    if (sorter->used_bytes + sizeof(header) + row.bytes +
            2 * sorter->entry_count * sizeof(struct entry) >
        sorter->options.memory_bytes) {
        write_run(sorter);
    }
    if (sorter->is_full || MS_ARRAY_RESERVE(&sorter->entries, &sorter->entry_capacity,
                                            sorter->entry_count + 1) != MS_OK) {
        return;
    }
    sorter->entries[sorter->entry_count++] = (struct entry){
        .revision = rev.revision, .sub = rev.sub, .offset = (uint32_t)sorter->used_bytes};
    record = sorter->buffer + sorter->used_bytes;
    memcpy(record, &header, sizeof(header));
    memcpy(record + sizeof(header), row.data, row.bytes);
    header.checksum = checksum_of(record, row.bytes);
    memcpy(record, &header.checksum, sizeof(header.checksum));
    sorter->used_bytes += sizeof(header) + row.bytes;
}

/* ---- merging ------------------------------------------------------------------------------- */

static const uint8_t *record_of(const struct run *run)
{
    return run->window + (run->offset - run->window_offset);
}

/* Loads and verifies the record at run->offset. Sets errno on failure. */
static bool load_record(const struct rocks_row_sorter *sorter, struct run *run)
{
    const size_t window_bytes = sorter->options.memory_bytes / sorter->run_count;
    const uint64_t needed_end =
        MIN(run->offset + sizeof(struct header) + ROCKS_ROW_SORTER_ROW_BYTES_MAX, run->end);

    if (run->window_end < needed_end) {
        const size_t bytes = MIN(window_bytes, run->end - run->offset);
        const ssize_t got = ms_file_read_at(sorter->fd, run->window, bytes, (off_t)run->offset);

        if (got != (ssize_t)bytes) {
            errno = got < 0 ? errno : EIO;
            return false;
        }
        run->window_offset = run->offset;
        run->window_end = run->offset + bytes;
    }
    memcpy(&run->current, record_of(run), sizeof(run->current));
    if (run->offset + sizeof(struct header) + run->current.row_bytes > needed_end ||
        run->current.checksum != checksum_of(record_of(run), run->current.row_bytes)) {
        errno = EBADMSG;
        return false;
    }
    return true;
}

void rocks_row_sorter_finish(struct rocks_row_sorter *sorter)
{
    if (sorter->run_count > 0 && sorter->entry_count > 0) {
        write_run(sorter);
    }
    free(sorter->entries);
    sorter->entries = NULL;
    for (size_t i = 0; i < sorter->run_count; i++) {
        struct run *run = &sorter->runs[i];

        run->window = sorter->buffer + i * (sorter->options.memory_bytes / sorter->run_count);
        if (!load_record(sorter, run)) {
            discard(sorter, errno);
            return;
        }
        run->node.key = run->current.revision;
        if (ms_heap_add(&sorter->heap, &run->node) != MS_OK) {
            discard(sorter, ENOMEM);
            return;
        }
    }
}

/* Moves a run to its next record, or removes it from the heap if it has none. */
static void advance(struct rocks_row_sorter *sorter, struct run *run)
{
    run->offset += sizeof(struct header) + run->current.row_bytes;
    if (run->offset == run->end) {
        ms_heap_remove(&sorter->heap, &run->node);
    } else if (load_record(sorter, run)) {
        ms_heap_set_key(&sorter->heap, &run->node, run->current.revision);
    } else {
        discard(sorter, errno);
    }
}

bool rocks_row_sorter_find(struct rocks_row_sorter *sorter, struct engine_rev rev,
                           struct rocks_slice *out)
{
    yield_space(sorter);
    while (sorter->heap.count > 0) {
        struct run *run = (struct run *)ms_heap_first(&sorter->heap);
        const int order = compare(run->current.revision, run->current.sub, rev.revision, rev.sub);

        if (order > 0) {
            return false;
        }
        if (order == 0) {
            *out = (struct rocks_slice){record_of(run) + sizeof(struct header),
                                        run->current.row_bytes};
            return true;
        }
        advance(sorter, run);
    }
    return false;
}
