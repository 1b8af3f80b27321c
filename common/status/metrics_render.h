/*
 * Reads the metrics page. `make check` allows only the /metrics endpoint to include this file, so
 * that no decision can depend on a metric.
 */
#ifndef METASTORE_COMMON_STATUS_METRICS_RENDER_H
#define METASTORE_COMMON_STATUS_METRICS_RENDER_H

#include <stddef.h>
#include <stdint.h>

#include "common/status/metrics.h"

/* Returns the value of a metric in one process's slot. */
uint64_t ms_metrics_get(const struct ms_metrics *slot, enum ms_metric metric);

/*
 * Renders all slots into dst in the Prometheus text format (version 0.0.4). Returns the full length
 * of the text. If the length is >= dst_bytes, the output was truncated, and the caller should retry
 * with a larger buffer. `own` is the caller's slot, which supplies the sampled gauges.
 */
size_t ms_metrics_render(const struct ms_metrics *own, char *dst, size_t dst_bytes);

#endif
