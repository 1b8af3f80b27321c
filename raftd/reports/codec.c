#include "raftd/reports/codec.h"

#include <string.h>
#include <sys/param.h>

#include "common/base/ascii.h"
#include "common/base/err.h"
#include "common/base/wire.h"

enum tag {
    TAG_COMMIT = 1,
    TAG_APPLIED = 2,
    TAG_SIZE = 3,
    TAG_PROBLEMS = 4,
    TAG_IS_LEADER = 5,
    TAG_VERSION = 6,
    TAG_PLACEMENT = 7,
    TAG_IS_UNELECTABLE = 8,
    TAG_ROUND_TRIP = 9,
    TAG_VOTERS_HASH = 10,
    TAG_VOTER_SET = 11,
    TAG_WALL_CLOCK = 12,
    TAG_RUNNING_HASH = 13,
    TAG_CHECKPOINT_FORMAT = 14,
    TAG_SLOW_SIGNALS = 15,
    TAG_SLOW_CLIENT = 16,
    TAG_SLOW_PREFIX = 17,
    TAG_WAIT = 18,
    TAG_BLOCKED_SET = 19,
    TAG_IS_QUORUM_STALLED = 20,
};

struct field {
    enum tag tag;
    struct ms_bytes value;
};

static void wire_field(struct ms_wire *wire, struct field *field)
{
    MS_WIRE_U8(wire, &field->tag);
    MS_WIRE_U8(wire, &field->value.len_bytes);
    ms_wire_borrow(wire, &field->value.data, &field->value.len_bytes);
}

static_assert(sizeof(struct ms_running_hash) == 104 && sizeof(struct ms_round_trip) == 16 &&
                  sizeof(struct ms_slow_signals) == 80 && sizeof(struct ms_member_wait) == 16,
              "another layout needs another tag");

/* A value that is one 64-bit number, or a struct of them. */
static void wire_numbers(struct ms_wire *wire, uint64_t *numbers, size_t len_bytes)
{
    for (size_t i = 0; i < len_bytes / sizeof(*numbers); i++) {
        MS_WIRE_U64(wire, &numbers[i]);
    }
}

static void put_bytes(struct ms_wire *wire, enum tag tag, const void *data, size_t len_bytes)
{
    wire_field(wire, &(struct field){tag, ms_bytes_of(data, len_bytes)});
}

static void put_numbers(struct ms_wire *wire, enum tag tag, const void *numbers, size_t len_bytes)
{
    uint8_t value[UINT8_MAX];
    struct ms_wire value_wire = ms_wire_writer(value, sizeof(value));

    wire_numbers(&value_wire, (uint64_t *)numbers, len_bytes);
    put_bytes(wire, tag, value, value_wire.used_bytes);
}

static void put_number(struct ms_wire *wire, enum tag tag, uint64_t number)
{
    put_numbers(wire, tag, &number, sizeof(number));
}

/* A receiver reads a missing field as zero. */
static void put_nonzero(struct ms_wire *wire, enum tag tag, uint64_t number)
{
    if (number != 0) {
        put_number(wire, tag, number);
    }
}

size_t report_codec_encode(const struct ms_member_report *report,
                           uint8_t dst[static REPORT_CODEC_BYTES_MAX])
{
    struct ms_wire wire = ms_wire_writer(dst, REPORT_CODEC_BYTES_MAX);
    uint8_t placement[MS_PLACEMENT_BYTES_MAX];

    put_number(&wire, TAG_COMMIT, report->commit);
    put_number(&wire, TAG_APPLIED, report->applied);
    put_number(&wire, TAG_SIZE, report->size_bytes);
    put_number(&wire, TAG_PROBLEMS, report->problems);
    put_number(&wire, TAG_IS_LEADER, report->is_leader);
    put_bytes(&wire, TAG_VERSION, report->version,
              strnlen(report->version, sizeof(report->version)));
    if (report->placement.is_set != 0) {
        put_bytes(&wire, TAG_PLACEMENT, placement,
                  ms_placement_encode(&report->placement, placement));
    }
    put_nonzero(&wire, TAG_IS_UNELECTABLE, report->is_unelectable);
    put_nonzero(&wire, TAG_VOTERS_HASH, report->voters_hash);
    put_nonzero(&wire, TAG_VOTER_SET, report->voter_set);
    put_nonzero(&wire, TAG_BLOCKED_SET, report->blocked_set);
    put_nonzero(&wire, TAG_IS_QUORUM_STALLED, report->is_quorum_stalled);
    put_nonzero(&wire, TAG_WALL_CLOCK, report->wall_ms);
    put_nonzero(&wire, TAG_CHECKPOINT_FORMAT, report->checkpoint_format);
    if (report->running_hash.round != 0) {
        put_numbers(&wire, TAG_RUNNING_HASH, &report->running_hash, sizeof(report->running_hash));
    }
    if (report->wait.reason != 0) {
        put_numbers(&wire, TAG_WAIT, &report->wait, sizeof(report->wait));
    }
    for (uint32_t i = 0; i < report->round_trip_count; i++) {
        put_numbers(&wire, TAG_ROUND_TRIP, &report->round_trips[i], sizeof(report->round_trips[i]));
    }
    put_numbers(&wire, TAG_SLOW_SIGNALS, &report->slow.signals, sizeof(report->slow.signals));
    put_bytes(&wire, TAG_SLOW_CLIENT, report->slow.source.client,
              strlen(report->slow.source.client));
    put_bytes(&wire, TAG_SLOW_PREFIX, report->slow.source.prefix,
              strlen(report->slow.source.prefix));
    return wire.used_bytes;
}

static uint32_t known_problems(uint64_t problems)
{
    uint64_t known = 0;

#define ROW(enumerator, bit, name, description) known |= MS_PROBLEM_##enumerator;
    MS_PROBLEM_LIST(ROW)
#undef ROW
    return (uint32_t)(problems & known) | ((problems & ~known) != 0 ? MS_PROBLEM_OTHER : 0);
}

static bool get_version(const uint8_t *value, size_t len_bytes, struct ms_member_report *report)
{
    for (size_t i = 0; i < len_bytes; i++) {
        if (value[i] <= ' ' || value[i] > '~') {
            return false;
        }
    }
    memset(report->version, 0, sizeof(report->version));
    memcpy(report->version, value, MIN(len_bytes, sizeof(report->version) - 1));
    return true;
}

/* Returns false if the name is too long or not printable. */
static bool get_name(struct ms_bytes value, char dst[static MS_SLOW_NAME_BYTES])
{
    memset(dst, 0, MS_SLOW_NAME_BYTES);
    return ms_bytes_equal_text(value, ms_ascii_copy(dst, MS_SLOW_NAME_BYTES, value, '?'));
}

static bool get_numbers(struct ms_bytes value, void *numbers, size_t len_bytes)
{
    struct ms_wire wire = ms_wire_reader(value.data, value.len_bytes);

    wire_numbers(&wire, numbers, len_bytes);
    return ms_wire_is_complete(&wire);
}

/* Stores one field in *report. Returns false if its value is invalid. */
static bool get_field(enum tag tag, struct ms_bytes value, struct ms_member_report *report)
{
    uint64_t number = 0;
    const bool is_number = get_numbers(value, &number, sizeof(number));

    switch (tag) {
    case TAG_COMMIT:
        report->commit = number;
        return is_number;
    case TAG_APPLIED:
        report->applied = number;
        return is_number;
    case TAG_SIZE:
        report->size_bytes = number;
        return is_number;
    case TAG_PROBLEMS:
        report->problems = known_problems(number);
        return is_number;
    case TAG_IS_LEADER:
        report->is_leader = number != 0;
        return is_number;
    case TAG_VERSION:
        return get_version(value.data, value.len_bytes, report);
    case TAG_PLACEMENT:
        return ms_placement_decode(value.data, value.len_bytes, &report->placement) != 0;
    case TAG_IS_UNELECTABLE:
        report->is_unelectable = number != 0;
        return is_number;
    case TAG_VOTERS_HASH:
        report->voters_hash = number;
        return is_number;
    case TAG_VOTER_SET:
        report->voter_set = number;
        return is_number;
    case TAG_BLOCKED_SET:
        report->blocked_set = number;
        return is_number;
    case TAG_IS_QUORUM_STALLED:
        report->is_quorum_stalled = number != 0;
        return is_number;
    case TAG_WALL_CLOCK:
        report->wall_ms = number;
        return is_number;
    case TAG_CHECKPOINT_FORMAT:
        report->checkpoint_format = number;
        return is_number;
    case TAG_RUNNING_HASH:
        return get_numbers(value, &report->running_hash, sizeof(report->running_hash)) &&
               report->running_hash.round != 0;
    case TAG_SLOW_SIGNALS:
        return get_numbers(value, &report->slow.signals, sizeof(report->slow.signals));
    case TAG_SLOW_CLIENT:
        return get_name(value, report->slow.source.client);
    case TAG_SLOW_PREFIX:
        return get_name(value, report->slow.source.prefix);
    case TAG_WAIT:
        return get_numbers(value, &report->wait, sizeof(report->wait));
    case TAG_ROUND_TRIP:
        if (report->round_trip_count == MS_ROUND_TRIPS_MAX) {
            return value.len_bytes == sizeof(struct ms_round_trip);
        }
        return get_numbers(value, &report->round_trips[report->round_trip_count++],
                           sizeof(struct ms_round_trip));
    }
    return true;
}

int report_codec_decode(const uint8_t *data, size_t len_bytes, struct ms_member_report *out)
{
    struct ms_member_report report = {0};
    struct ms_wire wire = ms_wire_reader(data, len_bytes);
    struct field field = {0};

    while (ms_wire_left_bytes(&wire) > 0) {
        wire_field(&wire, &field);
        if (wire.has_failed || !get_field(field.tag, field.value, &report)) {
            return MS_EPROTO;
        }
    }
    *out = report;
    return MS_OK;
}
