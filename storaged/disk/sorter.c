/*
 * Collects items in a buffer. Whenever the buffer is full, its items are sorted and appended to the
 * temporary file as a run. Reading merges all runs in one pass.
 *
 * In the buffer and in the file, an item is stored as a record. See wire_record().
 */
#include "storaged/disk/sorter.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include <xxhash.h>

#include "common/base/array.h"
#include "common/base/be.h"
#include "common/base/heap.h"
#include "common/base/le.h"
#include "common/base/wire.h"
#include "common/kv/op.h"
#include "common/node/files.h"
#include "common/os/disk.h"
#include "common/os/file.h"
#include "storaged/disk/io.h"
#include "storaged/disk/trash.h"

#define CHECKSUM_BYTES 8
#define HEADER_BYTES   12

/* Maximum number of runs. The merge needs memory for the largest record once per run. */
#define RUNS_MAX 4096

/* A run is written in pieces of this size, so that it does not delay the syncs of the Raft log. */
#define PIECE_BYTES ((size_t)512 << 10)

/* The free disk space is checked once for this many items that are added or read. */
#define ITEMS_PER_SPACE_CHECK 4096

/* One record in the buffer. */
struct entry {
    uint64_t prefix[2]; /* See key_word(). */
    const uint8_t *record;
};

/* A sorted sequence of records in the file. */
struct run {
    struct ms_heap_node node; /* Must be first. Its key is key_word() of the current record. */
    uint64_t start;
    uint64_t end;
    uint64_t offset; /* File offset of the current record. */
    uint8_t *window; /* This run's share of the buffer. It holds a part of the file. */
    uint64_t window_offset;
    uint64_t window_end;
};

struct sorter {
    struct sorter_options options;
    uint64_t calls; /* Number of items that were added or read. */
    uint8_t *buffer;
    size_t used_bytes;
    size_t record_bytes_max; /* Size of the largest record so far. */
    struct entry *entries;
    size_t entry_count;
    size_t entry_capacity;
    int fd; /* The temporary file, or -1. */
    struct run *runs;
    size_t run_count;
    size_t run_capacity;
    size_t window_bytes;
    struct ms_heap heap; /* The runs that have records left. */
    size_t returned;     /* Number of items that were read since sorter_rewind(). */
};

/* ---- records ---- */

static MS_WIRE_INLINE void wire_record(struct ms_wire *wire, struct sorter_item *item)
{
    ms_wire_skip(wire, CHECKSUM_BYTES); /* XXH3-64 of the rest. It is set only in the file. */
    MS_WIRE_U16(wire, &item->key_bytes);
    MS_WIRE_U16(wire, &item->value_bytes);
    ms_wire_borrow(wire, &item->key, &item->key_bytes);
    ms_wire_borrow(wire, &item->value, &item->value_bytes);
}

static MS_WIRE_INLINE struct sorter_item item_of(const uint8_t *record)
{
    struct ms_wire wire = ms_wire_reader(record, SIZE_MAX); /* The callers check the bounds. */
    struct sorter_item item;

    wire_record(&wire, &item);
    return item;
}

static size_t size_of(const uint8_t *record)
{
    const struct sorter_item item = item_of(record);

    return HEADER_BYTES + item.key_bytes + item.value_bytes;
}

static uint64_t checksum_of(const uint8_t *record)
{
    return XXH3_64bits(record + CHECKSUM_BYTES, size_of(record) - CHECKSUM_BYTES);
}

/* Returns 8 bytes of the key as a number, which can be compared without a cache miss. */
static uint64_t key_word(const uint8_t *record, size_t number)
{
    const struct sorter_item item = item_of(record);
    uint8_t word[sizeof(uint64_t)] = {0};
    const size_t at = MIN(item.key_bytes, number * sizeof(word));

    memcpy(word, item.key + at, MIN(item.key_bytes - at, sizeof(word)));
    return ms_be_get_u64(word);
}

static int compare_records(const uint8_t *left, const uint8_t *right)
{
    const struct sorter_item a = item_of(left);
    const struct sorter_item b = item_of(right);
    const int order = ms_key_compare(a.key, a.key_bytes, b.key, b.key_bytes);

    return order != 0 ? order : ms_key_compare(a.value, a.value_bytes, b.value, b.value_bytes);
}

static int compare_entries(const void *left, const void *right)
{
    const struct entry *a = left;
    const struct entry *b = right;

    for (size_t i = 0; i < 2; i++) {
        if (a->prefix[i] != b->prefix[i]) {
            return a->prefix[i] < b->prefix[i] ? -1 : 1;
        }
    }
    return compare_records(a->record, b->record);
}

static const uint8_t *current_record(const struct run *run)
{
    return run->window + (run->offset - run->window_offset);
}

static bool comes_first(const void *ctx, const struct ms_heap_node *a, const struct ms_heap_node *b)
{
    (void)ctx;
    return compare_records(current_record((const struct run *)a),
                           current_record((const struct run *)b)) < 0;
}

/* ---- the sorter and its file ---- */

static int out_of_memory(struct ms_err *err)
{
    return ms_err_set(err, MS_ENOMEM, 0, "out of memory while sorting");
}

int sorter_create(const struct sorter_options *options, struct sorter **out, struct ms_err *err)
{
    const size_t memory_bytes = MAX(options->memory_bytes, SORTER_MEMORY_BYTES_MIN);
    struct sorter *sorter = malloc(sizeof(*sorter));
    uint8_t *buffer = malloc(memory_bytes);

    if (sorter == NULL || buffer == NULL) {
        free(buffer);
        free(sorter);
        return out_of_memory(err);
    }
    *sorter = (struct sorter){
        .options = *options, .buffer = buffer, .fd = -1, .heap = {.break_tie = comes_first}};
    sorter->options.memory_bytes = memory_bytes;
    *out = sorter;
    return MS_OK;
}

void sorter_destroy(struct sorter *sorter)
{
    if (sorter != NULL) {
        ms_heap_fini(&sorter->heap);
        trash_shrink(sorter->fd);
        ms_file_close(sorter->fd);
        free(sorter->runs);
        free(sorter->entries);
        free(sorter->buffer);
        free(sorter);
    }
}

static int open_file(struct sorter *sorter, struct ms_err *err)
{
    const char *directory = sorter->options.directory;

    sorter->fd = ms_file_open_temporary(directory);
    return sorter->fd >= 0 ? MS_OK
                           : DISK_IO_ERROR(err, "cannot create a temporary file in %s", directory);
}

/* Fails unless the disk has `bytes` free beyond options.keep_free_bytes. */
static int check_space(const struct sorter *sorter, uint64_t bytes, struct ms_err *err)
{
    const uint64_t keep_free_bytes = sorter->options.keep_free_bytes;

    if (keep_free_bytes == 0 ||
        ms_disk_measure(sorter->fd, NULL).free_bytes >= keep_free_bytes + bytes) {
        return MS_OK;
    }
    return ms_err_set(err, MS_ENOSPC, 0, "not enough disk space for a temporary file in %s",
                      sorter->options.directory);
}

/* Deletes the file if other writers need its disk space. */
static int yield_space(struct sorter *sorter, struct ms_err *err)
{
    const int rc = ++sorter->calls % ITEMS_PER_SPACE_CHECK == 0 && sorter->fd >= 0
                       ? check_space(sorter, 0, err)
                       : MS_OK;

    if (rc != MS_OK) {
        ms_file_close(sorter->fd);
        sorter->fd = -1;
        sorter->run_count = 0;
    }
    return rc;
}

/* ---- writing runs ---- */

static void sort_buffer(struct sorter *sorter)
{
    if (sorter->entry_count > 0) {
        qsort(sorter->entries, sorter->entry_count, sizeof(*sorter->entries), compare_entries);
    }
}

/* Writes the buffered records to the file at `offset`, in the order of their entries. */
static int write_records(const struct sorter *sorter, uint64_t offset, struct ms_err *err)
{
    uint8_t *piece = malloc(PIECE_BYTES + sorter->record_bytes_max);
    size_t piece_bytes = 0;
    int rc = MS_OK;

    if (piece == NULL) {
        return out_of_memory(err);
    }
    for (size_t i = 0; i < sorter->entry_count; i++) {
        const uint8_t *record = sorter->entries[i].record;

        memcpy(piece + piece_bytes, record, size_of(record));
        ms_le_put_u64(piece + piece_bytes, checksum_of(record));
        piece_bytes += size_of(record);
        if (piece_bytes >= PIECE_BYTES || i + 1 == sorter->entry_count) {
            if (!ms_file_write_at(sorter->fd, piece, piece_bytes, (off_t)offset) ||
                !disk_io_write_back(sorter->fd, offset, piece_bytes)) {
                rc = DISK_IO_ERROR(err, "cannot write a temporary file in %s",
                                   sorter->options.directory);
                break;
            }
            offset += piece_bytes;
            piece_bytes = 0;
        }
    }
    free(piece);
    return rc;
}

/* Empties the buffer into a new run. If that fails, the buffer's items are lost. */
static int write_run(struct sorter *sorter, struct ms_err *err)
{
    const uint64_t start = sorter->run_count > 0 ? sorter->runs[sorter->run_count - 1].end : 0;
    int rc;

    if (sorter->run_count == RUNS_MAX) {
        rc = ms_err_set(err, MS_EFULL, 0, "there are too many items to sort");
        goto out;
    }
    if (MS_ARRAY_RESERVE(&sorter->runs, &sorter->run_capacity, sorter->run_count + 1) != MS_OK) {
        rc = out_of_memory(err);
        goto out;
    }
    if (sorter->fd < 0) {
        MS_TRY_GOTO(out, open_file(sorter, err));
    }
    MS_TRY_GOTO(out, check_space(sorter, start + 2 * (uint64_t)sorter->used_bytes, err));
    sort_buffer(sorter);
    MS_TRY_GOTO(out, write_records(sorter, start, err));
    sorter->runs[sorter->run_count++] =
        (struct run){.start = start, .end = start + sorter->used_bytes};
out:
    sorter->used_bytes = 0;
    sorter->entry_count = 0;
    return rc;
}

int sorter_add(struct sorter *sorter, const struct sorter_item *item, struct ms_err *err)
{
    const size_t record_bytes = HEADER_BYTES + item->key_bytes + item->value_bytes;
    /* The entries count twice, because qsort() can allocate a copy of them. */
    const size_t entry_bytes = 2 * sorter->entry_count * sizeof(struct entry);
    struct ms_wire wire;
    uint8_t *record;

    assert(item->key_bytes + item->value_bytes <= SORTER_ITEM_BYTES_MAX);
    MS_TRY(yield_space(sorter, err));
    if (sorter->used_bytes + record_bytes + entry_bytes > sorter->options.memory_bytes) {
        MS_TRY(write_run(sorter, err));
    }
    if (MS_ARRAY_RESERVE(&sorter->entries, &sorter->entry_capacity, sorter->entry_count + 1) !=
        MS_OK) {
        return out_of_memory(err);
    }
    record = sorter->buffer + sorter->used_bytes;
    wire = ms_wire_writer(record, record_bytes);
    wire_record(&wire, (struct sorter_item *)item);
    sorter->entries[sorter->entry_count++] =
        (struct entry){{key_word(record, 0), key_word(record, 1)}, record};
    sorter->used_bytes += record_bytes;
    sorter->record_bytes_max = MAX(sorter->record_bytes_max, record_bytes);
    return MS_OK;
}

/* ---- merging runs ---- */

static bool holds_record(const struct run *run)
{
    const uint64_t left = run->window_end - run->offset;

    return left >= HEADER_BYTES && left >= size_of(current_record(run));
}

/* Loads and verifies the record at run->offset. */
static int load_record(const struct sorter *sorter, struct run *run, struct ms_err *err)
{
    if (!holds_record(run)) {
        const ssize_t got =
            ms_file_read_at(sorter->fd, run->window,
                            MIN(sorter->window_bytes, run->end - run->offset), (off_t)run->offset);

        if (got < 0) {
            return ms_err_set(err, MS_EIO, errno, "cannot read a temporary file in %s",
                              sorter->options.directory);
        }
        run->window_offset = run->offset;
        run->window_end = run->offset + (uint64_t)got;
    }
    if (!holds_record(run) ||
        ms_le_get_u64(current_record(run)) != checksum_of(current_record(run))) {
        return ms_err_set(err, MS_EIO, 0, "a temporary file in %s is corrupt",
                          sorter->options.directory);
    }
    return MS_OK;
}

/* Divides the buffer among the runs, and loads the first record of each. */
static int start_merge(struct sorter *sorter, struct ms_err *err)
{
    sorter->window_bytes =
        MAX(sorter->options.memory_bytes / sorter->run_count, sorter->record_bytes_max);
    ms_heap_fini(&sorter->heap);
    free(sorter->buffer);
    sorter->buffer = reallocarray(NULL, sorter->run_count, sorter->window_bytes);
    if (sorter->buffer == NULL) {
        return out_of_memory(err);
    }
    for (size_t i = 0; i < sorter->run_count; i++) {
        struct run *run = &sorter->runs[i];

        run->window = sorter->buffer + i * sorter->window_bytes;
        run->offset = run->window_offset = run->window_end = run->start;
        MS_TRY(load_record(sorter, run, err));
        run->node.key = key_word(current_record(run), 0);
        if (ms_heap_add(&sorter->heap, &run->node) != MS_OK) {
            return out_of_memory(err);
        }
    }
    return MS_OK;
}

int sorter_rewind(struct sorter *sorter, struct ms_err *err)
{
    sorter->returned = 0;
    if (sorter->run_count == 0) {
        sort_buffer(sorter);
        return MS_OK;
    }
    if (sorter->entry_count > 0) {
        MS_TRY(write_run(sorter, err));
    }
    return start_merge(sorter, err);
}

/* Moves a run to its next record, or removes it from the heap if it has none. */
static int advance(struct sorter *sorter, struct run *run, struct ms_err *err)
{
    if (run->offset + size_of(current_record(run)) == run->end) {
        ms_heap_remove(&sorter->heap, &run->node);
        return MS_OK;
    }
    run->offset += size_of(current_record(run));
    MS_TRY(load_record(sorter, run, err));
    ms_heap_set_key(&sorter->heap, &run->node, key_word(current_record(run), 0));
    return MS_OK;
}

int sorter_next(struct sorter *sorter, struct sorter_item *out, struct ms_err *err)
{
    MS_TRY(yield_space(sorter, err));
    if (sorter->returned > 0 && sorter->heap.count > 0) {
        MS_TRY(advance(sorter, (struct run *)ms_heap_first(&sorter->heap), err));
    }
    if (sorter->heap.count > 0) {
        *out = item_of(current_record((const struct run *)ms_heap_first(&sorter->heap)));
    } else if (sorter->returned < sorter->entry_count) {
        *out = item_of(sorter->entries[sorter->returned].record);
    } else {
        return MS_ENOENT;
    }
    sorter->returned++;
    return MS_OK;
}
