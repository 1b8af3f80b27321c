/*
 * Renders the shared metrics page in the Prometheus text format.
 */
#include "common/status/metrics_render.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "common/status/metrics_layout.h"

struct metric_row {
    const char *exposition;
    const char *labels;
    const char *help;
    enum ms_role role;
    enum ms_metric_type type;
};

static const struct metric_row metric_rows[] = {
#define METRIC_ROW(name, role_, type_, exposition_, labels_, help_) \
    {.exposition = (exposition_),                                   \
     .labels = (labels_),                                           \
     .help = (help_),                                               \
     .role = MS_ROLE_##role_,                                       \
     .type = MS_METRIC_##type_},
    MS_METRIC_CATALOG(METRIC_ROW)
#undef METRIC_ROW
};

static const struct metric_row histogram_rows[] = {
#define HISTOGRAM_ROW(name, role_, buckets, exposition_, labels_, help_) \
    {.exposition = (exposition_), .labels = (labels_), .help = (help_), .role = MS_ROLE_##role_},
    MS_HISTOGRAM_CATALOG(HISTOGRAM_ROW)
#undef HISTOGRAM_ROW
};

static const char *const route_names[] = {
    [MS_ROUTE_GET] = "get",   [MS_ROUTE_PUT] = "put",       [MS_ROUTE_DELETE] = "delete",
    [MS_ROUTE_LIST] = "list", [MS_ROUTE_HEALTH] = "health", [MS_ROUTE_METRICS] = "metrics",
    [MS_ROUTE_TXN] = "txn",   [MS_ROUTE_OTHER] = "other",
};

/* An snprintf()-style output buffer. len_bytes counts the full length, even after dst is full. */
struct text {
    char *dst;
    size_t dst_bytes;
    size_t len_bytes;
};

__attribute__((format(printf, 2, 3))) static void text_add(struct text *text, const char *format,
                                                           ...)
{
    size_t available = text->len_bytes < text->dst_bytes ? text->dst_bytes - text->len_bytes : 0;
    va_list args;
    int written;

    va_start(args, format);
    written =
        vsnprintf(available > 0 ? text->dst + text->len_bytes : NULL, available, format, args);
    va_end(args);
    if (written > 0) {
        text->len_bytes += (size_t)written;
    }
}

static void add_help_and_type(struct text *text, const struct metric_row *row, const char *type)
{
    text_add(text, "# HELP %s %s\n# TYPE %s %s\n", row->exposition, row->help, row->exposition,
             type);
}

static void add_seconds(struct text *text, uint64_t value_ns)
{
    text_add(text, "%" PRIu64 ".%09" PRIu64 "\n", value_ns / 1000000000, value_ns % 1000000000);
}

/*
 * Returns true if this row of the metric table is the first row with its exported name. Only that
 * row gets HELP and TYPE lines.
 */
static bool starts_name(const struct metric_row *rows, size_t index)
{
    return index == 0 || strcmp(rows[index].exposition, rows[index - 1].exposition) != 0;
}

/*
 * Returns the first metrics slot of a process role, and sets *count to the role's number of slots.
 * Each apid process has its own slot, and the output shows the sum over those slots.
 */
static const struct ms_metrics *slots_of(const struct ms_metrics_page *page, enum ms_role role,
                                         size_t *count)
{
    *count = role == MS_ROLE_APID ? MS_API_WORKERS_MAX : 1;
    return slot_of(page, role, 0);
}

uint64_t ms_metrics_get(const struct ms_metrics *slot, enum ms_metric metric)
{
    return load(&slot->values[metric]);
}

static uint64_t sum_values(const struct ms_metrics_page *page, enum ms_role role, size_t metric)
{
    size_t count;
    const struct ms_metrics *slots = slots_of(page, role, &count);
    uint64_t sum = 0;

    for (size_t i = 0; i < count; i++) {
        sum += ms_metrics_get(&slots[i], (enum ms_metric)metric);
    }
    return sum;
}

static uint64_t value_of(const struct ms_metrics *own, size_t metric)
{
    const struct metric_row *row = &metric_rows[metric];

    if (row->type == MS_METRIC_SAMPLED) {
        return ms_metrics_get(own, (enum ms_metric)metric);
    }
    return row->type == MS_METRIC_INFO ? 1 : sum_values(page_of(own), row->role, metric);
}

static void render_values(struct text *text, const struct ms_metrics *own)
{
    for (size_t i = 0; i < MS_METRIC_COUNT; i++) {
        const struct metric_row *row = &metric_rows[i];
        const char *open = row->labels[0] != '\0' ? "{" : "";
        const char *close = row->labels[0] != '\0' ? "}" : "";
        const uint64_t value = value_of(own, i);

        if (starts_name(metric_rows, i)) {
            add_help_and_type(text, row,
                              row->type == MS_METRIC_COUNTER || row->type == MS_METRIC_DURATION
                                  ? "counter"
                                  : "gauge");
        }
        text_add(text, "%s%s%s%s ", row->exposition, open, row->labels, close);
        if (row->type == MS_METRIC_DURATION) {
            add_seconds(text, value);
        } else {
            text_add(text, "%" PRIu64 "\n", value);
        }
    }
}

static void render_build_info(struct text *text, const struct ms_metrics_page *page)
{
    static const struct metric_row row = {
        .exposition = "metastore_build_info",
        .help = "Always 1. The labels are the release and the Git commit of this node."};
    const uint64_t hash = load(&page->roles[MS_ROLE_SUPERVISOR].part.commit);
    char commit[17] = "unknown";

    if (hash != 0) {
        (void)snprintf(commit, sizeof(commit), "%012" PRIx64, hash);
    }
    add_help_and_type(text, &row, "gauge");
    text_add(text, "%s{version=\"%s\",commit=\"%s\"} 1\n", row.exposition, MS_VERSION, commit);
}

static void render_members(struct text *text, const struct ms_metrics_page *page,
                           enum member_column column)
{
    static const struct metric_row rows[MEMBER_COLUMNS] = {
        [MEMBER_LAG] =
            {.exposition = "metastore_member_lag_entries",
             .help = "Number of committed entries that a member has not yet replicated. Reported "
                     "only by the leader."},
        [MEMBER_CONNECTED] =
            {.exposition = "metastore_member_connected",
             .help = "1 if the leader is connected to a member, 0 otherwise. Reported only by the "
                     "leader."},
    };

    add_help_and_type(text, &rows[column], "gauge");
    for (size_t i = 0; i < MS_STATUS_MEMBERS_MAX; i++) {
        const _Atomic uint64_t *member = page->roles[MS_ROLE_RAFTD].part.members[i];
        const node_id id = atomic_load_explicit(&member[MEMBER_ID], memory_order_relaxed);

        if (id != 0) {
            text_add(text, "%s{member=\"%" PRIu64 "\"} %" PRIu64 "\n", rows[column].exposition, id,
                     atomic_load_explicit(&member[column], memory_order_relaxed));
        }
    }
}

static void render_requests(struct text *text, const struct ms_metrics_page *page)
{
    size_t count;
    const struct ms_metrics *slots = slots_of(page, MS_ROLE_APID, &count);

    text_add(text, "# HELP metastore_http_requests_total Total number of client requests "
                   "completed, by route and HTTP status code.\n"
                   "# TYPE "
                   "metastore_http_requests_total counter\n");
    for (size_t route = 0; route < MS_ROUTE_COUNT; route++) {
        for (size_t column = 0; column < CODE_COUNT; column++) {
            char code[16] = "other";
            uint64_t sum = 0;

            for (size_t i = 0; i < count; i++) {
                sum +=
                    atomic_load_explicit(&slots[i].requests[route][column], memory_order_relaxed);
            }
            if (sum == 0) {
                /* omit each combination of route and status code that has never occurred */
                continue;
            }
            if (column < CODE_COUNT - 1) {
                (void)snprintf(code, sizeof(code), "%d", request_codes[column]);
            }
            text_add(text, "metastore_http_requests_total{route=\"%s\",code=\"%s\"} %" PRIu64 "\n",
                     route_names[route], code, sum);
        }
    }
}

static void render_blocked_calls(struct text *text, const struct ms_metrics_page *page)
{
    static const struct metric_row row = {
        .exposition = "metastore_blocked_system_calls_total",
        .help = "Total number of system calls that the sandbox has blocked, by worker and call."};
    const struct part *part = &page->roles[MS_ROLE_SUPERVISOR].part;

    add_help_and_type(text, &row, "counter");
    for (int role = 0; role < MS_ROLE_COUNT; role++) {
        for (uint32_t number = 0; number <= MS_SYSCALL_OTHER; number++) {
            const uint64_t count =
                atomic_load_explicit(&part->blocked_calls[role][number], memory_order_relaxed);
            char name[MS_SYSCALL_NAME_BYTES];

            if (count > 0) {
                ms_syscalls_name(number, name);
                text_add(text, "%s{worker=\"%s\",call=\"%s\"} %" PRIu64 "\n", row.exposition,
                         ms_role_name(role), name, count);
            }
        }
    }
}

/* The sum of one histogram over several processes. */
struct histogram_sum {
    uint64_t buckets[BUCKET_COUNT_MAX + 1];
    uint64_t sum_ns;
};

static void add_to_sum(struct histogram_sum *sum, const struct histogram *histogram)
{
    for (size_t i = 0; i <= BUCKET_COUNT_MAX; i++) {
        sum->buckets[i] += load(&histogram->buckets[i]);
    }
    sum->sum_ns += load(&histogram->sum_ns);
}

static void add_histogram(struct text *text, const struct metric_row *row,
                          const struct bounds *bounds, const struct histogram_sum *sum)
{
    const char *comma = row->labels[0] != '\0' ? "," : "";
    const char *open = row->labels[0] != '\0' ? "{" : "";
    const char *close = row->labels[0] != '\0' ? "}" : "";
    uint64_t cumulative = 0;

    for (size_t bucket = 0; bucket <= bounds->count; bucket++) {
        char bound[32] = "+Inf";

        cumulative += sum->buckets[bucket];
        if (bucket < bounds->count) {
            (void)snprintf(bound, sizeof(bound), "%.9g", (double)bounds->ns[bucket] / 1e9);
        }
        text_add(text, "%s_bucket{%s%sle=\"%s\"} %" PRIu64 "\n", row->exposition, row->labels,
                 comma, bound, cumulative);
    }
    text_add(text, "%s_sum%s%s%s ", row->exposition, open, row->labels, close);
    add_seconds(text, sum->sum_ns);
    /* Derive _count from the buckets, so that it always equals the +Inf bucket. */
    text_add(text, "%s_count%s%s%s %" PRIu64 "\n", row->exposition, open, row->labels, close,
             cumulative);
}

static void render_histogram(struct text *text, const struct ms_metrics_page *page, size_t index)
{
    size_t count;
    const struct ms_metrics *slots = slots_of(page, histogram_rows[index].role, &count);
    struct histogram_sum sum = {.sum_ns = 0};

    for (size_t i = 0; i < count; i++) {
        add_to_sum(&sum, &slots[i].histograms[index]);
    }
    add_histogram(text, &histogram_rows[index], &histogram_bounds[index], &sum);
}

/* ---- peers; as in etcd, their ids are hexadecimal ---- */

static void render_peer_column(struct text *text, const struct ms_metrics_page *page,
                               enum peer_column column)
{
    static const struct metric_row rows[PEER_COLUMNS] = {
        [PEER_SENT_BYTES] = {.exposition = "etcd_network_peer_sent_bytes_total",
                             .labels = "To",
                             .help = "Total bytes sent to a peer, including snapshots."},
        [PEER_RECEIVED_BYTES] = {.exposition = "etcd_network_peer_received_bytes_total",
                                 .labels = "From",
                                 .help = "Total bytes received from a peer, including snapshots."},
        [PEER_SEND_FAILURES] =
            {.exposition = "etcd_network_peer_sent_failures_total",
             .labels = "To",
             .help = "Total number of Raft messages that could not be sent to a peer."},
        [PEER_ROUND_TRIP_NS] =
            {.exposition = "metastore_peer_round_trip_seconds",
             .labels = "To",
             .help = "Smoothed round-trip time to a peer, or 0 if it is not connected."},
        [PEER_WINDOW_BYTES] =
            {.exposition = "metastore_peer_window_bytes",
             .labels = "To",
             .help = "Current limit on the bytes of log entries that are in transit to a peer."},
    };

    add_help_and_type(text, &rows[column], column < PEER_ROUND_TRIP_NS ? "counter" : "gauge");
    for (size_t i = 0; i < PEER_COUNT; i++) {
        const struct peer_counters *peer = &page->roles[MS_ROLE_RAFTD].part.peers[i];
        const node_id id = load(&peer->id);

        if (id == 0) {
            continue;
        }
        text_add(text, "%s{%s=\"%" PRIx64 "\"} ", rows[column].exposition, rows[column].labels, id);
        if (column == PEER_ROUND_TRIP_NS) {
            add_seconds(text, load(&peer->values[column]));
        } else {
            text_add(text, "%" PRIu64 "\n", load(&peer->values[column]));
        }
    }
}

static void render_peers(struct text *text, const struct ms_metrics_page *page)
{
    char labels[32];
    const struct metric_row row = {.exposition = "etcd_network_peer_round_trip_time_seconds",
                                   .labels = labels,
                                   .help =
                                       "Time that a peer takes to respond to a ping, in seconds."};

    for (enum peer_column column = 0; column < PEER_COLUMNS; column++) {
        render_peer_column(text, page, column);
    }
    add_help_and_type(text, &row, "histogram");
    for (size_t i = 0; i < PEER_COUNT; i++) {
        const struct peer_counters *peer = &page->roles[MS_ROLE_RAFTD].part.peers[i];
        const node_id id = load(&peer->id);
        struct histogram_sum sum = {.sum_ns = 0};

        if (id != 0) {
            (void)snprintf(labels, sizeof(labels), "To=\"%" PRIx64 "\"", id);
            add_to_sum(&sum, &peer->round_trip);
            add_histogram(text, &row, &peer_bounds, &sum);
        }
    }
}

/* ---- calls of the etcd v3 API ---- */

#define RPC_TYPE_NOTHING "unary"
#define RPC_TYPE_SERVER  "server_stream"
#define RPC_TYPE_BOTH    "bidi_stream"

static const char *const rpc_labels[RPC_METHOD_COUNT] = {
#define CALL(id, service, method, request, response, streams, ...) \
    "grpc_method=\"" method "\",grpc_service=\"" service "\",grpc_type=\"" RPC_TYPE_##streams "\"",
#include "common/v3/calls.def"
};

static const char *const rpc_codes[RPC_CODE_COUNT] = {
    "OK",       "Canceled",       "Unknown",          "InvalidArgument",   "DeadlineExceeded",
    "NotFound", "AlreadyExists",  "PermissionDenied", "ResourceExhausted", "FailedPrecondition",
    "Aborted",  "OutOfRange",     "Unimplemented",    "Internal",          "Unavailable",
    "DataLoss", "Unauthenticated"};

/* The counters of one method, summed over all apid processes. */
struct rpc_sum {
    uint64_t started;
    uint64_t handled[RPC_CODE_COUNT];
    struct histogram_sum duration;
};

static void sum_rpc(const struct ms_metrics_page *page, size_t method, struct rpc_sum *sum)
{
    *sum = (struct rpc_sum){.started = 0};
    for (uint32_t i = 0; i < MS_API_WORKERS_MAX; i++) {
        const struct ms_metrics *slot = slot_of(page, MS_ROLE_APID, i);

        if (load(&slot->has_rpcs) == 0) {
            continue;
        }
        for (size_t code = 0; code < RPC_CODE_COUNT; code++) {
            sum->handled[code] += load(&slot->rpcs[method].handled[code]);
        }
        sum->started += load(&slot->rpcs[method].started);
        add_to_sum(&sum->duration, &slot->rpcs[method].duration);
    }
}

/*
 * Renders the metrics of the etcd v3 methods. Once a method has been called, it gets a series for
 * every status code, even if the count is 0. Prometheus's rate() needs that 0 to detect the first
 * failure as an increase. Until then, the method gets only the series for OK, to keep the output
 * short.
 */
static void render_rpcs(struct text *text, const struct ms_metrics_page *page)
{
    static const struct metric_row started = {
        .exposition = "grpc_server_started_total",
        .help = "Total number of calls of the etcd v3 API that have started, over gRPC or JSON."};
    static const struct metric_row handled = {
        .exposition = "grpc_server_handled_total",
        .help = "Total number of calls of the etcd v3 API that have ended, successfully or not."};
    struct metric_row duration = {.exposition = "grpc_server_handling_seconds",
                                  .help = "Duration of calls of the etcd v3 API, in seconds."};
    struct rpc_sum sums[RPC_METHOD_COUNT];

    add_help_and_type(text, &started, "counter");
    for (size_t i = 0; i < RPC_METHOD_COUNT; i++) {
        sum_rpc(page, i, &sums[i]);
        text_add(text, "%s{%s} %" PRIu64 "\n", started.exposition, rpc_labels[i], sums[i].started);
    }
    add_help_and_type(text, &handled, "counter");
    for (size_t i = 0; i < RPC_METHOD_COUNT; i++) {
        for (size_t code = 0; code < (sums[i].started > 0 ? RPC_CODE_COUNT : 1); code++) {
            text_add(text, "%s{grpc_code=\"%s\",%s} %" PRIu64 "\n", handled.exposition,
                     rpc_codes[code], rpc_labels[i], sums[i].handled[code]);
        }
    }
    add_help_and_type(text, &duration, "histogram");
    for (size_t i = 0; i < RPC_METHOD_COUNT; i++) {
        if (sums[i].started > 0) {
            duration.labels = rpc_labels[i];
            add_histogram(text, &duration, &rpc_bounds, &sums[i].duration);
        }
    }
}

size_t ms_metrics_render(const struct ms_metrics *own, char *dst, size_t dst_bytes)
{
    const struct ms_metrics_page *page = page_of(own);
    struct text text = {.dst = dst, .dst_bytes = dst_bytes};

    render_build_info(&text, page);
    render_values(&text, own);
    render_members(&text, page, MEMBER_LAG);
    render_members(&text, page, MEMBER_CONNECTED);
    render_requests(&text, page);
    render_blocked_calls(&text, page);
    render_peers(&text, page);
    render_rpcs(&text, page);
    for (size_t i = 0; i < MS_HISTOGRAM_COUNT; i++) {
        if (starts_name(histogram_rows, i)) {
            add_help_and_type(&text, &histogram_rows[i], "histogram");
        }
        render_histogram(&text, page, i);
    }
    return text.len_bytes;
}
