/*
 * Sorts more items than fit in memory (an external merge sort).
 *
 * An item consists of a key and a value. Items are ordered by the bytes of the key, and then by the
 * bytes of the value. If the items exceed the memory limit, the sorter uses an unnamed temporary
 * file, which is as large as the items.
 */
#ifndef METASTORE_STORAGED_ETCD_SORTER_H
#define METASTORE_STORAGED_ETCD_SORTER_H

#include <stddef.h>

#include "common/err.h"
#include "common/v3/proto.h"

/* Maximum size of a key plus its value. */
#define SORTER_ITEM_BYTES_MAX 12288

/* The lowest memory limit that a sorter accepts. */
#define SORTER_MEMORY_BYTES_MIN 16384

struct sorter;

/* Receives one item. The bytes are valid only during the call. */
typedef int sorter_visitor(void *ctx, struct v3_span key, struct v3_span value, struct ms_err *err);

/*
 * Creates a sorter that holds up to memory_bytes of items in memory. scratch_dir is the directory
 * of the temporary file, and is borrowed. Fails with MS_ENOMEM.
 */
int sorter_create(const char *scratch_dir, size_t memory_bytes, struct sorter **out,
                  struct ms_err *err);

/* Frees the sorter and its temporary file. Accepts NULL. */
void sorter_destroy(struct sorter *sorter);

/*
 * Adds a copy of an item. Must not be called after sorter_scan(). Returns MS_EFULL if the items are
 * thousands of times larger than the memory limit. Also fails with MS_ENOMEM, MS_ENOSPC or MS_EIO.
 */
int sorter_add(struct sorter *sorter, struct v3_span key, struct v3_span value, struct ms_err *err);

/*
 * Calls visit for each item in order. May be called repeatedly. Returns the errors of sorter_add()
 * or the visitor's error.
 */
int sorter_scan(struct sorter *sorter, sorter_visitor *visit, void *ctx, struct ms_err *err);

#endif
