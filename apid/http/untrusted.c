#include "apid/http/untrusted.h"

#include <stdlib.h>
#include <sys/param.h>

#include <xxhash.h>

#include "apid/http/connection.h"
#include "apid/http/framing.h"
#include "apid/http/protocol.h"

/*
 * A connection is not closed for a new one until it has had this long to log in. New connections
 * wait in the listen backlog meanwhile.
 */
#define LOGIN_GRACE_MS 250

/* Sorting the connections is expensive, so each eviction frees 1/EVICTED_SHARE of the limit. */
#define EVICTED_SHARE 16

/* Memory that every connection is assumed to have when connections are ranked. */
#define CONNECTION_BYTES (64 << 10)
/* Memory that OpenSSL may allocate for a handshake message as soon as its length has arrived. */
#define HANDSHAKE_MESSAGE_BYTES (128 << 10)
/* Limit on the unsent bytes in the kernel, which would otherwise buffer several megabytes. */
#define SOCKET_UNSENT_BYTES (32 << 10)

#define ADDRESS_BUCKETS 1024

struct candidate {
    struct http_connection *connection;
    size_t bucket;
    double cost;
    bool is_too_young;
};

void untrusted_add(struct http_connection *connection)
{
    struct http_untrusted *untrusted = &connection->server->untrusted;

    connection->accepted_at = ms_clock_now();
    ms_queue_append(&untrusted->connections, &connection->untrusted_node);
    untrusted->count++;
    if (untrusted->is_enforced) {
        http_limit_unsent(connection, SOCKET_UNSENT_BYTES);
    }
}

void untrusted_remove(struct http_connection *connection)
{
    struct http_untrusted *untrusted = &connection->server->untrusted;

    if (ms_queue_is_linked(&connection->untrusted_node)) {
        ms_queue_remove(&connection->untrusted_node);
        untrusted->count--;
        untrusted->bytes -= connection->charged_bytes;
    }
}

void untrusted_promote(struct http_connection *connection)
{
    if (ms_queue_is_linked(&connection->untrusted_node)) {
        untrusted_remove(connection);
        http_limit_unsent(connection, 0);
        connection->is_trusted = true;
    }
}

void untrusted_offer_credentials(struct http_exchange *exchange)
{
    const struct http_options *options = &exchange->connection->server->options;

    if (untrusted_is_limited(exchange->connection)) {
        options->on_credentials(options->ctx, exchange);
    }
}

/*
 * Gives a connection a last chance to become trusted, through its certificate or through an HTTP/1
 * request that is still arriving. libh2o reports only complete requests, so this reads the raw
 * input.
 */
static bool becomes_trusted(struct http_connection *connection)
{
    const h2o_buffer_t *input = connection->socket->input;
    h2o_iovec_t name = h2o_iovec_init(H2O_STRLIT("token"));
    h2o_header_t header = {.name = &name};
    const h2o_headers_t headers = {.entries = &header, .size = 1};

    if (connection->is_negotiating || connection->is_monitoring) {
        return false;
    }
    if (input->size > 0) {
        header.value.base =
            input->bytes + framing_find_credentials(input->bytes, input->size, &header.value.len);
    }
    untrusted_offer_credentials(
        &(struct http_exchange){.connection = connection, .headers = &headers});
    return connection->is_trusted;
}

void untrusted_offer_input(struct http_connection *connection)
{
    if (!connection->has_offered_input &&
        connection->socket->input->size >= RECEIVE_BUFFER_BULK_BYTES) {
        connection->has_offered_input = true;
        (void)becomes_trusted(connection);
    }
}

static bool is_within_handshake_message(const struct http_connection *connection)
{
    const OSSL_HANDSHAKE_STATE state = connection->is_negotiating && connection->tls_session != NULL
                                           ? SSL_get_state(connection->tls_session)
                                           : TLS_ST_OK;

    return state == TLS_ST_SR_CLNT_HELLO || state == TLS_ST_SR_CERT;
}

void untrusted_measure(struct http_connection *connection)
{
    size_t bytes;

    if (!ms_queue_is_linked(&connection->untrusted_node)) {
        return;
    }
    bytes = connection->socket->input->capacity + connection->decoded_bytes +
            UNTRUSTED_SHARED_WEIGHT * connection->responses.bytes +
            connection->protocol->held_bytes(connection) +
            (is_within_handshake_message(connection) ? HANDSHAKE_MESSAGE_BYTES : 0);
    connection->server->untrusted.bytes += bytes - connection->charged_bytes;
    connection->charged_bytes = bytes;
}

/* ---- eviction ---- */

static int compare_costs(const void *a, const void *b)
{
    const double first = ((const struct candidate *)a)->cost;
    const double second = ((const struct candidate *)b)->cost;

    return (first < second) - (first > second);
}

/* Lists all connections, costliest first. One younger than min_age_ms is ranked as that old. */
static void rank(const struct http_server *server, uint64_t min_age_ms, struct candidate *dst)
{
    const struct ms_instant now = ms_clock_now();
    unsigned same_address[ADDRESS_BUCKETS] = {0};
    size_t count = 0;

    MS_QUEUE_FOR_EACH(at, &server->untrusted.connections, struct http_connection, untrusted_node) {
        const struct http_address address = http_connection_address(at);
        const size_t bucket = XXH3_64bits(&address, sizeof(address)) % ADDRESS_BUCKETS;
        const uint64_t age_ms = ms_clock_elapsed_ms(at->accepted_at, now);

        same_address[bucket]++;
        dst[count++] = (struct candidate){.connection = at,
                                          .bucket = bucket,
                                          .cost = (double)(at->charged_bytes + CONNECTION_BYTES) *
                                                  (double)(MAX(age_ms, min_age_ms) + 1),
                                          .is_too_young = age_ms < min_age_ms};
    }
    for (size_t i = 0; i < count; i++) {
        dst[i].cost *= same_address[dst[i].bucket];
    }
    qsort(dst, count, sizeof(*dst), compare_costs);
}

/*
 * Closes connections until at most count_max remain, and they hold at most bytes_max. Considers
 * only the `costliest` connections, and spares those younger than min_age_ms.
 */
static void evict(struct http_server *server, size_t count_max, size_t bytes_max, size_t costliest,
                  uint64_t min_age_ms)
{
    /* Reset the connection, so that the kernel frees its unsent data at once. */
    static const struct linger reset = {.l_onoff = 1};
    struct http_untrusted *untrusted = &server->untrusted;
    struct candidate *candidates = h2o_mem_alloc(untrusted->count * sizeof(*candidates));

    rank(server, min_age_ms, candidates);
    for (size_t i = 0;
         i < costliest && (untrusted->count > count_max || untrusted->bytes > bytes_max); i++) {
        struct http_connection *connection = candidates[i].connection;

        if (candidates[i].is_too_young || becomes_trusted(connection)) {
            continue;
        }
        untrusted_remove(connection);
        untrusted->evicted++;
        (void)setsockopt(h2o_socket_get_fd(connection->socket), SOL_SOCKET, SO_LINGER, &reset,
                         sizeof(reset));
        connection->protocol->abort(connection);
    }
    free(candidates);
    server->has_responded = true; /* libh2o finishes closing in the next iteration. */
}

void untrusted_evict_for_new(struct http_server *server)
{
    const size_t count = server->untrusted.count;

    /*
     * Spare the cheaper half. A flood that reconnects at once has only young connections, so a slow
     * client would otherwise be closed as soon as its grace period ends, whatever its rank.
     */
    if (count > 0) {
        evict(server, count - count / EVICTED_SHARE - 1, SIZE_MAX, (count + 1) / 2, LOGIN_GRACE_MS);
    }
}

void untrusted_pump(struct http_server *server)
{
    const struct http_options *options = &server->options;
    const size_t bytes_max = options->untrusted_bytes_max;
    struct http_untrusted *untrusted = &server->untrusted;

    untrusted->is_enforced =
        options->requires_credentials != NULL && options->requires_credentials(options->ctx);
    /*
     * libh2o does not report the arrival of HTTP/1 input. Once much has arrived, the periodic check
     * of request_limits.c is too slow to keep up with it.
     */
    if (untrusted->is_enforced && untrusted->bytes > bytes_max / 4) {
        MS_QUEUE_FOR_EACH(at, &untrusted->connections, struct http_connection, untrusted_node) {
            untrusted_measure(at);
        }
    }
    if (untrusted->is_enforced && untrusted->bytes > bytes_max) {
        evict(server, SIZE_MAX, bytes_max - bytes_max / EVICTED_SHARE, untrusted->count, 0);
    }
}
