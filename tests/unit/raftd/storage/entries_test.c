/*
 * Tests the encoding and decoding of entries in IPC payloads.
 */
#include "raftd/storage/entries.h"

#include <criterion/criterion.h>
#include <string.h>

#include "common/ipc/entries.h"
#include "tests/unit/raftd/heap_fixture.h"

static const struct raft_entry sample[] = {
    {.term = 3, .index = 8, .data = "abcdefghi", .len_bytes = 9, .type = RAFT_ENTRY_NORMAL},
    {.term = 3, .index = 9, .data = NULL, .len_bytes = 0, .type = RAFT_ENTRY_NORMAL},
    {.term = 4, .index = 10, .data = "12345678", .len_bytes = 8, .type = RAFT_ENTRY_CONF_CHANGE},
};
#define SAMPLE_COUNT (sizeof(sample) / sizeof(sample[0]))

static size_t encode_sample(uint8_t *dst)
{
    size_t payload_bytes = 0;

    for (size_t i = 0; i < SAMPLE_COUNT; i++) {
        const struct ms_ipc_entry header = {.term = sample[i].term,
                                            .index = sample[i].index,
                                            .type = (uint32_t)sample[i].type,
                                            .len_bytes = (uint32_t)sample[i].len_bytes};

        payload_bytes += ms_entry_put(dst + payload_bytes, &header, sample[i].data);
    }
    return payload_bytes;
}

Test(entries, entries_round_trip)
{
    uint8_t payload[512];
    size_t payload_bytes = encode_sample(payload);
    struct raft_slice slice;

    cr_assert_eq(payload_bytes, 3 * sizeof(struct ms_ipc_entry) + 16 + 8);
    cr_assert_eq(entries_decode(&heap, payload, payload_bytes, 8, SAMPLE_COUNT, &slice), MS_OK);
    cr_assert_eq(slice.count, SAMPLE_COUNT);
    for (size_t i = 0; i < SAMPLE_COUNT; i++) {
        cr_assert_eq(slice.entries[i].term, sample[i].term);
        cr_assert_eq(slice.entries[i].index, sample[i].index);
        cr_assert_eq(slice.entries[i].type, sample[i].type);
        cr_assert_eq(slice.entries[i].len_bytes, sample[i].len_bytes);
    }
    cr_assert_arr_eq(slice.entries[0].data, "abcdefghi", 9);
    cr_assert_null(slice.entries[1].data);
    raft_slice_release(&slice);
}

Test(entries, fit_returns_at_least_one_entry_and_respects_limit)
{
    size_t first = ms_entry_bytes(9);

    cr_assert_eq(entries_fit(sample, SAMPLE_COUNT, 1), 1);
    cr_assert_eq(entries_fit(sample, SAMPLE_COUNT, first + 24), 2);
    cr_assert_eq(entries_fit(sample, SAMPLE_COUNT, first + 23), 1);
    cr_assert_eq(entries_fit(sample, SAMPLE_COUNT, 4096), SAMPLE_COUNT);
    cr_assert_eq(entries_fit(sample, 0, 100), 0);
}

Test(entries, truncated_payload_is_rejected)
{
    uint8_t payload[512];
    size_t payload_bytes = encode_sample(payload);
    struct raft_slice slice;

    for (size_t cut = 0; cut < payload_bytes; cut++) {
        cr_assert_eq(entries_decode(&heap, payload, cut, 8, SAMPLE_COUNT, &slice), MS_EPROTO);
    }
}

static void assert_rejected(size_t offset, const void *bytes, size_t len_bytes, raft_index first,
                            size_t count)
{
    uint8_t payload[512];
    size_t payload_bytes = encode_sample(payload);
    struct raft_slice slice;

    memcpy(payload + offset, bytes, len_bytes);
    cr_assert_eq(entries_decode(&heap, payload, payload_bytes, first, count, &slice), MS_EPROTO);
}

Test(entries, invalid_entries_are_rejected)
{
    const uint64_t zero = 0;
    const uint64_t low_term = 2;
    const uint64_t far_index = 11;
    const uint32_t bad_type = 3;
    const uint32_t huge = UINT32_MAX;
    const size_t second = ms_entry_bytes(9);

    assert_rejected(0, &zero, sizeof(zero), 8, SAMPLE_COUNT);
    assert_rejected(second, &low_term, sizeof(low_term), 8, SAMPLE_COUNT);
    assert_rejected(second + 8, &far_index, sizeof(far_index), 8, SAMPLE_COUNT);
    assert_rejected(16, &bad_type, sizeof(bad_type), 8, SAMPLE_COUNT);
    assert_rejected(20, &huge, sizeof(huge), 8, SAMPLE_COUNT);
    assert_rejected(0, "", 0, 9, SAMPLE_COUNT);
    assert_rejected(0, "", 0, 8, SAMPLE_COUNT - 1);
    assert_rejected(0, "", 0, 8, 0);
    assert_rejected(0, "", 0, 8, SIZE_MAX);
}
