/*
 * Writes a bbolt file (bolt_format.h) from front to back, without seeking.
 *
 * The caller writes one bucket after another, and the keys of each bucket in ascending order. The
 * writer holds only one unfinished page for each level of the tree.
 *
 * The file starts with meta pages that depend on everything after them. The caller therefore writes
 * the same content twice. The first pass produces no output and computes the layout of the file.
 * The second pass uses that layout to produce the file.
 */
#ifndef METASTORE_STORAGED_ETCD_BOLT_WRITER_H
#define METASTORE_STORAGED_ETCD_BOLT_WRITER_H

#include <stddef.h>
#include <stdint.h>

#include "common/base/err.h"
#include "storaged/snapshot/writer.h"

#define BOLT_WRITER_KEY_BYTES_MAX 256
#define BOLT_WRITER_BUCKETS_MAX   16

struct bolt_writer;

/* A bbolt file's root page number and size, which are written to its meta pages. */
struct bolt_layout {
    uint64_t root_page;
    uint64_t pages; /* The file has this many pages of BOLT_PAGE_BYTES. */
};

/*
 * Creates a writer for one of the two passes described at the top of this file. For the first pass,
 * set `output` to NULL; bolt_writer_finish() then fills in *layout. For the second pass, supply the
 * output and that same layout. `output` and `layout` are borrowed.
 */
int bolt_writer_create(const struct snapshot_output *output, struct bolt_layout *layout,
                       struct bolt_writer **out, struct ms_err *err);

/* Frees the writer. Accepts NULL. */
void bolt_writer_destroy(struct bolt_writer *writer);

/*
 * Adds a key to the current bucket. The key must have 1 to BOLT_WRITER_KEY_BYTES_MAX bytes. Returns
 * MS_ECORRUPT if it is not greater than the bucket's previous key. Errors from the output are
 * passed on.
 */
int bolt_writer_put(struct bolt_writer *writer, const void *key, size_t key_bytes,
                    const void *value, size_t value_bytes, struct ms_err *err);

/*
 * Completes the current bucket, which may be empty, and starts the next one. Buckets may be written
 * in any order. `name` is borrowed until the writer is destroyed.
 */
int bolt_writer_end_bucket(struct bolt_writer *writer, const char *name, struct ms_err *err);

/*
 * Completes the file. In the second pass, returns MS_ECORRUPT if the content did not have the same
 * size as in the first pass.
 */
int bolt_writer_finish(struct bolt_writer *writer, struct ms_err *err);

#endif
