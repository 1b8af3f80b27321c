/*
 * What a member has recently measured about its own delays. raftd collects these facts
 * (raftd/reports/slow_monitor.h) and sends them in its health report, so that every member can
 * diagnose the whole cluster (common/status/slowness.h).
 */
#ifndef METASTORE_COMMON_STATUS_SLOW_FACTS_H
#define METASTORE_COMMON_STATUS_SLOW_FACTS_H

#include "common/base/types.h"

/* Each signal has a level, in milliseconds unless stated. The order is part of the peer protocol.
 */
enum ms_slow_signal {
    MS_SIGNAL_REQUESTS,   /* the duration of slow requests */
    MS_SIGNAL_EXECUTION,  /* the same, if they spent most of it executing reads */
    MS_SIGNAL_APPLY_WAIT, /* the same, if they spent most of it waiting for the state machine */
    MS_SIGNAL_WRITES,     /* the number of slow writes in progress, if it is large */
    MS_SIGNAL_DISK,       /* the duration of one slow write to the Raft log */
    MS_SIGNAL_APPLY,      /* the time to apply one slow batch of entries */
    MS_SIGNAL_LINK,       /* the round-trip time to the leader, if distance does not explain it */
    MS_SIGNAL_SATURATION, /* 1 if data to or from the leader waits for bandwidth */
    MS_SIGNAL_COUNT,
};

/* A bit in ms_slow_signals.lasting: watches keep replaying much history. It has no level. */
#define MS_SLOW_REPLAYS_BIT (UINT64_C(1) << 63)

struct ms_slow_signals {
    uint64_t levels[MS_SIGNAL_COUNT]; /* 0 unless the signal has occurred several times */
    uint64_t lasting;                 /* one bit for each signal that keeps occurring */
    node_id leader;                   /* the other end of the link */
};

#define MS_SLOW_NAME_BYTES 96

/*
 * Where most of a member's slow requests come from, or its replays if MS_SLOW_REPLAYS_BIT is set.
 * Each string is printable ASCII, and is empty if no name stands out. Not every user may see them.
 */
struct ms_slow_source {
    char client[MS_SLOW_NAME_BYTES];
    char prefix[MS_SLOW_NAME_BYTES];
};

struct ms_slow_facts {
    struct ms_slow_signals signals;
    struct ms_slow_source source;
};

/* What an apid adds up about its slow requests. */
enum ms_slow_sum {
    MS_SUM_REQUESTS,
    MS_SUM_TOTAL_MS,
    MS_SUM_EXECUTION_MS,
    MS_SUM_APPLY_MS,
    MS_SUM_WRITES_MS,
    MS_SUM_REPLAY_MIB, /* the history that watches have replayed, whether or not that was slow */
    MS_SUM_COUNT,
};

/* What an apid publishes for raftd. The sums start at 0 in each incarnation. */
struct ms_slow_totals {
    uint64_t sums[MS_SUM_COUNT];
    struct ms_slow_source source;
    struct ms_slow_source replay_source;
};

#endif
