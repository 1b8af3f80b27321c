#include "apid/v3/rpc/request_keys.h"

/* Returns a field of `request`, given the name of the request's message. */
#define FIELD_OF(message, field) (((const struct v3_##message *)request)->field)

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

struct ms_key_range request_keys_of(enum v3_call_id method, const void *request)
{
    switch (method) {
    case V3_CALL_RANGE:
    case V3_CALL_RANGE_STREAM:
        return range_of(FIELD_OF(range_request, key), FIELD_OF(range_request, range_end));
    case V3_CALL_PUT:
        return range_of(FIELD_OF(put_request, key), no_end);
    case V3_CALL_DELETE_RANGE:
        return range_of(FIELD_OF(delete_range_request, key),
                        FIELD_OF(delete_range_request, range_end));
    case V3_CALL_TXN:
        return keys_of_txn(request);
    case V3_CALL_WATCH:
        return keys_of_watch(request);
    case V3_CALL_LOCK:
        return range_of(FIELD_OF(lock_request, name), no_end);
    case V3_CALL_UNLOCK:
        return range_of(FIELD_OF(unlock_request, key), no_end);
    case V3_CALL_CAMPAIGN:
        return range_of(FIELD_OF(campaign_request, name), no_end);
    case V3_CALL_LEADER:
    case V3_CALL_OBSERVE:
        return range_of(FIELD_OF(leader_request, name), no_end);
    case V3_CALL_PROCLAIM:
        return keys_of_leader(FIELD_OF(proclaim_request, leader));
    case V3_CALL_RESIGN:
        return keys_of_leader(FIELD_OF(resign_request, leader));
    default:
        return range_of(no_end, no_end);
    }
}
