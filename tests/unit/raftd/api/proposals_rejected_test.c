/*
 * Tests the codec for the control message that lists rejected proposals.
 */
#include "raftd/api/proposals_rejected.h"

#include <criterion/criterion.h>
#include <string.h>

#include "common/base/err.h"
#include "common/kv/command.h"

static uint8_t commands[200][MS_COMMAND_HEADER_BYTES + 1];
static struct raft_entry entries[200];

/* Creates delete commands numbered from 1. Every fifth command has no client id. */
static struct raft_slice make_entries(size_t count)
{
    for (size_t i = 0; i < count; i++) {
        const struct ms_command command = {.id = {.client_id = i % 5 == 4 ? 0 : 9, .seq = i + 1},
                                           .kind = MS_COMMAND_DELETE,
                                           .key = (const uint8_t *)"k",
                                           .key_bytes = 1};

        ms_command_encode(&command, commands[i]);
        entries[i] = (struct raft_entry){.data = commands[i],
                                         .len_bytes = ms_command_encoded_bytes(&command),
                                         .type = RAFT_ENTRY_NORMAL};
    }
    return (struct raft_slice){.entries = entries, .count = count};
}

Test(proposals_rejected, operations_are_split_across_messages)
{
    const struct raft_slice slice = make_entries(200);
    struct proposals_rejected rejected = {.reason = MS_REJECTED_NO_SPACE};
    struct proposals_rejected decoded;
    uint8_t bytes[PROPOSALS_REJECTED_BYTES_MAX];
    uint64_t seq = 0;
    size_t pos = 0;

    while (proposals_rejected_fill(&rejected, &slice, &pos)) {
        size_t len_bytes = proposals_rejected_encode(&rejected, bytes);

        cr_assert_leq(len_bytes, PEERS_CONTROL_BYTES_MAX);
        cr_assert_eq(proposals_rejected_decode(bytes, len_bytes, &decoded), MS_OK);
        cr_assert_eq(decoded.reason, MS_REJECTED_NO_SPACE);
        for (size_t i = 0; i < decoded.count; i++) {
            seq += seq % 5 == 4 ? 2 : 1;
            cr_assert_eq(decoded.ids[i].client_id, 9);
            cr_assert_eq(decoded.ids[i].seq, seq);
        }
    }
    cr_assert_eq(seq, 199);
    cr_assert_eq(pos, 200);
}

Test(proposals_rejected, entries_without_operation_produce_no_message)
{
    struct raft_slice slice = make_entries(3);
    struct proposals_rejected rejected;
    size_t pos = 0;

    entries[0].len_bytes = 0;
    entries[1].len_bytes = 7;
    entries[2].type = RAFT_ENTRY_CONF_CHANGE;
    cr_assert_not(proposals_rejected_fill(&rejected, &slice, &pos));
}

Test(proposals_rejected, malformed_messages_are_rejected)
{
    static const struct {
        size_t offset;
        uint8_t byte;
        const char *what;
    } cases[] = {{0, 2, "format"},     {1, 0, "no reason"},   {1, 9, "unknown reason"},
                 {2, 0, "zero count"}, {2, 2, "wrong count"}, {3, 1, "far too many"},
                 {4, 1, "padding"},    {8, 0, "no client id"}};
    struct proposals_rejected rejected = {
        .reason = MS_REJECTED_NO_SPACE, .count = 1, .ids = {{.client_id = 9, .seq = 3}}};
    struct proposals_rejected untouched = {.count = 77};
    uint8_t bytes[PROPOSALS_REJECTED_BYTES_MAX];

    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        size_t len_bytes = proposals_rejected_encode(&rejected, bytes);

        bytes[cases[i].offset] = cases[i].byte;
        cr_assert_eq(proposals_rejected_decode(bytes, len_bytes, &untouched), MS_EPROTO, "%s",
                     cases[i].what);
        cr_assert_eq(untouched.count, 77);
    }
    for (size_t len_bytes = 0; len_bytes < proposals_rejected_encode(&rejected, bytes);
         len_bytes++) {
        cr_assert_eq(proposals_rejected_decode(bytes, len_bytes, &untouched), MS_EPROTO);
    }
}
