/*
 * The log of slow requests (--slow-request-threshold), which all front ends share.
 */
#ifndef METASTORE_APID_SLOW_SLOW_LOG_H
#define METASTORE_APID_SLOW_SLOW_LOG_H

#include "apid/auth/auth.h"
#include "apid/slow/activity.h"
#include "apid/slow/tally.h"
#include "apid/store/trace.h"

/* One apid logs up to SLOW_LOG_BURST lines at once, and then one line per SLOW_LOG_INTERVAL_MS. */
#define SLOW_LOG_BURST       20
#define SLOW_LOG_INTERVAL_MS 1000
/* Number of bytes of a key or a user name that are logged. */
#define SLOW_LOG_TEXT_BYTES_MAX 128

struct slow_log {
    uint64_t threshold_ns; /* UINT64_MAX if slow requests are not reported */
    struct ms_metrics *metrics;
    const struct auth *auth;
    const struct ms_status_page *status_page;
    struct ms_apid_status *own_status;
    struct tally tally;
    struct tally replays;                  /* only finds the source of the replays */
    struct ms_instant samples_refilled_at; /* the rate limit of tally_attribute() */
    /* time at which the rate limit will again allow SLOW_LOG_BURST lines at once */
    struct ms_instant refilled_at;
    /* number of slow requests that were not logged since the last log line */
    uint64_t suppressed;
};

/* A request that has ended. All pointers are borrowed. */
struct slow_request {
    const char *api; /* "rest", "grpc" or "json" */
    const char *operation;
    enum ms_route route;
    struct ms_key_range keys; /* empty if the request names no key */
    const struct http_exchange *exchange;
    uint32_t user;
    int status; /* the HTTP status that corresponds to the response, or 0 if the client gave up */
    struct ms_instant started;
    uint64_t duration_ns;
    const struct store_trace *trace; /* NULL if the request never waited */
};

/* Sets the threshold. With 0, no request counts as slow. */
void slow_log_set_threshold(struct slow_log *log, uint64_t threshold_ms);

/* Returns true if a request that took duration_ns must be passed to slow_log_report(). */
static inline bool slow_log_is_slow(const struct slow_log *log, uint64_t duration_ns)
{
    return duration_ns >= log->threshold_ns;
}

/* Counts a slow request, and logs it unless the rate limit has been reached. */
void slow_log_report(struct slow_log *log, const struct slow_request *request);

/* Counts replayed history for `watch`, so that replays can be named as the cause of slowness. */
void slow_log_count_replay(struct slow_log *log, const struct activity_item *watch,
                           uint64_t mebibytes);

#endif
