/*
 * Send queue: the bytes waiting to be written to one peer, in order.
 *
 * Small items are copied into contiguous chunks, so that many messages can be sent in one write.
 * Large items are queued by reference, so entry data is not copied into the queue. The queue has no
 * size limit of its own. The caller enforces a limit by checking `bytes`.
 */
#ifndef METASTORE_RAFTD_PEER_QUEUE_H
#define METASTORE_RAFTD_PEER_QUEUE_H

#include <stddef.h>
#include <stdint.h>
#include <uv.h>

#include "common/base/queue.h"
#include "raftd/core/raft.h"

/* Data of at least this size is queued by reference instead of being copied. */
#define PEER_QUEUE_BORROW_BYTES_MIN 4096u

struct peer_segment;

struct peer_queue {
    const struct raft_alloc *alloc; /* Borrowed. */
    struct ms_queue segments;
    struct peer_segment *spare; /* An empty segment that is kept for reuse, or NULL. */
    size_t bytes;               /* Total bytes queued. */
};

/* A saved end position of the queue, for peer_queue_rollback(). */
struct peer_queue_mark {
    struct peer_segment *tail;
    size_t tail_bytes;
    size_t bytes;
};

/* Initializes an empty queue. `alloc` must outlive the queue, which must not be moved. */
void peer_queue_init(struct peer_queue *queue, const struct raft_alloc *alloc);

/* Discards all queued data and frees the queue's memory. */
void peer_queue_fini(struct peer_queue *queue);

/* Appends a copy of the data. On MS_ENOMEM the queue is unchanged. */
int peer_queue_copy(struct peer_queue *queue, const void *data, size_t len_bytes);

/*
 * Appends data without copying it, and takes a reference to `owner`. The data is copied instead if
 * it is small or owner is NULL. On MS_ENOMEM the queue is unchanged.
 */
int peer_queue_borrow(struct peer_queue *queue, const void *data, size_t len_bytes,
                      struct raft_buffer *owner);

/*
 * Returns the current end position of the queue, so that a partially appended frame can be rolled
 * back.
 */
struct peer_queue_mark peer_queue_mark(const struct peer_queue *queue);

/*
 * Removes everything that was appended since peer_queue_mark() returned `mark`. The caller must not
 * have consumed any data since then.
 */
void peer_queue_rollback(struct peer_queue *queue, const struct peer_queue_mark *mark);

/*
 * Fills up to bufs_max buffers with pointers to the first max_bytes of queued data, and returns the
 * number of buffers used. The data stays valid until it is removed from the queue, even if more
 * data is appended.
 */
size_t peer_queue_peek(const struct peer_queue *queue, size_t max_bytes, uv_buf_t *bufs,
                       size_t bufs_max);

/* Moves up to max_bytes from the front of the queue to dst. Returns the number of bytes moved. */
size_t peer_queue_take(struct peer_queue *queue, uint8_t *dst, size_t max_bytes);

/* Removes len_bytes from the front of the queue, which must hold at least that many bytes. */
void peer_queue_consume(struct peer_queue *queue, size_t len_bytes);

#endif
