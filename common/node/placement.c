#include "common/node/placement.h"

#include <assert.h>
#include <string.h>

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

void ms_placement_wire(struct ms_wire *wire, struct ms_placement *placement)
{
    char *zone = placement->zone;

    if (wire->is_reader) {
        *placement = (struct ms_placement){.is_set = 1};
    }
    MS_WIRE_U8(wire, &placement->priority);
    ms_wire_text(wire, zone, MS_ZONE_BYTES, ms_wire_text_length(wire, zone, MS_ZONE_BYTES, 1));
    ms_wire_require(wire, placement->priority <= MS_LEADER_PRIORITY_MAX &&
                              ms_zone_is_valid(zone, strlen(zone)));
}

size_t ms_placement_encode(const struct ms_placement *placement, uint8_t *dst)
{
    struct ms_wire wire = ms_wire_writer(dst, MS_PLACEMENT_BYTES_MAX);

    if (placement->is_set != 0) {
        ms_placement_wire(&wire, (struct ms_placement *)placement);
    }
    return wire.used_bytes;
}

size_t ms_placement_decode(const uint8_t *data, size_t len_bytes, struct ms_placement *out)
{
    struct ms_wire wire = ms_wire_reader(data, len_bytes);
    struct ms_placement placement;

    ms_placement_wire(&wire, &placement);
    if (wire.has_failed) {
        return 0;
    }
    *out = placement;
    return wire.used_bytes;
}
