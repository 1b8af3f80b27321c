/*
 * The network. The kernel's TCP has timers in real time, so each TCP connection is replaced by two
 * Unix-domain connections, between which the scheduler carries the bytes after a seeded delay.
 * A simulated TCP socket has the abstract name "tcp:PORT".
 */
#include "sim.h"

#include <linux/sockios.h>
#include <netinet/in.h>
#include <sys/epoll.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <sys/un.h>

enum { LINKS_MAX = 512, DIALER_PORT = 16 << 16, RELAY_PORT = 17 << 16, WINDOW_BYTES = 256 * 1024 };

struct segment {
    struct segment *next;
    uint64_t due;
    size_t bytes, sent; /* A segment of 0 bytes is the end of the stream. */
    char data[];
};

/* Side 0 of a link faces the dialer, and side 1 the listener. */
struct side {
    int fd, node;
    bool is_readable, has_ended;
    struct segment *head, *tail; /* Read from this side, on the way to the other. */
    size_t queued_bytes;
};

static struct link {
    bool is_open;
    int port;
    struct side sides[2];
} links[LINKS_MAX];
static int link_end, relay_fd, events_fd;

static int use_name(int (*call)(int, const struct sockaddr *, socklen_t), int fd, int port)
{
    struct sockaddr_un name = {.sun_family = AF_UNIX};

    sprintf(name.sun_path + 1, "tcp:%d", port);
    return call(fd, (struct sockaddr *)&name, 16) == 0 ? 0 : -errno;
}

/* Returns the port in the socket's own or its peer's name, or -1 if it is not a TCP socket. */
static int port_of(int fd, bool of_peer)
{
    struct sockaddr_un name = {0};
    socklen_t bytes = sizeof(name);

    (of_peer ? getpeername : getsockname)(fd, (struct sockaddr *)&name, &bytes);
    return memcmp(name.sun_path, "\0tcp:", 5) == 0 ? atoi(name.sun_path + 5) : -1;
}

static int new_socket(void)
{
    return socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0);
}

void net_init(void)
{
    events_fd = epoll_create1(0);
    relay_fd = new_socket();
    if (use_name(bind, relay_fd, 1) != 0 || listen(relay_fd, 1) != 0) {
        die("cannot create the relay");
    }
}

int net_fd(void)
{
    return events_fd;
}

/* The time before which nothing passes between two nodes. Clients reach every node. */
static uint64_t cut_until(int a, int b)
{
    return world.nodes[a].is_cut[b] ? NEVER : 0;
}

static int dial(int fd, int node, int port)
{
    const int target = port >> 16;
    int id = 0, far;

    if (NOW < cut_until(node, target)) {
        return -EHOSTUNREACH;
    }
    /* A closed link's name stays in use until the dialer closes its socket. */
    while (links[id].is_open || use_name(bind, fd, DIALER_PORT + id) != 0) {
        if (++id == LINKS_MAX) {
            die("too many connections");
        }
    }
    far = new_socket();
    if (use_name(bind, far, RELAY_PORT + id) != 0 || use_name(connect, far, port) != 0) {
        close(far);
        return -ECONNREFUSED;
    }
    use_name(connect, fd, 1);
    links[id] = (struct link){true, port, {{.fd = accept4(relay_fd, NULL, NULL, SOCK_NONBLOCK),
                                            .node = node}, {.fd = far, .node = target}}};
    for (int i = 0; i < 2; i++) {
        struct epoll_event event = {EPOLLIN | EPOLLET, {.ptr = &links[id].sides[i]}};

        epoll_ctl(events_fd, EPOLL_CTL_ADD, links[id].sides[i].fd, &event);
    }
    link_end = id >= link_end ? id + 1 : link_end;
    return 0;
}

static void drop_head(struct side *side)
{
    struct segment *segment = side->head;

    side->head = segment->next;
    side->queued_bytes -= segment->bytes;
    free(segment);
}

static void close_link(struct link *link)
{
    for (int i = 0; i < 2; i++) {
        close(link->sides[i].fd);
        while (link->sides[i].head != NULL) {
            drop_head(&link->sides[i]);
        }
    }
    link->is_open = false;
}

void net_reset(int node)
{
    for (struct link *link = links; link < links + link_end; link++) {
        if (link->is_open && (link->sides[0].node == node || link->sides[1].node == node)) {
            close_link(link);
        }
    }
}

bool net_has_bytes_from(int node)
{
    for (const struct link *link = links; link < links + link_end; link++) {
        for (int i = 0; i < 2; i++) {
            if (link->sides[i].node == node && link->sides[i].head != NULL) {
                return true;
            }
        }
    }
    return false;
}

static void take_input(struct side *side)
{
    static char data[65536];

    while (side->is_readable && !side->has_ended && side->queued_bytes < WINDOW_BYTES) {
        const ssize_t result = read(side->fd, data, sizeof(data));
        const size_t bytes = result < 0 ? 0 : result;
        struct segment *segment;

        if (result < 0 && errno == EAGAIN) {
            side->is_readable = false;
            return;
        }
        segment = malloc(sizeof(*segment) + bytes);
        *segment = (struct segment){.due = NOW + random_between(100 * US, MS), .bytes = bytes};
        memcpy(segment->data, data, bytes);
        *(side->head == NULL ? &side->head : &side->tail->next) = segment;
        side->tail = segment;
        side->queued_bytes += bytes;
        side->has_ended = bytes == 0;
    }
}

void net_collect(void)
{
    struct epoll_event events[2 * LINKS_MAX];

    for (int i = epoll_wait(events_fd, events, 2 * LINKS_MAX, 0); i-- > 0;) {
        ((struct side *)events[i].data.ptr)->is_readable = true;
    }
    for (struct link *link = links; link < links + link_end; link++) {
        for (int i = 0; i < 2 && link->is_open; i++) {
            take_input(&link->sides[i]);
        }
    }
}

/* Returns when to look at this direction again, which is NOW if something was delivered. */
static uint64_t deliver(struct link *link, struct side *from, struct side *to)
{
    struct segment *segment = from->head;
    const uint64_t healed = cut_until(from->node, to->node);
    ssize_t sent;

    if (NOW < segment->due || NOW < healed) {
        return segment->due > healed ? segment->due : healed;
    }
    if (segment->bytes == 0) {
        shutdown(to->fd, SHUT_WR);
        drop_head(from);
        if (to->has_ended && to->head == NULL) {
            close_link(link);
        }
        return NOW;
    }
    sent = send(to->fd, segment->data + segment->sent, segment->bytes - segment->sent,
                MSG_NOSIGNAL);
    if (sent < 0 && errno == EAGAIN) {
        return segment->due = NOW + MS;
    }
    if (sent < 0 || (segment->sent += sent) == segment->bytes) {
        drop_head(from);
        take_input(from);
    }
    if (sent < 0) {
        shutdown(from->fd, SHUT_RD); /* The receiver is gone, so further writes fail. */
    }
    return NOW;
}

uint64_t net_deliver(void)
{
    uint64_t next = NEVER;

    for (struct link *link = links; link < links + link_end; link++) {
        for (int i = 0; i < 2; i++) {
            if (link->is_open && link->sides[i].head != NULL) {
                const uint64_t time = deliver(link, &link->sides[i], &link->sides[!i]);

                next = time < next ? time : next;
            }
        }
    }
    return next;
}

/* SIOCOUTQ: the bytes that were written to the socket and have not reached the other end. */
static int bytes_in_flight(int fd, int own_port)
{
    const bool is_dialer = own_port >= DIALER_PORT;
    const int id = is_dialer ? own_port - DIALER_PORT : port_of(fd, true) - RELAY_PORT;
    int unread = 0;

    if (id < 0 || !links[id].is_open) {
        return 0;
    }
    ioctl(links[id].sides[!is_dialer].fd, FIONREAD, &unread);
    return unread + (int)links[id].sides[!is_dialer].queued_bytes;
}

static void reply_address(struct thread *t, int port)
{
    const int host = port >= DIALER_PORT ? links[port & 0xffff].sides[0].node : port >> 16;
    const struct sockaddr_in address = {AF_INET, htons(port), {htonl(0x0a000064 + host)}, {0}};

    poke(t, t->regs.rsi, &address, sizeof(address));
    poke(t, t->regs.rdx, &(socklen_t){sizeof(address)}, sizeof(socklen_t));
    finish_call(t, 0);
}

void net_serve_call(struct thread *t)
{
    struct user_regs_struct r = t->regs;
    const long call = r.orig_rax;
    struct sockaddr_in address = {0};
    int fd, port;

    if (call == SYS_socket) {
        if (r.rdi == AF_INET && (r.rsi & 0xf) == SOCK_STREAM) {
            r.rdi = AF_UNIX;
            r.rdx = 0;
            run_call(t, &r);
        } else if (r.rdi != AF_UNIX) {
            finish_call(t, -EAFNOSUPPORT);
        }
        return;
    }
    if (call == SYS_setsockopt) {
        return r.rsi != SOL_SOCKET ? finish_call(t, 0) : (void)0;
    }
    fd = borrow(t, r.rdi);
    port = port_of(fd, false);
    if (call == SYS_bind || call == SYS_connect) {
        peek(t, r.rsi, &address, sizeof(address));
        if (address.sin_family == AF_INET) {
            const uint32_t host = ntohl(address.sin_addr.s_addr) - 0x0a000064;

            port = ntohs(address.sin_port) | (host < SIM_HOSTS ? (int)host : t->node) << 16;
            finish_call(t, call == SYS_bind ? use_name(bind, fd, port) : dial(fd, t->node, port));
        }
    } else if (port < 0) {
        /* Not a TCP socket. */
    } else if (call == SYS_getsockname) {
        reply_address(t, port);
    } else if (call == SYS_getpeername) {
        reply_address(t, port >= DIALER_PORT ? links[port - DIALER_PORT].port : port_of(fd, true));
    } else if (call == SYS_getsockopt && r.rsi == SOL_SOCKET && r.rdx == SO_DOMAIN) {
        poke(t, r.r10, &(int){AF_INET}, sizeof(int));
        finish_call(t, 0);
    } else if (call == SYS_ioctl && r.rsi == SIOCOUTQ) {
        poke(t, r.rdx, &(int){bytes_in_flight(fd, port)}, sizeof(int));
        finish_call(t, 0);
    }
    close(fd);
}
