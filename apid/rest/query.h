/*
 * Parses the query string of a REST request.
 *
 * Ignoring a misspelled parameter would silently change the meaning of a request. A request is
 * therefore rejected unless every parameter is known, appears once and applies to that kind of
 * request. The status endpoints instead ignore what they do not know, as etcd's do, because probes
 * and scrapers add parameters of their own.
 */
#ifndef METASTORE_APID_REST_QUERY_H
#define METASTORE_APID_REST_QUERY_H

#include <stddef.h>
#include <stdint.h>

#include "apid/http/request.h"
#include "apid/http/response.h"

enum query_parameter {
    QUERY_CONSISTENCY = 1,
    QUERY_PREFIX = 2,
    QUERY_LIMIT = 4,
    QUERY_AFTER = 8,
    QUERY_REVISION = 16,
    QUERY_TTL = 32,
    QUERY_LEASE = 64,
    QUERY_WATCH = 128,
    QUERY_FROM = 256,
};

struct query {
    unsigned given; /* Bit set of the enum query_parameter values that are present. */
    bool serializable;
    bool prefix;
    bool watch;
    uint64_t limit;
    uint64_t revision;
    uint64_t from;
    uint64_t ttl_s;
    uint64_t lease;
    struct ms_bytes after;
};

/* The parameters of a status endpoint. */
struct status_query {
    bool serializable;
    bool is_verbose;
    bool has_exclude;
    uint32_t excluded_alarms; /* Alarms named by `exclude`, as a set of MS_ALARM_BIT() values. */
    uint32_t excluded_checks; /* Checks named by `exclude`, as a set of PROBE_BIT() values. */
};

/* Parses the query string of a status endpoint. `scratch` must hold text.len_bytes. */
struct status_query query_parse_status(struct ms_bytes text, uint8_t *scratch);

/*
 * Parses a query string into *out. Escaped names and values are decoded into the buffer at
 * *scratch, which must hold text.len_bytes. *scratch is advanced past the decoded text. On failure,
 * returns MS_EINVAL and sets *error.
 */
int query_parse(struct ms_bytes text, uint8_t **scratch, struct query *out, enum api_error *error);

/*
 * Decodes percent escapes, and converts '+' to a space if plus_is_space is set. If nothing needs
 * decoding, *out points into `source`. Otherwise the result is written to *scratch, which is
 * advanced. Returns MS_EINVAL for a malformed escape.
 */
int query_unescape(struct ms_bytes source, bool plus_is_space, uint8_t **scratch,
                   struct ms_bytes *out);

#endif
