/*
 * Tracks where reads meet RocksDB's tombstones, and chooses the next range to purge.
 */
#include "storaged/engine/rocks/tombstones.h"

#include <string.h>
#include <sys/param.h>

/* A read counts only if it meets this many more tombstones than rows. */
#define STEPS_MIN 32

/* A quiet store needs this many deleted rows, and one for every QUIET_KEYS keys. */
#define QUIET_DELETED_MIN 1024
#define QUIET_KEYS        4

/* A busy store pauses after a purge, for this multiple of its duration. */
#define PAUSE_FACTOR 8

static struct ms_bytes first_of(const struct rocks_tombstone_range *range)
{
    return ms_bytes_of(range->first, range->first_bytes);
}

static struct ms_bytes last_of(const struct rocks_tombstone_range *range)
{
    return ms_bytes_of(range->last, range->last_bytes);
}

static struct rocks_tombstone_range shorten(const struct rocks_range *range)
{
    struct rocks_tombstone_range copy = {
        .cf = range->cf,
        .first_bytes = MIN(range->first.len_bytes, ROCKS_TOMBSTONE_BOUND_BYTES),
        .last_bytes = MIN(range->last.len_bytes, ROCKS_TOMBSTONE_BOUND_BYTES)};

    if (copy.first_bytes > 0) {
        memcpy(copy.first, range->first.data, copy.first_bytes);
    }
    if (copy.last_bytes > 0) {
        memcpy(copy.last, range->last.data, copy.last_bytes);
    }
    if (copy.last_bytes == 0 || copy.last_bytes < range->last.len_bytes) {
        memset(copy.last + copy.last_bytes, UINT8_MAX, sizeof(copy.last) - copy.last_bytes);
        copy.last_bytes = sizeof(copy.last);
    }
    return copy;
}

void rocks_tombstones_note(struct rocks_tombstones *tombstones, const struct rocks_range *range,
                           uint64_t rows, uint64_t steps)
{
    struct rocks_tombstone_range *slot = tombstones->ranges;
    struct rocks_tombstone_range noted;

    if (steps < rows + STEPS_MIN) {
        return;
    }
    noted = shorten(range);
    noted.steps = steps;
    (void)pthread_mutex_lock(&tombstones->mutex);
    for (size_t i = 0; i < ROCKS_TOMBSTONE_RANGES; i++) {
        struct rocks_tombstone_range *known = &tombstones->ranges[i];

        if (known->steps > 0 && known->cf == noted.cf &&
            ms_bytes_equal(first_of(known), first_of(&noted))) {
            slot = known;
            noted = ms_bytes_compare(last_of(known), last_of(&noted)) > 0 ? *known : noted;
            break;
        }
        slot = known->steps < slot->steps ? known : slot;
    }
    /*
     * A replaced range passes its steps on, so that many ranges that are read in turn still lead to
     * purges (Metwally, Agrawal and El Abbadi, "Space-Saving", ICDT 2005).
     */
    noted.steps = slot->steps + steps;
    *slot = noted;
    (void)pthread_mutex_unlock(&tombstones->mutex);
}

static bool take_costliest_range(struct rocks_tombstones *tombstones, struct rocks_range *out)
{
    struct rocks_tombstone_range *worst = tombstones->ranges;
    bool is_due;

    (void)pthread_mutex_lock(&tombstones->mutex);
    for (size_t i = 1; i < ROCKS_TOMBSTONE_RANGES; i++) {
        worst = tombstones->ranges[i].steps > worst->steps ? &tombstones->ranges[i] : worst;
    }
    is_due = worst->steps >= ROCKS_TOMBSTONE_STEPS;
    if (is_due) {
        tombstones->purged = *worst;
        worst->steps = 0;
        *out = (struct rocks_range){.cf = worst->cf,
                                    .first = first_of(&tombstones->purged),
                                    .last = last_of(&tombstones->purged)};
    }
    (void)pthread_mutex_unlock(&tombstones->mutex);
    return is_due;
}

/*
 * The number of versions in the history is unknown, so it is compared with the deleted part by its
 * number of revisions.
 */
static bool are_most_versions_deleted(const struct rocks_tombstones *tombstones,
                                      const struct ms_store_meta *meta)
{
    return tombstones->deleted[ROCKS_LAYOUT_VERSIONS] >= MAX(ROCKS_TOMBSTONE_STEPS, meta->keys) &&
           meta->compact_revision - tombstones->purged_to >=
               meta->revision - meta->compact_revision;
}

static bool take_column_family(struct rocks_tombstones *tombstones,
                               const struct rocks_tombstone_facts *facts, struct rocks_range *out)
{
    const bool is_quiet =
        ms_clock_elapsed_ms(tombstones->committed_at, facts->now) >= ROCKS_TOMBSTONE_QUIET_MS;
    const uint64_t quiet_deleted = MAX(QUIET_DELETED_MIN, facts->meta.keys / QUIET_KEYS);
    const bool are_versions_due = facts->is_vacuumed && facts->now.ns >= tombstones->resume_at.ns &&
                                  are_most_versions_deleted(tombstones, &facts->meta);

    for (size_t cf = 0; cf < ROCKS_LAYOUT_CF_COUNT; cf++) {
        const bool is_versions = cf == ROCKS_LAYOUT_VERSIONS;

        if ((is_versions && are_versions_due) ||
            (is_quiet && tombstones->deleted[cf] >= quiet_deleted)) {
            tombstones->deleted[cf] = 0;
            if (is_versions) {
                tombstones->purged_to = facts->meta.compact_revision;
            }
            *out = (struct rocks_range){.cf = cf};
            return true;
        }
    }
    return false;
}

/* Forgets the reads of the purged range, including those that ran during the purge. */
static void end_purge(struct rocks_tombstones *tombstones, struct ms_instant now)
{
    const struct rocks_tombstone_range *purged = &tombstones->purged;
    const uint64_t took_ms = ms_clock_elapsed_ms(tombstones->started_at, now);

    tombstones->resume_at = ms_clock_add_ms(now, PAUSE_FACTOR * took_ms);
    tombstones->started_at.ns = 0;
    (void)pthread_mutex_lock(&tombstones->mutex);
    for (size_t i = 0; i < ROCKS_TOMBSTONE_RANGES; i++) {
        struct rocks_tombstone_range *known = &tombstones->ranges[i];

        if (known->cf == purged->cf && ms_bytes_compare(first_of(known), first_of(purged)) >= 0 &&
            ms_bytes_compare(last_of(known), last_of(purged)) <= 0) {
            known->steps = 0;
        }
    }
    (void)pthread_mutex_unlock(&tombstones->mutex);
}

bool rocks_tombstones_decide(struct rocks_tombstones *tombstones,
                             const struct rocks_tombstone_facts *facts, struct rocks_range *out)
{
    if (facts->commits != tombstones->commits) {
        tombstones->commits = facts->commits;
        tombstones->committed_at = facts->now;
    }
    if (facts->is_compacting) {
        return false;
    }
    if (tombstones->started_at.ns != 0) {
        end_purge(tombstones, facts->now);
    }
    if (!facts->may_compact) {
        return false;
    }
    if (take_column_family(tombstones, facts, out)) {
        tombstones->purged = shorten(out);
    } else if (facts->now.ns < tombstones->resume_at.ns || !take_costliest_range(tombstones, out)) {
        return false;
    }
    tombstones->started_at = facts->now;
    return true;
}
