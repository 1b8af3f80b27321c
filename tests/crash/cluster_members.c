/*
 * Sends the POST and DELETE requests that add and remove members.
 */
#include "tests/crash/cluster_members.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#include "common/base/clock.h"
#include "tests/crash/connection.h"
#include "tests/support/check.h"

enum {
    TIMEOUT_MS = 30000,
    /*
     * Pause between retries. A request can be rejected while another membership change is still in
     * progress.
     */
    PAUSE_NS = 100 * 1000 * 1000
};

/* Sends one request to node `at` and returns the HTTP status. */
static int send_request(const struct cluster_clients *clients, size_t at, const char *method,
                        const char *path, const char *body, char *text, size_t text_bytes)
{
    struct connection connection;
    struct reply reply;

    connection_init_at(&connection, &clients->cluster->nodes[at].api, CLUSTER_CLIENT_DEADLINE_MS);
    connection.credentials = connection_credentials(true);
    connection_send(&connection, method, path, "", body, &reply);
    (void)snprintf(text, text_bytes, "%.200s", reply.body != NULL ? reply.body : "no response");
    connection_fini(&connection);
    return reply.status;
}

/*
 * Sends the membership change to each serving node in turn until the change is made. An earlier
 * attempt might have succeeded even though its response was lost. The retry is then rejected with
 * rejection_status and rejection_text, and that rejection counts as success.
 */
static void change(const struct cluster_clients *clients, size_t position, const char *method,
                   const char *body, int rejection_status, const char *rejection_text)
{
    const struct cluster *cluster = clients->cluster;
    const struct ms_instant end = ms_clock_add_ms(ms_clock_now(), TIMEOUT_MS);
    char path[32];
    char text[256] = "no node was available";
    int status = 0;

    (void)snprintf(path, sizeof(path), "/%" PRIu64, cluster->nodes[position].id);
    while (ms_clock_now().ns < end.ns) {
        const struct timespec pause = {.tv_nsec = PAUSE_NS};

        cluster_drain_notifications(cluster);
        for (size_t at = 0; at < cluster->node_count; at++) {
            if (at == position || !atomic_load(&clients->is_serving[at])) {
                continue;
            }
            status = send_request(clients, at, method, path, body, text, sizeof(text));
            if (status == 204 ||
                (status == rejection_status && strstr(text, rejection_text) != NULL)) {
                return;
            }
        }
        (void)nanosleep(&pause, NULL);
    }
    check_fail("%s %s: status %d: %s", method, path, status, text);
}

bool cluster_members_try(const struct cluster_clients *clients, size_t at, size_t position,
                         bool add)
{
    const struct cluster_node *node = &clients->cluster->nodes[position];
    char path[32];
    char text[256];

    (void)snprintf(path, sizeof(path), "/%" PRIu64, node->id);
    return send_request(clients, at, add ? "POST" : "DELETE", path, add ? node->peer_url : "", text,
                        sizeof(text)) == 204;
}

void cluster_members_begin(const struct cluster_clients *clients, size_t at, size_t position,
                           bool add, struct connection *connection)
{
    const struct cluster_node *node = &clients->cluster->nodes[position];
    char path[32];

    (void)snprintf(path, sizeof(path), "/%" PRIu64, node->id);
    connection_init_at(connection, &clients->cluster->nodes[at].api, CLUSTER_CLIENT_DEADLINE_MS);
    connection->credentials = connection_credentials(true);
    /* This fails if the node is not listening yet, which is one of the possible outcomes. */
    (void)connection_begin(connection, add ? "POST" : "DELETE", path, "",
                           add ? node->peer_url : "");
}

void cluster_members_add(const struct cluster_clients *clients, size_t position)
{
    change(clients, position, "POST", clients->cluster->nodes[position].peer_url, 409,
           "already exists");
}

void cluster_members_remove(const struct cluster_clients *clients, size_t position)
{
    change(clients, position, "DELETE", "", 404, "there is no member");
}
