/*
 * Encodes and decodes state checks. state_check.h documents the format.
 */
#include "common/kv/state_check.h"

#include <assert.h>

#include "common/base/le.h"

bool ms_check_length_is_valid(size_t len_bytes)
{
    return len_bytes > MS_CHECK_HEADER_BYTES && len_bytes <= MS_CHECK_BYTES_MAX &&
           (len_bytes - MS_CHECK_HEADER_BYTES) % MS_CHECK_MEMBER_BYTES == 0;
}

size_t ms_check_encode(const struct ms_check *check, uint8_t dst[MS_CHECK_BYTES_MAX])
{
    uint8_t *at = dst + MS_CHECK_HEADER_BYTES;

    assert(check->count > 0 && check->count <= MS_STATUS_MEMBERS_MAX);
    ms_le_put_u64(dst, check->round);
    ms_le_put_u64(dst + 8, check->disputed);
    for (size_t i = 0; i < check->count; i++, at += MS_CHECK_MEMBER_BYTES) {
        ms_le_put_u64(at, check->members[i].id);
        ms_le_put_u64(at + 8, check->members[i].hash);
        ms_le_put_u32(at + 16, check->members[i].flags);
        ms_le_put_u32(at + 20, check->members[i].cpu_ms);
    }
    return (size_t)(at - dst);
}

void ms_check_decode(const uint8_t *data, size_t len_bytes, struct ms_check *out)
{
    const uint8_t *at = data + MS_CHECK_HEADER_BYTES;

    assert(ms_check_length_is_valid(len_bytes));
    out->round = ms_le_get_u64(data);
    out->disputed = ms_le_get_u64(data + 8) != 0;
    out->count = (len_bytes - MS_CHECK_HEADER_BYTES) / MS_CHECK_MEMBER_BYTES;
    for (size_t i = 0; i < out->count; i++, at += MS_CHECK_MEMBER_BYTES) {
        out->members[i] = (struct ms_check_member){.id = ms_le_get_u64(at),
                                                   .hash = ms_le_get_u64(at + 8),
                                                   .flags = ms_le_get_u32(at + 16),
                                                   .cpu_ms = ms_le_get_u32(at + 20)};
    }
}

size_t ms_check_find(const struct ms_check *check, node_id id)
{
    size_t at = 0;

    while (at < check->count && check->members[at].id != id) {
        at++;
    }
    return at;
}
