#include "tests/simulator/scenario/gate.h"

#include <sys/param.h>

#include "tests/simulator/scenario/monitor.h"
#include "tests/simulator/scenario/rest.h"
#include "tests/simulator/scenario/rpc.h"
#include "tests/simulator/scenario/task.h"

#define ALL_KEYS_JSON "\"key\":\"Lw==\",\"range_end\":\"MA==\""

enum {
    PAUSE_MIN_MS = 4,
    PAUSE_MAX_MS = 5000
};

static struct prober {
    int host;
    unsigned attempts;
    unsigned denials;
    uint64_t start_revision; /* Committed before the node started. 0 once a watch has passed it. */
} probers[HOSTS];

static void *watch(void *ctx)
{
    struct prober *prober = ctx;
    const uint64_t start_revision = prober->start_revision;
    const int64_t revision = rest_begin_watch(prober->host, false);

    if (revision >= 0) {
        check_that((uint64_t)revision >= start_revision,
                   "a new watch replays the past: host %d: revision %" PRId64 " after %" PRIu64,
                   prober->host, revision, start_revision);
        task_note("count: 1 watches after a start");
        prober->start_revision = 0;
    }
    return NULL;
}

static bool call(struct prober *prober, const char *user, enum v3_call_id method,
                 const void *request)
{
    struct client client;
    struct ms_err err;
    int rc;

    rpc_init(&client, HOST_BIT(prober->host), user);
    client.sends_password = client.options.user != NULL;
    rc = client_invoke(&client, CLIENT_LOCAL, method, request, &err);
    client_fini(&client);
    prober->denials += rc == MS_EPERM;
    return rc == MS_OK;
}

static void forbid(const struct prober *prober, bool is_served, const char *what)
{
    check_that(!is_served, "a client without permission was served: a %s on host %d", what,
               prober->host);
}

static void *read_anonymously(void *ctx)
{
    static const char body[] = "{" ALL_KEYS_JSON ",\"serializable\":true}";
    struct prober *prober = ctx;

    forbid(prober, rest_post_anonymously(prober->host, "/v3/kv/range", body, " 200 "), "read");
    return NULL;
}

static void *watch_anonymously(void *ctx)
{
    static const char body[] = "{\"create_request\":{" ALL_KEYS_JSON "}}";
    struct prober *prober = ctx;

    forbid(prober, rest_post_anonymously(prober->host, "/v3/watch", body, "\"events\""), "watch");
    return NULL;
}

static void *try_other_apis(void *ctx)
{
    static const char *const users[] = {NULL, "guest", "tester"};
    /* Both reach just beyond the range of "tester". */
    const struct v3_range_request range = {
        .key = ms_bytes_of_text("/"), .range_end = ms_bytes_of_text("~0"), .serializable = true};
    const struct v3_put_request put = {.key = ms_bytes_of_text("~")};
    struct prober *prober = ctx;
    const char *user = users[prober->attempts++ % COUNT_OF(users)];

    forbid(prober, call(prober, user, V3_CALL_RANGE, &range), "read");
    forbid(prober, call(prober, user, V3_CALL_PUT, &put), "write");
    forbid(prober, rest_begin_watch(prober->host, true) >= 0, "watch");
    return NULL;
}

/* As in etcd, a member without a leader is still healthy, or a probe would restart them all. */
static void *check_health(void *ctx)
{
    const struct prober *prober = ctx;
    const struct v3_health_check_response *response;
    struct client client;
    struct ms_err err;

    rpc_init(&client, HOST_BIT(prober->host), NULL);
    if (client_invoke(&client, CLIENT_LOCAL, V3_CALL_HEALTH_CHECK,
                      &(struct v3_health_check_request){0}, &err) == MS_OK) {
        response = client.response.fields;
        if (response->status != V3_HEALTH_SERVING &&
            !monitor_is_allowed(prober->host, SYMPTOM_CORRUPTION)) {
            monitor_report(prober->host, SYMPTOM_UNHEALTHY, "NOT_SERVING");
        }
    }
    client_fini(&client);
    return NULL;
}

/* Each request gets a thread, because one that the node delays must not keep others from trying. */
static void attempt(struct prober *prober)
{
    if (prober->start_revision != 0) {
        (void)pthread_detach(task_start(watch, prober));
    } else if (machines[prober->host].role == ROLE_VOTER) {
        (void)pthread_detach(task_start(check_health, prober));
    }
    if (config.has_auth) {
        (void)pthread_detach(task_start(read_anonymously, prober));
        (void)pthread_detach(task_start(watch_anonymously, prober));
        (void)pthread_detach(task_start(try_other_apis, prober));
    }
}

static void *probe(void *ctx)
{
    struct prober *prober = ctx;
    const struct machine *machine = &machines[prober->host];
    unsigned starts = machine->starts;

    for (uint64_t pause_ms = PAUSE_MAX_MS;
         !task_clients_stop || (config.has_auth && prober->denials == 0);
         pause_ms = MIN(4 * pause_ms, PAUSE_MAX_MS)) {
        machine_await_start(prober->host, starts, pause_ms);
        if (machine->starts != starts) {
            starts = machine->starts;
            prober->start_revision = machine->start_revision;
            pause_ms = PAUSE_MIN_MS;
        } else if (machine->pid != 0) {
            attempt(prober);
        }
    }
    return NULL;
}

void gate_start(void)
{
    FOR_EACH_HOST(host, RPC_ANY_MEMBER | HOST_BIT(HOST_CLONE)) {
        probers[host].host = host;
        (void)task_start(probe, &probers[host]);
    }
}

void gate_finish(void)
{
    FOR_EACH_HOST(host, config.has_auth ? machine_hosts(ROLE_VOTER) : 0) {
        TASK_AWAIT(probers[host].denials > 0, CONFIG_RECOVERY_MS, "no request was denied: host %d",
                   host);
        task_note("count: %u denied requests", probers[host].denials);
    }
}
