/*
 * Configuration and state that all calls of the etcd v3 API share.
 */
#ifndef METASTORE_APID_V3_RPC_CONTEXT_H
#define METASTORE_APID_V3_RPC_CONTEXT_H

#include <stddef.h>
#include <stdint.h>

#include "apid/auth/auth.h"
#include "apid/slow/activity.h"
#include "apid/slow/slow_log.h"
#include "apid/store/store.h"
#include "apid/watch/watch.h"
#include "common/base/queue.h"
#include "common/config/config.h"
#include "common/status/metrics.h"
#include "common/status/status_page.h"

struct http_server;
struct ms_event_page;
struct rpc;
struct rpc_frame;
struct ticket_table;

/*
 * Number of slots in the table that remembers recently granted locks; see
 * apid/v3/services/ticket.h.
 */
#define V3_GRANTED_SLOTS 1024

struct v3 {
    struct http_server *http;
    struct store *store;
    struct watch_hub *watches;
    struct auth *auth;
    struct audit *audit; /* NULL without --audit-log. */
    struct slow_log *slow_log;
    struct activity *activity;
    struct ms_metrics *metrics;
    const struct ms_status_page *status_page;
    const struct ms_event_page *event_page; /* NULL without a supervisor. */
    uint64_t timeout_ms;                    /* Request timeout. */
    uint64_t election_timeout_ms;
    size_t request_max; /* --max-request-bytes; see STORE_REQUEST_SLACK_BYTES. */
    size_t txn_ops_max; /* --max-txn-ops */
    bool uses_bcrypt;   /* true with --password-hash bcrypt */
    /* Limit on the total decompressed size of the requests in progress (decompressed_bytes). */
    size_t decompressed_max;
    size_t responses_max;                   /* Limit on the total size of unsent responses. */
    char client_urls[MS_CLIENT_URLS_BYTES]; /* Comma-separated client URLs of this member. */
    uint64_t max_learners;                  /* The value of --max-learners. */
    /* ---- internal state, initially zero ---- */
    struct ms_raft_status raft;     /* Last Raft status that was read, without the member list. */
    const struct ms_config *config; /* The options that ClusterStatus reports, or NULL. */
    struct ms_status_cache status_cache;
    struct rpc_frame *frames;  /* Stack of calls whose requests are being processed; see rpc.h. */
    struct ms_queue streams;   /* All long-lived calls; see streams.h. */
    uint32_t gate_state;       /* The member's state when the long-lived calls were last checked. */
    struct ms_instant poll_at; /* Time of the next check for deadlines. */
    /*
     * Next time at which a space character is sent on proxied JSON streams, to keep the proxy from
     * closing them.
     */
    struct ms_instant keepalive_at;
    /* Lower bound on the deadlines of all long-lived calls, or 0 if none of them has a deadline. */
    struct ms_instant earliest_deadline;
    struct ms_instant costly_bucket; /* See access_admit_costly(). */
    size_t size_scans;               /* Number of DiskUsage calls in progress. */
    size_t renewals;                 /* Number of lease renewals in progress. */
    /* True once apid has started shutting down. Long-lived calls are then ended. */
    bool is_draining;
    /*
     * Streaming RPCs that still have requests to process, but were paused so that other RPCs can
     * run.
     */
    struct ms_queue yielded;
    /* Calls whose request will be decompressed in a later event loop iteration. */
    struct ms_queue decompress_waiters;
    size_t decompressed_in_iteration;
    size_t decompressed_bytes; /* Total decompressed size of the requests in progress. */
    /* Memory of the calls that wait, and the one call that is exempt; see rpc_hold_memory(). */
    size_t held_bytes;
    const struct rpc *exempt_call;
    /* The calls that send a large read result in pages; see apid/v3/services/pager.h. */
    struct {
        size_t count;
        struct ms_queue waiting; /* Calls that wait for their turn to produce a page. */
        size_t reading;          /* Number of pages that are being read. */
    } pagers;
    /*
     * Tickets of ended Lock and Campaign calls whose keys might still have to be deleted. A ticket
     * tracks the key that a call wrote to join the lock's wait queue.
     */
    struct ms_queue abandoned_tickets;
    size_t abandoned_count;
    /*
     * Time of the next attempt to delete leftover keys. These keys belong to Lock and Campaign
     * calls that have ended.
     */
    struct ms_instant withdraw_at;
    struct ticket_table *ticket_table; /* NULL until tickets_open_table() is called. */
    /*
     * For each recently granted lock, the mod revision of the lock's key at the time of the grant.
     * Indexed by a hash of the key.
     */
    uint64_t granted[V3_GRANTED_SLOTS];
    /* Each tenant's part of the fields of the same names. */
    struct {
        size_t held_bytes;
        size_t size_scans;
    } tenants[MS_TENANT_SLOTS];
};

#endif
