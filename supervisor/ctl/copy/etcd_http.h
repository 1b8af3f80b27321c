/*
 * Reads what an etcd shows only over HTTP.
 */
#ifndef METASTORE_SUPERVISOR_CTL_COPY_ETCD_HTTP_H
#define METASTORE_SUPERVISOR_CTL_COPY_ETCD_HTTP_H

#include "supervisor/ctl/client/client.h"
#include "supervisor/fetch/fetch.h"

struct etcd_http {
    struct fetch connection; /* Has the last response. */
    int interrupt_fd;
    struct connection_ticker ticker;
};

/*
 * Borrows the TLS files, the ticker and the interrupt of `source`. Returns MS_EUNAVAILABLE if
 * libcurl is missing, or MS_ENOMEM. Call etcd_http_fini() even after an error.
 */
int etcd_http_init(struct etcd_http *http, const struct client *source, struct ms_err *err);

/* Closes the connection, and frees the response. */
void etcd_http_fini(struct etcd_http *http);

/* Makes one attempt to get `path` from an endpoint. Returns MS_EIO unless the status is 2xx. */
int etcd_http_get(struct etcd_http *http, const char *endpoint, const char *path,
                  struct ms_err *err);

/* A load balancer chooses a member for each connection. This many will find a given one. */
#define ETCD_BALANCED_ATTEMPTS_MAX 64

/* Returns a metric of a member at the current endpoint, or 0 if it cannot be read. */
uint64_t etcd_http_metric(const struct client *source, uint64_t member_id, const char *name);

/* Returns a value in a page of metrics, or 0 if it has none or is another member's. */
uint64_t etcd_http_find_metric(const char *metrics, uint64_t member_id, const char *name);

/* Returns true if the current endpoint is this member, or has a working connection to it. */
bool etcd_http_is_running(const struct client *source, uint64_t member_id);

/*
 * Returns true if the server at peer_url is not of the cluster of `member`. Returns false if that
 * is unknown, because the server requires a peer certificate or `member` is not an etcd.
 */
bool etcd_http_is_foreign_peer(const struct client *member, const char *peer_url);

/* Returns true if the last response came from metastore. */
bool etcd_http_is_metastore(const struct etcd_http *http);

#endif
