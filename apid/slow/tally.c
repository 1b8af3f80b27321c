#include "apid/slow/tally.h"

#include <string.h>
#include <sys/param.h>

#include "common/base/ascii.h"

#define HALF_LIFE_NS (4000 * MS_CLOCK_NS_PER_MS)

uint64_t tally_add(struct tally *tally, const struct store_trace *trace, uint64_t threshold_ns,
                   uint64_t travel_ns)
{
    const uint64_t *ns = trace->ns;
    const uint64_t peers_ns = ns[STORE_STAGE_REPLICATION] + ns[STORE_STAGE_READ_INDEX];
    const uint64_t apply_ns = ns[STORE_STAGE_APPLY_WAIT] + ns[STORE_STAGE_APPLY];
    const uint64_t execution_ns = ns[STORE_STAGE_EXECUTION] + ns[STORE_STAGE_RESPONSE];
    const uint64_t total_ns = ns[STORE_STAGE_APID] + peers_ns + apply_ns + execution_ns;
    uint64_t *sums = tally->totals.sums;

    if (total_ns - MIN(peers_ns, travel_ns) < threshold_ns) {
        return 0;
    }
    sums[MS_SUM_REQUESTS]++;
    sums[MS_SUM_TOTAL_MS] += total_ns / MS_CLOCK_NS_PER_MS;
    sums[MS_SUM_APPLY_MS] += apply_ns / MS_CLOCK_NS_PER_MS;
    /* A write that times out in the queue never reaches the stage of replication. */
    if (ns[STORE_STAGE_REPLICATION] + ns[STORE_STAGE_APPLY] > 0 ||
        trace->stage == STORE_STAGE_APID) {
        sums[MS_SUM_WRITES_MS] += total_ns / MS_CLOCK_NS_PER_MS;
    } else {
        sums[MS_SUM_EXECUTION_MS] += execution_ns / MS_CLOCK_NS_PER_MS;
    }
    return total_ns / MS_CLOCK_NS_PER_MS;
}

/* Casts a vote. If a name now leads by a third of all votes, copies it to `winner`. */
static void cast(struct tally_vote *vote, struct ms_bytes name, uint64_t weight_ms,
                 struct ms_instant now, char winner[static MS_SLOW_NAME_BYTES])
{
    const uint64_t period = MAX(now.ns / HALF_LIFE_NS, vote->period);
    const uint64_t halvings = MIN(period - vote->period, 63);
    char text[MS_SLOW_NAME_BYTES] = {0};

    /* The name ends before an unprintable byte, so that a prefix is still a prefix of the key. */
    (void)ms_ascii_copy(text, sizeof(text), name, '\0');
    vote->period = period;
    vote->total_ms = (vote->total_ms >> halvings) + weight_ms;
    vote->lead_ms >>= halvings;
    if (strcmp(vote->name, text) == 0) {
        vote->lead_ms += weight_ms;
    } else if (vote->lead_ms >= weight_ms) {
        vote->lead_ms -= weight_ms;
    } else {
        vote->lead_ms = weight_ms - vote->lead_ms;
        memcpy(vote->name, text, sizeof(text));
    }
    if (vote->lead_ms > vote->total_ms / 3) {
        memcpy(winner, vote->name, sizeof(vote->name));
    }
}

void tally_attribute(struct tally *tally, const char *client, struct ms_bytes key,
                     uint64_t duration_ms, struct ms_instant now)
{
    struct ms_slow_source *source = &tally->totals.source;
    size_t end = 0;

    *source = (struct ms_slow_source){0};
    cast(&tally->client, ms_bytes_of_text(client), duration_ms, now, source->client);
    for (size_t i = 0; i < sizeof(tally->prefixes) / sizeof(tally->prefixes[0]); i++) {
        const size_t from = end + 1; /* A leading slash does not end a level. */
        const uint8_t *slash =
            from < key.len_bytes ? memchr(key.data + from, '/', key.len_bytes - from) : NULL;

        end = slash != NULL ? (size_t)(slash - key.data) + 1 : key.len_bytes;
        cast(&tally->prefixes[i], ms_bytes_of(key.data, end), duration_ms, now, source->prefix);
    }
}
