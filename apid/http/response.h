/*
 * Protocol-independent description of an HTTP response, and the table of REST errors.
 *
 * Every error body is a compile-time constant, so sending an error needs no formatting or
 * allocation.
 */
#ifndef METASTORE_APID_HTTP_RESPONSE_H
#define METASTORE_APID_HTTP_RESPONSE_H

#include <stddef.h>
#include <stdint.h>

/* Clients of the v2 API show the field "message", so the error V2 repeats this text there. */
#define API_NO_V2 "metastore does not serve etcd's v2 API; use a client of the v3 API"

/*
 * X(name, HTTP status, message). The message is inserted into JSON without escaping, so it must not
 * contain quotes or backslashes.
 */
#define API_ERROR_LIST(X)                                                                     \
    X(BAD_PATH, 400, "the path must start with a slash")                                      \
    X(BAD_PERCENT, 400, "the URL contains an invalid percent-encoded sequence")               \
    X(EMPTY_KEY, 400, "the key is empty")                                                     \
    X(BAD_CONSISTENCY, 400, "consistency must be linearizable or serializable")               \
    X(BAD_PREFIX, 400, "prefix must be true or false")                                        \
    X(BAD_LIMIT, 400, "limit must be a positive integer")                                     \
    X(BAD_REVISION, 400, "revision must be a positive integer")                               \
    X(BAD_WATCH, 400, "watch must be true or false")                                          \
    X(BAD_FROM, 400, "from must be a revision (a positive integer)")                          \
    X(BAD_EVENT_ID, 400, "Last-Event-ID must be the id of a previously received event")       \
    X(BAD_TTL, 400, "ttl must be an integer number of seconds from 1 to 9000000000")          \
    X(BAD_LEASE, 400, "lease must be a lease ID (a decimal integer)")                         \
    X(TTL_AND_LEASE, 400, "ttl and lease cannot be used together")                            \
    X(BAD_PARAMETER, 400, "a query parameter is unknown or does not apply to this request")   \
    X(PARAMETER_TWICE, 400, "a query parameter is specified more than once")                  \
    X(FUTURE_REVISION, 400, "the requested revision is newer than the current revision")      \
    X(CONTENT_RANGE, 400, "Content-Range is not supported; send the complete value")          \
    X(CONTENT_ENCODING, 400, "Content-Encoding is not supported; send the value unencoded")   \
    X(BAD_PATCH, 400, "the body must be a JSON object whose values are strings or null")      \
    X(PATCH_SLASH, 400,                                                                       \
      "the path must end with a slash, or every name in the object must start with one")      \
    X(PATCH_TWICE, 400, "the JSON object contains a duplicate name")                          \
    X(PATCH_NAME, 400, "a name in the JSON object is empty or forms a reserved path")         \
    X(BAD_IF_MATCH, 400, "If-Match must be * or one ETag in double quotes")                   \
    X(BAD_IF_NONE_MATCH, 400, "If-None-Match must be * on a write")                           \
    X(TWO_CONDITIONS, 400, "If-Match and If-None-Match cannot be used together on a write")   \
    X(BAD_MEMBER_ID, 400,                                                                     \
      "a member ID must be from 1 to 9223372036854775807, without leading zeros")             \
    X(MEMBER_CONDITION, 400,                                                                  \
      "a numeric path names a member; If-Match and If-None-Match do not apply to members")    \
    X(BAD_MEMBER_URL, 400, "the body must be a peer URL such as http://HOST:PORT")            \
    X(BAD_FRAMING, 400,                                                                       \
      "ambiguous body length: duplicate or invalid Content-Length or Transfer-Encoding")      \
    X(BAD_HOST, 400, "there must be exactly one Host header")                                 \
    X(BAD_REQUEST, 400, "the request is malformed")                                           \
    X(NO_CREDENTIALS, 401, "authentication is required")                                      \
    X(INVALID_TOKEN, 401, "the token is invalid or has expired, or the user has changed")     \
    X(WRONG_PASSWORD, 401, "invalid user name or password")                                   \
    X(PERMISSION_DENIED, 403, "permission denied")                                            \
    X(ORIGIN, 403, "requests from this origin are not allowed; see --cors")                   \
    X(NO_KEY, 404, "key not found")                                                           \
    X(NO_LEASE, 404, "lease not found; the request was not applied")                          \
    X(RESERVED, 404, "this path is reserved and cannot be used as a key")                     \
    X(V2, 404, "no such key, and " API_NO_V2 "\",\"message\":\"" API_NO_V2)                   \
    X(NOT_FOUND, 404, "not found")                                                            \
    X(KEY_METHOD, 405, "method not allowed; keys support GET, HEAD, PUT, PATCH and DELETE")   \
    X(ENDPOINT_METHOD, 405, "method not allowed; this endpoint supports GET and HEAD")        \
    X(SLOW, 408, "timed out while receiving the request")                                     \
    X(MEMBER_IS_KEY, 409,                                                                     \
      "a key has the same name as this member; delete the key first, with PATCH / and null")  \
    X(SEEDING, 503, "this standby does not have a complete copy of the keys yet")             \
    X(SUPERSEDED, 503, "another cluster has taken over from this one; connect to it")         \
    X(STANDBY, 409, "the cluster is a read-only standby; send writes to the primary cluster") \
    X(COMPACTED, 410, "the requested revision has been compacted")                            \
    X(CONDITION_FAILED, 412, "the If-Match or If-None-Match condition failed")                \
    X(CLUSTER_VERSION, 501, "the request requires a later cluster version")                   \
    X(TOO_LARGE, 413, "the request is too large; see --max-request-bytes")                    \
    X(PATCH_LENGTH, 413, "the JSON object has more than 1000 names")                          \
    X(KEY_TOO_LONG, 414, "the key is longer than 8192 bytes")                                 \
    X(EXPECTATION, 417, "the Expect header is not supported with this value")                 \
    X(HOST, 421, "the host name in the request is not allowed; see --allowed-hosts")          \
    X(HEADERS_TOO_LARGE, 431, "the request headers are too large")                            \
    X(INTERNAL, 500, "internal error")                                                        \
    X(ALARM_CORRUPT, 500, "the CORRUPT alarm is active; the request was not applied")         \
    X(NO_LEADER, 503, "no leader; the request was not applied")                               \
    X(REMOVED, 503, "this member was removed from the cluster; the request was not applied")  \
    X(BUSY, 503, "too many requests are in progress; the request was not applied")            \
    X(STREAMS, 503, "too many streams on this connection; see --max-concurrent-streams")      \
    X(NO_STORE, 503, "the store is not available")                                            \
    X(HALTED, 503, "this member has stopped serving; see /readyz and use another member")     \
    X(WRITE_TIMEOUT, 504, "request timed out; the outcome is unknown")                        \
    X(WRITE_REMOVED, 504, "this member was removed from the cluster; the outcome is unknown") \
    X(MEMBER_UNKNOWN, 504, "raftd restarted during the request; the outcome is unknown")      \
    X(READ_TIMEOUT, 504, "read request timed out")                                            \
    X(LOG_FULL, 507, "the disk is full or read-only; the request was not applied")            \
    X(LAGS_FULL, 507, "this member is lagging because its disk is full; use another member")  \
    X(MEMORY_FULL, 507, "the memory limit has been reached; the request was not applied")     \
    X(LEASES_FULL, 507, "too many leases; the request was not applied")                       \
    X(TENANT_FULL, 507, "the tenant's quota is used up; the request was not applied")         \
    X(TENANT_SUSPENDED, 503, "the tenant is suspended; the request was not applied")          \
    X(ALARM_NO_SPACE, 507,                                                                    \
      "the NOSPACE alarm is active (see metastorectl du); the request was not applied")

enum api_error {
#define API_ERROR_ENUM(name, status, text) API_ERROR_##name,
    API_ERROR_LIST(API_ERROR_ENUM)
#undef API_ERROR_ENUM
};

enum response_type {
    RESPONSE_EMPTY, /* The response has no body and no Content-Type. */
    RESPONSE_OCTETS,
    RESPONSE_JSON,
    RESPONSE_TEXT,
    RESPONSE_PROMETHEUS,
    RESPONSE_GRPC,
    RESPONSE_EVENTS, /* Server-sent events (text/event-stream). */
    RESPONSE_HTML,
    RESPONSE_CSS,
    RESPONSE_SCRIPT,
    RESPONSE_SVG,
};

/* An HTTP trailer: a header field that is sent after the body. */
struct response_trailer {
    const char *name; /* The field name, which must be lowercase. */
    const char *value;
};

#define RESPONSE_TRAILERS_MAX 4

struct response {
    int status;
    enum response_type type;
    /*
     * The response body. It must stay valid until http_respond() returns or, if body_is_stable is
     * true, until it has been sent.
     */
    const void *body;
    size_t body_bytes;
    /*
     * If true, the body is not copied. The body must then be a constant or come from http_alloc().
     */
    bool body_is_stable;
    bool retry_after;  /* Adds the header "Retry-After: 1". */
    bool is_truncated; /* Adds "X-Metastore-More: true", which marks a truncated key listing. */
    const char *allow; /* Value of the Allow header (a string constant), or NULL for none. */
    /* Value of the WWW-Authenticate header (a string constant), or NULL for none. */
    const char *challenge;
    /* Value of the Location header (a string constant or from http_alloc()), or NULL for none. */
    const char *location;
    uint64_t revision; /* Revision to send as the ETag, or 0 for none. */
    const char *etag;  /* Any other ETag (a string from http_alloc()), or NULL for none. */
    /* The content at this URL never changes, so clients may cache it indefinitely. */
    bool is_immutable;
    /* Value of the Content-Security-Policy header (a string constant), or NULL for none. */
    const char *security_policy;
    /*
     * Trailers, borrowed until http_respond() returns. They are sent only over HTTP/2. If the
     * response has no body, they are sent together with the headers.
     */
    const struct response_trailer *trailers;
    size_t trailer_count; /* Number of trailers, at most RESPONSE_TRAILERS_MAX. */
};

/*
 * Returns the complete response for an error: the status, the JSON body, and the Allow or
 * Retry-After header where it applies.
 */
struct response response_error(enum api_error error);

/*
 * Buffer size that response_error_with_text() needs in the worst case, when every byte of the text
 * must be escaped.
 */
#define RESPONSE_ERROR_TEXT_BYTES(text_bytes) (2 * (text_bytes) + 64)

/*
 * Returns a JSON error response with an arbitrary message. Bytes of `text` that are not printable
 * ASCII are replaced with question marks. If `text` is empty, the reason phrase of `status` is
 * used.
 *
 * The body is written to `buf`, which must hold at least RESPONSE_ERROR_TEXT_BYTES(text_bytes) and
 * must stay valid until the response is sent.
 */
struct response response_error_with_text(int status, const void *text, size_t text_bytes, char *buf,
                                         size_t buf_bytes);

/*
 * Maps an HTTP error status that libh2o generated to an API error. Returns API_ERROR_INTERNAL for a
 * status without a mapping.
 */
enum api_error response_error_of_status(int status);

/*
 * Returns the HTTP reason phrase, such as "Not Found" for 404. Returns "Unknown" for a status that
 * apid never sends.
 */
const char *response_reason_phrase(int status);

#endif
