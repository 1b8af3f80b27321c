/*
 * Collects items in memory. Whenever the memory is full, its items are sorted and appended to the
 * temporary file as a run. A scan merges all runs in one pass.
 *
 * In memory and in the file, an item is the length of its key and of its value (2 bytes each,
 * little-endian), followed by the key and the value.
 */
#include "storaged/etcd/sorter.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>
#include <unistd.h>

#include "common/array.h"
#include "common/file.h"
#include "common/heap.h"
#include "common/kv/op.h"
#include "common/le.h"
#include "common/node_files.h"
#include "common/queue.h"
#include "storaged/disk/io.h"

#define HEADER_BYTES 4

/* Size of the buffer through which a run is written or read. */
#define BUFFER_BYTES 32768

/*
 * Maximum number of sorted runs. The merge needs one buffer per run, so it uses at most 64 MiB of
 * buffers.
 */
#define RUNS_MAX 2048

struct sorter {
    const char *scratch_dir;
    size_t memory_bytes;
    uint8_t *memory;
    size_t used_bytes;
    const uint8_t **items; /* the items in `memory` */
    size_t count;
    size_t capacity;
    bool is_sorted;
    int fd; /* the temporary file, or -1 */
    size_t runs;
    uint64_t run_start[RUNS_MAX + 1]; /* file offsets; a run ends where the next one starts */
};

/* Reads one sorted run from the temporary file while the runs are being merged. */
struct cursor {
    struct ms_heap_node node;
    uint64_t offset; /* file offset of the first byte that is not in the buffer yet */
    uint64_t end;
    size_t at; /* offset of the current item in the buffer */
    size_t fill;
    uint8_t buffer[BUFFER_BYTES];
};

static struct v3_span key_of(const uint8_t *item)
{
    return (struct v3_span){item + HEADER_BYTES, ms_le_get_u16(item)};
}

static struct v3_span value_of(const uint8_t *item)
{
    return (struct v3_span){item + HEADER_BYTES + ms_le_get_u16(item), ms_le_get_u16(item + 2)};
}

static size_t size_of(const uint8_t *item)
{
    return HEADER_BYTES + key_of(item).len_bytes + value_of(item).len_bytes;
}

static int compare_bytes(struct v3_span a, struct v3_span b)
{
    return ms_key_compare(a.data, a.len_bytes, b.data, b.len_bytes);
}

static int compare(const uint8_t *a, const uint8_t *b)
{
    const int order = compare_bytes(key_of(a), key_of(b));

    return order != 0 ? order : compare_bytes(value_of(a), value_of(b));
}

static int out_of_memory(struct ms_err *err)
{
    return ms_err_set(err, MS_ENOMEM, 0, "out of memory while sorting the keys");
}

int sorter_create(const char *scratch_dir, size_t memory_bytes, struct sorter **out,
                  struct ms_err *err)
{
    struct sorter *sorter = calloc(1, sizeof(*sorter));
    uint8_t *memory = malloc(memory_bytes);

    assert(memory_bytes >= SORTER_MEMORY_BYTES_MIN);
    if (sorter == NULL || memory == NULL) {
        free(memory);
        free(sorter);
        return out_of_memory(err);
    }
    sorter->scratch_dir = scratch_dir;
    sorter->memory_bytes = memory_bytes;
    sorter->memory = memory;
    sorter->fd = -1;
    *out = sorter;
    return MS_OK;
}

void sorter_destroy(struct sorter *sorter)
{
    if (sorter != NULL) {
        ms_file_close(sorter->fd);
        free(sorter->items);
        free(sorter->memory);
        free(sorter);
    }
}

/* ---- writing runs ---- */

static int compare_pointers(const void *a, const void *b)
{
    return compare(*(const uint8_t *const *)a, *(const uint8_t *const *)b);
}

static void sort_memory(struct sorter *sorter)
{
    if (sorter->count > 0 && !sorter->is_sorted) {
        qsort(sorter->items, sorter->count, sizeof(sorter->items[0]), compare_pointers);
    }
    sorter->is_sorted = true;
}

static int open_file(struct sorter *sorter, struct ms_err *err)
{
    char path[PATH_MAX];

    (void)snprintf(path, sizeof(path), "%s/" MS_NODE_SCRATCH_PREFIX "XXXXXX", sorter->scratch_dir);
    sorter->fd = mkostemp(path, O_CLOEXEC);
    if (sorter->fd < 0 || unlink(path) != 0) {
        return DISK_IO_ERROR(err, "cannot create a temporary file in %s", sorter->scratch_dir);
    }
    return MS_OK;
}

/* Moves the items in memory to a new run. */
static int write_run(struct sorter *sorter, struct ms_err *err)
{
    uint64_t offset = sorter->run_start[sorter->runs];
    uint8_t buffer[BUFFER_BYTES];
    int rc = sorter->fd < 0 ? open_file(sorter, err) : MS_OK;

    if (rc != MS_OK) {
        return rc;
    }
    if (sorter->runs == RUNS_MAX) {
        return ms_err_set(err, MS_EFULL, 0, "there are too many keys to sort");
    }
    sort_memory(sorter);
    for (size_t i = 0; i < sorter->count;) {
        size_t fill = 0;

        for (; i < sorter->count && fill + size_of(sorter->items[i]) <= sizeof(buffer); i++) {
            memcpy(buffer + fill, sorter->items[i], size_of(sorter->items[i]));
            fill += size_of(sorter->items[i]);
        }
        if (!ms_file_write_at(sorter->fd, buffer, fill, (off_t)offset)) {
            return DISK_IO_ERROR(err, "cannot write a temporary file in %s", sorter->scratch_dir);
        }
        offset += fill;
    }
    sorter->run_start[++sorter->runs] = offset;
    sorter->count = 0;
    sorter->used_bytes = 0;
    return MS_OK;
}

int sorter_add(struct sorter *sorter, struct v3_span key, struct v3_span value, struct ms_err *err)
{
    const size_t item_bytes = HEADER_BYTES + key.len_bytes + value.len_bytes;
    uint8_t *item;

    assert(key.len_bytes + value.len_bytes <= SORTER_ITEM_BYTES_MAX);
    if (sorter->used_bytes + item_bytes > sorter->memory_bytes) {
        const int rc = write_run(sorter, err);

        if (rc != MS_OK) {
            return rc;
        }
    }
    if (MS_ARRAY_RESERVE(&sorter->items, &sorter->capacity, sorter->count + 1) != MS_OK) {
        return out_of_memory(err);
    }
    item = sorter->memory + sorter->used_bytes;
    ms_le_put_u16(item, (uint16_t)key.len_bytes);
    ms_le_put_u16(item + 2, (uint16_t)value.len_bytes);
    memcpy(mempcpy(item + HEADER_BYTES, key.data, key.len_bytes), value.data, value.len_bytes);
    sorter->items[sorter->count++] = item;
    sorter->used_bytes += item_bytes;
    sorter->is_sorted = false;
    return MS_OK;
}

/* ---- merging runs ---- */

static const uint8_t *item_at(const struct ms_heap_node *node)
{
    const struct cursor *cursor = MS_CONTAINER_OF(node, struct cursor, node);

    return cursor->buffer + cursor->at;
}

static bool comes_first(const void *ctx, const struct ms_heap_node *a, const struct ms_heap_node *b)
{
    (void)ctx;
    return compare(item_at(a), item_at(b)) < 0;
}

/* Ensures that the buffer holds the whole current item, unless the run has ended. */
static int refill(const struct sorter *sorter, struct cursor *cursor, struct ms_err *err)
{
    const size_t left = cursor->fill - cursor->at;
    const size_t wanted = MIN(sizeof(cursor->buffer) - left, cursor->end - cursor->offset);

    if (left >= HEADER_BYTES && left >= size_of(cursor->buffer + cursor->at)) {
        return MS_OK;
    }
    memmove(cursor->buffer, cursor->buffer + cursor->at, left);
    if (ms_file_read_at(sorter->fd, cursor->buffer + left, wanted, (off_t)cursor->offset) !=
        (ssize_t)wanted) {
        return ms_err_set(err, MS_EIO, errno, "cannot read a temporary file in %s",
                          sorter->scratch_dir);
    }
    cursor->offset += wanted;
    cursor->at = 0;
    cursor->fill = left + wanted;
    return MS_OK;
}

static int merge(const struct sorter *sorter, struct ms_heap *heap, sorter_visitor *visit,
                 void *ctx, struct ms_err *err)
{
    struct ms_heap_node *first;

    while ((first = ms_heap_first(heap)) != NULL) {
        struct cursor *cursor = MS_CONTAINER_OF(first, struct cursor, node);
        const uint8_t *item = item_at(first);
        int rc = visit(ctx, key_of(item), value_of(item), err);

        if (rc != MS_OK) {
            return rc;
        }
        if (cursor->at + size_of(item) == cursor->fill && cursor->offset == cursor->end) {
            ms_heap_remove(heap, first);
            continue;
        }
        cursor->at += size_of(item);
        rc = refill(sorter, cursor, err);
        if (rc != MS_OK) {
            return rc;
        }
        /*
         * The cursor has a new item, so restore the heap order. The heap key is always 0, because
         * comes_first() determines the order.
         */
        ms_heap_set_key(heap, first, 0);
    }
    return MS_OK;
}

static int scan_runs(const struct sorter *sorter, sorter_visitor *visit, void *ctx,
                     struct ms_err *err)
{
    struct cursor *cursors = calloc(sorter->runs, sizeof(*cursors));
    struct ms_heap heap = {.break_tie = comes_first};
    int rc = MS_OK;

    if (cursors == NULL) {
        return out_of_memory(err);
    }
    for (size_t i = 0; rc == MS_OK && i < sorter->runs; i++) {
        cursors[i].offset = sorter->run_start[i];
        cursors[i].end = sorter->run_start[i + 1];
        rc = refill(sorter, &cursors[i], err);
        if (rc == MS_OK && ms_heap_add(&heap, &cursors[i].node) != MS_OK) {
            rc = out_of_memory(err);
        }
    }
    if (rc == MS_OK) {
        rc = merge(sorter, &heap, visit, ctx, err);
    }
    ms_heap_fini(&heap);
    free(cursors);
    return rc;
}

int sorter_scan(struct sorter *sorter, sorter_visitor *visit, void *ctx, struct ms_err *err)
{
    int rc = MS_OK;

    if (sorter->runs > 0) {
        rc = sorter->count > 0 ? write_run(sorter, err) : MS_OK;
        return rc == MS_OK ? scan_runs(sorter, visit, ctx, err) : rc;
    }
    sort_memory(sorter);
    for (size_t i = 0; rc == MS_OK && i < sorter->count; i++) {
        rc = visit(ctx, key_of(sorter->items[i]), value_of(sorter->items[i]), err);
    }
    return rc;
}
