/*
 * Implements the shared metrics page. metrics_render.c turns it into text.
 */
#include "common/status/metrics.h"

#include <assert.h>
#include <stdatomic.h>
#include <stdlib.h>

#include "common/status/metrics_layout.h"

static const struct ms_role_page_kind kind = {"metrics", UINT64_C(0x5343495254454d4d)};

int ms_metrics_page_create(int *out_fds, struct ms_metrics_page **out, struct ms_err *err)
{
    void *page = NULL;
    const int rc = ms_role_page_create(&kind, MS_EVERY_ROLE, out_fds, &page, err);

    *out = page;
    return rc;
}

int ms_metrics_page_map(enum ms_role writer, const int fds[static MS_ROLE_COUNT],
                        struct ms_metrics_page **out, struct ms_err *err)
{
    void *page = NULL;
    const int rc = ms_role_page_map(&kind, writer, fds, &page, err);

    *out = page;
    return rc;
}

void ms_metrics_page_unmap(struct ms_metrics_page *page)
{
    ms_role_page_unmap(page);
}

struct ms_metrics *ms_metrics_slot(struct ms_metrics_page *page, enum ms_role role,
                                   uint32_t instance)
{
    return (struct ms_metrics *)slot_of(page, role, instance);
}

void ms_metrics_add(struct ms_metrics *slot, enum ms_metric metric, uint64_t delta)
{
    atomic_fetch_add_explicit(&slot->values[metric], delta, memory_order_relaxed);
}

void ms_metrics_set(struct ms_metrics *slot, enum ms_metric metric, uint64_t value)
{
    atomic_store_explicit(&slot->values[metric], value, memory_order_relaxed);
}

void ms_metrics_set_members(struct ms_metrics *slot, const struct ms_member_metrics *members,
                            size_t count)
{
    struct ms_metrics_page *page = page_of(slot);

    assert(count <= MS_STATUS_MEMBERS_MAX);
    for (size_t i = 0; i < MS_STATUS_MEMBERS_MAX; i++) {
        const struct ms_member_metrics member =
            i < count ? members[i] : (struct ms_member_metrics){0};
        _Atomic uint64_t *row = page->roles[MS_ROLE_RAFTD].part.members[i];

        atomic_store_explicit(&row[MEMBER_ID], member.id, memory_order_relaxed);
        atomic_store_explicit(&row[MEMBER_LAG], member.lag_entries, memory_order_relaxed);
        atomic_store_explicit(&row[MEMBER_CONNECTED], member.is_connected, memory_order_relaxed);
    }
}

void ms_metrics_set_commit(struct ms_metrics_page *page, const char *commit)
{
    char *end;
    const uint64_t value = strtoull(commit, &end, 16);

    atomic_store_explicit(&page->roles[MS_ROLE_SUPERVISOR].part.commit, *end == '\0' ? value : 0,
                          memory_order_relaxed);
}

void ms_metrics_count_blocked_call(struct ms_metrics_page *page, enum ms_role role, uint32_t number)
{
    assert(number <= MS_SYSCALL_OTHER);
    atomic_fetch_add_explicit(&page->roles[MS_ROLE_SUPERVISOR].part.blocked_calls[role][number], 1,
                              memory_order_relaxed);
}

/* Adds delta without an atomic read-modify-write. No other thread may write the value. */
static void add_unshared(_Atomic uint64_t *value, uint64_t delta)
{
    atomic_store_explicit(value, load(value) + delta, memory_order_relaxed);
}

void ms_metrics_add_unshared(struct ms_metrics *slot, enum ms_metric metric, uint64_t delta)
{
    add_unshared(&slot->values[metric], delta);
}

/* Records a value in the first bucket whose upper bound is >= value_ns. */
static void observe(struct histogram *target, const struct bounds *bounds, uint64_t value_ns)
{
    size_t bucket = 0;

    while (bucket < bounds->count && bounds->ns[bucket] < value_ns) {
        bucket++;
    }
    add_unshared(&target->buckets[bucket], 1);
    add_unshared(&target->sum_ns, value_ns);
}

void ms_metrics_observe(struct ms_metrics *slot, enum ms_histogram histogram, uint64_t value_ns)
{
    observe(&slot->histograms[histogram], &histogram_bounds[histogram], value_ns);
}

/* ---- calls of the etcd v3 API ---- */

void ms_metrics_rpc_started(struct ms_metrics *slot, size_t method)
{
    assert(method < RPC_METHOD_COUNT);
    atomic_store_explicit(&slot->has_rpcs, 1, memory_order_relaxed);
    add_unshared(&slot->rpcs[method].started, 1);
}

void ms_metrics_rpc_handled(struct ms_metrics *slot, size_t method, unsigned code,
                            uint64_t duration_ns)
{
    assert(method < RPC_METHOD_COUNT && code < RPC_CODE_COUNT);
    add_unshared(&slot->rpcs[method].handled[code], 1);
    observe(&slot->rpcs[method].duration, &rpc_bounds, duration_ns);
}

void ms_metrics_rpc_abandon_open(struct ms_metrics *slot)
{
    enum {
        UNAVAILABLE = 14
    };

    for (size_t method = 0; load(&slot->has_rpcs) != 0 && method < RPC_METHOD_COUNT; method++) {
        struct rpc_counters *rpc = &slot->rpcs[method];
        uint64_t handled = 0;

        for (size_t code = 0; code < RPC_CODE_COUNT; code++) {
            handled += load(&rpc->handled[code]);
        }
        if (load(&rpc->started) > handled) {
            add_unshared(&rpc->handled[UNAVAILABLE], load(&rpc->started) - handled);
        }
    }
}

/* ---- peers ---- */

static void reset_peer(struct peer_counters *row, node_id peer)
{
    atomic_store(&row->id, 0);
    for (size_t i = 0; i < PEER_COLUMNS; i++) {
        atomic_store(&row->values[i], 0);
    }
    for (size_t i = 0; i <= BUCKET_COUNT_MAX; i++) {
        atomic_store(&row->round_trip.buckets[i], 0);
    }
    atomic_store(&row->round_trip.sum_ns, 0);
    atomic_store(&row->id, peer);
}

/* Returns the peer's row. A new peer gets the row that was updated least recently. */
static struct peer_counters *peer_row(const struct ms_metrics *slot, node_id peer)
{
    struct ms_metrics_page *page = page_of(slot);
    struct part *part = &page->roles[MS_ROLE_RAFTD].part;
    struct peer_counters *row = &part->peers[0];

    for (size_t i = 1; i < PEER_COUNT && load(&row->id) != peer; i++) {
        struct peer_counters *other = &part->peers[i];

        if (load(&other->id) == peer || load(&other->updated_at) < load(&row->updated_at)) {
            row = other;
        }
    }
    if (load(&row->id) != peer) {
        reset_peer(row, peer);
    }
    add_unshared(&part->peer_updates, 1);
    atomic_store_explicit(&row->updated_at, load(&part->peer_updates), memory_order_relaxed);
    return row;
}

void ms_metrics_add_peer(struct ms_metrics *slot, node_id peer,
                         const struct ms_peer_traffic *traffic)
{
    struct peer_counters *row = peer_row(slot, peer);

    add_unshared(&row->values[PEER_SENT_BYTES], traffic->sent_bytes);
    add_unshared(&row->values[PEER_RECEIVED_BYTES], traffic->received_bytes);
    add_unshared(&row->values[PEER_SEND_FAILURES], traffic->send_failures);
}

void ms_metrics_set_peer(struct ms_metrics *slot, node_id peer, const struct ms_peer_link *link)
{
    struct peer_counters *row = peer_row(slot, peer);

    atomic_store(&row->values[PEER_ROUND_TRIP_NS], link->round_trip_ns);
    atomic_store(&row->values[PEER_WINDOW_BYTES], link->window_bytes);
}

void ms_metrics_observe_peer(struct ms_metrics *slot, node_id peer, uint64_t round_trip_ns)
{
    observe(&peer_row(slot, peer)->round_trip, &peer_bounds, round_trip_ns);
}

/* ---- HTTP requests ---- */

void ms_metrics_count_request(struct ms_metrics *slot, enum ms_route route, int http_status)
{
    size_t column = 0;

    while (column < CODE_COUNT - 1 && request_codes[column] != http_status) {
        column++;
    }
    atomic_fetch_add_explicit(&slot->requests[route][column], 1, memory_order_relaxed);
}

static enum ms_histogram histogram_of(enum ms_route route)
{
    switch (route) {
    case MS_ROUTE_GET:
        return MS_HISTOGRAM_HTTP_GET;
    case MS_ROUTE_PUT:
        return MS_HISTOGRAM_HTTP_PUT;
    case MS_ROUTE_DELETE:
        return MS_HISTOGRAM_HTTP_DELETE;
    case MS_ROUTE_LIST:
        return MS_HISTOGRAM_HTTP_LIST;
    case MS_ROUTE_TXN:
        return MS_HISTOGRAM_HTTP_TXN;
    case MS_ROUTE_HEALTH:
    case MS_ROUTE_METRICS:
    case MS_ROUTE_OTHER:
    case MS_ROUTE_COUNT:
        break;
    }
    return MS_HISTOGRAM_HTTP_OTHER;
}

void ms_metrics_observe_request(struct ms_metrics *slot, enum ms_route route, int http_status,
                                uint64_t duration_ns)
{
    ms_metrics_observe(slot,
                       is_failure(http_status) ? MS_HISTOGRAM_HTTP_FAILED : histogram_of(route),
                       duration_ns);
}

/* ---- outages ---- */

static_assert(MS_METRIC_OUTAGE_SUPERSEDED - MS_METRIC_OUTAGE_NO_LEADER + 2 == MS_OUTAGE_COUNT,
              "each outage needs a gauge");

static enum ms_metric gauge_of_outage(int outage)
{
    return (enum ms_metric)(MS_METRIC_OUTAGE_NO_LEADER + outage - MS_OUTAGE_NO_LEADER);
}

void ms_metrics_set_outage(struct ms_metrics *slot, enum ms_outage outage)
{
    for (int i = MS_OUTAGE_NO_LEADER; i < MS_OUTAGE_COUNT; i++) {
        ms_metrics_set(slot, gauge_of_outage(i), i == (int)outage);
    }
}
