/*
 * answer: what is said to a client, before it becomes HTTP.
 *
 * Errors are rows of one table; each body is a constant, so answering one formats and allocates
 * nothing.
 */
#ifndef METASTORE_APID_HTTP_RESPONSE_H
#define METASTORE_APID_HTTP_RESPONSE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* X(name, HTTP status, text). The text goes into JSON as it is: no quotes, no backslashes. */
#define API_ERROR_LIST(X)                                                              \
    X(BAD_PATH, 400, "the path must start with a slash")                               \
    X(BAD_PERCENT, 400, "the URL contains an invalid percent-encoded sequence")                      \
    X(EMPTY_KEY, 400, "the key is empty")                                              \
    X(BAD_CONSISTENCY, 400, "consistency must be linearizable or serializable")        \
    X(BAD_PREFIX, 400, "prefix must be true or false")                                 \
    X(BAD_LIMIT, 400, "limit must be a positive integer")                          \
    X(BAD_REVISION, 400, "revision must be a positive integer")                    \
    X(BAD_SERIALIZABLE, 400, "serializable must be true or false")                     \
    X(BAD_WATCH, 400, "watch must be true or false")                                   \
    X(BAD_FROM, 400, "from must be a revision (a positive integer)")                \
    X(BAD_EVENT_ID, 400, "Last-Event-ID must be the id of a previously received event")                   \
    X(BAD_TTL, 400, "ttl must be an integer number of seconds from 1 to 9000000000")                 \
    X(BAD_LEASE, 400, "lease must be a lease ID (a decimal integer)")                               \
    X(BAD_EXCLUDE, 400, "exclude must be NOSPACE or CORRUPT")                          \
    X(TTL_AND_LEASE, 400, "ttl and lease cannot be used together")                      \
    X(BAD_PARAMETER, 400, "a query parameter is unknown or does not apply to this request") \
    X(PARAMETER_TWICE, 400, "a query parameter is specified more than once")                        \
    X(FUTURE_REVISION, 400, "the requested revision is newer than the current revision")                             \
    X(CONTENT_RANGE, 400, "Content-Range is not supported; send the complete value")      \
    X(CONTENT_ENCODING, 400, "Content-Encoding is not supported; send the value unencoded")     \
    X(BAD_PATCH, 400, "the body must be a JSON object whose values are strings or null")     \
    X(PATCH_SLASH, 400, "the path must end with a slash, or every name in the object must start with one")   \
    X(PATCH_TWICE, 400, "the JSON object contains a duplicate name")                               \
    X(PATCH_NAME, 400, "a name in the JSON object is empty or forms a reserved path")                    \
    X(BAD_IF_MATCH, 400, "If-Match must be * or one revision in double quotes")        \
    X(BAD_IF_NONE_MATCH, 400, "If-None-Match must be * on a write")                    \
    X(TWO_CONDITIONS, 400, "If-Match and If-None-Match cannot be used together on a write") \
    X(BAD_MEMBER_ID, 400, "a member ID must be from 1 to 9223372036854775807, without leading zeros")   \
    X(MEMBER_CONDITION, 400, "a numeric path names a member; If-Match and If-None-Match do not apply to members")   \
    X(BAD_MEMBER_URL, 400, "the body must be a peer URL such as http://HOST:PORT")        \
    X(BAD_FRAMING, 400, "ambiguous body length: duplicate or invalid Content-Length or Transfer-Encoding")               \
    X(BAD_HOST, 400, "there must be exactly one Host header")                          \
    X(BAD_REQUEST, 400, "the request is malformed")                                    \
    X(ORIGIN, 403, "requests from this origin are not allowed; see --cors")                  \
    X(NO_KEY, 404, "key not found")                                                    \
    X(NO_LEASE, 404, "lease not found; the request was not applied")                              \
    X(RESERVED, 404, "this path is reserved and cannot be used as a key")              \
    X(NOT_FOUND, 404, "not found")                                                     \
    X(KEY_METHOD, 405, "method not allowed; keys support GET, HEAD, PUT, PATCH and DELETE")                   \
    X(ENDPOINT_METHOD, 405, "method not allowed; this endpoint supports GET and HEAD")                                \
    X(SLOW, 408, "timed out while receiving the request")                                \
    X(MEMBER_IS_KEY, 409, "a key has the same name as this member; delete the key first, with PATCH / and null")     \
    X(COMPACTED, 410, "the requested revision has been compacted")                                    \
    X(CONDITION_FAILED, 412, "the If-Match or If-None-Match condition failed")                            \
    X(TOO_LARGE, 413, "the request is too large; see --max-request-bytes")                  \
    X(PATCH_LENGTH, 413, "the JSON object has more than 1000 names")                        \
    X(KEY_TOO_LONG, 414, "the key is longer than 8192 bytes")                          \
    X(EXPECTATION, 417, "the Expect header is not supported with this value")                               \
    X(HEADERS_TOO_LARGE, 431, "the request headers are too large")                         \
    X(INTERNAL, 500, "internal error")                                                 \
    X(ALARM_CORRUPT, 500, "the CORRUPT alarm is active; the request was not applied")             \
    X(NO_LEADER, 503, "no leader; the request was not applied")                                   \
    X(REMOVED, 503, "this member was removed from the cluster; the request was not applied")      \
    X(BUSY, 503, "too many requests are in progress; the request was not applied")                \
    X(NO_STORE, 503, "the store is not available")                                     \
    X(WRITE_TIMEOUT, 504, "request timed out; the outcome is unknown")                   \
    X(WRITE_REMOVED, 504, "this member was removed from the cluster; the outcome is unknown")           \
    X(MEMBER_UNKNOWN, 504, "raftd restarted during the request; the outcome is unknown")               \
    X(READ_TIMEOUT, 504, "read request timed out")                          \
    X(LOG_FULL, 507, "the disk is full or read-only; the request was not applied")                \
    X(LAGS_FULL, 507, "this member is lagging because its disk is full; use another member") \
    X(MEMORY_FULL, 507, "the memory limit has been reached; the request was not applied")               \
    X(LEASES_FULL, 507, "too many leases; the request was not applied")                 \
    X(ALARM_NO_SPACE, 507, "the NOSPACE alarm is active; the request was not applied")

enum api_error {
#define API_ERROR_ENUM(name, status, text) API_ERROR_##name,
    API_ERROR_LIST(API_ERROR_ENUM)
#undef API_ERROR_ENUM
};

enum response_type {
    RESPONSE_EMPTY, /* no body and no content type */
    RESPONSE_OCTETS,
    RESPONSE_JSON,
    RESPONSE_TEXT,
    RESPONSE_PROMETHEUS,
    RESPONSE_GRPC,
    RESPONSE_EVENTS, /* server-sent ones */
    RESPONSE_HTML,
    RESPONSE_CSS,
    RESPONSE_SCRIPT,
    RESPONSE_SVG,
};

/* A header that follows the body. */
struct response_trailer {
    const char *name; /* in lower case */
    const char *value;
};

#define RESPONSE_TRAILERS_MAX 4

struct response {
    int status;
    enum response_type type;
    const void *body; /* borrowed until http_answer returns, unless body_stays */
    size_t body_bytes;
    bool body_is_stable;   /* constant, or from http_alloc: need not be copied */
    bool retry_after;  /* worth another try in a second */
    bool is_truncated;         /* a listing that was cut */
    const char *allow; /* constant; NULL: no Allow */
    uint64_t revision; /* shown as ETag; 0: none */
    bool is_immutable; /* its URL will never mean anything else */
    /* Constant, or NULL: what a browser lets the body do, as a Content-Security-Policy. */
    const char *security_policy;
    /*
     * What follows the body, borrowed like it; in HTTP/1.1 they are not sent. Without a body they
     * are among the headers, and nothing follows.
     */
    const struct response_trailer *trailers;
    size_t trailer_count; /* ANSWER_TRAILERS_MAX at most */
};

/* The whole answer for an error: status, JSON body, and the headers that belong to that status. */
struct response response_error(enum api_error error);

/* Enough room for answer_in_words: each byte may have to be escaped. */
#define RESPONSE_ERROR_TEXT_BYTES(text_bytes) (2 * (text_bytes) + 64)

/*
 * An error whose text was made elsewhere and may hold anything: what is not printable ASCII becomes
 * a question mark, no text the status in words. The body is written to room (room_bytes long, at
 * least ANSWER_WORDS_BYTES), which must live until the answer is sent.
 */
struct response response_error_with_text(int status, const void *text, size_t text_bytes, char *buf,
                              size_t buf_bytes);

/* The error for an HTTP status that h2o chose; API_ERROR_INTERNAL for one that has none. */
enum api_error response_error_of_status(int status);

/* "Not Found" for 404; "Unknown" for what we never send. */
const char *response_reason_phrase(int status);

#endif
