/*
 * Polls the admin sockets to find the leader, and polls the REST API to read keys. Polling is
 * necessary because neither interface sends notifications.
 */
#include "tests/support/cluster_state.h"

#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "common/base/clock.h"
#include "tests/support/admin.h"
#include "tests/support/check.h"
#include "tests/support/http.h"

enum {
    TIMEOUT_MS = 30000,
    PAGE_KEYS = 1000,
    PAGE_TIMEOUT_MS = 5000,
    KEY_BYTES_MAX = 128
};

#define PAUSE_NS (5 * 1000 * 1000)

static void pause_briefly(const struct cluster *cluster)
{
    const struct timespec pause = {.tv_nsec = PAUSE_NS};

    cluster_drain_notifications(cluster);
    (void)nanosleep(&pause, NULL);
}

static bool is_running(const struct cluster *cluster, size_t at)
{
    return cluster->nodes[at].node.pid != 0;
}

/* ---- leaders --------------------------------------------------------------------------------- */

size_t cluster_state_leader(const struct cluster *cluster, size_t at)
{
    const uint64_t id = admin_status_number(&cluster->nodes[at].node, "leader");

    for (size_t i = 0; i < cluster->node_count; i++) {
        if (cluster->nodes[i].id == id) {
            return i;
        }
    }
    return CLUSTER_NODES_MAX;
}

/*
 * Returns the leader's index in the array of nodes if all running nodes agree on a leader.
 * Otherwise returns CLUSTER_NODES_MAX.
 */
static size_t common_leader(const struct cluster *cluster)
{
    size_t leader = CLUSTER_NODES_MAX;

    for (size_t i = 0; i < cluster->node_count; i++) {
        size_t known;

        if (!is_running(cluster, i)) {
            continue;
        }
        known = cluster_state_leader(cluster, i);
        if (known == CLUSTER_NODES_MAX || (leader != CLUSTER_NODES_MAX && known != leader)) {
            return CLUSTER_NODES_MAX;
        }
        leader = known;
    }
    return leader;
}

size_t cluster_state_wait_leader(const struct cluster *cluster)
{
    const struct ms_instant since = ms_clock_now();
    size_t leader;

    while ((leader = common_leader(cluster)) == CLUSTER_NODES_MAX) {
        check_that(ms_clock_elapsed_ms(since, ms_clock_now()) < TIMEOUT_MS,
                   "timed out waiting for the nodes to agree on a leader");
        pause_briefly(cluster);
    }
    return leader;
}

void cluster_state_wait_follower(const struct cluster *cluster, size_t at, unsigned timeout_ms)
{
    const struct ms_instant since = ms_clock_now();

    while (cluster_state_leader(cluster, at) == at) {
        check_that(ms_clock_elapsed_ms(since, ms_clock_now()) < timeout_ms,
                   "node %zu is still the leader after %u ms", at + 1, timeout_ms);
        pause_briefly(cluster);
    }
}

size_t cluster_state_wait_other_leader(const struct cluster *cluster, size_t at, size_t old_leader,
                                       unsigned timeout_ms)
{
    const struct ms_instant since = ms_clock_now();

    for (;;) {
        const size_t leader = cluster_state_leader(cluster, at);

        if (leader != old_leader && leader != CLUSTER_NODES_MAX) {
            return leader;
        }
        check_that(ms_clock_elapsed_ms(since, ms_clock_now()) < timeout_ms,
                   "node %zu reported no leader other than node %zu within %u ms", at + 1,
                   old_leader + 1, timeout_ms);
        pause_briefly(cluster);
    }
}

/* ---- keys ------------------------------------------------------------------------------------ */

/*
 * Fetches the next page of the key listing, starting after the key `after`, and appends the page to
 * dst. Updates `after` to the page's last key. Returns false if the request fails.
 */
static bool add_page(struct http_client *client, const char *prefix, char after[KEY_BYTES_MAX],
                     FILE *dst, bool *more)
{
    struct http_response response = {0};
    char path[512];
    const struct http_request request = {.path = path, .timeout_ms = PAGE_TIMEOUT_MS};
    json_t *page = NULL;
    size_t rows;

    (void)snprintf(path, sizeof(path), "%s?prefix=true&consistency=serializable&limit=%d%s%s",
                   prefix, PAGE_KEYS, after[0] != '\0' ? "&after=" : "", after);
    if (http_send(client, &request, &response) == 200) {
        page = json_loads(response.body, 0, NULL);
    }
    rows = json_array_size(page);
    *more = rows > 0 && http_header(&response, "x-metastore-more") != NULL;
    if (rows > 0) {
        const json_t *last = json_object_get(json_array_get(page, rows - 1), "key");

        (void)snprintf(after, KEY_BYTES_MAX, "%s", json_string_value(last));
    }
    if (page != NULL) {
        (void)fputs(response.body, dst);
    }
    http_response_fini(&response);
    json_decref(page);
    return page != NULL;
}

char *cluster_state_read(const struct cluster *cluster, size_t at, const char *prefix)
{
    struct http_client *client = http_client_create(cluster->nodes[at].node.url);
    const struct ms_instant since = ms_clock_now();
    char after[KEY_BYTES_MAX] = "";
    char *state = NULL;
    size_t state_bytes = 0;
    FILE *stream = open_memstream(&state, &state_bytes);
    bool more = true;

    check_that(stream != NULL, "no memory for the keys of a node");
    while (more) {
        if (!add_page(client, prefix, after, stream, &more)) {
            check_that(ms_clock_elapsed_ms(since, ms_clock_now()) < TIMEOUT_MS,
                       "timed out listing the keys of node %zu", at + 1);
            pause_briefly(cluster);
            more = true;
        }
    }
    (void)fclose(stream);
    http_client_destroy(client);
    return state;
}

/*
 * Returns the listing of the keys under `prefix` if it is the same on all running nodes. Otherwise
 * returns NULL.
 */
static char *common_state(const struct cluster *cluster, const char *prefix)
{
    char *first = NULL;

    for (size_t i = 0; i < cluster->node_count; i++) {
        char *state;
        bool same;

        if (!is_running(cluster, i)) {
            continue;
        }
        state = cluster_state_read(cluster, i, prefix);
        same = first == NULL || strcmp(first, state) == 0;
        if (first == NULL) {
            first = state;
        } else {
            free(state);
        }
        if (!same) {
            free(first);
            return NULL;
        }
    }
    return first;
}

char *cluster_state_wait_equal(const struct cluster *cluster, const char *prefix)
{
    const struct ms_instant since = ms_clock_now();
    char *state;

    while ((state = common_state(cluster, prefix)) == NULL) {
        check_that(ms_clock_elapsed_ms(since, ms_clock_now()) < TIMEOUT_MS,
                   "timed out waiting for the nodes to have the same keys");
        pause_briefly(cluster);
    }
    return state;
}
