/*
 * HTTP clients for tests: a libcurl client for normal requests, and raw sockets for malformed ones.
 */
#ifndef METASTORE_TESTS_SUPPORT_HTTP_H
#define METASTORE_TESTS_SUPPORT_HTTP_H

#include <stddef.h>
#include <stdint.h>

enum {
    HTTP_HEADER_BYTES = 256,
    HTTP_HEADERS_MAX = 32
};

struct http_client; /* A client with one keep-alive connection. */

struct http_response {
    /*
     * HTTP status, or 0 if there was no response. In that case, the `error` field gives the reason.
     */
    int status;
    char *body; /* Zero-terminated body. Never NULL after a request. */
    size_t body_bytes;
    size_t header_count;
    /* Response headers, each in the form "name: value" with a lowercase name. */
    char headers[HTTP_HEADERS_MAX][HTTP_HEADER_BYTES];
    char error[256];
    int version; /* HTTP version: 11 for HTTP/1.1, 20 for HTTP/2. */
};

struct http_request {
    const char *method; /* The HTTP method, or NULL for GET. */
    const char *path;   /* Path and query, sent without escaping. */
    const void *body;   /* The request body, or NULL for none. */
    size_t body_bytes;
    const char *headers[8]; /* NULL-terminated list of "Name: value" strings. */
    long timeout_ms;        /* Timeout of the request, or 0 for the default. */
    /* If true, the request is canceled as soon as a part of the response body has arrived. */
    bool is_stream;
};

/* Creates a client for a base URL such as "http://127.0.0.1:PORT". */
struct http_client *http_client_create(const char *base);

/* Closes the connection and frees the client. Accepts NULL. */
void http_client_destroy(struct http_client *client);

/*
 * Configures TLS. The client trusts ca_file, and presents cert_file and key_file unless they are
 * NULL.
 */
void http_client_set_tls(struct http_client *client, const char *ca_file, const char *cert_file,
                         const char *key_file);
/* Makes the client offer HTTP/2 through ALPN on TLS connections. */
void http_client_set_http2(struct http_client *client);

/*
 * Sends one request and waits for the response. Returns the HTTP status, or 0 if there was no
 * response. Overwrites *response. Zero that struct before its first use, and call
 * http_response_fini() when you are done with it.
 */
int http_send(struct http_client *client, const struct http_request *request,
              struct http_response *response);

/* Frees the response body and zeroes *response. */
void http_response_fini(struct http_response *response);

/* Returns the value of a response header, or NULL if it is absent. name must be lowercase. */
const char *http_header(const struct http_response *response, const char *name);

/* Returns the revision in the ETag header. Fails the test if there is none. */
uint64_t http_revision(const struct http_response *response);

/* Sends a PUT and returns the status. A NULL value is sent as an empty body. */
int http_put(struct http_client *client, const char *path, const char *value,
             struct http_response *response);

/* Sends a GET and returns the status. */
int http_get(struct http_client *client, const char *path, struct http_response *response);

/* Sends a DELETE and returns the status. */
int http_delete(struct http_client *client, const char *path, struct http_response *response);

/* Opens a TCP connection to 127.0.0.1:port. Fails the test on error. */
int http_raw_connect(uint16_t port);
/* Sends all of data. Returns false if the server closed the connection first. */
bool http_raw_send(int fd, const void *data, size_t len_bytes);
/*
 * Reads until the server closes the connection, dst is full, or no data arrives for idle_ms.
 * Zero-terminates dst and returns the number of bytes read. Sets *closed if the server closed the
 * connection.
 */
size_t http_raw_read(int fd, char *dst, size_t dst_bytes, int idle_ms, bool *closed);
/*
 * Sends data on a new connection and reads until the server closes it. Returns the status of the
 * first response, or 0 if there is none.
 */
int http_raw_exchange(uint16_t port, const void *data, size_t len_bytes, char *dst,
                      size_t dst_bytes);

#endif
