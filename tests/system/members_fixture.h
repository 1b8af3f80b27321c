/*
 * members_fixture: real nodes on 127.0.0.1, each with a peer port of its own, and what tests of
 * the membership ask of them.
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

#include "common/clock.h"
#include "tests/free_port.h"
#include "tests/support/admin.h"
#include "tests/support/check.h"
#include "tests/support/files.h"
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

/* A node of the test; ids are positions, counted from 1. */
struct peer {
    struct node node;
    char id[8];
    char url[URL_BYTES];
    struct http_client *client;
};

static struct peer peers[PEERS + 1];
static struct http_response response;
static char ctl_output[16384];
static char key_path[FILES_PATH_BYTES]; /* "": none */
static bool short_log;                  /* snapshots come early and little of the log is kept */
static const char *request_limits[PEERS + 1]; /* --max-request-bytes; NULL: the default */

static inline void fail(const char *text)
{
    cr_assert_fail("%s", text);
}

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

static inline void fini(void)
{
    http_response_fini(&response);
    for (unsigned i = 1; i <= PEERS; i++) {
        http_client_destroy(peers[i].client);
        node_fini(&peers[i].node);
    }
}

/* ---- nodes ----------------------------------------------------------------------------------- */

/* "URL,URL": the peer URLs of these nodes, ended by 0. */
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

static inline void spawn(unsigned i, const char *urls, bool join)
{
    const char *arguments[16] = {"--id", peers[i].id, "--cluster", urls};
    const struct node_launch launch = {.arguments = arguments};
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

/* Nodes 1, 2 and 3 found a cluster. */
static inline void start_three(void)
{
    for (unsigned i = 1; i <= 3; i++) {
        spawn(i, peer_urls(1, 2, 3, 0), false);
    }
    for (unsigned i = 1; i <= 3; i++) {
        node_wait_ready(&peers[i].node);
    }
}

static inline void pause_briefly(void)
{
    const struct timespec pause = {.tv_nsec = PAUSE_MS * 1000000L};

    (void)nanosleep(&pause, NULL);
}

/* Repeats a PUT until it works: there may be no leader for a moment. */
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

/* Repeats a read, linearizable or local, until it gives this value. */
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
                     "GET %s at node %u: %d %s%s", target, at, status, response.body, response.error);
        pause_briefly();
    }
}

static inline uint64_t status_number_at(unsigned at, const char *name)
{
    return admin_status_number(&peers[at].node, name);
}

/* Who leads, as a node sees it, once it is somebody. */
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

/* The same as start_three, with a value "v" at "/k". The leader's id. */
static inline unsigned start_three_with_data(void)
{
    start_three();
    put(1, "/k", "v");
    return leader_at(1);
}

/* Waits until a node applied all that another one has. */
static inline void wait_caught_up(unsigned at, unsigned with)
{
    struct ms_instant since = ms_clock_now();

    while (status_number_at(at, "applied") < status_number_at(with, "commit")) {
        cr_assert_lt(ms_clock_elapsed_ms(since, ms_clock_now()), WAIT_TIMEOUT_MS,
                     "node %u did not catch up", at);
        pause_briefly();
    }
}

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

/* metastorectl at a node with the words of one line. */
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
                     (wanted), response.body != NULL ? response.body : "", response.error);              \
    } while (0)

#define ASSERT_CTL(expression, wanted)                                                            \
    do {                                                                                          \
        int status_ = (expression);                                                               \
        cr_assert_eq(status_, (wanted), "%s: exit status %d: %s", #expression, status_, ctl_output); \
    } while (0)

/* The role that a node shows for a member, or "" if it shows none; free nothing. */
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

static inline void finish(unsigned first, ...)
{
    va_list arguments;

    va_start(arguments, first);
    for (unsigned i = first; i != 0; i = va_arg(arguments, unsigned)) {
        node_finish(&peers[i].node);
    }
    va_end(arguments);
    for (unsigned i = 1; i <= PEERS; i++) {
        peers[i].node.passed = true; /* those that were never started or have ended */
    }
}

static inline void wait_role(unsigned at, unsigned id, const char *role)
{
    struct ms_instant since = ms_clock_now();

    while (strcmp(role_at(at, id), role) != 0) {
        cr_assert_lt(ms_clock_elapsed_ms(since, ms_clock_now()), WAIT_TIMEOUT_MS,
                     "node %u did not become a %s", id, role);
        pause_briefly();
    }
}

/* Ends as a removed node does: by itself, as if it had been asked to. */
static inline void expect_exit(unsigned i, int status)
{
    cr_assert_eq(node_wait_exit(&peers[i].node, NODE_DEADLINE_MS), status);
}

#endif
