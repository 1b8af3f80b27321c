/*
 * Executes read-only operations directly on an ms_kv_reader, without going through the Raft log.
 *
 * The state machine also evaluates compares with this code, so they have the same semantics in
 * reads and writes.
 */
#ifndef METASTORE_COMMON_READ_READ_TXN_H
#define METASTORE_COMMON_READ_READ_TXN_H

#include "common/base/err.h"
#include "common/kv/op.h"
#include "common/kv/result.h"
#include "common/read/kv_reader.h"
#include "common/read/outline.h"
#include "common/read/range.h"

/*
 * Evaluates a compare for its key, or for every key in its range, and sets *holds. For a
 * nonexistent key, the version, revisions and lease are 0, and every value compare fails. A range
 * without keys counts as one nonexistent key. Returns any error from the reader.
 */
int ms_compare_read(const struct ms_kv_reader *kv_reader, const struct ms_compare *compare,
                    bool *holds);

/* Returns true if no branch of op contains a put or a delete. */
bool ms_op_is_read(const struct ms_op *op);

/*
 * Executes a read-only operation that passed ms_op_check(), and appends its result
 * (common/kv/result.h) to writer.
 *
 * Sets *code to MS_RESULT_OK, MS_RESULT_COMPACTED, MS_RESULT_FUTURE_REVISION, or
 * MS_RESULT_RESULT_TOO_LARGE if the writer's limit is exceeded. Nothing is appended unless the code
 * is MS_RESULT_OK. Returns MS_OK, MS_ENOMEM or an error from the reader.
 */
int ms_op_read(const struct ms_kv_reader *kv_reader, const struct ms_op *op,
               struct ms_result_writer *writer, enum ms_result_code *code);

/*
 * State of a resumable read-only operation, for use with an incremental scan
 * (common/read/incremental_scan.h).
 */
struct ms_op_reader {
    const struct ms_op *op;
    struct ms_result_writer *writer;
    /* borrowed cache of key counts; NULL unless the caller sets it after ms_op_reader_init() */
    struct ms_count_cache *counts;
    /* limit on the sort buffer; ms_op_reader_init() sets it to the writer's limit */
    size_t sort_bytes;
    /*
     * if true, the reader writes an outline (common/read/outline.h) instead of the full result;
     * false by default
     */
    bool is_outline;
    struct ms_outline outline; /* outline of the current range read, if is_outline is set */
    size_t appended; /* number of keys in the result; counted only if read.bytes_max is set */
    size_t begin;    /* offset in the writer at which the result starts */
    struct ms_range_reader *range; /* the range read in progress, or NULL; owned */
    /* true once at least one key has satisfied the compare in progress */
    bool has_compared;
    /*
     * Progress at each level of nested transactions, from the outermost one down to the operation
     * that is running.
     */
    struct ms_op_level {
        bool has_begun;
        bool compare_failed; /* a compare of this transaction failed */
        size_t at;           /* offset of this operation's result in the writer's buffer */
        /*
         * `compares` counts the compares evaluated so far, and `ops` counts the finished operations
         */
        size_t compares;
        size_t ops;
    } levels[MS_TXN_DEPTH_MAX + 1];
};

/* Initializes a resumable read. op and writer must stay valid until ms_op_reader_fini(). */
void ms_op_reader_init(struct ms_op_reader *reader, const struct ms_op *op,
                       struct ms_result_writer *writer);

/*
 * Moves a paused read from the reader `from` to the reader `to`. The partial result moves to
 * `writer`, which must not have a buffer yet. Afterwards, `from` and its old writer own no buffers.
 */
void ms_op_reader_move(struct ms_op_reader *to, struct ms_op_reader *from,
                       struct ms_result_writer *writer);

/* Frees the reader's buffers. The writer is not affected. */
void ms_op_reader_fini(struct ms_op_reader *reader);

/*
 * Runs a resumable read-only operation, as ms_op_read() does. After MS_EAGAIN, call this function
 * again to resume the operation. Do not call it again after any other result.
 */
int ms_op_reader_run(struct ms_op_reader *reader, const struct ms_kv_reader *kv_reader,
                     enum ms_result_code *code);

#endif
