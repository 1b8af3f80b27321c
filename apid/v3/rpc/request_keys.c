#include "apid/v3/rpc/request_keys.h"

static const struct ms_bytes no_end;

static struct ms_key_range range_of(struct ms_bytes key, struct ms_bytes end)
{
    return (struct ms_key_range){
        .key = key.data, .key_bytes = key.len_bytes, .end = end.data, .end_bytes = end.len_bytes};
}

static struct ms_key_range keys_of_leader(const struct v3_leader_key *leader)
{
    return range_of(leader != NULL ? leader->key : no_end, no_end);
}

static struct ms_key_range keys_of_txn(const struct v3_txn_request *txn)
{
    const struct v3_request_op *op = txn->success.items;

    if (txn->success.count == 0 && txn->compare.count > 0) {
        return range_of(txn->compare.items[0].key, txn->compare.items[0].range_end);
    }
    if (txn->success.count == 0) {
        op = txn->failure.count > 0 ? txn->failure.items : NULL;
    }
    switch (op != NULL ? (int)op->which : 0) {
    case V3_REQUEST_RANGE:
        return request_keys_of(V3_CALL_RANGE, op->request_range);
    case V3_REQUEST_PUT:
        return request_keys_of(V3_CALL_PUT, op->request_put);
    case V3_REQUEST_DELETE_RANGE:
        return request_keys_of(V3_CALL_DELETE_RANGE, op->request_delete_range);
    case V3_REQUEST_TXN:
        return keys_of_txn(op->request_txn); /* The decoder limits the depth. */
    default:
        return range_of(no_end, no_end);
    }
}

static struct ms_key_range keys_of_watch(const struct v3_watch_request *watch)
{
    if (watch->which != V3_WATCH_CREATE) {
        return range_of(no_end, no_end);
    }
    return range_of(watch->create_request->key, watch->create_request->range_end);
}

struct ms_key_range request_keys_of(enum v3_call_id method, const void *message)
{
    switch (method) {
#define NO_KEYS               range_of(no_end, no_end)
#define KEY(field)            range_of(request->field, no_end)
#define KEY_RANGE(field, end) range_of(request->field, request->end)
#define KEYS(expression)      (expression)
#define CALL(id, service, name, type, response, streaming, path, alias, handler, access, keys, \
             route)                                                                            \
    case V3_CALL_##id: {                                                                       \
        [[maybe_unused]] const struct v3_##type *request = message;                            \
        return keys;                                                                           \
    }
#include "common/v3/calls.def"
    case V3_CALL_COUNT:
        break;
    }
    return NO_KEYS;
}
