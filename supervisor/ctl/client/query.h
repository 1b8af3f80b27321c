/*
 * A range request whose keys may be given as a prefix.
 */
#ifndef METASTORE_SUPERVISOR_CTL_CLIENT_QUERY_H
#define METASTORE_SUPERVISOR_CTL_CLIENT_QUERY_H

#include "common/base/err.h"
#include "common/v3/arena.h"
#include "common/v3/messages.h"

/* All strings are borrowed. */
struct query {
    /*
     * If is_prefix is true, the query covers the keys that start with `prefix`. A nonempty
     * request.key or request.range_end then replaces that bound of the range.
     */
    bool is_prefix;
    struct ms_bytes prefix;
    struct v3_range_request request;
};

/* Returns a query for a single key. */
struct query query_key(struct ms_bytes key);

/* Returns a query for all keys that start with `prefix`. */
struct query query_prefix(struct ms_bytes prefix);

/* Returns the key at which the range starts. */
struct ms_bytes query_first_key(const struct query *query);

/*
 * Fills in request.key and request.range_end from the prefix, if there is one. The range end is
 * allocated in `arena`. Returns MS_ENOMEM on failure.
 */
int query_resolve(struct query *query, struct v3_arena *arena, struct ms_err *err);

#endif
