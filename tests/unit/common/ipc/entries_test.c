/*
 * Tests the encoding of log entries in message payloads, including malformed entries.
 */
#include "common/ipc/entries.h"

#include <criterion/criterion.h>
#include <string.h>

Test(entries, round_trip)
{
    alignas(8) uint8_t payload[256];
    const struct ms_ipc_entry first = {.term = 2, .index = 7, .type = 1, .len_bytes = 3};
    const struct ms_ipc_entry second = {.term = 3, .index = 8};
    struct ms_entries walk = {.payload = payload};
    struct ms_ipc_entry header;
    const uint8_t *data;

    walk.payload_bytes = ms_entry_put(payload, &first, "abc");
    cr_assert_eq(walk.payload_bytes % 8, 0);
    cr_assert_eq(walk.payload_bytes, ms_entry_bytes(3));
    walk.payload_bytes += ms_entry_put(payload + walk.payload_bytes, &second, NULL);
    cr_assert_eq(ms_entries_next(&walk, &header, &data), MS_OK);
    cr_assert_eq(header.index, 7);
    cr_assert_eq(header.type, 1);
    cr_assert_arr_eq(data, "abc\0\0\0\0", 8);
    cr_assert_eq(ms_entries_next(&walk, &header, &data), MS_OK);
    cr_assert_eq(header.term, 3);
    cr_assert_eq(header.len_bytes, 0);
    cr_assert_eq(ms_entries_next(&walk, &header, &data), MS_ENOENT);
}

static int read_one(const struct ms_ipc_entry *entry, size_t payload_bytes)
{
    alignas(8) uint8_t payload[64] = {0};
    struct ms_entries walk = {.payload = payload, .payload_bytes = payload_bytes};
    struct ms_ipc_entry header;
    const uint8_t *data;

    memcpy(payload, entry, sizeof(*entry));
    return ms_entries_next(&walk, &header, &data);
}

Test(entries, lengths_beyond_the_payload_are_rejected)
{
    struct ms_ipc_entry entry = {.term = 1, .index = 1, .len_bytes = 64 - sizeof(entry)};

    cr_assert_eq(read_one(&entry, 64), MS_OK);
    cr_assert_eq(read_one(&entry, 63), MS_EPROTO);
    cr_assert_eq(read_one(&entry, sizeof(entry) - 1), MS_EPROTO,
                 "a truncated header must be rejected");
    entry.len_bytes++;
    cr_assert_eq(read_one(&entry, 64), MS_EPROTO);
    entry.len_bytes = UINT32_MAX;
    cr_assert_eq(read_one(&entry, 64), MS_EPROTO);
}

Test(entries, invalid_headers_are_rejected)
{
    cr_assert_eq(read_one(&(struct ms_ipc_entry){.term = 1}, 64), MS_EPROTO);
    cr_assert_eq(read_one(&(struct ms_ipc_entry){.index = 1}, 64), MS_EPROTO);
    cr_assert_eq(read_one(&(struct ms_ipc_entry){.term = 1, .index = 1, .type = 3}, 64), MS_EPROTO);
}
