/*
 * Keeps requests that apid's copy of the auth state denies away from the Raft log and from
 * storaged. That copy can lag behind the cluster, so the call waits for a read barrier and is then
 * checked again. storaged still authorizes every command when it is applied.
 */
#include <stdlib.h>

#include "apid/store/private.h"

struct recheck {
    struct store_read_request barrier;
    struct store_call *call;
    const struct recheck_kind *kind;
};

static void on_barrier(void *ctx, const struct store_result *result)
{
    struct recheck *recheck = ctx;
    const struct recheck_kind *kind = recheck->kind;
    struct store_call *call = recheck->call;
    struct store *store = call->store;
    struct store_result outcome = {.status = result->status};

    call->store = NULL;
    call->recheck = NULL;
    if (outcome.status == STORE_OK && kind->is_permitted(store, call, &outcome)) {
        kind->start(store, call);
    } else {
        if (call->origin != NULL) {
            kind->audit(call, &outcome);
        }
        call->done(call->ctx, &outcome);
    }
    free(recheck);
}

void recheck_begin(struct store *store, struct store_call *call, const struct recheck_kind *kind,
                   bool serializable)
{
    struct recheck *recheck = malloc(sizeof(*recheck));

    if (recheck == NULL) {
        call->done(call->ctx, &(struct store_result){.status = STORE_BUSY});
        return;
    }
    *recheck = (struct recheck){.barrier = {.call = {.done = on_barrier,
                                                     .ctx = recheck,
                                                     .deadline = call->deadline,
                                                     .waits_for_leader = call->waits_for_leader},
                                            .serializable = serializable},
                                .call = call,
                                .kind = kind};
    call->store = store;
    call->recheck = recheck;
    store_read(store, &recheck->barrier);
}

void recheck_cancel(struct store_call *call)
{
    store_cancel(&call->recheck->barrier.call);
    free(call->recheck);
    call->store = NULL;
    call->recheck = NULL;
}
