#include "storaged/space/retention.h"

#include <sys/param.h>

static uint64_t period_ms(const struct retention_input *input)
{
    return MAX(input->config->history_retention_ms, RETENTION_MIN_MS);
}

static struct retention_sample *sample_at(struct retention *retention, size_t position)
{
    return &retention->samples[(retention->first + position) % RETENTION_SAMPLES];
}

static void add_sample(struct retention *retention, const struct retention_input *input)
{
    if (retention->count > 0) {
        const struct retention_sample *last = sample_at(retention, retention->count - 1);

        if (last->revision == input->revision || ms_clock_elapsed_ms(last->at, input->now) <=
                                                     period_ms(input) / (RETENTION_SAMPLES / 2)) {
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
        (struct retention_sample){.at = input->now, .revision = input->revision};
}

static bool has_aged(struct retention *retention, size_t position,
                     const struct retention_input *input)
{
    return position < retention->count &&
           ms_clock_elapsed_ms(sample_at(retention, position)->at, input->now) >= period_ms(input);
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

/*
 * Returns the revision up to which history must be compacted to free space. Returns 0 if no such
 * compaction is needed.
 */
static uint64_t forced_revision(const struct retention_input *input)
{
    uint64_t required;

    /*
     * If this member's store is full, compact all history. A follower does so only if the history
     * takes at least RETENTION_FOLLOWER_BYTES_MIN, because the compaction also removes the history
     * of every other member.
     */
    if (input->is_full &&
        (input->is_leader || input->size->bytes >= RETENTION_FOLLOWER_BYTES_MIN)) {
        return input->revision;
    }
    if (input->size->bytes <= input->bytes_max) {
        return 0;
    }
    required = history_size_compaction_target(input->size, input->bytes_max);
    return MAX(required, MIN(history_size_compaction_target(input->size, input->bytes_max / 4 * 3),
                             input->hold));
}

uint64_t retention_standby_bytes_max(uint64_t quota_bytes, uint64_t live_bytes)
{
    const uint64_t rest_bytes = quota_bytes - MIN(live_bytes, quota_bytes);

    return quota_bytes == 0 ? UINT64_MAX : MAX(rest_bytes / 2, HISTORY_SIZE_BUCKET_BYTES);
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
    uint64_t expired;
    uint64_t forced;

    add_sample(retention, input);
    expired = MIN(aged_revision(retention, input), input->hold);
    expired = MIN(expired, input->revision - MIN(revisions, input->revision));
    if (input->is_standby) {
        expired = 0;
    } else if (input->config->history == 0) {
        return (struct retention_decision){.revision = 0};
    }
    forced = forced_revision(input);
    if (forced > input->compact_revision) {
        return (struct retention_decision){.revision = MAX(forced, expired),
                                           .is_forced = forced > expired};
    }
    /*
     * Each history compaction adds an entry to the Raft log. To keep that cost low, compact only
     * when enough revisions have expired.
     */
    if (input->is_leader && expired > input->compact_revision + slack) {
        return (struct retention_decision){.revision = expired};
    }
    return (struct retention_decision){.revision = 0};
}
