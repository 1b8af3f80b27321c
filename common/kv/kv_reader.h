/*
 * source: something that ranges and events can be read from: a view of the memory engine in apid,
 * an engine in storaged.
 *
 * Its calls mean what the functions of common/kv/memdb.h of the same names mean. What they show is
 * borrowed: from get until the next call, in a visit during the visit, which must not call the
 * source.
 */
#ifndef METASTORE_COMMON_KV_KV_READER_H
#define METASTORE_COMMON_KV_KV_READER_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/kv/kv.h"

typedef bool ms_kv_visit(void *ctx, const struct ms_kv *kv);
typedef bool ms_change_visit(void *ctx, const struct ms_change *change);

struct ms_memdb_read;

struct ms_kv_reader {
    int (*meta)(void *ctx, struct ms_store_meta *out);
    int (*get)(void *ctx, const uint8_t *key, size_t key_bytes, uint64_t revision,
               struct ms_kv *out);
    int (*walk)(void *ctx, const struct ms_scan *range, ms_kv_visit *visit, void *visit_ctx);
    int (*history)(void *ctx, const struct ms_history_pos *from, ms_change_visit *visit, void *visit_ctx);
    void *ctx;
};

/* A view that has begun (ms_memdb_read_begin), for as long as it lasts. */
struct ms_kv_reader ms_kv_reader_from_memdb(struct ms_memdb_read *read);

#endif
