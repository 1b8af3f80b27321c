/*
 * The errors of the etcd v3 API (errors.def), for the server that sends them and for the client
 * that decides what to do about them.
 */
#ifndef METASTORE_COMMON_V3_ERROR_H
#define METASTORE_COMMON_V3_ERROR_H

#include <stdint.h>

enum v3_code {
    V3_OK = 0,
    V3_CANCELLED = 1,
    V3_UNKNOWN = 2,
    V3_INVALID_ARGUMENT = 3,
    V3_DEADLINE_EXCEEDED = 4,
    V3_NOT_FOUND = 5,
    V3_ALREADY_EXISTS = 6,
    V3_PERMISSION_DENIED = 7,
    V3_RESOURCE_EXHAUSTED = 8,
    V3_FAILED_PRECONDITION = 9,
    V3_ABORTED = 10,
    V3_OUT_OF_RANGE = 11,
    V3_UNIMPLEMENTED = 12,
    V3_INTERNAL = 13,
    V3_UNAVAILABLE = 14,
    V3_DATA_LOSS = 15,
    V3_UNAUTHENTICATED = 16,
};

enum v3_remedy {
    V3_REMEDY_REPORT, /* Nothing beyond what the status implies. */
    V3_REMEDY_RESEND, /* etcd's Go client or metastorectl sends the request again, even a write. */
    V3_REMEDY_LOG_IN, /* The same, with a new token. */
    V3_REMEDY_WAIT,   /* The cluster can recover, so a command that runs for long keeps trying. */
};

enum v3_error {
    V3_ERROR_NONE,
#define ERROR(name, ...) V3_ERROR_##name,
#include "common/v3/errors.def"
};

/* Returns the gRPC status code of `error`. */
enum v3_code v3_error_code(enum v3_error error);

/* Returns the message of `error`, which is a string constant. */
const char *v3_error_text(enum v3_error error);

/* Returns what a client does after `error`. */
enum v3_remedy v3_error_remedy(enum v3_error error);

/* Returns true if a client sends a write again after `error`. */
bool v3_error_causes_resend(enum v3_error error);

/*
 * Returns the error that a server's text begins with, or V3_ERROR_NONE. The code only decides
 * between errors with the same text, because etcd sends some errors with a wrong one.
 */
enum v3_error v3_error_find(uint64_t code, const char *text);

/* Returns the client's status for a gRPC code, and for the error that v3_error_find() has found. */
int v3_error_status(uint64_t code, enum v3_error error);

#endif
