/*
 * wal_stock: keeps segments ready before they are needed, in a thread of its own.
 *
 * Making a segment writes it whole once; the thread that serves appends must not wait for that. It
 * takes what is ready, and what the log no longer needs goes back here to be used again. While the
 * stock cannot be filled up, or others lack the room that is theirs, the disk counts as full.
 */
#ifndef METASTORE_STORAGED_WAL_PREALLOC_H
#define METASTORE_STORAGED_WAL_PREALLOC_H

#include <stdbool.h>
#include <stdint.h>

#include "common/err.h"
#include "common/ipc/catalog.h"
#include "storaged/wal/segment.h"

struct wal_prealloc;

/* Segments kept ready; what is on its way when the disk becomes full still fits into them. */
#define WAL_PREALLOC_READY 2
/* Of these, a start may find more: all are kept. */
#define WAL_PREALLOC_READY_MAX 8
/* Given-up files kept for later use; more are removed. */
#define WAL_PREALLOC_RETIRED_MAX 16
/* How long to wait before a full disk is tried again when nothing else changed. */
#define WAL_PREALLOC_RETRY_MS 500

struct wal_prealloc_options {
    struct wal_disk disk;
    uint64_t next_sequence;         /* of the first segment to be made */
    uint64_t oldest;                /* lowest sequence number of a segment on disk */
    const struct wal_header *ready; /* found ready, ascending, below next_sequence; copied */
    size_t ready_count;             /* at most WAL_STOCK_READY_MAX */
    uint64_t reserve_bytes;         /* as for wal_stock_reserve */
};

/* Starts the thread. It first removes temporary files in the directory. */
int wal_prealloc_create(const struct wal_prealloc_options *options, struct wal_prealloc **out,
                     struct ms_err *err);

/* Ends the thread, after the file it is at. NULL is allowed. */
void wal_prealloc_destroy(struct wal_prealloc *prealloc);

/* The next segment in sequence, from now on the caller's. MS_EAGAIN: none is ready. */
int wal_prealloc_take(struct wal_prealloc *prealloc, struct wal_header *out);

/* Segments that are made from now on have this size. Those that are ready keep theirs. */
void wal_prealloc_resize(struct wal_prealloc *prealloc, uint64_t segment_bytes);

/*
 * So much of the disk is left to others. WAL_STOCK_RESERVE_ALL: it is not known yet, and only the
 * very first segment of a log is made until it is.
 */
void wal_prealloc_reserve(struct wal_prealloc *prealloc, uint64_t bytes);
#define WAL_PREALLOC_RESERVE_ALL UINT64_MAX

/* All segments below sequence are no longer needed. */
void wal_prealloc_release(struct wal_prealloc *prealloc, uint64_t sequence);

/* Segments below sequence may lie on bad sectors: once released, they go instead of being reused.
 */
void wal_prealloc_forbid_reuse(struct wal_prealloc *prealloc, uint64_t sequence);

/* Readable after a segment became ready or the room below changed; wal_stock_clear resets it. */
int wal_prealloc_event_fd(const struct wal_prealloc *prealloc);
void wal_prealloc_clear(struct wal_prealloc *prealloc);

/* As log_store_room. */
enum ms_log_space_level wal_prealloc_space(struct wal_prealloc *prealloc, struct ms_err *reason);

/* Waits until a segment is ready or making one failed; that status. */
int wal_prealloc_wait(struct wal_prealloc *prealloc, struct ms_err *err);

#endif
