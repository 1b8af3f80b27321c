/*
 * Reads what an etcd shows only over HTTP, on its client port.
 */
#ifndef METASTORE_SUPERVISOR_CTL_COPY_ETCD_HTTP_H
#define METASTORE_SUPERVISOR_CTL_COPY_ETCD_HTTP_H

#include "supervisor/backup/s3_http.h"
#include "supervisor/ctl/client/client.h"

/* This struct points into itself, so it must not be moved. */
struct etcd_http {
    struct s3_http connection; /* Has the last response. */
    struct backup_monitor monitor;
    struct connection_ticker ticker;
};

/*
 * Borrows the TLS files, the ticker and the interrupt of `source`. Returns MS_EUNAVAILABLE if
 * libcurl is missing, or MS_ENOMEM. Call etcd_http_fini() even after an error.
 */
int etcd_http_init(struct etcd_http *http, const struct client *source, struct ms_err *err);

/* Closes the connection, and frees the response. */
void etcd_http_fini(struct etcd_http *http);

/* Makes one attempt to get `path` from an endpoint. Returns the errors of s3_http_send(). */
int etcd_http_get(struct etcd_http *http, const char *endpoint, const char *path,
                  struct ms_err *err);

/*
 * Returns the auth revision in the metrics of the current endpoint. Returns 0 if it cannot be read,
 * or if a load balancer has chosen another member than member_id.
 */
uint64_t etcd_http_auth_revision(const struct client *source, uint64_t member_id);

/* Returns the auth revision in a page of metrics, or 0 if it has none or is another member's. */
uint64_t etcd_http_find_auth_revision(const char *metrics, uint64_t member_id);

#endif
