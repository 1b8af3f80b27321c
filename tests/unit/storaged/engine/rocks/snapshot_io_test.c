/*
 * Tests that the snapshot export does not depend on how many rows its sorter returns.
 */
#include <sys/statvfs.h>

#include "storaged/engine/rocks/private.h"
#include "storaged/engine/state_hash.h"
#include "tests/unit/storaged/store_of_engine.h"

static struct store store;
static uint64_t checks_until_full;

/* Replaces the C library's function, so that the disk appears to fill up while the sorter runs. */
int fstatvfs(int fd, struct statvfs *out)
{
    (void)fd;
    *out = (struct statvfs){.f_frsize = 4096,
                            .f_blocks = UINT32_MAX,
                            .f_bavail = checks_until_full > 0 ? UINT32_MAX : 0};
    checks_until_full -= checks_until_full > 0;
    return 0;
}

/* Hashes the store with a sorter that has memory_bytes, and finds disk space `checks` times. */
static uint64_t hash_with(uint64_t memory_bytes, uint64_t checks)
{
    struct rocks_engine *engine = (struct rocks_engine *)store.engine;
    struct engine_snapshot *snapshot;
    uint64_t hash = 0;

    engine->batch_bytes_max = memory_bytes;
    checks_until_full = checks;
    MUST(engine_snapshot_begin(store.engine, &snapshot, err));
    MUST(state_hash(store.engine, snapshot, NULL, &hash, err));
    engine_snapshot_end(store.engine, snapshot);
    engine->batch_bytes_max = UINT64_MAX;
    return hash;
}

Test(engine_snapshot_io, an_export_is_the_same_with_and_without_sorting)
{
    store_init(&store, &rocks_kind, "engine_snapshot_io");
    for (int version = 2; version <= 3; version++) {
        uint64_t looked_up;
        uint64_t checks;

        for (int i = 0; i < 40; i++) {
            apply_random_batch(&store, 64);
        }
        looked_up = hash_with(1, 0);
        cr_assert_eq(hash_with(UINT64_MAX, 0), looked_up, "sorted in memory");
        cr_assert_eq(hash_with(1, UINT64_MAX), looked_up, "sorted in a file");
        checks = UINT64_MAX - checks_until_full;
        cr_assert_gt(checks, 2, "the store must need several runs");
        cr_assert_eq(hash_with(1, checks / 2), looked_up, "only the first runs are written");
        cr_assert_eq(hash_with(1, checks - 1), looked_up, "the disk fills up at the end");
        fixture_store_version_3(store.engine);
    }
    store_fini(&store);
}
