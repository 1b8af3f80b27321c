/*
 * Divides the memory limit of the node's cgroup among the storage engine, the caches and the
 * buffers. The total must stay within that limit, or the kernel kills a worker.
 *
 * Each component gets a fraction of the limit, but never more than it would use if the cgroup had
 * no limit.
 */
#ifndef METASTORE_COMMON_CONFIG_MEMORY_BUDGET_H
#define METASTORE_COMMON_CONFIG_MEMORY_BUDGET_H

#include <stdint.h>

#include "common/config/config.h"

struct ms_memory_budget {
    uint64_t api_workers; /* --api-workers, or its default. */
    /* Limit on the total size of the memory engine's files in tmpfs, or 0 for no limit. */
    uint64_t engine_files_bytes;
    /* Upper bound on the default value of --memory-limit, or 0 for no bound. */
    uint64_t engine_data_bytes;
    uint64_t rocks_cache_bytes;        /* --rocksdb-cache, or its default. */
    uint64_t rocks_write_buffer_bytes; /* --rocksdb-write-buffer, or its default. */
    /* Size of each write buffer when the Raft log is stored in RocksDB. */
    uint64_t rocks_log_buffer_bytes;
    uint64_t rocks_batch_bytes; /* Size limit for one RocksDB write batch. */
    uint64_t leases;            /* Maximum number of leases. */
    /* Limit on the size of the applied Raft entries that raftd caches for followers. */
    uint64_t recent_entries_bytes;
    uint64_t read_result_bytes; /* Limit on the result size of one read. */
    /* The limits below apply to each apid process separately. */
    /*
     * Memory limit for request bodies. Pending store calls have a separate limit of the same size.
     */
    uint64_t requests_bytes;
    uint64_t responses_bytes; /* Memory limit for unsent responses. */
    uint64_t watches_bytes;   /* Memory limit for all watches. */
    /* Size limit for one message to a watch that is catching up from the history. */
    uint64_t catch_up_bytes;
    uint64_t connections;      /* Maximum number of client connections. */
    uint64_t password_threads; /* Number of passwords that may be hashed at once, at least 1. */
};

/*
 * Computes the memory limit of each component from config->cgroup_limit_bytes, config->cores and
 * the configured options.
 */
struct ms_memory_budget ms_memory_budget_of(const struct ms_config *config);

/*
 * Makes malloc keep enough free memory for the next large requests, which saves page faults. In a
 * small cgroup, makes it return free memory to the kernel promptly instead. After large results,
 * glibc would otherwise keep up to 64 MiB for each thread, which no budget counts.
 */
void ms_memory_budget_tune_malloc(const struct ms_config *config);

#endif
