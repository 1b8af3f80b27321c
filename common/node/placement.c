#include "common/node/placement.h"

#include <assert.h>
#include <string.h>

#define HEADER_BYTES 2u

bool ms_zone_is_valid(const char *zone, size_t len_bytes)
{
    for (size_t i = 0; i < len_bytes; i++) {
        const char c = zone[i];

        if (!(c >= 'a' && c <= 'z') && !(c >= 'A' && c <= 'Z') && !(c >= '0' && c <= '9') &&
            c != '.' && c != '-' && c != '_') {
            return false;
        }
    }
    return len_bytes < MS_ZONE_BYTES;
}

struct ms_placement ms_placement_of(const char *zone, uint64_t priority)
{
    struct ms_placement placement = {.is_set = 1, .priority = (uint32_t)priority};

    assert(priority <= MS_LEADER_PRIORITY_MAX);
    memcpy(placement.zone, zone, strnlen(zone, sizeof(placement.zone) - 1));
    return placement;
}

uint32_t ms_placement_priority(const struct ms_placement *placement)
{
    return placement->is_set != 0 ? placement->priority : MS_LEADER_PRIORITY_DEFAULT;
}

bool ms_placement_equal(const struct ms_placement *a, const struct ms_placement *b)
{
    return ms_placement_priority(a) == ms_placement_priority(b) && strcmp(a->zone, b->zone) == 0;
}

bool ms_placement_is_default(const struct ms_placement *placement)
{
    return ms_placement_priority(placement) == MS_LEADER_PRIORITY_DEFAULT &&
           placement->zone[0] == '\0';
}

size_t ms_placement_encoded_bytes(const struct ms_placement *placement)
{
    return placement->is_set != 0 ? HEADER_BYTES + strlen(placement->zone) : 0;
}

size_t ms_placement_encode(const struct ms_placement *placement, uint8_t *dst)
{
    const size_t len_bytes = ms_placement_encoded_bytes(placement);

    if (len_bytes > 0) {
        dst[0] = (uint8_t)placement->priority;
        dst[1] = (uint8_t)(len_bytes - HEADER_BYTES);
        memcpy(dst + HEADER_BYTES, placement->zone, len_bytes - HEADER_BYTES);
    }
    return len_bytes;
}

size_t ms_placement_decode(const uint8_t *data, size_t len_bytes, struct ms_placement *out)
{
    if (len_bytes < HEADER_BYTES || data[0] > MS_LEADER_PRIORITY_MAX ||
        data[1] > len_bytes - HEADER_BYTES ||
        !ms_zone_is_valid((const char *)data + HEADER_BYTES, data[1])) {
        return 0;
    }
    *out = (struct ms_placement){.is_set = 1, .priority = data[0]};
    memcpy(out->zone, data + HEADER_BYTES, data[1]);
    return HEADER_BYTES + data[1];
}
