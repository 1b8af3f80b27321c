/*
 * A gRPC client: calls over one HTTP/2 connection.
 *
 * A request is sent at most once, and grpc_was_sent() reports whether the server could have
 * received it. I/O happens only while the caller waits in one of these functions, so a slow caller
 * applies backpressure to the server and no queue builds up.
 */
#ifndef METASTORE_SUPERVISOR_CTL_CLIENT_GRPC_H
#define METASTORE_SUPERVISOR_CTL_CLIENT_GRPC_H

#include <stdint.h>

#include "common/v3/schema.h"
#include "supervisor/ctl/client/connection.h"

struct grpc_channel;
struct grpc_call;

/* Parameters for starting a gRPC call. grpc_begin() copies everything that it needs. */
struct grpc_request {
    enum v3_call_id method;
    const void *message;
    const char *token;    /* The authentication token, or NULL. */
    uint64_t timeout_s;   /* The time limit to announce to the server, or 0 for none. */
    bool needs_leader;    /* If true, a server without a leader rejects the call. */
    bool accepts_partial; /* See V3_METADATA_PARTIAL. */
    /* If true, the request stream stays open, and grpc_send() can add messages. */
    bool stays_open;
};

/* Creates a channel without connecting. The channel borrows the paths in `tls`. */
int grpc_channel_create(const struct connection_tls *tls, struct grpc_channel **out,
                        struct ms_err *err);

/* Closes the connection and frees the channel, whose calls must have been ended. Accepts NULL. */
void grpc_channel_destroy(struct grpc_channel *channel);

/*
 * Ensures that the channel has a working connection to `url`. If it must replace its connection,
 * the calls on the old one fail. Returns the same errors as connection_open().
 */
int grpc_connect(struct grpc_channel *channel, const char *url, const struct connection_wait *wait,
                 struct ms_err *err);

/* Returns true if the channel has a connection that the server has not begun to close. */
bool grpc_is_usable(struct grpc_channel *channel);

/* Returns true if frames are waiting for the connection to become writable. */
bool grpc_has_output(const struct grpc_channel *channel);

/* Returns the channel's connection, which may be closed. */
struct connection *grpc_connection(struct grpc_channel *channel);

/* Closes the connection, if there is one. Its calls fail. */
void grpc_disconnect(struct grpc_channel *channel);

/*
 * Starts a call without blocking. The caller must pass *out to grpc_end(). Returns MS_EUNAVAILABLE
 * if the channel is not connected.
 */
int grpc_begin(struct grpc_channel *channel, const struct grpc_request *request,
               struct grpc_call **out, struct ms_err *err);

/* Queues another request message for a call whose request stream stays open. */
int grpc_send(struct grpc_call *call, const void *message, struct ms_err *err);

/*
 * Waits for the next encoded response message. Unless the call is a stream of responses, also waits
 * for the call's status. *out is valid until the next use of the channel. A failed call returns the
 * errors of message_status(), or one of these:
 *
 *   MS_EAGAIN        The deadline has passed. The call is still active.
 *   MS_EINTR         The interrupt descriptor is readable. The call is still active.
 *   MS_EUNAVAILABLE  The connection broke, or the call ended without another message.
 *   MS_ERANGE        The response is too large.
 */
int grpc_receive(struct grpc_call *call, const struct connection_wait *wait, struct ms_bytes *out,
                 struct ms_err *err);

/* Returns true if the call has succeeded and all its responses have been received. */
bool grpc_is_complete(const struct grpc_call *call);

/*
 * Returns true if the server may have received the request. A false result guarantees that the
 * server has not processed it, and never will once the call is ended.
 */
bool grpc_was_sent(const struct grpc_call *call);

/* Cancels the call if it is active, and frees it. Accepts NULL. */
void grpc_end(struct grpc_call *call);

#endif
