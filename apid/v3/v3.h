/*
 * The etcd v3 API on top of the store, so that etcd clients work unchanged.
 *
 * messages.def and calls.def define the API, and services.h declares a handler for each method. The
 * protobuf and JSON codecs are driven entirely by the generated descriptors.
 */
#ifndef METASTORE_APID_V3_V3_H
#define METASTORE_APID_V3_V3_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "apid/http/http.h"
#include "apid/store/store.h"
#include "apid/watch/watch.h"
#include "common/config/config.h"
#include "common/ipc/metrics.h"
#include "common/ipc/status_page.h"
#include "common/queue.h"

struct rpc_frame;

/* Leader state that is reported to long-lived calls. */
enum streams_leader {
    STREAMS_HAS_LEADER,
    STREAMS_LEADERLESS,
    STREAMS_LEADERLESS_TOO_LONG, /* There has been no leader for several election timeouts. */
};

struct v3 {
    struct store *store;
    struct watch_hub *watches;
    struct ms_metrics *metrics;
    const struct ms_status_page *status_page;
    uint64_t timeout_ms; /* Request timeout. */
    uint64_t election_timeout_ms;
    size_t request_max; /* Maximum size of a request in its protobuf encoding. */
    char client_urls[MS_CLIENT_URLS_BYTES]; /* Comma-separated client URLs of this member. */
    /* ---- internal state, initially zero ---- */
    struct ms_raft_status raft; /* Last Raft status that was read, without the member list. */
    struct rpc_frame *frames;   /* Stack of calls whose requests are being processed; see rpc.h. */
    struct ms_queue streams;    /* All long-lived calls; see streams.h. */
    enum streams_leader leader; /* Leader state that was last reported to the long-lived calls. */
    struct ms_instant poll_at;  /* Time of the next check for leader changes and deadlines. */
    /* Lower bound on the deadlines of all long-lived calls, or 0 if none has one. */
    struct ms_instant earliest_deadline;
    size_t renewals;  /* Number of lease renewals in progress. */
    bool is_draining; /* Set by the owner when apid starts shutting down, which ends the streams. */
    struct ms_queue yielded; /* Streams that have more requests but yielded to other calls. */
    /* Calls that wait for a later event loop iteration to decompress a request. */
    struct ms_queue decompress_waiters;
    size_t decompressed_in_iteration;
    size_t decompressed_bytes; /* Total decompressed size of the requests in progress. */
};

/*
 * Initializes the internal state after the caller has set the configuration fields. *v3 must not be
 * moved afterwards.
 */
void v3_init(struct v3 *v3);

/* Returns true if the request uses gRPC or has a JSON gateway path. */
bool v3_matches_request(const struct request_input *input);

/*
 * Returns true if the request is a bidirectional gRPC stream. Implements http_options.wants_stream.
 */
bool v3_wants_stream(const struct request_input *input);

/* Handles a request for which v3_matches_request() returned true. */
void v3_on_request(struct v3 *v3, struct http_exchange exchange, const struct request_input *input);

/* Resumes deferred calls and checks the long-lived calls. Call it once per event loop iteration. */
void v3_pump(struct v3 *v3, struct ms_instant now);

/* Returns the milliseconds until v3_pump() has work to do, or -1 if nothing is scheduled. */
int v3_next_due_ms(const struct v3 *v3, struct ms_instant now);

#endif
