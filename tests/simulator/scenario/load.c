#include "tests/simulator/scenario/load.h"

#include <string.h>

#include "supervisor/ctl/client/lease.h"
#include "tests/simulator/scenario/rpc.h"
#include "tests/simulator/scenario/task.h"
#include "tests/support/files.h"

enum {
    LARGE_BYTES = 900000,
    LARGE_VALUES = 5,
    LARGE_BURSTS_MAX = 2,
    BATCH_KEYS = 100,
    BATCHES = 6,
    KEY_BYTES = 32
};

/* The check of the watches expects an event in each revision, so this also writes a watched key. */
static bool commit(struct client *client, const struct v3_request_op *operations, size_t count,
                   uint64_t lease)
{
    struct v3_request_op all[BATCH_KEYS + 1];
    struct v3_put_request marker = {.lease = (int64_t)lease};
    char key[KEY_BYTES];

    files_path(key, sizeof(key), "/load/%" PRIx64, lease);
    marker.key = ms_bytes_of_text(key);
    memcpy(all, operations, count * sizeof(*all));
    all[count] = (struct v3_request_op){.which = V3_REQUEST_PUT, .request_put = &marker};
    return rpc_send_once(client, V3_CALL_TXN,
                         &(struct v3_txn_request){.success = {all, count + 1}});
}

static void put_and_compare(struct client *client, struct v3_put_request *put)
{
    const struct v3_range_response *range;

    if (!commit(client, &(struct v3_request_op){.which = V3_REQUEST_PUT, .request_put = put}, 1,
                0)) {
        return;
    }
    client_next_endpoint(client);
    range = rpc_call(client, V3_CALL_RANGE, &(struct v3_range_request){.key = put->key});
    check_that(range == NULL ||
                   (range->kvs.count == 1 && range->kvs.items->value.len_bytes == LARGE_BYTES &&
                    memcmp(range->kvs.items->value.data, put->value.data, LARGE_BYTES) == 0),
               "a large value has changed");
}

bool load_large_values(struct step *step)
{
    static unsigned bursts;
    static uint64_t value[LARGE_BYTES / sizeof(uint64_t)];
    struct client client;

    if (bursts++ >= LARGE_BURSTS_MAX) {
        return false;
    }
    /* Most of the value compresses well, which keeps the snapshots small. */
    for (size_t i = 0; i < COUNT_OF(value); i += 16) {
        value[i] = test_random(&(uint64_t){i});
    }
    rpc_init(&client, RPC_ANY_MEMBER, "tester");
    for (unsigned i = 0; i < LARGE_VALUES; i++) {
        char key[KEY_BYTES];

        files_path(key, sizeof(key), "large/%u/%u", step->number, i);
        put_and_compare(&client,
                        &(struct v3_put_request){.key = ms_bytes_of_text(key),
                                                 .value = {(uint8_t *)value, LARGE_BYTES}});
        (void)commit(&client,
                     &(struct v3_request_op){
                         .which = V3_REQUEST_DELETE_RANGE,
                         .request_delete_range =
                             &(struct v3_delete_range_request){.key = ms_bytes_of_text(key)}},
                     1, 0);
    }
    client_fini(&client);
    return true;
}

static bool put_batch(struct client *client, const char *prefix, unsigned batch, uint64_t lease)
{
    char keys[BATCH_KEYS][KEY_BYTES];
    struct v3_put_request puts[BATCH_KEYS];
    struct v3_request_op operations[BATCH_KEYS];

    for (size_t i = 0; i < BATCH_KEYS; i++) {
        files_path(keys[i], KEY_BYTES, "%s%zu.%u", prefix, i, batch);
        puts[i] = (struct v3_put_request){
            .key = ms_bytes_of_text(keys[i]), .lease = (int64_t)lease, .prev_kv = true};
        operations[i] = (struct v3_request_op){.which = V3_REQUEST_PUT, .request_put = &puts[i]};
    }
    return commit(client, operations, BATCH_KEYS, lease);
}

static void check_count(struct client *client, const struct v3_range_request *request,
                        int64_t count)
{
    const struct v3_range_response *range;

    client_next_endpoint(client);
    range = rpc_call(client, V3_CALL_RANGE, request);
    check_that(range == NULL || range->count == count,
               "wrong count: %" PRId64 " instead of %" PRId64, range->count, count);
}

/* Counts and deletes the range in one transaction. Returns false if that fails. */
static bool delete_range(struct client *client, struct v3_range_request *range)
{
    struct v3_delete_range_request delete = {range->key, range->range_end, .prev_kv = true};
    struct v3_request_op operations[] = {
        {.which = V3_REQUEST_RANGE, .request_range = range},
        {.which = V3_REQUEST_DELETE_RANGE, .request_delete_range = &delete}};
    const struct v3_txn_response *response;

    if (!commit(client, operations, COUNT_OF(operations), 0)) {
        return false;
    }
    response = client->response.fields;
    check_that(response->responses.items[0].response_range->count == BATCHES * BATCH_KEYS &&
                   response->responses.items[1].response_delete_range->prev_kvs.count ==
                       BATCHES * BATCH_KEYS,
               "wrong count: in a transaction");
    return true;
}

bool load_many_keys(struct step *step)
{
    struct client_lease lease = {.ttl_s = CONFIG_LONG_TTL_S};
    struct v3_range_request range = {.limit = ONE_OF_NUMBERS(&step->random, 0, 10)};
    char prefix[KEY_BYTES];
    char end[KEY_BYTES];
    struct client client;
    struct ms_err err;
    bool is_known; /* Every write so far has succeeded. */

    files_path(prefix, sizeof(prefix), "many/%u/", step->number);
    files_path(end, sizeof(end), "many/%u0", step->number);
    range.key = ms_bytes_of_text(prefix);
    range.range_end = ms_bytes_of_text(end);
    rpc_init(&client, RPC_ANY_MEMBER, "tester");
    is_known = client_lease_grant(&lease, &client, &err) == MS_OK;
    for (unsigned batch = 0; is_known && batch < BATCHES; batch++) {
        is_known = put_batch(&client, prefix, batch, lease.id);
    }
    if (is_known) {
        step_wait(step);
        check_count(&client, &range, BATCHES * BATCH_KEYS);
        is_known = task_one_in(&step->random, 2)
                       ? delete_range(&client, &range)
                       : rpc_send_once(&client, V3_CALL_LEASE_REVOKE,
                                       &(struct v3_lease_revoke_request){(int64_t)lease.id});
    }
    if (is_known) {
        check_count(&client, &range, 0);
    }
    client_fini(&client);
    return is_known;
}
