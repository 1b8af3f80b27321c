/*
 * Client for etcd's v3 gRPC API, with failover between endpoints.
 *
 * A call tries the endpoints in turn until one responds or the timeout expires. The next call
 * starts at the endpoint that was used last.
 *
 * A write is retried only if it was certainly not applied. A write sent to a hung or partitioned
 * node has an unknown outcome, so it cannot be retried. To avoid such nodes, the client first
 * checks a node with a linearizable read before it sends writes there.
 *
 * A client keeps to the cluster that it reaches first. On each new connection, it asks the server
 * who it is (identity.h) before it sends a credential or a request, and skips other clusters.
 *
 * A client that has a user logs in before its first request, and again whenever the server rejects
 * its token. It uses tokens because etcd does not accept HTTP Basic authentication.
 */
#ifndef METASTORE_SUPERVISOR_CTL_CLIENT_CLIENT_H
#define METASTORE_SUPERVISOR_CTL_CLIENT_CLIENT_H

#include <stdint.h>

#include "common/base/err.h"
#include "common/base/types.h"
#include "supervisor/ctl/client/grpc.h"
#include "supervisor/ctl/client/identity.h"
#include "supervisor/ctl/client/message.h"

#define CLIENT_NEVER ((struct ms_instant){.ns = UINT64_MAX})

/*
 * Client options. The client copies the `endpoints` string and borrows all other strings for its
 * lifetime.
 */
struct client_options {
    const char *endpoints; /* Comma-separated list of [http[s]://]HOST[:PORT]. */
    struct connection_tls tls;
    const char *user; /* The user to log in as, or NULL. */
    const char *password;
    /* Another reading of the same password file, which is tried if `password` fails, or NULL. */
    const char *other_password;
    const char *user_option; /* The command-line option that sets `user`, for error messages. */
    uint64_t timeout_ms;     /* Time limit for one call, including retries. */
};

enum client_call {
    CLIENT_IDEMPOTENT, /* A linearizable read or an idempotent write. */
    CLIENT_LOCAL,      /* A serializable read, which needs no leader. */
    CLIENT_ONCE,       /* A write that must be applied at most once. */
};

struct client {
    /* The caller may change interrupt_fd, not_after and ticker between calls. */
    /* Client calls fail with MS_EINTR while this descriptor is readable. -1 disables this check. */
    int interrupt_fd;
    struct ms_instant not_after; /* Absolute deadline for all calls. */
    struct connection_ticker ticker;
    /*
     * If the caller sets this before the first call, requests carry the password instead of a
     * token. This avoids a login, which may need a quorum. metastore accepts such requests, but
     * etcd does not.
     */
    bool sends_password;
    /* The caller sets this to list and count what a standby has while it is being seeded. */
    bool accepts_partial;
    /* If the caller sets these, calls to any other cluster or member fail with MS_EPROTO. */
    uint64_t cluster_id;
    uint64_t member_id;
    /* The server that was reached last. The caller may zero this, to accept any cluster again. */
    struct identity known;

    node_id advertiser; /* See client_init_advertised(); otherwise 0. */
    struct client_options options;
    char endpoints[MS_STATUS_MEMBERS_MAX][MS_CLIENT_URLS_BYTES];
    size_t endpoint_count;
    size_t current;
    uint64_t failovers; /* The number of calls of client_next_endpoint(). */
    /*
     * True if the current endpoint has served a request that needs a leader, which shows that the
     * node is working.
     */
    bool endpoint_verified;
    /*
     * True once any node has been reached. While this is false, client_invoke() tries each endpoint
     * once and then gives up.
     */
    bool has_reached_node;
    bool needs_login; /* True if the client must log in before its next request. */
    char *token;      /* Set after a login. */
    struct grpc_channel *channel;
    struct grpc_call *last_call; /* Holds the bytes to which `response` points. */
    /* The response to the last call, if it succeeded. It is valid until the next call. */
    struct message response;
};

/*
 * Initializes the client without connecting. Returns MS_EUSAGE if an option is invalid. Call
 * client_fini() even after an error.
 */
int client_init(struct client *client, const struct client_options *options, struct ms_err *err);

/* Like client_init(), with the login, cluster, ticker and interrupt of `model`. */
int client_init_like(struct client *client, const struct client *model, const char *endpoints,
                     struct ms_err *err);

/*
 * Like client_init_like(), for a URL that the member `advertiser` advertises. Anything may listen
 * there, so unless the URL is an endpoint of `model`, the server gets the login only if it proves
 * to be that member. If the cluster offers no proofs, the certificate of an https URL must do, and
 * for an http URL, options.user becomes NULL. `advertiser` is 0 if the caller has another reason to
 * trust the URL. Returns MS_EPERM if only `model` uses TLS.
 */
int client_init_advertised(struct client *client, const struct client *model, const char *url,
                           node_id advertiser, struct ms_err *err);

/* Closes the client's connections and frees its memory. */
void client_fini(struct client *client);

/*
 * Calls a method, with failover. `request` is the method's request struct. On MS_OK,
 * client->response.fields is the response struct. `err` must not be NULL.
 *
 *   MS_EUNAVAILABLE  No node responded. A CLIENT_ONCE request was not applied.
 *   MS_ETIMEDOUT     Only for CLIENT_ONCE: the write may have been applied, or still may be.
 *   MS_EINTR         interrupt_fd became readable.
 *   other errors     The server rejected the request. See message_status().
 */
int client_invoke(struct client *client, enum client_call kind, enum v3_call_id method,
                  const void *request, struct ms_err *err);

/*
 * Like client_invoke() with CLIENT_IDEMPOTENT, but replaces *response with a copy of the response,
 * which stays valid during later calls. Call message_fini() even after an error.
 */
int client_read(struct client *client, enum v3_call_id method, const void *request,
                struct message *response, struct ms_err *err);

/* Maximum number of requests for client_invoke_all(). */
#define CLIENT_REQUESTS_MAX 4096

/* Receives the response struct for the request with the given index. */
typedef void client_response_fn(void *ctx, size_t index, const void *response);

/*
 * Like client_invoke() for each struct in the array `requests`, but sends all requests before it
 * waits for the responses. The method must be idempotent.
 */
int client_invoke_all(struct client *client, enum v3_call_id method, const void *requests,
                      size_t count, client_response_fn *on_response, void *ctx, struct ms_err *err);

/*
 * Selects an endpoint that can serve a linearizable read, and logs in again if necessary. Returns
 * the same errors as client_invoke().
 */
int client_find_node(struct client *client, struct ms_err *err);

/*
 * Connects the caller's channel to the current endpoint, and starts a call that has a stream of
 * responses. The caller must pass *out to grpc_end().
 */
int client_begin_stream(const struct client *client, struct grpc_channel *channel,
                        enum client_call kind, enum v3_call_id method, const void *request,
                        struct grpc_call **out, struct ms_err *err);

/* Like client_begin_stream(), but uses the channel's present connection, and does not block. */
int client_add_stream(const struct client *client, struct grpc_channel *channel,
                      enum client_call kind, enum v3_call_id method, const void *request,
                      struct grpc_call **out, struct ms_err *err);

/* Returns the limits for waiting until the given time, or until the client is interrupted. */
struct connection_wait client_wait(const struct client *client, struct ms_instant until);

/*
 * Handles an MS_EPERM error from the server. Returns true if a new login may help, for example
 * because the token has expired. The next call then logs in first. If the server requires a user
 * and the client has none, adds advice to err.
 */
bool client_handle_denial(struct client *client, struct ms_err *err);

/* Returns MS_EPROTO if a header, which may be NULL, names the wrong cluster or member. */
int client_check_cluster(const struct client *client, const struct v3_response_header *header,
                         struct ms_err *err);

/* Switches to the next endpoint. */
void client_next_endpoint(struct client *client);

/* Sleeps until the given time. Returns MS_EINTR if interrupt_fd becomes readable. */
int client_pause(const struct client *client, struct ms_instant until, struct ms_err *err);

/* Returns the earlier of two instants. */
struct ms_instant client_earlier(struct ms_instant one, struct ms_instant other);

/* Returns true if the instant is not in the future. */
bool client_has_passed(struct ms_instant instant);

#endif
