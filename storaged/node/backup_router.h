/*
 * Routes snapshot requests from the supervisor and the apids to the reclaimer, and routes the
 * snapshots back.
 */
#ifndef METASTORE_STORAGED_NODE_BACKUP_ROUTER_H
#define METASTORE_STORAGED_NODE_BACKUP_ROUTER_H

#include "storaged/api/backups.h"
#include "storaged/raft_link/applier.h"
#include "storaged/snapshot/requests.h"

/* The descriptor and all pointers are borrowed. */
struct backup_router_options {
    int epoll_fd;
    const struct applier *applier;
    const struct snapshot_files *files;
    struct snapshot_requests *requests;         /* the queue that the reclaimer serves */
    struct api_backups *backups;                /* receives the snapshots of the apids */
    struct snapshot_requests_events supervisor; /* receives all other snapshots */
};

struct backup_router {
    struct backup_router_options options;
    bool has_new_request; /* see backup_router_take_wakeup() */
};

/* Initializes the queue of snapshot requests, and connects the apids' backups to that queue. */
void backup_router_init(struct backup_router *router, const struct backup_router_options *options);

/* Queues a request for a snapshot, or fails it at once if the snapshot would fill the disk. */
void backup_router_request(struct backup_router *router,
                           const struct ms_control_take_snapshot *request);

/*
 * Returns true if an apid has requested a backup since the last call. The reclaimer must then
 * run again.
 */
bool backup_router_take_wakeup(struct backup_router *router);

/*
 * While disk space is short, aborts the backup downloads that keep an obsolete snapshot file open.
 * Call it on every tick.
 */
void backup_router_tick(struct backup_router *router, bool is_short);

#endif
