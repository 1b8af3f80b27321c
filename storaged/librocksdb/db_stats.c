/*
 * Collects the statistics of a RocksDB database.
 */
#include "storaged/librocksdb/db.h"

#include <stdlib.h>

#include "storaged/librocksdb/library.h"

/*
 * A column family with this many level-0 files is behind with its compactions. The number is above
 * the count that starts a compaction, and below the count at which RocksDB delays writes.
 */
#define BACKLOG_FILES 12

uint64_t rocks_library_background_errors(struct rocks *db)
{
    uint64_t count = 0;

    /* The default column family's counter covers the whole database. */
    (void)db->lib.property_int_cf(db->db, db->default_cf, "rocksdb.background-errors", &count);
    return count;
}

static uint64_t property(struct rocks *db, size_t cf, const char *name)
{
    uint64_t value = 0;

    return db->lib.property_int_cf(db->db, db->cfs[cf], name, &value) == 0 ? value : 0;
}

bool rocks_has_backlog(struct rocks *db, size_t cf)
{
    char *text = db->lib.property_value_cf(db->db, db->cfs[cf], "rocksdb.num-files-at-level0");
    const unsigned long files = text != NULL ? strtoul(text, NULL, 10) : 0;

    db->lib.free(text);
    return files >= BACKLOG_FILES || property(db, cf, "rocksdb.num-immutable-mem-table") > 1;
}

uint64_t rocks_last_sequence(struct rocks *db)
{
    return db->lib.get_latest_sequence_number(db->db);
}

void rocks_stats(struct rocks *db, struct rocks_stats *out)
{
    rocksdb_perfcontext_t *thread = db->lib.perfcontext_create();

    *out = (struct rocks_stats){
        .cache_bytes = db->lib.cache_get_usage(db->cache),
        .running_flushes = property(db, 0, "rocksdb.num-running-flushes"),
        .running_compactions = property(db, 0, "rocksdb.num-running-compactions"),
        .background_errors = rocks_library_background_errors(db),
        .writes_stopped = property(db, 0, "rocksdb.is-write-stopped") != 0,
        .cache_hits = db->lib.perfcontext_metric(thread, rocksdb_block_cache_hit_count),
        .cache_misses = db->lib.perfcontext_metric(thread, rocksdb_block_read_count),
    };
    db->lib.perfcontext_destroy(thread);
    for (size_t i = 0; i < db->cf_count; i++) {
        out->file_bytes += property(db, i, "rocksdb.total-sst-files-size");
        out->write_buffer_bytes += property(db, i, "rocksdb.cur-size-all-mem-tables");
        out->table_bytes += property(db, i, "rocksdb.estimate-table-readers-mem");
        out->pending_compaction_bytes +=
            property(db, i, "rocksdb.estimate-pending-compaction-bytes");
    }
}
