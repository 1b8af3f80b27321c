/*
 * Sends blocking HTTP requests to S3 and to the services that issue its credentials. The mirror
 * also uses this module to query etcd.
 *
 * libcurl is loaded on first use. A request is repeated with exponential backoff if it fails for a
 * reason that may pass.
 */
#ifndef METASTORE_SUPERVISOR_BACKUP_S3_HTTP_H
#define METASTORE_SUPERVISOR_BACKUP_S3_HTTP_H

#include <stddef.h>

#include "common/base/err.h"
#include "supervisor/backup/monitor.h"

#define S3_HTTP_BODY_BYTES_MAX ((size_t)16 << 20)
#define S3_HTTP_HEADERS_MAX    12

struct s3_http_header {
    const char *name;
    const char *value; /* NULL or "" to omit the header. */
};

/* All pointers are borrowed. */
struct s3_http_request {
    const char *method;
    const char *url;
    struct s3_http_header headers[S3_HTTP_HEADERS_MAX];
    const void *body; /* NULL for a request without a body. */
    size_t body_bytes;
    /* Is set to read an object. If the server sends all of it, it goes to this file (-1 for none).
     */
    const int *object_fd;
    /* The request is signed unless key_id is NULL. */
    const char *key_id;
    const char *secret;
    const char *region;
    bool is_link_local; /* True to use no proxy, and to give up quickly. */
    bool is_slow;       /* True if the server may work for minutes before it responds. */
    bool is_probe;      /* True to use no proxy, and to make only one short attempt. */
};

/* A connection. Zero the struct, and set `monitor`. */
struct s3_http {
    const struct backup_monitor *monitor;
    const char *ca_file;   /* NULL or "" to trust the system's CAs. */
    const char *cert_file; /* The client certificate, or NULL. */
    const char *key_file;  /* NULL if cert_file contains the key. */
    /* What the monitor is told while a request runs. */
    const char *activity;
    uint64_t done_bytes;
    uint64_t total_bytes;
    /* The last response. The status is 0 if there was none. A NUL follows the body. */
    long status;
    char *body;
    size_t body_bytes;
    uint64_t object_bytes; /* Size of the body if it went to object_fd instead. */
    char code[64];         /* The error code of S3, or "". */
    /* The remaining fields are private. */
    const int *object_fd;
    int write_errno;
    size_t capacity;
    void *curl;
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

/* Returns a header of the last response, or "". It is valid until the next request. */
const char *s3_http_header(const struct s3_http *http, const char *name);

/* Returns true if the last response is a success that is not limited to a range. */
bool s3_http_is_whole(const struct s3_http *http);

/* Percent-encodes `text`, except for the characters in `kept`. dst needs three times its size. */
void s3_http_escape(const char *text, const char *kept, char *dst);

#endif
