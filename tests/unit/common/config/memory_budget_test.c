/*
 * Tests how a cgroup's memory limit is divided among the parts of a node.
 */
#include "common/config/memory_budget.h"

#include <criterion/criterion.h>

#define MIB (UINT64_C(1) << 20)

static struct ms_config config = {.api_workers = 1, .max_request_bytes = 3 * MIB / 2};

Test(memory_budget, a_node_without_a_limit_gets_the_full_sizes)
{
    const struct ms_memory_budget budget = ms_memory_budget_of(&config);

    cr_assert_eq(budget.engine_files_bytes, 0);
    cr_assert_eq(budget.rocks_cache_bytes, 128 * MIB);
    cr_assert_eq(budget.rocks_write_buffer_bytes, 16 * MIB);
    cr_assert_eq(budget.requests_bytes, 256 * MIB);
    cr_assert_eq(budget.responses_bytes, 256 * MIB);
    cr_assert_eq(budget.read_result_bytes, 256 * MIB);
}

Test(memory_budget, the_shares_fit_in_the_limit)
{
    for (uint64_t limit = 128 * MIB; limit < 1000000 * MIB; limit += limit / 2) {
        struct ms_memory_budget budget;

        config.cgroup_limit_bytes = limit;
        budget = ms_memory_budget_of(&config);
        cr_assert_lt(budget.engine_files_bytes + budget.recent_entries_bytes +
                         2 * budget.requests_bytes + budget.responses_bytes,
                     limit - 32 * MIB);
        cr_assert_lt(budget.catch_up_bytes, limit / 16);
        cr_assert_lt(2 * budget.engine_data_bytes, budget.engine_files_bytes);
        cr_assert_lt(budget.rocks_cache_bytes + 16 * budget.rocks_write_buffer_bytes, limit / 2);
    }
}

Test(memory_budget, options_override_the_shares)
{
    config.cgroup_limit_bytes = 192 * MIB;
    config.rocks_cache_bytes = 100 * MIB;
    cr_assert_eq(ms_memory_budget_of(&config).rocks_cache_bytes, 100 * MIB);
}

Test(memory_budget, the_default_number_of_api_workers_follows_cores_and_memory)
{
    static const struct {
        uint64_t option, cores, limit_mib, expected;
    } cases[] = {{0, 0, 0, 1},    {0, 7, 0, 1},     {0, 8, 0, 2},     {0, 32, 0, 8}, {0, 256, 0, 8},
                 {0, 32, 256, 1}, {0, 32, 6144, 3}, {16, 1, 256, 16}, {1, 32, 0, 1}};

    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        config.api_workers = cases[i].option;
        config.cores = cases[i].cores;
        config.cgroup_limit_bytes = cases[i].limit_mib * MIB;
        cr_assert_eq(ms_memory_budget_of(&config).api_workers, cases[i].expected, "case %zu", i);
    }
}
