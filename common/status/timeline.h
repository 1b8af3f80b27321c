/*
 * The timeline: one sample of each member's metrics for each period of the last hour, for the
 * console's charts. raftd writes it and exchanges it with the other members, and apid serves it.
 * It is part of the metrics page, so it outlives the workers.
 *
 * Periods follow Unix time, so that a sample has the same place on all members, and storing it
 * again changes nothing.
 *
 * Memory ordering: none. A record that is being written, or whose writer was killed, fails its
 * checksum and is skipped.
 *
 * In all functions, `metrics` is the caller's slot of the page, and wall_ms is the Unix time.
 */
#ifndef METASTORE_COMMON_STATUS_TIMELINE_H
#define METASTORE_COMMON_STATUS_TIMELINE_H

#include "common/base/clock.h"
#include "common/status/metrics.h"
#include "common/v3/messages.h"

#define MS_TIMELINE_PERIOD_MS UINT64_C(10000)
#define MS_TIMELINE_PAST      360 /* periods up to the present */
#define MS_TIMELINE_FUTURE    6   /* later periods, for members whose clocks are ahead */
#define MS_TIMELINE_PERIODS   (MS_TIMELINE_PAST + MS_TIMELINE_FUTURE)

/* Samples in one period. Further ones are dropped, but this member's own always has a place. */
#define MS_TIMELINE_MEMBERS 16

/*
 * If a period has ended, stores the increase of this node's metrics since the previous sample,
 * copies it to *out, and returns true.
 */
bool ms_timeline_sample(struct ms_metrics *metrics, node_id self, uint64_t wall_ms,
                        struct ms_instant now, struct v3_sample *out);

/* Stores a sample of any member, unless its time is not that of a period in the timeline. */
void ms_timeline_store(struct ms_metrics *metrics, node_id self, uint64_t wall_ms,
                       const struct v3_sample *sample);

/* Yields the samples in no particular order. *cursor starts at 0. Returns false at the end. */
bool ms_timeline_next(const struct ms_metrics *metrics, uint64_t wall_ms, size_t *cursor,
                      struct v3_sample *out);

#endif
