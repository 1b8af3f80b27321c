/*
 * Converts a snapshot file to etcd's format (export.h) on a background thread, while the owner
 * reads the result. The file can also be passed through unchanged.
 *
 * The result is never stored as a whole. It passes through a small buffer, and the thread waits
 * while that buffer is full. A slow reader therefore holds only the snapshot file and the buffer.
 * Call all functions on the owner's thread. Only export_stream_destroy() blocks.
 */
#ifndef METASTORE_STORAGED_ETCD_EXPORT_STREAM_H
#define METASTORE_STORAGED_ETCD_EXPORT_STREAM_H

#include <stddef.h>
#include <stdint.h>

#include "common/base/err.h"

/* Number of descriptors that export_stream_fds() returns. */
#define EXPORT_STREAM_FDS 2

struct export_stream;

/* Creates an idle stream and its thread. Returns MS_ENOMEM or MS_EIO on failure. */
int export_stream_create(struct export_stream **out, struct ms_err *err);

/* Cancels any conversion, waits for the thread and frees the stream. Accepts NULL. */
void export_stream_destroy(struct export_stream *stream);

/* Returns borrowed descriptors. Call export_stream_collect() when one of them is readable. */
void export_stream_fds(const struct export_stream *stream, int out[EXPORT_STREAM_FDS]);

/* Returns true from the start of a conversion until export_stream_collect() has seen its end. */
bool export_stream_is_busy(const struct export_stream *stream);

/*
 * Starts converting the snapshot file `fd` to etcd's format, or passing it through unchanged if
 * to_etcd is false. Discards any unread output of the previous conversion. The stream must not be
 * busy.
 *
 * Takes ownership of fd. The stream moves the file position, so no duplicate of fd may rely on that
 * position.
 */
void export_stream_take_file(struct export_stream *stream, int fd, bool to_etcd);

/* Makes the running conversion, if any, end soon. */
void export_stream_cancel(struct export_stream *stream);

/*
 * Call this function when a descriptor from export_stream_fds() is readable. It resets those
 * descriptors. If a conversion has failed since the last call, returns its error, which is
 * MS_EAGAIN if the conversion was canceled.
 */
int export_stream_collect(struct export_stream *stream, struct ms_err *err);

/* Returns the number of bytes that can be read now. */
size_t export_stream_available_bytes(const struct export_stream *stream);

/*
 * Returns the total size of the conversion's output. Call it only after
 * export_stream_available_bytes() has returned a nonzero value for this conversion.
 */
uint64_t export_stream_size_bytes(const struct export_stream *stream);

/* Moves the next len_bytes bytes, which must be available, to dst. */
void export_stream_read(struct export_stream *stream, uint8_t *dst, size_t len_bytes);

#endif
