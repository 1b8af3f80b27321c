#include "common/kv/standby.h"

#include <string.h>

#include "common/base/le.h"

/*
 * Encoded sizes: POSITION_BYTES is a standby's position without its note, and STATE_BYTES is a
 * standby's state without the position.
 */
#define POSITION_BYTES (MS_STANDBY_POSITION_BYTES_MAX - MS_STANDBY_NOTE_BYTES_MAX)
#define STATE_BYTES    (MS_STANDBY_BYTES_MAX - MS_STANDBY_POSITION_BYTES_MAX)

size_t ms_standby_position_encode(const struct ms_standby_position *position, uint8_t *dst)
{
    const size_t note_bytes = strnlen(position->note, MS_STANDBY_NOTE_BYTES_MAX);

    ms_le_put_u64(dst, position->mirror_id);
    ms_le_put_u64(dst + 8, position->source_id);
    ms_le_put_u64(dst + 16, position->revision);
    ms_le_put_u64(dst + 24, position->source_revision);
    ms_le_put_u64(dst + 32, position->auth_fingerprint);
    ms_le_put_u32(dst + 40, position->flags);
    ms_le_put_u32(dst + 44, (uint32_t)note_bytes);
    ms_le_put_u64(dst + 48, position->verified_revision);
    ms_le_put_u64(dst + 56, position->source_bytes);
    ms_le_put_u64(dst + 64, position->source_index);
    memcpy(dst + POSITION_BYTES, position->note, note_bytes);
    return POSITION_BYTES + note_bytes;
}

bool ms_standby_position_decode(const uint8_t *data, size_t len_bytes,
                                struct ms_standby_position *out)
{
    if (len_bytes < POSITION_BYTES || len_bytes > MS_STANDBY_POSITION_BYTES_MAX ||
        ms_le_get_u32(data + 44) != len_bytes - POSITION_BYTES) {
        return false;
    }
    *out = (struct ms_standby_position){.mirror_id = ms_le_get_u64(data),
                                        .source_id = ms_le_get_u64(data + 8),
                                        .revision = ms_le_get_u64(data + 16),
                                        .source_revision = ms_le_get_u64(data + 24),
                                        .auth_fingerprint = ms_le_get_u64(data + 32),
                                        .verified_revision = ms_le_get_u64(data + 48),
                                        .source_bytes = ms_le_get_u64(data + 56),
                                        .source_index = ms_le_get_u64(data + 64),
                                        .flags = ms_le_get_u32(data + 40)};
    memcpy(out->note, data + POSITION_BYTES, len_bytes - POSITION_BYTES);
    return (out->flags & ~(uint32_t)MS_STANDBY_FLAGS) == 0 &&
           strlen(out->note) == len_bytes - POSITION_BYTES;
}

size_t ms_standby_encode(const struct ms_standby *standby, uint8_t *dst)
{
    ms_le_put_u32(dst, standby->role);
    ms_le_put_u32(dst + 4, standby->staged_parts);
    ms_le_put_u64(dst + 8, standby->epoch);
    ms_le_put_u64(dst + 16, standby->synced_ms);
    ms_le_put_u64(dst + 24, standby->promoted_index);
    ms_le_put_u64(dst + 32, standby->staged_keys);
    ms_le_put_u64(dst + 40, standby->staged_bytes);
    return STATE_BYTES + ms_standby_position_encode(&standby->position, dst + STATE_BYTES);
}

bool ms_standby_decode(const uint8_t *data, size_t len_bytes, struct ms_standby *out)
{
    if (len_bytes < STATE_BYTES || ms_le_get_u32(data) > MS_STANDBY_PROMOTED) {
        return false;
    }
    *out = (struct ms_standby){.role = (enum ms_standby_role)ms_le_get_u32(data),
                               .staged_parts = ms_le_get_u32(data + 4),
                               .epoch = ms_le_get_u64(data + 8),
                               .synced_ms = ms_le_get_u64(data + 16),
                               .promoted_index = ms_le_get_u64(data + 24),
                               .staged_keys = ms_le_get_u64(data + 32),
                               .staged_bytes = ms_le_get_u64(data + 40)};
    return out->staged_parts <= out->staged_keys && out->staged_keys <= out->staged_bytes &&
           out->staged_bytes <= MS_STANDBY_STAGED_BYTES_MAX &&
           ms_standby_position_decode(data + STATE_BYTES, len_bytes - STATE_BYTES, &out->position);
}
