/*
 * The layout of the shared metrics page. Only metrics.c, metrics_render.c and timeline.c use it.
 *
 * Memory ordering: none is needed. No process acts on a metric, and a scrape may combine values
 * from slightly different times.
 */
#ifndef METASTORE_COMMON_STATUS_METRICS_LAYOUT_H
#define METASTORE_COMMON_STATUS_METRICS_LAYOUT_H

#include <assert.h>
#include <stdatomic.h>

#include "common/sandbox/syscalls.h"
#include "common/status/metrics.h"
#include "common/status/timeline.h"

/* HTTP status codes that have their own counter. One extra counter covers all other codes. */
static const int request_codes[] = {200, 204, 304, 400, 401, 403, 404, 405, 408, 409, 410, 411, 412,
                                    413, 414, 415, 417, 429, 431, 500, 501, 503, 504, 505, 507};
#define CODE_COUNT (sizeof(request_codes) / sizeof(request_codes[0]) + 1)

/* The gRPC status codes are 0 to 16. */
#define RPC_CODE_COUNT 17

/* The methods of the etcd v3 API, in the order of enum v3_call_id. */
enum {
#define CALL(id, ...) RPC_METHOD_##id,
#include "common/v3/calls.def"
    RPC_METHOD_COUNT
};

/* Size of the table of peers, which also keeps the counters of removed members for a while. */
#define PEER_COUNT ((size_t)2 * MS_STATUS_MEMBERS_MAX)

/* The upper bounds of a histogram's buckets, ascending. One extra bucket holds larger values. */
struct bounds {
    const uint64_t *ns;
    size_t count;
};

#define BUCKET_COUNT_MAX 22

#define DOUBLING_4(ns)  (ns), (ns) << 1, (ns) << 2, (ns) << 3
#define DOUBLING_12(ns) DOUBLING_4(ns), DOUBLING_4((ns) << 4), DOUBLING_4((ns) << 8)
#define US(count)       (UINT64_C(1000) * (count))
#define MS(count)       (UINT64_C(1000000) * (count))
#define BOUNDS(array)   {(array), sizeof(array) / sizeof((array)[0])}

static const uint64_t bounds_FINE[BUCKET_COUNT_MAX] = {
    DOUBLING_12(US(10)), DOUBLING_4(US(10) << 12), DOUBLING_4(US(10) << 16), US(10) << 20,
    US(10) << 21};
/* The following bounds are the same as in etcd. */
static const uint64_t bounds_DISK[] = {DOUBLING_12(MS(1)), MS(1) << 12, MS(1) << 13};
static const uint64_t bounds_PEER[] = {DOUBLING_12(US(100)), DOUBLING_4(US(100) << 12)};
static const uint64_t bounds_RPC[] = {MS(5),   MS(10),   MS(25),   MS(50),   MS(100),  MS(250),
                                      MS(500), MS(1000), MS(2500), MS(5000), MS(10000)};

static const struct bounds peer_bounds = BOUNDS(bounds_PEER);
static const struct bounds rpc_bounds = BOUNDS(bounds_RPC);
static const struct bounds histogram_bounds[MS_HISTOGRAM_COUNT] = {
#define BOUNDS_ROW(name, role, buckets, exposition, labels, help) BOUNDS(bounds_##buckets),
    MS_HISTOGRAM_CATALOG(BOUNDS_ROW)
#undef BOUNDS_ROW
};

struct histogram {
    _Atomic uint64_t buckets[BUCKET_COUNT_MAX + 1];
    _Atomic uint64_t sum_ns;
};

struct rpc_counters {
    _Atomic uint64_t started;
    _Atomic uint64_t handled[RPC_CODE_COUNT];
    struct histogram duration;
};

enum peer_column {
    PEER_SENT_BYTES,
    PEER_RECEIVED_BYTES,
    PEER_SEND_FAILURES,
    PEER_ROUND_TRIP_NS, /* This column and the following ones are gauges. */
    PEER_WINDOW_BYTES,
    PEER_COLUMNS
};

struct peer_counters {
    _Atomic uint64_t id;         /* 0 if this row is unused */
    _Atomic uint64_t updated_at; /* value of part.peer_updates when this row was last updated */
    _Atomic uint64_t values[PEER_COLUMNS];
    struct histogram round_trip;
};

/* Slots are cache-line aligned, so that two processes never write to the same cache line. */
struct ms_metrics {
    alignas(64) _Atomic uint64_t values[MS_METRIC_COUNT];
    struct histogram histograms[MS_HISTOGRAM_COUNT];
    _Atomic uint64_t requests[MS_ROUTE_COUNT][CODE_COUNT];
    /* apid only: 1 once `rpcs` has been written, so that a scrape can skip unused slots */
    _Atomic uint64_t has_rpcs;
    struct rpc_counters rpcs[RPC_METHOD_COUNT];
};

enum member_column {
    MEMBER_ID, /* the member's id, or 0 if this row of the member table is unused */
    MEMBER_LAG,
    MEMBER_CONNECTED,
    MEMBER_COLUMNS
};

/* The counters from which the timeline's samples are computed. A histogram has one per bucket. */
enum {
    TOTAL_ELAPSED_MS,
    TOTAL_FAILED,
    TOTAL_REJECTED,
    TOTAL_APID_DOWN_US,
    TOTAL_RAFTD_DOWN_US,
    TOTAL_STORAGED_DOWN_US,
    TOTAL_WRITE_TIMES,
    TOTAL_READ_TIMES = TOTAL_WRITE_TIMES + BUCKET_COUNT_MAX + 1,
    TOTAL_FSYNC_TIMES = TOTAL_READ_TIMES + BUCKET_COUNT_MAX + 1,
    TOTAL_COUNT = TOTAL_FSYNC_TIMES + BUCKET_COUNT_MAX + 1
};

struct timeline {
    /* The counters at the last sample. */
    struct timeline_totals {
        uint64_t period;
        uint64_t counts[TOTAL_COUNT];
        uint64_t checksum;
    } totals;
    /* Row 0 is this member's. In each period, the others take the next rows as they arrive. */
    struct timeline_cell {
        struct v3_sample sample;
        uint64_t checksum;
    } cells[MS_TIMELINE_MEMBERS][MS_TIMELINE_PERIODS];
};

/* The part of the page that the processes of one role write. */
struct part {
    uint64_t magic; /* Only the supervisor's part uses it. */
    struct ms_metrics slots[MS_API_WORKERS_MAX];
    /*
     * Per-member metrics. raftd writes them without a lock, so a scrape during a membership change
     * may mix values from two members.
     */
    _Atomic uint64_t members[MS_STATUS_MEMBERS_MAX][MEMBER_COLUMNS];
    /* Counters for each peer. Only raftd's part uses them. */
    struct peer_counters peers[PEER_COUNT];
    _Atomic uint64_t peer_updates;
    /* Number of blocked system calls by role and call. Only the supervisor's part uses it. */
    _Atomic uint64_t blocked_calls[MS_ROLE_COUNT][MS_SYSCALL_OTHER + 1];
    /* The abbreviated Git hash of the build, or 0. Only the supervisor's part uses it. */
    _Atomic uint64_t commit;
    struct timeline timeline; /* Only raftd's part uses it. */
};

struct ms_metrics_page {
    union {
        struct part part;
        uint8_t bytes[MS_ROLE_PART_BYTES];
    } roles[MS_ROLE_COUNT];
};
static_assert(sizeof(struct ms_metrics_page) == MS_ROLE_PAGE_BYTES, "a part is too large");

/* Returns the slot of one process. */
static inline const struct ms_metrics *slot_of(const struct ms_metrics_page *page,
                                               enum ms_role role, uint32_t instance)
{
    assert(instance == 0 || (role == MS_ROLE_APID && instance < MS_API_WORKERS_MAX));
    return &page->roles[role].part.slots[instance];
}

/*
 * Returns the page that contains `slot`. A slot holds no pointer to the page, because another
 * process could overwrite that pointer. Instead, the page is aligned to its own size.
 */
static inline struct ms_metrics_page *page_of(const struct ms_metrics *slot)
{
    return (struct ms_metrics_page *)((uintptr_t)slot & ~(MS_ROLE_PAGE_BYTES - 1));
}

/* Reads one value of the page. */
static inline uint64_t load(const _Atomic uint64_t *value)
{
    return atomic_load_explicit(value, memory_order_relaxed);
}

/* Returns true for an HTTP status of an error, but not for a missing key or a false condition. */
static inline bool is_failure(int http_status)
{
    return http_status >= 400 && http_status != 404 && http_status != 412;
}

#endif
