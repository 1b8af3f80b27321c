/*
 * Keeps the packets in flight, in the order of their arrival.
 */
#include "tests/simulator/machine/network.h"

#define FIRST_ADDRESS 0x0a000064 /* 10.0.0.100 */

#define LOCAL_LATENCY_NS (20 * US)
#define LATENCY_MIN_NS   (100 * US)
#define LATENCY_MAX_NS   (500 * US)

static struct network_link links[SIM_HOSTS][SIM_HOSTS];
static TAILQ_HEAD(packets, packet) packets = TAILQ_HEAD_INITIALIZER(packets);

struct in_addr network_address(int host)
{
    return (struct in_addr){htonl(FIRST_ADDRESS + host)};
}

int network_host(struct in_addr address, int own_host)
{
    const uint32_t ip = ntohl(address.s_addr);

    if (ip == INADDR_ANY || ip >> IN_CLASSA_NSHIFT == IN_LOOPBACKNET) {
        return own_host;
    }
    return ip - FIRST_ADDRESS < SIM_HOSTS ? (int)(ip - FIRST_ADDRESS) : -1;
}

struct network_link *network_link(int from_host, int to_host)
{
    if (from_host == to_host) {
        links[from_host][to_host] = (struct network_link){0};
    }
    return &links[from_host][to_host];
}

/* Returns when a packet leaves. Holding back one connection lets the others overtake it. */
static int64_t draw_departure_ns(int from_host, int to_host, struct network_link *link)
{
    const int64_t jitter_ns = host_draw_jitter_ns(random_chance(50) ? from_host : to_host);

    if (jitter_ns > 0 && link->held_until_ns <= shared->now_ns && random_chance(50)) {
        link->held_until_ns = shared->now_ns + jitter_ns;
    }
    return MAX(shared->now_ns + jitter_ns, link->held_until_ns);
}

void network_take_packet(struct packet *packet, int from_host, int to_host,
                         int64_t *last_arrival_ns)
{
    struct network_link *link = network_link(from_host, to_host);
    const int64_t departure_ns = draw_departure_ns(from_host, to_host, link);
    const int64_t latency_ns =
        from_host == to_host ? LOCAL_LATENCY_NS
                             : random_between(LATENCY_MIN_NS, LATENCY_MAX_NS + link->delay_ns);
    struct packet *before = TAILQ_LAST(&packets, packets);

    if (random_chance(link->loss_percent) ||
        (link->mtu_bytes != 0 && packet->bytes > link->mtu_bytes)) {
        free(packet);
        return;
    }
    packet->due_ns = *last_arrival_ns = MAX(*last_arrival_ns, departure_ns + latency_ns);
    while (before != NULL && before->due_ns > packet->due_ns) {
        before = TAILQ_PREV(before, packets, entry);
    }
    if (before == NULL) {
        TAILQ_INSERT_HEAD(&packets, packet, entry);
    } else {
        TAILQ_INSERT_AFTER(&packets, before, packet, entry);
    }
}

int64_t network_next_ns(void)
{
    return TAILQ_EMPTY(&packets) ? NEVER : TAILQ_FIRST(&packets)->due_ns;
}

struct packet *network_receive(void)
{
    struct packet *packet = TAILQ_FIRST(&packets);

    if (packet == NULL || packet->due_ns > shared->now_ns) {
        return NULL;
    }
    TAILQ_REMOVE(&packets, packet, entry);
    return packet;
}
