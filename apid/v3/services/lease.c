/*
 * The Lease service, except keep-alive. Grants and revocations go through the Raft log. The
 * remaining TTL comes from the leader, so every member reports the same value.
 */
#include <stdlib.h>
#include <string.h>

#include <sys/param.h>

#include "apid/v3/services/services.h"
#include "common/ipc/lease_info.h"
#include "common/kv/result_code.h"

/* With the limit on costly requests (access.h), this bounds the leases of users without a role. */
#define TTL_WITHOUT_ROLE_MAX_S 60

/* ---- grant and revoke -------------------------------------------------------------------- */

static void on_granted(struct rpc *rpc, const struct store_result *result)
{
    struct ms_lease_result lease;
    struct v3_lease_grant_response response;

    if (ms_lease_result_decode(result->body, result->body_bytes, &lease) != MS_OK) {
        rpc_reject(rpc, V3_ERROR_FAILED);
        return;
    }
    response = (struct v3_lease_grant_response){.header = rpc_header(rpc, result->revision),
                                                .id = (int64_t)lease.lease,
                                                .ttl = (int64_t)lease.ttl_s};
    rpc_respond(rpc, &response);
}

void v3_lease_grant(struct rpc *rpc)
{
    const struct v3_lease_grant_request *request = rpc->request;
    const uint64_t max_s =
        store_lacks_role(rpc->v3->store, rpc->user) ? TTL_WITHOUT_ROLE_MAX_S : UINT64_MAX;
    const uint64_t wanted_s = request->ttl > 0 ? MIN((uint64_t)request->ttl, max_s) : 0;
    const struct ms_command command = {
        .kind = MS_COMMAND_LEASE_GRANT,
        .lease = {.lease = (uint64_t)request->id,
                  .ttl_s = ms_lease_ttl(wanted_s, rpc->v3->election_timeout_ms)},
    };

    rpc_propose(rpc, &command, on_granted);
}

static void on_revoked(struct rpc *rpc, const struct store_result *result)
{
    const struct v3_lease_revoke_response response = {.header = rpc_header(rpc, result->revision)};

    rpc_respond(rpc, &response);
}

void v3_lease_revoke(struct rpc *rpc)
{
    const struct v3_lease_revoke_request *request = rpc->request;
    const struct ms_command command = {.kind = MS_COMMAND_LEASE_REVOKE,
                                       .lease = {.lease = (uint64_t)request->id}};

    rpc_propose(rpc, &command, on_revoked);
}

/* ---- TimeToLive and Leases ---- */

/* Appends copies of the keys in one store result to `keys`. Returns false if the arena is full. */
static bool collect_keys(struct rpc *rpc, const struct store_result *result, struct v3_list *keys)
{
    uint8_t *copy = v3_arena_alloc(&rpc->arena, result->body_bytes);
    struct ms_lease_payload payload = {.at = copy, .left_bytes = result->body_bytes};
    struct ms_bytes key;

    if (copy == NULL) {
        return false;
    }
    memcpy(copy, result->body, result->body_bytes);
    while (ms_lease_payload_next_key(&payload, &key.data, &key.len_bytes)) {
        struct ms_bytes *saved = v3_list_add(&rpc->arena, keys, sizeof(*saved));

        if (saved == NULL) {
            return false;
        }
        *saved = key;
    }
    return true;
}

/* State of a TimeToLive call. */
struct time_to_live {
    struct v3_list keys;
    struct ms_lease_info info; /* The last result of the lease query. */
};

static void respond_with_time(struct rpc *rpc, uint64_t remaining_ms)
{
    const struct v3_lease_time_to_live_request *request = rpc->request;
    const struct time_to_live *state = rpc->state;
    struct v3_lease_time_to_live_response response = {
        .header = rpc_header(rpc, state->info.revision), .id = request->id, .ttl = -1};

    /*
     * Report the lease as existing even if its time has run out. It can still be renewed until it
     * is revoked.
     */
    if (state->info.status == MS_OK) {
        response.ttl = (int64_t)(remaining_ms / 1000);
        response.granted_ttl = (int64_t)state->info.ttl_s;
        response.tenant =
            store_tenant_id(rpc->v3->store, rpc->user) == 0 ? (uint32_t)state->info.owner : 0;
        response.keys.items = state->keys.items;
        response.keys.count = state->keys.count;
    }
    rpc_respond(rpc, &response);
}

static void on_leader_time(struct rpc *rpc, const struct store_result *result)
{
    respond_with_time(rpc, result->remaining_ms);
}

static void on_time_to_live(struct rpc *rpc, const struct store_result *result)
{
    const struct ms_lease_info *info = result->leases;
    struct time_to_live *state = rpc->state;

    state->info = *info;
    if (!collect_keys(rpc, result, &state->keys)) {
        rpc_reject(rpc, V3_ERROR_RESPONSE_TOO_LARGE);
    } else if (info->more != 0) {
        rpc->lease_read.from_revision = info->next_revision;
        rpc->lease_read.from_sub = info->next_sub;
        rpc_read_leases(rpc, on_time_to_live);
    } else if (info->status == MS_OK && info->is_leader == 0) {
        rpc_read_lease_time(rpc, info, on_leader_time);
    } else {
        respond_with_time(rpc, info->remaining_ms);
    }
}

void v3_lease_time_to_live(struct rpc *rpc)
{
    const struct v3_lease_time_to_live_request *request = rpc->request;

    if (rpc_alloc_state(rpc, sizeof(struct time_to_live)) == NULL) {
        return;
    }
    rpc->lease_read =
        (struct ms_lease_read){.lease = (uint64_t)request->id,
                               .kind = request->keys ? MS_LEASE_READ_KEYS : MS_LEASE_READ_TIME};
    rpc->tolerated_code = MS_RESULT_LEASE_NOT_FOUND;
    rpc_read_leases(rpc, on_time_to_live);
}

static int by_deadline(const void *left, const void *right)
{
    const uint64_t left_ns = ((const struct ms_lease_list_entry *)left)->deadline_ns;
    const uint64_t right_ns = ((const struct ms_lease_list_entry *)right)->deadline_ns;

    return (left_ns > right_ns) - (left_ns < right_ns);
}

/*
 * Responds with the leases sorted by expiration time, earliest first, as etcd does. A follower's
 * times lack the renewals in the leader's memory.
 */
static void respond_with_leases(struct rpc *rpc, uint64_t revision, const struct v3_list *listed)
{
    struct ms_lease_list_entry *sorted = listed->items;
    struct v3_lease_status *leases = v3_arena_alloc(&rpc->arena, listed->count * sizeof(*leases));
    struct v3_lease_leases_response response = {
        .header = rpc_header(rpc, revision), .leases = {.items = leases, .count = listed->count}};

    if (leases == NULL) {
        rpc_reject(rpc, V3_ERROR_RESPONSE_TOO_LARGE);
        return;
    }
    if (listed->count > 0) {
        qsort(sorted, listed->count, sizeof(*sorted), by_deadline);
    }
    for (size_t i = 0; i < listed->count; i++) {
        leases[i].id = (int64_t)sorted[i].id;
    }
    rpc_respond(rpc, &response);
}

static void on_leases(struct rpc *rpc, const struct store_result *result)
{
    struct ms_lease_payload payload = {.at = result->body, .left_bytes = result->body_bytes};
    struct v3_list *leases = rpc->state;
    struct ms_lease_list_entry lease;

    while (ms_lease_payload_next_lease(&payload, &lease)) {
        struct ms_lease_list_entry *saved = v3_list_add(&rpc->arena, leases, sizeof(*saved));

        if (saved == NULL) {
            rpc_reject(rpc, V3_ERROR_RESPONSE_TOO_LARGE);
            return;
        }
        *saved = lease;
    }
    if (result->leases->more != 0) {
        rpc->lease_read.lease = result->leases->lease;
        rpc_read_leases(rpc, on_leases);
    } else {
        respond_with_leases(rpc, result->leases->revision, leases);
    }
}

static void list_leases(struct rpc *rpc)
{
    if (rpc_alloc_state(rpc, sizeof(struct v3_list)) != NULL) {
        rpc->lease_read = (struct ms_lease_read){.kind = MS_LEASE_READ_LIST};
        rpc_read_leases(rpc, on_leases);
    }
}

/* Continues after a page of keys, all of which the store has found the user may read. */
static void on_keys_permitted(struct rpc *rpc, const struct store_result *result)
{
    const struct ms_lease_info *info = result->leases;

    if (info->more == 0) {
        list_leases(rpc);
        return;
    }
    rpc->lease_read.lease = info->lease;
    rpc->lease_read.from_revision = info->next_revision;
    rpc->lease_read.from_sub = info->next_sub;
    rpc_read_leases(rpc, on_keys_permitted);
}

/* As in etcd, the user must be permitted to read the keys of all leases, unless it belongs to a
 * tenant, which sees only its own. */
static void check_keys(struct rpc *rpc, const struct store_result *result)
{
    static const uint8_t zero;
    const struct ms_key_range all = {.key = &zero, .key_bytes = 1, .end = &zero, .end_bytes = 1};
    struct store_result denial;

    (void)result;
    if (store_tenant_id(rpc->v3->store, rpc->user) != 0 ||
        store_authorize_range(rpc->v3->store, rpc->user, &all, &denial)) {
        list_leases(rpc);
    } else {
        rpc->lease_read = (struct ms_lease_read){.kind = MS_LEASE_READ_ALL_KEYS};
        rpc_read_leases(rpc, on_keys_permitted);
    }
}

void v3_lease_leases(struct rpc *rpc)
{
    /* Catch up first, because the permissions may have changed. */
    rpc_read_barrier(rpc, check_keys);
}
