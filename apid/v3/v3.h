/*
 * v3: etcd's v3 API on top of the store, so that clients of etcd work unchanged.
 *
 * messages.def and calls.def say what can be asked; a handler for each call is named in
 * services.h. The encodings (proto, json) know the descriptions only.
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

/* What streams are told of the leader. */
enum streams_leader {
    STREAMS_HAS_LEADER,
    STREAMS_LEADERLESS,
    STREAMS_LEADERLESS_TOO_LONG, /* there has not been one for long */
};

struct v3 {
    struct store *store;
    struct watch_hub *watches;
    struct ms_metrics *metrics;
    const struct ms_status_page *status_page;
    uint64_t timeout_ms; /* of a request */
    uint64_t election_timeout_ms;
    size_t request_max;                     /* bytes of a request, as it would be in protobuf */
    char client_urls[MS_CLIENT_URLS_BYTES]; /* where clients find this member */
    /* ---- the state, zero at first ---- */
    struct ms_raft_status raft; /* as last seen, without members */
    struct rpc_frame *frames;      /* calls whose requests are being taken now; see rpc.h */
    struct ms_queue streams;    /* calls that stream, from beginning to end; see streams.h */
    enum streams_leader leader; /* what they know */
    struct ms_instant poll_at;  /* when there may be news for them */
    struct ms_instant earliest_deadline; /* none of theirs is earlier; 0: they have none */
    size_t renewals;            /* of leases, under way */
    bool is_draining;           /* the process is about to stop, and streams end: to be set then */
    struct ms_queue yielded;    /* streams that have more requests, and let others go first */
    struct ms_queue decompress_waiters;     /* calls whose request is to be unpacked in the next turn */
    size_t decompressed_in_iteration;
    size_t decompressed_bytes; /* of requests that are not answered yet */
};

/* To be called when the fields above the line are set. *v3 stays where it is from then on. */
void v3_init(struct v3 *v3);

/* Whether the request is for this API: gRPC, or by its path. */
bool v3_matches_request(const struct request_input *input);

/* As http_options.wants_stream. */
bool v3_wants_stream(const struct request_input *input);

/* Takes the request; as http_options.on_request. */
void v3_on_request(struct v3 *v3, struct http_exchange exchange, const struct request_input *input);

/* Once per turn of the loop: goes on with what had to wait for another one, or for news. */
void v3_pump(struct v3 *v3, struct ms_instant now);

/* Milliseconds until v3_pump has something to do; -1: nothing waits. */
int v3_next_due_ms(const struct v3 *v3, struct ms_instant now);

#endif
