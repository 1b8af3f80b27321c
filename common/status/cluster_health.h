/*
 * Decides whether the cluster is healthy, and if not, why. The status command, the ClusterStatus
 * call and the metastore_cluster_* gauges all get their result here.
 *
 * The result is the view of the local member. The functions do no I/O and read no clock. They
 * accept any status that ms_status_page_read() can return.
 */
#ifndef METASTORE_COMMON_STATUS_CLUSTER_HEALTH_H
#define METASTORE_COMMON_STATUS_CLUSTER_HEALTH_H

#include <stddef.h>
#include <stdint.h>

#include "common/node/outage.h"
#include "common/status/slowness.h"
#include "common/status/status_page.h"

/* A copy of what the workers of a node have published. */
struct ms_node_status {
    /* The caller of ms_node_status_read() sets the fields in this group. */
    node_id id;
    enum ms_storage_kind storage;
    struct ms_instant now;
    bool is_raftd_down;
    struct ms_raft_status raft; /* including the member list */

    enum ms_outage outage;
    bool is_auth_enabled;
    bool has_space_alarm;
    bool has_corrupt_alarm;
    raft_index first_index;
    raft_index last_index;
    raft_index applied;
    uint64_t backup_interval_s; /* 0 if backups are not scheduled */
    uint64_t backup_time_s;
    uint64_t backup_size_bytes;
    uint64_t backup_failures;
    uint64_t archive_interval_s; /* 0 if the log is not archived */
    uint64_t archive_lag_s;
    uint64_t restorable_time_s;
    bool is_standby;
    bool is_standby_inconsistent;
    bool has_standby_diverged;
    uint64_t standby_source_id;
    uint64_t standby_revision;
    uint64_t standby_lag_revisions;
    uint64_t standby_lag_s;
    uint64_t standby_verified_revision;
    uint64_t standby_source_bytes;
    uint64_t size_bytes;
    uint64_t resident_bytes;
    bool is_standby_taking_over;
    char standby_difference[MS_STATUS_DIFFERENCE_BYTES]; /* printable ASCII; no NUL if it is full */
    raft_index snapshot_index;
    uint64_t revision;
    uint64_t compact_revision;
    /* See struct ms_history_status. */
    uint64_t history_bytes;
    uint64_t history_limit_bytes;
    uint64_t history_start_s;
    uint64_t early_compaction_s;
    char early_compaction_prefix[MS_SLOW_NAME_BYTES]; /* like standby_difference */
    char delayed_tenant[MS_SLOW_NAME_BYTES];          /* likewise */
};

/* The states of a cluster, from best to worst. */
enum ms_cluster_state {
    MS_CLUSTER_HEALTHY,
    MS_CLUSTER_UNKNOWN,     /* this member lacks current information */
    MS_CLUSTER_DEGRADED,    /* the cluster serves requests, but at least one member does not */
    MS_CLUSTER_UNAVAILABLE, /* the cluster does not accept writes */
};

#define MS_HEALTH_REASON_BYTES  192
#define MS_HEALTH_REASONS_MAX   (MS_STATUS_MEMBERS_MAX + 8)
#define MS_HEALTH_SUMMARY_BYTES 768

/* The members of one zone, and what the loss of that zone would mean. */
struct ms_zone_health {
    const char *name; /* points into the struct ms_node_status that was assessed */
    uint32_t members; /* including learners */
    uint32_t voters;
    uint32_t voters_healthy;
    bool survives_loss; /* true if the healthy voters outside the zone form a quorum */
};

struct ms_cluster_health {
    enum ms_cluster_state state;
    /* False if raftd is not updating the status page. The page's health data is then invalid. */
    bool is_current;
    uint32_t voters;
    uint32_t voters_healthy;      /* voters that are reachable, confirmed and report no problem */
    uint32_t members_unreachable; /* including learners */
    uint32_t failure_tolerance;   /* healthy voters in excess of a quorum; 0 without a leader */
    uint32_t zones_with_voters;
    /*
     * number of zones whose loss would leave the cluster without a quorum; counts only zones that
     * have voters
     */
    uint32_t zones_critical;
    size_t zone_count; /* 0 unless is_current is true */
    /* The zones, in the order in which they first appear in the member list. */
    struct ms_zone_health zones[MS_STATUS_MEMBERS_MAX];
    size_t slow_count;                              /* 0 unless is_current is true */
    struct ms_slowness slow[MS_STATUS_MEMBERS_MAX]; /* They do not affect `state`. */
    size_t reason_count;
    /* Why the cluster is not healthy, most important first. A reason has no final period. */
    char reasons[MS_HEALTH_REASONS_MAX][MS_HEALTH_REASON_BYTES];
    char summary[MS_HEALTH_SUMMARY_BYTES]; /* one line that starts with the state's name */
};

/* Fills in the fields of *node that follow `raft`. */
void ms_node_status_read(struct ms_node_status *node, const struct ms_status_page *page);

/* Determines the health of the cluster as `node` sees it. */
void ms_cluster_health_assess(const struct ms_node_status *node, struct ms_cluster_health *out);

/* Returns the name of a state, as used in text and JSON. */
const char *ms_cluster_state_name(enum ms_cluster_state state);

#endif
