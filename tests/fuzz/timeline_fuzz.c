/*
 * Fuzzes the samples that peers send. The timeline must yield only samples of its own periods.
 */
#include <stdlib.h>

#include "common/status/timeline.h"
#include "raftd/reports/timeline_gossip.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static struct ms_metrics_page *page;
    struct timeline_gossip gossip = {.self = 1};
    struct v3_sample sample;

    if (page == NULL && ms_metrics_page_create(NULL, &page, NULL) != MS_OK) {
        abort();
    }
    gossip.metrics = ms_metrics_slot(page, MS_ROLE_RAFTD, 0);
    (void)timeline_gossip_handle(&gossip, data, size);
    /* Few inputs hit the real time, so also store one sample at the time that it claims. */
    if (size >= sizeof(sample)) {
        memcpy(&sample, data, sizeof(sample));
        const uint64_t wall_ms = sample.time_ms;

        ms_timeline_store(gossip.metrics, gossip.self, wall_ms, &sample);
        for (size_t cursor = 0; ms_timeline_next(gossip.metrics, wall_ms, &cursor, &sample);) {
            if (sample.time_ms % MS_TIMELINE_PERIOD_MS != 0) {
                abort();
            }
        }
    }
    return 0;
}
