/*
 * Engine-independent interface for reading keys and history. apid implements it with a read
 * transaction on the memory engine, and storaged implements it with any storage engine.
 *
 * The callbacks have the same semantics as the corresponding functions in common/memdb/memdb.h.
 * Data returned by get() or load() is valid until the next call. Data passed to a visitor callback
 * is valid only until the callback returns, and the callback must not use the ms_kv_reader.
 */
#ifndef METASTORE_COMMON_READ_KV_READER_H
#define METASTORE_COMMON_READ_KV_READER_H

#include <stddef.h>
#include <stdint.h>

#include "common/kv/history.h"

typedef bool ms_kv_visit(void *ctx, const struct ms_kv *kv);
typedef bool ms_change_visit(void *ctx, const struct ms_change *change);

struct ms_memdb_read;

struct ms_kv_reader {
    int (*meta)(void *ctx, struct ms_store_meta *out);
    int (*get)(void *ctx, const uint8_t *key, size_t key_bytes, uint64_t revision,
               struct ms_kv *out);
    /* Like `get` at revision 0, but out->value may be NULL. NULL if that would be no faster. */
    int (*get_without_value)(void *ctx, const uint8_t *key, size_t key_bytes, struct ms_kv *out);
    int (*walk)(void *ctx, const struct ms_scan *range, ms_kv_visit *visit, void *visit_ctx);
    int (*history)(void *ctx, const struct ms_history_pos *from, ms_change_visit *visit,
                   void *visit_ctx);
    /* Only ms_events_read() needs these two. They are NULL in a reader that pauses. */
    int (*changes)(void *ctx, const struct ms_change_query *query, ms_change_visit *visit,
                   void *visit_ctx);
    int (*load)(void *ctx, struct ms_kv *kv);
    /*
     * Counts work other than reading, such as sorting, toward the reader's byte budget. cost_bytes
     * expresses that work as an equivalent number of bytes read. Returns MS_EAGAIN if the caller
     * must pause before doing the work. This callback is NULL if the reader never pauses.
     */
    int (*charge)(void *ctx, size_t cost_bytes);
    void *ctx;
    /*
     * true if all data stays valid as long as the reader, and a listing in revision order has
     * complete changes, which need no load()
     */
    bool is_mapped;
    bool has_count_index; /* true if `walk` counts cheaply, through ms_scan.skipped_keys */
};

/* Returns a reader backed by an active read transaction. It is valid until ms_memdb_read_end(). */
struct ms_kv_reader ms_kv_reader_from_memdb(struct ms_memdb_read *read);

#endif
