#include "supervisor/admin/status_zones.h"

#include <sys/param.h>

#include "common/node/placement.h"
#include "common/status/cluster_health.h"
#include "common/status/member_names.h"
#include "supervisor/admin/response.h"

/* Width of a column of round-trip times. It holds "1234.5" and the gap before it. */
#define TIME_WIDTH 8

bool status_zones_are_used(const struct v3_cluster_status_response *cluster)
{
    for (size_t i = 0; i < cluster->members.count; i++) {
        const struct v3_placement *placement = cluster->members.items[i].placement;

        if (placement != NULL && (placement->zone.len_bytes > 0 ||
                                  placement->leader_priority != MS_LEADER_PRIORITY_DEFAULT)) {
            return true;
        }
    }
    return false;
}

bool admin_status_is_unknown(const struct v3_cluster_health *health)
{
    return ms_bytes_equal_text(health->state, ms_cluster_state_name(MS_CLUSTER_UNKNOWN));
}

/*
 * Returns the zone's name, or "?" if the name is invalid. The name may come from the network, so it
 * must be validated before it is written to a terminal or as JSON.
 */
static struct ms_bytes name_of(const struct v3_zone_health *zone)
{
    return zone->name.len_bytes > 0 &&
                   ms_zone_is_valid((const char *)zone->name.data, zone->name.len_bytes)
               ? zone->name
               : MS_BYTES_LITERAL("?");
}

void status_zones_text(const struct v3_cluster_health *health, FILE *out)
{
    int width = (int)sizeof("ZONE") - 1;

    if (health->zones.count == 0) {
        return;
    }
    for (size_t i = 0; i < health->zones.count; i++) {
        width = MAX(width, (int)name_of(&health->zones.items[i]).len_bytes);
    }
    (void)fprintf(out, "%-*s  MEMBERS  VOTERS  HEALTHY VOTERS  CLUSTER SURVIVES ITS LOSS\n", width,
                  "ZONE");
    for (size_t i = 0; i < health->zones.count; i++) {
        const struct v3_zone_health *zone = &health->zones.items[i];
        const struct ms_bytes name = name_of(zone);
        const char *otherwise = admin_status_is_unknown(health) ? "unknown" : "no";

        (void)fprintf(out, "%-*.*s  %-7u  %-6u  %-14u  %s\n", width, (int)name.len_bytes,
                      (const char *)name.data, zone->members, zone->voters, zone->voters_healthy,
                      zone->survives_loss ? "yes" : otherwise);
    }
}

static void time_text(const struct v3_member_report *report, node_id to, int width, FILE *out)
{
    for (size_t i = 0; report != NULL && i < report->round_trips.count; i++) {
        if (report->round_trips.items[i].to == to) {
            (void)fprintf(out, "%*.1f", width, (double)report->round_trips.items[i].time_us / 1000);
            return;
        }
    }
    (void)fprintf(out, "%*s", width, "-");
}

void status_zones_round_trips_text(const struct v3_cluster_status_response *cluster, FILE *out)
{
    static const char title[] = "ROUND TRIP (ms)";
    const struct v3_member_status *members = cluster->members.items;
    char label[sizeof("from ") + MS_MEMBER_LABEL_BYTES];
    int width = TIME_WIDTH;
    int first_width;
    bool has_times = false;

    for (size_t i = 0; i < cluster->members.count; i++) {
        const int label_width = snprintf(label, sizeof(label), "  to %s", MS_MEMBER(members[i].id));

        has_times |= members[i].report != NULL && members[i].report->round_trips.count > 0;
        width = MAX(width, label_width);
    }
    if (!has_times) {
        return;
    }
    first_width = MAX(width, (int)sizeof(title) - 1);
    (void)fprintf(out, "%-*s", first_width, title);
    for (size_t to = 0; to < cluster->members.count; to++) {
        (void)snprintf(label, sizeof(label), "to %s", MS_MEMBER(members[to].id));
        (void)fprintf(out, "%*s", width, label);
    }
    for (size_t from = 0; from < cluster->members.count; from++) {
        (void)snprintf(label, sizeof(label), "from %s", MS_MEMBER(members[from].id));
        (void)fprintf(out, "\n%-*s", first_width, label);
        for (size_t to = 0; to < cluster->members.count; to++) {
            time_text(members[from].report, members[to].id, width, out);
        }
    }
    (void)fputc('\n', out);
}

json_t *status_zones_json(const struct v3_cluster_health *health)
{
    json_t *array = json_array();

    for (size_t i = 0; i < health->zones.count; i++) {
        const struct v3_zone_health *zone = &health->zones.items[i];
        const struct ms_bytes name = name_of(zone);
        json_t *item =
            json_pack("{s:s%, s:I, s:I, s:I, s:b}", "name", (const char *)name.data, name.len_bytes,
                      "members", (json_int_t)zone->members, "voters", (json_int_t)zone->voters,
                      "voters_healthy", (json_int_t)zone->voters_healthy, "survives_loss",
                      zone->survives_loss);

        if (json_array_append_new(array, item) != 0) {
            json_decref(array);
            return NULL;
        }
    }
    return array;
}

json_t *status_zones_round_trips_json(const struct v3_member_report *report)
{
    json_t *array = json_array();

    for (size_t i = 0; i < report->round_trips.count; i++) {
        const struct v3_round_trip *trip = &report->round_trips.items[i];
        json_t *item = json_pack("{s:o, s:I}", "to", admin_response_number(trip->to), "time_us",
                                 (json_int_t)trip->time_us);

        if (json_array_append_new(array, item) != 0) {
            json_decref(array);
            return NULL;
        }
    }
    return array;
}
