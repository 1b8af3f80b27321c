/*
 * Tests for etcd API clients that make very large requests or disconnect in the middle of a call.
 */
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <unistd.h>

#include "common/kv/command.h"
#include "tests/support/traffic.h"
#include "tests/system/fixture.h"

SYSTEM_SUITE(etcd_limits);

#define ALL_KEYS  "\"key\":\"AA==\",\"range_end\":\"AA==\""
#define COUNT_ALL "{\"request_range\":{" ALL_KEYS ",\"count_only\":true}},"
/* Unlike a count, this request must visit every key. */
#define SCAN_ALL \
    "{\"request_range\":{" ALL_KEYS ",\"limit\":1,\"keys_only\":true,\"sort_target\":\"MOD\"}},"

static char text[1 << 20];

static int call(const char *path, const char *body)
{
    return send_with("POST", path, body, NULL);
}

static bool has_response(int fd, int wait_ms)
{
    return poll(&(struct pollfd){.fd = fd, .events = POLLIN}, 1, wait_ms) == 1;
}

/* Repeats a request until the response contains the text `wanted`. */
static void await(const char *path, const char *body, const char *wanted)
{
    for (int waited_ms = 0; waited_ms < NODE_DEADLINE_MS; waited_ms += 5) {
        ASSERT_STATUS(send_with(body != NULL ? "POST" : "GET", path, body, NULL), 200);
        if (strstr(response.body, wanted) != NULL) {
            return;
        }
        (void)poll(NULL, 0, 5);
    }
    cr_assert_fail("%s never returned %s", path, wanted);
}

static const char *repeat(const char *before, const char *part, size_t times, const char *after)
{
    char *at = stpcpy(text, before);

    for (size_t i = 0; i < times; i++) {
        at = stpcpy(at, part);
    }
    (void)stpcpy(at, after);
    return text;
}

static void put_hundreds(unsigned count)
{
    char *at = text;
    char path[32];

    for (unsigned i = 0; i < 100; i++) {
        at += snprintf(at, 16, "%c\"%u\":\"\"", i == 0 ? '{' : ',', i);
    }
    (void)stpcpy(at, "}");
    for (unsigned i = 0; i < count; i++) {
        (void)snprintf(path, sizeof(path), "/%u/", i);
        ASSERT_STATUS(send_with("PATCH", path, text, NULL), 200);
    }
}

/* ---- large requests ---- */

static void scan_many_keys(void)
{
    unsigned served = 0;
    bool closed;
    int fd;

    put_hundreds(100);
    fd = begin_call("/v3/kv/txn", repeat("{\"success\":[", SCAN_ALL, 127,
                                         "{\"request_range\":{\"key\":\"eA==\"}}]}"));
    for (; !has_response(fd, 0); served++) {
        ASSERT_STATUS(http_get(client, "/0/0", &response), 200);
    }
    cr_assert_gt(served, 3, "other clients were blocked");
    (void)http_raw_read(fd, text, sizeof(text), NODE_DEADLINE_MS, &closed);
    cr_assert_not_null(strstr(text, "\"count\":\"10000\""), "%s", text);
    (void)close(fd);
    /*
     * A large transaction is rejected if it contains a write. A transaction that writes
     * cannot be executed in small steps, as a read-only one can.
     */
    ASSERT_STATUS(call("/v3/kv/txn", repeat("{\"success\":[", COUNT_ALL, 127,
                                            "{\"request_put\":{\"key\":\"eA==\"}}]}")),
                  400);
}

static void read_large_values(void)
{
    char *hash;

    for (char path[] = "/a"; path[1] < 'a' + 20; path[1]++) {
        ASSERT_STATUS(http_put(client, path, repeat("", "v", 1000000, ""), &response), 204);
    }
    ASSERT_STATUS(call("/v3/kv/range", "{" ALL_KEYS "}"), 200);
    cr_assert_gt(response.body_bytes, 20000000 / 3 * 4);
    ASSERT_STATUS(call("/v3/maintenance/hash", "{}"), 200);
    hash = strstr(response.body, "\"hash\"");
    cr_assert_not_null(hash);
    (void)snprintf(text, sizeof(text), "%.*s", (int)strcspn(hash, ",}"), hash);
    ASSERT_STATUS(http_put(client, "/z", "the last page", &response), 204);
    ASSERT_STATUS(call("/v3/maintenance/hash", "{}"), 200);
    cr_assert_null(strstr(response.body, text));
}

/*
 * Returns a range request whose start key is one byte too long to be a key: the longest allowed
 * key, followed by a zero byte. The longest key consists of tildes. The request is in JSON, so each
 * "~~~" appears as "fn5+" (base64).
 */
static const char *range_after_longest_key(void)
{
    return repeat("{\"key\":\"", "fn5+", MS_KEY_BYTES_MAX / 3, "fn4A\",\"range_end\":\"AA==\"}");
}

static void check_range_after_longest_key(void)
{
    ASSERT_STATUS(
        call("/v3/kv/put", repeat("{\"key\":\"", "fn5+", MS_KEY_BYTES_MAX / 3, "fn4=\"}")), 200);
    ASSERT_STATUS(call("/v3/kv/put", "{\"key\":\"/w==\"}"), 200);
    ASSERT_STATUS(call("/v3/kv/range", range_after_longest_key()), 200);
    cr_assert_not_null(strstr(response.body, "\"count\":\"1\""), "%s", response.body);
    ASSERT_STATUS(call("/v3/kv/deleterange", range_after_longest_key()), 200);
    cr_assert_not_null(strstr(response.body, "\"deleted\":\"1\""), "%s", response.body);
}

Test(etcd_limits, large_reads_from_memory)
{
    node_start(&node, "--request-timeout", "60s", NULL);
    scan_many_keys();
    read_large_values();
    check_range_after_longest_key();
    node_finish(&node);
}

#if MS_ROCKSDB
Test(etcd_limits, large_reads_from_rocksdb)
{
    node_start(&node, "--request-timeout", "60s", "--storage", "rocksdb", NULL);
    scan_many_keys();
    read_large_values();
    check_range_after_longest_key();
    node_finish(&node);
}
#endif

/* ---- streams --------------------------------------------------------------------------------- */

Test(etcd_limits, busy_stream_does_not_starve_other_clients)
{
    unsigned served = 0;
    int fd;

    node_start(&node, NULL);
    fd = begin_call("/v3/watch", repeat("", "{}", 500000, "{\"create_request\":{}}"));
    await("/metrics", NULL, "\netcd_debugging_mvcc_watch_stream_total 1\n");
    for (; !has_response(fd, 0); served++) {
        ASSERT_STATUS(http_get(client, "/version", &response), 200);
    }
    cr_assert_gt(served, 3, "other clients were blocked");
    (void)close(fd);
    node_finish(&node);
}

/* Returns the number in a message's JSON field called `name`, or 0 if the field is absent. */
static uint64_t number_of(const char *message, const char *name)
{
    const char *at = strstr(message, name);

    return at != NULL ? strtoull(at + strlen(name) + strlen(":\""), NULL, 10) : 0;
}

/*
 * Creates many watches on one stream. Checks that a watch created at revision N receives its first
 * event at revision N + 1.
 */
static void check_first_events(void)
{
    enum {
        WATCHES = 200
    };
    const char *body = repeat("", "{\"create_request\":{" ALL_KEYS "}}", WATCHES, "");
    const int fd = http_raw_connect(node.port);
    FILE *stream = fdopen(fd, "r");
    uint64_t created_at[WATCHES] = {0};

    /* HTTP/1.0 avoids chunked encoding, so the response can be read line by line. */
    cr_assert_gt(
        dprintf(fd, "POST /v3/watch HTTP/1.0\r\nContent-Length: %zu\r\n\r\n%s", strlen(body), body),
        0);
    for (unsigned notified = 0; notified < WATCHES;) {
        uint64_t id;

        cr_assert_not_null(fgets(text, sizeof(text), stream));
        id = number_of(text, "\"watch_id\"");
        cr_assert_lt(id, WATCHES);
        if (strstr(text, "\"created\"") != NULL) {
            created_at[id] = number_of(text, "\"revision\"");
        } else if (created_at[id] != 0) {
            cr_assert_eq(number_of(text, "\"mod_revision\""), created_at[id] + 1,
                         "created at %ju: %.300s", (uintmax_t)created_at[id], text);
            created_at[id] = 0;
            notified++;
        }
    }
    (void)fclose(stream);
}

Test(etcd_limits, watches_start_right_after_their_created_revision_under_writes)
{
    struct traffic writer;

    node_start(&node, NULL);
    traffic_start_writer(&writer, node.url, "w");
    for (int round = 0; round < 100; round++) {
        check_first_events();
    }
    traffic_stop(&writer);
    traffic_fini(&writer);
    node_finish(&node);
}

Test(etcd_limits, idle_watch_stream_is_freed_on_disconnect)
{
    int fd;

    node_start(&node, NULL);
    fd = begin_call("/v3/watch", "{}");
    await("/metrics", NULL, "\netcd_debugging_mvcc_watch_stream_total 1\n");
    (void)close(fd);
    await("/metrics", NULL, "\netcd_debugging_mvcc_watch_stream_total 0\n");
    node_finish(&node);
}

Test(etcd_limits, lock_waiter_that_disconnects_is_dequeued)
{
    node_start(&node, NULL);
    ASSERT_STATUS(call("/v3/lock/lock", "{\"name\":\"TA==\"}"), 200);
    ASSERT_STATUS(call("/v3/lease/grant", "{\"TTL\":600,\"ID\":77}"), 200);
    (void)close(begin_call("/v3/lock/lock", "{\"name\":\"TA==\",\"lease\":77}"));
    await("/v3/kv/range", "{" ALL_KEYS "}", "\"revision\":\"4\"");
    cr_assert_not_null(strstr(response.body, "\"count\":\"1\""), "%s", response.body);
    node_finish(&node);
}

/*
 * Leases 1, 2 and 3 request lock L in that order. Lease 1 gets the lock and releases it to lease 2.
 * When apid restarts, the holder (lease 2) must keep its key, and the waiter (lease 3) must lose
 * its key.
 */
Test(etcd_limits, a_restarted_apid_dequeues_waiters_but_not_holders)
{
    bool closed;
    int promoted;
    int waiter;

    node_start(&node, NULL);
    ASSERT_STATUS(call("/v3/lease/grant", "{\"TTL\":600,\"ID\":1}"), 200);
    ASSERT_STATUS(call("/v3/lease/grant", "{\"TTL\":600,\"ID\":2}"), 200);
    ASSERT_STATUS(call("/v3/lease/grant", "{\"TTL\":600,\"ID\":3}"), 200);
    ASSERT_STATUS(call("/v3/lock/lock", "{\"name\":\"TA==\",\"lease\":1}"), 200);
    promoted = begin_call("/v3/lock/lock", "{\"name\":\"TA==\",\"lease\":2}");
    await("/v3/kv/range", "{" ALL_KEYS "}", "\"count\":\"2\"");
    waiter = begin_call("/v3/election/campaign", "{\"name\":\"TA==\",\"lease\":3}");
    await("/v3/kv/range", "{" ALL_KEYS "}", "\"count\":\"3\"");
    /*
     * Release the lock. Once this write has a response, apid must also have received the results of
     * all earlier writes.
     */
    ASSERT_STATUS(call("/v3/lock/unlock", "{\"key\":\"TC8x\"}"), 200);
    (void)http_raw_read(promoted, text, sizeof("HTTP/1.1 200"), NODE_DEADLINE_MS, &closed);
    cr_assert_str_eq(text, "HTTP/1.1 200");

    (void)admin_wait_replaced(&node, "apid", admin_kill_worker(&node, "apid", SIGKILL));
    await("/v3/kv/range", "{" ALL_KEYS "}", "\"count\":\"1\"");
    /*
     * The new apid may have proposed deleting the keys of lock waiters. Make one more write to wait
     * for those proposals. Once that write completes, they have all been applied.
     */
    ASSERT_STATUS(call("/v3/lease/grant", "{\"TTL\":600,\"ID\":4}"), 200);
    ASSERT_STATUS(call("/v3/kv/range", "{" ALL_KEYS "}"), 200);
    cr_assert_not_null(strstr(response.body, "\"key\":\"TC8y\""), "%s", response.body);
    (void)close(promoted);
    (void)close(waiter);
    node_finish(&node);
}

Test(etcd_limits, continuous_keepalives_do_not_delay_shutdown)
{
    /* This buffer is much smaller than the total size of the responses. */
    static char reply[16 << 20];
    bool closed;
    int fd;

    node_start(&node, NULL);
    fd = begin_call("/v3/lease/keepalive", repeat("", "{}", 500000, ""));
    cr_assert(has_response(fd, NODE_DEADLINE_MS));
    cr_assert_eq(kill(node.pid, SIGTERM), 0);
    (void)http_raw_read(fd, reply, sizeof(reply), NODE_DEADLINE_MS, &closed);
    cr_assert_not_null(strstr(reply, "etcdserver: server stopped"));
    (void)close(fd);
    cr_assert_eq(node_wait_exit(&node, NODE_DEADLINE_MS), 0);
    node_finish(&node);
}

/* Returns a transaction with `count` copies of an operation. */
static const char *txn_of(const char *operation, size_t count)
{
    char *at = stpcpy(text, "{\"success\":[");

    for (size_t i = 0; i < count; i++) {
        at += sprintf(at, "{\"%s\":{\"key\":\"%04zu\"}},", operation, i);
    }
    (void)stpcpy(at - 1, "]}");
    return text;
}

Test(etcd_limits, max_txn_ops_sets_the_limit)
{
    node_start(&node, "--max-txn-ops", "5000", "--storage", MS_ROCKSDB ? "rocksdb" : "memory",
               NULL);
    await("/metrics", NULL, "\nmetastore_cluster_version 5");
    ASSERT_STATUS(call("/v3/kv/txn", txn_of("request_delete_range", 5000)), 200);
    ASSERT_STATUS(call("/v3/kv/txn", txn_of("request_put", 5000)), 200);
    ASSERT_STATUS(call("/v3/kv/txn", txn_of("request_range", 2000)), 200);
    ASSERT_STATUS(call("/v3/kv/txn", txn_of("request_put", 5001)), 400);
    cr_assert_not_null(strstr(response.body, "too many operations"), "%s", response.body);
    node_finish(&node);
}
