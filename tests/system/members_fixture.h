/*
 * Test fixture for membership tests: real nodes on 127.0.0.1, each with its own peer port, and
 * helpers to query them.
 */
#ifndef METASTORE_TESTS_SYSTEM_MEMBERS_FIXTURE_H
#define METASTORE_TESTS_SYSTEM_MEMBERS_FIXTURE_H

#include <criterion/criterion.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "common/base/clock.h"
#include "tests/support/admin.h"
#include "tests/support/check.h"
#include "tests/support/files.h"
#include "tests/support/free_port.h"
#include "tests/support/http.h"
#include "tests/support/node.h"

enum {
    PEERS = 4,
    URL_BYTES = 64,
    LIST_BYTES = PEERS * URL_BYTES,
    WAIT_TIMEOUT_MS = 30000,
    PAUSE_MS = 20
};

#define MEMBERS_SUITE(name) TestSuite(name, .init = init, .fini = fini, .timeout = 180)

/* A test node. Its ID equals its index in peers[], starting at 1. */
struct peer {
    struct node node;
    char id[8];
    char url[URL_BYTES];
    struct http_client *client;
};

static struct peer peers[PEERS + 1];
static struct http_response response;
static char ctl_output[16384];
static char key_path[FILES_PATH_BYTES]; /* Cluster key file, or "" for none. */
/* If true, the nodes take snapshots early and retain few log entries. */
static bool short_log;
/* --max-request-bytes per node, or NULL for the default. */
static const char *request_limits[PEERS + 1];
static const char *const *environment; /* Additional environment variables of all nodes, or NULL. */

/* Reports a failure in support code as a Criterion failure. */
static inline void fail(const char *text)
{
    cr_assert_fail("%s", text);
}

/* Prepares all nodes and their clients before each test. Does not start the nodes. */
static inline void init(void)
{
    check_set_handler(fail);
    for (unsigned i = 1; i <= PEERS; i++) {
        struct peer *peer = &peers[i];

        node_init(&peer->node);
        (void)snprintf(peer->id, sizeof(peer->id), "%u", i);
        files_path(peer->node.node_dir, sizeof(peer->node.node_dir), "%s/%u", peer->node.data_dir,
                   i);
        files_path(peer->node.admin_path, sizeof(peer->node.admin_path), "%s/admin.sock",
                   peer->node.node_dir);
        (void)snprintf(peer->url, sizeof(peer->url), "http://127.0.0.1:%u", free_port());
        peer->client = http_client_create(peer->node.url);
    }
}

/* Frees the clients and removes all nodes after each test. */
static inline void fini(void)
{
    http_response_fini(&response);
    for (unsigned i = 1; i <= PEERS; i++) {
        http_client_destroy(peers[i].client);
        node_fini(&peers[i].node);
    }
}

/* ---- nodes ----------------------------------------------------------------------------------- */

/* Returns the comma-separated peer URLs of the given nodes. The list of IDs ends with 0. */
static inline const char *peer_urls(unsigned first, ...)
{
    static char text[LIST_BYTES];
    va_list arguments;

    (void)snprintf(text, sizeof(text), "%s", peers[first].url);
    va_start(arguments, first);
    for (unsigned i = va_arg(arguments, unsigned); i != 0; i = va_arg(arguments, unsigned)) {
        size_t used = strlen(text);

        (void)snprintf(text + used, sizeof(text) - used, ",%s", peers[i].url);
    }
    va_end(arguments);
    return text;
}

/* Starts node i with urls as its --cluster list, without waiting for it to become ready. */
static inline void spawn(unsigned i, const char *urls, bool join)
{
    const char *arguments[16] = {"--id", peers[i].id, "--cluster", urls};
    const struct node_launch launch = {.arguments = arguments, .environment = environment};
    size_t count = 4;

    if (join) {
        arguments[count++] = "--join";
    }
    if (short_log) {
        arguments[count++] = "--snapshot-count";
        arguments[count++] = "50";
        arguments[count++] = "--snapshot-catch-up-entries";
        arguments[count++] = "5";
    }
    if (request_limits[i] != NULL) {
        arguments[count++] = "--max-request-bytes";
        arguments[count++] = request_limits[i];
    }
    if (key_path[0] != '\0') {
        arguments[count++] = "--cluster-key-file";
        arguments[count++] = key_path;
    }
    node_spawn(&peers[i].node, &launch);
}

/* Bootstraps a cluster of nodes 1, 2 and 3. */
static inline void start_three(void)
{
    for (unsigned i = 1; i <= 3; i++) {
        spawn(i, peer_urls(1, 2, 3, 0), false);
    }
    for (unsigned i = 1; i <= 3; i++) {
        node_wait_ready(&peers[i].node);
    }
}

/* Sleeps for one polling interval. */
static inline void pause_briefly(void)
{
    const struct timespec pause = {.tv_nsec = PAUSE_MS * 1000000L};

    (void)nanosleep(&pause, NULL);
}

/* Retries a PUT until it succeeds, because the cluster may briefly have no leader. */
static inline void put(unsigned at, const char *path, const char *value)
{
    struct ms_instant since = ms_clock_now();
    int status;

    do {
        status = http_put(peers[at].client, path, value, &response);
        cr_assert(status == 204 || ms_clock_elapsed_ms(since, ms_clock_now()) < WAIT_TIMEOUT_MS,
                  "PUT %s at node %u: %d %s%s", path, at, status, response.body, response.error);
        if (status != 204) {
            pause_briefly();
        }
    } while (status != 204);
}

/*
 * Retries a read until it returns value. The read is serializable if local is true, and
 * linearizable otherwise.
 */
static inline void expect_value(unsigned at, const char *path, const char *value, bool local)
{
    struct ms_instant since = ms_clock_now();
    char target[128];
    int status;

    (void)snprintf(target, sizeof(target), "%s%s", path, local ? "?consistency=serializable" : "");
    for (;;) {
        status = http_get(peers[at].client, target, &response);
        if (status == 200 && strcmp(response.body, value) == 0) {
            return;
        }
        cr_assert_lt(ms_clock_elapsed_ms(since, ms_clock_now()), WAIT_TIMEOUT_MS,
                     "GET %s at node %u: %d %s%s", target, at, status, response.body,
                     response.error);
        pause_briefly();
    }
}

/* Returns an integer field of a node's status. */
static inline uint64_t status_number_at(unsigned at, const char *name)
{
    return admin_status_number(&peers[at].node, name);
}

/* Waits until a node reports a leader, and returns the leader's ID. */
static inline unsigned leader_at(unsigned at)
{
    struct ms_instant since = ms_clock_now();
    uint64_t leader;

    while ((leader = status_number_at(at, "leader")) == 0) {
        cr_assert_lt(ms_clock_elapsed_ms(since, ms_clock_now()), WAIT_TIMEOUT_MS, "no leader");
        pause_briefly();
    }
    cr_assert_leq(leader, PEERS);
    return (unsigned)leader;
}

/* Bootstraps three nodes, writes "v" to "/k", and returns the leader's ID. */
static inline unsigned start_three_with_data(void)
{
    start_three();
    put(1, "/k", "v");
    return leader_at(1);
}

/* Waits until node `at` has applied every entry that node `with` has committed. */
static inline void wait_caught_up(unsigned at, unsigned with)
{
    struct ms_instant since = ms_clock_now();

    while (status_number_at(at, "applied") < status_number_at(with, "commit")) {
        cr_assert_lt(ms_clock_elapsed_ms(since, ms_clock_now()), WAIT_TIMEOUT_MS,
                     "node %u did not catch up", at);
        pause_briefly();
    }
}

/* Waits until a node's log output contains `text`. */
static inline void wait_log(unsigned at, const char *text)
{
    struct ms_instant since = ms_clock_now();

    while (!files_exist(peers[at].node.log_path) || !node_log_has(&peers[at].node, text)) {
        cr_assert_lt(ms_clock_elapsed_ms(since, ms_clock_now()), WAIT_TIMEOUT_MS,
                     "node %u did not log %s", at, text);
        pause_briefly();
    }
}

/* ---- requests -------------------------------------------------------------------------------- */

/* Sends node `at` a request to add member id with the given peer URL. Returns the HTTP status. */
static inline int post(unsigned at, unsigned id, const char *url)
{
    char path[16];
    const struct http_request request = {
        .method = "POST", .path = path, .body = url, .body_bytes = strlen(url)};

    (void)snprintf(path, sizeof(path), "/%u", id);
    return http_send(peers[at].client, &request, &response);
}

static inline int delete (unsigned at, unsigned id)
{
    char path[16];

    (void)snprintf(path, sizeof(path), "/%u", id);
    return http_delete(peers[at].client, path, &response);
}

/*
 * Runs metastorectl against a node with printf-formatted, space-separated arguments. Returns the
 * exit status.
 */
static inline int ctl(unsigned at, const char *format, ...) __attribute__((format(printf, 2, 3)));

static inline int ctl(unsigned at, const char *format, ...)
{
    const char *argv[12] = {node_ctl(), "-S", peers[at].node.admin_path};
    char line[256];
    char *rest = line;
    size_t count = 3;
    va_list arguments;

    va_start(arguments, format);
    (void)vsnprintf(line, sizeof(line), format, arguments);
    va_end(arguments);
    while (rest != NULL && count < 11) {
        argv[count++] = strsep(&rest, " ");
    }
    return node_command(argv, ctl_output, sizeof(ctl_output));
}

#define ASSERT_STATUS(expression, wanted)                                                          \
    do {                                                                                           \
        int status_ = (expression);                                                                \
        cr_assert_eq(status_, (wanted), "%s: status %d instead of %d: %s%s", #expression, status_, \
                     (wanted), response.body != NULL ? response.body : "", response.error);        \
    } while (0)

#define ASSERT_CTL(expression, wanted)                                                  \
    do {                                                                                \
        int status_ = (expression);                                                     \
        cr_assert_eq(status_, (wanted), "%s: exit status %d: %s", #expression, status_, \
                     ctl_output);                                                       \
    } while (0)

/*
 * Returns the role that node `at` reports for a member, or "" if there is no such member. The
 * result is a static buffer.
 */
static inline const char *role_at(unsigned at, unsigned id)
{
    static char role[16];
    json_t *status = admin_status(&peers[at].node);
    json_t *members = json_object_get(status, "members");
    json_t *member;
    size_t i;

    role[0] = '\0';
    json_array_foreach(members, i, member)
    {
        if (json_integer_value(json_object_get(member, "id")) == (json_int_t)id) {
            (void)snprintf(role, sizeof(role), "%s",
                           json_string_value(json_object_get(member, "role")));
        }
    }
    json_decref(status);
    return role;
}

/* Stops the given nodes and marks the test as passed. The list of IDs ends with 0. */
static inline void finish(unsigned first, ...)
{
    va_list arguments;

    va_start(arguments, first);
    for (unsigned i = first; i != 0; i = va_arg(arguments, unsigned)) {
        node_finish(&peers[i].node);
    }
    va_end(arguments);
    for (unsigned i = 1; i <= PEERS; i++) {
        /*
         * Record in every node that the test has passed, including nodes that never ran or have
         * already exited.
         */
        peers[i].node.passed = true;
    }
}

/* Waits until node `at` reports the given role for member id. */
static inline void wait_role(unsigned at, unsigned id, const char *role)
{
    struct ms_instant since = ms_clock_now();

    while (strcmp(role_at(at, id), role) != 0) {
        cr_assert_lt(ms_clock_elapsed_ms(since, ms_clock_now()), WAIT_TIMEOUT_MS,
                     "node %u did not become a %s", id, role);
        pause_briefly();
    }
}

/* Asserts that a node exits on its own with the given status, for example after its removal. */
static inline void expect_exit(unsigned i, int status)
{
    cr_assert_eq(node_wait_exit(&peers[i].node, NODE_DEADLINE_MS), status);
}

#endif
