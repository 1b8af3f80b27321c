/*
 * Receives a snapshot from a call that streams it in parts.
 */
#ifndef METASTORE_SUPERVISOR_CTL_CLIENT_DOWNLOAD_H
#define METASTORE_SUPERVISOR_CTL_CLIENT_DOWNLOAD_H

#include "supervisor/ctl/client/client.h"

/*
 * Callback that receives the next part of the snapshot (borrowed) and the snapshot's total size.
 * While no data arrives, the callback is called regularly with an empty part. Returning an error
 * ends the download.
 */
typedef int client_part_fn(void *ctx, struct ms_bytes part, uint64_t total_bytes,
                           struct ms_err *err);

/*
 * Calls `method`, whose responses must be SnapshotResponse messages, on the client's current
 * endpoint. There is no failover. Returns the errors of grpc_receive() and on_part, or
 * MS_EUNAVAILABLE if the server sends nothing for too long.
 */
int client_download(const struct client *client, enum client_call kind, enum v3_call_id method,
                    const void *request, client_part_fn *on_part, void *ctx, struct ms_err *err);

#endif
