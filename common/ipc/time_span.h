/*
 * The request and the response of MS_STORE_READ_TIMES, which tells when revisions were written.
 */
#ifndef METASTORE_COMMON_IPC_TIME_SPAN_H
#define METASTORE_COMMON_IPC_TIME_SPAN_H

#include <stdint.h>

#define MS_TIME_SPANS_MAX 1000

/*
 * A timestamp with this value is no time. It says that the leader's clock was set forward, so that
 * the writes before it may be later than their timestamps.
 */
#define MS_TIME_CLOCK_SET_MS 1000

/* Selects the first spans that end at or after `revision`. */
struct ms_time_query {
    uint64_t revision;
    uint64_t limit; /* at most MS_TIME_SPANS_MAX */
};

/* Consecutive revisions that were written in the same second as the Unix time time_ms. */
struct ms_time_span {
    uint64_t first_revision;
    uint64_t last_revision;
    uint64_t time_ms;
    uint64_t term; /* of the leader that logged the time */
};

#endif
