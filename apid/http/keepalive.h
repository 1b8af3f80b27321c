/*
 * The keepalive rules of a gRPC server, for one HTTP/2 connection. They follow grpc-go, which etcd
 * uses. This module only decides. It does no I/O and reads no clock.
 *
 * The server pings a client that has been silent for too long, and closes the connection if the
 * client stays silent. The server also closes the connection of a client that pings too often.
 */
#ifndef METASTORE_APID_HTTP_KEEPALIVE_H
#define METASTORE_APID_HTTP_KEEPALIVE_H

#include <stdint.h>

#include "common/base/types.h"

struct keepalive_options {
    uint64_t min_time_ms; /* Minimum interval between a client's pings. 0 allows any interval. */
    uint64_t interval_ms; /* Silence after which the server pings. 0 disables the check. */
    uint64_t timeout_ms;  /* Time to wait for a reply to a ping before closing. 0 disables pings. */
};

/* The state of one connection. Initialize it with has_received set, and all else zeroed. */
struct keepalive {
    bool has_received; /* The owner sets this flag when the client sends anything. */
    bool has_sent;     /* The owner sets this flag when the server sends HEADERS or DATA. */
    bool is_probing;   /* The server has sent a ping, and the client has been silent since. */
    uint8_t strikes;   /* Number of the client's pings that came too early. */
    /* When data from the client was last seen. If is_probing is set, when the ping was sent. */
    struct ms_instant since;
    struct ms_instant pinged_at; /* Time of the client's last ping, or 0. */
};

enum keepalive_action {
    KEEPALIVE_WAIT,
    KEEPALIVE_PING,
    KEEPALIVE_CLOSE,
};

/* Returns what to do about the client's silence. Call it periodically. */
enum keepalive_action keepalive_check(struct keepalive *state,
                                      const struct keepalive_options *options,
                                      struct ms_instant now);

/*
 * Records a ping from the client. Returns false if the client has pinged too early three times
 * since the server last sent HEADERS or DATA.
 *
 * A ping is too early if it comes less than min_time_ms after the previous ping. is_needless means
 * that the client has no open call, and so no reason to ping. The minimum interval is then two
 * hours.
 */
bool keepalive_allows_ping(struct keepalive *state, const struct keepalive_options *options,
                           bool is_needless, struct ms_instant now);

#endif
