/*
 * A key filter says which changes a reader of the history wants. It is a sorted list of disjoint
 * key ranges, whose encoding has a bounded size, so that it can be sent to storaged with each read.
 *
 * A filter may select more than it was built from, but never less.
 */
#ifndef METASTORE_COMMON_READ_KEY_FILTER_H
#define METASTORE_COMMON_READ_KEY_FILTER_H

#include "common/base/bytes.h"
#include "common/kv/op.h"

#define MS_KEY_FILTER_BYTES_MAX ((size_t)32 << 10)

/* These values are sent to storaged. */
enum ms_want {
    MS_WANT_PUTS = 1,
    MS_WANT_DELETES = 2,
    MS_WANT_PREV_KV = 4,
    MS_WANT_CHANGES = MS_WANT_PUTS | MS_WANT_DELETES,
};

struct ms_key_span {
    struct ms_bytes first;
    struct ms_bytes end; /* exclusive; empty if there is no upper bound */
    bool includes_end;   /* true if `end` is inclusive instead; never set in a filter */
    uint8_t wants;       /* bits from enum ms_want */
};

/* Owns its memory. A zeroed struct selects nothing. */
struct ms_key_filter {
    struct ms_key_span *spans; /* they point into `encoded` */
    size_t count;
    uint8_t *encoded;
    size_t encoded_bytes;
};

/* Returns the span of a range, whose keys it borrows. The start must not be longer than a key. */
struct ms_key_span ms_key_span_of(const struct ms_key_range *range, unsigned wants);

/*
 * Replaces *filter with the union of `spans`, which may overlap and are overwritten. If that would
 * be too large, joins the spans that are closest to each other. Returns MS_OK or MS_ENOMEM.
 */
int ms_key_filter_build(struct ms_key_filter *filter, struct ms_key_span *spans, size_t count);

/* Replaces *filter with a copy of an encoded one. Returns MS_OK, MS_EPROTO or MS_ENOMEM. */
int ms_key_filter_decode(struct ms_key_filter *filter, struct ms_bytes encoded);

/* Frees the filter's memory, and zeroes it. */
void ms_key_filter_fini(struct ms_key_filter *filter);

/* Returns the bits from enum ms_want for a key, or 0 if the filter does not select it. */
unsigned ms_key_filter_wants(const struct ms_key_filter *filter, struct ms_bytes key);

#endif
