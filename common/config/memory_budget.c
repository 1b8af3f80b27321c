#include "common/config/memory_budget.h"

#include <malloc.h>
#include <stdlib.h>
#include <sys/param.h>

#include "common/auth/password.h"
#include "common/kv/result_code.h"

#define MIB (UINT64_C(1) << 20)

/*
 * Fixed memory for the processes and their IPC rings: BASE_BYTES for the node, plus APID_BYTES for
 * each apid.
 */
#define BASE_BYTES (36 * MIB)
#define APID_BYTES (12 * MIB)

/*
 * Space that the memory engine's file needs in addition to its data; see
 * storaged/engine/memory/space.h.
 */
#define ENGINE_RESERVE_BYTES (16 * MIB)

/*
 * The memory budgets for requests and responses are each large enough for this many maximum-size
 * requests, however low the memory limit is.
 */
#define LARGEST_REQUESTS_MIN 8

/* Typical memory usage of a client connection, including its socket buffers in the kernel. */
#define CONNECTION_BYTES (UINT64_C(64) << 10)

/* Memory that storaged needs for a lease and its timer, including the tables that index them. */
#define LEASE_BYTES 256

/*
 * By default, a node has one apid for this many cores and this much memory. raftd, storaged and the
 * kernel's network stack need the other cores, and limit the throughput beyond DEFAULT_APIDS_MAX.
 */
#define CORES_PER_APID    4
#define BYTES_PER_APID    (2048 * MIB)
#define DEFAULT_APIDS_MAX 8

/* A larger cgroup can afford the free memory that malloc keeps, which saves page faults. */
#define SMALL_CGROUP_BYTES (512 * MIB)
#define MAPPED_BLOCK_BYTES (512 << 10)
#define KEPT_FREE_BYTES    (4 << 20)

static uint64_t api_workers(const struct ms_config *config)
{
    uint64_t count = MIN(config->cores / CORES_PER_APID, DEFAULT_APIDS_MAX);

    if (config->cgroup_limit_bytes != 0) {
        count = MIN(count, config->cgroup_limit_bytes / BYTES_PER_APID);
    }
    return config->api_workers != 0 ? config->api_workers : MAX(count, 1);
}

/*
 * Returns the memory that remains for the storage engine, caches and buffers after the fixed
 * overhead of the processes. Returns UINT64_MAX if the cgroup has no limit.
 */
static uint64_t divisible_bytes(const struct ms_config *config)
{
    const uint64_t limit_bytes = config->cgroup_limit_bytes;
    const uint64_t fixed_bytes = BASE_BYTES + api_workers(config) * APID_BYTES;

    if (limit_bytes == 0) {
        return UINT64_MAX;
    }
    return MAX(limit_bytes - MIN(fixed_bytes, limit_bytes), limit_bytes / 4);
}

struct ms_memory_budget ms_memory_budget_of(const struct ms_config *config)
{
    const uint64_t all = divisible_bytes(config);
    const uint64_t per_apid = all / api_workers(config);
    const uint64_t requests_min = LARGEST_REQUESTS_MIN * config->max_request_bytes;
    struct ms_memory_budget budget = {
        .api_workers = api_workers(config),
        .rocks_cache_bytes = config->rocks_cache_bytes,
        .rocks_write_buffer_bytes = config->rocks_write_buffer_bytes,
        .rocks_log_buffer_bytes = MIN(MAX(all / 64, MIB), 32 * MIB),
        .rocks_batch_bytes = all / 32,
        .leases = all / 8 / LEASE_BYTES,
        .recent_entries_bytes = MIN(all / 32, 16 * MIB),
        .read_result_bytes = MIN(MAX(per_apid / 8, requests_min), MS_READ_BODY_MAX),
        .requests_bytes = MAX(MIN(per_apid / 16, 256 * MIB), requests_min),
        .responses_bytes = MAX(MIN(per_apid / 8, 256 * MIB), requests_min),
        .watches_bytes = MIN(per_apid / 16, 2048 * MIB),
        .catch_up_bytes = MIN(MAX(per_apid / 16, 2 * MIB), 64 * MIB),
        .password_threads = MAX(per_apid / 16 / MS_PASSWORD_MEMORY_BYTES, 1),
        .connections = MIN(per_apid / CONNECTION_BYTES, 65536),
    };

    if (budget.rocks_cache_bytes == 0) {
        budget.rocks_cache_bytes = MIN(MAX(all / 8, MIB), 128 * MIB);
    }
    if (budget.rocks_write_buffer_bytes == 0) {
        budget.rocks_write_buffer_bytes = MIN(MAX(all / 64, MIB), 16 * MIB);
    }
    if (config->cgroup_limit_bytes != 0) {
        /*
         * file_bytes is the most that the memory engine's files use in normal operation. Their
         * budget is twice as large, to leave space for installing a snapshot or for old pages that
         * readers still use.
         */
        const uint64_t file_bytes = all / 3;

        budget.engine_files_bytes = 2 * file_bytes;
        budget.engine_data_bytes = file_bytes - MIN(file_bytes / 5, ENGINE_RESERVE_BYTES);
    }
    return budget;
}

void ms_memory_budget_tune_malloc(const struct ms_config *config)
{
    if (config->cgroup_limit_bytes != 0 && config->cgroup_limit_bytes <= SMALL_CGROUP_BYTES) {
        (void)mallopt(M_MMAP_THRESHOLD, MAPPED_BLOCK_BYTES);
        (void)mallopt(M_TRIM_THRESHOLD, KEPT_FREE_BYTES);
    } else {
        /*
         * Once a mapped block is freed, glibc takes blocks of that size from the heap, and keeps
         * twice as much free. Unlike mallopt(), this leaves it free to adapt to larger blocks.
         */
        void *volatile block = malloc(KEPT_FREE_BYTES);

        free(block);
    }
}
