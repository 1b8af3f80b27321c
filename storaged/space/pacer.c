#include "storaged/space/pacer.h"

#include <sys/param.h>

/* Each round of draining passes on what the tenants of the last round did not need. */
#define ROUNDS_MAX 4

static struct pacer_tenant *tenant_at(struct pacer *pacer, const struct pacer_input *input,
                                      size_t position)
{
    return &pacer->by_id[ms_tenants_at(input->auth, position)->settings.id];
}

/* Returns the number of tenants in the queue. */
static size_t add_puts(struct pacer *pacer, const struct pacer_input *input)
{
    /* A tenant that is alone has nobody to harm. */
    const bool is_short =
        input->auth->tenant_count > 1 && input->recent_bytes > input->limit_bytes / 2;
    size_t count = 0;

    pacer->active_count = 0;
    for (size_t i = 0; i < input->auth->tenant_count; i++) {
        const uint32_t id = ms_tenants_at(input->auth, i)->settings.id;
        const uint64_t put_bytes = input->usage->by_id[id].put_bytes;
        struct pacer_tenant *tenant = &pacer->by_id[id];

        if (tenant->generation != input->usage->by_id[id].generation) {
            *tenant = (struct pacer_tenant){.generation = input->usage->by_id[id].generation};
        }
        if (put_bytes > tenant->put_bytes) {
            tenant->active_until = ms_clock_add_ms(input->now, PACER_ACTIVE_MS);
        }
        pacer->active_count += tenant->active_until.ns > input->now.ns;
        /* The counter starts again when a snapshot is installed. */
        tenant->queued_bytes += put_bytes - MIN(tenant->put_bytes, put_bytes);
        tenant->queued_bytes = is_short ? tenant->queued_bytes : 0;
        tenant->put_bytes = put_bytes;
        count += tenant->queued_bytes > 0;
    }
    return count;
}

void pacer_run(struct pacer *pacer, const struct pacer_input *input)
{
    const double periods = (double)ms_clock_elapsed_ns(pacer->ran_at, input->now) /
                           (double)(input->period_ms * MS_CLOCK_NS_PER_MS);
    uint64_t left_bytes = (uint64_t)(MIN(periods, 1.0) * (double)input->limit_bytes / 4);
    size_t count = add_puts(pacer, input);

    for (int round = 0; round < ROUNDS_MAX && count > 0 && left_bytes >= count; round++) {
        const uint64_t part_bytes = left_bytes / count;

        count = 0;
        for (size_t i = 0; i < input->auth->tenant_count; i++) {
            struct pacer_tenant *tenant = tenant_at(pacer, input, i);
            const uint64_t drained_bytes = MIN(tenant->queued_bytes, part_bytes);

            tenant->queued_bytes -= drained_bytes;
            left_bytes -= drained_bytes;
            count += tenant->queued_bytes > 0;
        }
    }
    pacer->allowed_bytes = input->limit_bytes / 8 / MAX(count, 1);
    pacer->ran_at = input->now;
}
