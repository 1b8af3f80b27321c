/*
 * Benchmarks watches and leases over gRPC. It works with any etcd-compatible server.
 *
 *   streams idle   PORT WATCHES STREAMS 0      Watches distinct keys until stdin ends.
 *   streams fanout PORT WATCHES RATE SECONDS   Watches one key, written RATE times per second.
 *   streams grant  PORT LEASES FIRST TTL       Grants leases with ids starting at FIRST.
 *   streams renew  PORT LEASES RATE SECONDS    Renews leases 1 to LEASES in rotation.
 *
 * A RATE of 0 means as fast as the server responds. Prints one line of JSON.
 */
#include <inttypes.h>
#include <stdio.h>

#include "common/clock.h"
#include "common/v3/messages.h"
#include "tests/bench/grpc_client.h"

enum {
    WATCHES_PER_STREAM = 10, /* Number of watches on each gRPC stream in fanout mode. */
    RENEWAL_STREAMS = 8,
    IN_FLIGHT_MAX = 1024,
    /*
     * Maximum number of writes in flight. A write is in flight until its event has reached all
     * watches.
     */
    WRITES_AHEAD = 16,
    WRITES_MAX = 1 << 20,
    VALUE_BYTES = 128
};

/*
 * Timing of each write in the `fanout` benchmark. Each written value contains that write's index in
 * this array.
 */
static struct {
    struct ms_instant acknowledged;
    struct ms_instant delivered;
    uint64_t deliveries;
} writes[WRITES_MAX];

static uint64_t count; /* Number of watches or leases. */
static uint64_t completed;
static uint64_t created;
static uint64_t delivered; /* Number of writes delivered to all watches. */

static double seconds_since(struct ms_instant began)
{
    return (double)ms_clock_elapsed_ns(began, ms_clock_now()) / 1e9;
}

static bool is_due(struct ms_instant began, uint64_t rate, uint64_t sent)
{
    return rate == 0 || (double)sent < seconds_since(began) * (double)rate;
}

/* ---- watches --------------------------------------------------------------------------------- */

static void on_watch(struct grpc_call *call, const void *message)
{
    const struct v3_watch_response *response = message;

    (void)call;
    grpc_require(!response->canceled, "a watch");
    created += response->created;
    for (size_t i = 0; i < response->events.count; i++) {
        const uint32_t at = ms_be_get_u32(response->events.items[i].kv->value.data);

        if (++writes[at].deliveries == count) {
            writes[at].delivered = ms_clock_now();
            delivered++;
        }
    }
}

/*
 * Creates the watches, using every connection except the first. The first connection is used for
 * writes. If one_key is NULL, each watch gets its own key.
 */
static void create_watches(uint64_t per_stream, const char *one_key)
{
    struct grpc_call *call = NULL;

    for (uint64_t i = 0; i < count; i++) {
        struct v3_watch_create_request create = {0};
        char key[32];

        if (i % per_stream == 0) {
            call = grpc_begin(1 + i / per_stream % (GRPC_CONNECTIONS - 1), V3_CALL_WATCH, on_watch);
        }
        (void)snprintf(key, sizeof(key), "/watch/%09" PRIu64, i);
        create.key = v3_text(one_key != NULL ? one_key : key);
        grpc_send(call,
                  &(struct v3_watch_request){.which = V3_WATCH_CREATE, .create_request = &create});
        while (i + 1 - created >= (i + 1 < count ? IN_FLIGHT_MAX : 1)) {
            grpc_poll(-1);
        }
    }
}

static void idle(uint64_t streams, uint64_t unused)
{
    const struct ms_instant began = ms_clock_now();

    (void)unused;
    create_watches((count + streams - 1) / streams, NULL);
    printf("{\"per_second\":%.0f}\n", (double)count / seconds_since(began));
    (void)fflush(stdout);
    (void)getchar();
}

static void on_written(struct grpc_call *call, const void *message)
{
    (void)call, (void)message;
    writes[completed++].acknowledged = ms_clock_now();
}

static int by_size(const void *left, const void *right)
{
    return (*(const uint64_t *)left > *(const uint64_t *)right) -
           (*(const uint64_t *)left < *(const uint64_t *)right);
}

static void fanout(uint64_t rate, uint64_t seconds)
{
    static uint64_t delays_ns[WRITES_MAX];
    uint8_t value[VALUE_BYTES] = {0};
    const struct v3_put_request put = {.key = V3_TEXT("/watch/one"),
                                       .value = {value, sizeof(value)}};
    struct ms_instant began;
    uint32_t sent = 0;

    create_watches(WATCHES_PER_STREAM, "/watch/one");
    began = ms_clock_now();
    while (seconds_since(began) < (double)seconds && sent < WRITES_MAX) {
        if (sent == completed && sent - delivered < WRITES_AHEAD && is_due(began, rate, sent)) {
            ms_be_put_u32(value, sent++);
            grpc_send(grpc_begin(0, V3_CALL_PUT, on_written), &put);
        }
        grpc_poll(1);
    }
    while (delivered < sent || completed < sent) {
        grpc_poll(-1);
    }
    for (uint32_t i = 0; i < sent; i++) {
        delays_ns[i] = ms_clock_elapsed_ns(writes[i].acknowledged, writes[i].delivered);
    }
    qsort(delays_ns, sent, sizeof(delays_ns[0]), by_size);
    printf("{\"per_second\":%.0f,\"p99_ms\":%.2f}\n", (double)(sent * count) / seconds_since(began),
           (double)delays_ns[(size_t)sent * 99 / 100] / 1e6);
}

/* ---- leases ---------------------------------------------------------------------------------- */

static void on_granted(struct grpc_call *call, const void *message)
{
    (void)call, (void)message;
    completed++;
}

static void grant(uint64_t first, uint64_t ttl_s)
{
    const struct ms_instant began = ms_clock_now();

    for (uint64_t sent = 0; completed < count; grpc_poll(-1)) {
        for (; sent < count && sent - completed < IN_FLIGHT_MAX; sent++) {
            grpc_send(grpc_begin(sent % GRPC_CONNECTIONS, V3_CALL_LEASE_GRANT, on_granted),
                      &(struct v3_lease_grant_request){.id = (int64_t)(first + sent),
                                                       .ttl = (int64_t)ttl_s});
        }
    }
    printf("{\"per_second\":%.0f}\n", (double)count / seconds_since(began));
}

static void on_renewed(struct grpc_call *call, const void *message)
{
    (void)call;
    grpc_require(((const struct v3_lease_keep_alive_response *)message)->ttl > 0, "a renewal");
    completed++;
}

static void renew(uint64_t rate, uint64_t seconds)
{
    const struct ms_instant began = ms_clock_now();
    struct grpc_call *calls[RENEWAL_STREAMS];

    for (size_t i = 0; i < RENEWAL_STREAMS; i++) {
        calls[i] = grpc_begin(0, V3_CALL_LEASE_KEEP_ALIVE, on_renewed);
    }
    for (uint64_t sent = 0; seconds_since(began) < (double)seconds; grpc_poll(1)) {
        for (; sent - completed < IN_FLIGHT_MAX && is_due(began, rate, sent); sent++) {
            grpc_send(calls[sent % RENEWAL_STREAMS],
                      &(struct v3_lease_keep_alive_request){.id = (int64_t)(1 + sent % count)});
        }
    }
    printf("{\"per_second\":%.0f}\n", (double)completed / seconds_since(began));
}

int main(int argc, char **argv)
{
    static const struct {
        const char *name;
        void (*run)(uint64_t first, uint64_t second);
    } modes[] = {{"idle", idle}, {"fanout", fanout}, {"grant", grant}, {"renew", renew}};

    for (size_t i = 0; argc == 6 && i < sizeof(modes) / sizeof(modes[0]); i++) {
        if (strcmp(argv[1], modes[i].name) == 0) {
            count = strtoull(argv[3], NULL, 10);
            grpc_connect((uint16_t)strtoul(argv[2], NULL, 10));
            modes[i].run(strtoull(argv[4], NULL, 10), strtoull(argv[5], NULL, 10));
            return 0;
        }
    }
    errx(2, "usage: streams idle|fanout|grant|renew PORT COUNT NUMBER NUMBER");
}
