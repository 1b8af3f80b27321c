/*
 * A go-back-N protocol with the timers of Linux's TCP. It has no congestion control, and does not
 * split a write into packets. The end of a stream takes one sequence number, as a FIN does.
 */
#include "tests/simulator/machine/tcp.h"

#include <sys/ioctl.h>

#include "tests/simulator/machine/events.h"
#include "tests/simulator/machine/network.h"
#include "tests/simulator/machine/relay.h"

#define SYN_RTO_NS         SEC
#define RTO_MIN_NS         (200 * MS)
#define RTO_MAX_NS         (120 * SEC)
#define CONNECT_TIMEOUT_NS (127 * SEC) /* tcp_syn_retries = 6 */
#define SEND_TIMEOUT_NS    (924 * SEC) /* tcp_retries2 = 15 */

enum {
    WINDOW_BYTES = 128 * 1024,
    SOCKETS_MAX = 1 << 20, /* In a whole run. */
    EPHEMERAL_PORT_MIN = 32768,
    EPHEMERAL_PORTS = 28232,
};

struct endpoint {
    struct tcp_socket socket;
    TAILQ_ENTRY(endpoint) entry; /* In `active`, while it is connecting or open. */
    struct endpoint *peer;
    int host;
    int peer_host;
    int fd;          /* The simulator's end of the Unix-domain connection. */
    uint32_t events; /* From epoll, and not yet handled. */
    struct event_handler handler;

    char *unacked;
    size_t unacked_bytes;
    int64_t acked; /* The sequence number of unacked[0]. */
    bool has_sent_fin;
    bool is_fin_acked;
    int64_t last_arrival_ns; /* Packets do not overtake each other. */
    int64_t progress_ns;     /* Since when it has been waiting for an acknowledgment. */
    int64_t rto_ns;
    int64_t retransmit_ns; /* NEVER if everything is acknowledged. */

    int64_t received;
    bool has_received_fin;
    bool has_reported_gap;
    bool is_window_full;
    int64_t heard_ns;
    int probes; /* Keep-alive probes since then. */
};

static struct endpoint *endpoints[SOCKETS_MAX]; /* Indexed by ID, from 1. */
static int last_id;
static TAILQ_HEAD(, endpoint) active = TAILQ_HEAD_INITIALIZER(active);
static int64_t next_timer_ns = NEVER; /* It may be too early, but never too late. */

static void on_events(void *ctx, uint32_t events);

/* ---- endpoints ---- */

static void watch(struct endpoint *end, int operation)
{
    events_control(operation, end->fd,
                   EPOLLET | EPOLLIN | EPOLLRDHUP | (end->is_window_full ? EPOLLOUT : 0),
                   &end->handler);
}

static struct endpoint *new_endpoint(int host)
{
    struct endpoint *end = reallocate(NULL, sizeof(*end));

    last_id++;
    REQUIRE(last_id < SOCKETS_MAX);
    *end = (struct endpoint){
        .host = host, .fd = -1, .handler = {on_events, end, last_id}, .retransmit_ns = NEVER};
    end->socket = (struct tcp_socket){
        .id = last_id,
        .local.sin_family = AF_INET,
        .options = {.keepalive_idle_s = 7200, .keepalive_interval_s = 75, .keepalive_count = 9},
    };
    endpoints[last_id] = end;
    return end;
}

static void set_unacked_bytes(struct endpoint *end, size_t bytes)
{
    end->unacked_bytes = bytes;
    shared->send_queues[end->socket.id % SEND_QUEUE_SLOTS] =
        (struct send_queue){end->socket.id, (int)bytes};
}

static void activate(struct endpoint *end, int fd, enum tcp_state state)
{
    end->fd = fd;
    end->socket.state = state;
    end->heard_ns = shared->now_ns;
    end->unacked = reallocate(NULL, WINDOW_BYTES);
    set_unacked_bytes(end, 0);
    watch(end, EPOLL_CTL_ADD);
    TAILQ_INSERT_TAIL(&active, end, entry);
    events_expect();
}

/* Ends the connection on this side, gracefully if `error` is 0. */
static void deactivate(struct endpoint *end, int error)
{
    /* Unread data would make the kernel report an error of its own. */
    while (read(end->fd, end->unacked, WINDOW_BYTES) > 0) {
    }
    REQUIRE(close(end->fd) == 0);
    end->fd = -1;
    end->socket.state = error == 0 ? SOCKET_CLOSED : SOCKET_ABORTED;
    end->socket.error = end->has_received_fin ? 0 : error;
    free(end->unacked);
    end->unacked = NULL;
    TAILQ_REMOVE(&active, end, entry);
    events_expect();
}

/* Returns when the endpoint gives up waiting for an acknowledgment. */
static int64_t give_up_ns(const struct endpoint *end)
{
    if (end->socket.options.user_timeout_ms > 0) {
        return end->progress_ns + end->socket.options.user_timeout_ms * MS;
    }
    return MAX(end->progress_ns, end->heard_ns) +
           (end->socket.state == SOCKET_CONNECTING ? CONNECT_TIMEOUT_NS : SEND_TIMEOUT_NS);
}

static int64_t timer_ns(const struct endpoint *end)
{
    const struct tcp_options *options = &end->socket.options;

    if (end->fd < 0 || !host_is_running(end->host)) {
        return NEVER;
    }
    if (end->retransmit_ns != NEVER) {
        return MIN(end->retransmit_ns, give_up_ns(end));
    }
    if (!options->keeps_alive) {
        return NEVER;
    }
    return end->probes == 0 ? end->heard_ns + options->keepalive_idle_s * SEC
                            : end->progress_ns + options->keepalive_interval_s * SEC;
}

static void schedule_timer(const struct endpoint *end)
{
    const int64_t due_ns = timer_ns(end);

    next_timer_ns = MIN(next_timer_ns, due_ns);
}

/* ---- sending ---- */

/* Sends a packet. A data packet holds the last `bytes` bytes that are not acknowledged. */
static void transmit(struct endpoint *from, enum packet_kind kind, size_t bytes)
{
    struct packet *packet = reallocate(NULL, sizeof(*packet) + bytes);

    *packet =
        (struct packet){.kind = kind, .from = from, .sequence = from->received, .bytes = bytes};
    if (kind == PACKET_DATA) {
        packet->sequence = from->acked + from->unacked_bytes - bytes;
        packet->has_fin = from->has_sent_fin;
        memcpy(packet->data, from->unacked + from->unacked_bytes - bytes, bytes);
    }
    network_take_packet(packet, from->host, from->peer_host, &from->last_arrival_ns);
}

static void abort_connection(struct endpoint *end, int error)
{
    transmit(end, PACKET_RESET, 0);
    deactivate(end, error);
}

static void restart_retransmission(struct endpoint *end)
{
    const int64_t round_trip_ns = network_link(end->host, end->peer_host)->delay_ns +
                                  network_link(end->peer_host, end->host)->delay_ns;
    const bool is_connecting = end->socket.state == SOCKET_CONNECTING;
    const bool awaits_ack =
        is_connecting || end->unacked_bytes > 0 || end->has_sent_fin != end->is_fin_acked;

    end->progress_ns = shared->now_ns;
    end->rto_ns = is_connecting ? SYN_RTO_NS : RTO_MIN_NS + round_trip_ns;
    end->retransmit_ns = awaits_ack ? shared->now_ns + end->rto_ns : NEVER;
}

/* Sends what the process has written, as far as the window allows. */
static void take_output(struct endpoint *end)
{
    while (end->socket.state == SOCKET_OPEN && (end->events & EPOLLIN) != 0 && !end->has_sent_fin &&
           end->unacked_bytes < WINDOW_BYTES) {
        const ssize_t bytes =
            read(end->fd, end->unacked + end->unacked_bytes, WINDOW_BYTES - end->unacked_bytes);

        if (bytes < 0 && errno == EAGAIN) {
            end->events &= ~EPOLLIN;
            return;
        }
        /* The error means that the process has closed the socket without reading everything. */
        REQUIRE(bytes >= 0 || errno == ECONNRESET);
        if (bytes < 0 ||
            (bytes == 0 && end->socket.options.resets_on_close && (end->events & EPOLLHUP) != 0)) {
            abort_connection(end, ECONNRESET);
            return;
        }
        events_expect();
        end->has_sent_fin = bytes == 0;
        set_unacked_bytes(end, end->unacked_bytes + bytes);
        transmit(end, PACKET_DATA, bytes);
        if (end->retransmit_ns == NEVER) {
            restart_retransmission(end);
        }
        if (end->unacked_bytes < WINDOW_BYTES && (end->events & EPOLLRDHUP) == 0) {
            end->events &= ~EPOLLIN; /* A short read has taken everything. */
        }
    }
}

static void handle_events(struct endpoint *end)
{
    if (!host_is_running(end->host)) {
        return;
    }
    if (end->socket.state == SOCKET_CONNECTING && (end->events & EPOLLHUP) != 0) {
        deactivate(end, ECONNABORTED);
    }
    if (end->is_window_full && (end->events & EPOLLOUT) != 0) {
        end->is_window_full = false;
        watch(end, EPOLL_CTL_MOD);
        transmit(end, PACKET_RESEND, 0);
    }
    end->events &= ~EPOLLOUT;
    take_output(end);
    schedule_timer(end);
}

static void handle_timer(struct endpoint *end)
{
    const struct tcp_options *options = &end->socket.options;

    if (end->retransmit_ns == NEVER) {
        const bool is_overdue =
            options->user_timeout_ms > 0
                ? shared->now_ns >= end->heard_ns + options->user_timeout_ms * MS
                : end->probes >= options->keepalive_count;

        if (is_overdue && end->probes > 0) {
            abort_connection(end, ETIMEDOUT);
            return;
        }
        end->probes++;
        end->progress_ns = shared->now_ns;
        transmit(end, PACKET_DATA, 0);
    } else if (shared->now_ns >= give_up_ns(end)) {
        deactivate(end, ETIMEDOUT);
    } else {
        end->rto_ns = MIN(2 * end->rto_ns, RTO_MAX_NS);
        end->retransmit_ns = shared->now_ns + end->rto_ns;
        transmit(end, end->socket.state == SOCKET_CONNECTING ? PACKET_SYN : PACKET_DATA,
                 end->unacked_bytes);
    }
}

/* ---- receiving ---- */

/* Creates the server's endpoint, which is aborted if nothing listens. A full backlog creates none.
 */
static void connect_to_listener(struct endpoint *client)
{
    const int fd =
        relay_connect_server(client->socket.id, client->peer_host, client->socket.remote);
    struct endpoint *server;

    if (fd == -EAGAIN) {
        return;
    }
    server = client->peer = new_endpoint(client->peer_host);
    server->peer = client;
    server->peer_host = client->host;
    server->socket.local = client->socket.remote;
    server->socket.remote = client->socket.local;
    server->socket.state = SOCKET_ABORTED;
    if (fd >= 0) {
        activate(server, fd, SOCKET_OPEN);
    }
}

static void receive_data(struct endpoint *end, const struct packet *packet)
{
    const int64_t limit = packet->sequence + packet->bytes;

    if (packet->sequence > end->received) {
        transmit(end, end->has_reported_gap || end->is_window_full ? PACKET_ACK : PACKET_RESEND, 0);
        end->has_reported_gap = true;
        return;
    }
    if (end->received < limit) {
        const ssize_t bytes = send(end->fd, packet->data + (end->received - packet->sequence),
                                   limit - end->received, MSG_NOSIGNAL);

        if (bytes < 0 && errno != EAGAIN) {
            REQUIRE(errno == EPIPE || errno == ECONNRESET);
            abort_connection(end, ECONNRESET);
            return;
        }
        end->received += MAX(bytes, 0);
        end->has_reported_gap = false;
        if (end->received < limit) {
            end->is_window_full = true;
            watch(end, EPOLL_CTL_MOD);
        }
    }
    if (packet->has_fin && end->received == limit) {
        REQUIRE(shutdown(end->fd, SHUT_WR) == 0);
        end->has_received_fin = true;
        end->received++;
    }
    events_expect();
    transmit(end, PACKET_ACK, 0);
}

static void receive_ack(struct endpoint *end, const struct packet *packet)
{
    if (packet->sequence > end->acked && !end->is_fin_acked) {
        const size_t advance = packet->sequence - end->acked;
        const size_t bytes = MIN(advance, end->unacked_bytes);

        end->is_fin_acked = advance > bytes;
        end->acked += bytes;
        set_unacked_bytes(end, end->unacked_bytes - bytes);
        memmove(end->unacked, end->unacked + bytes, end->unacked_bytes);
        restart_retransmission(end);
    }
    if (packet->kind == PACKET_RESEND) {
        transmit(end, PACKET_DATA, end->unacked_bytes);
    }
    take_output(end);
}

static void receive(struct endpoint *end, const struct packet *packet)
{
    if (end->fd < 0) {
        if (end->socket.state == SOCKET_ABORTED && packet->kind != PACKET_RESET) {
            transmit(end, PACKET_RESET, 0);
        } else if (packet->kind == PACKET_DATA) {
            transmit(end, PACKET_ACK, 0); /* As in TIME_WAIT. */
        }
        return;
    }
    end->heard_ns = shared->now_ns;
    end->probes = 0;
    if (end->socket.state == SOCKET_CONNECTING && packet->kind != PACKET_RESET) {
        relay_release_client(end->fd);
        end->socket.state = SOCKET_OPEN;
        restart_retransmission(end);
        events_expect();
    }
    switch (packet->kind) {
    case PACKET_SYN:
        transmit(end, PACKET_ACK, 0);
        break;
    case PACKET_DATA:
        receive_data(end, packet);
        break;
    case PACKET_ACK:
    case PACKET_RESEND:
        receive_ack(end, packet);
        break;
    case PACKET_RESET:
        deactivate(end, end->socket.state == SOCKET_CONNECTING ? ECONNREFUSED : ECONNRESET);
        break;
    }
    if (end->fd >= 0 && end->is_fin_acked && end->has_received_fin) {
        deactivate(end, 0);
    }
    schedule_timer(end);
}

static void deliver(const struct packet *packet)
{
    struct endpoint *from = packet->from;

    if (!host_is_running(from->peer_host)) {
        return;
    }
    /* A server accepts nothing from a client that cannot receive its half of the handshake. */
    if (from->peer == NULL && from->socket.state == SOCKET_CONNECTING &&
        network_link(from->peer_host, from->host)->loss_percent < 100) {
        connect_to_listener(from);
    }
    if (from->peer != NULL) {
        receive(from->peer, packet);
    }
}

/* ---- the network ---- */

/* Iterates over the active endpoints. The body may deactivate the current one. */
#define FOR_EACH_ENDPOINT(name)                               \
    for (struct endpoint *name = TAILQ_FIRST(&active), *next; \
         name != NULL && (next = TAILQ_NEXT(name, entry), true); name = next)

static void on_events(void *ctx, uint32_t events)
{
    struct endpoint *end = ctx;

    end->events |= events;
    handle_events(end);
}

void tcp_refresh(void)
{
    FOR_EACH_ENDPOINT(end) {
        handle_events(end);
    }
}

void tcp_run(void)
{
    for (struct packet *packet; (packet = network_receive()) != NULL;) {
        deliver(packet);
        free(packet);
    }
    if (next_timer_ns <= shared->now_ns) {
        next_timer_ns = NEVER;
        FOR_EACH_ENDPOINT(end) {
            if (timer_ns(end) <= shared->now_ns) {
                handle_timer(end);
            }
            schedule_timer(end);
        }
    }
}

bool tcp_run_until(int64_t end_ns)
{
    for (; !events_are_expected() && shared->now_ns < end_ns; tcp_run()) {
        const int64_t next_ns = MIN(MIN(end_ns, next_timer_ns), network_next_ns());

        if (next_ns == NEVER) {
            return false;
        }
        shared->now_ns = MAX(shared->now_ns, next_ns);
    }
    return true;
}

void tcp_reset(int host, int other_host)
{
    FOR_EACH_ENDPOINT(end) {
        if ((end->host == host && end->peer_host == other_host) ||
            (end->host == other_host && end->peer_host == host)) {
            deactivate(end, ECONNRESET);
        }
    }
}

void tcp_power_off(int host)
{
    FOR_EACH_ENDPOINT(end) {
        if (end->host == host) {
            deactivate(end, ECONNRESET);
        }
    }
}

/* ---- sockets ---- */

static in_port_t port_or_ephemeral(in_port_t port, int id)
{
    return port != 0 ? port : htons((uint16_t)(EPHEMERAL_PORT_MIN + id % EPHEMERAL_PORTS));
}

void tcp_create(int fd, int host)
{
    relay_set_id(fd, new_endpoint(host)->socket.id);
}

struct tcp_socket *tcp_find(int fd)
{
    const int id = relay_id(fd);

    return id == 0 ? NULL : &endpoints[id]->socket;
}

int tcp_bind(struct tcp_socket *socket, int fd, struct sockaddr_in address)
{
    const int host = endpoints[socket->id]->host;
    int result;

    if (network_host(address.sin_addr, host) != host) {
        return -EADDRNOTAVAIL;
    }
    address.sin_port = port_or_ephemeral(address.sin_port, socket->id);
    result = relay_bind(fd, host, address);
    if (result == 0) {
        socket->local = address;
    }
    return result;
}

int tcp_connect(struct tcp_socket *socket, int fd, struct sockaddr_in address)
{
    struct endpoint *end = endpoints[socket->id];

    end->peer_host = network_host(address.sin_addr, end->host);
    if (end->peer_host < 0) {
        return -ENETUNREACH;
    }
    socket->remote = address;
    socket->local.sin_port = port_or_ephemeral(socket->local.sin_port, socket->id);
    socket->local.sin_addr =
        end->peer_host == end->host ? address.sin_addr : network_address(end->host);
    activate(end, relay_connect_client(fd), SOCKET_CONNECTING);
    transmit(end, PACKET_SYN, 0);
    restart_retransmission(end);
    schedule_timer(end);
    return 0;
}

struct tcp_socket *tcp_accept(const struct tcp_socket *listener, int fd)
{
    struct endpoint *end = endpoints[relay_client_id(fd)]->peer;

    end->socket.options = listener->options;
    relay_set_id(fd, end->socket.id);
    schedule_timer(end);
    return &end->socket;
}

int tcp_unacknowledged_bytes(const struct tcp_socket *socket)
{
    const struct endpoint *end = endpoints[socket->id];
    int unsent_bytes = 0;

    REQUIRE(socket->state != SOCKET_OPEN || ioctl(end->fd, FIONREAD, &unsent_bytes) == 0);
    return unsent_bytes + (int)end->unacked_bytes;
}

int tcp_take_error(struct tcp_socket *socket)
{
    const int error = socket->error;

    socket->error = 0;
    return error;
}
