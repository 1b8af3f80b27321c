#include "storaged/space/retention.h"

#include <sys/param.h>

#include "storaged/space/policy.h"

uint64_t retention_period_ms(const struct retention_input *input)
{
    return MAX(input->config->history_retention_ms, RETENTION_MIN_MS);
}

static struct retention_sample *sample_at(struct retention *retention, size_t position)
{
    return &retention->samples[(retention->first + position) % RETENTION_SAMPLES];
}

static void add_sample(struct retention *retention, const struct retention_input *input)
{
    /* It is unknown how the history from before the first sample arose, so assume deletes. */
    const uint64_t peak_bytes =
        input->live_bytes + (retention->count == 0 ? input->size->bytes : 0);

    if (retention->count > 0) {
        struct retention_sample *last = sample_at(retention, retention->count - 1);

        last->peak_live_bytes = MAX(last->peak_live_bytes, input->peak_live_bytes);
        if (last->revision == input->revision ||
            ms_clock_elapsed_ms(last->at, input->now) <=
                retention_period_ms(input) / (RETENTION_SAMPLES / 2)) {
            return;
        }
    }
    /*
     * If the ring buffer is full, overwrite the newest sample. The buffer fills up only after the
     * retention period was increased. Losing a sample is safe, because it can only delay a
     * compaction.
     */
    if (retention->count < RETENTION_SAMPLES) {
        retention->count++;
    }
    *sample_at(retention, retention->count - 1) =
        (struct retention_sample){.at = input->now,
                                  .revision = input->revision,
                                  .peak_live_bytes = peak_bytes,
                                  .tombstone_bytes = input->tombstone_bytes};
}

static bool has_aged(struct retention *retention, size_t position,
                     const struct retention_input *input)
{
    return position < retention->count &&
           ms_clock_elapsed_ms(sample_at(retention, position)->at, input->now) >=
               retention_period_ms(input);
}

/*
 * Returns the newest sampled revision that is at least one retention period old, or 0 if there is
 * no such sample.
 */
static uint64_t aged_revision(struct retention *retention, const struct retention_input *input)
{
    while (has_aged(retention, 1, input)) {
        retention->first = (retention->first + 1) % RETENTION_SAMPLES;
        retention->count--;
    }
    return has_aged(retention, 0, input) ? sample_at(retention, 0)->revision : 0;
}

/* Returns the part of the history by which the live data has recently shrunk, with tombstones. */
static uint64_t deleted_bytes(struct retention *retention, const struct retention_input *input)
{
    struct retention_sample peak = {0};
    uint64_t shrunk_bytes;
    uint64_t tombstone_bytes;

    for (size_t i = retention->count; i-- > 0;) {
        const struct retention_sample *sample = sample_at(retention, i);

        peak = sample->peak_live_bytes > peak.peak_live_bytes ? *sample : peak;
        if (sample->revision <= input->compact_revision) {
            break;
        }
    }
    shrunk_bytes = space_sub(peak.peak_live_bytes, input->live_bytes);
    /* A tombstone is no larger than what it deletes. Any more come from keys that come and go. */
    tombstone_bytes = MIN(space_sub(input->tombstone_bytes, peak.tombstone_bytes), shrunk_bytes);
    return MIN(shrunk_bytes + tombstone_bytes, input->size->bytes);
}

/* ---- limits ---- */

static bool is_disabled(const struct retention_input *input)
{
    return input->config->history == 0 && !input->is_standby;
}

static bool quota_is_limit(const struct retention_input *input)
{
    return input->config->quota_bytes != 0 &&
           (input->config->history_max_bytes == 0 || input->is_standby);
}

/* Returns the limit that a value of --history-max-bytes sets. 0 sets none. */
static uint64_t option_bytes(const struct retention_input *input, uint64_t bytes)
{
    if (bytes == 0 || input->config->history == 0) {
        return UINT64_MAX;
    }
    return input->is_standby ? bytes + bytes / 2 : bytes;
}

static uint64_t reserve_bytes(uint64_t capacity_bytes)
{
    return MAX(capacity_bytes / 8, RETENTION_RESERVE_BYTES);
}

/* Returns how much history fits in a space, of which used_bytes include the current history. */
static uint64_t fitting_bytes(const struct retention_input *input, uint64_t capacity_bytes,
                              uint64_t used_bytes, uint64_t deleted)
{
    const uint64_t available = space_sub(capacity_bytes + input->size->bytes, used_bytes);
    const uint64_t reserve = MIN(reserve_bytes(capacity_bytes), space_sub(available, deleted) / 2);

    return available - (input->is_standby ? reserve / 2 : reserve);
}

/* Returns how much history fits in the quota, or UINT64_MAX if there is no quota. */
static uint64_t quota_limit_bytes(const struct retention_input *input, uint64_t deleted)
{
    return input->config->quota_bytes != 0
               ? fitting_bytes(input, input->config->quota_bytes,
                               input->live_bytes + input->size->bytes, deleted)
               : UINT64_MAX;
}

/* Returns the lowest of the limits that even a reader must give way to. */
static struct retention_decision lowest_limit(const struct retention_input *input, uint64_t deleted)
{
    const uint64_t floor_bytes =
        input->is_full && input->is_leader ? RETENTION_FULL_FLOOR_BYTES : RETENTION_FLOOR_BYTES;
    /* Deleted data keeps the disk space that it had, and needs no more. */
    const uint64_t disk_credit = input->is_full ? 0 : deleted - deleted / SPACE_HISTORY_SHARE;
    const uint64_t limits[] = {
        [RETENTION_ENGINE] =
            fitting_bytes(input, input->engine_limit_bytes, input->engine_bytes, deleted),
        [RETENTION_DISK] = MIN(input->disk_bytes, UINT64_MAX - disk_credit) + disk_credit,
        [RETENTION_QUOTA] = quota_is_limit(input) ? quota_limit_bytes(input, deleted) : UINT64_MAX,
        [RETENTION_FOLLOWER] =
            input->has_full_follower ? RETENTION_FOLLOWER_FULL_BYTES : UINT64_MAX,
    };
    const uint64_t max_bytes = input->config->history_max_bytes;
    /* Deletes are never delayed, so one tenant's must not cost the others their history. */
    struct retention_decision lowest = {
        .limit_bytes =
            option_bytes(input, max_bytes + (max_bytes != 0 && input->has_tenants ? deleted : 0))};

    for (enum retention_space space = RETENTION_ENGINE; space <= RETENTION_FOLLOWER; space++) {
        if (MAX(limits[space], floor_bytes) < lowest.limit_bytes) {
            lowest.limit_bytes = MAX(limits[space], floor_bytes);
            lowest.space = space;
        }
    }
    return lowest;
}

/* The inverse of fitting_bytes(), for a history of which kept_bytes must stay. */
static uint64_t spare_in(const struct retention_input *input, uint64_t capacity_bytes,
                         uint64_t used_bytes, uint64_t kept_bytes)
{
    const uint64_t free_bytes =
        space_sub(capacity_bytes + input->size->bytes - kept_bytes, used_bytes);
    const uint64_t below_floor = MIN(free_bytes, space_sub(RETENTION_FLOOR_BYTES, kept_bytes));
    const uint64_t below_half = space_sub(free_bytes, kept_bytes) / 2;

    return MAX(space_sub(free_bytes, reserve_bytes(capacity_bytes)), MAX(below_half, below_floor));
}

uint64_t retention_spare_bytes(const struct retention_input *input, uint64_t older_bytes)
{
    const uint64_t stored = input->live_bytes + input->size->bytes;
    const uint64_t kept = input->size->bytes - older_bytes;
    /* The engine's overhead so far, but a small store's fixed overhead says nothing about more. */
    const uint64_t percent = MIN(MAX(input->engine_bytes / (stored / 100 + 1), 100), 200);
    uint64_t limit_bytes = MAX(input->disk_bytes, RETENTION_FLOOR_BYTES);
    uint64_t spare =
        spare_in(input, input->engine_limit_bytes, input->engine_bytes, kept) / percent * 100;

    if (is_disabled(input)) {
        return UINT64_MAX;
    }
    if (input->config->quota_bytes != 0) {
        spare = MIN(spare, spare_in(input, input->config->quota_bytes, stored, kept));
    }
    if (input->has_full_follower) {
        limit_bytes = MIN(limit_bytes, RETENTION_FOLLOWER_FULL_BYTES);
    }
    limit_bytes = MIN(limit_bytes, option_bytes(input, input->config->history_max_bytes));
    return MIN(spare, space_sub(limit_bytes, kept));
}

/* ---- the decision ---- */

/* Returns the limit, and as `revision` the lowest compaction that keeps the history within it. */
static struct retention_decision enforce_limit(const struct retention_input *input,
                                               uint64_t deleted)
{
    const uint64_t default_bytes = option_bytes(
        input, input->config->history_max_bytes == 0 ? RETENTION_DEFAULT_BYTES + deleted : 0);
    struct retention_decision decision = lowest_limit(input, deleted);

    decision.revision = history_size_compaction_target(input->size, decision.limit_bytes);
    if (default_bytes < decision.limit_bytes) {
        const uint64_t revision = history_size_compaction_target(input->size, default_bytes);

        /* Stopping at a reader must still free at least the oldest bucket. */
        if (history_size_compaction_target(input->size, input->size->bytes - 1) <= input->hold) {
            decision.revision = MAX(decision.revision, MIN(revision, input->hold));
        }
        decision.limit_bytes = default_bytes;
        decision.space = RETENTION_OPTION;
    }
    return decision;
}

/*
 * Returns the revision up to which expired history may be compacted. Any user can be a reader, so
 * a reader must not keep history that would raise the NOSPACE alarm.
 */
static uint64_t granted_hold(const struct retention_input *input, uint64_t deleted)
{
    const uint64_t limit_bytes = MAX(quota_limit_bytes(input, deleted), RETENTION_FLOOR_BYTES);

    return quota_is_limit(input)
               ? input->hold /* enforce_limit() overtakes it, and reports that */
               : MAX(input->hold, history_size_compaction_target(input->size, limit_bytes));
}

struct retention_decision retention_decide(struct retention *retention,
                                           const struct retention_input *input)
{
    /*
     * Number of recent revisions to keep regardless of age. With `--history 1`, the number is 0, so
     * revisions are compacted by age alone, as in etcd.
     */
    const uint64_t revisions = input->config->history > 1 ? input->config->history : 0;
    const uint64_t slack = revisions > 0 ? revisions / 10 + 1 : 0;
    struct retention_decision decision;
    uint64_t deleted;
    uint64_t expired;
    uint64_t aged;

    add_sample(retention, input);
    aged = aged_revision(retention, input);
    deleted = deleted_bytes(retention, input);
    expired = MIN(aged, granted_hold(input, deleted));
    expired = MIN(expired, space_sub(input->revision, revisions + input->skipped_revisions));
    expired = input->is_standby ? 0 : expired;
    if (is_disabled(input)) {
        return (struct retention_decision){.limit_bytes = UINT64_MAX};
    }
    decision = enforce_limit(input, deleted);
    decision.aged_revision = aged;
    if (decision.revision > input->compact_revision) {
        decision.is_forced =
            decision.revision > (input->has_tenants ? MIN(aged, input->hold) : expired);
        decision.revision = MAX(decision.revision, expired);
    } else {
        /*
         * Each history compaction adds an entry to the Raft log. To keep that cost low, compact
         * only when enough revisions have expired.
         */
        decision.revision =
            input->is_leader && expired > input->compact_revision + slack ? expired : 0;
    }
    return decision;
}
