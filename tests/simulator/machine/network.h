/*
 * The addresses of the hosts, and the links that carry packets between them.
 */
#ifndef METASTORE_TESTS_SIMULATOR_MACHINE_NETWORK_H
#define METASTORE_TESTS_SIMULATOR_MACHINE_NETWORK_H

#include <netinet/in.h>
#include <sys/queue.h>

#include "tests/simulator/machine/world.h"

/* The faults of one direction between two hosts. */
struct network_link {
    int64_t loss_percent;
    size_t mtu_bytes; /* 0 for no limit. */
    int64_t delay_ns;
    int64_t held_until_ns; /* By SIM_JITTER. */
};

enum packet_kind {
    PACKET_SYN,
    PACKET_DATA, /* Without data or FIN, this is a keep-alive probe. */
    PACKET_ACK,
    PACKET_RESEND, /* An ACK that asks for the rest again, after a gap or a full window. */
    PACKET_RESET,
};

struct packet {
    TAILQ_ENTRY(packet) entry;
    int64_t due_ns;
    enum packet_kind kind;
    struct endpoint *from;
    int64_t sequence; /* Of the first byte. In an ACK, that of the next byte expected. */
    bool has_fin;
    size_t bytes;
    char data[];
};

/* Returns the address of a host. */
struct in_addr network_address(int host);

/* Returns the host that an address means on own_host, or -1. */
int network_host(struct in_addr address, int own_host);

/* Returns the faults of a link, which the caller may change. A loopback link has none. */
struct network_link *network_link(int from_host, int to_host);

/*
 * Takes an allocated packet, and sends or loses it. It arrives no earlier than *last_arrival_ns,
 * which is updated, so that the packets of a connection stay in order.
 */
void network_take_packet(struct packet *packet, int from_host, int to_host,
                         int64_t *last_arrival_ns);

/* Returns the true time at which the next packet arrives, or NEVER. */
int64_t network_next_ns(void);

/* Returns a packet that has arrived, which the caller frees, or NULL. */
struct packet *network_receive(void);

#endif
