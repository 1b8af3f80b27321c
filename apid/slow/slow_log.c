#include "apid/slow/slow_log.h"

#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/ascii.h"
#include "common/base/log.h"

#define ESCAPED_BYTES    (3 * SLOW_LOG_TEXT_BYTES_MAX + sizeof("..."))
#define OTHER_FIELDS_MAX 12

/* In an overload, every request is slow. Only a sample of them is traced to its client. */
#define SAMPLE_BURST       500
#define SAMPLE_INTERVAL_MS 2

static const struct {
    const char *name;
    const char *field;
} stages[] = {
#define ROW(id, name) {name, name "_ms"},
    STORE_STAGES(ROW)
#undef ROW
};

void slow_log_set_threshold(struct slow_log *log, uint64_t threshold_ms)
{
    log->threshold_ns = threshold_ms == 0 ? UINT64_MAX : threshold_ms * MS_CLOCK_NS_PER_MS;
}

/* Truncates the bytes, and percent-encodes those that are not printable ASCII. Returns dst. */
static const char *escape(const uint8_t *data, size_t len_bytes, char dst[static ESCAPED_BYTES])
{
    size_t used = 0;

    for (size_t i = 0; i < MIN(len_bytes, SLOW_LOG_TEXT_BYTES_MAX); i++) {
        if (ms_ascii_is_printable(data[i]) && data[i] != '%') {
            dst[used++] = (char)data[i];
        } else {
            used += (size_t)snprintf(dst + used, ESCAPED_BYTES - used, "%%%02X", data[i]);
        }
    }
    (void)snprintf(dst + used, ESCAPED_BYTES - used, "%s",
                   len_bytes > SLOW_LOG_TEXT_BYTES_MAX ? "..." : "");
    return dst;
}

static const char *outcome_of(const struct slow_request *request, const struct store_trace *trace)
{
    if (request->status == 0) {
        return "canceled";
    }
    if (trace->has_timed_out) {
        return "timeout";
    }
    return request->status < 400 ? "ok" : "error";
}

/* Returns true for a stage that is logged even if the request spent no time in it. */
static bool is_usual(enum store_stage stage, const struct store_trace *trace)
{
    const uint64_t *ns = trace->ns;
    const bool is_write = ns[STORE_STAGE_REPLICATION] > 0 || ns[STORE_STAGE_APPLY] > 0;
    const bool is_read = ns[STORE_STAGE_READ_INDEX] > 0 || ns[STORE_STAGE_EXECUTION] > 0 ||
                         (!is_write && ns[STORE_STAGE_APPLY_WAIT] > 0);

    switch (stage) {
    case STORE_STAGE_APID:
    case STORE_STAGE_REPLICATION:
    case STORE_STAGE_APPLY:
    case STORE_STAGE_RESPONSE:
        return is_write;
    case STORE_STAGE_READ_INDEX:
    case STORE_STAGE_EXECUTION:
        return is_read;
    case STORE_STAGE_APPLY_WAIT:
        return is_write || is_read;
    case STORE_STAGE_AUTH:
    case STORE_STAGE_LEADER:
    case STORE_STAGE_COUNT:
        break;
    }
    return false;
}

/* Writes a field for each stage to `out`. Returns the number of fields. */
static size_t describe_stages(const struct store_trace *trace, struct ms_log_field *out)
{
    size_t slowest = 0;
    size_t count = 1;

    for (size_t i = 0; i < STORE_STAGE_COUNT; i++) {
        slowest = trace->ns[i] > trace->ns[slowest] ? i : slowest;
        if (trace->ns[i] > 0 || is_usual((enum store_stage)i, trace)) {
            out[count++] = MS_F_U64(stages[i].field, trace->ns[i] / MS_CLOCK_NS_PER_MS);
        }
    }
    out[0] = MS_F_STR("slowest", stages[slowest].name);
    return count;
}

/* Other calls, such as a compaction or a membership change, can take long in a healthy cluster. */
static bool is_key_value(enum ms_route route)
{
    return route != MS_ROUTE_HEALTH && route != MS_ROUTE_METRICS && route != MS_ROUTE_OTHER;
}

static void add_to_tally(struct slow_log *log, const struct slow_request *request,
                         const struct store_trace *trace)
{
    const uint64_t travel_ns =
        ms_status_get(&log->status_page->raftd.travel_ms) * MS_CLOCK_NS_PER_MS;
    const uint64_t duration_ms = tally_add(&log->tally, trace, log->threshold_ns, travel_ns);
    const struct activity_item item = {
        request->exchange, request->user, {request->keys.key, request->keys.key_bytes}};
    char client[ACTIVITY_CLIENT_BYTES];

    if (duration_ms > 0 && ms_clock_take_token(&log->samples_refilled_at, trace->since,
                                               SAMPLE_INTERVAL_MS, SAMPLE_BURST)) {
        activity_name_client(log->auth, &item, client);
        ms_ascii_sanitize(client);
        tally_attribute(&log->tally, client, item.key, duration_ms, trace->since);
    }
    ms_status_page_set_slow_totals(log->own_status, &log->tally.totals);
}

void slow_log_count_replay(struct slow_log *log, const struct activity_item *watch,
                           uint64_t mebibytes)
{
    char client[ACTIVITY_CLIENT_BYTES];

    activity_name_client(log->auth, watch, client);
    ms_ascii_sanitize(client);
    /* The votes are halved over time, and would round to nothing with a weight of 1. */
    tally_attribute(&log->replays, client, watch->key, mebibytes << 10, ms_clock_now());
    log->tally.totals.sums[MS_SUM_REPLAY_MIB] += mebibytes;
    log->tally.totals.replay_source = log->replays.totals.source;
    ms_status_page_set_slow_totals(log->own_status, &log->tally.totals);
}

void slow_log_report(struct slow_log *log, const struct slow_request *request)
{
    const struct ms_instant end = {.ns = request->started.ns + request->duration_ns};
    /* Whoever reads the log may have no permission to list the keys. */
    const struct ms_key_range *keys =
        ms_log_get_level() == MS_LOG_DEBUG ? &request->keys : &(struct ms_key_range){0};
    struct store_trace trace = {.since = request->started, .stage = STORE_STAGE_EXECUTION};
    struct ms_log_field fields[OTHER_FIELDS_MAX + STORE_STAGE_COUNT];
    struct audit_origin origin = {0};
    char address[AUDIT_ADDRESS_BYTES];
    char escaped[3][ESCAPED_BYTES];
    size_t count = 0;

    if (request->trace != NULL) {
        trace = *request->trace;
    }
    store_trace_enter(&trace, trace.stage, end);
    if (is_key_value(request->route)) {
        add_to_tally(log, request, &trace);
    }
    ms_metrics_add(log->metrics, MS_METRIC_SLOW_REQUESTS, 1);
    if (!ms_clock_take_token(&log->refilled_at, end, SLOW_LOG_INTERVAL_MS, SLOW_LOG_BURST)) {
        log->suppressed++;
        return;
    }
    origin.is_unix = http_client_process(request->exchange, &origin.process);
    http_client_socket_address(request->exchange, &origin.address.any);
    audit_format_address(&origin, address);
    auth_name_user(log->auth, request->user, &origin);

    fields[count++] = MS_F_STR("api", request->api);
    fields[count++] = MS_F_STR("operation", request->operation);
    if (keys->key_bytes > 0) {
        fields[count++] = MS_F_STR("key", escape(keys->key, keys->key_bytes, escaped[0]));
    }
    if (keys->end_bytes > 0) {
        fields[count++] = MS_F_STR("range_end", escape(keys->end, keys->end_bytes, escaped[1]));
    }
    fields[count++] = MS_F_STR("client", address);
    if (origin.user_bytes > 0) {
        fields[count++] = MS_F_STR("user", escape(origin.user, origin.user_bytes, escaped[2]));
    }
    fields[count++] = MS_F_STR("outcome", outcome_of(request, &trace));
    fields[count++] = MS_F_U64("total_ms", request->duration_ns / MS_CLOCK_NS_PER_MS);
    count += describe_stages(&trace, fields + count);
    if (log->suppressed > 0) {
        fields[count++] = MS_F_U64("suppressed", log->suppressed);
    }
    log->suppressed = 0;
    ms_log_write(MS_LOG_WARN, "slow request", fields, count);
}
