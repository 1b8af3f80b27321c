/*
 * Status writer: publishes the Raft state on the status page and in the metrics.
 *
 * The page is written only when a value changed. The node updates the page before it sends any
 * message, so no process learns of a change before the page shows it.
 */
#ifndef METASTORE_RAFTD_REPORTS_STATUS_WRITER_H
#define METASTORE_RAFTD_REPORTS_STATUS_WRITER_H

#include <stdint.h>

#include "common/base/types.h"
#include "common/status/metrics.h"
#include "common/status/status_page.h"
#include "raftd/conf/membership.h"
#include "raftd/core/raft.h"

struct status_writer {
    struct ms_status_page *page;  /* Borrowed. */
    struct ms_metrics *metrics;   /* Borrowed. */
    struct ms_raft_status status; /* The Raft status that was last written to the status page. */
    bool written;
    bool members_changed;
};

/* Status values that do not come from the core. */
struct status_writer_inputs {
    raft_index log_first_index; /* First index in storaged's log. */
    /* Index of the last durable log entry that no pending write will overwrite. */
    raft_index durable_index;
    bool conf_applied; /* True if the state machine has applied the latest membership change. */
    /*
     * True if the latest membership includes this node, and not just an earlier member with its id.
     * Its log must also have entries from a leader.
     */
    bool is_member;
    bool holds_clients; /* If true, even a sole voter's reads must go through raftd. */
    bool is_forked;
    bool log_corrupt;
    bool log_full;
    bool log_stalled;
    bool quorum_stalled;
    bool removed;
    uint64_t old_cluster_id;
    uint32_t cluster_version;
    uint32_t max_cluster_version;
    /* True if this node cannot store the entries up to cluster_commit because its disk is full. */
    bool lags_without_space;
    /* The highest index that the latest leader is known to have committed. */
    raft_index cluster_commit;
    /* The node has caught up once it has applied the log up to this index. */
    raft_index catch_up_index;
    /*
     * Time at which the current period without a known leader began. Ignored while there is a
     * leader.
     */
    struct ms_instant leaderless_since;
    struct ms_instant lease_end; /* Expiry time of the leader lease, or 0 if there is none. */
};

/*
 * Initializes the writer. If a previous raftd process left member health on the status page, marks
 * that information as out of date. page and metrics are borrowed.
 */
void status_writer_init(struct status_writer *status_writer, struct ms_status_page *page,
                        struct ms_metrics *metrics);

/* Sets the member list, which the next status_writer_update writes to the page. */
void status_writer_set_members(struct status_writer *status_writer,
                               const struct membership *membership);

/*
 * Publishes the client URLs and the name that a member advertised. They are only a fallback, so
 * each is ignored if the membership already has a value for it.
 */
void status_writer_set_fallbacks(struct status_writer *status_writer, node_id id,
                                 const char urls[static MS_CLIENT_URLS_BYTES],
                                 const char name[static MS_MEMBER_NAME_BYTES]);

/*
 * Returns the status for editing. The caller may change only the list of cluster members and the
 * field health_expires_ns. The next status_writer_update() publishes the changes.
 */
struct ms_raft_status *status_writer_edit_members(struct status_writer *status_writer);

/* Writes the status page and the metrics if any value changed since the last call. */
void status_writer_update(struct status_writer *status_writer,
                          const struct raft_basic_status *basic,
                          const struct status_writer_inputs *inputs);

#endif
