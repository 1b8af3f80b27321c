#include "raftd/leader/change.h"

#include <inttypes.h>
#include <stdio.h>

#include "common/base/le.h"

static const struct {
    const char *name;
    bool is_planned;
    const char *text;
} causes[] = {
#define ROW(id, name, is_planned, text) {name, is_planned, text},
    LEADER_CAUSES(ROW)
#undef ROW
};

void leader_change_encode(const struct leader_change *change,
                          uint8_t dst[static LEADER_CHANGE_BYTES])
{
    ms_le_put_u64(dst, change->term);
    ms_le_put_u64(dst + 8, change->previous);
    ms_le_put_u64(dst + 16, change->silent_ms);
    ms_le_put_u64(dst + 24, change->age_ms);
    dst[32] = (uint8_t)change->cause;
    dst[33] = change->is_elected;
}

int leader_change_decode(const uint8_t *data, size_t len_bytes, struct leader_change *out)
{
    if (len_bytes < LEADER_CHANGE_BYTES) {
        return MS_EPROTO;
    }
    *out = (struct leader_change){
        .term = ms_le_get_u64(data),
        .previous = ms_le_get_u64(data + 8),
        .silent_ms = ms_le_get_u64(data + 16),
        .age_ms = ms_le_get_u64(data + 24),
        .cause = data[32] < LEADER_CAUSE_COUNT ? (enum leader_cause)data[32] : LEADER_CAUSE_UNKNOWN,
        .is_elected = data[33] != 0,
    };
    return MS_OK;
}

const char *leader_cause_name(enum leader_cause cause)
{
    return causes[cause].name;
}

bool leader_cause_is_planned(enum leader_cause cause)
{
    return causes[cause].is_planned;
}

bool leader_cause_is_silence(enum leader_cause cause)
{
    return cause == LEADER_CAUSE_TIMEOUT || cause == LEADER_CAUSE_CONNECTION_LOST ||
           cause == LEADER_CAUSE_LEADER_DOWN;
}

void leader_change_explain(const struct leader_change *change,
                           char dst[static LEADER_CHANGE_TEXT_BYTES])
{
    const char *text = causes[change->cause].text;
    char who[56] = "the previous leader";

    if (change->previous != 0) {
        (void)snprintf(who, sizeof(who), "the previous leader, member %" PRIu64 ",",
                       change->previous);
    }
    if (change->cause == LEADER_CAUSE_BOOTSTRAP || change->cause == LEADER_CAUSE_STARTUP) {
        (void)snprintf(dst, LEADER_CHANGE_TEXT_BYTES, "%s", text);
    } else if (leader_cause_is_silence(change->cause)) {
        (void)snprintf(dst, LEADER_CHANGE_TEXT_BYTES, "%s %s; it was silent for %" PRIu64 " ms",
                       who, text, change->silent_ms);
    } else {
        (void)snprintf(dst, LEADER_CHANGE_TEXT_BYTES, "%s %s", who, text);
    }
}
