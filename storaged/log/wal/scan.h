/*
 * Reads the batches of a segment, and determines whether the segment ends cleanly, with a torn
 * write, or with corruption.
 */
#ifndef METASTORE_STORAGED_LOG_WAL_SCAN_H
#define METASTORE_STORAGED_LOG_WAL_SCAN_H

#include <stddef.h>
#include <stdint.h>

#include "common/base/err.h"
#include "storaged/log/wal/format.h"

/*
 * A window: a read buffer that holds part of a file. Bytes beyond the end of the file read as
 * zeros.
 */
struct wal_window {
    int fd; /* Borrowed. */
    uint64_t file_bytes;
    uint8_t *data; /* Owned. */
    size_t capacity_bytes;
    size_t chunk_bytes; /* Minimum size of each read. */
    uint64_t base;      /* File offset of data[0]. */
    size_t len_bytes;
};

/*
 * A valid WAL batch. `payload` points into the read buffer (struct wal_window) and is valid until
 * that buffer is used again.
 */
struct wal_batch {
    uint64_t number;
    uint64_t offset;
    uint64_t end; /* Offset after the batch, at a block boundary. */
    const uint8_t *payload;
    size_t payload_bytes;
};

/* Default read size of a struct wal_window. */
#define WAL_WINDOW_BYTES (1u << 20)

/*
 * Initializes an empty read buffer for the file `fd`. Returns MS_EIO if the file size cannot be
 * determined.
 */
int wal_window_init(struct wal_window *window, int fd, struct ms_err *err);

/* Frees the window's buffer. The descriptor stays open. */
void wal_window_fini(struct wal_window *window);

/*
 * Points *out to the file's bytes [offset, offset + len_bytes), which stay valid until the next
 * call. Returns MS_EIO or MS_ENOMEM on failure. The message in `err` does not include the file
 * name.
 */
int wal_window_get(struct wal_window *window, uint64_t offset, size_t len_bytes,
                   const uint8_t **out, struct ms_err *err);

/*
 * Reads and verifies the batch at `offset`. Returns MS_ENOENT if no valid batch of this segment
 * starts there, and MS_EIO or MS_ENOMEM on failure.
 */
int wal_scan_batch(struct wal_window *window, const struct wal_header *segment, uint64_t offset,
                   struct wal_batch *out, struct ms_err *err);

/*
 * Returns true if `block`, which holds no valid batch, shows that batch `number` was written to it.
 * In a new file, any nonzero byte does. A recycled file is full of stale data, so there only the
 * remains of the batch's header do.
 */
bool wal_scan_was_written(const uint8_t *block, const struct wal_header *segment, uint64_t number);

enum wal_tail {
    WAL_TAIL_CLEAN,   /* Nothing was written after the last batch. */
    WAL_TAIL_TORN,    /* What follows the last batch has the shape of a torn write. */
    WAL_TAIL_INVALID, /* What follows the last batch is invalid, and no tear explains it. */
    WAL_TAIL_CORRUPT, /* Invalid data is followed by a valid batch. */
};

/* The part of a segment in which wal_scan_tail() searches for valid batches. */
struct wal_tail_range {
    uint64_t offset;
    uint64_t end;
    uint64_t number; /* Number of the batch that was expected at `offset`, or 0 if unknown. */
};

/*
 * Decides whether the log ends cleanly, with a torn write or with corruption. range->offset is the
 * offset at which wal_scan_batch() did not find the expected batch. For WAL_TAIL_CORRUPT, *found
 * receives the offset of the valid batch that follows the invalid data.
 */
int wal_scan_tail(struct wal_window *window, const struct wal_header *segment,
                  const struct wal_tail_range *range, enum wal_tail *tail, uint64_t *found,
                  struct ms_err *err);

#endif
