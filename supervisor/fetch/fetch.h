/*
 * A blocking HTTP client, which makes one attempt for each request. libcurl is loaded on first use.
 */
#ifndef METASTORE_SUPERVISOR_FETCH_FETCH_H
#define METASTORE_SUPERVISOR_FETCH_FETCH_H

#include "common/base/err.h"
#include "common/base/types.h"

#define FETCH_BODY_BYTES_MAX ((size_t)16 << 20)

struct fetch_header {
    const char *name;
    const char *value; /* NULL or "" to omit the header. */
};

/* All pointers are borrowed. */
struct fetch_request {
    const char *method;
    const char *url;
    const struct fetch_header *headers;
    size_t header_count;
    const void *body; /* NULL for a request without a body. */
    size_t body_bytes;
    /* If set, a response for which fetch_is_whole() holds goes to this file (-1 for none). */
    const int *object_fd;
    long stall_s;   /* Limit for connecting, and for hardly moving after that. 0 for none. */
    bool is_direct; /* True to use no proxy. */
    long timeout_s; /* 0 to wait as long as data moves. */
    /* Is called while the request runs, and returns false to cancel it. */
    bool (*on_progress)(void *ctx, uint64_t transferred_bytes);
    void *ctx;
};

/* A connection. Zero the struct, and set the borrowed names of the TLS files. */
struct fetch {
    const char *ca_file;   /* NULL or "" to trust the system's CAs. */
    const char *cert_file; /* The client certificate, or NULL. */
    const char *key_file;  /* NULL if cert_file contains the key. */
    /* The last response. The status is 0 if there was none. A NUL follows the body. */
    long status;
    char *body;
    size_t body_bytes;
    uint64_t object_bytes; /* Size of the body if it went to object_fd instead. */
    /* The remaining fields are private. */
    const int *object_fd;
    int write_errno;
    size_t capacity;
    void *curl;
};

/* Returns MS_EUNAVAILABLE if libcurl is missing, or MS_ENOMEM. Call fetch_fini() in any case. */
int fetch_init(struct fetch *http, struct ms_err *err);

/* Closes the connection, and frees the response. */
void fetch_fini(struct fetch *http);

/*
 * Returns MS_OK if a response has arrived, whatever its status is. Returns MS_EPERM if the server
 * is not trusted, MS_EIO if object_fd cannot be written, MS_ETIMEDOUT, and otherwise MS_EBUSY.
 */
int fetch_send(struct fetch *http, const struct fetch_request *request, struct ms_err *err);

/* Returns a header of the last response, or "". It is valid until the next request. */
const char *fetch_header(const struct fetch *http, const char *name);

/* Returns true if the last response is a success that is not limited to a range. */
bool fetch_is_whole(const struct fetch *http);

#endif
