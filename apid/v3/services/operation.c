#include "apid/v3/services/operation.h"

#include <string.h>

/* ---- requests -------------------------------------------------------------------------------- */

static struct ms_key_range range_of(struct ms_bytes key, struct ms_bytes end)
{
    return (struct ms_key_range){
        .key = key.data, .key_bytes = key.len_bytes, .end = end.data, .end_bytes = end.len_bytes};
}

static uint64_t clamp_to_zero(int64_t number)
{
    return number > 0 ? (uint64_t)number : 0;
}

/*
 * Converts a Range filter such as max_mod_revision to an unsigned upper bound, where 0 means no
 * limit. A negative filter must match no key, so in that case the lower bound *lower is set to
 * UINT64_MAX.
 */
static uint64_t upper_bound(int64_t number, uint64_t *lower)
{
    if (number < 0) {
        *lower = UINT64_MAX;
        return 0;
    }
    return (uint64_t)number;
}

enum v3_error v3_range_operation(const struct v3_range_request *request, struct ms_op *out)
{
    struct ms_range_filter filter = {
        .min_mod_revision = clamp_to_zero(request->min_mod_revision),
        .min_create_revision = clamp_to_zero(request->min_create_revision),
    };

    if (request->sort_order < V3_SORT_NONE || request->sort_order > V3_SORT_DESCEND ||
        request->sort_target < V3_SORT_BY_KEY || request->sort_target > V3_SORT_BY_VALUE) {
        return V3_ERROR_BAD_SORT;
    }
    filter.max_mod_revision = upper_bound(request->max_mod_revision, &filter.min_mod_revision);
    filter.max_create_revision =
        upper_bound(request->max_create_revision, &filter.min_create_revision);
    *out = (struct ms_op){
        .kind = MS_OP_RANGE,
        .flags = (request->keys_only ? MS_OP_KEYS_ONLY : 0u) |
                 (request->count_only ? MS_OP_COUNT_ONLY : 0u),
        .range = range_of(request->key, request->range_end),
        .get = {.limit = clamp_to_zero(request->limit),
                .revision = clamp_to_zero(request->revision),
                .order = (enum ms_order)request->sort_order,
                .target = (enum ms_sort_target)request->sort_target,
                .filter = filter},
    };
    return V3_ERROR_NONE;
}

void v3_put_operation(const struct v3_put_request *request, struct ms_op *out)
{
    *out = (struct ms_op){
        .kind = MS_OP_PUT,
        .flags = (request->prev_kv ? MS_OP_PREV_KV : 0u) |
                 (request->ignore_value ? MS_OP_IGNORE_VALUE : 0u) |
                 (request->ignore_lease ? MS_OP_IGNORE_LEASE : 0u),
        .range = {.key = request->key.data, .key_bytes = request->key.len_bytes},
        .put = {.value = request->value.data,
                .value_bytes = request->value.len_bytes,
                .lease = (uint64_t)request->lease},
    };
}

void v3_delete_operation(const struct v3_delete_range_request *request, struct ms_op *out)
{
    *out = (struct ms_op){
        .kind = MS_OP_DELETE_RANGE,
        .flags = request->prev_kv ? MS_OP_PREV_KV : 0u,
        .range = range_of(request->key, request->range_end),
    };
}

/*
 * Returns the numeric operand of a comparison. The operand is a protobuf oneof, and `wanted`
 * selects the field to read. Returns 0 if the client did not set that field.
 */
static uint64_t operand_of(const struct v3_compare *compare, enum v3_which wanted)
{
    if (compare->which != (uint32_t)wanted) {
        return 0;
    }
    switch (wanted) {
    case V3_OPERAND_VERSION:
        return (uint64_t)compare->version;
    case V3_OPERAND_CREATE:
        return (uint64_t)compare->create_revision;
    case V3_OPERAND_MOD:
        return (uint64_t)compare->mod_revision;
    case V3_OPERAND_LEASE:
        return (uint64_t)compare->lease;
    default:
        return 0;
    }
}

static enum v3_error convert_compare(const struct v3_compare *compare, struct ms_compare *out)
{
    static const enum v3_which operands[] = {
        [V3_COMPARE_VERSION] = V3_OPERAND_VERSION, [V3_COMPARE_CREATE] = V3_OPERAND_CREATE,
        [V3_COMPARE_MOD] = V3_OPERAND_MOD,         [V3_COMPARE_VALUE] = V3_OPERAND_VALUE,
        [V3_COMPARE_LEASE] = V3_OPERAND_LEASE,
    };

    if (compare->target < V3_COMPARE_VERSION || compare->target > V3_COMPARE_LEASE ||
        compare->result < V3_COMPARE_EQUAL || compare->result > V3_COMPARE_NOT_EQUAL) {
        return V3_ERROR_BAD_COMPARE;
    }
    *out = (struct ms_compare){
        .target = (enum ms_compare_target)compare->target,
        .relation = (enum ms_relation)compare->result,
        .range = range_of(compare->key, compare->range_end),
        .number = operand_of(compare, operands[compare->target]),
    };
    if (compare->target == V3_COMPARE_VALUE && compare->which == V3_OPERAND_VALUE) {
        out->value = compare->value.data;
        out->value_bytes = compare->value.len_bytes;
    }
    return V3_ERROR_NONE;
}

static enum v3_error convert_operation(const struct v3_request_op *request, struct v3_arena *arena,
                                       struct ms_op *out)
{
    switch (request->which) {
    case V3_REQUEST_RANGE:
        return v3_range_operation(request->request_range, out);
    case V3_REQUEST_PUT:
        v3_put_operation(request->request_put, out);
        return V3_ERROR_NONE;
    case V3_REQUEST_DELETE_RANGE:
        v3_delete_operation(request->request_delete_range, out);
        return V3_ERROR_NONE;
    case V3_REQUEST_TXN:
        return v3_txn_operation(request->request_txn, arena, out);
    default:
        return V3_ERROR_NO_KEY; /* etcd reports an empty operation as "key not found". */
    }
}

static enum v3_error convert_branch(const struct v3_request_op *requests, size_t count,
                                    struct v3_arena *arena, struct ms_op_list *out)
{
    struct ms_op *ops = v3_arena_alloc(arena, count * sizeof(*ops));
    enum v3_error error = V3_ERROR_NONE;

    if (ops == NULL) {
        return V3_ERROR_TOO_LARGE;
    }
    *out = (struct ms_op_list){.ops = ops, .count = count};
    for (size_t i = 0; i < count && error == V3_ERROR_NONE; i++) {
        error = convert_operation(&requests[i], arena, &ops[i]);
    }
    return error;
}

/* Converts nested transactions recursively. The codecs limit their depth to V3_DEPTH_MAX. */
enum v3_error v3_txn_operation(const struct v3_txn_request *request, struct v3_arena *arena,
                               struct ms_op *out)
{
    const size_t count = request->compare.count;
    struct ms_compare *compares;
    enum v3_error error = V3_ERROR_NONE;

    if (count > MS_TXN_TREE_MAX || request->success.count > MS_TXN_TREE_MAX ||
        request->failure.count > MS_TXN_TREE_MAX) {
        return V3_ERROR_TOO_MANY_OPS;
    }
    compares = v3_arena_alloc(arena, count * sizeof(*compares));
    if (compares == NULL) {
        return V3_ERROR_TOO_LARGE;
    }
    *out = (struct ms_op){.kind = MS_OP_TXN, .txn = {.compares = compares, .compare_count = count}};
    for (size_t i = 0; i < count && error == V3_ERROR_NONE; i++) {
        error = convert_compare(&request->compare.items[i], &compares[i]);
    }
    if (error == V3_ERROR_NONE) {
        error = convert_branch(request->success.items, request->success.count, arena,
                               &out->txn.success);
    }
    if (error == V3_ERROR_NONE) {
        error = convert_branch(request->failure.items, request->failure.count, arena,
                               &out->txn.failure);
    }
    return error;
}

/* ---- responses ---- */

void v3_convert_kv(const struct ms_kv *kv, struct v3_key_value *out)
{
    *out = (struct v3_key_value){
        .key = {.data = kv->key, .len_bytes = kv->key_bytes},
        .create_revision = (int64_t)kv->create_revision,
        .mod_revision = (int64_t)kv->mod_revision,
        .version = (int64_t)kv->version,
        .value = {.data = kv->value, .len_bytes = kv->value_bytes},
        .lease = (int64_t)kv->lease,
    };
}

/* Converts all keys in `kvs` to an array, which may be empty. Returns NULL if the arena is full. */
static struct v3_key_value *convert_kvs(const struct ms_kv_list *kvs, struct v3_arena *arena)
{
    struct ms_kv_list rest = *kvs;
    struct v3_key_value *converted = v3_arena_alloc(arena, kvs->count * sizeof(*converted));
    struct ms_kv kv;

    for (size_t i = 0; converted != NULL && ms_kv_list_next(&rest, &kv); i++) {
        v3_convert_kv(&kv, &converted[i]);
    }
    return converted;
}

static struct v3_response_header *revision_header(uint64_t revision, struct v3_arena *arena)
{
    struct v3_response_header *header = v3_arena_alloc(arena, sizeof(*header));

    if (header != NULL) {
        header->revision = (int64_t)revision;
    }
    return header;
}

bool v3_range_build_response(const struct ms_op_result *result, struct v3_arena *arena,
                             struct v3_range_response *out)
{
    *out = (struct v3_range_response){
        .header = revision_header(result->revision, arena),
        .kvs = {.items = convert_kvs(&result->kvs, arena), .count = result->kvs.count},
        .more = (result->flags & MS_OP_RESULT_MORE) != 0,
        .count = (int64_t)result->keys,
    };
    return out->header != NULL && out->kvs.items != NULL;
}

bool v3_put_build_response(const struct ms_op_result *result, struct v3_arena *arena,
                           struct v3_put_response *out)
{
    *out = (struct v3_put_response){.header = revision_header(result->revision, arena)};
    if (result->kvs.count > 0) {
        out->prev_kv = convert_kvs(&result->kvs, arena);
        return out->header != NULL && out->prev_kv != NULL;
    }
    return out->header != NULL;
}

bool v3_delete_range_build_response(const struct ms_op_result *result, struct v3_arena *arena,
                                    struct v3_delete_range_response *out)
{
    *out = (struct v3_delete_range_response){
        .header = revision_header(result->revision, arena),
        .deleted = (int64_t)result->keys,
        .prev_kvs = {.items = convert_kvs(&result->kvs, arena), .count = result->kvs.count},
    };
    return out->header != NULL && out->prev_kvs.items != NULL;
}

/* Builds the response to one operation of a transaction. */
static bool convert_result(const struct ms_op_result *result, struct v3_arena *arena,
                           struct v3_response_op *out)
{
    switch (result->kind) {
    case MS_OP_RANGE:
        out->which = V3_RESPONSE_RANGE;
        out->response_range = v3_arena_alloc(arena, sizeof(*out->response_range));
        return out->response_range != NULL &&
               v3_range_build_response(result, arena, out->response_range);
    case MS_OP_PUT:
        out->which = V3_RESPONSE_PUT;
        out->response_put = v3_arena_alloc(arena, sizeof(*out->response_put));
        return out->response_put != NULL && v3_put_build_response(result, arena, out->response_put);
    case MS_OP_DELETE_RANGE:
        out->which = V3_RESPONSE_DELETE_RANGE;
        out->response_delete_range = v3_arena_alloc(arena, sizeof(*out->response_delete_range));
        return out->response_delete_range != NULL &&
               v3_delete_range_build_response(result, arena, out->response_delete_range);
    case MS_OP_TXN:
        out->which = V3_RESPONSE_TXN;
        out->response_txn = v3_arena_alloc(arena, sizeof(*out->response_txn));
        if (out->response_txn == NULL || !v3_txn_build_response(result, arena, out->response_txn)) {
            return false;
        }
        /* As in etcd, only the outermost transaction reports a revision. */
        out->response_txn->header->revision = 0;
        return true;
    }
    return false;
}

bool v3_txn_build_response(const struct ms_op_result *result, struct v3_arena *arena,
                           struct v3_txn_response *out)
{
    struct ms_result_list rest = result->list;
    struct v3_response_op *converted = v3_arena_alloc(arena, rest.count * sizeof(*converted));
    struct ms_op_result op_result;
    size_t count = 0;

    *out = (struct v3_txn_response){
        .header = revision_header(result->revision, arena),
        .succeeded = (result->flags & MS_OP_RESULT_SUCCEEDED) != 0,
        .responses = {.items = converted, .count = result->list.count},
    };
    if (out->header == NULL || converted == NULL) {
        return false;
    }
    while (ms_result_list_next(&rest, &op_result)) {
        if (!convert_result(&op_result, arena, &converted[count++])) {
            return false;
        }
    }
    return true;
}
