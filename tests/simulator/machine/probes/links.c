/*
 * Probes of TCP between a client on host 1 and a server on host 2.
 */
#include <arpa/inet.h>
#include <linux/sockios.h>
#include <netinet/tcp.h>
#include <sys/ioctl.h>

#include "tests/simulator/machine/probes/probe.h"

enum {
    STREAM_WORDS = 500000
};

static int listener;
static int client;
static int server;
static char byte;

static int dial(const char *ip, int flags)
{
    const struct sockaddr_in address = {AF_INET, htons(80), {inet_addr(ip)}, {0}};

    enter(1);
    client = socket(AF_INET, SOCK_STREAM | flags, 0);
    enter(0);
    return connect(client, (const struct sockaddr *)&address, sizeof(address));
}

static void establish(void)
{
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons(80)};

    enter(2);
    listener = socket(AF_INET, SOCK_STREAM, 0);
    CHECK(bind(listener, (struct sockaddr *)&address, sizeof(address)) == 0);
    CHECK(listen(listener, 8) == 0 && dial("10.0.0.102", 0) == 0);
    server = accept(listener, (struct sockaddr *)&address, &(socklen_t){sizeof(address)});
    CHECK(server >= 0 && address.sin_addr.s_addr == inet_addr("10.0.0.101"));
}

static void set_option(int level, int name, int value)
{
    CHECK(setsockopt(client, level, name, &value, sizeof(value)) == 0);
}

static int unacknowledged_bytes(void)
{
    int bytes;

    CHECK(ioctl(client, SIOCOUTQ, &bytes) == 0);
    return bytes;
}

PROBE(connecting)
{
    establish();
    CHECK_ERROR(dial("127.0.0.1", 0), ECONNREFUSED);
    sim_control(SIM_LINK_LOSS, 2, 1, 100);
    CHECK_ERROR(dial("10.0.0.102", 0), ETIMEDOUT);
    CHECK(lap_ms() == 127000 && !is_ready(listener, POLLIN, 0));
    CHECK_ERROR(dial("10.0.0.102", SOCK_NONBLOCK), EINPROGRESS);
    CHECK(!is_ready(client, POLLOUT, 4000));
    sim_control(SIM_LINK_LOSS, 2, 1, 0);
    CHECK(is_ready(client, POLLOUT, -1) && lap_ms() == 1000 + 2000 + 4000);
}

PROBE(one_way_cut)
{
    establish();
    sim_control(SIM_LINK_LOSS, 1, 2, 100);
    CHECK(write(server, "a", 1) == 1 && read(client, &byte, 1) == 1 && lap_ms() == 0);
    CHECK(write(client, "b", 1) == 1 && unacknowledged_bytes() == 1);
    CHECK(!is_ready(server, POLLIN, 2000) && unacknowledged_bytes() == 1);
    sim_control(SIM_LINK_LOSS, 1, 2, 0);
    CHECK(read(server, &byte, 1) == 1 && lap_ms() == 200 + 400 + 800 + 1600);
    CHECK(!is_ready(client, POLLIN, 10000) && unacknowledged_bytes() == 0);
}

PROBE(link_delay)
{
    int64_t total_ms;

    establish();
    sim_control(SIM_LINK_DELAY, 1, 2, 100000);
    for (int i = 0; i < 20; i++) {
        CHECK(write(client, "a", 1) == 1 && read(server, &byte, 1) == 1);
    }
    total_ms = lap_ms();
    CHECK(total_ms > 200 && total_ms < 2000);
}

PROBE(jitter_of_packets)
{
    int64_t total_ms = 0;

    establish();
    sim_control(SIM_JITTER, 1, 100, 100000);
    lap_ms();
    for (int i = 0; i < 20; i++) {
        int64_t trip_ms;

        CHECK(write(client, "a", 1) == 1 && read(server, &byte, 1) == 1);
        trip_ms = lap_ms();
        CHECK(trip_ms <= 100);
        total_ms += trip_ms;
    }
    CHECK(total_ms > 200);
    sim_control(SIM_JITTER, 1, 0, 0);
    CHECK(write(client, "a", 1) == 1 && read(server, &byte, 1) == 1 && lap_ms() == 0);
}

static uint32_t words[STREAM_WORDS];

static void send_stream(void)
{
    for (uint32_t i = 0; i < STREAM_WORDS; i++) {
        words[i] = i;
    }
    CHECK(write(client, words, sizeof(words)) == sizeof(words) && shutdown(client, SHUT_WR) == 0);
    CHECK(read(client, &byte, 1) == 1);
}

PROBE(lossy_stream_and_half_close)
{
    pid_t sender;

    establish();
    sim_control(SIM_LINK_LOSS, 1, 2, 20);
    sim_control(SIM_LINK_LOSS, 2, 1, 20);
    sender = start(1, send_stream);
    CHECK(sleep(30) == 0 && !is_ready(client, POLLOUT, 0));
    CHECK(fread(words, sizeof(words), 1, fdopen(server, "r")) == 1 && read(server, &byte, 1) == 0);
    for (uint32_t i = 0; i < STREAM_WORDS; i++) {
        CHECK(words[i] == i);
    }
    CHECK(write(server, "a", 1) == 1 && finish(sender) == 0);
}

PROBE(user_timeout)
{
    establish();
    set_option(IPPROTO_TCP, TCP_USER_TIMEOUT, 5000);
    sim_control(SIM_PAUSE_HOST, 2, 1, 0);
    CHECK(write(client, "a", 1) == 1);
    CHECK_ERROR(read(client, &byte, 1), ETIMEDOUT);
    CHECK(lap_ms() == 5000);
}

PROBE(keep_alive)
{
    establish();
    set_option(SOL_SOCKET, SO_KEEPALIVE, 1);
    set_option(IPPROTO_TCP, TCP_KEEPIDLE, 10);
    set_option(IPPROTO_TCP, TCP_KEEPINTVL, 1);
    CHECK(!is_ready(client, POLLIN, 25000));
    sim_control(SIM_POWER_OFF, 2, 0, 0);
    CHECK_ERROR(read(client, &byte, 1), ETIMEDOUT);
    CHECK(lap_ms() == 39000);
}

PROBE(reset_after_reboot)
{
    establish();
    reboot_host(2);
    CHECK(!is_ready(client, POLLIN, 60000) && write(client, "a", 1) == 1);
    CHECK_ERROR(read(client, &byte, 1), ECONNRESET);
}

PROBE(reset_after_close_with_unread_data)
{
    establish();
    CHECK(write(client, "a", 1) == 1 && is_ready(server, POLLIN, -1) && close(server) == 0);
    CHECK_ERROR(read(client, &byte, 1), ECONNRESET);
}

PROBE(link_reset)
{
    establish();
    sim_control(SIM_LINK_RESET, 1, 3, 0);
    CHECK(!is_ready(client, POLLIN, 1000) && fcntl(client, F_SETFL, O_NONBLOCK) == 0);
    sim_control(SIM_LINK_RESET, 1, 2, 0);
    CHECK_ERROR(read(client, &byte, 1), ECONNRESET);
    CHECK_ERROR(write(server, "a", 1), ECONNRESET);
}
