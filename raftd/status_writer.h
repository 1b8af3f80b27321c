/*
 * publisher: what the status page and the metrics say of Raft.
 *
 * Writes the page only when something changed, and always before anybody else can learn of it from
 * a message: the node publishes first and sends afterwards.
 */
#ifndef METASTORE_RAFTD_STATUS_WRITER_H
#define METASTORE_RAFTD_STATUS_WRITER_H

#include <stdbool.h>
#include <stdint.h>

#include "common/ipc/metrics.h"
#include "common/ipc/status_page.h"
#include "common/types.h"
#include "raftd/conf/membership.h"
#include "raftd/core/raft.h"

struct status_writer {
    struct ms_status_page *page;  /* borrowed */
    struct ms_metrics *metrics;   /* borrowed; may be NULL */
    struct ms_raft_status status; /* as last written */
    bool written;
    bool members_changed;
};

/* What the core does not know. */
struct status_writer_inputs {
    raft_index log_first_index; /* of storaged's log */
    raft_index durable_index;   /* up to here nothing in it will be replaced */
    bool conf_applied; /* the state machine has applied all that led to the present members */
    bool log_full;
    bool log_stalled;
    bool quorum_stalled;
    bool removed;
    raft_index catch_up_index;          /* see ms_raft_status */
    struct ms_instant leaderless_since; /* counts only while no leader is known */
    struct ms_instant lease_end;        /* 0: no lease */
};

void status_writer_init(struct status_writer *status_writer, struct ms_status_page *page,
                    struct ms_metrics *metrics);

/* The members are others now; written with the next publisher_update. */
void status_writer_set_members(struct status_writer *status_writer, const struct membership *membership);

/* Where a member says that clients find it; shown until the membership knows. */
void status_writer_set_fallback_client_urls(struct status_writer *status_writer, node_id id,
                                   const char urls[static MS_CLIENT_URLS_BYTES]);

/* Writes what changed since the last time. */
void status_writer_update(struct status_writer *status_writer, const struct raft_basic_status *basic,
                      const struct status_writer_inputs *inputs);

/* How far the members are; none unless this node leads. */
void status_writer_set_progress(struct status_writer *status_writer, const struct ms_member_metrics *members,
                             size_t count);

/* Counts; metrics of this worker only. */
void status_writer_count(struct status_writer *status_writer, enum ms_metric metric, uint64_t delta);

/* Sets a gauge; metrics of this worker only. */
void status_writer_gauge(struct status_writer *status_writer, enum ms_metric metric, uint64_t value);

#endif
