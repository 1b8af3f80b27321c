/*
 * HTTP(S) client that sends one POST request at a time over persistent connections.
 *
 * A request is sent at most once, and http_client_was_sent() reports whether the server could have
 * received it. I/O happens only inside http_client_receive(), so a slow caller applies backpressure
 * to the server and no queue builds up.
 */
#ifndef METASTORE_SUPERVISOR_CTL_CLIENT_HTTP_CLIENT_H
#define METASTORE_SUPERVISOR_CTL_CLIENT_HTTP_CLIENT_H

#include <stdbool.h>

#include "common/err.h"
#include "common/types.h"
#include "supervisor/ctl/client/bytes.h"

struct http_client;

/* Paths of PEM files. Each may be NULL. */
struct http_client_tls {
    const char *cacert;
    const char *cert;
    const char *key;
};

/* An HTTP request. http_client_begin() copies all fields of this struct. */
struct http_client_request {
    const char *url;
    const char *socket_path; /* A Unix-domain socket to use instead of the URL's host, or NULL. */
    const char *const *headers; /* NULL-terminated. */
    const char *body;
    bool is_stream; /* If true, the response is returned line by line. */
};

/* Loads libcurl and creates a client. Free it with http_client_destroy(). */
int http_client_create(const struct http_client_tls *tls, struct http_client **out,
                       struct ms_err *err);

/* Closes the connections and frees the client. Accepts NULL. */
void http_client_destroy(struct http_client *http);

/* Abandons any previous request and starts a new one. Does not block. */
int http_client_begin(struct http_client *http, const struct http_client_request *request,
                      struct ms_err *err);

/*
 * Waits for the complete response body, regardless of the HTTP status, or for the next line of a
 * stream. *out is valid until the next call.
 *
 *   MS_EAGAIN        The time `until` has passed. The request is still active.
 *   MS_EINTR         interrupt_fd (may be -1) is readable. The request is still active.
 *   MS_EUNAVAILABLE  The connection failed or broke, or the stream ended.
 *   MS_ERANGE        The response is too large.
 */
int http_client_receive(struct http_client *http, struct ms_instant until, int interrupt_fd,
                        struct bytes *out, struct ms_err *err);

/*
 * Returns true if the server may have received the request. A false result guarantees that no part
 * of the request was sent.
 */
bool http_client_was_sent(const struct http_client *http);

#endif
