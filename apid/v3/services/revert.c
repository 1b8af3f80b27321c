/*
 * The calls DecideRevert and Describe, which let the console use two pure functions of
 * metastorectl. They read nothing from the store.
 */
#include "apid/v3/services/services.h"
#include "common/kv/kubernetes.h"
#include "common/kv/revert_rule.h"

/* The most keys or values in one request. */
#define ITEMS_MAX 1000

static bool has_few_items(struct rpc *rpc, size_t count)
{
    if (count > ITEMS_MAX) {
        rpc_end(rpc, V3_INVALID_ARGUMENT, "the request has more than 1000 items");
    }
    return count <= ITEMS_MAX;
}

void v3_admin_decide_revert(struct rpc *rpc)
{
    const struct v3_decide_revert_request *request = rpc->request;
    int32_t decisions[ITEMS_MAX];

    if (!has_few_items(rpc, request->keys.count)) {
        return;
    }
    for (size_t i = 0; i < request->keys.count; i++) {
        decisions[i] = ms_revert_decide(&request->keys.items[i]);
    }
    rpc_respond(rpc,
                &(struct v3_decide_revert_response){.header = rpc_header(rpc, 0),
                                                    .decisions = {decisions, request->keys.count}});
}

void v3_admin_describe(struct rpc *rpc)
{
    const struct v3_describe_request *request = rpc->request;
    struct ms_bytes texts[ITEMS_MAX];
    size_t capacity_bytes = 1;
    char *next;

    if (!has_few_items(rpc, request->values.count)) {
        return;
    }
    for (size_t i = 0; i < request->values.count; i++) {
        capacity_bytes += MS_KUBERNETES_TEXT_BYTES(request->values.items[i].len_bytes);
    }
    next = rpc_alloc_state(rpc, capacity_bytes);
    if (next == NULL) {
        return;
    }
    for (size_t i = 0; i < request->values.count; i++) {
        const struct ms_bytes value = request->values.items[i];

        texts[i] = ms_bytes_of(
            next, ms_kubernetes_describe(value, next, MS_KUBERNETES_TEXT_BYTES(value.len_bytes)));
        next += texts[i].len_bytes;
    }
    rpc_respond(rpc, &(struct v3_describe_response){.header = rpc_header(rpc, 0),
                                                    .texts = {texts, request->values.count}});
}
