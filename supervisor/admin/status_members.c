#include "supervisor/admin/status_members.h"

#include <inttypes.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/ascii.h"
#include "common/base/clock.h"
#include "common/base/decimal.h"
#include "common/status/cluster_health.h"
#include "supervisor/admin/status_zones.h"

enum column {
    COLUMN_ID,
    COLUMN_ROLE,
    COLUMN_URL,
    COLUMN_NAME,
    COLUMN_LEADER,
    COLUMN_HEALTH,
    COLUMN_HEARD,
    COLUMN_LAG,
    COLUMN_VERSION,
    COLUMN_SIZE,
    COLUMN_ZONE,
    COLUMN_PRIORITY,
    COLUMN_COUNT
};

struct cell {
    char chars[MS_HEALTH_SUMMARY_BYTES];
};

const char *status_members_role(const struct v3_member_status *member)
{
    return member->is_learner ? "learner" : "voter";
}

static const char *text_cell(struct ms_bytes text, struct cell *out)
{
    return ms_ascii_copy(out->chars, sizeof(out->chars), text, '?');
}

/*
 * Returns the health text of a member for the member table. The text lists the member's problems,
 * separated by commas, and starts with the reachability if the member is not reachable.
 */
static const char *health_cell(const struct v3_member_status *member, struct cell *out)
{
    const struct v3_member_report *report = member->report;
    const bool is_reachable = ms_bytes_equal_text(member->reachability, "reachable");

    (void)text_cell(is_reachable ? MS_BYTES_LITERAL("") : member->reachability, out);
    for (size_t i = 0; report != NULL && i < report->problems.count; i++) {
        const size_t used = strlen(out->chars);
        struct cell problem;

        (void)snprintf(out->chars + used, sizeof(out->chars) - used, "%s%.32s", used > 0 ? "," : "",
                       text_cell(report->problems.items[i], &problem));
    }
    if (out->chars[0] != '\0') {
        return out->chars;
    }
    return report != NULL ? "ok" : "reachable";
}

static const char *number_cell(uint64_t number, struct cell *out)
{
    (void)snprintf(out->chars, sizeof(out->chars), "%" PRIu64, number);
    return out->chars;
}

static const char *name_cell(const struct v3_member_status *member, struct cell *out)
{
    char listed[MS_MEMBER_NAME_BYTES];

    (void)snprintf(out->chars, sizeof(out->chars), "%s%s(unstarted)",
                   ms_ascii_copy(listed, sizeof(listed), member->listed_name, '?'),
                   member->listed_name.len_bytes > 0 ? " " : "");
    return member->name.len_bytes > 0 ? text_cell(member->name, out) : out->chars;
}

/* Returns the text of one cell of the member table. The result may point into *out. */
static const char *member_cell(const struct v3_member_status *member, enum column column,
                               struct cell *out)
{
    const struct v3_member_report *report = member->report;
    const struct v3_placement *placement = member->placement;

    switch (column) {
    case COLUMN_ID:
        return number_cell(member->id, out);
    case COLUMN_ROLE:
        return status_members_role(member);
    case COLUMN_URL:
        return text_cell(member->peer_url, out);
    case COLUMN_NAME:
        return name_cell(member, out);
    case COLUMN_LEADER:
        return member->is_leader ? "yes" : "no";
    case COLUMN_HEALTH:
        return health_cell(member, out);
    case COLUMN_HEARD:
        ms_clock_format_duration(member->last_heard_ms, out->chars);
        return member->has_been_heard ? out->chars : "-";
    case COLUMN_LAG:
        return report != NULL ? number_cell(report->lag, out) : "-";
    case COLUMN_VERSION:
        return report != NULL ? text_cell(report->version, out) : "-";
    case COLUMN_SIZE:
        return report != NULL ? ms_decimal_format_size(report->size_bytes, out->chars) : "-";
    case COLUMN_ZONE:
        return placement != NULL && placement->zone.len_bytes > 0 ? text_cell(placement->zone, out)
                                                                  : "-";
    case COLUMN_PRIORITY:
        return placement != NULL ? number_cell(placement->leader_priority, out) : "-";
    case COLUMN_COUNT:
        break;
    }
    return "";
}

void status_members_text(const struct v3_cluster_status_response *cluster, FILE *out)
{
    static const char *const titles[COLUMN_COUNT] = {"MEMBER",  "ROLE",   "PEER URL",   "NAME",
                                                     "LEADER",  "HEALTH", "LAST HEARD", "LAG",
                                                     "VERSION", "SIZE",   "ZONE",       "PRIORITY"};
    const enum column end = status_zones_are_used(cluster) ? COLUMN_COUNT : COLUMN_ZONE;
    int widths[COLUMN_COUNT] = {0};
    struct cell text;

    for (enum column column = 0; column < end; column++) {
        size_t width = strlen(titles[column]);

        for (size_t i = 0; i < cluster->members.count; i++) {
            const size_t cell = strlen(member_cell(&cluster->members.items[i], column, &text));

            width = MAX(width, cell);
        }
        widths[column] = column + 1 < end ? (int)width + 2 : 0;
    }
    for (size_t row = 0; row <= cluster->members.count; row++) {
        for (enum column column = 0; column < end; column++) {
            (void)fprintf(out, "%-*s", widths[column],
                          row == 0 ? titles[column]
                                   : member_cell(&cluster->members.items[row - 1], column, &text));
        }
        (void)fputc('\n', out);
    }
}
