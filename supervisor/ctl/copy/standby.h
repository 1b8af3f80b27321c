/*
 * Reads and changes the standby state of a cluster (common/kv/standby.h). The functions return the
 * same errors as client_invoke().
 */
#ifndef METASTORE_SUPERVISOR_CTL_COPY_STANDBY_H
#define METASTORE_SUPERVISOR_CTL_COPY_STANDBY_H

#include "common/kv/import.h"
#include "supervisor/ctl/client/client.h"
#include "supervisor/ctl/copy/sink.h"

struct copy_standby {
    struct ms_standby state;
    uint64_t cluster_id;
    uint64_t revision; /* The cluster's own revision. */
};

/*
 * Sends an import request that has no keys or leases, and stores the resulting standby state in
 * *out. request->mirror.action must be an action that returns that state. Returns MS_EVERSION if
 * the cluster cannot be a standby, and MS_EPEER if the cluster's standby epoch or role does not
 * allow the action.
 */
int copy_standby_call(struct client *client, const struct ms_import *request,
                      struct copy_standby *out, struct ms_err *err);

/* Reads the cluster's standby state into *out. Errors are those of copy_standby_call(). */
int copy_standby_read(struct client *client, struct copy_standby *out, struct ms_err *err);

/*
 * Attaches a mirror to the standby whose state was *standby, and updates that. `sink` then has the
 * new epoch and the position. Errors are those of copy_standby_call().
 */
int copy_standby_attach(struct copy_sink *sink, uint64_t mirror_id, struct copy_standby *standby,
                        struct ms_err *err);

/* Chooses a random value for ms_standby_position.mirror_id. Returns MS_EIO on failure. */
int copy_standby_new_id(uint64_t *id, struct ms_err *err);

/* Clears the cluster's NOSPACE alarms. Returns the errors of client_invoke(). */
int copy_standby_disarm(struct client *client, struct ms_err *err);

#endif
