/*
 * Tells others about the state of the node. Updates the status page, produces this node's health
 * report (raftd/reports/members.h), and tells the supervisor when the node is ready.
 */
#ifndef METASTORE_RAFTD_NODE_PUBLISHER_H
#define METASTORE_RAFTD_NODE_PUBLISHER_H

#include "raftd/leader/election.h"
#include "raftd/node/members.h"
#include "raftd/node/succession.h"
#include "raftd/reports/health.h"
#include "raftd/reports/slow_monitor.h"

/* Set the pointers in the first group, which are borrowed, and zero the rest. */
struct raftd_publisher {
    const struct raftd_env *env;
    const struct succession *succession;
    const struct raftd_storage *storage;
    struct raftd_requests *requests;
    const struct raftd_members *members;
    const struct admission *admission;
    const struct disk_pressure *disk;
    const struct health *health;
    const struct blockage *blockage;
    const struct cluster_version *version;
    const struct election *election;
    const struct leader_transfer *transfer;
    const struct read_lease *lease;
    const struct ms_placement *placement; /* From this node's options. */
    struct member_reports *reports;
    struct status_writer *status_writer;

    struct ms_member_report own; /* This node's health report. Most of it changes only on ticks. */
    uint32_t sampled_problems;   /* Those that are read from the status page on each tick. */
    struct slow_monitor slow;
    uint64_t cut_off_ticks; /* Ticks for which the known leader has been unreachable. */
    bool ready_reported;
};

/*
 * Samples the inputs of this node's health report: the activity of the peers, and the status of
 * the other workers. Called on every tick.
 */
void raftd_publisher_sample_health(struct raftd_publisher *publisher);

/* Updates the status page and the metrics, and sends this node's health report if that is due. */
void raftd_publisher_publish(struct raftd_publisher *publisher);

/*
 * Tells the supervisor, once, that raftd is ready. Call raftd_publisher_publish() first, so that
 * the status page of a ready node lists the members.
 */
void raftd_publisher_report_ready(struct raftd_publisher *publisher);

#endif
