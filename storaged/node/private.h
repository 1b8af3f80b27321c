/*
 * The store node's modules and its own state. Only the node's core (node.c and lifecycle.c) uses
 * this header. Each module gets what it needs through its options and arguments.
 */
#ifndef METASTORE_STORAGED_NODE_PRIVATE_H
#define METASTORE_STORAGED_NODE_PRIVATE_H

#include <stdbool.h>

#include "storaged/api/links.h"
#include "storaged/applier/applier.h"
#include "storaged/node/archiver.h"
#include "storaged/node/backup_router.h"
#include "storaged/node/install.h"
#include "storaged/node/lease_expiry.h"
#include "storaged/node/node.h"
#include "storaged/node/publisher.h"
#include "storaged/node/raftd_links.h"
#include "storaged/recovery/log_reread.h"
#include "storaged/recovery/recovery.h"
#include "storaged/repair/checker.h"
#include "storaged/repair/repair.h"
#include "storaged/space/checkpointer.h"
#include "storaged/space/quota.h"
#include "storaged/space/write_stall.h"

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

    struct checkpointer *checkpointer;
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

/* Ensures that a state that may be wrong is neither served to clients nor copied anywhere. */
void node_enforce_restrictions(struct store_node *node);

/*
 * Decides whether writes are accepted, stalled or rejected, and passes that on to the apids. Call
 * it after checkpointer_run().
 */
void node_update_write_limits(struct store_node *node, struct ms_instant now);

#endif
