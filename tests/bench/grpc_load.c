/*
 * Load generator for etcd's gRPC API. It works with any etcd-compatible server.
 *
 *   grpc_load WORKLOAD NAME=NUMBER...
 *
 *   fill         Writes all keys, in transactions.
 *   put, range   Writes or reads one key per call, in a scattered order.
 *   txn          Writes up to 128 keys per call.
 *   kubernetes   Updates one key per call as kube-apiserver does, while the prefix is watched.
 *   paced        Sends `rate` Puts per second, until a second line arrives on stdin.
 *   list         Reads all keys at one revision, in pages of `page` keys.
 *   backup       Downloads a backup and discards it.
 *   idle         Creates one watch for each key, on `calls` streams.
 *   fanout       Writes one key that has `watches` watches, at most `rate` times per second.
 *   grant        Grants `leases` leases with the TTL `ttl`. Their IDs start at `first`.
 *   renew        Renews the leases 1 to `leases` in rotation, at most `rate` times per second.
 *
 * measurement.h has the options and the protocol on stdin and stdout. Every response is verified,
 * and any error exits the program with status 1.
 */
#include <inttypes.h>
#include <malloc.h>
#include <stdio.h>

#include "common/v3/messages.h"
#include "tests/bench/grpc_client.h"
#include "tests/bench/measurement.h"

enum {
    KEY_BYTES = 16,
    TXN_OPS_MAX = 128,
    TXN_BYTES = 1 << 18, /* A transaction is full when its values have reached this size. */
    VALUE_POOL_BYTES = 16 << 20,
    WATCHES_PER_STREAM = 10, /* Number of watches on each gRPC stream of the workload fanout. */
    RENEWAL_STREAMS = 8,
    IN_FLIGHT_MAX = 1024,
    WRITES_AHEAD = 16, /* Limit on the writes whose event has not yet reached all watches. */
    POLL_NS = 1000000
};

/* A prime. Multiplying by it visits every key once, in a scattered order. */
#define SCATTER    UINT64_C(7368787)
#define PREFIX     MS_BYTES_LITERAL("/bench/")
#define PREFIX_END MS_BYTES_LITERAL("/bench0")

static uint64_t sent;
static uint64_t completed;
static uint64_t watches_created;
static uint64_t events;

/* ---- keys and values ------------------------------------------------------------------------- */

/* Returns key `number`, which is stored in `text`. */
static struct ms_bytes make_key(uint8_t text[KEY_BYTES], uint64_t number)
{
    memcpy(text, PREFIX.data, PREFIX.len_bytes);
    for (size_t i = KEY_BYTES; i > PREFIX.len_bytes; number /= 10) {
        text[--i] = (uint8_t)('0' + number % 10);
    }
    return (struct ms_bytes){text, KEY_BYTES};
}

static uint64_t number_of(struct ms_bytes key)
{
    uint64_t number = 0;

    for (size_t i = PREFIX.len_bytes; i < key.len_bytes; i++) {
        number = number * 10 + key.data[i] - '0';
    }
    grpc_require(key.len_bytes == KEY_BYTES && number < options.keys, "verifying a key");
    return number;
}

/* Values are random text, because compressible values would favor a store that compresses. */
static uint8_t value_pool[VALUE_POOL_BYTES];

static void fill_value_pool(void)
{
    uint64_t state = elapsed_ns();

    for (size_t i = 0; i < sizeof(value_pool); i++) {
        state = state * UINT64_C(6364136223846793005) + UINT64_C(1442695040888963407);
        value_pool[i] = (uint8_t)('0' + (state >> 58));
    }
}

static struct ms_bytes next_value(void)
{
    static size_t end;

    end = options.value_bytes + (end + options.value_bytes <= sizeof(value_pool) ? end : 0);
    return (struct ms_bytes){value_pool + end - options.value_bytes, options.value_bytes};
}

/* ---- closed loops: each of `calls` clients sends a request when its previous one returns ------
 */

static void (*send_next)(uint64_t client);

static void on_returned(struct grpc_call *call, const void *response)
{
    (void)response;
    completed++;
    record_latency(ms_clock_elapsed_ns(call->began, ms_clock_now()));
    if (has_time_left()) {
        send_next(call->tag);
    }
}

static void send_call(uint64_t client, enum v3_call_id id, const void *request,
                      void (*on_response)(struct grpc_call *, const void *))
{
    struct grpc_call *call = grpc_begin(client % options.connections, id, on_response);

    call->tag = client;
    call->began = ms_clock_now();
    grpc_send(call, request);
    sent++;
}

static void wait_for_responses(void)
{
    while (completed < sent) {
        grpc_wait();
    }
}

static void run_clients(void (*send)(uint64_t client))
{
    send_next = send;
    start_measurement();
    for (uint64_t client = 0; client < options.calls; client++) {
        send(client);
    }
    wait_for_responses();
}

static void send_put_to(uint64_t client, void (*on_response)(struct grpc_call *, const void *))
{
    uint8_t key[KEY_BYTES];
    const struct v3_put_request request = {.key = make_key(key, sent * SCATTER % options.keys),
                                           .value = next_value()};

    send_call(client, V3_CALL_PUT, &request, on_response);
}

static void send_put(uint64_t client)
{
    send_put_to(client, on_returned);
}

static uint64_t run_put(void)
{
    run_clients(send_put);
    return completed;
}

static void on_range(struct grpc_call *call, const void *message)
{
    const struct v3_range_response *response = message;

    grpc_require(response->kvs.count == 1 &&
                     response->kvs.items[0].value.len_bytes == options.value_bytes,
                 "verifying a value");
    on_returned(call, message);
}

static void send_range(uint64_t client)
{
    uint8_t key[KEY_BYTES];
    const struct v3_range_request request = {.key = make_key(key, sent * SCATTER % options.keys),
                                             .serializable = options.serializable != 0};

    send_call(client, V3_CALL_RANGE, &request, on_range);
}

static uint64_t run_range(void)
{
    run_clients(send_range);
    return completed;
}

static void on_counted(struct grpc_call *call, const void *response)
{
    (void)call, (void)response;
    completed++;
}

/* Writes the keys from `number` on in one transaction. Returns the first key that did not fit. */
static uint64_t send_batch(uint64_t client, uint64_t number,
                           void (*on_response)(struct grpc_call *, const void *))
{
    static uint8_t keys[TXN_OPS_MAX][KEY_BYTES];
    static struct v3_put_request puts[TXN_OPS_MAX];
    static struct v3_request_op ops[TXN_OPS_MAX];
    struct v3_txn_request txn = {.success.items = ops};

    for (size_t i = 0;
         i < TXN_OPS_MAX && i * options.value_bytes < TXN_BYTES && number < options.keys; i++) {
        puts[i] =
            (struct v3_put_request){.key = make_key(keys[i], number++), .value = next_value()};
        ops[txn.success.count++] =
            (struct v3_request_op){.which = V3_REQUEST_PUT, .request_put = &puts[i]};
    }
    send_call(client, V3_CALL_TXN, &txn, on_response);
    return number;
}

static uint64_t run_fill(void)
{
    start_measurement();
    for (uint64_t number = 0; number < options.keys;) {
        number = send_batch(sent, number, on_counted);
        while (sent - completed >= options.calls) {
            grpc_wait();
        }
    }
    wait_for_responses();
    return options.keys;
}

static void send_txn(uint64_t client)
{
    (void)send_batch(client, sent * SCATTER % options.keys, on_returned);
}

static uint64_t run_txn(void)
{
    run_clients(send_txn);
    return completed;
}

/* ---- an open loop ---------------------------------------------------------------------------- */

/*
 * The latency of a request starts when it was due, even if it had to be sent later. A stall of the
 * server therefore counts against every request that it delays.
 */
static void on_paced(struct grpc_call *call, const void *response)
{
    (void)response;
    completed++;
    record_latency(elapsed_ns() - due_ns(call->tag));
}

static uint64_t run_paced(void)
{
    struct pollfd input = {.fd = STDIN_FILENO, .events = POLLIN};
    uint64_t end_ns = UINT64_MAX;
    uint64_t checked_ns = 0;

    grpc_require(options.rate > 0, "pacing without a rate");
    start_measurement();
    while (due_ns(sent) < end_ns) {
        const uint64_t now_ns = elapsed_ns();

        if (end_ns == UINT64_MAX && now_ns - checked_ns > POLL_NS) {
            checked_ns = now_ns;
            end_ns = poll(&input, 1, 0) != 0 ? now_ns : end_ns;
        }
        if (sent - completed >= IN_FLIGHT_MAX) {
            grpc_wait();
        } else if (due_ns(sent) <= now_ns) {
            send_put_to(sent, on_paced);
        } else {
            (void)grpc_poll(due_ns(sent) - now_ns);
        }
    }
    wait_for_responses();
    return completed;
}

/* ---- lists ----------------------------------------------------------------------------------- */

static uint64_t listed;
static uint64_t next_key;
static int64_t list_revision;
static int64_t *mod_revisions; /* For each key. */

static void on_page(struct grpc_call *call, const void *message)
{
    const struct v3_range_response *page = message;

    grpc_require(page->count == (int64_t)(options.keys - next_key) && page->kvs.count > 0,
                 "verifying the count of a page");
    for (size_t i = 0; i < page->kvs.count; i++) {
        const struct v3_key_value *kv = &page->kvs.items[i];

        grpc_require(number_of(kv->key) == next_key && kv->value.len_bytes == options.value_bytes,
                     "verifying a listed key");
        mod_revisions[next_key++] = kv->mod_revision;
    }
    grpc_require(page->more == (next_key < options.keys), "verifying the end of a list");
    listed += page->kvs.count;
    list_revision = list_revision != 0 ? list_revision : page->header->revision;
    record_latency(ms_clock_elapsed_ns(call->began, ms_clock_now()));
    on_counted(call, message);
}

/* As in kube-apiserver, a page starts at the previous key followed by a zero byte. */
static void list_keys(uint64_t page_keys)
{
    uint8_t after[KEY_BYTES + 1] = {0};
    struct v3_range_request request = {
        .key = PREFIX, .range_end = PREFIX_END, .limit = (int64_t)page_keys};

    mod_revisions = calloc(options.keys, sizeof(*mod_revisions));
    grpc_require(mod_revisions != NULL, "an allocation");
    /* Starting in the middle of the first gap makes the pages a fair sample of the whole list. */
    for (next_key = options.skip / 2; next_key < options.keys; next_key += options.skip) {
        if (next_key > 0) {
            request.key = make_key(after, next_key - 1);
            request.key.len_bytes++;
        }
        request.revision = list_revision;
        send_call(0, V3_CALL_RANGE, &request, on_page);
        wait_for_responses();
    }
    sent = completed = 0;
}

static uint64_t run_list(void)
{
    start_measurement();
    list_keys(options.page);
    return listed;
}

/* ---- a backup -------------------------------------------------------------------------------- */

static uint64_t backup_bytes;

static void on_backup_data(struct grpc_call *call, const void *message)
{
    (void)call;
    backup_bytes += ((const struct v3_snapshot_response *)message)->blob.len_bytes;
}

static uint64_t run_backup(void)
{
    static const struct v3_snapshot_request request;

    start_measurement();
    send_call(0, V3_CALL_SNAPSHOT, &request, on_backup_data);
    while (grpc_open_calls > 0) {
        grpc_wait();
    }
    grpc_require(backup_bytes >= options.keys * options.value_bytes, "verifying the backup's size");
    return backup_bytes;
}

/* ---- Kubernetes' write ----------------------------------------------------------------------- */

static uint64_t *current_keys; /* For each client. */

static void on_prefix_watch(struct grpc_call *call, const void *message)
{
    const struct v3_watch_response *response = message;

    (void)call;
    grpc_require(!response->canceled, "a watch");
    watches_created += response->created;
    for (size_t i = 0; i < response->events.count; i++) {
        const struct v3_event *event = &response->events.items[i];

        grpc_require(event->kv->mod_revision == list_revision + (int64_t)++events &&
                         event->kv->value.len_bytes == options.value_bytes &&
                         event->prev_kv != NULL &&
                         event->prev_kv->value.len_bytes == options.value_bytes,
                     "verifying an event");
    }
}

static void on_updated(struct grpc_call *call, const void *message)
{
    const struct v3_txn_response *response = message;
    uint64_t *number = &current_keys[call->tag];

    grpc_require(response->succeeded, "a compare");
    mod_revisions[*number] = response->header->revision;
    /* Each client has keys of its own, so that no compare fails. */
    *number = *number + options.calls < options.keys ? *number + options.calls : call->tag;
    on_returned(call, message);
}

static void send_update(uint64_t client)
{
    uint8_t text[KEY_BYTES];
    const struct ms_bytes key = make_key(text, current_keys[client]);
    struct v3_compare unchanged = {.target = V3_COMPARE_MOD,
                                   .key = key,
                                   .which = V3_OPERAND_MOD,
                                   .mod_revision = mod_revisions[current_keys[client]]};
    struct v3_put_request put = {.key = key, .value = next_value()};
    struct v3_range_request get = {.key = key};
    struct v3_request_op success = {.which = V3_REQUEST_PUT, .request_put = &put};
    struct v3_request_op failure = {.which = V3_REQUEST_RANGE, .request_range = &get};
    const struct v3_txn_request txn = {
        .compare = {&unchanged, 1}, .success = {&success, 1}, .failure = {&failure, 1}};

    send_call(client, V3_CALL_TXN, &txn, on_updated);
}

static void send_watch(struct grpc_call *call, struct v3_watch_create_request create)
{
    const struct v3_watch_request request = {.which = V3_WATCH_CREATE, .create_request = &create};

    grpc_send(call, &request);
}

static uint64_t run_kubernetes(void)
{
    const struct v3_watch_create_request watch = {
        .key = PREFIX, .range_end = PREFIX_END, .prev_kv = true};

    current_keys = calloc(options.calls, sizeof(*current_keys));
    grpc_require(current_keys != NULL && options.calls <= options.keys, "assigning the keys");
    for (uint64_t client = 0; client < options.calls; client++) {
        current_keys[client] = client;
    }
    list_keys(1000);
    send_watch(grpc_begin(0, V3_CALL_WATCH, on_prefix_watch), watch);
    while (watches_created == 0) {
        grpc_wait();
    }
    run_clients(send_update);
    while (events < completed) {
        grpc_wait();
    }
    return completed;
}

/* ---- many watches ---------------------------------------------------------------------------- */

/* The writes of the workload fanout that are in flight. A write's value starts with its number. */
static struct {
    struct ms_instant began;
    uint64_t deliveries;
} writes[WRITES_AHEAD];
static uint64_t delivered; /* Number of writes whose event has reached all watches. */

static void on_watch(struct grpc_call *call, const void *message)
{
    const struct v3_watch_response *response = message;

    (void)call;
    grpc_require(!response->canceled, "a watch");
    watches_created += response->created;
    events += response->events.count;
    for (size_t i = 0; i < response->events.count; i++) {
        const uint64_t number = ms_be_get_u64(response->events.items[i].kv->value.data);

        grpc_require(number >= delivered && number < sent, "verifying an event");
        if (++writes[number % WRITES_AHEAD].deliveries == options.watches) {
            record_latency(
                ms_clock_elapsed_ns(writes[number % WRITES_AHEAD].began, ms_clock_now()));
            delivered++;
        }
    }
}

/* Watches one_key, or else distinct keys. The first connection stays free for the writes. */
static void create_watches(uint64_t per_stream, const char *one_key)
{
    struct grpc_call *call = NULL;

    grpc_require(options.connections > 1, "watching with only one connection");
    for (uint64_t i = 0; i < options.watches; i++) {
        struct v3_watch_create_request create = {0};
        char key[32];

        if (i % per_stream == 0) {
            call =
                grpc_begin(1 + i / per_stream % (options.connections - 1), V3_CALL_WATCH, on_watch);
        }
        (void)snprintf(key, sizeof(key), "/watch/%09" PRIu64, i);
        create.key = ms_bytes_of_text(one_key != NULL ? one_key : key);
        send_watch(call, create);
        while (i + 1 - watches_created >= (i + 1 < options.watches ? IN_FLIGHT_MAX : 1)) {
            grpc_wait();
        }
    }
}

static uint64_t run_idle(void)
{
    start_measurement();
    create_watches((options.watches + options.calls - 1) / options.calls, NULL);
    return options.watches;
}

static uint64_t run_fanout(void)
{
    const struct v3_put_request put = {.key = MS_BYTES_LITERAL("/watch/one"),
                                       .value = next_value()};

    create_watches(WATCHES_PER_STREAM, "/watch/one");
    start_measurement();
    while (has_time_left()) {
        if (sent == completed && sent - delivered < WRITES_AHEAD && due_ns(sent) <= elapsed_ns()) {
            writes[sent % WRITES_AHEAD].began = ms_clock_now();
            writes[sent % WRITES_AHEAD].deliveries = 0;
            ms_be_put_u64(value_pool, sent);
            send_call(0, V3_CALL_PUT, &put, on_counted);
        }
        (void)grpc_poll(POLL_NS);
    }
    while (delivered < sent || completed < sent) {
        grpc_wait();
    }
    return events;
}

/* ---- leases ---------------------------------------------------------------------------------- */

static uint64_t run_grant(void)
{
    start_measurement();
    for (; completed < options.leases; grpc_wait()) {
        while (sent < options.leases && sent - completed < options.calls) {
            const struct v3_lease_grant_request request = {.id = (int64_t)(options.first + sent),
                                                           .ttl = (int64_t)options.ttl};

            send_call(sent, V3_CALL_LEASE_GRANT, &request, on_counted);
        }
    }
    return completed;
}

static void on_renewed(struct grpc_call *call, const void *message)
{
    grpc_require(((const struct v3_lease_keep_alive_response *)message)->ttl > 0, "a renewal");
    on_counted(call, message);
}

static uint64_t run_renew(void)
{
    struct grpc_call *streams[RENEWAL_STREAMS];

    for (size_t i = 0; i < RENEWAL_STREAMS; i++) {
        streams[i] = grpc_begin(0, V3_CALL_LEASE_KEEP_ALIVE, on_renewed);
    }
    for (start_measurement(); has_time_left(); (void)grpc_poll(POLL_NS)) {
        for (; sent - completed < options.calls && due_ns(sent) <= elapsed_ns(); sent++) {
            const struct v3_lease_keep_alive_request request = {
                .id = (int64_t)(1 + sent % options.leases)};

            grpc_send(streams[sent % RENEWAL_STREAMS], &request);
        }
    }
    wait_for_responses();
    return completed;
}

int main(int argc, char **argv)
{
    static const struct {
        const char *name;
        uint64_t (*run)(void); /* Returns the number of operations. */
    } workloads[] = {{"fill", run_fill},     {"put", run_put},
                     {"range", run_range},   {"kubernetes", run_kubernetes},
                     {"paced", run_paced},   {"list", run_list},
                     {"idle", run_idle},     {"fanout", run_fanout},
                     {"grant", run_grant},   {"renew", run_renew},
                     {"backup", run_backup}, {"txn", run_txn}};

    /* Reusing the buffers of large messages avoids page faults, which would slow the client. */
    (void)mallopt(M_MMAP_THRESHOLD, 32 << 20);
    (void)mallopt(M_TRIM_THRESHOLD, 1 << 30);
    (void)setvbuf(stdin, NULL, _IONBF, 0); /* run_paced() polls the descriptor. */
    for (int i = 2; i < argc; i++) {
        set_option(argv[i]);
    }
    if (options.connections == 0 || options.calls == 0 || options.keys == 0 ||
        options.value_bytes > VALUE_POOL_BYTES) {
        errx(2, "connections, calls and keys must be positive, and value_bytes at most 16 MiB");
    }
    for (size_t i = 0; argc > 1 && i < sizeof(workloads) / sizeof(workloads[0]); i++) {
        if (strcmp(argv[1], workloads[i].name) == 0) {
            fill_value_pool();
            grpc_connect((uint16_t)options.port, options.connections);
            report(workloads[i].run());
            return 0;
        }
    }
    errx(2, "usage: grpc_load WORKLOAD port=PORT [NAME=NUMBER...]");
}
