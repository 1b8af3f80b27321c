/*
 * Divides the memory limit of the node's cgroup among the engine, the caches and the buffers.
 *
 * Each size is a share of that limit, up to the size that a node without a limit uses. The shares
 * leave space for each other, because the kernel kills a worker if their sum exceeds the limit.
 */
#ifndef METASTORE_COMMON_CONFIG_MEMORY_BUDGET_H
#define METASTORE_COMMON_CONFIG_MEMORY_BUDGET_H

#include <stdint.h>

#include "common/config/config.h"

struct ms_memory_budget {
    /* Total size of the memory engine's files in tmpfs, or 0 for no limit. */
    uint64_t engine_files_bytes;
    /* Upper bound on the default of --memory-limit, or 0 for none. */
    uint64_t engine_data_bytes;
    uint64_t rocks_cache_bytes;        /* --rocksdb-cache, or its default. */
    uint64_t rocks_write_buffer_bytes; /* --rocksdb-write-buffer, or its default. */
    uint64_t rocks_log_buffer_bytes;   /* Each write buffer of the RocksDB log store. */
    uint64_t rocks_batch_bytes;        /* A RocksDB batch that is written in one piece. */
    uint64_t leases;                   /* Number of leases at which new ones are rejected. */
    uint64_t recent_entries_bytes;     /* Applied entries that raftd keeps for followers. */
    uint64_t read_result_bytes;        /* The result of one read. */
    /* The remaining limits apply to each apid. */
    uint64_t requests_bytes;  /* Request bodies and, separately, pending store calls. */
    uint64_t responses_bytes; /* Unsent responses. */
    uint64_t watches_bytes;   /* Registered watches. */
    uint64_t catch_up_bytes;  /* The largest message that is built from history for a watch. */
    uint64_t connections;     /* Number of client connections. */
};

/* Returns the budget for config->cgroup_limit_bytes and the configured options. */
struct ms_memory_budget ms_memory_budget_of(const struct ms_config *config);

#endif
