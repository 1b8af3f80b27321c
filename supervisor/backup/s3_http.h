/*
 * Sends blocking HTTP requests to S3 and to the services that issue its credentials.
 *
 * A request is repeated with exponential backoff if it fails for a reason that may pass.
 */
#ifndef METASTORE_SUPERVISOR_BACKUP_S3_HTTP_H
#define METASTORE_SUPERVISOR_BACKUP_S3_HTTP_H

#include <stddef.h>

#include "common/base/err.h"
#include "supervisor/backup/monitor.h"
#include "supervisor/fetch/fetch.h"

#define S3_HTTP_HEADERS_MAX 12

/* All pointers are borrowed. */
struct s3_http_request {
    const char *method;
    const char *url;
    struct fetch_header headers[S3_HTTP_HEADERS_MAX];
    const void *body; /* NULL for a request without a body. */
    size_t body_bytes;
    const int *object_fd; /* Is set to read an object. See struct fetch_request. */
    /* The request is signed unless key_id is NULL. */
    const char *key_id;
    const char *secret;
    const char *region;
    long
        link_local_timeout_s; /* If not 0, no proxy is used, and an attempt ends after this time. */
    bool is_slow;             /* True if the server may work for minutes before it responds. */
};

/* A connection. Zero the struct, and set `monitor`. */
struct s3_http {
    const struct backup_monitor *monitor;
    struct fetch fetch; /* Has the last response. */
    /* What the monitor is told while a request runs. */
    const char *activity;
    uint64_t done_bytes;
    uint64_t total_bytes;
    bool is_patient; /* True once a request has timed out. Later ones get more time. */
    char code[64];   /* The error code of S3 in the last response, or "". */
};

/* Returns MS_EUNAVAILABLE if libcurl is missing, or MS_ENOMEM. Call s3_http_fini() in any case. */
int s3_http_init(struct s3_http *http, struct ms_err *err);

/* Closes the connection, and frees the response. */
void s3_http_fini(struct s3_http *http);

/*
 * Returns MS_OK for a successful response, MS_ENOENT if the object does not exist, MS_EAGAIN if the
 * monitor cancels the request, and otherwise MS_EIO. The message does not name the object.
 */
int s3_http_send(struct s3_http *http, const struct s3_http_request *request, struct ms_err *err);

/* Percent-encodes `text`, except for the characters in `kept`. dst needs three times its size. */
void s3_http_escape(const char *text, const char *kept, char *dst);

#endif
