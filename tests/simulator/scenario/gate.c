#include "tests/simulator/scenario/gate.h"

#include <sys/param.h>

#include "tests/simulator/scenario/rest.h"
#include "tests/simulator/scenario/rpc.h"
#include "tests/simulator/scenario/task.h"

#define ALL_KEYS_JSON "\"key\":\"Lw==\",\"range_end\":\"MA==\""

enum {
    PAUSE_MIN_MS = 4,
    PAUSE_MAX_MS = 5000
};

/* A thread that keeps making one kind of attempt on one host. */
struct prober {
    void (*attempt)(struct prober *prober);
    int host;
    unsigned attempts;
    uint64_t start_revision; /* Committed before the node started. 0 once a watch has passed it. */
};

static unsigned denials[HOSTS];
static bool is_stopping;

static void watch(struct prober *prober)
{
    if (prober->start_revision != 0) {
        const int64_t revision = rest_begin_watch(prober->host, false);

        if (revision >= 0) {
            check_that((uint64_t)revision >= prober->start_revision,
                       "a new watch replays the past: host %d: revision %" PRId64 " after %" PRIu64,
                       prober->host, revision, prober->start_revision);
            task_note("count: 1 watches after a start");
            prober->start_revision = 0;
        }
    }
}

static bool call(struct prober *prober, enum v3_call_id method, const void *request)
{
    struct client client;
    struct ms_err err;
    int rc;

    rpc_init(&client, HOST_BIT(prober->host), ++prober->attempts % 3 == 0 ? "guest" : NULL);
    client.sends_password = client.options.user != NULL;
    rc = client_invoke(&client, CLIENT_LOCAL, method, request, &err);
    client_fini(&client);
    denials[prober->host] += rc == MS_EPERM;
    return rc == MS_OK;
}

static void forbid(const struct prober *prober, bool is_served, const char *what)
{
    check_that(!is_served, "a client without permission was served: a %s on host %d", what,
               prober->host);
}

static void read_without_permission(struct prober *prober)
{
    const struct v3_range_request range = {
        .key = v3_text("/"), .range_end = v3_text("0"), .serializable = true};

    /* The gRPC client first asks for the status, which could hide an unprotected read. */
    forbid(prober,
           rest_post_anonymously(prober->host, "/v3/kv/range",
                                 "{" ALL_KEYS_JSON ",\"serializable\":true}", " 200 ") ||
               call(prober, V3_CALL_RANGE, &range),
           "read");
}

static void write_without_permission(struct prober *prober)
{
    forbid(prober, call(prober, V3_CALL_PUT, &(struct v3_put_request){.key = v3_text("/intruder")}),
           "write");
}

static void watch_without_permission(struct prober *prober)
{
    forbid(prober,
           rest_post_anonymously(prober->host, "/v3/watch",
                                 "{\"create_request\":{" ALL_KEYS_JSON "}}", "\"events\"") ||
               rest_begin_watch(prober->host, true) >= 0,
           "watch");
}

static void *probe(void *ctx)
{
    struct prober *prober = ctx;
    const struct machine *machine = &machines[prober->host];
    unsigned starts = machine->starts;

    for (uint64_t pause_ms = PAUSE_MAX_MS; !is_stopping;
         pause_ms = MIN(4 * pause_ms, PAUSE_MAX_MS)) {
        machine_await_start(prober->host, starts, pause_ms);
        if (machine->starts != starts) {
            starts = machine->starts;
            /* The previous release does not wait until it has caught up. */
            prober->start_revision = machine->is_old ? 0 : machine->start_revision;
            pause_ms = PAUSE_MIN_MS;
        } else if (machine->pid != 0) {
            prober->attempt(prober);
        }
    }
    free(prober);
    return NULL;
}

static void start_prober(int host, void (*attempt)(struct prober *prober))
{
    struct prober *prober = malloc(sizeof(*prober));

    check_that(prober != NULL, "no memory for a client");
    *prober = (struct prober){.attempt = attempt, .host = host};
    (void)task_start(probe, prober);
}

void gate_start(void)
{
    /* Each kind of request has its own thread, because a node that starts makes some of them wait.
     */
    FOR_EACH_HOST(host, RPC_ANY_MEMBER | HOST_BIT(HOST_CLONE)) {
        start_prober(host, watch);
        if (config.has_auth) {
            start_prober(host, read_without_permission);
            start_prober(host, write_without_permission);
            start_prober(host, watch_without_permission);
        }
    }
}

void gate_stop(void)
{
    FOR_EACH_HOST(host, config.has_auth ? machine_hosts(ROLE_VOTER) : 0) {
        check_that(denials[host] > 0, "no request was denied: host %d", host);
        task_note("count: %u denied requests", denials[host]);
    }
    is_stopping = true;
}
