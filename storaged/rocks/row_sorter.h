/*
 * Sorts small rows by revision, with an external merge sort (Knuth, TAOCP volume 3, section 5.4).
 *
 * A snapshot lists the changes in revision order, but RocksDB stores them in key order. Looking up
 * each change would decompress a whole block for one row. The snapshot export therefore sorts the
 * rows while it scans the keys.
 *
 * The sorter collects rows in a buffer. It sorts each full buffer and appends it to an unnamed
 * temporary file, as one run. It then merges the runs while the caller reads the rows.
 *
 * The sorter is only an optimization, so it never fails. If it lacks memory or disk space, or
 * cannot use its file, it logs the reason and drops rows. The caller must look up any row that the
 * sorter does not return. One thread at a time may use a sorter.
 */
#ifndef METASTORE_STORAGED_ROCKS_ROW_SORTER_H
#define METASTORE_STORAGED_ROCKS_ROW_SORTER_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "storaged/engine/engine.h"
#include "storaged/rocks/db.h"

/* Larger rows are dropped. A block holds few of them, so looking them up wastes little work. */
#define ROCKS_ROW_SORTER_ROW_BYTES_MAX 2048

struct rocks_row_sorter_options {
    /* Where to create the temporary file, or NULL to drop all rows. Must outlive the sorter. */
    const char *directory;
    size_t memory_bytes; /* Approximate limit on the sorter's memory. */
    /*
     * The file uses at most half of the free disk space that exceeds this amount. If the free space
     * later falls below this amount, the sorter deletes the file.
     */
    uint64_t keep_free_bytes;
};

struct rocks_row_sorter;

/* Returns an empty sorter, which the caller must destroy, or NULL if memory is exhausted. */
struct rocks_row_sorter *rocks_row_sorter_create(const struct rocks_row_sorter_options *options);

/* Frees the sorter and its temporary file. Accepts NULL. */
void rocks_row_sorter_destroy(struct rocks_row_sorter *sorter);

/* Copies a row into the sorter, or drops it. No two rows may have the same revision and sub. */
void rocks_row_sorter_add(struct rocks_row_sorter *sorter, struct engine_rev rev,
                          struct rocks_slice row);

/*
 * Ends the input. If no buffer was ever filled, all rows are dropped, because so few rows are cheap
 * to look up.
 */
void rocks_row_sorter_finish(struct rocks_row_sorter *sorter);

/*
 * Finds the row of a revision, after rocks_row_sorter_finish(). Revisions must be requested in
 * ascending order. *out is valid until the next call. Returns false if the row was dropped.
 */
bool rocks_row_sorter_find(struct rocks_row_sorter *sorter, struct engine_rev rev,
                           struct rocks_slice *out);

#endif
