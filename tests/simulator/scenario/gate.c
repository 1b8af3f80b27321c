#include "tests/simulator/scenario/gate.h"

#include <sys/param.h>

#include "tests/simulator/scenario/rest.h"
#include "tests/simulator/scenario/rpc.h"
#include "tests/simulator/scenario/task.h"

enum {
    PAUSE_MIN_MS = 4,
    PAUSE_MAX_MS = 2000
};

/* A thread that keeps making one kind of attempt on one host. */
struct prober {
    void (*attempt)(struct prober *prober);
    int host;
    unsigned attempts;
    unsigned denials;
    uint64_t start_revision; /* Committed before the node started. 0 once a watch has passed it. */
};

static struct prober intruders[HOST_CLONE + 1];
static struct prober watchers[HOST_CLONE + 1];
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

    rpc_init(&client, HOST_BIT(prober->host), prober->attempts % 3 == 0 ? "guest" : NULL);
    client.sends_password = client.options.user != NULL;
    rc = client_invoke(&client, CLIENT_LOCAL, method, request, &err);
    client_fini(&client);
    prober->denials += rc == MS_EPERM;
    return rc == MS_OK;
}

static void intrude(struct prober *prober)
{
    const struct v3_range_request range = {
        .key = v3_text("/"), .range_end = v3_text("0"), .serializable = true};
    const struct v3_put_request put = {.key = v3_text("/intruder")};
    const unsigned turn = prober->attempts++ % 4;
    const bool is_served = turn == 0   ? call(prober, V3_CALL_PUT, &put)
                           : turn == 2 ? rest_begin_watch(prober->host, true) >= 0
                                       : call(prober, V3_CALL_RANGE, &range);

    check_that(!is_served, "a client without permission was served: a %s on host %d",
               turn == 0   ? "write"
               : turn == 2 ? "watch"
                           : "read",
               prober->host);
}

static void *probe(void *ctx)
{
    struct prober *prober = ctx;
    const struct machine *machine = &machines[prober->host];
    unsigned starts = machine->starts;

    for (uint64_t pause_ms = PAUSE_MAX_MS; !is_stopping;
         pause_ms = MIN(2 * pause_ms, PAUSE_MAX_MS)) {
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
    return NULL;
}

void gate_start(void)
{
    FOR_EACH_HOST(host, RPC_ANY_MEMBER | HOST_BIT(HOST_CLONE)) {
        watchers[host] = (struct prober){.attempt = watch, .host = host};
        intruders[host] = (struct prober){.attempt = intrude, .host = host};
        (void)task_start(probe, &watchers[host]);
        if (config.has_auth) {
            (void)task_start(probe, &intruders[host]);
        }
    }
}

void gate_stop(void)
{
    FOR_EACH_HOST(host, config.has_auth ? machine_hosts(ROLE_VOTER) : 0) {
        check_that(intruders[host].denials > 0, "no request was denied: host %d", host);
        task_note("count: %u denied requests", intruders[host].denials);
    }
    is_stopping = true;
}
