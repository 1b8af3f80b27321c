/*
 * Implements struct ms_kv_reader on a read transaction of the memory engine.
 */
#include "common/read/kv_reader.h"

#include "common/memdb/memdb.h"

static int memdb_meta(void *ctx, struct ms_store_meta *out)
{
    return ms_memdb_read_meta(ctx, out);
}

static int memdb_get(void *ctx, const uint8_t *key, size_t key_bytes, uint64_t revision,
                     struct ms_kv *out)
{
    return ms_memdb_get(ctx, key, key_bytes, revision, out);
}

static int memdb_walk(void *ctx, const struct ms_scan *range, ms_kv_visit *visit, void *visit_ctx)
{
    return ms_memdb_walk(ctx, range, visit, visit_ctx);
}

static int memdb_history(void *ctx, const struct ms_history_pos *from, ms_change_visit *visit,
                         void *visit_ctx)
{
    return ms_memdb_history(ctx, from, visit, visit_ctx);
}

static int memdb_changes(void *ctx, const struct ms_change_query *query, ms_change_visit *visit,
                         void *visit_ctx)
{
    return ms_memdb_changes(ctx, query, visit, visit_ctx);
}

static int memdb_load(void *ctx, struct ms_kv *kv)
{
    return ms_memdb_load(ctx, kv);
}

struct ms_kv_reader ms_kv_reader_from_memdb(struct ms_memdb_read *read)
{
    return (struct ms_kv_reader){.meta = memdb_meta,
                                 .get = memdb_get,
                                 .walk = memdb_walk,
                                 .history = memdb_history,
                                 .changes = memdb_changes,
                                 .load = memdb_load,
                                 .ctx = read,
                                 .is_mapped = true};
}
