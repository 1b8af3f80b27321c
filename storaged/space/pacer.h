/*
 * Paces the puts of tenants, so that none can force an early compaction of the others' history.
 *
 * Nothing is delayed while the history of the last retention period is below half of its limit.
 * Above that, puts join an imaginary queue, which drains a quarter of the limit per period, in
 * equal parts for all tenants that are in it. A tenant must wait while it has more than its part of
 * an eighth of the limit there. One period thus produces at most 7/8 of the limit, and a tenant
 * that writes less than its share never waits.
 *
 * Every member decides by itself, but from the puts of the whole cluster. This module performs no
 * I/O and reads no clock.
 */
#ifndef METASTORE_STORAGED_SPACE_PACER_H
#define METASTORE_STORAGED_SPACE_PACER_H

#include "common/base/clock.h"
#include "storaged/state_machine/tenant_usage.h"

/* An idle Kubernetes API server writes more often than this. */
#define PACER_ACTIVE_MS 30000

struct pacer_tenant {
    uint64_t put_bytes; /* the tenant's counter at the last run */
    uint32_t generation;
    uint64_t queued_bytes;
    struct ms_instant active_until; /* its last put, plus PACER_ACTIVE_MS */
};

/* Starts zeroed. */
struct pacer {
    struct ms_instant ran_at;
    uint64_t allowed_bytes; /* a tenant with more queued_bytes must wait */
    size_t active_count;
    struct pacer_tenant by_id[MS_TENANT_SLOTS];
};

/* The pointers are borrowed. */
struct pacer_input {
    const struct ms_auth *auth;
    const struct tenant_usage *usage;
    struct ms_instant now;
    uint64_t period_ms;
    uint64_t recent_bytes; /* the history of the last period */
    uint64_t limit_bytes;  /* the limit on the history, or UINT64_MAX for none */
};

/* Accounts for the puts and the time since the last run. */
void pacer_run(struct pacer *pacer, const struct pacer_input *input);

/* Returns true if the puts of a tenant must wait. */
static inline bool pacer_delays(const struct pacer *pacer, uint32_t id)
{
    return pacer->by_id[id].queued_bytes > pacer->allowed_bytes;
}

/* Returns true if a tenant other than this one has put a key within PACER_ACTIVE_MS. */
static inline bool pacer_has_rivals(const struct pacer *pacer, uint32_t id)
{
    return pacer->active_count > (pacer->by_id[id].active_until.ns > pacer->ran_at.ns);
}

#endif
