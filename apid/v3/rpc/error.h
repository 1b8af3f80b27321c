/* Chooses the error of the etcd v3 API (common/v3/error.h) with which a call ends. */
#ifndef METASTORE_APID_V3_RPC_ERROR_H
#define METASTORE_APID_V3_RPC_ERROR_H

#include <stdint.h>

#include "apid/store/store.h"
#include "common/v3/error.h"

/* Returns the HTTP status that the JSON gateway uses for a gRPC status code. */
int v3_http_status(enum v3_code code);

/* Returns the error for a failed store call, or V3_ERROR_NONE for STORE_OK. */
enum v3_error v3_error_of_store(enum store_status status);

/* Returns the error for an enum ms_result_code value, or V3_ERROR_NONE for MS_RESULT_OK. */
enum v3_error v3_error_of_result(uint32_t code);

/* Returns the error for a request that store_authorize() did not permit. */
enum v3_error v3_error_of_denial(const struct store_result *denial);

#endif
