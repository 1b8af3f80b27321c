/*
 * Adds up the slow requests of one apid, and finds the client and the prefix that account for most
 * of their time. raftd reads the result from the status page (raftd/reports/slow_monitor.h).
 */
#ifndef METASTORE_APID_SLOW_TALLY_H
#define METASTORE_APID_SLOW_TALLY_H

#include "apid/store/trace.h"
#include "common/base/bytes.h"
#include "common/status/slow_facts.h"

/* A weighted majority vote (Boyer and Moore, "MJRTY", 1991), in which old votes fade. */
struct tally_vote {
    char name[MS_SLOW_NAME_BYTES];
    uint64_t lead_ms; /* A lower bound on the weight of `name`. */
    uint64_t total_ms;
    uint64_t period;
};

/* Initially zero. */
struct tally {
    struct ms_slow_totals totals; /* The result. */
    struct tally_vote client;
    struct tally_vote prefixes[2]; /* The first two levels, as in `metastorectl top`. */
};

/*
 * Adds a request whose trace has ended, and returns its duration in milliseconds, without password
 * checks. Adds nothing and returns 0 if that is below threshold_ns, or would be without the first
 * travel_ns of its wait for other members.
 */
uint64_t tally_add(struct tally *tally, const struct store_trace *trace, uint64_t threshold_ns,
                   uint64_t travel_ns);

/* Counts a request's duration for its client and for the prefixes of its key. */
void tally_attribute(struct tally *tally, const char *client, struct ms_bytes key,
                     uint64_t duration_ms, struct ms_instant now);

#endif
