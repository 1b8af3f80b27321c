/*
 * Sorts more items than fit in memory, with an external merge sort (Knuth, TAOCP volume 3, section
 * 5.4).
 *
 * An item consists of a key and a value. Items are ordered by the bytes of the key, and then by the
 * bytes of the value. If the items exceed the memory limit, the sorter uses an unnamed temporary
 * file, which is about as large as the items. Each item in the file has a checksum, because a disk
 * error could otherwise end up in a backup. One thread at a time may use a sorter.
 */
#ifndef METASTORE_STORAGED_DISK_SORTER_H
#define METASTORE_STORAGED_DISK_SORTER_H

#include <stddef.h>
#include <stdint.h>

#include "common/base/err.h"

/* Maximum size of a key plus its value. */
#define SORTER_ITEM_BYTES_MAX 12288

/* A lower memory limit is raised to this one. */
#define SORTER_MEMORY_BYTES_MIN 16384

struct sorter_options {
    const char *directory; /* Where to create the temporary file. Must outlive the sorter. */
    size_t memory_bytes;   /* Approximate limit on the sorter's memory. */
    /*
     * If not 0, the file uses at most half of the free disk space that exceeds this amount. If the
     * free space later falls below this amount, the sorter deletes the file with all its items, and
     * returns MS_ENOSPC.
     */
    uint64_t keep_free_bytes;
};

/* Borrowed bytes. The pointers are never NULL. */
struct sorter_item {
    const uint8_t *key;
    size_t key_bytes;
    const uint8_t *value;
    size_t value_bytes;
};

struct sorter;

/* Creates an empty sorter, which the caller must destroy. Fails with MS_ENOMEM. */
int sorter_create(const struct sorter_options *options, struct sorter **out, struct ms_err *err);

/* Frees the sorter and its temporary file. Accepts NULL. */
void sorter_destroy(struct sorter *sorter);

/*
 * Adds a copy of an item. Must not be called after sorter_rewind(). Returns MS_EFULL if the items
 * are thousands of times larger than the memory limit. Also fails with MS_ENOMEM, MS_ENOSPC or
 * MS_EIO. After an error, some items are lost, but the others can still be read.
 */
int sorter_add(struct sorter *sorter, const struct sorter_item *item, struct ms_err *err);

/*
 * Ends the input, and makes sorter_next() start at the first item. May be called repeatedly.
 * Returns the errors of sorter_add().
 */
int sorter_rewind(struct sorter *sorter, struct ms_err *err);

/*
 * Sets *out to the next item, which is valid until the next call. Returns MS_ENOENT after the last
 * item, without setting *err. Returns MS_EIO if the file is unreadable or corrupt, or MS_ENOSPC.
 * After an error, the sorter must be destroyed.
 */
int sorter_next(struct sorter *sorter, struct sorter_item *out, struct ms_err *err);

#endif
