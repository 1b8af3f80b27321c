/*
 * The calls DiskUsage, Top, Clients and Timeline, which show what fills the store and what loads
 * it.
 */
#include "apid/slow/certificates.h"
#include "apid/store/page_query.h"
#include "apid/v3/rpc/access.h"
#include "apid/v3/rpc/requests.h"
#include "apid/v3/services/services.h"
#include "common/base/share.h"
#include "common/read/size_scan.h"
#include "common/status/timeline.h"

/* Further DiskUsage calls are rejected as too many requests. A tenant may have half of them. */
#define SIZE_SCANS_MAX 4

struct size_scan {
    uint32_t tenant;
    struct ms_usage usage;
    struct ms_size_cursor cursor;
    struct store_page_query page;
    uint8_t range_end[MS_KEY_BYTES_MAX];
};

static void respond(struct rpc *rpc, struct ms_usage *usage, uint64_t revision, uint64_t period_ms)
{
    struct v3_usage_response response = {.header = rpc_header(rpc, revision),
                                         .period_ms = period_ms};

    if (ms_usage_report(usage, &rpc->arena, &response) == MS_OK) {
        rpc_respond(rpc, &response);
    } else {
        rpc_reject(rpc, V3_ERROR_BUSY);
    }
}

void v3_admin_top(struct rpc *rpc)
{
    struct ms_usage usage;

    ms_usage_init(&usage, rpc->request);
    activity_collect(rpc->v3->activity, rpc->user, &usage);
    respond(rpc, &usage, 0, activity_covered_ms(rpc->v3->activity, ms_clock_now()));
    ms_usage_fini(&usage);
}

void v3_admin_clients(struct rpc *rpc)
{
    const struct activity *activity = rpc->v3->activity;
    struct v3_clients_response response = {
        .header = rpc_header(rpc, 0), .period_ms = activity_uptime_ms(activity, ms_clock_now())};

    for (unsigned i = 0; i < activity->instances; i++) {
        if (certificates_report(activity_certificates(activity, i), &rpc->arena, &response) !=
            MS_OK) {
            rpc_reject(rpc, V3_ERROR_BUSY);
            return;
        }
    }
    rpc_respond(rpc, &response);
}

void v3_admin_timeline(struct rpc *rpc)
{
    struct v3_timeline_response response = {.header = rpc_header(rpc, 0),
                                            .now_ms = ms_clock_wall_ms()};
    struct v3_list samples = {0};
    struct v3_sample sample;

    for (size_t cursor = 0;
         ms_timeline_next(rpc->v3->metrics, response.now_ms, &cursor, &sample);) {
        struct v3_sample *item = v3_list_add(&rpc->arena, &samples, sizeof(*item));

        if (item == NULL) {
            rpc_reject(rpc, V3_ERROR_BUSY);
            return;
        }
        *item = sample;
    }
    response.samples.items = samples.items;
    response.samples.count = samples.count;
    rpc_respond(rpc, &response);
}

static void end_scan(struct rpc *rpc)
{
    struct size_scan *scan = rpc->state;

    rpc->v3->size_scans--;
    rpc->v3->tenants[scan->tenant].size_scans--;
    ms_usage_fini(&scan->usage);
}

static void on_page(struct rpc *rpc, const struct store_result *result)
{
    struct size_scan *scan = rpc->state;
    struct store_result denial;

    if (!store_authorize_range(rpc->v3->store, rpc->user, &rpc->op.range, &denial)) {
        rpc_reject(rpc, v3_error_of_denial(&denial));
    } else if (ms_size_scan_add(&scan->usage, result->body, result->body_bytes, &scan->cursor) !=
               MS_OK) {
        rpc_reject(rpc, v3_error_of_store(STORE_FAILED));
    } else if (scan->cursor.phase != MS_SIZE_DONE) {
        rpc_read_page(rpc, &scan->page, true, on_page);
    } else {
        respond(rpc, &scan->usage, scan->cursor.revision, 0);
    }
}

static void on_permitted(struct rpc *rpc, const struct store_result *result)
{
    struct size_scan *scan = rpc->state;

    (void)result;
    scan->tenant = store_tenant_id(rpc->v3->store, rpc->user);
    if (!ms_share_allows(scan->tenant != 0 ? rpc->v3->tenants[scan->tenant].size_scans : 0,
                         rpc->v3->size_scans, SIZE_SCANS_MAX)) {
        rpc_reject(rpc, V3_ERROR_BUSY);
        return;
    }
    rpc->v3->size_scans++;
    rpc->v3->tenants[scan->tenant].size_scans++;
    rpc->on_request_end = end_scan;
    ms_usage_init(&scan->usage, rpc->request);
    ms_size_scan_begin(&scan->cursor, scan->usage.request.prefix);
    scan->page = (struct store_page_query){MS_STORE_READ_SIZES,
                                           ms_bytes_of(&scan->cursor, sizeof(scan->cursor))};
    http_detect_disconnect(rpc->reply.exchange);
    rpc_read_page(rpc, &scan->page, false, on_page);
}

void v3_admin_disk_usage(struct rpc *rpc)
{
    const struct ms_bytes prefix = ((const struct v3_usage_request *)rpc->request)->prefix;
    const struct ms_bytes first =
        prefix.len_bytes > 0 ? prefix : (struct ms_bytes){(const uint8_t *)"", 1};
    struct size_scan *scan;

    if (prefix.len_bytes > MS_KEY_BYTES_MAX) {
        rpc_end(rpc, V3_INVALID_ARGUMENT, "the prefix is longer than any key");
        return;
    }
    scan = rpc_alloc_state(rpc, sizeof(*scan));
    if (scan != NULL) {
        rpc->op = (struct ms_op){.kind = MS_OP_RANGE,
                                 .range = {.key = first.data,
                                           .key_bytes = first.len_bytes,
                                           .end = scan->range_end,
                                           .end_bytes = ms_key_prefix_end(
                                               first.data, prefix.len_bytes, scan->range_end)}};
        access_require_op(rpc, on_permitted);
    }
}
