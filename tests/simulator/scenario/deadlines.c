#include "tests/simulator/scenario/deadlines.h"

#include <string.h>

#include "tests/crash/connection.h"
#include "tests/simulator/scenario/machine.h"
#include "tests/simulator/scenario/monitor.h"
#include "tests/simulator/scenario/rest.h"
#include "tests/simulator/scenario/task.h"
#include "tests/support/files.h"

#define KEY_PREFIX_BASE64 "L29uY2Uv" /* /once/ */
#define DEADLINE_HEADER   "Grpc-Timeout: 500m\r\n"
#define ID_FIELD          "\"ID\":\""

enum {
    DEADLINE_MS = 500,
    RENEWAL_INTERVAL_MS = 600,
    BODY_BYTES = 128
};

static struct caller {
    pthread_t thread;
    uint64_t random;
    int host;
    struct connection connection;
    struct reply reply;
} writer, holder;

static bool must_move(const struct caller *caller)
{
    return caller->reply.status == 0 || machines[caller->host].role != ROLE_VOTER;
}

/* Stays with one voter until the connection breaks. Returns true if the call succeeds. */
static bool call(struct caller *caller, const char *path, const char *body)
{
    if (must_move(caller)) {
        const int host = machine_any(machine_hosts(ROLE_VOTER), &caller->random);
        const struct sockaddr_in address = rest_address(host);

        if (caller->host != 0) {
            connection_fini(&caller->connection);
        }
        caller->host = host;
        connection_init_at(&caller->connection, &address, RENEWAL_INTERVAL_MS);
    }
    connection_send(&caller->connection, "POST", path, DEADLINE_HEADER, body, &caller->reply);
    return caller->reply.status == 200;
}

static const char *find(const struct caller *caller, const char *text)
{
    return caller->reply.status != 0 ? strstr(caller->reply.body, text) : NULL;
}

static void *write_once(void *ctx)
{
    for (unsigned number = 0; !task_clients_stop; number++) {
        char body[BODY_BYTES];

        /* In base64, "MDA" and a digit give three printable characters. */
        files_path(body, sizeof(body),
                   "{\"key\":\"" KEY_PREFIX_BASE64 "MDA%uMDA%uMDA%uMDA%u\",\"prev_kv\":true}",
                   number / 1000 % 10, number / 100 % 10, number / 10 % 10, number % 10);
        /* The codes are CANCELLED and DEADLINE_EXCEEDED. */
        while (!call(&writer, "/v3/kv/put", body) &&
               (find(&writer, "\"code\":1}") != NULL || find(&writer, "\"code\":4}") != NULL)) {
            task_note("count: 1 resent writes");
        }
        check_that(find(&writer, "prev_kv") == NULL, "a write was applied twice: %s", body);
        task_sleep_ms(test_random_below(&writer.random, config.pause_max_ms));
    }
    return ctx;
}

static void *hold_lease(void *ctx)
{
    char lease[BODY_BYTES] = "";

    while (!task_clients_stop) {
        const uint64_t began_ms = task_now_ms();

        /* Renewals have gone to a member that is down, so another one may find the lease expired.
         */
        if (must_move(&holder) && monitor_is_allowed(holder.host, SYMPTOM_LOST_LEASE)) {
            lease[0] = '\0';
        }
        if (lease[0] == '\0') {
            if (call(&holder, "/v3/lease/grant", "{\"TTL\":2}")) {
                files_path(lease, sizeof(lease), "{" ID_FIELD "%lld\"}",
                           strtoll(find(&holder, ID_FIELD) + strlen(ID_FIELD), NULL, 10));
            }
        } else if (call(&holder, "/v3/lease/keepalive", lease) && find(&holder, ID_FIELD) != NULL &&
                   find(&holder, "\"TTL\"") == NULL) {
            monitor_report(holder.host, SYMPTOM_LOST_LEASE, lease);
            lease[0] = '\0';
        }
        task_sleep_ms(task_now_ms() - began_ms < DEADLINE_MS / 2
                          ? RENEWAL_INTERVAL_MS
                          : RENEWAL_INTERVAL_MS - DEADLINE_MS);
    }
    return ctx;
}

void deadlines_start(uint64_t random)
{
    writer.random = test_random(&random);
    holder.random = test_random(&random);
    writer.thread = task_start(write_once, NULL);
    holder.thread = task_start(hold_lease, NULL);
}

void deadlines_finish(void)
{
    (void)pthread_join(writer.thread, NULL);
    (void)pthread_join(holder.thread, NULL);
}
