/*
 * The calls of metastore's own Admin service that identify a member, show the cluster's status and
 * change its members.
 */
#include <string.h>

#include "apid/v3/rpc/access.h"
#include "apid/v3/services/services.h"
#include "common/auth/ensured.h"
#include "common/auth/proof.h"
#include "common/base/ascii.h"
#include "common/base/clock.h"
#include "common/config/options.h"
#include "common/status/cluster_status.h"

static_assert((int)V3_OPERATION_ADD_VOTER == (int)MS_MEMBER_ADD_VOTER &&
                  (int)V3_OPERATION_REPLACE_IF_NEEDED == (int)MS_MEMBER_REPLACE_IF_NEEDED,
              "the operations must have the same numbers");

void v3_admin_identify(struct rpc *rpc)
{
    const struct ms_bytes challenge = ((const struct v3_identify_request *)rpc->request)->challenge;
    const struct ms_auth *auth = store_auth(rpc->v3->store);
    struct v3_member_tag members[MS_STATUS_MEMBERS_MAX];
    struct v3_identify_response response = {
        .header = rpc_header(rpc, 0),
        .members.items = members,
        .source_cluster_id = ms_status_get(&rpc->v3->status_page->storaged.copied_cluster_id)};
    struct ms_raft_status raft;
    struct ms_proof proof;

    if (ms_status_page_read(rpc->v3->status_page, true, &raft) != MS_OK) {
        rpc_reject(rpc, V3_ERROR_BUSY);
        return;
    }
    for (uint32_t i = 0; i < raft.member_count; i++) {
        members[response.members.count++] =
            (struct v3_member_tag){.id = raft.members[i].id, .tag = raft.members[i].tag};
    }
    if (auth != NULL && challenge.len_bytes == MS_PROOF_CHALLENGE_BYTES &&
        ms_proof_sign(auth, response.header->member_id, challenge.data, &proof)) {
        response.key = ms_bytes_of(proof.key, sizeof(proof.key));
        response.signature = ms_bytes_of(proof.signature, sizeof(proof.signature));
    }
    rpc_respond(rpc, &response);
}

/* Lists for root the options that clients depend on. Returns false if out of memory. */
static bool add_options(struct rpc *rpc, struct v3_cluster_status_response *response)
{
    const struct ms_config *config = rpc->v3->config;
    size_t count = 0;

    if (config == NULL || !access_is_root(rpc)) {
        return true;
    }
    while (ms_option_at(count) != NULL) {
        count++;
    }
    response->options.items = v3_arena_alloc(&rpc->arena, count * sizeof(struct v3_option));
    for (size_t i = 0; i < count; i++) {
        const struct ms_option *option = ms_option_at(i);

        if (ms_option_affects_clients(option->name)) {
            const size_t value_bytes = (size_t)ms_option_format(config, option, NULL, 0) + 1;
            char *value = v3_arena_alloc(&rpc->arena, value_bytes);

            if (value == NULL || response->options.items == NULL) {
                return false;
            }
            (void)ms_option_format(config, option, value, value_bytes);
            response->options.items[response->options.count++] = (struct v3_option){
                .name = ms_bytes_of_text(option->name), .value = ms_bytes_of_text(value)};
        }
    }
    return true;
}

/* Empties a prefix unless the user may read all of its keys. */
static void hide_prefix(const struct rpc *rpc, bool is_behind,
                        char prefix[static MS_SLOW_NAME_BYTES])
{
    uint8_t end[MS_SLOW_NAME_BYTES];
    struct ms_key_range range = {.key = (const uint8_t *)prefix,
                                 .key_bytes = strnlen(prefix, MS_SLOW_NAME_BYTES),
                                 .end = end};
    struct store_result denial;

    range.end_bytes = ms_key_prefix_end(range.key, range.key_bytes, end);
    if (range.key_bytes > 0 &&
        (is_behind || !store_authorize_range(rpc->v3->store, rpc->user, &range, &denial))) {
        prefix[0] = '\0';
    }
}

/*
 * As in Top, only root sees clients. A prefix needs the permission to read all of its keys. A
 * member that is behind shows neither, because the others' reports can be newer than its
 * permissions.
 */
static void hide_sources(const struct rpc *rpc, struct ms_node_status *node)
{
    const bool is_behind = node->outage != MS_OUTAGE_NONE;
    const struct ms_tenant *own = store_tenant(rpc->v3->store, rpc->user);
    struct ms_raft_status *raft = &node->raft;

    if (!is_behind && access_is_root(rpc)) {
        return;
    }
    for (uint32_t i = 0; i < raft->member_count; i++) {
        struct ms_slow_source *source = &raft->members[i].health.report.slow.source;

        source->client[0] = '\0';
        hide_prefix(rpc, is_behind, source->prefix);
    }
    hide_prefix(rpc, is_behind, node->early_compaction_prefix);
    if (is_behind || own == NULL || !ms_bytes_equal_text(own->name, node->delayed_tenant)) {
        node->delayed_tenant[0] = '\0';
    }
}

void v3_admin_cluster_status(struct rpc *rpc)
{
    struct ms_node_status *node = rpc_alloc_state(rpc, sizeof(*node));
    const struct ms_auth *auth = store_auth(rpc->v3->store);
    struct v3_cluster_status_response response;
    char key[MS_ENSURED_KEY_BYTES];

    if (node == NULL) {
        return;
    }
    store_get_node_status(rpc->v3->store, ms_clock_now(), node);
    hide_sources(rpc, node);
    if (ms_cluster_status_build(node, &rpc->arena, &response) != MS_OK ||
        !add_options(rpc, &response)) {
        rpc_reject(rpc, V3_ERROR_BUSY);
        return;
    }
    /* The digest would let a client guess the password offline. */
    if (auth != NULL && auth->is_enabled && access_is_root(rpc) &&
        ms_ensured_find(auth).cluster_id != 0) {
        response.ensured_key = ms_ensured_key(ms_ensured_find(auth), key);
    }
    response.header = rpc_header(rpc, node->revision);
    rpc_respond(rpc, &response);
}

/*
 * Returns the gRPC status code for an enum ms_member_code value. V3_UNAVAILABLE means that the
 * outcome of the change is unknown. Every other code is a definite outcome.
 */
static enum v3_code code_of(uint32_t code)
{
    switch ((enum ms_member_code)code) {
    case MS_MEMBER_OK:
        return V3_OK;
    case MS_MEMBER_INVALID:
        return V3_INVALID_ARGUMENT;
    case MS_MEMBER_NOT_FOUND:
        return V3_NOT_FOUND;
    case MS_MEMBER_CONFLICT:
    case MS_MEMBER_NOT_READY:
    case MS_MEMBER_BUSY:
    case MS_MEMBER_NO_LEADER:
        return V3_FAILED_PRECONDITION;
    case MS_MEMBER_UNKNOWN:
        break;
    }
    return V3_UNAVAILABLE;
}

static void on_changed(struct rpc *rpc, const struct store_result *result)
{
    char text[MS_MEMBER_TEXT_BYTES];

    (void)ms_ascii_copy(text, sizeof(text), ms_bytes_of(result->body, result->body_bytes), '?');
    if (result->code == MS_MEMBER_OK) {
        const struct v3_change_member_response response = {
            .header = rpc_header(rpc, 0), .message = ms_bytes_of_text(text), .id = rpc->change.id};

        rpc_respond(rpc, &response);
    } else if (result->code == MS_MEMBER_NO_LEADER) {
        /* Clients know that this error allows them to try another member. */
        rpc_reject(rpc, V3_ERROR_NO_LEADER);
    } else if (result->code == MS_MEMBER_UNKNOWN || text[0] == '\0') {
        rpc_reject(rpc, V3_ERROR_TIMED_OUT);
    } else {
        rpc_end(rpc, code_of(result->code), text);
    }
}

void v3_admin_change_member(struct rpc *rpc)
{
    const struct v3_change_member_request *request = rpc->request;

    if (request->operation < V3_OPERATION_ADD_VOTER ||
        request->operation > V3_OPERATION_REPLACE_IF_NEEDED) {
        rpc_end(rpc, V3_INVALID_ARGUMENT, "the operation is missing or unknown");
    } else if (request->peer_url.len_bytes >= MS_PEER_URL_BYTES) {
        rpc_reject(rpc, V3_ERROR_BAD_MEMBER_URLS);
    } else {
        rpc_change_member(rpc, (enum ms_member_operation)request->operation, request->id,
                          request->peer_url, on_changed);
    }
}
