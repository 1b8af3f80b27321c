/*
 * Tests the memory engine of a store node under the memory limit of a cgroup.
 */
#include "common/config/memory_budget.h"
#include "storaged/engine/memory/engine.h"
#include "storaged/engine/memory/space.h"
#include "tests/unit/storaged/node/fixture.h"

#define MIB (UINT64_C(1) << 20)

static struct node_fixture f;

/* Stores 20 keys, crashes the node, and restarts it with the given cgroup memory limit. */
static void restart_in_cgroup(uint64_t limit_bytes)
{
    struct ms_log_state log;
    struct ms_apply_state apply;
    struct ms_store_opened opened;

    fixture_init(&f);
    fixture_connect_raftd(&f, &log, &apply);
    fixture_connect_apid(&f, &opened);
    for (uint64_t i = 1; i <= 20; i++) {
        fixture_do_put(&f, i);
    }
    f.config.memory_limit_bytes = 0;
    f.config.cgroup_limit_bytes = limit_bytes;
    fixture_restart(&f, MS_END_CRASHED);
    fixture_connect_raftd(&f, &log, &apply);
    fixture_connect_apid(&f, &opened);
    cr_assert_eq(log.last_index, 20);
}

static bool is_in_data_dir(void)
{
    char path[MS_CONFIG_PATH_BYTES + 16];

    (void)snprintf(path, sizeof(path), "%s/memory", f.config.node_dir);
    return access(path, F_OK) == 0;
}

Test(node_cgroup, the_default_limit_follows_the_cgroup)
{
    restart_in_cgroup(192 * MIB);
    fixture_tick(&f);
    cr_assert_eq(fixture_metric(&f, MS_METRIC_STORE_LIMIT_BYTES),
                 ms_memory_budget_of(&f.config).engine_data_bytes);
    cr_assert_not(is_in_data_dir());
    fixture_fini(&f);
}

Test(node_cgroup, a_state_that_does_not_fit_moves_to_the_data_directory)
{
    restart_in_cgroup(24 * MIB);
    cr_assert(is_in_data_dir());
    fixture_fini(&f);
}

Test(node_cgroup, the_file_does_not_grow_beyond_the_quota)
{
    struct memory_quota quota = {.max_bytes = 12 * MIB};
    const struct engine_batch_size size = {.operations = 1, .bytes = 16 * MIB};
    struct engine *engine;
    char dir[FIXTURE_PATH_BYTES];

    fixture_make_dir(dir);
    cr_assert_eq(memory_engine_create(dir, 8 * MIB, &engine, NULL), MS_OK);
    memory_engine_set_quota(engine, &quota);
    cr_assert_gt(quota.used_bytes, 0);
    cr_assert_eq(engine_begin(engine, &size, NULL), MS_ENOSPC);
    cr_assert_leq(quota.used_bytes, quota.max_bytes);
    engine_close(engine);
    cr_assert_eq(quota.used_bytes, 0);
    fixture_remove_dir(dir);
}
