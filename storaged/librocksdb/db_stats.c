/*
 * Collects the statistics of a RocksDB database.
 */
#include "storaged/librocksdb/db.h"

#include <pthread.h>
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

/* Each thread keeps its handle on RocksDB's counters, because creating one allocates memory. */
static thread_local struct counters {
    rocksdb_perfcontext_t *handle;
    typeof(&rocksdb_perfcontext_destroy) destroy;
} counters;
static pthread_key_t counters_key;
static bool has_counters_key;

static void destroy_counters(void *ctx)
{
    const struct counters *own = ctx;

    own->destroy(own->handle);
}

static void create_counters_key(void)
{
    has_counters_key = pthread_key_create(&counters_key, destroy_counters) == 0;
}

static uint64_t thread_counter(const struct rocks *db, int counter)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;

    if (counters.handle == NULL) {
        counters = (struct counters){db->lib.perfcontext_create(), db->lib.perfcontext_destroy};
        (void)pthread_once(&once, create_counters_key);
        if (has_counters_key) {
            (void)pthread_setspecific(counters_key, &counters);
        }
    }
    return db->lib.perfcontext_metric(counters.handle, counter);
}

void rocks_set_counting(const struct rocks *db, bool is_on)
{
    db->lib.set_perf_level(is_on ? rocksdb_enable_count : rocksdb_disable);
}

uint64_t rocks_tombstone_steps(const struct rocks *db)
{
    return thread_counter(db, rocksdb_internal_delete_skipped_count);
}

uint64_t rocks_last_sequence(struct rocks *db)
{
    return db->lib.get_latest_sequence_number(db->db);
}

void rocks_stats(struct rocks *db, struct rocks_stats *out)
{
    *out = (struct rocks_stats){
        .cache_bytes = db->lib.cache_get_usage(db->cache),
        .running_flushes = property(db, 0, "rocksdb.num-running-flushes"),
        .running_compactions = property(db, 0, "rocksdb.num-running-compactions"),
        .background_errors = rocks_library_background_errors(db),
        .writes_stopped = property(db, 0, "rocksdb.is-write-stopped") != 0,
        .cache_hits = thread_counter(db, rocksdb_block_cache_hit_count),
        .cache_misses = thread_counter(db, rocksdb_block_read_count),
    };
    for (size_t i = 0; i < db->cf_count; i++) {
        out->file_bytes += property(db, i, "rocksdb.total-sst-files-size");
        out->write_buffer_bytes += property(db, i, "rocksdb.cur-size-all-mem-tables");
        out->table_bytes += property(db, i, "rocksdb.estimate-table-readers-mem");
        out->pending_compaction_bytes +=
            property(db, i, "rocksdb.estimate-pending-compaction-bytes");
    }
}
