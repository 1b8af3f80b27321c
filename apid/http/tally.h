/*
 * Counts memory for a connection, for its group if it has one, and for the server.
 */
#ifndef METASTORE_APID_HTTP_TALLY_H
#define METASTORE_APID_HTTP_TALLY_H

#include <stddef.h>

struct http_tally {
    size_t bytes;
    struct http_tally *total; /* The tally that includes this one, or NULL. */
};

/* Adds to a tally and to its totals. */
static inline void http_tally_add(struct http_tally *tally, size_t bytes)
{
    for (; tally != NULL; tally = tally->total) {
        tally->bytes += bytes;
    }
}

/* Subtracts from a tally and from its totals. */
static inline void http_tally_remove(struct http_tally *tally, size_t bytes)
{
    http_tally_add(tally, -bytes);
}

/* Makes a tally part of another total. */
static inline void http_tally_move(struct http_tally *tally, struct http_tally *total)
{
    http_tally_remove(tally->total, tally->bytes);
    tally->total = total;
    http_tally_add(total, tally->bytes);
}

#endif
