/*
 * Converts KV requests to store operations, and store results to KV responses.
 *
 * The API uses signed integers and the store uses unsigned ones. Negative values have the same
 * effect as in etcd, which usually ignores them. ms_op_check() validates the resulting operations.
 *
 * A response points into the store result and the arena. The response header contains only the
 * revision, like the header of a response nested in a transaction.
 */
#ifndef METASTORE_APID_V3_SERVICES_OPERATION_H
#define METASTORE_APID_V3_SERVICES_OPERATION_H

#include "apid/v3/rpc/error.h"
#include "common/kv/op.h"
#include "common/kv/result.h"
#include "common/v3/arena.h"
#include "common/v3/messages.h"

/*
 * Converts a Range request to an operation that borrows from the request. Returns V3_ERROR_BAD_SORT
 * for an invalid sort option.
 */
enum v3_error v3_range_operation(const struct v3_range_request *request, struct ms_op *out);

/* Converts a Put request to an operation that borrows from the request. */
void v3_put_operation(const struct v3_put_request *request, struct ms_op *out);

/* Converts a DeleteRange request to an operation that borrows from the request. */
void v3_delete_operation(const struct v3_delete_range_request *request, struct ms_op *out);

/*
 * Converts a Txn request to an operation that borrows from the request. Comparisons and nested
 * operations are allocated in `arena`. Returns an error if the request is invalid or too large.
 */
enum v3_error v3_txn_operation(const struct v3_txn_request *request, struct v3_arena *arena,
                               struct ms_op *out);

/* Converts a stored key to a KeyValue message, which borrows the key and the value. */
void v3_convert_kv(const struct ms_kv *kv, struct v3_key_value *out);

/* Builds a Range response from `result`. Returns false if the arena is full. */
bool v3_range_build_response(const struct ms_op_result *result, struct v3_arena *arena,
                             struct v3_range_response *out);

/* Builds a Put response from `result`. Returns false if the arena is full. */
bool v3_put_build_response(const struct ms_op_result *result, struct v3_arena *arena,
                           struct v3_put_response *out);

/* Builds a DeleteRange response from `result`. Returns false if the arena is full. */
bool v3_delete_range_build_response(const struct ms_op_result *result, struct v3_arena *arena,
                                    struct v3_delete_range_response *out);

/*
 * Builds a Txn response, including nested responses, from `result`. Returns false if the arena is
 * full.
 */
bool v3_txn_build_response(const struct ms_op_result *result, struct v3_arena *arena,
                           struct v3_txn_response *out);

#endif
