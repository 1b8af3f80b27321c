/*
 * Tests that history is not compacted while a client on any member is still reading it. Also tests
 * that a member that is short of space can force a compaction. The clusters use both storage
 * engines.
 */
#include <inttypes.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "tests/support/http.h"
#include "tests/system/cluster_fixture.h"

CLUSTER_SUITE(history);

enum {
    VALUE_BYTES = 500000,
    /* Number of large values. Together they exceed both a socket's buffer and 16 MiB. */
    VALUES = 36,
    /* Time to wait for the leader to compact any history that it considers expired. */
    EXPIRY_MS = 1500,
    /* Time to wait for a follower to tell the leader which revisions its clients still need. */
    REPORT_MS = 300
};

static struct http_client *clients[NODES];
static struct http_response response;
static char value[VALUE_BYTES + 1];

/* Starts the cluster, and returns a follower's index in the array of nodes. */
static size_t begin(const char *const *arguments, const char *const *follower_arguments)
{
    size_t follower;

    memset(value, 'x', VALUE_BYTES);
    cluster_init(&cluster, NODES, NODES, arguments);
    follower = NODES - 1;
    cluster.node_arguments[follower] = follower_arguments;
    /*
     * Let the other nodes elect a leader before the last node starts, so that the last node becomes
     * a follower.
     */
    for (size_t i = 0; i < follower; i++) {
        cluster_spawn(&cluster, i);
    }
    for (size_t i = 0; i < follower; i++) {
        cluster_wait_ready(&cluster, i);
    }
    (void)cluster_state_wait_leader(&cluster);
    cluster_spawn(&cluster, follower);
    cluster_wait_ready(&cluster, follower);
    for (size_t i = 0; i < NODES; i++) {
        clients[i] = http_client_create(cluster.nodes[i].node.url);
    }
    return follower;
}

static void end(void)
{
    http_response_fini(&response);
    for (size_t i = 0; i < NODES; i++) {
        http_client_destroy(clients[i]);
    }
    cluster_fini(&cluster, true);
}

/* Sends a GET, and repeats it while the cluster is unavailable. */
static int get(size_t at, const char *path)
{
    while (http_get(clients[at], path, &response) >= 503) {
        cluster_drain_notifications(&cluster);
    }
    return response.status;
}

/* Writes a key, and returns its revision. */
static uint64_t put(size_t at, const char *path, const char *text)
{
    while (http_put(clients[at], path, text, &response) != 204) {
        cr_assert(response.status == 503 || response.status == 504, "%d", response.status);
        cluster_drain_notifications(&cluster);
    }
    return http_revision(&response);
}

static uint64_t metric(size_t at, const char *name)
{
    char line[128];
    const char *found;

    (void)snprintf(line, sizeof(line), "\n%s ", name);
    cr_assert_eq(get(at, "/metrics"), 200);
    found = strstr(response.body, line);
    cr_assert_not_null(found, "no metric %s", name);
    return strtoull(found + strlen(line), NULL, 10);
}

static void pause_ms(uint64_t ms)
{
    wait_until(ms_clock_add_ms(ms_clock_now(), ms));
}

/*
 * Keeps writing until the compact revision reaches `revision`. If that never happens, the test's
 * timeout fails the test.
 */
static void wait_compacted(size_t at, uint64_t revision)
{
    while (metric(at, "etcd_debugging_mvcc_compact_revision") < revision) {
        (void)put(at, "/tick", "1");
        pause_ms(20);
    }
}

/*
 * Waits until the follower has told the leader which revisions the follower's clients still need.
 * This function first sleeps until that report has been sent, and then writes a key through the
 * follower. The write travels on the same peer connection as the report, so its success proves that
 * the report arrived.
 */
static void wait_reported(size_t follower)
{
    pause_ms(REPORT_MS);
    (void)put(follower, "/tick", "1");
}

/* Reads from fd until `wanted` arrives. Fails the test if the watch is canceled first. */
static void read_until(int fd, const char *wanted)
{
    static char text[65536];
    const size_t overlap_bytes = 64;
    size_t len_bytes = 0;

    do {
        ssize_t got;

        if (len_bytes > overlap_bytes) {
            memmove(text, text + len_bytes - overlap_bytes, overlap_bytes);
            len_bytes = overlap_bytes;
        }
        got = read(fd, text + len_bytes, sizeof(text) - len_bytes - 1);
        cr_assert_gt(got, 0, "the watch has ended");
        len_bytes += (size_t)got;
        text[len_bytes] = '\0';
        cr_assert_null(strstr(text, "compact_revision"), "the watch was overtaken");
    } while (strstr(text, wanted) == NULL);
}

/* Opens a watch on the key "/w" that also reports previous values. */
static int open_watch(size_t at)
{
    static const char body[] = "{\"create_request\":{\"key\":\"L3c=\","
                               "\"prev_kv\":true}}";
    const struct sockaddr_in *address = &cluster.nodes[at].api;
    const int buffer_bytes = 65536;
    const int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);

    cr_assert_eq(setsockopt(fd, SOL_SOCKET, SO_RCVBUF, &buffer_bytes, sizeof(buffer_bytes)), 0);
    cr_assert_eq(connect(fd, (const struct sockaddr *)address, sizeof(*address)), 0);
    cr_assert_gt(
        dprintf(fd, "POST /v3/watch HTTP/1.1\r\nHost: localhost\r\nContent-Length: %zu\r\n\r\n%s",
                strlen(body), body),
        0);
    read_until(fd, "\"created\":true");
    return fd;
}

static int list_page(size_t at, uint64_t revision)
{
    char path[64];

    (void)snprintf(path, sizeof(path), "/page/?prefix=true&limit=1&revision=%" PRIu64, revision);
    return get(at, path);
}

static const char *const short_history[] = {"--history", "5", "--history-retention", "0", NULL};

#if MS_ROCKSDB
static const char *const on_rocksdb[] = {"--storage", "rocksdb", NULL};
#else
static const char *const *const on_rocksdb = NULL;
#endif

Test(history, a_slow_watcher_on_a_follower_is_not_overtaken)
{
    const size_t follower = begin(short_history, on_rocksdb);
    const int fd = open_watch(follower);
    uint64_t last;

    wait_reported(follower);
    for (int i = 0; i < VALUES / 3; i++) {
        (void)put(0, "/w", value);
    }
    last = put(0, "/w", "theend");
    for (int i = 0; i < 10; i++) {
        (void)put(0, "/tick", "1");
    }
    pause_ms(EXPIRY_MS);
    read_until(fd, "dGhlZW5k");
    wait_compacted(0, last);
    (void)close(fd);
    end();
}

Test(history, a_paginated_list_on_a_follower_is_not_overtaken)
{
    const size_t follower = begin(short_history, NULL);
    uint64_t listed;
    struct ms_instant since;

    (void)put(0, "/page/1", "1");
    listed = put(0, "/page/2", "2");
    cr_assert_eq(list_page(follower, listed), 200);
    wait_reported(follower);
    for (since = ms_clock_now(); ms_clock_elapsed_ms(since, ms_clock_now()) < EXPIRY_MS;) {
        (void)put(0, "/page/2", "changed");
        cr_assert_eq(list_page(follower, listed), 200, "%s", response.body);
        pause_ms(20);
    }
    end();
}

Test(history, only_a_lack_of_space_on_some_member_compacts_recent_history)
{
    static const char *const arguments[] = {"--history", "5", NULL};
    static const char *const small[] = {"--history-max-bytes", "20M", NULL};
    const size_t follower = begin(arguments, small);
    uint64_t first = put(0, "/w", value);

    /*
     * Stop at a given history size rather than after a fixed number of writes, because a retried
     * write can be applied twice.
     */
    while (metric(0, "metastore_history_bytes") < (uint64_t)VALUES * VALUE_BYTES) {
        (void)put(0, "/w", value);
    }
    cr_assert_eq(metric(0, "etcd_debugging_mvcc_compact_revision"), 0);
    for (int i = 0; i < VALUES / 3; i++) {
        (void)put(0, "/w", value);
    }
    wait_compacted(0, first + 1);
    /* The follower reports the compaction after proposing it, but before applying it. */
    wait_compacted(follower, first + 1);
    cr_assert_gt(metric(follower, "metastore_history_forced_compactions_total"), 0);
    cr_assert(node_log_has(&cluster.nodes[follower].node, "compacting history early"));
    cr_assert_eq(metric(0, "metastore_history_forced_compactions_total"), 0);
    end();
}
