/*
 * The REST API, in which URL paths are keys and bodies are values.
 *
 * A request is translated to a command or an operation (request.h) and passed to the store. The
 * store's result is translated to a response (read_response.h). The store handles queuing, retries
 * and deadlines, so this layer only keeps the request's state until the result arrives.
 */
#ifndef METASTORE_APID_REST_REST_H
#define METASTORE_APID_REST_REST_H

#include <stddef.h>
#include <stdint.h>

#include "apid/auth/auth.h"
#include "apid/http/http.h"
#include "apid/rest/request.h"
#include "apid/slow/activity.h"
#include "apid/slow/slow_log.h"
#include "apid/store/store.h"
#include "apid/watch/watch.h"
#include "common/config/config.h"
#include "common/status/metrics.h"

/* The text of the last response to /metrics. */
struct rest_metrics {
    char *text; /* Owned until the process exits. NULL before the first request. */
    size_t len_bytes;
    size_t capacity_bytes;
    struct ms_instant bucket; /* See ms_clock_take_token(). */
};

/* The health probes that wait for the quorum; see probes.c. The owner initializes the queues. */
struct rest_probes {
    struct store_read_request barrier;
    bool is_confirming;      /* The barrier is running. */
    struct ms_queue covered; /* The probes that arrived before it began. */
    struct ms_queue later;
};

struct rest {
    struct store *store;
    struct watch_hub *watches;
    struct auth *auth;
    struct audit *audit; /* NULL without --audit-log. */
    struct slow_log *slow_log;
    struct activity *activity;
    struct ms_metrics *metrics;
    uint64_t timeout_ms; /* Request timeout. */
    uint64_t election_timeout_ms;
    /* If raftd or storaged is down for longer than this, the health endpoints report a failure. */
    uint64_t down_limit_ms;
    size_t body_max; /* --max-request-bytes; see STORE_REQUEST_SLACK_BYTES. */
    enum ms_storage_kind storage;
    struct rest_metrics last_metrics;
    struct rest_probes probes;
    bool draining;
};

/* Handles a REST request. Matches http_options.on_request, with a struct rest as `ctx`. */
void rest_on_request(void *ctx, struct http_exchange *exchange, const struct request_input *input);

/* ---- status_endpoints.c ---- */

/*
 * Returns the response for /health, /livez or /readyz. If is_unconfirmed is true, a probe that asks
 * about the quorum fails.
 */
struct response status_endpoints_probe(const struct rest *rest, struct http_exchange *exchange,
                                       const struct api_request *request, bool is_unconfirmed);

/* Returns the response for /metrics. Send it at once. */
struct response status_endpoints_metrics(struct rest *rest, const struct http_exchange *exchange,
                                         struct ms_instant now);

/* Returns the response for /version. */
struct response status_endpoints_version(enum ms_storage_kind storage);

/* ---- tenant_metrics.c ---- */

/* Returns the response to /metrics with the metrics of the tenants added, if `user` is root. */
struct response tenant_metrics_add(struct store *store, struct http_exchange *exchange,
                                   uint32_t user, struct response metrics);

#endif
