/*
 * A non-blocking connection to a server over TCP or a Unix-domain socket, with or without TLS.
 */
#ifndef METASTORE_SUPERVISOR_CTL_CLIENT_CONNECTION_H
#define METASTORE_SUPERVISOR_CTL_CLIENT_CONNECTION_H

#include <openssl/bio.h>
#include <stddef.h>

#include "common/base/bytes.h"
#include "common/base/err.h"
#include "common/base/types.h"

/* Paths of PEM files. Each may be NULL. */
struct connection_tls {
    const char *cacert;
    const char *cert;
    const char *key; /* If NULL, the file `cert` also contains the key. */
};

#define CONNECTION_TICK_MS 250

/* A callback that is called at least every CONNECTION_TICK_MS while a function waits for a server.
 */
struct connection_ticker {
    void (*tick)(void *ctx); /* May be NULL. Must not use a connection. */
    void *ctx;
};

/*
 * Limits how long a function waits. The function returns MS_EAGAIN when the time `until` has
 * passed, and MS_EINTR while interrupt_fd is readable.
 */
struct connection_wait {
    struct ms_instant until;
    uint64_t
        silence_ms;   /* If not 0, it also returns MS_EAGAIN once nothing happens for this long. */
    int interrupt_fd; /* May be -1. */
    struct connection_ticker ticker;
};

/* To initialize this struct, set `tls`, set `fd` to -1, and zero all other fields. */
struct connection {
    struct connection_tls tls;
    int keepalive_s; /* Idle time before each TCP keepalive probe, or 0 for the default. */
    int fd;          /* -1 if the connection is closed. */
    /* For the caller, who has checked the server without and with a login. Closing clears them. */
    bool is_introduced;
    bool is_identified;
    SSL_CTX *context;
    BIO_METHOD *writer;
    SSL *ssl; /* NULL without TLS. */
};

/*
 * Connects to a URL of the form http[s]://HOST[:PORT] or unix[s]://PATH, and verifies the server's
 * certificate. Returns MS_EUNAVAILABLE if that fails, or MS_EUSAGE if a TLS file is invalid. After
 * any error, the connection is closed. Only one thread may call this function.
 */
int connection_open(struct connection *connection, const char *url,
                    const struct connection_wait *wait, struct ms_err *err);

/* Closes the connection, if it is open. It can then be opened again. */
void connection_close(struct connection *connection);

/*
 * Reads up to *len_bytes bytes, and sets *len_bytes to the number read. Returns MS_EAGAIN if no
 * data is available, or MS_EUNAVAILABLE if the connection has ended.
 */
int connection_read(struct connection *connection, void *dst, size_t *len_bytes,
                    struct ms_err *err);

/*
 * Writes a part of `data`, and sets *written_bytes to its length. Returns MS_EAGAIN if the socket's
 * buffer is full. The next call must then pass the same data. Returns MS_EUNAVAILABLE on failure.
 */
int connection_write(struct connection *connection, struct ms_bytes data, size_t *written_bytes,
                     struct ms_err *err);

/* Waits until the connection is readable or, if also_writable is true, writable. */
int connection_poll(const struct connection *connection, bool also_writable,
                    const struct connection_wait *wait, struct ms_err *err);

/* Returns true if an open connection leads to this machine. */
bool connection_is_local(const struct connection *connection);

/* Writes the user name in the client certificate of an open connection, or "" if there is none. */
void connection_common_name(const struct connection *connection, char *dst, size_t capacity_bytes);

#endif
