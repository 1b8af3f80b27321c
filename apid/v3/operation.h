/*
 * operation: requests about keys as operations of the store, and its results as answers.
 *
 * Pure. Numbers are signed in the API and not in the store; what is negative means there what it
 * does in etcd, mostly nothing. Whether an operation makes sense is for ms_op_check.
 */
#ifndef METASTORE_APID_V3_OPERATION_H
#define METASTORE_APID_V3_OPERATION_H

#include "apid/v3/arena.h"
#include "apid/v3/error.h"
#include "apid/v3/messages.h"
#include "common/kv/op.h"
#include "common/kv/result.h"

/* All of out borrows from the request, what a transaction consists of from the arena. */
enum v3_error v3_range_operation(const struct v3_range_request *request, struct ms_op *out);
void v3_put_operation(const struct v3_put_request *request, struct ms_op *out);
void v3_delete_operation(const struct v3_delete_range_request *request, struct ms_op *out);
enum v3_error v3_txn_operation(const struct v3_txn_request *request, struct v3_arena *arena,
                               struct ms_op *out);

/* *out borrows key and value. */
void v3_convert_kv(const struct ms_kv *kv, struct v3_key_value *out);

/*
 * The answers borrow from the result and the arena. Their headers have the revision only: within a
 * transaction there is nothing else. False: the arena has no room.
 */
bool v3_range_build_response(const struct ms_op_result *result, struct v3_arena *arena,
                     struct v3_range_response *out);
bool v3_put_build_response(const struct ms_op_result *result, struct v3_arena *arena,
                   struct v3_put_response *out);
bool v3_delete_range_build_response(const struct ms_op_result *result, struct v3_arena *arena,
                            struct v3_delete_range_response *out);
bool v3_txn_build_response(const struct ms_op_result *result, struct v3_arena *arena,
                   struct v3_txn_response *out);

#endif
