/*
 * Errors of the etcd v3 API, each with a gRPC status code and a message. Clients compare both, so
 * an error that also exists in etcd must have exactly the same code and message.
 */
#ifndef METASTORE_APID_V3_RPC_ERROR_H
#define METASTORE_APID_V3_RPC_ERROR_H

#include <stdint.h>

#include "apid/store/store.h"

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

/* X(name, gRPC status code, message) */
/* clang-format off */
#define V3_ERROR_LIST(X)                                                                           \
    X(EMPTY_KEY, INVALID_ARGUMENT, "etcdserver: key is not provided")                              \
    X(NO_KEY, INVALID_ARGUMENT, "etcdserver: key not found")                                       \
    X(VALUE_PROVIDED, INVALID_ARGUMENT, "etcdserver: value is provided")                           \
    X(LEASE_PROVIDED, INVALID_ARGUMENT, "etcdserver: lease is provided")                           \
    X(TOO_MANY_OPS, INVALID_ARGUMENT, "etcdserver: too many operations in txn request")            \
    X(DUPLICATE_KEY, INVALID_ARGUMENT, "etcdserver: duplicate key given in txn request")           \
    X(BAD_SORT, INVALID_ARGUMENT, "etcdserver: invalid sort option")                               \
    X(BAD_COMPARE, INVALID_ARGUMENT, "etcdserver: invalid compare in txn request")                 \
    X(BAD_IMPORT, INVALID_ARGUMENT, "etcdserver: invalid import request")                          \
    X(KEY_TOO_LONG, INVALID_ARGUMENT, "etcdserver: key is longer than 8192 bytes")                  \
    X(TOO_LARGE, INVALID_ARGUMENT, "etcdserver: request is too large")                             \
    X(RESPONSE_TOO_LARGE, RESOURCE_EXHAUSTED, "etcdserver: response is too large; use a limit")    \
    X(GRPC_RESPONSE_TOO_LARGE, RESOURCE_EXHAUSTED,                                                 \
      "etcdserver: response is too large for one gRPC message (2 GiB); use a limit or RangeStream") \
    X(STREAM_SORT, UNIMPLEMENTED, "RangeStream does not support custom sort orders")               \
    X(STREAM_FILTER, UNIMPLEMENTED, "RangeStream does not support revision filters")               \
    X(COMPACTED, OUT_OF_RANGE, "etcdserver: mvcc: required revision has been compacted")           \
    X(FUTURE_REVISION, OUT_OF_RANGE, "etcdserver: mvcc: required revision is a future revision")   \
    X(NO_SPACE, RESOURCE_EXHAUSTED, "etcdserver: mvcc: database space exceeded")                   \
    X(CORRUPT, DATA_LOSS, "etcdserver: corrupt cluster")                                           \
    X(STANDBY, FAILED_PRECONDITION, \
      "etcdserver: the cluster is a read-only standby; send writes to the primary cluster") \
    X(SEEDING, UNAVAILABLE, "etcdserver: " GATE_SEEDING_TEXT) \
    X(SUPERSEDED, UNAVAILABLE, "etcdserver: " MS_OUTAGE_SUPERSEDED_TEXT) \
    X(TENANT_SUSPENDED, UNAVAILABLE, "etcdserver: the tenant is suspended") \
    X(NO_TENANT, FAILED_PRECONDITION, "etcdserver: tenant not found") \
    X(TENANT_EXISTS, FAILED_PRECONDITION, "etcdserver: tenant already exists") \
    X(TENANT_OVERLAP, FAILED_PRECONDITION, \
      "etcdserver: the prefix overlaps that of another tenant") \
    X(TENANT_USER_HAS_ROLE, FAILED_PRECONDITION, \
      "etcdserver: a tenant's user cannot have another role, except root") \
    X(TENANT_WRITES_OUTSIDE, FAILED_PRECONDITION, \
      "etcdserver: a tenant's role cannot have write access outside its prefix") \
    X(TENANT_QUOTA_TOO_LOW, FAILED_PRECONDITION, \
      "etcdserver: the quota is below what the tenant already uses") \
    X(TENANT_NEEDS_AUTH, FAILED_PRECONDITION, \
      "etcdserver: tenants need authentication; enable it before the first, and keep it on") \
    X(TENANT_HAS_KEYS, FAILED_PRECONDITION, \
      "etcdserver: a tenant cannot be imported to a prefix that has keys") \
    X(TOO_MANY_TENANTS, FAILED_PRECONDITION, "etcdserver: a cluster can have at most 1023 tenants") \
    X(BAD_TENANT, INVALID_ARGUMENT, \
      "etcdserver: invalid tenant; it needs a name other than root, and a prefix of up to 256 " \
      "bytes that does not cover compact_rev_key") \
    X(FENCED, FAILED_PRECONDITION, "etcdserver: the mirror is fenced") \
    X(INCONSISTENT, FAILED_PRECONDITION, "etcdserver: the standby is inconsistent") \
    X(NO_LEASE, NOT_FOUND, "etcdserver: requested lease not found")                                \
    X(LEASE_EXISTS, FAILED_PRECONDITION, "etcdserver: lease already exists")                       \
    X(LEASE_TTL, OUT_OF_RANGE, "etcdserver: too large lease TTL")                                  \
    X(BUSY, RESOURCE_EXHAUSTED, "etcdserver: too many requests")                                   \
    X(NO_LEADER, UNAVAILABLE, "etcdserver: no leader")                                             \
    X(TIMED_OUT, UNAVAILABLE, "etcdserver: request timed out")                                     \
    X(DEADLINE, DEADLINE_EXCEEDED, "context deadline exceeded")                                    \
    X(STOPPED, UNAVAILABLE, "etcdserver: server stopped")                                          \
    X(LEARNER, UNAVAILABLE, "etcdserver: rpc not supported for learner")                           \
    X(BAD_MEMBER_URLS, INVALID_ARGUMENT, "etcdserver: given member URLs are invalid")              \
    X(PEER_URL_EXISTS, FAILED_PRECONDITION, "etcdserver: Peer URLs already exists")                \
    X(TOO_MANY_LEARNERS, FAILED_PRECONDITION,                                                      \
      "etcdserver: too many learner members in cluster")                                           \
    X(NO_MEMBER, NOT_FOUND, "etcdserver: member not found")                                        \
    X(NO_LEARNER, FAILED_PRECONDITION, "etcdserver: can only promote a learner member")            \
    X(LEARNER_NOT_READY, FAILED_PRECONDITION,                                                      \
      "etcdserver: can only promote a learner member which is in sync with leader")                \
    X(MEMBERS_UNHEALTHY, UNAVAILABLE, "etcdserver: unhealthy cluster")                             \
    X(FEW_MEMBERS, FAILED_PRECONDITION,                                                            \
      "etcdserver: re-configuration failed due to not enough started members")                     \
    X(BAD_TRANSFEREE, FAILED_PRECONDITION, "etcdserver: bad leader transferee")                    \
    X(NOT_LEADER, FAILED_PRECONDITION, "etcdserver: not leader")                                   \
    X(NOT_CAPABLE, FAILED_PRECONDITION, "etcdserver: not capable")                                 \
    X(NO_DOWNGRADE, INVALID_ARGUMENT, "etcdserver: invalid downgrade target version")              \
    X(NO_AUTH, FAILED_PRECONDITION, "etcdserver: authentication is not enabled")                   \
    X(NO_CREDENTIALS, INVALID_ARGUMENT, "etcdserver: user name is empty")                          \
    X(LOGIN_ENDED, UNAVAILABLE, "etcdserver: invalid auth token") \
    X(INVALID_TOKEN, UNAUTHENTICATED, "etcdserver: invalid auth token")                            \
    X(WRONG_PASSWORD, INVALID_ARGUMENT,                                                            \
      "etcdserver: authentication failed, invalid user ID or password")                            \
    X(PERMISSION_DENIED, PERMISSION_DENIED, "etcdserver: permission denied")                       \
    X(USER_EXISTS, FAILED_PRECONDITION, "etcdserver: user name already exists")                    \
    X(NO_USER, FAILED_PRECONDITION, "etcdserver: user name not found")                             \
    X(ROLE_EXISTS, FAILED_PRECONDITION, "etcdserver: role name already exists")                    \
    X(NO_ROLE, FAILED_PRECONDITION, "etcdserver: role name not found")                             \
    X(EMPTY_ROLE, INVALID_ARGUMENT, "etcdserver: role name is empty")                              \
    X(ROLE_NOT_GRANTED, FAILED_PRECONDITION, "etcdserver: role is not granted to the user")        \
    X(PERMISSION_NOT_GRANTED, FAILED_PRECONDITION,                                                 \
      "etcdserver: permission is not granted to the role")                                         \
    X(NO_PERMISSION, INVALID_ARGUMENT, "etcdserver: permission not given")                         \
    X(NO_ROOT_USER, FAILED_PRECONDITION, "etcdserver: root user does not exist")                   \
    X(NO_ROOT_ROLE, FAILED_PRECONDITION, "etcdserver: root user does not have root role")          \
    X(BAD_AUTH_CHANGE, INVALID_ARGUMENT, "etcdserver: invalid auth management")                    \
    X(BAD_NAME, INVALID_ARGUMENT,                                                                  \
      "etcdserver: a name must be at most 256 bytes of UTF-8 without control characters")          \
    X(BCRYPT_PASSWORD, INVALID_ARGUMENT, "etcdserver: bcrypt requires a password of at most 72 bytes without NUL") \
    X(LONG_PASSWORD, INVALID_ARGUMENT, "etcdserver: password is longer than 1024 bytes")           \
    X(BAD_HASH, INVALID_ARGUMENT,                                                                  \
      "etcdserver: hashedPassword must be a base64-encoded bcrypt hash with a cost of 4 to 14")    \
    X(AUTH_FULL, RESOURCE_EXHAUSTED, "etcdserver: too many users, roles and permissions")          \
    X(STREAMS, RESOURCE_EXHAUSTED,                                                                 \
      "etcdserver: too many streams on this connection; see --max-concurrent-streams")             \
    X(STALLED, UNAVAILABLE, "etcdserver: the client stopped reading the stream")                    \
    X(NO_ELECTION_LEADER, UNKNOWN, "election: no leader")                                              \
    X(NOT_ELECTED, UNKNOWN, "election: not leader")                                                \
    X(NO_LEADER_KEY, UNKNOWN, "\"leader\" field must be provided")                                 \
    X(NO_SERVICE, NOT_FOUND, "unknown service")                                                    \
    X(NO_CALL, UNIMPLEMENTED, "unknown service or method")                                         \
    X(COMPRESSED, UNIMPLEMENTED, "grpc: Decompressor is not installed for this grpc-encoding")     \
    X(NOT_COMPRESSED, INTERNAL,                                                                    \
      "grpc: compressed flag set with identity or empty encoding")                                 \
    X(DECOMPRESS_FAILED, INTERNAL, "grpc: failed to decompress the received message")                        \
    X(MESSAGE_TOO_LARGE, RESOURCE_EXHAUSTED, "grpc: received message larger than max")             \
    X(TRUNCATED, INTERNAL, "grpc: request ended before a complete message was received")                         \
    X(FAILED, INTERNAL, "etcdserver: internal error")
/* clang-format on */

enum v3_error {
    V3_ERROR_NONE,
#define V3_ERROR_ENUM(name, code, text) V3_ERROR_##name,
    V3_ERROR_LIST(V3_ERROR_ENUM)
#undef V3_ERROR_ENUM
};

/* Returns the gRPC status code of `error`. */
enum v3_code v3_error_code(enum v3_error error);

/* Returns the message of `error`, which is a string constant. */
const char *v3_error_text(enum v3_error error);

/* Returns true if etcd's Go client or metastorectl sends a write again after this error. */
bool v3_error_causes_resend(enum v3_error error);

/* Returns the HTTP status that the JSON gateway uses for a gRPC status code. */
int v3_http_status(enum v3_code code);

/* Returns the error for a failed store call, or V3_ERROR_NONE for STORE_OK. */
enum v3_error v3_error_of_store(enum store_status status);

/* Returns the error for an enum ms_result_code value, or V3_ERROR_NONE for MS_RESULT_OK. */
enum v3_error v3_error_of_result(uint32_t code);

/* Returns the error for a request that store_authorize() did not permit. */
enum v3_error v3_error_of_denial(const struct store_result *denial);

#endif
