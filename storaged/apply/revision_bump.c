#include "storaged/apply/revision_bump.h"

#include <sys/param.h>

#include "storaged/apply/private.h"

/*
 * A cluster that is restored from a backup uses a timestamp as its first Raft term. A term counts
 * as a timestamp if it is in [TERM_MIN, TERM_MAX). TERM_MIN is the start of 2025. The first
 * revision after the restore is a multiple of the term, and TERM_MAX keeps that product from
 * overflowing.
 */
#define TERM_MIN UINT64_C(157766400000)
#define TERM_MAX (UINT64_C(1) << 48)

/*
 * One day in milliseconds. A restored node normally uses the current time as its first Raft term.
 * However, the backup's last term can itself be a timestamp that is ahead of this node's clock. The
 * node's first term is then the backup's last term plus TERM_STEP.
 */
#define TERM_STEP UINT64_C(86400000)

static const uint8_t record_name[] = {ENGINE_RECORD_RESTORED};

static bool is_time_based(raft_term term)
{
    return term >= TERM_MIN && term < TERM_MAX;
}

raft_term revision_bump_first_term(uint64_t wall_ms, raft_term last_term)
{
    uint64_t now = ms_revision_clock_ms(wall_ms);

    if (now > last_term) {
        return now;
    }
    return is_time_based(last_term) ? last_term + TERM_STEP : last_term;
}

static uint64_t next_long_revision(raft_term term, uint64_t revision)
{
    uint64_t next = is_time_based(term) ? term * REVISION_BUMP_LONG_PER_TERM : 0;

    return next > revision ? next : revision + REVISION_BUMP_FALLBACK;
}

uint64_t revision_bump_next_revision(raft_term term, uint64_t revision)
{
    uint64_t next = is_time_based(term) ? term * REVISION_BUMP_PER_TERM : 0;

    if (revision >= REVISION_BUMP_SHORT_END) {
        return next_long_revision(term, revision);
    }
    /*
     * The result must exceed the backup's revision. If `next`, which comes from the clock, is too
     * low, add REVISION_BUMP_FALLBACK to the backup's revision instead. Also add an offset taken
     * from `next`, so that two restores of the same backup get different revisions.
     */
    return next > revision ? next
                           : revision + REVISION_BUMP_FALLBACK + next % REVISION_BUMP_FALLBACK;
}

bool revision_bump_follows_clock(uint64_t wall_ms, const struct ms_store_meta *backup)
{
    const raft_term term = revision_bump_first_term(wall_ms, 0);
    const uint64_t per_term = backup->revision < REVISION_BUMP_SHORT_END
                                  ? REVISION_BUMP_PER_TERM
                                  : REVISION_BUMP_LONG_PER_TERM;

    return is_time_based(term) && term > backup->applied_term && term * per_term > backup->revision;
}

uint64_t revision_bump_after_promotion(const struct revision_bump_promotion *promotion)
{
    const uint64_t per_ms = promotion->revision < REVISION_BUMP_SHORT_END
                                ? REVISION_BUMP_PER_TERM
                                : REVISION_BUMP_LONG_PER_TERM;
    const uint64_t unknown_ms = promotion->wall_ms - MIN(promotion->wall_ms, promotion->synced_ms);
    const uint64_t by_clock = revision_bump_first_term(promotion->wall_ms, 0) * per_ms;
    const uint64_t known = promotion->is_complete
                               ? promotion->source_revision
                               : MAX(promotion->source_revision, promotion->revision);
    /*
     * Without a complete copy, `known` can come from a restore or a promotion after synced_ms.
     * Adding the time since synced_ms would then pass the clock, and a later restore would move the
     * revision backward. That time is therefore added only if `known` has passed the clock already.
     */
    const uint64_t by_source =
        promotion->is_complete || known > by_clock ? known + unknown_ms * per_ms : known;
    const uint64_t estimate = MIN(MAX(by_clock, by_source), MS_IMPORT_NUMBER_MAX);

    return MAX(estimate, MAX(promotion->revision, promotion->min_revision)) + 1;
}

static int load(void *ctx, const uint8_t *name, size_t name_bytes, const uint8_t *value,
                size_t value_bytes, struct ms_err *err)
{
    struct apply *apply = ctx;
    const bool is_old = value_bytes == REVISION_BUMP_OLD_RECORD_BYTES;
    const bool is_current = value_bytes == REVISION_BUMP_RECORD_BYTES &&
                            value[REVISION_BUMP_OLD_RECORD_BYTES] == REVISION_BUMP_RECORD_FORMAT;

    (void)name;
    if (name_bytes != sizeof(record_name) || !(is_old || is_current)) {
        return ms_err_set(err, MS_ECORRUPT, 0, "cannot decode the restore marker record");
    }
    apply->restored = true;
    apply->restored_by_old_build = is_old;
    apply->restored_term = ms_le_get_u64(value);
    apply->restored_min_revision = revision_bump_record_min_revision(value, value_bytes);
    return MS_OK;
}

int apply_revision_bump_load(struct apply *apply, struct ms_err *err)
{
    return engine_records_with_prefix(apply->engine, record_name, sizeof(record_name), load, apply,
                                      err);
}

int apply_first_of_term(struct apply_step *step, raft_term term)
{
    struct apply *apply = step->apply;
    struct ms_store_meta *meta = step->meta;

    if (!apply->restored || term <= apply->restored_term) {
        return MS_OK;
    }
    meta->revision =
        apply->restored_by_old_build
            ? next_long_revision(term, meta->revision)
            : revision_bump_next_revision(term, MAX(meta->revision, apply->restored_min_revision));
    meta->compact_revision = meta->revision;
    history_size_drop(&apply->history_size, meta->compact_revision);
    apply->restored = false;
    return engine_record_remove(apply->engine, record_name, sizeof(record_name), step->err);
}
