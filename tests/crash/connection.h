/*
 * A minimal HTTP/1.1 client that never retries a request.
 *
 * libcurl automatically retries when a keep-alive connection turns out to be closed. That would
 * hide the failures that the crash test checks for.
 */
#ifndef METASTORE_TESTS_CRASH_CONNECTION_H
#define METASTORE_TESTS_CRASH_CONNECTION_H

#include <netinet/in.h>
#include <stddef.h>
#include <stdint.h>

#include "tests/support/node.h"

enum {
    CONNECTION_BUFFER_BYTES = 4 * 1024 * 1024
};

struct connection {
    struct sockaddr_in address;
    unsigned deadline_ms; /* Timeout for each connect, send and receive call. */
    int fd;               /* The socket, or -1 if not connected. */
    char *buffer;
    const char *credentials; /* A header line that is sent with each request, or "". */
};

struct reply {
    int status;        /* HTTP status, or 0 if there was no response and the outcome is unknown. */
    int error;         /* The errno value of the failure. Valid if `status` is 0. */
    uint64_t revision; /* Revision in the ETag header, or 0 if there is none. */
    int more;          /* Nonzero if the X-Metastore-More header was present. */
    /* The response body, terminated by a NUL byte. Valid until the connection's next request. A
     * chunked body includes the sizes of its chunks. */
    const char *body;
    size_t body_bytes;
    uint64_t sent_ns;      /* Time at which the request was sent, or 0 if it was not sent. */
    uint64_t responded_ns; /* Time at which the response was complete. */
};

/*
 * Enables authentication through a running node. All later connections then identify themselves as
 * a user who is not root. `kind` is "basic" or "token". Call this before starting any threads.
 */
void connection_enable_auth(const struct node *node, const char *kind);

/* Makes all later connections send this Authorization header, which has no line ending. */
void connection_set_user(const char *header);

/* Makes connection_send() print each request with its result. */
void connection_print_requests(void);

/* Returns the header line with the credentials of root or of the ordinary user, or "" for none. */
const char *connection_credentials(bool is_root);

/* Initializes a connection to a local port, with a generous timeout. Does not connect yet. */
void connection_init(struct connection *connection, uint16_t port);
/* Initializes a connection to address with the given timeout. Does not connect yet. */
void connection_init_at(struct connection *connection, const struct sockaddr_in *address,
                        unsigned deadline_ms);

/* Closes the connection and frees its buffer. */
void connection_fini(struct connection *connection);

/*
 * Sends one request and reads its response, connecting first if necessary. The `headers` argument
 * is either "" or a string of extra header lines that each end in CR LF. Closes the connection if
 * no response arrives. Of an event stream, it reads only the header.
 */
void connection_send(struct connection *connection, const char *method, const char *path,
                     const char *headers, const char *body, struct reply *reply);

/* Sends a request without waiting for its response. Returns 0 or an errno value. */
int connection_begin(struct connection *connection, const char *method, const char *path,
                     const char *headers, const char *body);

/* Reads an event stream until `text` arrives. Returns false if it ends or times out first. */
bool connection_await(struct connection *connection, const char *text);

#endif
