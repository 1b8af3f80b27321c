/*
 * Parses and validates a snapshot (format.h), treating all input as untrusted.
 *
 * The reader gets its bytes from a callback and passes the decoded items to an engine_sink. Memory
 * use is bounded by the largest item actually present in the input. A forged length field or
 * compressed chunk cannot make the reader use more memory.
 */
#ifndef METASTORE_STORAGED_SNAPSHOT_READER_H
#define METASTORE_STORAGED_SNAPSHOT_READER_H

#include <stddef.h>
#include <stdint.h>

#include "common/base/err.h"
#include "storaged/engine/engine.h"

struct snapshot_reader;

/*
 * Source of a snapshot's bytes. The read callback copies the next len_bytes bytes to dst and stores
 * the number copied in *got. That number is less than len_bytes only at the end of the input.
 */
struct snapshot_input {
    int (*read)(void *ctx, uint8_t *dst, size_t len_bytes, size_t *got, struct ms_err *err);
    void *ctx;
    const char *name; /* Name of the input, used in error messages. */
};

/*
 * Creates a snapshot reader. *input is copied, but the objects that *input points to are borrowed.
 */
int snapshot_reader_create(const struct snapshot_input *input, struct snapshot_reader **out,
                           struct ms_err *err);

/* Frees the reader. Accepts NULL. */
void snapshot_reader_destroy(struct snapshot_reader *reader);

/*
 * Reads the snapshot header. Must be called first. An MS_ECORRUPT error includes the input's name
 * and the offset.
 */
int snapshot_reader_header(struct snapshot_reader *reader, struct engine_snapshot_info *out,
                           struct ms_err *err);

/*
 * Reads all items after the header and passes them to sink. An MS_ECORRUPT error includes the
 * input's name and the offset. Errors from the sink are passed on. Returns MS_EINVAL if the
 * snapshot holds a checkpoint, and the sink cannot take one.
 */
int snapshot_reader_run(struct snapshot_reader *reader, const struct engine_sink *sink,
                        struct ms_err *err);

/* Returns the snapshot's format version. Valid after snapshot_reader_header(). */
uint32_t snapshot_reader_format(const struct snapshot_reader *reader);

/*
 * Returns the name of the engine that wrote the snapshot, or "" if that is unknown. Valid after
 * snapshot_reader_header().
 */
const char *snapshot_reader_engine_name(const struct snapshot_reader *reader);

/*
 * Returns the XXH3-64 of the snapshot's header and items. Valid after snapshot_reader_run() has
 * succeeded.
 */
uint64_t snapshot_reader_digest(const struct snapshot_reader *reader);

#endif
