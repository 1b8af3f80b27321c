#include "raftd/reports/codec.h"

#include <stdbool.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/err.h"
#include "common/base/le.h"

#define FIELD_HEADER_BYTES 2u
#define NUMBER_BYTES       8u
#define ROUND_TRIP_BYTES   16u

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
};

static uint8_t *put_number(uint8_t *at, enum tag tag, uint64_t value)
{
    at[0] = (uint8_t)tag;
    at[1] = NUMBER_BYTES;
    ms_le_put_u64(at + FIELD_HEADER_BYTES, value);
    return at + FIELD_HEADER_BYTES + NUMBER_BYTES;
}

_Static_assert(sizeof(struct ms_running_hash) == 104, "another layout needs another tag");

static uint8_t *put_running_hash(uint8_t *at, const struct ms_running_hash *hash)
{
    uint64_t words[MS_RUNNING_HASH_WORDS];

    memcpy(words, hash, sizeof(words));
    *at++ = TAG_RUNNING_HASH;
    *at++ = sizeof(words);
    for (size_t i = 0; i < MS_RUNNING_HASH_WORDS; i++, at += NUMBER_BYTES) {
        ms_le_put_u64(at, words[i]);
    }
    return at;
}

size_t report_codec_encode(const struct ms_member_report *report,
                           uint8_t dst[static REPORT_CODEC_BYTES_MAX])
{
    const size_t version_bytes = strnlen(report->version, sizeof(report->version));
    uint8_t *at = dst;

    at = put_number(at, TAG_COMMIT, report->commit);
    at = put_number(at, TAG_APPLIED, report->applied);
    at = put_number(at, TAG_SIZE, report->size_bytes);
    at = put_number(at, TAG_PROBLEMS, report->problems);
    at = put_number(at, TAG_IS_LEADER, report->is_leader);
    at[0] = TAG_VERSION;
    at[1] = (uint8_t)version_bytes;
    memcpy(at + FIELD_HEADER_BYTES, report->version, version_bytes);
    at += FIELD_HEADER_BYTES + version_bytes;
    if (report->placement.is_set != 0) {
        at[0] = TAG_PLACEMENT;
        at[1] = (uint8_t)ms_placement_encode(&report->placement, at + FIELD_HEADER_BYTES);
        at += FIELD_HEADER_BYTES + at[1];
    }
    if (report->is_unelectable != 0) {
        at = put_number(at, TAG_IS_UNELECTABLE, 1);
    }
    if (report->voters_hash != 0) {
        at = put_number(at, TAG_VOTERS_HASH, report->voters_hash);
        at = put_number(at, TAG_VOTER_SET, report->voter_set);
    }
    if (report->wall_ms != 0) {
        at = put_number(at, TAG_WALL_CLOCK, report->wall_ms);
    }
    if (report->checkpoint_format != 0) {
        at = put_number(at, TAG_CHECKPOINT_FORMAT, report->checkpoint_format);
    }
    if (report->running_hash.round != 0) {
        at = put_running_hash(at, &report->running_hash);
    }
    for (uint32_t i = 0; i < report->round_trip_count; i++) {
        at[0] = TAG_ROUND_TRIP;
        at[1] = ROUND_TRIP_BYTES;
        ms_le_put_u64(at + FIELD_HEADER_BYTES, report->round_trips[i].to);
        ms_le_put_u64(at + FIELD_HEADER_BYTES + NUMBER_BYTES, report->round_trips[i].time_us);
        at += FIELD_HEADER_BYTES + ROUND_TRIP_BYTES;
    }
    return (size_t)(at - dst);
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

static bool get_running_hash(const uint8_t *value, size_t len_bytes, struct ms_running_hash *out)
{
    uint64_t words[MS_RUNNING_HASH_WORDS];

    if (len_bytes != sizeof(words)) {
        return false;
    }
    for (size_t i = 0; i < MS_RUNNING_HASH_WORDS; i++) {
        words[i] = ms_le_get_u64(value + i * NUMBER_BYTES);
    }
    memcpy(out, words, sizeof(words));
    return out->round != 0;
}

/* Stores one field in *report. Returns false if its value is invalid. */
static bool get_field(uint8_t tag, const uint8_t *value, size_t len_bytes,
                      struct ms_member_report *report)
{
    const bool is_number = len_bytes == NUMBER_BYTES;
    const uint64_t number = is_number ? ms_le_get_u64(value) : 0;

    switch ((enum tag)tag) {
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
        return get_version(value, len_bytes, report);
    case TAG_PLACEMENT:
        return ms_placement_decode(value, len_bytes, &report->placement) != 0;
    case TAG_IS_UNELECTABLE:
        report->is_unelectable = number != 0;
        return is_number;
    case TAG_VOTERS_HASH:
        report->voters_hash = number;
        return is_number;
    case TAG_VOTER_SET:
        report->voter_set = number;
        return is_number;
    case TAG_WALL_CLOCK:
        report->wall_ms = number;
        return is_number;
    case TAG_CHECKPOINT_FORMAT:
        report->checkpoint_format = number;
        return is_number;
    case TAG_RUNNING_HASH:
        return get_running_hash(value, len_bytes, &report->running_hash);
    case TAG_ROUND_TRIP:
        if (len_bytes == ROUND_TRIP_BYTES && report->round_trip_count < MS_ROUND_TRIPS_MAX) {
            report->round_trips[report->round_trip_count++] = (struct ms_round_trip){
                .to = ms_le_get_u64(value), .time_us = ms_le_get_u64(value + NUMBER_BYTES)};
        }
        return len_bytes == ROUND_TRIP_BYTES;
    }
    return true;
}

int report_codec_decode(const uint8_t *data, size_t len_bytes, struct ms_member_report *out)
{
    struct ms_member_report report = {0};

    for (size_t at = 0; at < len_bytes; at += FIELD_HEADER_BYTES + data[at + 1]) {
        const size_t left_bytes = len_bytes - at;

        if (left_bytes < FIELD_HEADER_BYTES || left_bytes - FIELD_HEADER_BYTES < data[at + 1] ||
            !get_field(data[at], data + at + FIELD_HEADER_BYTES, data[at + 1], &report)) {
            return MS_EPROTO;
        }
    }
    *out = report;
    return MS_OK;
}
