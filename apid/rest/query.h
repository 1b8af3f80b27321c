/*
 * query: the parameters behind the question mark.
 *
 * Ignoring a misspelt parameter would answer another question than the client asked. So a request
 * is refused unless each parameter is known, comes once, and applies to it. Pure.
 */
#ifndef METASTORE_APID_REST_QUERY_H
#define METASTORE_APID_REST_QUERY_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "apid/http/response.h"
#include "apid/http/request.h"

enum query_parameter {
    QUERY_CONSISTENCY = 1,
    QUERY_PREFIX = 2,
    QUERY_LIMIT = 4,
    QUERY_AFTER = 8,
    QUERY_REVISION = 16,
    QUERY_TTL = 32,
    QUERY_LEASE = 64,
    QUERY_EXCLUDE = 128, /* the only one that may come again */
    QUERY_WATCH = 256,
    QUERY_FROM = 512,
    QUERY_SERIALIZABLE = 1024,
};

struct query {
    unsigned given; /* of enum query_parameter */
    bool serializable;
    bool prefix;
    bool watch;
    uint64_t limit;
    uint64_t revision;
    uint64_t from;
    uint64_t ttl_s;
    uint64_t lease;
    uint32_t excluded; /* MS_ALARM_BIT of each alarm */
    struct request_text after;
};

/*
 * Takes text apart. What is escaped is decoded to *scratch, which is moved on and has room for all
 * of the text. MS_EINVAL: *error says why.
 */
int query_parse(struct request_text text, char **scratch, struct query *out, enum api_error *error);

/*
 * Decodes percent escapes, and, in a query, the plus that stands for a space there. *out points
 * into the source when there are none; otherwise to *scratch, which is moved on. MS_EINVAL: a
 * malformed escape.
 */
int query_unescape(struct request_text source, bool plus_is_space, char **scratch,
                   struct request_text *out);

#endif
