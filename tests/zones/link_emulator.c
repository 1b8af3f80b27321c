/*
 * Emulates the network between data centers, on kernels with or without netem.
 *
 *   link-emulator ZONE...
 *
 * Each argument creates one node in that zone. Node N, counted from 1, has a network namespace at
 * /proc/PID/fd/(100 + N) and the address 10.77.0.N. The caller's namespace gets 10.77.0.254. Its
 * packets are never delayed or dropped, so that a test can reach a node that is cut off. Start the
 * program in a private namespace, for example under `unshare --net --map-root-user`.
 *
 * The program prints "ok" when the network is ready. It then reads one command per line from
 * standard input, and responds to each with one line that starts with "ok" or "error":
 *
 *   link A B RTT_MS KBIT QUEUE_MS   Sets the link between two zones, or inside a zone if A is B.
 *   cut A [B]                       Drops all packets between A and B, or A and every other zone.
 *   restore A [B]                   Undoes cut.
 *   mtu A B BYTES                   Drops larger packets from A to B. 0 lifts the limit.
 *   stats A B                       Prints "ok BYTES DROPPED_PACKETS" for the direction A to B.
 *
 * All nodes of two zones share one link, which has KBIT kbit/s in each direction (0 means no
 * limit). A packet that would wait longer than QUEUE_MS for its turn is dropped. The program exits
 * when its standard input is closed, and the kernel then removes the devices and the namespaces.
 */
#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <linux/if_tun.h>
#include <net/if.h>
#include <netinet/ip.h>
#include <poll.h>
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <time.h>
#include <unistd.h>

enum {
    NODES_MAX = 16,
    CALLER = 0, /* Index of the caller's device. Node N has index N. */
    CALLER_HOST = 254,
    NAMESPACE_FD_BASE = 100,
    MTU_BYTES = 1500,
    DEVICE_QUEUE_PACKETS = 10000, /* Large, so that packets are dropped only by the links. */
    LINK_PACKETS_MAX = 65536,     /* Bounds the memory of a link without a bandwidth limit. */
    READ_BURST_PACKETS = 64,
    LINE_BYTES = 256
};

#define SUBNET    0x0a4d0000u /* 10.77.0.0 */
#define NETMASK   0xffffff00u
#define NS_PER_MS UINT64_C(1000000)
#define NS_PER_S  UINT64_C(1000000000)

struct packet {
    struct packet *next;
    uint64_t due_ns;
    size_t to;
    size_t len_bytes;
    uint8_t data[];
};

/* One direction of the link between two zones. */
struct link {
    uint64_t delay_ns;
    uint64_t kbit;
    uint64_t queue_ns;
    size_t mtu_bytes;
    bool is_cut;
    uint64_t busy_until_ns; /* The time at which the last queued packet has been transmitted. */
    struct packet *first;
    struct packet *last;
    size_t packets;
    uint64_t delivered_bytes;
    uint64_t dropped_packets;
};

static size_t node_count;
static size_t zone_count;
static const char *zone_names[NODES_MAX];
static size_t zone_of[NODES_MAX + 1];
static int devices[NODES_MAX + 1];
static struct link links[NODES_MAX][NODES_MAX];

static void require(bool condition, const char *action)
{
    if (!condition) {
        (void)printf("error cannot %s: %s\n", action, strerror(errno));
        exit(1);
    }
}

static uint64_t now_ns(void)
{
    struct timespec now;

    (void)clock_gettime(CLOCK_MONOTONIC, &now);
    return (uint64_t)now.tv_sec * NS_PER_S + (uint64_t)now.tv_nsec;
}

/* ---- devices ---- */

static void set_address(int control, unsigned long command, uint32_t value)
{
    const struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(value)};
    struct ifreq request = {.ifr_name = "wan"};

    memcpy(&request.ifr_addr, &address, sizeof(address));
    require(ioctl(control, command, &request) == 0, "set the address of a TUN device");
}

/* Creates a TUN device in the current namespace, and returns its descriptor. */
static int create_device(uint32_t host)
{
    struct ifreq device = {.ifr_name = "wan", .ifr_flags = IFF_TUN | IFF_NO_PI};
    struct ifreq queue = {.ifr_name = "wan", .ifr_qlen = DEVICE_QUEUE_PACKETS};
    struct ifreq loopback = {.ifr_name = "lo", .ifr_flags = IFF_UP};
    int fd = open("/dev/net/tun", O_RDWR | O_NONBLOCK);
    int control;

    require(fd >= 0, "open /dev/net/tun");
    require(ioctl(fd, TUNSETIFF, &device) == 0, "create a TUN device");
    control = socket(AF_INET, SOCK_DGRAM, 0);
    require(control >= 0, "create a socket");
    set_address(control, SIOCSIFADDR, SUBNET | host);
    set_address(control, SIOCSIFNETMASK, NETMASK);
    /* Some kernels reject this in a user namespace. The default of 500 packets then remains. */
    (void)ioctl(control, SIOCSIFTXQLEN, &queue);
    device.ifr_flags = IFF_UP;
    require(ioctl(control, SIOCSIFFLAGS, &device) == 0, "enable a TUN device");
    require(ioctl(control, SIOCSIFFLAGS, &loopback) == 0, "enable the loopback device");
    (void)close(control);
    return fd;
}

/* Returns the index of a zone, or zone_count if there is no such zone. */
static size_t find_zone(const char *name)
{
    size_t zone = 0;

    while (zone < zone_count && strcmp(zone_names[zone], name) != 0) {
        zone++;
    }
    return zone;
}

static void create_node(const char *zone_name)
{
    const size_t node = ++node_count;
    int fd;

    zone_of[node] = find_zone(zone_name);
    if (zone_of[node] == zone_count) {
        zone_names[zone_count++] = zone_name;
    }
    require(unshare(CLONE_NEWNET) == 0, "create a network namespace");
    fd = open("/proc/self/ns/net", O_RDONLY);
    require(fd >= 0 && dup2(fd, NAMESPACE_FD_BASE + (int)node) >= 0, "open a network namespace");
    (void)close(fd);
    devices[node] = create_device((uint32_t)node);
}

/* ---- packets ---- */

static void deliver(size_t to, const uint8_t *data, size_t len_bytes)
{
    require(write(devices[to], data, len_bytes) >= 0, "write to a TUN device");
}

static void enqueue(struct link *link, size_t to, const uint8_t *data, size_t len_bytes)
{
    const uint64_t now = now_ns();
    const uint64_t start = link->busy_until_ns > now ? link->busy_until_ns : now;
    struct packet *packet;

    if (link->is_cut || start - now > link->queue_ns || link->packets == LINK_PACKETS_MAX ||
        (link->mtu_bytes != 0 && len_bytes > link->mtu_bytes)) {
        link->dropped_packets++;
        return;
    }
    link->busy_until_ns = start + (link->kbit != 0 ? len_bytes * 8 * NS_PER_MS / link->kbit : 0);
    packet = malloc(sizeof(*packet) + len_bytes);
    require(packet != NULL, "allocate a packet");
    packet->next = NULL;
    packet->due_ns = link->busy_until_ns + link->delay_ns;
    packet->to = to;
    packet->len_bytes = len_bytes;
    memcpy(packet->data, data, len_bytes);
    *(link->first == NULL ? &link->first : &link->last->next) = packet;
    link->last = packet;
    link->packets++;
}

static void route(size_t from, const uint8_t *data, size_t len_bytes)
{
    struct iphdr header;
    uint32_t host;

    if (len_bytes < sizeof(header)) {
        return;
    }
    memcpy(&header, data, sizeof(header));
    host = ntohl(header.daddr) ^ SUBNET;
    if (header.version != 4 || host == 0 || (host > node_count && host != CALLER_HOST)) {
        return;
    }
    if (host == CALLER_HOST) {
        deliver(CALLER, data, len_bytes);
    } else if (from == CALLER) {
        deliver(host, data, len_bytes);
    } else {
        enqueue(&links[zone_of[from]][zone_of[host]], host, data, len_bytes);
    }
}

static void read_packets(size_t from)
{
    for (int i = 0; i < READ_BURST_PACKETS; i++) {
        uint8_t data[MTU_BYTES];
        ssize_t got = read(devices[from], data, sizeof(data));

        if (got < 0) {
            require(errno == EAGAIN, "read from a TUN device");
            return;
        }
        route(from, data, (size_t)got);
    }
}

/* Delivers the packets that are due. Returns the time of the next one, or UINT64_MAX. */
static uint64_t deliver_due(struct link *link, uint64_t now)
{
    while (link->first != NULL && link->first->due_ns <= now) {
        struct packet *packet = link->first;

        link->first = packet->next;
        link->packets--;
        if (link->is_cut) {
            link->dropped_packets++;
        } else {
            link->delivered_bytes += packet->len_bytes;
            deliver(packet->to, packet->data, packet->len_bytes);
        }
        free(packet);
    }
    return link->first != NULL ? link->first->due_ns : UINT64_MAX;
}

/* ---- commands ---- */

static void set_link(struct link *link, double rtt_ms, uint64_t kbit, uint64_t queue_ms)
{
    link->delay_ns = (uint64_t)(rtt_ms * (double)NS_PER_MS / 2);
    link->kbit = kbit;
    link->queue_ns = queue_ms * NS_PER_MS;
}

static void run_command(const char *line)
{
    char verb[16] = "";
    char names[2][64] = {"", ""};
    double number = 0;
    uint64_t kbit = 0;
    uint64_t queue_ms = 0;
    const int words = sscanf(line, "%15s %63s %63s %lf %" SCNu64 " %" SCNu64, verb, names[0],
                             names[1], &number, &kbit, &queue_ms);
    const size_t a = find_zone(names[0]);
    const size_t b = find_zone(names[1]);
    const bool is_cut = strcmp(verb, "cut") == 0;

    if (a == zone_count || (words > 2 && b == zone_count)) {
        (void)printf("error unknown zone in: %s\n", line);
    } else if (strcmp(verb, "link") == 0 && words == 6 && number >= 0) {
        set_link(&links[a][b], number, kbit, queue_ms);
        set_link(&links[b][a], number, kbit, queue_ms);
        (void)puts("ok");
    } else if ((is_cut || strcmp(verb, "restore") == 0) && words <= 3) {
        for (size_t other = 0; other < zone_count; other++) {
            if (words == 3 ? other == b : other != a) {
                links[a][other].is_cut = is_cut;
                links[other][a].is_cut = is_cut;
            }
        }
        (void)puts("ok");
    } else if (strcmp(verb, "mtu") == 0 && words == 4 && number >= 0) {
        links[a][b].mtu_bytes = (size_t)number;
        (void)puts("ok");
    } else if (strcmp(verb, "stats") == 0 && words == 3) {
        (void)printf("ok %" PRIu64 " %" PRIu64 "\n", links[a][b].delivered_bytes,
                     links[a][b].dropped_packets);
    } else {
        (void)printf("error invalid command: %s\n", line);
    }
}

/* Runs the complete lines that have arrived. Returns false at the end of the input. */
static bool read_commands(void)
{
    static char input[LINE_BYTES];
    static size_t used;
    const ssize_t got = read(STDIN_FILENO, input + used, sizeof(input) - used);
    char *end;

    if (got <= 0) {
        return false;
    }
    used += (size_t)got;
    while ((end = memchr(input, '\n', used)) != NULL) {
        *end = '\0';
        run_command(input);
        used -= (size_t)(end + 1 - input);
        memmove(input, end + 1, used);
    }
    errno = EMSGSIZE;
    require(used < sizeof(input), "read a command");
    return true;
}

/* Delivers the packets that are due, and waits for the next one or for input. */
static void deliver_and_wait(struct pollfd *fds, size_t count)
{
    uint64_t now = now_ns();
    uint64_t next = UINT64_MAX;
    struct timespec timeout = {0};

    for (size_t a = 0; a < zone_count; a++) {
        for (size_t b = 0; b < zone_count; b++) {
            const uint64_t due = deliver_due(&links[a][b], now);

            next = due < next ? due : next;
        }
    }
    now = now_ns();
    if (next > now) {
        timeout.tv_sec = (time_t)((next - now) / NS_PER_S);
        timeout.tv_nsec = (long)((next - now) % NS_PER_S);
    }
    require(ppoll(fds, count, next == UINT64_MAX ? NULL : &timeout, NULL) >= 0, "wait for packets");
}

int main(int argc, char **argv)
{
    struct pollfd fds[NODES_MAX + 2];

    if (argc < 2 || argc > NODES_MAX + 1) {
        (void)fprintf(stderr, "usage: link-emulator ZONE... (one per node, at most %d)\n",
                      NODES_MAX);
        return 2;
    }
    (void)setvbuf(stdout, NULL, _IOLBF, 0);
    /* Both calls only make the delays more exact. The second one needs root. */
    (void)prctl(PR_SET_TIMERSLACK, 1);
    (void)setpriority(PRIO_PROCESS, 0, -15);
    devices[CALLER] = create_device(CALLER_HOST);
    for (int i = 1; i < argc; i++) {
        create_node(argv[i]);
    }
    for (size_t i = 0; i <= node_count; i++) {
        fds[i] = (struct pollfd){.fd = devices[i], .events = POLLIN};
    }
    fds[node_count + 1] = (struct pollfd){.fd = STDIN_FILENO, .events = POLLIN};
    (void)puts("ok");
    for (;;) {
        deliver_and_wait(fds, node_count + 2);
        for (size_t i = 0; i <= node_count; i++) {
            if (fds[i].revents != 0) {
                read_packets(i);
            }
        }
        if (fds[node_count + 1].revents != 0 && !read_commands()) {
            return 0;
        }
    }
}
