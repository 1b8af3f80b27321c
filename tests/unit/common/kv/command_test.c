/*
 * Tests that commands survive encoding, and that invalid encodings are rejected.
 */
#include "common/kv/command.h"

#include <criterion/criterion.h>
#include <string.h>

static const uint8_t key[] = "/config/db";
static const uint8_t value[] = {0, 1, 2, 255};

static struct ms_command put_command(void)
{
    return (struct ms_command){
        .id = {.client_id = 0x1122334455667788, .seq = 9},
        .ack_seq = 7,
        .revision = 42,
        .kind = MS_COMMAND_PUT,
        .condition = MS_CONDITION_MOD_REVISION,
        .key = key,
        .key_bytes = sizeof(key) - 1,
        .value = value,
        .value_bytes = sizeof(value),
    };
}

Test(command, round_trip_keeps_every_field)
{
    struct ms_command in = put_command();
    struct ms_command out;
    uint8_t data[128];
    size_t len_bytes = ms_command_encoded_bytes(&in);

    cr_assert_eq(len_bytes, MS_COMMAND_HEADER_BYTES + in.key_bytes + in.value_bytes);
    in.user = 7;
    ms_command_encode(&in, data);
    cr_assert_eq(ms_command_decode(data, len_bytes, &out), MS_OK);
    cr_assert_eq(out.user, in.user);
    cr_assert_eq(out.id.client_id, in.id.client_id);
    cr_assert_eq(out.id.seq, in.id.seq);
    cr_assert_eq(out.ack_seq, in.ack_seq);
    cr_assert_eq(out.revision, in.revision);
    cr_assert_eq(out.kind, in.kind);
    cr_assert_eq(out.condition, in.condition);
    cr_assert_eq(out.key_bytes, in.key_bytes);
    cr_assert_arr_eq(out.key, in.key, in.key_bytes);
    cr_assert_eq(out.value_bytes, in.value_bytes);
    cr_assert_arr_eq(out.value, in.value, in.value_bytes);
    cr_assert(out.key == data + MS_COMMAND_HEADER_BYTES, "the key must point into the input");
}

Test(command, prefix_of_a_put_ends_before_the_value)
{
    struct ms_command command = put_command();
    uint8_t data[128];
    size_t len_bytes = ms_command_encoded_bytes(&command);

    ms_command_encode(&command, data);
    cr_assert_eq(ms_command_prefix_bytes(data, len_bytes), len_bytes - sizeof(value));
    /*
     * ms_command_prefix_bytes() returns the full length if the key length is invalid or the command
     * is not a put.
     */
    cr_assert_eq(ms_command_prefix_bytes(data, MS_COMMAND_HEADER_BYTES + 1),
                 MS_COMMAND_HEADER_BYTES + 1);
    memset(data + 4, 0xff, 4);
    cr_assert_eq(ms_command_prefix_bytes(data, len_bytes), len_bytes);
    command.kind = MS_COMMAND_DELETE;
    command.value_bytes = 0;
    ms_command_encode(&command, data);
    len_bytes = ms_command_encoded_bytes(&command);
    cr_assert_eq(ms_command_prefix_bytes(data, len_bytes), len_bytes);
}

Test(command, encoding_matches_the_documented_format)
{
    struct ms_command in = put_command();
    uint8_t data[128];

    ms_command_encode(&in, data);
    cr_assert_eq(data[0], MS_COMMAND_FORMAT);
    cr_assert_eq(data[1], MS_COMMAND_PUT);
    cr_assert_eq(data[2], MS_CONDITION_MOD_REVISION);
    cr_assert_eq(data[4], sizeof(key) - 1);
    cr_assert_eq(data[8], 0x88);
    cr_assert_eq(data[15], 0x11);
    cr_assert_eq(data[16], 9);
    cr_assert_eq(data[24], 7);
    cr_assert_eq(data[32], 42);
    cr_assert_eq(data[40], sizeof(value));
}

Test(command, every_shorter_or_longer_input_is_corrupt)
{
    struct ms_command in = put_command();
    struct ms_command out;
    uint8_t data[128] = {0};
    size_t len_bytes = ms_command_encoded_bytes(&in);

    ms_command_encode(&in, data);
    for (size_t cut = 0; cut < sizeof(data); cut++) {
        int want = cut == len_bytes ? MS_OK : MS_ECORRUPT;

        cr_assert_eq(ms_command_decode(data, cut, &out), want, "%zu bytes", cut);
    }
}

Test(command, a_value_may_be_empty_but_not_a_key)
{
    struct ms_command in = put_command();
    struct ms_command out;
    uint8_t data[128];

    in.value_bytes = 0;
    ms_command_encode(&in, data);
    cr_assert_eq(ms_command_decode(data, ms_command_encoded_bytes(&in), &out), MS_OK);
    cr_assert_eq(out.value_bytes, 0);
    data[4] = 0;
    cr_assert_eq(ms_command_decode(data, MS_COMMAND_HEADER_BYTES, &out), MS_ECORRUPT);
}

Test(command, the_longest_key_passes_and_one_more_byte_does_not)
{
    static uint8_t data[MS_COMMAND_HEADER_BYTES + MS_KEY_BYTES_MAX + 1];
    static uint8_t long_key[MS_KEY_BYTES_MAX];
    struct ms_command in = put_command();
    struct ms_command out;

    memset(long_key, 'k', sizeof(long_key));
    in.key = long_key;
    in.key_bytes = sizeof(long_key);
    in.value_bytes = 0;
    ms_command_encode(&in, data);
    cr_assert_eq(ms_command_decode(data, ms_command_encoded_bytes(&in), &out), MS_OK);
    data[4] = 1; /* key length 8193 */
    cr_assert_eq(ms_command_decode(data, sizeof(data), &out), MS_ECORRUPT);
}

Test(command, invalid_fields_are_corrupt)
{
    static const struct {
        size_t offset;
        uint8_t byte;
        const char *what;
    } cases[] = {
        {0, 0, "format 0"},
        {0, 2, "unknown format"},
        {1, 0, "kind 0"},
        {1, 4, "unknown kind"},
        {2, 4, "unknown condition"},
        {3, 1, "padding"},
        {1, MS_COMMAND_DELETE, "delete with a value"},
        {1, MS_COMMAND_COMPACT, "compact with a key"},
    };

    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        struct ms_command in = put_command();
        struct ms_command out = {.revision = 1};
        uint8_t data[128];

        ms_command_encode(&in, data);
        data[cases[i].offset] = cases[i].byte;
        cr_assert_eq(ms_command_decode(data, ms_command_encoded_bytes(&in), &out), MS_ECORRUPT,
                     "%s", cases[i].what);
        cr_assert_eq(out.revision, 1, "*out must be unchanged on error");
    }
}

Test(command, compaction_has_neither_key_nor_value)
{
    struct ms_command in = {.kind = MS_COMMAND_COMPACT, .revision = 1000};
    struct ms_command out;
    uint8_t data[MS_COMMAND_HEADER_BYTES];

    cr_assert_eq(ms_command_encoded_bytes(&in), sizeof(data));
    ms_command_encode(&in, data);
    cr_assert_eq(ms_command_decode(data, sizeof(data), &out), MS_OK);
    cr_assert_eq(out.kind, MS_COMMAND_COMPACT);
    cr_assert_eq(out.revision, 1000);
}

/* ---- format 2 ------------------------------------------------------------------------------ */

/*
 * Checks that decoding and re-encoding gives identical bytes, and that every truncation is
 * rejected.
 */
static void round_trip(const struct ms_command *in, struct ms_command *out)
{
    static uint8_t first[8192];
    static uint8_t second[8192];
    size_t bytes = ms_command_encoded_bytes(in);

    cr_assert_leq(bytes, sizeof(first));
    ms_command_encode(in, first);
    cr_assert_eq(first[0], MS_COMMAND_FORMAT_BODY);
    cr_assert_eq(ms_command_decode(first, bytes, out), MS_OK);
    cr_assert_eq(out->id.client_id, in->id.client_id);
    cr_assert_eq(out->id.seq, in->id.seq);
    cr_assert_eq(out->ack_seq, in->ack_seq);
    cr_assert_eq(out->kind, in->kind);
    cr_assert_eq(ms_command_encoded_bytes(out), bytes);
    ms_command_encode(out, second);
    cr_assert_eq(memcmp(first, second, bytes), 0);
    for (size_t cut = 0; cut < bytes; cut++) {
        struct ms_command cut_off;

        cr_assert_eq(ms_command_decode(first, cut, &cut_off), MS_ECORRUPT, "%zu bytes", cut);
    }
}

Test(command, lease_commands_survive_their_encoding)
{
    static const enum ms_command_kind kinds[] = {MS_COMMAND_LEASE_GRANT, MS_COMMAND_LEASE_REVOKE,
                                                 MS_COMMAND_LEASE_RENEW, MS_COMMAND_LEASE_EXPIRE};
    struct ms_command in = {.id = {1, 2},
                            .ack_seq = 3,
                            .lease = {.lease = UINT64_MAX, .ttl_s = 60, .renewal_index = 77}};
    struct ms_command out;

    for (size_t i = 0; i < sizeof(kinds) / sizeof(kinds[0]); i++) {
        in.kind = kinds[i];
        round_trip(&in, &out);
        cr_assert_eq(out.lease.lease, UINT64_MAX);
        cr_assert_eq(out.lease.ttl_s, in.kind == MS_COMMAND_LEASE_GRANT ? 60 : 0);
        cr_assert_eq(out.lease.renewal_index, in.kind == MS_COMMAND_LEASE_EXPIRE ? 77 : 0);
    }
}

Test(command, one_command_holds_multiple_checkpoints)
{
    static uint8_t body[(MS_COMMAND_CHECKPOINTS_MAX + 1) * MS_COMMAND_CHECKPOINT_BYTES];
    struct ms_command in = {.kind = MS_COMMAND_LEASE_CHECKPOINT, .body = body};
    static uint8_t data[sizeof(body) + MS_COMMAND_HEADER_BYTES];
    struct ms_lease_checkpoint checkpoint = {.lease = 5, .renewal_index = 6, .remaining_s = 7};
    struct ms_command out;

    for (size_t i = 0; i < MS_COMMAND_CHECKPOINTS_MAX; i++) {
        checkpoint.lease = i + 1;
        ms_command_encode_checkpoint(&checkpoint, body + i * MS_COMMAND_CHECKPOINT_BYTES);
    }
    in.body_bytes = MS_COMMAND_CHECKPOINTS_MAX * MS_COMMAND_CHECKPOINT_BYTES;
    round_trip(&in, &out);
    cr_assert_eq(ms_command_checkpoint_count(&out), MS_COMMAND_CHECKPOINTS_MAX);
    ms_command_checkpoint(&out, 99, &checkpoint);
    cr_assert(checkpoint.lease == 100 && checkpoint.renewal_index == 6 &&
              checkpoint.remaining_s == 7);
    /*
     * A command must be rejected if it has one more lease checkpoint than allowed, or an incomplete
     * lease checkpoint.
     */
    ms_command_encode(&in, data);
    for (unsigned i = 0; i < 2; i++) {
        size_t bytes = i == 0 ? sizeof(body) : MS_COMMAND_CHECKPOINT_BYTES + 1;

        data[4] = (uint8_t)bytes;
        data[5] = (uint8_t)(bytes >> 8);
        cr_assert_eq(ms_command_decode(data, MS_COMMAND_HEADER_BYTES + bytes, &out), MS_ECORRUPT);
    }
}

Test(command, alarms_have_a_known_kind_and_action)
{
    struct ms_command in = {.id = {1, 2},
                            .kind = MS_COMMAND_ALARM,
                            .alarm_action = MS_ALARM_DEACTIVATE,
                            .alarm = {.member = UINT64_MAX, .kind = MS_ALARM_CORRUPT}};
    uint8_t data[MS_COMMAND_HEADER_BYTES + 8 + MS_ALARM_BYTES];
    struct ms_command out;

    round_trip(&in, &out);
    cr_assert_eq(out.alarm_action, MS_ALARM_DEACTIVATE);
    cr_assert(out.alarm.member == UINT64_MAX && out.alarm.kind == MS_ALARM_CORRUPT);
    for (size_t i = 0; i < 2; i++) {
        ms_command_encode(&in, data);
        data[MS_COMMAND_HEADER_BYTES + 16 * i]++;
        cr_assert_eq(ms_command_decode(data, sizeof(data), &out), MS_ECORRUPT);
    }
}

Test(command, operation_body_is_opaque)
{
    static const uint8_t body[] = "arbitrary bytes";
    const struct ms_command in = {
        .id = {1, 2}, .kind = MS_COMMAND_OP, .body = body, .body_bytes = sizeof(body)};
    struct ms_command out;

    round_trip(&in, &out);
    cr_assert_eq(out.body_bytes, sizeof(body));
    cr_assert_eq(memcmp(out.body, body, sizeof(body)), 0);
}

Test(command, kind_must_match_format)
{
    const struct ms_command in = {.kind = MS_COMMAND_LEASE_RENEW, .lease = {.lease = 1}};
    struct ms_command out;
    uint8_t data[MS_COMMAND_HEADER_BYTES + 8];

    ms_command_encode(&in, data);
    data[0] = MS_COMMAND_FORMAT;
    cr_assert_eq(ms_command_decode(data, sizeof(data), &out), MS_ECORRUPT);
    data[0] = MS_COMMAND_FORMAT_BODY;
    data[1] = MS_COMMAND_PUT;
    cr_assert_eq(ms_command_decode(data, sizeof(data), &out), MS_ECORRUPT);
    data[1] = MS_COMMAND_KIND_MAX + 1;
    cr_assert_eq(ms_command_decode(data, sizeof(data), &out), MS_ECORRUPT);
    data[1] = MS_COMMAND_LEASE_RENEW;
    data[32] = 1; /* Set the revision field, which must be zero in command format 2. */
    cr_assert_eq(ms_command_decode(data, sizeof(data), &out), MS_ECORRUPT);
}

Test(command, short_ttl_is_raised_to_the_minimum)
{
    cr_assert_eq(ms_lease_ttl(1, 1000), 2);
    cr_assert_eq(ms_lease_ttl(0, 1000), 2);
    cr_assert_eq(ms_lease_ttl(60, 1000), 60);
    cr_assert_eq(ms_lease_ttl(1, 10000), 15);
    cr_assert_eq(ms_lease_ttl(MS_LEASE_TTL_MAX_S + 1, 1000), MS_LEASE_TTL_MAX_S + 1);
}
