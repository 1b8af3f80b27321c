/*
 * post: HTTP(S) POST requests, one at a time, over connections that are kept.
 *
 * A request is sent at most once, and the caller can ask whether it was. Nothing moves but within
 * post_receive, so a caller that is slow holds the server back, and no queue grows.
 */
#ifndef METASTORE_SUPERVISOR_CTL_CLIENT_HTTP_CLIENT_H
#define METASTORE_SUPERVISOR_CTL_CLIENT_HTTP_CLIENT_H

#include <stdbool.h>

#include "common/err.h"
#include "common/types.h"
#include "supervisor/ctl/client/bytes.h"

struct http_client;

/* PEM files; each may be NULL. */
struct http_client_tls {
    const char *cacert;
    const char *cert;
    const char *key;
};

/* Copied by post_begin. */
struct http_client_request {
    const char *url;
    const char *const *headers; /* ends in NULL */
    const char *body;
    bool is_stream; /* the answer is wanted line by line */
};

int http_client_create(const struct http_client_tls *tls, struct http_client **out, struct ms_err *err);

/* Takes NULL, too. */
void http_client_destroy(struct http_client *http);

/* Abandons the request before, and begins this one. Does not block. */
int http_client_begin(struct http_client *http, const struct http_client_request *request, struct ms_err *err);

/*
 * Waits for the body of the answer, whatever its status, or for the next line of a stream. *out is
 * valid until the next call.
 *
 *   MS_EAGAIN        until has passed; the request goes on
 *   MS_EINTR         interrupt_fd (-1: none) is readable; the request goes on
 *   MS_EUNAVAILABLE  no connection, or it broke, or the stream is over
 *   MS_ERANGE        the answer is too large
 */
int http_client_receive(struct http_client *http, struct ms_instant until, int interrupt_fd, struct bytes *out,
                 struct ms_err *err);

/* False only if the server has certainly not got a byte of the request. */
bool http_client_was_sent(const struct http_client *http);

#endif
