#include "supervisor/ctl/cli/time_order.h"

#include <inttypes.h>
#include <sys/param.h>

#include "common/base/array.h"

int time_order_add(struct time_order *order, uint64_t time_s, uint64_t first_revision,
                   uint64_t last_revision, struct ms_err *err)
{
    if (MS_ARRAY_RESERVE(&order->readings, &order->capacity, order->count + 1) != MS_OK) {
        return ms_err_set(err, MS_ENOMEM, 0, "out of memory");
    }
    order->readings[order->count++] = (struct time_reading){
        .time_s = time_s, .first_revision = first_revision, .last_revision = last_revision};
    return MS_OK;
}

int time_order_find_ambiguous(struct time_order *order, time_range_fn *visit, void *ctx,
                              struct ms_err *err)
{
    struct time_reading *readings = order->readings;
    uint64_t lowest_s = UINT64_MAX;
    uint64_t highest_s = 0;
    uint64_t done_s = 0; /* The times up to this one have been classified. */

    for (size_t i = order->count; i-- > 0;) {
        lowest_s = readings[i].lowest_s = MIN(lowest_s, readings[i].time_s);
    }
    /* The place before reading i is that of the times above highest_s, up to lowest_s. */
    for (size_t i = 0; i <= order->count; i++) {
        const bool is_end = i == order->count;
        const bool follows_behind = i > 0 && highest_s - readings[i - 1].time_s > TIME_ORDER_SKEW_S;
        const bool precedes_ahead =
            !is_end && readings[i].time_s - readings[i].lowest_s > TIME_ORDER_SKEW_S;

        lowest_s = is_end ? UINT64_MAX : readings[i].lowest_s;
        if (highest_s < lowest_s && !follows_behind && !precedes_ahead) {
            MS_TRY(done_s < highest_s ? visit(ctx, (struct time_range){done_s, highest_s}, err)
                                      : MS_OK);
            done_s = lowest_s;
        }
        highest_s = is_end ? highest_s : MAX(highest_s, readings[i].time_s);
    }
    return done_s < UINT64_MAX ? visit(ctx, (struct time_range){done_s, UINT64_MAX}, err) : MS_OK;
}

bool time_order_ends_after(const struct time_order *order, uint64_t now_s)
{
    return order->count > 0 && order->readings[order->count - 1].time_s > now_s + TIME_ORDER_SKEW_S;
}

static int reject_if_within(void *ctx, struct time_range range, struct ms_err *)
{
    const uint64_t time_s = *(const uint64_t *)ctx;

    return time_s > range.after_s && time_s <= range.until_s ? MS_ERANGE : MS_OK;
}

int time_order_check(struct time_order *order, uint64_t time_s, const char *owner,
                     struct ms_err *err)
{
    uint64_t first = 1; /* The revisions at which the clock first and last reached the time. */
    uint64_t last = 1;
    bool was_reached = false;

    if (time_order_find_ambiguous(order, reject_if_within, &time_s, err) == MS_OK) {
        return MS_OK;
    }
    for (size_t i = 0; i < order->count; i++) {
        const struct time_reading *reading = &order->readings[i];

        was_reached |= reading->time_s >= time_s;
        last = reading->time_s < time_s ? reading->last_revision : last;
        first = was_reached ? first : last;
    }
    return ms_err_set(err, MS_ERANGE, 0,
                      "the clock of %s went back, so that time is ambiguous (the clock first "
                      "reached it after revision %" PRIu64 ", and last after revision %" PRIu64
                      "); use --to-revision",
                      owner, first, last);
}
