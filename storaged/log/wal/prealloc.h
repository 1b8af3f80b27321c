/*
 * Segment preallocation: a background thread that prepares WAL segments before they are needed.
 *
 * Creating a segment means writing the whole file once, which is too slow to do during an append.
 * The log writer therefore takes its segments from this thread, and gives compacted segments back
 * to it for reuse. The log reports low disk space while segments cannot be prepared or free space
 * is below the reserve.
 */
#ifndef METASTORE_STORAGED_LOG_WAL_PREALLOC_H
#define METASTORE_STORAGED_LOG_WAL_PREALLOC_H

#include <stdint.h>

#include "common/base/err.h"
#include "common/ipc/catalog.h"
#include "storaged/log/wal/segment.h"

struct wal_prealloc;

/*
 * Number of preallocated segments to keep ready. When the disk fills up, these segments provide
 * space for the writes that were already accepted.
 */
#define WAL_PREALLOC_READY 2
/* At startup, at most this many unused segments from the previous run are kept. */
#define WAL_PREALLOC_READY_MAX 8
/*
 * Maximum number of obsolete segment files that are kept for recycling. Additional files are
 * deleted.
 */
#define WAL_PREALLOC_RETIRED_MAX 16
/* Interval between attempts to prepare a segment while the disk is full. */
#define WAL_PREALLOC_RETRY_MS 500

struct wal_prealloc_options {
    struct wal_disk disk;
    uint64_t next_sequence; /* Sequence number of the first segment to create. */
    uint64_t oldest;        /* Lowest sequence number of any segment on disk. */
    /*
     * Unused segments found at startup, sorted by ascending sequence number. Every sequence number
     * must be less than next_sequence. The array is copied.
     */
    const struct wal_header *ready;
    size_t ready_count; /* Number of elements in `ready`, at most WAL_PREALLOC_READY_MAX. */
    /* Free disk space to leave for other files. See wal_prealloc_reserve(). */
    uint64_t reserve_bytes;
};

/*
 * Starts the preallocation thread, which first removes temporary files from the directory. Returns
 * MS_ENOMEM or MS_EIO on failure.
 */
int wal_prealloc_create(const struct wal_prealloc_options *options, struct wal_prealloc **out,
                        struct ms_err *err);

/*
 * Waits for the thread to finish its current file, then stops the thread and frees `prealloc`,
 * which may be NULL.
 */
void wal_prealloc_destroy(struct wal_prealloc *prealloc);

/*
 * Takes the next ready segment, which then belongs to the caller. Returns MS_EAGAIN if no segment
 * is ready.
 */
int wal_prealloc_take(struct wal_prealloc *prealloc, struct wal_header *out);

/*
 * Sets the size of segments created from now on. Segments that are already prepared keep their
 * size.
 */
void wal_prealloc_resize(struct wal_prealloc *prealloc, uint64_t segment_bytes);

/*
 * Sets the amount of free disk space to leave for other files. If the amount is not yet known, pass
 * WAL_PREALLOC_RESERVE_ALL. With that value, the thread creates only the first segment of a new
 * log.
 */
void wal_prealloc_reserve(struct wal_prealloc *prealloc, uint64_t bytes);
#define WAL_PREALLOC_RESERVE_ALL UINT64_MAX

/* Releases all segments with a sequence number below `sequence` for recycling. */
void wal_prealloc_release(struct wal_prealloc *prealloc, uint64_t sequence);

/*
 * Returns a descriptor that becomes readable when a segment becomes ready or the disk space level
 * changes.
 */
int wal_prealloc_event_fd(const struct wal_prealloc *prealloc);

/* Clears the event on the descriptor returned by wal_prealloc_event_fd(). */
void wal_prealloc_clear(struct wal_prealloc *prealloc);

/*
 * Returns whether the log has enough disk space, as an enum ms_log_space_level. See
 * log_store_space().
 */
enum ms_log_space_level wal_prealloc_space(struct wal_prealloc *prealloc, struct ms_err *reason);

/*
 * Blocks until a segment is ready and returns MS_OK, or returns the error that prevents creating a
 * segment.
 */
int wal_prealloc_wait(struct wal_prealloc *prealloc, struct ms_err *err);

#endif
