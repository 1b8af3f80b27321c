/*
 * Test fixture for raftd/peer: a TCP proxy between two nodes, which runs on their event loop. Tests
 * use the proxy to record, corrupt, delay or interrupt the traffic from node 1 to node 2.
 */
#ifndef METASTORE_TESTS_UNIT_RAFTD_PEER_WIRETAP_FIXTURE_H
#define METASTORE_TESTS_UNIT_RAFTD_PEER_WIRETAP_FIXTURE_H

#include <errno.h>

#include "tests/unit/raftd/peer/fixture.h"

#define WIRE_BYTES_MAX 65536

/* A proxy between nodes 1 and 2 that records traffic and can corrupt or delay it. */
struct wiretap {
    uv_poll_t listener;
    /*
     * Index 0 polls the connection from node 1, which dials. Index 1 polls the connection to node
     * 2.
     */
    uv_poll_t sides[2];
    int listen_fd;
    int fds[2];
    uint16_t port;
    uint16_t target_port;
    uint8_t recorded[WIRE_BYTES_MAX]; /* Bytes received from the dialing side. */
    size_t recorded_bytes;
    uint64_t pause_ms; /* Delay between chunks from the dialing side, or 0 for none. */
    uv_timer_t pause;
    size_t flip_at; /* Offset of the byte to corrupt, or SIZE_MAX for none. */
    bool open;
    unsigned closing;        /* Number of `sides` that libuv has not finished closing. */
    struct wiretap *entries; /* Forwards the second connection, for log entries. Owned. */
};

/* Records that libuv has finished closing one of the handles in `sides`. */
static inline void wiretap_on_closed(uv_handle_t *handle)
{
    struct wiretap *tap = handle->data;

    tap->closing--;
}

/* Closes both sides of the connection that `tap` forwards, if that connection is open. */
static inline void wiretap_disconnect(struct wiretap *tap)
{
    for (size_t i = 0; tap->open && i < 2; i++) {
        (void)uv_poll_stop(&tap->sides[i]);
        uv_close((uv_handle_t *)&tap->sides[i], wiretap_on_closed);
        tap->closing++;
        (void)close(tap->fds[i]);
    }
    tap->open = false;
}

/* Closes the connection for messages and the connection for log entries. */
static inline void wiretap_disconnect_both(struct wiretap *tap)
{
    wiretap_disconnect(tap);
    wiretap_disconnect(tap->entries);
}

static inline void wiretap_on_bytes(uv_poll_t *handle, int status, int events);

/* Resumes reading from the dialing side after a pause. */
static inline void wiretap_on_pause(uv_timer_t *timer)
{
    struct wiretap *tap = timer->data;

    if (tap->open) {
        (void)uv_poll_start(&tap->sides[0], UV_READABLE, wiretap_on_bytes);
    }
}

/*
 * Forwards one chunk to the other side, and disconnects if either side is closed or the chunk
 * cannot be sent in full. If pause_ms is set, a chunk from the dialing side starts a pause.
 * Otherwise that chunk is recorded, and the byte at offset flip_at is corrupted before it is
 * forwarded.
 */
static inline void wiretap_on_bytes(uv_poll_t *handle, int status, int events)
{
    struct wiretap *tap = handle->data;
    size_t side = handle == &tap->sides[0] ? 0 : 1;
    uint8_t bytes[4096];
    ssize_t got = recv(tap->fds[side], bytes, sizeof(bytes), 0);

    (void)status;
    (void)events;
    if (got < 0 && errno == EAGAIN) {
        return;
    }
    if (got <= 0) {
        wiretap_disconnect(tap);
        return;
    }
    if (side == 0 && tap->pause_ms > 0) {
        (void)uv_poll_stop(handle);
        (void)uv_timer_start(&tap->pause, wiretap_on_pause, tap->pause_ms, 0);
    } else if (side == 0) {
        cr_assert_leq(tap->recorded_bytes + (size_t)got, (size_t)WIRE_BYTES_MAX);
        memcpy(tap->recorded + tap->recorded_bytes, bytes, (size_t)got);
        if (tap->flip_at >= tap->recorded_bytes &&
            tap->flip_at < tap->recorded_bytes + (size_t)got) {
            bytes[tap->flip_at - tap->recorded_bytes] ^= 1;
        }
        tap->recorded_bytes += (size_t)got;
    }
    if (send(tap->fds[1 - side], bytes, (size_t)got, MSG_NOSIGNAL) != got) {
        wiretap_disconnect(tap);
    }
}

/*
 * Accepts a connection from node 1, and connects to node 2. The first connection uses the proxy
 * itself, and the second uses its `entries`. Any further connection is closed.
 */
static inline void wiretap_on_accept(uv_poll_t *handle, int status, int events)
{
    struct wiretap *first = handle->data;
    struct wiretap *tap = first->open ? first->entries : first;
    int fd;

    (void)status;
    (void)events;
    if (tap->closing > 0) {
        return; /* The handles cannot be reused yet. The next poll reports the connection again. */
    }
    fd = accept4(first->listen_fd, NULL, NULL, SOCK_NONBLOCK | SOCK_CLOEXEC);
    if (fd < 0 || tap->open || first->target_port == 0) {
        if (fd >= 0) {
            (void)close(fd);
        }
        return;
    }
    tap->open = true;
    tap->recorded_bytes = 0;
    tap->fds[0] = fd;
    tap->fds[1] = fixture_dial(first->target_port);
    for (size_t i = 0; i < 2; i++) {
        cr_assert_eq(uv_poll_init(handle->loop, &tap->sides[i], tap->fds[i]), 0);
        tap->sides[i].data = tap;
        cr_assert_eq(uv_poll_start(&tap->sides[i], UV_READABLE, wiretap_on_bytes), 0);
    }
}

/*
 * Initializes the proxy and creates two nodes with a cluster key. Node 1 reaches node 2 only
 * through the proxy, after wiretap_begin(). Free the returned network with wiretap_destroy().
 */
static inline struct network *wiretap_create(struct wiretap *tap)
{
    struct network *network = network_create_idle(true);

    *tap = (struct wiretap){.flip_at = SIZE_MAX};
    tap->listen_fd = fixture_listen(&tap->port);
    cr_assert_eq(uv_poll_init(&network->loop, &tap->listener, tap->listen_fd), 0);
    tap->listener.data = tap;
    cr_assert_eq(uv_poll_start(&tap->listener, UV_READABLE, wiretap_on_accept), 0);
    cr_assert_eq(uv_timer_init(&network->loop, &tap->pause), 0);
    tap->pause.data = tap;
    tap->entries = calloc(1, sizeof(*tap->entries));
    cr_assert_not_null(tap->entries);
    tap->entries->flip_at = SIZE_MAX;
    cr_assert_eq(uv_timer_init(&network->loop, &tap->entries->pause), 0);
    tap->entries->pause.data = tap->entries;
    network_start(network, 1);
    network_start(network, 2);
    tap->target_port = network_node(network, 2)->port;
    return network;
}

/* Gives node 1 the proxy's address as the URL of node 2, so that node 1 dials the proxy. */
static inline void wiretap_begin(struct wiretap *tap, struct network *network)
{
    struct peers_member member = {.id = 2};
    struct ms_err err;

    (void)snprintf(member.url, sizeof(member.url), "http://127.0.0.1:%u", tap->port);
    cr_assert_eq(peers_set_members(network_node(network, 1)->peers, &member, 1, &err), MS_OK);
}

/* Closes the proxy and destroys the network. The caller still owns the memory of `tap`. */
static inline void wiretap_destroy(struct wiretap *tap, struct network *network)
{
    wiretap_disconnect_both(tap);
    uv_close((uv_handle_t *)&tap->listener, NULL);
    uv_close((uv_handle_t *)&tap->entries->pause, NULL);
    uv_close((uv_handle_t *)&tap->pause, NULL);
    (void)close(tap->listen_fd);
    network_destroy(network);
    free(tap->entries);
}

#endif
