#include "raftd/leader/change.h"

#include <inttypes.h>
#include <stdio.h>

#include "common/base/wire.h"
#include "common/status/member_names.h"

static const struct {
    const char *name;
    bool is_planned;
    const char *text;
} causes[] = {
#define ROW(id, name, is_planned, text) {name, is_planned, text},
    LEADER_CAUSES(ROW)
#undef ROW
};

/* Any further bytes are ignored, so that a later release may add fields. */
static void wire_change(struct ms_wire *wire, struct leader_change *change)
{
    MS_WIRE_U64(wire, &change->term);
    MS_WIRE_U64(wire, &change->previous);
    MS_WIRE_U64(wire, &change->silent_ms);
    MS_WIRE_U64(wire, &change->age_ms);
    MS_WIRE_U8(wire, &change->cause);
    MS_WIRE_U8(wire, &change->is_elected);
}

void leader_change_encode(const struct leader_change *change,
                          uint8_t dst[static LEADER_CHANGE_BYTES])
{
    struct ms_wire wire = ms_wire_writer(dst, LEADER_CHANGE_BYTES);

    wire_change(&wire, (struct leader_change *)change);
}

int leader_change_decode(const uint8_t *data, size_t len_bytes, struct leader_change *out)
{
    struct ms_wire wire = ms_wire_reader(data, len_bytes);

    if (len_bytes < LEADER_CHANGE_BYTES) {
        return MS_EPROTO;
    }
    wire_change(&wire, out);
    if (out->cause >= LEADER_CAUSE_COUNT) {
        out->cause = LEADER_CAUSE_UNKNOWN;
    }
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
    char who[32 + MS_MEMBER_LABEL_BYTES] = "the previous leader";

    if (change->previous != 0) {
        (void)snprintf(who, sizeof(who), "the previous leader, member %s,",
                       MS_MEMBER(change->previous));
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
