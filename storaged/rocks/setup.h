/*
 * rocks_setup: opens log and states in RocksDB as the configuration says, retunes them when it
 * changes, and shows what they tell of themselves. A build without RocksDB refuses.
 */
#ifndef METASTORE_STORAGED_ROCKS_SETUP_H
#define METASTORE_STORAGED_ROCKS_SETUP_H

#include <stdint.h>

#include "common/config/config.h"
#include "common/err.h"
#include "common/ipc/metrics.h"
#include "storaged/engine/engine.h"
#include "storaged/engine/state_dir.h"
#include "storaged/log/store.h"

/* Counters as of the last time they were shown. */
struct rocks_setup_counters {
    uint64_t cache_hits;
    uint64_t cache_misses;
    uint64_t key_hits;
    uint64_t key_misses;
    uint64_t flushes;
};

#if MS_ROCKSDB

/* The log store below directory. Errors as rocks_log_open. */
int rocks_setup_open_log(const struct ms_config *config, const char *directory,
                         struct log_store **out, struct ms_err *err);

/* The home of the engine's states below directory. Errors as rocks_home_open. */
int rocks_setup_open_state_dir(const struct ms_config *config, const char *directory,
                          struct state_dir **out, struct ms_err *err);

/* Lets the engine, which must be of RocksDB, follow those options that can change. */
int rocks_setup_retune(struct engine *engine, const struct ms_config *config, struct ms_err *err);

/*
 * Shows what the library says of the engine, which must be of RocksDB. Some microseconds. *shown is
 * what the counters have been shown of so far; all zero at first.
 */
void rocks_setup_update_metrics(const struct engine *engine, struct rocks_setup_counters *reported,
                      struct ms_metrics *metrics);

#else

static inline int rocks_setup_open_log(const struct ms_config *config, const char *directory,
                                       struct log_store **out, struct ms_err *err)
{
    (void)config;
    (void)out;
    return ms_err_set(err, MS_EUNAVAILABLE, 0, "%s: this build does not include RocksDB support", directory);
}

static inline int rocks_setup_open_state_dir(const struct ms_config *config, const char *directory,
                                        struct state_dir **out, struct ms_err *err)
{
    (void)config;
    (void)out;
    return ms_err_set(err, MS_EUNAVAILABLE, 0, "%s: this build does not include RocksDB support", directory);
}

static inline int rocks_setup_retune(struct engine *engine, const struct ms_config *config,
                                     struct ms_err *err)
{
    (void)engine;
    (void)config;
    return ms_err_set(err, MS_EUNAVAILABLE, 0, "this build does not include RocksDB support");
}

static inline void rocks_setup_update_metrics(const struct engine *engine, struct rocks_setup_counters *reported,
                                    struct ms_metrics *metrics)
{
    (void)engine;
    (void)reported;
    (void)metrics;
}

#endif

#endif
