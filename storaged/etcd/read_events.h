/*
 * The callbacks through which the reader of etcd's files reports warnings and progress.
 */
#ifndef METASTORE_STORAGED_ETCD_READ_EVENTS_H
#define METASTORE_STORAGED_ETCD_READ_EVENTS_H

#include <stdint.h>

struct etcd_read_events {
    /* Reports something in etcd's data that is not converted or could not be verified. */
    void (*warning)(void *ctx, const char *text);
    /* Reports progress. It is called very often, and so must be cheap. */
    void (*progress)(void *ctx, const char *phase, uint64_t done_bytes, uint64_t total_bytes);
    void *ctx;
};

/* Formats a warning and reports it. */
void etcd_warn(const struct etcd_read_events *events, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

#endif
