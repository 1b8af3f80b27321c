/*
 * Encodes and decodes state checks.
 */
#include "common/kv/state_check.h"

#include <assert.h>

#include "common/base/wire.h"

bool ms_check_length_is_valid(size_t len_bytes)
{
    return len_bytes > MS_CHECK_HEADER_BYTES && len_bytes <= MS_CHECK_BYTES_MAX &&
           (len_bytes - MS_CHECK_HEADER_BYTES) % MS_CHECK_MEMBER_BYTES == 0;
}

/* The number of members is not encoded, because it follows from the length. */
static void wire_check(struct ms_wire *wire, struct ms_check *check)
{
    MS_WIRE_U64(wire, &check->round);
    MS_WIRE_U64(wire, &check->disputed);
    for (size_t i = 0; i < check->count; i++) {
        MS_WIRE_U64(wire, &check->members[i].id);
        MS_WIRE_U64(wire, &check->members[i].hash);
        MS_WIRE_U32(wire, &check->members[i].flags);
        MS_WIRE_U32(wire, &check->members[i].cpu_ms);
    }
}

size_t ms_check_encode(const struct ms_check *check, uint8_t dst[MS_CHECK_BYTES_MAX])
{
    struct ms_wire wire = ms_wire_writer(dst, MS_CHECK_BYTES_MAX);

    assert(check->count > 0 && check->count <= MS_STATUS_MEMBERS_MAX);
    wire_check(&wire, (struct ms_check *)check);
    return wire.used_bytes;
}

void ms_check_decode(const uint8_t *data, size_t len_bytes, struct ms_check *out)
{
    struct ms_wire wire = ms_wire_reader(data, len_bytes);

    assert(ms_check_length_is_valid(len_bytes));
    out->count = (len_bytes - MS_CHECK_HEADER_BYTES) / MS_CHECK_MEMBER_BYTES;
    wire_check(&wire, out);
}

size_t ms_check_find(const struct ms_check *check, node_id id)
{
    size_t at = 0;

    while (at < check->count && check->members[at].id != id) {
        at++;
    }
    return at;
}
