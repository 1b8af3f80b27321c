#include "apid/v3/rpc/error.h"

#include "common/kv/result_code.h"

int v3_http_status(enum v3_code code)
{
    switch (code) {
    case V3_OK:
        return 200;
    case V3_CANCELLED:
        return 499;
    case V3_INVALID_ARGUMENT:
    case V3_FAILED_PRECONDITION:
    case V3_OUT_OF_RANGE:
        return 400;
    case V3_UNAUTHENTICATED:
        return 401;
    case V3_PERMISSION_DENIED:
        return 403;
    case V3_NOT_FOUND:
        return 404;
    case V3_ALREADY_EXISTS:
    case V3_ABORTED:
        return 409;
    case V3_RESOURCE_EXHAUSTED:
        return 429;
    case V3_UNIMPLEMENTED:
        return 501;
    case V3_UNAVAILABLE:
        return 503;
    case V3_DEADLINE_EXCEEDED:
        return 504;
    case V3_UNKNOWN:
    case V3_INTERNAL:
    case V3_DATA_LOSS:
        break;
    }
    return 500;
}

enum v3_error v3_error_of_store(enum store_status status)
{
    switch (status) {
    case STORE_OK:
        return V3_ERROR_NONE;
    case STORE_BUSY:
        return V3_ERROR_BUSY;
    case STORE_TOO_LARGE:
        return V3_ERROR_TOO_LARGE;
    case STORE_CLUSTER_VERSION:
        return V3_ERROR_NOT_CAPABLE;
    case STORE_NO_LEADER:
        return V3_ERROR_NO_LEADER;
    case STORE_LOG_FULL:
    case STORE_MEMORY_FULL:
    case STORE_LEASES_FULL:
        return V3_ERROR_NO_SPACE;
    case STORE_REMOVED:
    case STORE_REMOVED_IN_FLIGHT:
    case STORE_LAGGING_NO_SPACE:
    case STORE_HALTED:
    case STORE_CLOSED:
        /* etcd clients respond to this error by retrying on another member. */
        return V3_ERROR_STOPPED;
    case STORE_SUPERSEDED:
        return V3_ERROR_SUPERSEDED;
    case STORE_SEEDING:
        return V3_ERROR_SEEDING;
    case STORE_READ_TIMEOUT:
    case STORE_TIMEOUT:
    case STORE_RAFTD_REPLACED:
        return V3_ERROR_TIMED_OUT;
    case STORE_FAILED:
        break;
    }
    return V3_ERROR_FAILED;
}

enum v3_error v3_error_of_result(uint32_t code)
{
    static const enum v3_error of_result[] = {
#define GRPC(error)                              V3_ERROR_##error
#define RESULT(name, number, outcome, grpc, ...) grpc,
#include "common/kv/results.def"
    };

    return code <= MS_RESULT_CODE_MAX ? of_result[code] : V3_ERROR_FAILED;
}

enum v3_error v3_error_of_denial(const struct store_result *denial)
{
    return denial->status != STORE_OK ? v3_error_of_store(denial->status)
                                      : v3_error_of_result(denial->code);
}
