/*
 * Publishes the state of the store, the Raft log and their file systems, on the status page and in
 * the metrics.
 */
#ifndef METASTORE_STORAGED_NODE_PUBLISHER_H
#define METASTORE_STORAGED_NODE_PUBLISHER_H

#include "common/config/config.h"
#include "storaged/raft_link/applier.h"
#include "storaged/startup/rocks_setup.h"

/* All pointers are borrowed. */
struct publisher_options {
    const struct ms_config *config;
    const struct applier *applier;
    const struct api_links *api;
    struct log_store *store; /* used only for reading */
    struct ms_storaged_status *status;
    struct ms_metrics *metrics; /* may be NULL */
};

/* Set `options` and zero the other fields to initialize it. */
struct publisher {
    struct publisher_options options;
    struct rocks_setup_counters rocks_published;
    uint64_t ticks;
};

/* Publishes the status of the state machine and the engine. Call it after entries were applied. */
void publisher_publish_store(const struct publisher *publisher);

/* Publishes the first, last and snapshot index of the Raft log. */
void publisher_publish_log(const struct publisher *publisher);

/* Publishes the gauges that are costly to read: disk space and RocksDB. Call it on every tick. */
void publisher_publish_periodic(struct publisher *publisher);

#endif
