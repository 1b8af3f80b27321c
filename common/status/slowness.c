#include "common/status/slowness.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "common/base/clock.h"
#include "common/node/quorum.h"
#include "common/status/member_names.h"

/* A write can wait for two syncs on each of two members, so it can meet one delay this often. */
#define DELAYS_PER_REQUEST 4

/* ---- the diagnosis ---- */

static const struct ms_slow_facts *facts_of(const struct ms_raft_status *raft, node_id id)
{
    static const struct ms_slow_facts none;

    for (uint32_t i = 0; i < raft->member_count; i++) {
        if (raft->members[i].id == id && raft->members[i].health.has_report != 0) {
            return &raft->members[i].health.report.slow;
        }
    }
    return &none;
}

static bool is_lasting(const struct ms_slow_facts *facts, enum ms_slow_signal signal)
{
    return (facts->signals.lasting >> signal & 1) != 0;
}

/*
 * Makes a signal of the member `at` the cause in *slow, unless that has one with a higher level.
 * Returns false if the signal is absent, or is both occasional and too small to explain anything.
 */
static bool consider(const struct ms_raft_status *raft, node_id at, enum ms_slow_signal signal,
                     struct ms_slowness *slow)
{
    static const struct {
        enum ms_slow_cause cause;
        bool is_delay;
        bool is_link;
        bool is_load;
    } signals[MS_SIGNAL_COUNT] = {
        [MS_SIGNAL_REQUESTS] = {MS_SLOW_UNKNOWN, .is_load = true},
        [MS_SIGNAL_EXECUTION] = {MS_SLOW_READS, .is_load = true},
        [MS_SIGNAL_APPLY_WAIT] = {MS_SLOW_APPLY, .is_load = true},
        [MS_SIGNAL_WRITES] = {MS_SLOW_WRITES, .is_load = true},
        [MS_SIGNAL_DISK] = {MS_SLOW_DISK, .is_delay = true},
        [MS_SIGNAL_APPLY] = {MS_SLOW_APPLY, .is_delay = true, .is_load = true},
        [MS_SIGNAL_LINK] = {MS_SLOW_LINK, .is_delay = true, .is_link = true},
        [MS_SIGNAL_SATURATION] = {MS_SLOW_BANDWIDTH, .is_link = true, .is_load = true},
    };
    const struct ms_slow_facts *facts = facts_of(raft, at);
    const uint64_t level = facts->signals.levels[signal];
    const bool explains = slow->request_ms > 0 && (!signals[signal].is_delay ||
                                                   level >= slow->request_ms / DELAYS_PER_REQUEST);

    if (level == 0 || !(explains || is_lasting(facts, signal))) {
        return false;
    }
    if (level > slow->level) {
        /* A flood can be the reason why a disk or a link is slow. */
        const bool is_load = signals[signal].is_load || is_lasting(facts, MS_SIGNAL_WRITES);

        slow->cause = signals[signal].cause;
        slow->at = at;
        slow->peer = signals[signal].is_link ? facts->signals.leader : 0;
        slow->level = level;
        slow->source = is_load ? &facts->source : NULL;
    }
    return true;
}

/* Like consider(), for the same signal of every member. */
static bool consider_all(const struct ms_raft_status *raft, enum ms_slow_signal signal,
                         struct ms_slowness *slow)
{
    for (uint32_t i = 0; i < raft->member_count; i++) {
        (void)consider(raft, raft->members[i].id, signal, slow);
    }
    return slow->cause != MS_SLOW_NONE;
}

/* Replays take CPU time from everything else, so they also make applying entries look slow. */
static bool consider_replays(const struct ms_raft_status *raft, struct ms_slowness *slow)
{
    const struct ms_slow_facts *facts = facts_of(raft, slow->member);

    if ((facts->signals.lasting & MS_SLOW_REPLAYS_BIT) == 0) {
        return false;
    }
    slow->cause = MS_SLOW_REPLAYS;
    slow->at = slow->member;
    slow->source = &facts->source;
    return true;
}

/* Considers what delays a member's copy of the log: its disk, and its link to the leader. */
static bool consider_replica(const struct ms_raft_status *raft, node_id at,
                             struct ms_slowness *slow)
{
    const bool has_slow_disk = consider(raft, at, MS_SIGNAL_DISK, slow);

    return consider(raft, at, MS_SIGNAL_LINK, slow) || has_slow_disk;
}

/* Considers the slow voters. They delay other members only if there is no quorum without them. */
static bool consider_quorum(const struct ms_raft_status *raft, struct ms_slowness *slow)
{
    struct ms_slowness worst = *slow;
    uint32_t voters = 0;
    uint32_t fast = 0;

    for (uint32_t i = 0; i < raft->member_count; i++) {
        const struct ms_status_member *member = &raft->members[i];

        if (member->role != MS_MEMBER_LEARNER) {
            voters++;
            fast += !consider_replica(raft, member->id, &worst) && member->health.has_report != 0 &&
                    member->health.report.problems == 0;
        }
    }
    if (fast < ms_quorum(voters)) {
        *slow = worst;
    }
    return slow->cause != MS_SLOW_NONE;
}

/*
 * Finds the first cause that fits. Writes also pile up behind a slow disk or link, so those come
 * before a flood. A flood keeps the state machine and the links busy, so it comes before them.
 */
static bool explain_requests(const struct ms_raft_status *raft, struct ms_slowness *slow)
{
    const node_id self = slow->member;

    if (is_lasting(facts_of(raft, self), MS_SIGNAL_EXECUTION)) {
        return consider(raft, self, MS_SIGNAL_EXECUTION, slow);
    }
    return consider_replica(raft, self, slow) || consider_quorum(raft, slow) ||
           consider(raft, raft->leader, MS_SIGNAL_DISK, slow) ||
           consider_all(raft, MS_SIGNAL_WRITES, slow) || consider_replays(raft, slow) ||
           consider(raft, self, MS_SIGNAL_APPLY, slow) ||
           consider(raft, self, MS_SIGNAL_EXECUTION, slow) ||
           consider(raft, self, MS_SIGNAL_SATURATION, slow) ||
           consider(raft, self, MS_SIGNAL_APPLY_WAIT, slow) ||
           consider_all(raft, MS_SIGNAL_SATURATION, slow) ||
           consider(raft, self, MS_SIGNAL_REQUESTS, slow);
}

struct ms_slowness ms_slowness_diagnose(const struct ms_raft_status *raft, node_id member)
{
    const struct ms_slow_facts *facts = facts_of(raft, member);
    struct ms_slowness slow = {.member = member};

    if (is_lasting(facts, MS_SIGNAL_REQUESTS)) {
        slow.request_ms = facts->signals.levels[MS_SIGNAL_REQUESTS];
        (void)explain_requests(raft, &slow);
    } else if (!consider_replica(raft, member, &slow) &&
               consider(raft, member, MS_SIGNAL_APPLY, &slow)) {
        (void)consider_replays(raft, &slow);
    }
    return slow;
}

/* ---- text ---- */

const char *ms_slowness_cause_name(enum ms_slow_cause cause)
{
    static const char *const names[] = {
        [MS_SLOW_NONE] = "none",      [MS_SLOW_DISK] = "disk",
        [MS_SLOW_LINK] = "link",      [MS_SLOW_BANDWIDTH] = "bandwidth",
        [MS_SLOW_APPLY] = "apply",    [MS_SLOW_READS] = "reads",
        [MS_SLOW_WRITES] = "writes",  [MS_SLOW_REPLAYS] = "replays",
        [MS_SLOW_UNKNOWN] = "unknown"};

    return names[cause];
}

__attribute__((format(printf, 2, 3))) static void append(char dst[static MS_SLOWNESS_TEXT_BYTES],
                                                         const char *format, ...)
{
    const size_t used = strlen(dst);
    va_list args;

    va_start(args, format);
    (void)vsnprintf(dst + used, MS_SLOWNESS_TEXT_BYTES - used, format, args);
    va_end(args);
}

static void append_cause(const struct ms_slowness *slow, char dst[static MS_SLOWNESS_TEXT_BYTES])
{
    const char *at = MS_MEMBER(slow->at);
    char time[MS_CLOCK_DURATION_BYTES];

    ms_clock_format_duration(slow->level, time);
    switch (slow->cause) {
    case MS_SLOW_DISK:
        append(dst, "the disk of member %s takes %s per write", at, time);
        break;
    case MS_SLOW_LINK:
        append(dst, "the link between members %s and %s takes %s per round trip", at,
               MS_MEMBER(slow->peer), time);
        break;
    case MS_SLOW_BANDWIDTH:
        append(dst, "the link between members %s and %s is saturated", at, MS_MEMBER(slow->peer));
        break;
    case MS_SLOW_APPLY:
        append(dst, "applying writes takes member %s about %s", at, time);
        break;
    case MS_SLOW_READS:
        append(dst, "it serves large lists or other expensive reads");
        break;
    case MS_SLOW_WRITES:
        append(dst, "member %s gets a flood of writes, %" PRIu64 " at a time", at, slow->level);
        break;
    case MS_SLOW_REPLAYS:
        append(dst, "member %s replays much history to watches", at);
        break;
    case MS_SLOW_NONE:
    case MS_SLOW_UNKNOWN:
        append(dst, "no cause stands out, so check its CPU and its log");
        break;
    }
}

const char *ms_slowness_describe(const struct ms_slowness *slow,
                                 char dst[static MS_SLOWNESS_TEXT_BYTES])
{
    const bool has_client = slow->source != NULL && slow->source->client[0] != '\0';
    const bool has_prefix = slow->source != NULL && slow->source->prefix[0] != '\0';
    char time[MS_CLOCK_DURATION_BYTES];

    dst[0] = '\0';
    if (slow->request_ms > 0) {
        ms_clock_format_duration(slow->request_ms, time);
        append(dst, "slow requests on member %s take %s: ", MS_MEMBER(slow->member), time);
    }
    append_cause(slow, dst);
    if (has_client || has_prefix) {
        append(dst, "; the %s are mainly", slow->cause == MS_SLOW_REPLAYS ? "watches" : "requests");
    }
    if (has_prefix) {
        append(dst, " for prefix \"%.*s\"", MS_SLOW_NAME_BYTES, slow->source->prefix);
    }
    if (has_client) {
        append(dst, " from client %.*s", MS_SLOW_NAME_BYTES, slow->source->client);
    }
    return dst;
}
