/*
 * Serves /health, /livez and /readyz. A member learns only after an election timeout that it has
 * lost the quorum, so a probe that would succeed first waits for a read barrier, as a linearizable
 * read does.
 *
 * Probes need no credentials. They therefore share one barrier at a time, and no number of them
 * takes more than one of the store's pending calls.
 */
#include "apid/rest/private.h"
#include "apid/rest/probe.h"

struct probe {
    struct call call;
    struct ms_queue_node node; /* In a queue of struct rest_probes. */
};

static void respond(const struct call *call, bool is_unconfirmed)
{
    const struct response response =
        status_endpoints_probe(call->rest, call->exchange, &call->request, is_unconfirmed);

    call_respond(call, &response);
}

static void confirm(struct rest *rest);

static void on_confirmed(void *ctx, const struct store_result *result)
{
    struct rest *rest = ctx;
    struct rest_probes *probes = &rest->probes;
    struct probe *probe;

    /* A success proves nothing to the probes that came later, but a failure has lasted until now.
     */
    if (result->status != STORE_OK) {
        ms_queue_append_all(&probes->covered, &probes->later);
    }
    while ((probe = MS_QUEUE_FIRST(&probes->covered, struct probe, node)) != NULL) {
        ms_queue_remove(&probe->node);
        respond(&probe->call, result->status != STORE_OK);
    }
    probes->is_confirming = false;
    confirm(rest);
}

/* Starts a barrier for the probes that wait for one, unless a barrier is running. */
static void confirm(struct rest *rest)
{
    struct rest_probes *probes = &rest->probes;

    if (probes->is_confirming || ms_queue_is_empty(&probes->later)) {
        return;
    }
    probes->is_confirming = true;
    ms_queue_append_all(&probes->covered, &probes->later);
    probes->barrier = (struct store_read_request){
        .call = {.done = on_confirmed,
                 .ctx = rest,
                 .deadline = ms_clock_add_ms(ms_clock_now(), rest->timeout_ms)}};
    store_read(rest->store, &probes->barrier);
}

/* Returns true if the probe asks about the quorum, and the member knows of no reason to fail it. */
static bool needs_confirmation(const struct call *call)
{
    struct api_request request = call->request;

    request.checks &= PROBE_BIT(PROBE_LINEARIZABLE_READ);
    return (request.kind == API_HEALTH ? !request.serializable : request.checks != 0) &&
           status_endpoints_probe(call->rest, call->exchange, &request, false).status == 200;
}

static void on_client_gone(void *memory)
{
    ms_queue_remove(&((struct probe *)memory)->node);
}

void probes_start(const struct call *call)
{
    struct probe *probe;

    if (!needs_confirmation(call)) {
        /* The state can improve between the two evaluations, which must not pass for a proof. */
        respond(call, true);
        return;
    }
    probe = call_attach(call, sizeof(*probe), on_client_gone);
    ms_queue_append(&call->rest->probes.later, &probe->node);
    confirm(call->rest);
}
