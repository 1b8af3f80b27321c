#include "common/status/timeline.h"

#include <sys/param.h>
#include <xxhash.h>

#include "common/status/metrics_layout.h"

#define CHECKSUM(record) XXH3_64bits(&(record), offsetof(typeof(record), checksum))

static struct timeline *timeline_of(const struct ms_metrics *metrics)
{
    return &page_of(metrics)->roles[MS_ROLE_RAFTD].part.timeline;
}

/* ---- the table ---- */

static bool is_in_timeline(uint64_t time_ms, uint64_t wall_ms)
{
    return time_ms % MS_TIMELINE_PERIOD_MS == 0 &&
           time_ms <= wall_ms + MS_TIMELINE_FUTURE * MS_TIMELINE_PERIOD_MS &&
           time_ms + MS_TIMELINE_PAST * MS_TIMELINE_PERIOD_MS > wall_ms;
}

void ms_timeline_store(struct ms_metrics *metrics, node_id self, uint64_t wall_ms,
                       const struct v3_sample *sample)
{
    const size_t period = sample->time_ms / MS_TIMELINE_PERIOD_MS % MS_TIMELINE_PERIODS;

    if (!is_in_timeline(sample->time_ms, wall_ms)) {
        return;
    }
    for (size_t row = sample->member == self ? 0 : 1; row < MS_TIMELINE_MEMBERS; row++) {
        struct timeline_cell *cell = &timeline_of(metrics)->cells[row][period];

        if (cell->sample.time_ms != sample->time_ms || cell->sample.member == sample->member) {
            cell->sample = *sample;
            cell->checksum = CHECKSUM(*cell);
            return;
        }
    }
}

bool ms_timeline_next(const struct ms_metrics *metrics, uint64_t wall_ms, size_t *cursor,
                      struct v3_sample *out)
{
    while (*cursor / MS_TIMELINE_MEMBERS < MS_TIMELINE_PERIODS) {
        const size_t row = *cursor % MS_TIMELINE_MEMBERS;
        const struct timeline_cell cell =
            timeline_of(metrics)->cells[row][*cursor / MS_TIMELINE_MEMBERS];

        /* Skip the unused rows, because even reading shared memory allocates it. */
        *cursor += row > 0 && cell.sample.time_ms == 0 ? MS_TIMELINE_MEMBERS - row : 1;
        if (is_in_timeline(cell.sample.time_ms, wall_ms) && cell.checksum == CHECKSUM(cell)) {
            *out = cell.sample;
            return true;
        }
    }
    return false;
}

/* ---- sampling ---- */

static void add_buckets(uint64_t *buckets, const struct histogram *histogram)
{
    for (size_t i = 0; i <= BUCKET_COUNT_MAX; i++) {
        buckets[i] += load(&histogram->buckets[i]);
    }
}

static void add_apid(uint64_t *counts, const struct ms_metrics *apid)
{
    add_buckets(&counts[TOTAL_WRITE_TIMES], &apid->histograms[MS_HISTOGRAM_HTTP_PUT]);
    add_buckets(&counts[TOTAL_WRITE_TIMES], &apid->histograms[MS_HISTOGRAM_HTTP_DELETE]);
    add_buckets(&counts[TOTAL_WRITE_TIMES], &apid->histograms[MS_HISTOGRAM_HTTP_TXN]);
    add_buckets(&counts[TOTAL_READ_TIMES], &apid->histograms[MS_HISTOGRAM_HTTP_GET]);
    add_buckets(&counts[TOTAL_READ_TIMES], &apid->histograms[MS_HISTOGRAM_HTTP_LIST]);
    for (size_t route = 0; route < MS_ROUTE_COUNT; route++) {
        for (size_t i = 0; route != MS_ROUTE_HEALTH && i < CODE_COUNT - 1; i++) {
            const int code = request_codes[i];

            if (is_failure(code)) {
                counts[code >= 500 ? TOTAL_FAILED : TOTAL_REJECTED] +=
                    load(&apid->requests[route][i]);
            }
        }
    }
}

static void read_totals(const struct ms_metrics_page *page, uint64_t *counts)
{
    const _Atomic uint64_t *supervisor = slot_of(page, MS_ROLE_SUPERVISOR, 0)->values;

    for (uint32_t i = 0; i < MS_API_WORKERS_MAX; i++) {
        add_apid(counts, slot_of(page, MS_ROLE_APID, i));
    }
    add_buckets(&counts[TOTAL_FSYNC_TIMES],
                &slot_of(page, MS_ROLE_STORAGED, 0)->histograms[MS_HISTOGRAM_WAL_SYNC]);
    counts[TOTAL_APID_DOWN_US] = load(&supervisor[MS_METRIC_DOWNTIME_APID]) / 1000;
    counts[TOTAL_RAFTD_DOWN_US] = load(&supervisor[MS_METRIC_DOWNTIME_RAFTD]) / 1000;
    counts[TOTAL_STORAGED_DOWN_US] = load(&supervisor[MS_METRIC_DOWNTIME_STORAGED]) / 1000;
}

struct distribution {
    uint32_t count, p50_us, p99_us, max_us;
};

/* Estimates the value with a rank above 0 by linear interpolation, as Prometheus does. */
static uint32_t value_at_us(const uint32_t *buckets, const struct bounds *bounds, double rank)
{
    uint64_t low_ns = 0;

    for (size_t i = 0; i < bounds->count; i++) {
        if (rank <= buckets[i]) {
            const double above_ns = (double)(bounds->ns[i] - low_ns) * rank / buckets[i];

            return (uint32_t)(((double)low_ns + above_ns) / 1000);
        }
        rank -= buckets[i];
        low_ns = bounds->ns[i];
    }
    return (uint32_t)(low_ns / 1000);
}

static struct distribution distribution_of(const uint32_t *buckets, enum ms_histogram like)
{
    struct distribution result = {0};

    for (size_t i = 0; i <= BUCKET_COUNT_MAX; i++) {
        result.count += buckets[i];
    }
    if (result.count > 0) {
        result.p50_us = value_at_us(buckets, &histogram_bounds[like], 0.5 * result.count);
        result.p99_us = value_at_us(buckets, &histogram_bounds[like], 0.99 * result.count);
        result.max_us = value_at_us(buckets, &histogram_bounds[like], result.count);
    }
    return result;
}

static struct v3_sample summarize(const struct ms_metrics *raftd, const uint32_t *increase)
{
    const struct ms_metrics *supervisor = slot_of(page_of(raftd), MS_ROLE_SUPERVISOR, 0);
    const bool leads = load(&raftd->values[MS_METRIC_RAFT_IS_LEADER]) != 0;
    const struct distribution writes =
        distribution_of(&increase[TOTAL_WRITE_TIMES], MS_HISTOGRAM_HTTP_PUT);
    const struct distribution reads =
        distribution_of(&increase[TOTAL_READ_TIMES], MS_HISTOGRAM_HTTP_GET);
    const struct distribution fsyncs =
        distribution_of(&increase[TOTAL_FSYNC_TIMES], MS_HISTOGRAM_WAL_SYNC);

    return (struct v3_sample){
        .duration_ms = increase[TOTAL_ELAPSED_MS],
        .writes = writes.count,
        .reads = reads.count,
        .failed = increase[TOTAL_FAILED],
        .rejected = increase[TOTAL_REJECTED],
        .write_p50_us = writes.p50_us,
        .write_p99_us = writes.p99_us,
        .read_p99_us = reads.p99_us,
        .slowest_us = MAX(writes.max_us, reads.max_us),
        .fsync_p50_us = fsyncs.p50_us,
        .fsync_p99_us = fsyncs.p99_us,
        .apid_down_us = increase[TOTAL_APID_DOWN_US],
        .raftd_down_us = increase[TOTAL_RAFTD_DOWN_US],
        .storaged_down_us = increase[TOTAL_STORAGED_DOWN_US],
        .started_s = (uint32_t)load(&supervisor->values[MS_METRIC_START_TIME]),
        .elected_s = leads ? (uint32_t)load(&raftd->values[MS_METRIC_RAFT_LEADER_SINCE]) : 0,
    };
}

bool ms_timeline_sample(struct ms_metrics *metrics, node_id self, uint64_t wall_ms,
                        struct ms_instant now, struct v3_sample *out)
{
    struct timeline_totals *before = &timeline_of(metrics)->totals;
    struct timeline_totals after = {.period = wall_ms / MS_TIMELINE_PERIOD_MS};
    uint32_t increase[TOTAL_COUNT];
    bool has_sample;

    /* Wait out a small step back of the clock, because it would overwrite the latest samples. */
    if (after.period <= before->period && before->period - after.period <= MS_TIMELINE_FUTURE) {
        return false;
    }
    read_totals(page_of(metrics), after.counts);
    after.counts[TOTAL_ELAPSED_MS] = now.ns / MS_CLOCK_NS_PER_MS;
    after.checksum = CHECKSUM(after);
    /* The counters are reset only together with `before`, because both are on the same page. */
    has_sample = before->checksum == CHECKSUM(*before);
    if (has_sample) {
        for (size_t i = 0; i < TOTAL_COUNT; i++) {
            increase[i] = (uint32_t)MIN(after.counts[i] - before->counts[i], UINT32_MAX);
        }
        *out = summarize(metrics, increase);
        out->member = self;
        out->time_ms = after.period * MS_TIMELINE_PERIOD_MS;
        ms_timeline_store(metrics, self, wall_ms, out);
    }
    *before = after;
    return has_sample;
}
