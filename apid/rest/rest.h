/*
 * rest: keys as paths, values as bodies, on top of the store.
 *
 * A request becomes a command or an operation (request.h), its result an answer (found.h). What
 * waits is the store's business; here a request is only remembered until then.
 */
#ifndef METASTORE_APID_REST_REST_H
#define METASTORE_APID_REST_REST_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "apid/http/http.h"
#include "apid/rest/request.h"
#include "apid/store/store.h"
#include "apid/watch/watch.h"
#include "common/config/config.h"
#include "common/ipc/metrics.h"

/* The version of etcd whose clients can talk to this node; they ask /version for it. */
#define REST_ETCD_VERSION "3.6.0"

struct rest {
    struct store *store;
    struct watch_hub *watches;
    struct ms_metrics *metrics;
    uint64_t timeout_ms; /* of a request */
    uint64_t election_timeout_ms;
    uint64_t down_limit_ms; /* a neighbour that is away for longer is not just being restarted */
    size_t body_max;
    enum ms_storage_kind storage;
    bool draining;
};

/* http_options.on_request; ctx is the struct rest. */
void rest_on_request(void *ctx, struct http_exchange exchange, const struct request_input *input);

/* ---- pages.c --------------------------------------------------------------------------------- */

/* The answer to a request that is neither about keys nor about members. */
struct response status_endpoints_response(const struct rest *rest, struct http_exchange exchange,
                           const struct api_request *request, struct ms_instant now);

#endif
