/*
 * A member's placement: its zone (--zone) and its leader priority (--leader-priority). From cluster
 * version 3, the placement is part of the membership.
 */
#ifndef METASTORE_COMMON_NODE_PLACEMENT_H
#define METASTORE_COMMON_NODE_PLACEMENT_H

#include <stddef.h>
#include <stdint.h>

#include "common/base/wire.h"

#define MS_ZONE_BYTES              64 /* buffer size for a zone's name, including the NUL */
#define MS_LEADER_PRIORITY_DEFAULT 1u
#define MS_LEADER_PRIORITY_MAX     100u
#define MS_PLACEMENT_BYTES_MAX     (2 + MS_ZONE_BYTES - 1)

/* A zeroed placement is not set. It stands for no zone and the default priority. */
struct ms_placement {
    uint32_t is_set;
    uint32_t priority;        /* read it with ms_placement_priority() */
    char zone[MS_ZONE_BYTES]; /* empty if the member has no zone */
};

/* Returns true if the name is empty, or up to 63 letters, digits, dots, hyphens and underscores. */
bool ms_zone_is_valid(const char *zone, size_t len_bytes);

/* Returns the placement with the given zone and priority, which must both be valid. */
struct ms_placement ms_placement_of(const char *zone, uint64_t priority);

/* Returns the leader priority, which is the default if the placement is not set. */
uint32_t ms_placement_priority(const struct ms_placement *placement);

/* Returns true if both placements have the same zone and the same priority. */
bool ms_placement_equal(const struct ms_placement *a, const struct ms_placement *b);

/* Returns true if the placement has no zone and the default priority. */
bool ms_placement_is_default(const struct ms_placement *placement);

/* The format of a placement that is set, in the membership, in the log and in health reports. */
void ms_placement_wire(struct ms_wire *wire, struct ms_placement *placement);

/* Encodes the placement and returns the encoded length. A placement that is not set has length 0.
 */
size_t ms_placement_encode(const struct ms_placement *placement, uint8_t *dst);

/* Decodes the placement at the start of data. Returns its encoded length, or 0 if it is invalid. */
size_t ms_placement_decode(const uint8_t *data, size_t len_bytes, struct ms_placement *out);

#endif
