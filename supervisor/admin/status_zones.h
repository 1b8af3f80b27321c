/*
 * Renders the zones and the round-trip times for the status commands (supervisor/admin/status.h).
 */
#ifndef METASTORE_SUPERVISOR_ADMIN_STATUS_ZONES_H
#define METASTORE_SUPERVISOR_ADMIN_STATUS_ZONES_H

#include <jansson.h>
#include <stdio.h>

#include "supervisor/admin/status.h"

/* Returns true if any member has a zone or a leader priority other than the default. */
bool status_zones_are_used(const struct v3_cluster_status_response *cluster);

/* Writes the table of zones. Writes nothing if there is no zone. */
void status_zones_text(const struct v3_cluster_health *health, FILE *out);

/* Writes the round-trip times between the members. Writes nothing if none is known. */
void status_zones_round_trips_text(const struct v3_cluster_status_response *cluster, FILE *out);

/* Returns the array of zones, which the caller owns, or NULL if out of memory. */
json_t *status_zones_json(const struct v3_cluster_health *health);

/*
 * Returns the array of a member's round-trip times, which the caller owns, or NULL if out of
 * memory.
 */
json_t *status_zones_round_trips_json(const struct v3_member_report *report);

#endif
