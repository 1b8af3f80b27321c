/*
 * Internal definitions shared by the source files of the WAL.
 */
#ifndef METASTORE_STORAGED_LOG_WAL_PRIVATE_H
#define METASTORE_STORAGED_LOG_WAL_PRIVATE_H

#include <pthread.h>
#include <stddef.h>
#include <stdint.h>

#include "storaged/log/store.h"
#include "storaged/log/wal/format.h"
#include "storaged/log/wal/index.h"
#include "storaged/log/wal/prealloc.h"
#include "storaged/log/wal/segment.h"
#include "storaged/log/wal/wal.h"

/*
 * Space at the end of each segment that appends do not use. This space allows snapshot and
 * compaction records to be written when the disk is full.
 */
#define WAL_RESERVE_BYTES (8 * WAL_BLOCK_BYTES)

/*
 * Offsets within a segment. The first block is the header. The second block holds the summary
 * record, which summarizes all earlier segments. The other batches follow.
 */
#define WAL_SUMMARY_AT WAL_BLOCK_BYTES
#define WAL_BATCHES_AT (2 * WAL_BLOCK_BYTES)

struct wal_segment {
    struct wal_header header;
    uint64_t end;               /* Offset after the segment's last batch. */
    raft_index lowest;          /* Lowest entry index in the segment, or 0 if it has no entries. */
    raft_index prev_last_index; /* The log's last index when this segment was started. */
    uint64_t confs;             /* Number of cluster configuration records in the segment. */
    /*
     * Number of readers that are using this segment. A segment that is in use is called pinned, and
     * is not recycled.
     */
    uint32_t pins;
    bool indexed; /* True once this segment's lookup table, the `index` field, has been built. */
    struct wal_index index;
};

/*
 * An open WAL. Only one thread writes to it. Records that are buffered for the next sync are called
 * staged, and only the writing thread can see them.
 *
 * `lock` protects `segments` and `durable`. It is held only briefly and never during disk I/O.
 *
 * `segments` has consecutive sequence numbers, and the last segment is the one being written. An
 * entry is in the newest segment whose lowest log index (`lowest`) does not exceed the entry's
 * index.
 */
struct wal {
    struct log_store base;
    struct wal_disk disk;
    struct wal_prealloc *prealloc;
    int write_fd; /* Descriptor of the last segment, or -1 if there is no segment. */
    uint64_t next_number;
    struct log_store_stats stats;
    /*
     * MS_OK if the WAL is writable, MS_EIO after a failed write, or MS_EAGAIN if opened read-only.
     */
    int write_status;

    /*
     * Buffer for the batch that the next sync will write (the staged batch). The payload starts at
     * offset WAL_BATCH_HEADER_BYTES.
     */
    uint8_t *batch;
    size_t batch_capacity; /* Maximum payload size of `batch`. */
    size_t payload_bytes;
    struct log_state staged;
    struct wal_batch_contents contents;
    uint8_t *scratch_block; /* One-block buffer for summary, snapshot and compaction records. */

    pthread_mutex_t lock;
    struct wal_segment **segments;
    size_t segment_count;
    size_t segment_capacity;
    struct log_state durable;
};

/*
 * Loads the WAL directory into `wal`. Also starts the preallocation thread, unless the WAL is
 * read-only. Returns the same errors as wal_open().
 */
int wal_recover(struct wal *wal, const struct wal_options *options, struct wal_report *report,
                struct ms_err *err);

/*
 * Appends `segment` to the segment table, which takes ownership. On MS_ENOMEM the caller keeps
 * ownership. The caller must hold wal->lock if readers may exist.
 */
int wal_segments_push(struct wal *wal, struct wal_segment *segment, struct ms_err *err);

/* Frees a segment's in-memory struct and its index. `segment` may be NULL. */
void wal_segment_free(struct wal_segment *segment);

/*
 * Returns MS_OK if the WAL is writable, and otherwise the error that prevents writing. Runs on the
 * writer thread.
 */
int wal_check_writable(const struct wal *wal, struct ms_err *err);

/* Returns the segment being written, or NULL if the log has no segment yet. */
struct wal_segment *wal_last_segment(const struct wal *wal);

/*
 * Ensures that the last segment can hold a batch of payload_bytes and still have reserve_bytes
 * free. Starts a new segment if necessary. Returns MS_EAGAIN if a new segment is needed and none is
 * ready.
 */
int wal_ensure_space(struct wal *wal, size_t payload_bytes, size_t reserve_bytes,
                     struct ms_err *err);

/*
 * Completes a batch, appends it to `segment` and syncs. The payload must start at batch +
 * WAL_BATCH_HEADER_BYTES. After MS_EIO, the WAL accepts no more writes.
 */
int wal_write_batch(struct wal *wal, struct wal_segment *segment, uint8_t *batch,
                    size_t payload_bytes, struct ms_err *err);

/*
 * Writes all buffered (staged) records as one batch, leaving at least reserve_bytes free in the
 * segment. Stores the batch's offset within the segment in *offset. The records stay in the buffer
 * until wal_unstage() is called. Returns the errors of wal_ensure_space() and wal_write_batch().
 */
int wal_write_staged(struct wal *wal, size_t reserve_bytes, uint64_t *offset, struct ms_err *err);

/* Implements log_store_set_snapshot(). */
int wal_set_snapshot(struct log_store *store, raft_index index, raft_term term, struct ms_err *err);

/* Implements log_store_install(). */
int wal_install(struct log_store *store, const struct log_store_install *install,
                struct ms_err *err);

/* Implements log_store_compact(). */
int wal_compact(struct log_store *store, raft_index index, struct ms_err *err);

/* Discards the records that are buffered for the next write. */
void wal_unstage(struct wal *wal);

/*
 * Adds the batch written at `offset` to the last segment's index. Also stores `after` in
 * wal->durable, which makes the batch visible to readers.
 */
void wal_publish_batch(struct wal *wal, const struct wal_batch_contents *contents, uint64_t offset,
                       const struct log_state *after);

/* Implements log_store_term(). */
int wal_term(struct log_store *store, raft_index index, raft_term *out, struct ms_err *err);

/* Implements log_store_entries(). */
int wal_entries(struct log_store *store, const struct log_store_range *range, log_store_visit visit,
                void *ctx, struct ms_err *err);

/* Implements log_store_conf(). */
int wal_conf(struct log_store *store, raft_index index, uint8_t *dst, size_t dst_bytes,
             size_t *conf_bytes, raft_index *conf_index, struct ms_err *err);

/*
 * Passes segments that are fully compacted and not in use by a reader to the preallocation thread
 * for recycling. Runs on the writer thread.
 */
void wal_release_segments(struct wal *wal);

#endif
