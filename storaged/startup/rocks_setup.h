/*
 * Connects RocksDB to the node's configuration and metrics: opens the log and the state directory,
 * applies option changes, and exports statistics. In a build without RocksDB, the functions return
 * MS_EUNAVAILABLE.
 */
#ifndef METASTORE_STORAGED_STARTUP_ROCKS_SETUP_H
#define METASTORE_STORAGED_STARTUP_ROCKS_SETUP_H

#include <stdint.h>

#include "common/base/err.h"
#include "common/config/config.h"
#include "common/status/metrics.h"
#include "storaged/engine/engine.h"
#include "storaged/engine/state_dir.h"
#include "storaged/log/salvage.h"
#include "storaged/log/store.h"

/* Counter values at the last metrics update. */
struct rocks_setup_counters {
    uint64_t cache_hits;
    uint64_t cache_misses;
    uint64_t key_hits;
    uint64_t key_misses;
    uint64_t flushes;
};

#if MS_ROCKSDB

/*
 * Opens the RocksDB log store in `directory`, read-only if the disk is read-only or full. Returns
 * the errors of rocks_log_open().
 */
int rocks_setup_open_log(const struct ms_config *config, const char *directory,
                         struct log_store **out, struct ms_err *err);

/* The log_salvage_reader for the directory of a RocksDB log store. */
int rocks_setup_read_log(const char *directory, struct log_salvage *salvage, struct ms_err *err);

/* Opens the RocksDB engine's state directory. Returns the errors of rocks_state_dir_open(). */
int rocks_setup_open_state_dir(const struct ms_config *config, const char *directory,
                               struct state_dir **out, struct ms_err *err);

/* Applies the reloadable options in `config` to `engine`, which must be a RocksDB engine. */
int rocks_setup_retune(struct engine *engine, const struct ms_config *config, struct ms_err *err);

/*
 * Exports the statistics of `engine`, which must be a RocksDB engine, as metrics. This takes a few
 * microseconds. *reported stores the counter values from one call to the next, and must be zeroed
 * before the first call.
 */
void rocks_setup_update_metrics(const struct engine *engine, struct rocks_setup_counters *reported,
                                struct ms_metrics *metrics);

#else

static inline int rocks_setup_open_log(const struct ms_config *config, const char *directory,
                                       struct log_store **out, struct ms_err *err)
{
    (void)config;
    (void)out;
    return ms_err_set(err, MS_EUNAVAILABLE, 0, "%s: this build does not include RocksDB support",
                      directory);
}

static inline int rocks_setup_read_log(const char *directory, struct log_salvage *salvage,
                                       struct ms_err *err)
{
    (void)salvage;
    return rocks_setup_open_log(NULL, directory, NULL, err);
}

static inline int rocks_setup_open_state_dir(const struct ms_config *config, const char *directory,
                                             struct state_dir **out, struct ms_err *err)
{
    (void)config;
    (void)out;
    return ms_err_set(err, MS_EUNAVAILABLE, 0, "%s: this build does not include RocksDB support",
                      directory);
}

static inline int rocks_setup_retune(struct engine *engine, const struct ms_config *config,
                                     struct ms_err *err)
{
    (void)engine;
    (void)config;
    return ms_err_set(err, MS_EUNAVAILABLE, 0, "this build does not include RocksDB support");
}

static inline void rocks_setup_update_metrics(const struct engine *engine,
                                              struct rocks_setup_counters *reported,
                                              struct ms_metrics *metrics)
{
    (void)engine;
    (void)reported;
    (void)metrics;
}

#endif

#endif
