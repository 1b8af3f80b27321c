/*
 * The store node's modules and its own state. Only the node's core (node.c, failure.c and
 * lifecycle.c) uses this header. Each module gets what it needs through its options and arguments.
 */
#ifndef METASTORE_STORAGED_NODE_PRIVATE_H
#define METASTORE_STORAGED_NODE_PRIVATE_H

#include "storaged/api/links.h"
#include "storaged/divergence/checker.h"
#include "storaged/divergence/repair.h"
#include "storaged/node/archiver.h"
#include "storaged/node/backup_router.h"
#include "storaged/node/install.h"
#include "storaged/node/lease_expiry.h"
#include "storaged/node/node.h"
#include "storaged/node/publisher.h"
#include "storaged/node/raftd_links.h"
#include "storaged/node/state_reread.h"
#include "storaged/raft_link/applier.h"
#include "storaged/space/quota.h"
#include "storaged/space/reclaimer.h"
#include "storaged/space/write_stall.h"
#include "storaged/startup/log_reread.h"
#include "storaged/startup/recovery.h"

struct store_node {
    struct store_node_options options;
    struct recovered parts;
    int epoll_fd;
    struct api_links api;
    struct raftd_links links;
    struct applier *applier;
    struct log_thread *log;
    struct lease_expiry *leases;
    struct publisher publisher;

    struct reclaimer *reclaimer;
    struct quota quota;
    struct write_stall write_stall;

    struct snapshot_requests snapshot_requests;
    struct backup_router backups;
    struct archiver archiver;
    struct snapshot_outgoing *out;
    struct snapshot_incoming *in;
    struct installer *installer;
    struct install install;

    struct checker *checker;
    struct repair *repair;
    struct log_reread log_reread;
    struct state_reread state_reread;
    /* until this time, a failed read of the state confirms an earlier failure */
    struct ms_instant suspect_until;

    enum ms_exit exit_status;
    /*
     * true if the engine's remaining files must be removed on exit; set if some of its files were
     * deleted externally, or if the engine must move its files to the data directory
     */
    bool abandons_engine_files;
    /*
     * true if the current failure to move the engine's files to the data directory has been logged
     */
    bool move_failure_logged;
    bool compacting;     /* true if physical compaction has more work to do */
    bool is_log_corrupt; /* true if storaged is exiting because a read of the log has failed */
};

/* Records the exit code for the process and returns rc. */
int node_fail(struct store_node *node, enum ms_exit exit_status, int rc);

/*
 * Chooses storaged's exit code after an engine failure, and returns rc. The code asks the
 * supervisor for a restart if a new storaged can recover automatically. That is always possible
 * with the memory engine. With an on-disk engine, it is possible if a read has failed for the first
 * time, or if the corrupt state can be repaired; other failures may need the operator.
 */
int node_engine_failed(struct store_node *node, int rc, const struct ms_err *err);

/* Notes a failed read of the state. Returns false if that is no reason to replace the state yet. */
bool node_confirm_corruption(struct store_node *node);

/*
 * Returns MS_ECORRUPT, so that storaged restarts and repairs the corruption that a background `job`
 * has found. Returns MS_OK if an on-disk state cannot be repaired (see placeholder_begin()), so
 * that storaged serves what it can still read.
 */
int node_restart_for_repair(struct store_node *node, const char *job, const struct ms_err *cause,
                            struct ms_err *err);

/* Ensures that a state that may be wrong is neither served to clients nor copied anywhere. */
void node_enforce_restrictions(struct store_node *node);

/*
 * Decides whether writes are accepted, stalled or rejected, and passes that on to the apids. Call
 * it after reclaimer_run().
 */
void node_update_write_limits(struct store_node *node, struct ms_instant now);

#endif
