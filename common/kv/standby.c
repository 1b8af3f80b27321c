#include "common/kv/standby.h"

void ms_standby_position_wire(struct ms_wire *wire, struct ms_standby_position *position)
{
    size_t note_bytes;

    MS_WIRE_U64(wire, &position->mirror_id);
    MS_WIRE_U64(wire, &position->source_id);
    MS_WIRE_U64(wire, &position->revision);
    MS_WIRE_U64(wire, &position->source_revision);
    MS_WIRE_U64(wire, &position->auth_fingerprint);
    MS_WIRE_U32(wire, &position->flags);
    note_bytes = ms_wire_text_length(wire, position->note, sizeof(position->note), 4);
    MS_WIRE_U64(wire, &position->verified_revision);
    MS_WIRE_U64(wire, &position->source_bytes);
    MS_WIRE_U64(wire, &position->source_index);
    ms_wire_text(wire, position->note, sizeof(position->note), note_bytes);
    ms_wire_require(wire, (position->flags & ~(uint32_t)MS_STANDBY_FLAGS) == 0);
}

size_t ms_standby_position_encode(const struct ms_standby_position *position, uint8_t *dst)
{
    struct ms_wire wire = ms_wire_writer(dst, MS_STANDBY_POSITION_BYTES_MAX);

    ms_standby_position_wire(&wire, (struct ms_standby_position *)position);
    return wire.used_bytes;
}

bool ms_standby_position_decode(const uint8_t *data, size_t len_bytes,
                                struct ms_standby_position *out)
{
    struct ms_wire wire = ms_wire_reader(data, len_bytes);

    *out = (struct ms_standby_position){0};
    ms_standby_position_wire(&wire, out);
    return ms_wire_is_complete(&wire);
}

static void wire_standby(struct ms_wire *wire, struct ms_standby *standby)
{
    MS_WIRE_U32(wire, &standby->role);
    MS_WIRE_U32(wire, &standby->staged_parts);
    MS_WIRE_U64(wire, &standby->epoch);
    MS_WIRE_U64(wire, &standby->synced_ms);
    MS_WIRE_U64(wire, &standby->promoted_index);
    MS_WIRE_U64(wire, &standby->staged_keys);
    MS_WIRE_U64(wire, &standby->staged_bytes);
    ms_standby_position_wire(wire, &standby->position);
    ms_wire_require(wire, standby->role <= MS_STANDBY_PROMOTED &&
                              standby->staged_parts <= standby->staged_keys &&
                              standby->staged_keys <= standby->staged_bytes &&
                              standby->staged_bytes <= MS_STANDBY_STAGED_BYTES_MAX);
}

size_t ms_standby_encode(const struct ms_standby *standby, uint8_t *dst)
{
    struct ms_wire wire = ms_wire_writer(dst, MS_STANDBY_BYTES_MAX);

    wire_standby(&wire, (struct ms_standby *)standby);
    return wire.used_bytes;
}

bool ms_standby_decode(const uint8_t *data, size_t len_bytes, struct ms_standby *out)
{
    struct ms_wire wire = ms_wire_reader(data, len_bytes);

    *out = (struct ms_standby){0};
    wire_standby(&wire, out);
    return ms_wire_is_complete(&wire);
}
